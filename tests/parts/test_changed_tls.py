"""The secret and key files work, or fail with one true line, whatever a package or openssl.cnf has done to TLS.

Each program here is a process of its own, because OpenSSL reads its settings once, and a package's change stays.
"""

import os
import socket
import ssl
import subprocess
import sys
from importlib.util import find_spec

import pytest
from processes import ROOT, environment
from raw_sockets import free_addresses, own_first_port

from raft_threads.server.network.addresses import format_cluster

ISSUED, ISSUED_TO_ANOTHER = (ROOT / "tests/helpers/keys" / f"{name}.pem" for name in ("issued", "issued_to_another"))
CANNOT_TELL_USERS = "import socket, ssl; vars(socket).pop('AF_NETLINK', None)\n"
TRUSTSTORE = pytest.param(
    # truststore asks for the system's name. Wine aborts in WMI, and `platform` can do without that.
    "import sys; sys.modules['_wmi'] = None; from pip._vendor import truststore; truststore.inject_into_ssl()",
    marks=pytest.mark.skipif(find_spec("pip") is None, reason="this Python has no pip"),
    id="truststore",
)
NO_SUBCLASS = pytest.param(
    "ssl.SSLContext = lambda protocol, own=ssl.SSLContext: [own(protocol)]", id="a replacement that is no subclass"
)
# This one changes Python's own class, so we can't avoid it.
TRUSTS_THE_SYSTEM = pytest.param(
    """
def wrap_socket(self, *arguments, wrap=ssl.SSLContext.wrap_socket, **options):
    self.set_default_verify_paths()
    return wrap(self, *arguments, **options)
ssl.SSLContext.wrap_socket = wrap_socket
""",
    id="a patch that adds the system's issuers",
)
# As gevent does. Python's own class then can't make a socket.
REPLACES_THE_SOCKETS = pytest.param(
    """
import inspect
exec(inspect.getsource(ssl.SSLSocket), copy := dict(vars(ssl)))
class Context(ssl.SSLContext):
    sslsocket_class = copy["SSLSocket"]
ssl.SSLSocket, ssl.SSLContext = copy["SSLSocket"], Context
""",
    id="a package that replaces the sockets, too",
)
# Without OpenSSL's FIPS module, this leaves no cipher at all. OpenSSL would reject an empty first section.
ASKS_FOR_FIPS = "MinProtocol = TLSv1.2\n[a]\nalg_section = d\n[d]\ndefault_properties = fips=yes"
LOSES_THE_CALLBACK = "ssl.SSLContext.set_psk_server_callback = lambda self, callback: None"
COUNT = """
from own_programs import serving
with serving("n1") as (server, client):
    print(client.execute(b"count"))
"""
DEMO = str(ROOT / "run_demo.py"), "election", "--pace", "fast"


@pytest.fixture
def python(tmp_path):
    """Return a function that runs Python after a `change`, on a system that trusts the issuer of our key files."""
    issuer = ISSUED.read_text(encoding="ascii").split("-----BEGIN")[-1]
    (tmp_path / "issuers.pem").write_text("-----BEGIN" + issuer, encoding="ascii")

    def run(*arguments, change="", setting=""):
        (tmp_path / "sitecustomize.py").write_text(CANNOT_TELL_USERS + change, encoding="utf-8")
        sections = "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n"
        (tmp_path / "openssl.cnf").write_text(f"{sections}{setting}\n", encoding="ascii")
        settings = environment() | dict.fromkeys(["HOME", "USERPROFILE"], str(tmp_path))
        settings["PYTHONPATH"] += f"{os.pathsep}{tmp_path}"
        settings["SSL_CERT_FILE"] = str(tmp_path / "issuers.pem")
        settings |= {"OPENSSL_CONF": str(tmp_path / "openssl.cnf")} if setting else {}
        return subprocess.run([sys.executable, *arguments], cwd=tmp_path, env=settings, capture_output=True, text=True)

    return run


@pytest.mark.parametrize("change", [TRUSTSTORE, NO_SUBCLASS, TRUSTS_THE_SYSTEM, REPLACES_THE_SOCKETS])
def test_a_server_and_its_client_use_the_secret_after(python, change):
    done = python("-c", COUNT, change=change)
    assert done.stdout.endswith("b'1'\n") and done.stderr == ""


@pytest.mark.parametrize("change", [TRUSTSTORE])
def test_the_demo_elects_a_leader_after(python, change):
    done = python(*DEMO, own_first_port(), change=change)
    assert done.returncode == 0 and "has won the election" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize("setting", ["Ciphersuites = TLS_AES_256_GCM_SHA384", "MaxProtocol = TLSv1.2"])
def test_a_server_and_its_client_use_the_secret_although_openssl_cnf_says(python, setting):
    done = python("-c", COUNT, setting=setting)
    if "SHA384" in setting and not hasattr(ssl.SSLContext, "set_ciphersuites"):  # Python 3.14
        assert "this Python's TLS can't use a secret" in done.stderr.splitlines()[-1]
    else:
        assert (done.stdout, done.stderr) == ("b'1'\n", "")


@pytest.mark.parametrize(
    "harm, reason",
    [
        ({"change": LOSES_THE_CALLBACK}, ""),
        ({"setting": "Protocol = -TLSv1.3"}, "NO_PROTOCOLS_AVAILABLE"),
        ({"setting": ASKS_FOR_FIPS}, "LIBRARY_HAS_NO_CIPHERS"),
    ],
    ids=["a patch", "openssl.cnf", "FIPS"],
)
def test_if_tls_cannot_use_a_secret_one_line_says_so_and_blames_no_stranger(python, harm, reason):
    addresses = free_addresses("n1")
    cluster = "--cluster", format_cluster(addresses)
    serve = python("-m", "raft_threads", "serve", "--id", "n1", "--data-dir", "n1", *cluster, **harm)
    with socket.create_server(addresses["n1"]):
        get = python("-m", "raft_threads", "get", "x", "--timeout", "3600", *cluster, **harm)
    for done in serve, get:
        (said,) = done.stderr.splitlines()
        assert f"this Python's TLS can't use a secret (OpenSSL: {reason}" in said and "another user" not in said


@pytest.mark.parametrize("harm", [{"change": LOSES_THE_CALLBACK}, {"setting": ASKS_FOR_FIPS}], ids=["a patch", "FIPS"])
def test_if_tls_cannot_use_a_secret_the_demo_names_the_virtual_clock_which_works(python, harm):
    done = python(*DEMO, own_first_port(), **harm)
    said = " ".join(done.stdout.split())
    assert done.returncode == 1 and "TLS can't use a secret (OpenSSL: " in said and "--allow-anyone" not in said
    assert said.endswith("--clock virtual` needs no sockets") and done.stderr == ""
    assert python(*DEMO, "--clock", "virtual", **harm).returncode == 0


CTRL_C_IN_THE_IMPORT = """
import sys
from raft_threads.server.network.users_secret import UsersSecret

class Interrupts:
    def find_spec(self, name, *_):
        if name == "ssl":
            sys.meta_path.remove(self)
            raise KeyboardInterrupt

del sys.modules["ssl"]
sys.meta_path.insert(0, Interrupts())
try:
    UsersSecret.made_if_needed()
except KeyboardInterrupt:
    print("interrupted")
"""


def test_ctrl_c_while_tls_is_loaded_stays_an_interrupt(python):
    done = python("-c", CTRL_C_IN_THE_IMPORT)
    assert (done.stdout, done.stderr) == ("interrupted\n", "")


WITH_KEY_FILES = """
import sys
from own_programs import new_server
from raft_threads import ClusterKey
from raft_threads.server.network import connection
from raft_threads.server.network.client_messages import Hello
from raw_sockets import PATIENCE

ours, theirs = ClusterKey(sys.argv[1]), ClusterKey(sys.argv[2])
for context in theirs._for_servers, theirs._for_callers:  # the stranger has nothing against us
    context.load_verify_locations(sys.argv[1])
theirs._is_ours = lambda shown: True
of_server, of_client = (ours, theirs) if sys.argv[3] == "client" else (theirs, ours)
with new_server("n1", key=of_server) as server:
    try:
        connection.connect(Hello("raft"), of_client, server.cluster["n1"], PATIENCE).close()
        print("admitted")
    except connection.TurnedAway:
        print("rejected")
"""


@pytest.mark.parametrize("change", [TRUSTSTORE, TRUSTS_THE_SYSTEM, REPLACES_THE_SOCKETS])
@pytest.mark.parametrize("stranger", ["client", "server"])
@pytest.mark.parametrize(
    "file, outcome", [(ISSUED, "admitted"), (ISSUED_TO_ANOTHER, "rejected")], ids=["same", "other"]
)
def test_only_the_clusters_certificate_is_trusted_after(python, change, stranger, file, outcome):
    done = python("-c", WITH_KEY_FILES, ISSUED, file, stranger, change=change)
    assert done.stdout.endswith(f"{outcome}\n") and done.stderr == ""


WITH_A_CERTIFICATE_INSTEAD = """
import ssl, sys
from contextlib import suppress
from raft_threads import Client, NotExecuted
from raft_threads.server.network.keys import new_context
from raw_sockets import PATIENCE, RawServer

context = new_context(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])

def listen(accepted):
    with suppress(OSError), context.wrap_socket(accepted, server_side=True) as secured:
        print(secured.recv(100).decode(), end="")

with RawServer(listen, has_key=True) as server, suppress(NotExecuted):
    Client({"n1": server.address}, timeout=PATIENCE).put("password", "raft")
"""


@pytest.mark.parametrize("change", [TRUSTS_THE_SYSTEM])
def test_a_certificate_of_the_systems_issuers_does_not_replace_the_secret_after(python, change):
    done = python("-c", WITH_A_CERTIFICATE_INSTEAD, ISSUED, change=change)
    assert (done.stdout, done.stderr) == ("", "")
