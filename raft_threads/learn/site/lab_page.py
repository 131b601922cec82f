"""The lab on the site: the page that `run_demo.py lab` shows, with Python in the browser in place of the server."""

import html
import json
from dataclasses import asdict

from raft_threads.learn.lab.catalogue import catalogue
from raft_threads.learn.lab.page_files import page_as_one_file, read
from raft_threads.learn.lab.settings import Settings

SAYS = "A live Raft cluster in your browser: write a value, crash the leader, partition the network, drop a rule."
# The page's scripts replace this.
NO_SCRIPTS = "If this message stays, check the network, and that the server sends .js files as text/javascript."
# What the lab shows at first. It is recorded, too.
BEGIN_WITH = asdict(Settings())


def lab_files(policy: str) -> dict[str, str]:
    """Return the files that the lab has beside those of the other pages, by their places."""
    page = read("index.html")
    for old, new in (
        ("<!-- policy -->", f'<meta http-equiv="Content-Security-Policy" content="{html.escape(policy)}">'),
        ("<title>Raft lab</title>", f'<title>Raft lab</title>\n    <meta name="description" content="{SAYS}">'),
        ('href="picture.css"', 'href="page/picture.css"'),
        ('href="lab.css"', 'href="page/lab.css"'),
        ('src="main.js"', 'src="page/live-lab.js"'),
        ("<h1></h1><p></p>", f'<h1>The lab is loading.</h1><p class="late">{NO_SCRIPTS}</p>'),
        ("<b>Raft lab</b>", '<b><a href="index.html">Raft lab</a></b>'),
    ):
        page = page.replace(old, new)
    return {
        "lab.html": page,
        "page/catalogue.json": json.dumps({**catalogue(), "begin_with": BEGIN_WITH}, separators=(",", ":")),
        "page/saved-lab.html": page_as_one_file(None),
    }
