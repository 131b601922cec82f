"""docs/simulation.md: a reader's own scenario does what the page says, and a slip in it is named."""

import inspect
import re
from contextlib import suppress
from operator import attrgetter

import pytest
from pages import ROOT

from raft_threads import Timing
from raft_threads.state import Role

PAGE = (ROOT / "docs" / "simulation.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("ordinary, leader", [(True, "n1"), (False, "n3")])
def test_only_an_ordinary_timeout_is_ignored_by_servers_that_hear_from_their_leader(cluster, ordinary, leader):
    """§6. n3 is cut off from n1, or n1 would learn of the new term from its reply."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.partition(["n1"], ["n3"])
    cluster.time_out("n3", ordinary=ordinary)
    cluster.run_for(0.1)
    assert cluster.state("n3").current_term == 2 and cluster.state("n2").leader_id == leader


@pytest.mark.parametrize("method", ["propose", "execute"])
def test_a_command_that_is_text_is_rejected_at_once(cluster, method):
    cluster.elect("n1")
    with pytest.raises(TypeError, match=r"a command must be bytes, not str; .*put_command\("):
        getattr(cluster, method)("x=1", via="n1")
    cluster.put("x", "1")


def test_a_name_stands_for_a_group_of_one(cluster):
    cluster.partition("n1", "n2")
    assert cluster.network.cut_links() == [("n1", "n2"), ("n2", "n1")]


def test_a_server_with_a_fast_clock_soon_leads_and_stays_leader(simulated):
    """As the chapter on §5.6 says."""
    cluster = simulated(3, timing=Timing(), drifts={"n3": 9000})
    cluster.run_until(lambda: cluster.state("n3").role is Role.LEADER, "n3 leads", timeout=2)
    with suppress(TimeoutError):
        cluster.run_until(lambda: cluster.state("n3").role is not Role.LEADER, "n3 is deposed", timeout=0.3)
    assert cluster.state("n3").role is Role.LEADER


def test_the_page_gives_each_method_its_real_arguments(cluster):
    methods = re.findall(r"^\| `([\w.]+)\((.*?)\)` \|", PAGE, re.MULTILINE)
    assert len(methods) > 20
    for name, arguments in methods:
        real = inspect.signature(attrgetter(name)(cluster)).parameters
        assert re.findall(r"(?:^|, )\*?(\w+)", arguments) == list(real), name
