"""A reader adds and removes servers, and always sees who is a member and why (§6). n2 is the first leader."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from chromium import Browser
from lab_page import (
    box_of,
    choose,
    click,
    labels,
    let_time_pass,
    messages_across_a_wall,
    open_at,
    pause_at,
    says,
    take_the_clock,
    text_of,
)
from web_site import local_lab

from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import BadQuestion, Settings

pytestmark = pytest.mark.timeout(300)

REMOVE_N4 = [400_000, "remove", "n4", "n2"]
THREE_WRITES = [[300_000, "put", key, "1", "n2"] for key in "xyz"]
# All of nine servers but the leader.
REMOVALS = [
    [400_000 + 120_000 * turn, "remove", f"n{number}", "n2"] for turn, number in enumerate([*range(9, 2, -1), 1])
]
EXPLANATION = "keeps running for election, because it doesn't know that it was removed"

# Divides a ring into parts of neighbours in every possible way.
WAYS_THAT_TOUCH_A_WALL = """(async (count, hasCouncils, width, height) => {
  const { Ring, svg } = { ...(await import('/ring.js')), ...(await import('/drawing.js')) };
  const canvas = document.body.appendChild(svg('svg', { width, height })), ring = new Ring({}, canvas);
  const names = Array.from({ length: count }, (_, at) => `n${at + 1}`), found = [];
  const points = ([a, b, c]) => Array.from({ length: 81 }, (_, at) => at / 80).map((t) => {
    const [u, v, w] = [(1 - t) ** 2, 2 * t * (1 - t), t ** 2];
    return { x: u * a.x + v * b.x + w * c.x, y: u * a.y + v * b.y + w * c.y };
  });
  ring.hasCouncils = hasCouncils;
  for (let gaps = 1; gaps < 2 ** count; gaps += 1) {
    const starts = names.map((_, at) => at).filter((at) => gaps & (1 << at));
    const ends = [...starts.slice(1), starts[0] + count];
    const parts = starts.map((start, at) => [...names, ...names].slice(start, ends[at]));
    ring.place(names);
    ring.cuts({ cut: [], parts, names });
    const walls = ring.borders.flatMap(points);
    for (const part of parts) for (const from of part) for (const to of part.filter((each) => each != from)) {
      const isOnWall = ({ x, y }) => walls.some((wall) => (wall.x - x) ** 2 + (wall.y - y) ** 2 < 25);
      if (points(ring.wayAround([from, to])).some(isOnWall)) found.push(`${from} ${to} in ${parts.join(' | ')}`);
    }
  }
  return found;
})"""


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with local_lab() as address:
        yield address


@pytest.fixture
def page(browser: Browser) -> Iterator[Browser]:
    """A window in which no script may fail. The browser also complains of a question that the lab rejects."""
    browser.reset()
    yield browser
    assert not [line for line in browser.complaints() if "status of 400" not in line]


def begin(page: Browser, url: str, time: int, *acts: list[object], **run: object) -> None:
    pause_at(page, url, time, acts, **run)
    take_the_clock(page)


def add_a_server(page: Browser) -> None:
    choose(page, "cluster", "[data-do=add]")


def header(page: Browser) -> str:
    return text_of(page, "[data-menu=cluster]")


def listed_events(page: Browser) -> list[str]:
    found: list[str] = page.ask("[...document.querySelectorAll('[data-event] span')].map((each) => each.textContent)")
    return found


def talks_to(page: Browser, server: str) -> set[str]:
    """Return the servers whose messages have not been lost on their way to `server`."""
    arrived = f"player.story.moments.filter(({{ ends, lost }}) => ends?.[1] == '{server}' && !lost)"
    return set(page.ask(f"{arrived}.map(({{ ends }}) => ends[0])"))


# Walls


def test_a_newcomer_is_behind_the_wall_of_the_disconnected_leader_that_adds_it(page: Browser, url: str) -> None:
    begin(page, url, 401_000, [400_000, "cut-off", "n2"])
    add_a_server(page)
    let_time_pass(page, 600_000)
    page.press("6")
    page.press("t")
    for _ in range(20):
        let_time_pass(page, 5_000)
        assert not messages_across_a_wall(page)
    assert talks_to(page, "n6") == {"n2"} and page.ask("document.querySelectorAll('.cuts path').length") == 1


def test_a_newcomer_of_the_next_leader_does_not_reach_the_disconnected_one(page: Browser, url: str) -> None:
    begin(page, url, 1_000_000, [400_000, "cut-off", "n2"])
    add_a_server(page)
    let_time_pass(page, 400_000)
    page.press("6")
    page.press("t")
    let_time_pass(page, 200_000)
    assert talks_to(page, "n6") == {"n1", "n3", "n4", "n5"} and header(page) == "6 servers"
    assert page.ask("player.story.state.servers.n2.term") == 1


def test_a_newcomer_moves_to_the_leader_if_the_client_has_first_asked_behind_the_wall() -> None:
    with closing(Run(Settings())) as run:
        run.go_to(400_000)
        run.act("cut-off", "n4")
        run.act("join", "n4")
        run.go_to(900_000)
        assert "n6" in run.cluster.members()
        assert [link for link in run.cluster.network.cut_links() if "n6" in link] == [("n4", "n6"), ("n6", "n4")]


def test_a_stored_link_whose_newcomer_reaches_both_sides_draws_only_the_links_that_are_cut(page, url) -> None:
    begin(page, url, 500_000, [400_000, "cut-off", "n2"], [401_000, "add", "n2"])
    assert page.ask("document.querySelectorAll('.cuts .severed').length") == 4


@pytest.mark.parametrize("servers", [7, 9])
def test_in_a_large_ring_messages_go_around_the_wall_of_a_neighbour(page: Browser, url: str, servers: int) -> None:
    begin(page, url, 401_000, [400_000, "cut-off", "n3"], servers=servers)
    for _ in range(12):
        let_time_pass(page, 5_000)
        assert not messages_across_a_wall(page)


@pytest.mark.parametrize("size", [(700, 500), (360, 420)], ids=str)
@pytest.mark.parametrize("has_bands", ["false", "true"])
@pytest.mark.parametrize("count", [pytest.param(each, marks=[pytest.mark.soak] * (each != 6)) for each in range(3, 10)])
def test_no_way_within_a_part_touches_a_wall_however_the_ring_is_divided(page, url, count, has_bands, size) -> None:
    page.open(f"{url}picture.css")
    assert page.ask(f"{WAYS_THAT_TOUCH_A_WALL}({count}, {has_bands}, ...{list(size)})") == []


def test_a_held_message_that_is_released_does_not_pass_a_wall(page: Browser, url: str) -> None:
    begin(page, url, 400_000, [399_000, "put", "x", "1", "n2"])
    while not page.ask("!!document.querySelector('[data-from=n2][data-to=n5]')"):
        let_time_pass(page, 1_000)
    number = page.ask("document.querySelector('[data-from=n2][data-to=n5]').dataset.number")
    for act in (f"'hold', {number}", "'cut-off', 'n5'", f"'hold', {number}"):
        page.ask(f"player.act({act})")
    for _ in range(6):
        let_time_pass(page, 2_000)
        assert not messages_across_a_wall(page)


# Removed servers


@pytest.mark.parametrize("more", [[], [[300_000, "pre-vote"]]], ids=["elections", "pre-votes"])
def test_a_removed_follower_is_marked_and_explained_once(page: Browser, url: str, more: list[list[object]]) -> None:
    begin(page, url, 6_000_000, *more, REMOVE_N4)
    page.press(",")  # the page then builds the list anew
    assert labels(page)["n4"] == "removed" and header(page) == "4 members"
    assert not page.ask("document.querySelector('.council')")
    events = listed_events(page)
    assert events[0] == f"n4 {EXPLANATION}" and "n2 commits entry 3" in events
    assert not [event for event in events[1:] if EXPLANATION in event or "ignore" in event]


def test_two_removed_followers_that_answer_each_other_leave_the_clusters_events_visible(page, url) -> None:
    begin(page, url, 9_000_000, REMOVE_N4, [1_000_000, "remove", "n5", "n2"], [3_000_000, "put", "x", "1", "n2"])
    page.press(",")
    assert listed_events(page)[:2] == ["n1 and n3 learn that entry 6 is committed", "The client gets its answer: x=1"]


def test_a_crashed_server_can_be_removed(page: Browser, url: str) -> None:
    begin(page, url, 401_000, [400_000, "crash", "n4"])
    page.press("4")
    click(page, "[data-menu=server]")
    assert "snapshot" not in text_of(page, ".menu") and "leader" not in text_of(page, ".menu")
    click(page, ".menu [data-do=remove]")
    let_time_pass(page, 400_000)
    assert labels(page)["n4"] == "removed, crashed" and header(page) == "4 members"


def test_the_page_says_why_the_others_ignore_a_removed_server_and_offers_to_stop_it(page: Browser, url: str) -> None:
    begin(page, url, 1_000_000, REMOVE_N4)
    says(page, f"n4 {EXPLANATION}")
    assert "ignore it as long as they hear from a leader (§6)" in text_of(page, ".say p")
    click(page, "[data-offer=stop-n4]")
    says(page, "n4 stops")
    assert "n4" not in labels(page) and header(page) == "4 servers" and not text_of(page, ".outsiders")
    page.press("5")
    assert text_of(page, ".controls .chosen") == "n5:"


@pytest.mark.parametrize("settings, acts", [({"without": "S6.12"}, [REMOVE_N4]), ({"play": "membership"}, [])], ids=str)
def test_a_run_that_is_about_the_elections_of_a_removed_server_still_tells_them(settings, acts) -> None:
    with closing(Run(Settings(**settings))) as run:
        for time, *act in acts:
            run.go_to(time)
            run.act(*act)
        run.go_to(1_500_000)
        elections = [
            each
            for each in run.moments.told
            if "for election" in each.get("what", "") or each.get("rule") == "F2.Candidates.1"
        ]
        assert len(elections) > 1 and all(each["size"] == 2 for each in elections)


def test_a_removed_server_makes_room_for_a_new_one(page: Browser, url: str) -> None:
    begin(page, url, 900_000, REMOVE_N4, servers=9)
    assert header(page) == "8 members"
    add_a_server(page)
    let_time_pass(page, 400_000)
    assert header(page) == "9 servers" and set(labels(page)) == {f"n{number}" for number in (1, 2, 3, *range(5, 11))}
    page.press("4")
    assert text_of(page, ".controls .chosen") == "n10:"


def test_all_removed_servers_share_one_row_which_stops_them_all(page: Browser, url: str) -> None:
    begin(page, url, 1_400_000, *REMOVALS, servers=9)
    (row,) = page.ask("[...document.querySelectorAll('.outsiders span')].map((each) => each.textContent)")
    assert row == "n1, n3 and six more were removed, so the cluster no longer needs them."
    assert box_of(page, ".older li:nth-child(2)")["bottom"] < box_of(page, "footer")["top"]
    click(page, ".outsiders button")
    page.until("document.querySelectorAll('[data-server]').length == 1")
    assert list(labels(page)) == ["n2"] and not text_of(page, ".outsiders")


@pytest.mark.parametrize("keys", ["", "f"], ids=["with all cards", "in a lecture"])
def test_after_many_changes_the_newest_entries_fill_the_logs_and_can_be_read(page: Browser, url: str, keys) -> None:
    begin(page, url, 1_400_000, *THREE_WRITES, *REMOVALS, servers=9)
    for key in keys:
        page.press(key)
    texts = "[...document.querySelectorAll('.entry :is(b, sub)')]"
    assert min(page.ask(f"{texts}.map((each) => parseFloat(getComputedStyle(each).fontSize))")) >= 8
    assert page.ask("document.querySelector('[data-log=n2]').lastChild.dataset.index") == "20"
    assert text_of(page, "[data-log=n9]") == "…"  # its log ends before the first column, but is not empty


# Servers that were not added


@pytest.mark.parametrize("acts, clicks", [([], 2), ([[399_000, "crash", "n2"]], 1)], ids=["twice", "after a crash"])
def test_one_can_try_again_to_add_a_server(page: Browser, url: str, acts: list[list[object]], clicks: int) -> None:
    begin(page, url, 400_000, *acts)
    for _ in range(clicks):
        add_a_server(page)
    let_time_pass(page, 800_000)
    (server,) = (name for name, label in labels(page).items() if label == "not added")
    click(page, f"[data-offer=add-{server}]")
    let_time_pass(page, 400_000)
    assert labels(page)[server] == "" and header(page) == f"{5 + clicks} servers"


def test_servers_that_were_not_added_share_a_row_and_are_tried_one_by_one(page: Browser, url: str) -> None:
    begin(page, url, 1_200_000, *[[400_000, "join", "n2"]] * 3)
    assert text_of(page, ".outsiders span") == "n6 and n7 were not added to the cluster."
    click(page, "[data-offer=add-n6]")
    let_time_pass(page, 400_000)
    assert text_of(page, ".outsiders span") == "n7 was not added to the cluster."


def test_a_server_that_an_old_leader_may_still_add_is_not_stopped_for_good() -> None:
    with closing(Run(Settings())) as run:
        run.go_to(400_000)
        run.act("cut-off", "n2")
        run.act("join", "n2")
        while len(run.moments.leaders()) < 2:  # until the next leader commits, n2 can be elected again
            run.go_to(run.now + 1_000)
        with pytest.raises(BadQuestion, match="n6 may still become a member, because C_old,new is in the log of n2"):
            run.act("dismiss", "n6")
        run.go_to(1_000_000)
        assert not run.moments.standings.may_still_add("n6")
        run.act("heal")
        run.go_to(2_000_000)
        assert sum("know that it was not added" in moment.get("what", "") for moment in run.moments.told) == 1
        with pytest.raises(BadQuestion, match=r"n6 is in term \d+, so its reply would depose the leader.*stop it"):
            run.act("retry", "n6", *run.moments.leaders())
        run.act("dismiss", "n6")
        assert "n6" not in run.cluster.running


def until_the_leader_uses_c_old_new(run: Run, *act: str) -> None:
    run.go_to(400_000)
    run.act(*act, "n2")
    while not run.cluster.state("n2").configuration.is_joint:
        run.go_to(run.now + 1_000)


def until_c_old_new_is_committed(run: Run, *act: str) -> None:
    until_the_leader_uses_c_old_new(run, *act)
    while run.cluster.state("n2").commit_index < 2:
        run.go_to(run.now + 1_000)


def restart_all(run: Run) -> None:
    """Restart all servers once they have saved what the leader has just sent, before it hears of that."""
    run.go_to(run.now + 19_000)
    servers = list(run.cluster.running)
    run.act("crash", *servers)
    run.act("restart", *servers)


def test_a_newcomer_that_c_old_new_names_can_only_be_stopped_by_a_stored_link() -> None:
    with closing(Run(Settings())) as run:
        until_c_old_new_is_committed(run, "join")
        run.act("cut-off", "n2")
        run.go_to(1_000_000)
        with pytest.raises(BadQuestion, match="n6 is in the cluster, or is being added"):
            run.act("dismiss", "n6")
        run.act("stop", "n6")
        assert "n6" not in run.cluster.running


# After a restart


def test_a_restart_does_not_make_the_lab_forget_who_may_still_add_a_server() -> None:
    with closing(Run(Settings())) as run:
        until_the_leader_uses_c_old_new(run, "join")
        restart_all(run)
        run.go_to(run.now + 1_000)
        assert run.moments.standings.of("n6") == "joining" and "n2" in run.moments.standings.may_still_add("n6")


@pytest.mark.parametrize("act", [["stop", "n6"], ["join-again", "n6", "n1"]], ids=lambda act: act[0])
def test_a_change_that_restarted_servers_complete_counts_and_a_stored_link_keeps_its_acts(act: list[str]) -> None:
    with closing(Run(Settings())) as run:
        until_c_old_new_is_committed(run, "join")
        restart_all(run)
        run.go_to(1_500_000)
        assert run.moments.standings.of("n6") == "member"
        run.act(*act)


def test_a_stored_link_makes_room_with_the_same_server_after_restarted_servers_have_removed_another() -> None:
    with closing(Run(Settings(servers=9))) as run:
        run.go_to(250_000)
        run.act("remove", "n9", "n2")
        until_the_leader_uses_c_old_new(run, "remove", "n4")
        while run.cluster.state("n2").configuration.is_joint:
            run.go_to(run.now + 1_000)
        restart_all(run)
        run.go_to(2_000_000)
        assert run.moments.standings.of("n4") == "removed"
        run.act("join", *run.moments.leaders())
        assert run.moments.gone == {"n9"}


@pytest.mark.parametrize(
    ("change", "server", "votes"),
    [(REMOVE_N4, "n1", "votes: 1 of 4"), ([400_000, "join", "n2"], "n6", "votes: 1 of 6")],
    ids=["a first member", "a newcomer"],
)
@pytest.mark.parametrize("snapshot", [False, True], ids=["in the log", "in the snapshot"])
def test_a_restarted_server_counts_votes_by_its_latest_configuration(
    page, url, change, server, votes, snapshot
) -> None:
    compacts = [[700_000, "snapshot", server]] * snapshot
    acts = [[time, act, server] for time, act in ((800_000, "crash"), (801_000, "restart"), (802_000, "timeout"))]
    begin(page, url, 803_000, change, *compacts, *acts)
    assert votes in labels(page)[server]


def test_an_old_configuration_whose_servers_have_all_left_the_picture_has_no_band(page: Browser, url: str) -> None:
    page.open(f"{url}picture.css")
    band = """(async () => {
      const { Ring, svg } = { ...(await import('/ring.js')), ...(await import('/drawing.js')) };
      const ring = new Ring({}, document.body.appendChild(svg('svg', { width: 700, height: 500 })));
      ring.place(['n4', 'n5']);
      const council = ring.council({ name: 'C_old', set: ['n1'], agree: [] }, [50, 0], undefined, { x: 0, y: 0 });
      return council.firstChild.getAttribute('d');
    })()"""
    assert page.ask(band) == ""


# The picture during a change


def test_the_label_next_to_the_client_stays_outside_the_ring_where_no_message_passes(page: Browser, url: str) -> None:
    begin(page, url, 900_000, *THREE_WRITES, REMOVALS[0], servers=9)
    says(page, f"n9 {EXPLANATION}")  # the longest headline leaves the least room
    for key in ("Shift", "f"):
        page.press(key)
        assert box_of(page, "[data-server=n9] .label")["bottom"] < box_of(page, "[data-server=n9] .disc")["top"]


def test_the_clients_line_names_the_server(page: Browser, url: str) -> None:
    begin(page, url, 1_200_000, REMOVE_N4, [800_000, "add", "n2"])
    assert page.ask("document.querySelector('.clients').textContent") == "clientremove n4 → okadd n6 → ok"


@pytest.mark.parametrize(
    "acts, line",
    [
        ([REMOVE_N4, [435_000, "crash", "n2"]], "remove n4"),
        ([[400_000, "join", "n2"], [405_000, "crash", "n6"]], "add n6"),
    ],
    ids=["the leader crashes", "the leader gives up after the client"],
)
def test_the_clients_line_says_that_it_has_given_up(
    page: Browser, url: str, acts: list[list[object]], line: str
) -> None:
    begin(page, url, 3_500_000, *acts)
    assert page.ask("document.querySelector('.clients').textContent") == f"client{line} → no answer"
    assert not [event for event in listed_events(page) if "the cluster has not changed" in event]


def test_the_operators_line_names_the_servers_that_a_new_list_adds_and_removes(page: Browser, url: str) -> None:
    open_at(page, url, 10**8, play="figure-11")
    says(page, "C_new is committed")
    assert "+S4 +S5 −S1 −S2 → " in page.ask("document.querySelector('.clients').textContent")
