"""The lab in a real browser, with mouse and keys: what a reader sees and does."""

import json
import re
import urllib.parse
from collections.abc import Iterator
from contextlib import closing
from itertools import takewhile
from pathlib import Path

import pytest
from chromium import Browser
from lab_page import box_of, headline, open_at, pause_at
from processes import ROOT
from web_site import local_lab

from raft_threads.learn.lab import site_address
from raft_threads.learn.lab.command import main
from raft_threads.learn.lab.puzzles import PUZZLES, Move, Puzzle
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings

pytestmark = pytest.mark.timeout(180)

LEADER = "[data-role=leader]"
# The terms in each log.
LOGS = """[...document.querySelectorAll('[data-log]')].map(
  log => [...log.querySelectorAll('[data-term]')].map(entry => entry.dataset.term).join(''))"""
SIZES = [(1280, 800), (1000, 640), (960, 540), (800, 500), (390, 844)]
LAPTOPS = [(1366, 650), (1440, 790)]


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    """The lab's address."""
    with local_lab() as address:
        yield address


@pytest.fixture
def page(browser: Browser) -> Iterator[Browser]:
    """A window for a test. Nothing in it may fail, or ask another machine."""
    browser.reset()
    yield browser
    assert not browser.complaints()


def chosen_leader(page: Browser) -> str:
    """Click the leader; return its name."""
    name: str = page.ask(f"document.querySelector('{LEADER}').dataset.server")
    page.click(f"[data-server={name}]")
    return name


def count_of(entry: int, committed: bool = True) -> str:
    """Return an expression for how many logs have an entry in that state."""
    return f"document.querySelectorAll('[data-index=\"{entry}\"][data-committed={str(committed).lower()}]').length"


# Watching


def test_it_waits_for_a_guess_and_then_one_server_is_elected(page: Browser, url: str) -> None:
    """A candidate gets votes, then there is one leader; the timers of the followers run down."""
    page.open(url)
    page.until("document.body.dataset.waiting == 'true'")
    assert "time out first" in headline(page)
    page.press("+")
    page.click("[data-server=n2]")
    page.until("document.querySelector('[data-role=candidate] .vote.given')")
    page.until("document.querySelector('h1').textContent.startsWith('n2 has won the election')")
    page.press("+")
    page.until(f"document.querySelectorAll('{LEADER}').length == 1")
    assert page.ask(f"!!document.querySelector('{LEADER} .crown') && !document.querySelector('{LEADER} .timer')")
    timer = "document.querySelector('[data-role=follower] .timer').getAttribute('stroke-dasharray')"
    before = page.ask(timer)
    page.until(f"{timer} != '{before}'")
    assert page.ask("document.querySelectorAll('[data-server]').length") == 5


def test_the_first_screen_gives_one_instruction_and_numbers_what_follows(page: Browser, url: str) -> None:
    """No button competes with the headline, and nothing in the list looks like a radio button."""
    page.open(url)
    page.until("document.body.dataset.waiting == 'true'")
    assert re.findall(r"(?i)\b(?:click|choose|guess)\b", page.ask("document.body.innerText")) == ["Click"]
    colour = "getComputedStyle(document.querySelector('[data-do=%s]')).backgroundColor"
    assert page.ask(colour % "play") == page.ask(colour % "step")
    marks = "[...document.querySelectorAll('.beats li')].map(line => getComputedStyle(line, '::before'))"
    assert page.ask(f"{marks}.map(mark => mark.content + mark.borderRadius)") == ['"1."0px', '"2."0px', '"3."0px']


def test_a_stale_read_is_marked(page: Browser, url: str) -> None:
    """Beside the client; and the stores show which server knows more (§8)."""
    open_at(page, url, 10**8, play="break S8.8", without="S8.8")
    page.until("document.body.dataset.lost == 'Linearizability'")
    page.until("document.querySelector('.clients .wrong')?.textContent.includes('x = nothing')")
    stores = "[...document.querySelectorAll('.store .items')].map(store => store.textContent)"
    assert {"empty", "x=1"} <= set(page.ask(stores))


def test_a_pause_stops_everything_and_a_step_is_one_event(page: Browser, url: str) -> None:
    """Then back and on again: the same picture."""
    pause_at(page, url, 100_000)
    picture = "document.querySelector('.ring').outerHTML + document.querySelector('aside').textContent"
    before = page.ask(picture)
    assert page.ask(f"new Promise(done => setTimeout(() => done({picture}), 500))") == before
    while page.ask("document.querySelectorAll('[data-event]').length == 1"):
        time = page.ask("document.body.dataset.time")
        page.press(".")
        page.until(f"document.body.dataset.time > {time}")
    after = page.ask(picture)
    page.press(",")
    page.until("document.querySelectorAll('[data-event]').length == 1")
    page.press(".")
    page.until(f"{picture} == {json.dumps(after)}")


def test_a_click_on_an_event_shows_its_rule_and_its_code(page: Browser, url: str) -> None:
    """And where to stop, and what each thread of the server waits for."""
    pause_at(page, url, 300_000)
    page.ask(
        "[...document.querySelectorAll('[data-event]')].find(row => /^[^f]* votes? for /.test(row.innerText)).click()"
    )
    page.until("document.querySelector('.code')")
    text = page.ask("document.querySelector('.event-part').textContent")
    for part in ("Figure 2, RequestVote RPC", "election.py:", "def grants_vote(", "runs, and holds the lock"):
        assert part in text
    assert "there is a committed entry to apply" in text
    page.click("[data-do=stop-here]")
    page.until("document.querySelector('.event-part').textContent.includes('b raft_threads/election.py:')")


def test_a_leaders_threads_say_in_full_what_they_wait_for(page: Browser, url: str) -> None:
    """Half of a sentence would be about a candidate. And a leader has no election timeout to wait for."""
    page.resize(*LAPTOPS[0])
    pause_at(page, url, 300_000)
    chosen_leader(page)
    page.until("document.querySelector('.threads')")
    text = page.ask("document.querySelector('.threads').innerText")
    assert "a leader's new entries or next heartbeat" in text and "election timeout elapses" not in text
    assert page.ask("[...document.querySelectorAll('.threads dd')].every(dd => dd.scrollWidth <= dd.clientWidth)")


# Acting


def test_a_write_is_committed_and_a_crashed_leader_gets_what_it_missed(page: Browser, url: str) -> None:
    """By mouse and by key. All copies of an entry are dashed until it is committed."""
    pause_at(page, url, 300_000)
    page.click("[data-do=put]")
    page.press(" ")
    page.until(count_of(2, committed=False))
    old = chosen_leader(page)
    page.click("[data-do=crash]")
    page.until(f"document.querySelector('[data-server={old}][data-role=down]')")
    page.press("+")
    page.press("+")
    page.until(f"document.querySelector('{LEADER}')?.dataset.term > 1")
    page.press("w")
    page.click("[data-do=restart]")
    page.until(f"{count_of(3)} == 5")


@pytest.mark.soak
def test_a_minority_commits_nothing_until_the_cut_is_healed(page: Browser, url: str) -> None:
    """Two servers are chosen with Shift; then the logs agree again."""
    pause_at(page, url, 300_000)
    old = chosen_leader(page)
    page.click(f"[data-server=n{int(old[1]) % 5 + 1}]", shift=True)
    page.click("[data-do=cut-off]")
    page.until("document.querySelector('.cuts .cut')")
    page.press("w")
    for key in "++ ":
        page.press(key)
    page.until(f"document.querySelectorAll('{LEADER}').length == 2")
    assert page.ask(f"document.querySelectorAll('[data-log={old}] [data-committed=true]').length") == 1
    page.click("[data-do=heal]")
    page.until(f"document.querySelectorAll('{LEADER}').length == 1 && new Set({LOGS}).size == 1")


def test_a_message_shows_its_fields_and_can_wait_or_be_lost(page: Browser, url: str) -> None:
    """A click lets one that waits go on. The fields are those of Figure 2's box."""
    pause_at(page, url, 175_000)
    page.press("m")
    page.until("!document.querySelector('.message').hidden")
    fields = page.ask("document.querySelector('.message').textContent")
    assert all(name in fields for name in ("term", "candidateId", "lastLogIndex", "lastLogTerm"))
    page.press("p")
    page.until("document.querySelector('[data-number].held')")
    page.click("[data-number].held")
    page.until("!document.querySelector('[data-number].held')")
    assert "lost" not in page.ask("document.querySelector('.messages').textContent")
    page.press("l")
    page.until("document.querySelector('.messages').textContent.includes('lost')")
    assert headline(page) == "You drop a message."


@pytest.mark.soak
def test_a_line_drawn_with_the_mouse_cuts_the_links_that_it_crosses(page: Browser, url: str) -> None:
    """Between n1 and all others."""
    pause_at(page, url, 100_000)
    top = box_of(page, "[data-server=n1] .disc")
    x, y = top["x"] + top["width"] / 2, top["bottom"] - 20
    page.mouse("mousePressed", x - 120, y, button="left", clickCount=1)
    page.mouse("mouseMoved", x, y, button="left", buttons=1)
    page.mouse("mouseReleased", x + 120, y, button="left", clickCount=1)
    page.until("document.querySelector('.cuts path')")
    assert headline(page) == "The network is partitioned."


# Time


def test_an_act_in_the_past_drops_the_future_and_keeps_the_past(page: Browser, url: str) -> None:
    """The time line goes back by a key."""
    pause_at(page, url, 900_000, [[400_000, "put", "x", "1", "n2"]])
    assert page.ask(count_of(2)) == 5
    page.ask("document.querySelector('.track').focus()")
    page.press("Home")
    page.until("document.body.dataset.time == 0")
    while not page.ask(f"!!document.querySelector('{LEADER}')"):
        page.press("ArrowRight")
    then, old = page.ask("+document.body.dataset.time"), chosen_leader(page)
    page.press("c")
    page.until(f"document.querySelector('[data-server={old}][data-role=down]')")
    assert page.ask("+document.body.dataset.time") == then + 2
    assert not page.ask(count_of(2))


def test_an_act_in_the_past_of_a_long_run_can_be_stopped(page: Browser, url: str) -> None:
    """The page says how far the run has been played again. Then all is as before."""
    pause_at(page, url, 3_000_000)
    page.click(".track")
    page.until("document.body.dataset.time < 2000000")
    # A lab that is too slow to get there.
    page.ask("""import('/lab.js').then(({ lab: { play }, lab }) => {
      lab.play = question => play({ ...question, to: Math.min(question.to, 500000) });
    })""")
    page.press("w")
    page.until("/^Replaying the run.*. of 1 s/.test(document.querySelector('.say').textContent)")
    page.press("Escape")
    page.until("!document.querySelector('h1').textContent.startsWith('Replaying')")
    assert page.ask("document.querySelector('.track').getAttribute('aria-valuemax')") == "3000"


def test_a_link_shows_the_same_moment(page: Browser, url: str) -> None:
    """Also after loading the page again."""
    pause_at(page, url, 300_000)
    page.click("[data-do=put]")
    page.until("document.querySelector('.clients').textContent")
    picture = "document.querySelector('.log-card')?.textContent + document.querySelector('.events')?.textContent"
    # In one go, so that nothing is drawn in between.
    before, link, _ = page.ask(f"[{picture}, (document.querySelector('[data-do=link]').click(), location.href), 0]")
    page.open(link)
    page.until(f"{picture} == {json.dumps(before)}")


def test_the_picture_of_two_leaders_has_no_votes_for_a_leader_of_an_older_term(page: Browser, url: str) -> None:
    """Readers of the tour get there: they have disconnected a leader."""
    acts = [[1000, "timeout", "n2"], [100_000, "cut-off", "n2"], [110_000, "timeout", "n1", "n3"]]
    open_at(page, url, 200_000, acts, servers=3, without="F2.RequestVote.2.1")
    page.until("document.body.dataset.lost == 'Election Safety' && document.querySelector('.counted')")
    assert page.ask(f"[...document.querySelectorAll('{LEADER}')].map((each) => each.dataset.term)") == ["2", "1", "2"]
    assert page.ask("document.querySelectorAll('svg:has([data-server]) .counted').length") == 2
    assert page.ask("document.querySelector('svg:has([data-server])').textContent").count("votes: ") == 2


def test_a_link_to_a_loss_shows_it(page: Browser, url: str) -> None:
    """Also for others, whose lab has not played the run yet: it plays to the end of that microsecond."""
    without = {"servers": 3, "without": "F2.RequestVote.2.1"}
    with closing(Run(Settings(**without))) as run:
        run.act("timeout", "n1", "n3")
        run.go_to(100_000)
    time, count = next((each["t"], at) for at, each in enumerate(run.moments.told, 1) if "lost_property" in each)
    link = {"run": without, "acts": run.acts, "time": time, "count": count, "version": 2}
    page.open(f"{url}#{urllib.parse.quote(json.dumps(link))}")
    page.until("document.body.dataset.lost == 'Election Safety'", timeout=20)


# Breaking


def test_a_run_is_played_again_without_a_rule(page: Browser, url: str) -> None:
    """Two servers ask for votes at once. One click leaves the rule out."""
    pause_at(page, url, 100_000, [[10_000, "timeout", "n1", "n3"]])
    page.click("[data-menu=rules]")
    page.ask("document.querySelector('[data-item=\"F2.RequestVote.2.1\"] button').click()")
    page.until("document.body.dataset.lost == 'Election Safety'")
    assert page.ask("document.body.dataset.playing") == "false"
    assert "voted twice in term 1" in page.ask("document.querySelector('.lost').textContent")


def test_a_reader_breaks_a_rule_by_hand(page: Browser, url: str) -> None:
    """Two servers time out at once. With the rule back, the same moves do no harm."""
    pause_at(page, url, 1)
    page.click("[data-menu=puzzles]")
    page.click("[data-item=puzzle-1] button")
    page.until("document.querySelectorAll('[data-server]').length == 3")
    for key in "1t3t":
        page.press(key)
    page.until("document.querySelectorAll('.puzzle .done').length == 2")
    for key in "++ ":
        page.press(key)
    page.until("document.body.dataset.lost == 'Election Safety'")
    page.click("[data-do=put-back]")
    page.until("document.querySelector('h1').textContent == 'With the rule, no property is violated.'")
    assert page.ask("document.body.dataset.lost") == ""
    assert "do no harm" in page.ask("document.querySelector('.puzzle').textContent")


# Puzzles

each_puzzle = pytest.mark.parametrize("puzzle", PUZZLES, ids=lambda puzzle: puzzle.rule)
PROMISE = "to see which property is violated"
TICKS = "document.querySelectorAll('.puzzle .done').length"
# Longer than any election timeout, and than any pause between two hints (microseconds).
LONG_WAIT = 1_000_000


def begin_puzzle(page: Browser, url: str, puzzle: Puzzle) -> None:
    """Choose a puzzle in the menu, on a small laptop."""
    page.resize(*LAPTOPS[0])
    pause_at(page, url, 1)
    page.click("[data-menu=puzzles]")
    page.click(f"[data-item=puzzle-{PUZZLES.index(puzzle) + 1}] button")
    page.until(f"document.querySelector('[data-do=hint]') && document.body.dataset.time == {puzzle.begins}")
    page.until(f"document.querySelectorAll('[data-server]').length == {puzzle.run.get('servers', 5)}")


def card(page: Browser) -> str:
    """Return what the puzzle's card says."""
    said: str = page.ask("document.querySelector('.puzzle').innerText")
    return said


def is_won(page: Browser) -> bool:
    """Return whether the page shows a violation."""
    return bool(page.ask("document.body.dataset.lost"))


def press_and_wait(page: Browser, key: str) -> None:
    """Press a key, and wait until the cluster has answered."""
    shown = "document.body.dataset.time + document.querySelector('h1').textContent"
    before = page.ask(shown)
    page.press(key)
    page.until(f"{shown} != {json.dumps(before)}")


def make(page: Browser, move: Move) -> None:
    """Do what the words of a move say, with mouse and keys."""
    name, *arguments = move.act
    if arguments:
        server = "[data-role=follower]" if "follower" in move.text else f"[data-server={arguments[-1]}]"
        if page.ask(f"document.querySelector('{server}').ariaPressed") != "true":  # a second click would let go of it
            page.click(server)
    key = {"timeout": "t", "cut-off": "x", "heal": "h", "put": "w", "crash": "c", "restart": "c"}[name]
    press_and_wait(page, key)
    while "its term is the highest" in move.text and not has_highest_term(page, arguments[-1]):
        press_and_wait(page, key)


def has_highest_term(page: Browser, server: str) -> bool:
    """Return whether all other servers are in earlier terms."""
    servers = "[...document.querySelectorAll('[data-server]')]"
    terms = dict(page.ask(f"{servers}.map(({{ dataset }}) => [dataset.server, +dataset.term])"))
    return bool(terms.pop(server) > max(terms.values()))


def wait_long(page: Browser, url: str) -> None:
    """Go on to a later moment, or to a violation. A link gets there exactly, however busy the machine is."""
    address = page.ask("document.querySelector('[data-do=link]').click(), location.hash")
    link = json.loads(urllib.parse.unquote(address[1:]))
    link.update(time=link["time"] + LONG_WAIT, count=None)
    page.open(f"{url}#{urllib.parse.quote(json.dumps(link))}")
    page.until(f"document.body?.dataset.time == {link['time']} || document.body?.dataset.lost")


def play_until_won(page: Browser) -> None:
    """Click "Play", and wait for a violation."""
    for key in "++ ":
        page.press(key)
    page.until("document.body.dataset.lost")


def win_by_hints(page: Browser, puzzle: Puzzle) -> None:
    """Ask for hints until the card promises a violation, and see it come."""
    times = [move.time + 1 for move in puzzle.moves]
    for _ in puzzle.moves:
        if PROMISE not in card(page):
            page.click("[data-do=hint]")
            page.until(f"{times}.includes(+document.body.dataset.time)")
            times = times[times.index(page.ask("+document.body.dataset.time")) + 1 :]
    assert PROMISE in card(page)
    play_until_won(page)


@each_puzzle
def test_hints_solve_a_puzzle_and_tick_a_move_once_it_has_had_its_effect(
    page: Browser, url: str, puzzle: Puzzle
) -> None:
    begin_puzzle(page, url, puzzle)
    for count, move in enumerate(puzzle.moves, 1):
        assert PROMISE not in card(page)
        page.click("[data-do=hint]")
        page.until(f"document.querySelectorAll('.puzzle li').length == {count}")
        assert page.ask(TICKS) == count - bool(move.effects)
        assert ("Time must pass now" in card(page)) == (bool(move.effects) and count < len(puzzle.moves))
    assert PROMISE in card(page)
    play_until_won(page)


@each_puzzle
def test_moves_that_are_all_made_in_the_pause_get_no_promise(page: Browser, url: str, puzzle: Puzzle) -> None:
    """The ticks end before the first move that needs time. If no violation comes, hints still lead to one."""
    begin_puzzle(page, url, puzzle)
    for move in puzzle.moves:
        make(page, move)
    instant = len(list(takewhile(lambda move: not move.effects, puzzle.moves)))
    assert page.ask(TICKS) == instant and PROMISE not in card(page)
    assert ("You went on before" in card(page)) == (instant < len(puzzle.moves) - 1)
    wait_long(page, url)
    assert is_won(page) or instant < len(puzzle.moves)
    if not is_won(page):
        assert page.ask(TICKS) == instant
        win_by_hints(page, puzzle)


@each_puzzle
def test_a_reader_who_waits_long_wherever_the_card_allows_it_wins(page: Browser, url: str, puzzle: Puzzle) -> None:
    begin_puzzle(page, url, puzzle)
    for count, move in enumerate(puzzle.moves):
        if move.too_late:
            while page.ask(TICKS) < count:
                press_and_wait(page, ".")
        else:
            wait_long(page, url)
        assert page.ask(TICKS) == count
        assert ("can’t wait" in card(page)) == bool(move.too_late)
        make(page, move)
    assert "That was the last move" in card(page)
    play_until_won(page)


@pytest.mark.parametrize("number", [1, 2, 5, 6])
def test_the_clock_stops_by_itself_before_a_move_that_can_not_wait(page: Browser, url: str, number: int) -> None:
    """Even at the fastest pace. The run is that of the hints, up to that move, and is played from its beginning."""
    puzzle = PUZZLES[number - 1]
    before = list(takewhile(lambda move: not move.too_late, puzzle.moves))
    acts = [*puzzle.given, *([move.time, *move.act] for move in before)]
    run = {**puzzle.run, "without": puzzle.rule}
    link = {"run": run, "acts": acts, "time": puzzle.begins, "puzzle": number - 1, "version": 2}
    page.open(f"{url}#{urllib.parse.quote(json.dumps(link))}")
    page.until(f"document.body?.dataset.time == {puzzle.begins}")
    for key in "+++ ":
        page.press(key)
    page.until(f"{TICKS} == {len(before)}")
    assert page.ask("document.body.dataset.playing") == "false" and "can’t wait" in card(page)
    for move in puzzle.moves[len(before) :]:
        make(page, move)
    play_until_won(page)


@each_puzzle
def test_a_reader_who_waits_long_after_every_move_wins_or_is_led_back(page: Browser, url: str, puzzle: Puzzle) -> None:
    """The card names the event that came first, and ticks no move after it."""
    begin_puzzle(page, url, puzzle)
    in_time = list(takewhile(lambda move: not move.too_late, puzzle.moves))
    for move in puzzle.moves[: len(in_time) + 1]:
        make(page, move)
        wait_long(page, url)
    assert is_won(page) or in_time != puzzle.moves
    if not is_won(page):
        assert re.search(f"had to come before this: “{puzzle.moves[len(in_time)].too_late}", card(page))
        assert page.ask(TICKS) == len(in_time)
        win_by_hints(page, puzzle)


@each_puzzle
def test_on_a_laptop_the_wheel_reaches_the_last_card_of_a_solved_puzzle(
    page: Browser, url: str, puzzle: Puzzle
) -> None:
    """That card has the rule's code and the events."""
    acts = [*puzzle.given, *([move.time, *move.act] for move in puzzle.moves)]
    open_at(page, url, acts[-1][0] + 200_000, acts, **puzzle.run, without=puzzle.rule)
    page.until("document.body.dataset.lost")
    for size in LAPTOPS:
        page.resize(*size)
        side = box_of(page, "aside")
        page.mouse("mouseWheel", side["x"] + 50, side["y"] + 10, deltaX=0, deltaY=5000)
        last = "document.querySelector('.grow').getBoundingClientRect()"
        page.until(f"{last}.bottom <= {side['bottom']} && {last}.right <= innerWidth && {last}.height >= 200")


# The tour


def test_a_reader_follows_the_tour_to_its_last_tick(page: Browser, url: str) -> None:
    """The button says which server gets a write. During the partition, only that of the majority is committed."""

    def ticks(count: int) -> None:
        page.until(f"document.querySelectorAll('.tour .done').length == {count}")

    def next_step(after: int) -> None:
        ticks(after)
        page.click("[data-do=next]")
        ticks(0)

    def write_to(server: str) -> None:
        page.until(f"document.querySelector('[data-do=put]').textContent.includes(' to {server}')")
        page.click("[data-do=put]")

    page.open(url)
    page.until("document.body.dataset.waiting == 'true'")
    for key in "++ ":
        page.press(key)
    next_step(after=3)
    assert "no-op" in page.ask("document.querySelector('.tour').innerText")
    page.until("document.querySelector('[data-index=\"1\"]')?.innerText.includes('no-op')")
    write_to("n2")
    next_step(after=2)
    chosen_leader(page)
    page.press("c")
    next_step(after=2)
    old = chosen_leader(page)
    page.press("x")
    page.until(f"document.querySelectorAll('{LEADER}').length == 2")
    ticks(1)
    write_to(old)
    ticks(2)
    new = page.ask(f"document.querySelector('{LEADER}[aria-pressed=false]').dataset.server")
    page.click(f"[data-server={new}]")
    write_to(new)
    ticks(3)
    committed = "document.querySelector('[data-log=%s] [title*=\"%s\"]').dataset.committed"
    assert [page.ask(committed % write) for write in ((old, "y=2"), (new, "z=3"))] == ["false", "true"]
    next_step(after=3)
    for key in "h2c":
        page.press(key)
    ticks(3)
    page.press(" ")
    next_step(after=3)

    # The replay may have two leaders already, depending on the times of the clicks. A new cluster has none yet.
    page.click("[data-menu=cluster]")
    page.click(".menu button")
    page.until(f"document.querySelectorAll('[data-server]').length == 3 && {count_of(1)} == 3")
    page.click(".tour [data-do=leave-out]")
    ticks(1)
    page.click("[data-menu=rules]")  # puts the rule back too soon
    ticks(0)
    page.click(".tour [data-do=leave-out]")
    page.until(f"document.body.dataset.playing == 'true' && {count_of(1)} == 3")
    track = box_of(page, ".track")
    page.click_at(track["x"] + 1, track["y"] + 20)  # back to the start, so that the result is always the same
    page.until("document.body.dataset.time == 0")
    page.press("1")
    page.press("3", shift=True)
    press_and_wait(page, "t")
    play_until_won(page)
    ticks(2)
    page.click("[data-do=put-back]")
    ticks(3)


# The page itself


def test_figure_8_goes_from_scene_to_scene_and_can_be_taken_over(page: Browser, url: str) -> None:
    """By keys, also those of a presenter's remote. For lectures, it has the picture and the logs alone."""
    pause_at(page, url, 1)
    page.click("[data-menu=figures]")
    page.click("[data-item=figure-8] button")
    page.until("document.querySelector('.track .scene')")
    for key in "+++":
        page.press(key)
    page.until("document.querySelector('h1').textContent.startsWith('(a)')")
    for key, letter in ("n", "b"), ("ArrowLeft", "a"), ("ArrowRight", "b"), (" ", "c"):
        page.press(key)
        page.until(f"document.querySelector('h1').textContent.startsWith('({letter})')")
    assert page.ask(LOGS) == ["124", "12", "12", "1", "13"]
    assert "entry 2: 3 of 5, but from term 2" in page.ask("document.querySelector('.servers').textContent")
    assert not page.ask("document.querySelector('.cuts').childElementCount")
    page.press("f")
    parts = "header, .grow, .controls, .ring, .log-card"
    assert page.ask(f"[...document.querySelectorAll('{parts}')].filter(each => each.clientHeight).length") == 2
    for key in "---4c":
        page.press(key)
    page.until("document.querySelector('[data-server=S4][data-role=down]')")
    page.press(" ")
    page.until("document.body.dataset.playing == 'true'")


def test_a_lecturer_goes_through_figure_8_and_leaves_out_its_rule(page: Browser, url: str) -> None:
    """The first keys come before the run does. An event that is explained does not lose the place."""
    open_at(page, url, 1, play="figure-8")
    is_at = "document.querySelector('h1').textContent.startsWith('(%s)')"
    for key in "PageDown", "PageDown":
        page.press(key)
    page.until(is_at % "b")
    for key in "PageUp", "PageUp", "PageDown", "PageDown":
        page.press(key)
    page.until(is_at % "c")
    page.ask("document.querySelector('[data-event]').click()")
    page.until("document.querySelector('.code')")
    page.press("Escape")
    page.until(is_at % "c")
    page.press("n")
    page.until(is_at % "d")
    page.click("[data-menu=rules]")
    page.ask("document.querySelector('[data-item=\"F2.Leaders.4\"] button').click()")
    for _ in "abcd":
        page.press("PageDown")
    page.until("document.body.dataset.lost == 'Leader Completeness'")


@pytest.mark.parametrize(("size", "least"), [((1024, 768), 15), ((1280, 720), 17)], ids=str)
def test_in_a_lecture_the_logs_and_the_picture_are_large(page, url, size: tuple[int, int], least: int) -> None:
    """The logs fill their part of the window. No text is cut off, and the columns line up."""
    page.resize(*size)
    open_at(page, url, 10**8, play="figure-8")
    page.until("document.querySelectorAll('.entry').length > 9")
    page.press("f")
    page.until("document.querySelector('.log-card').clientHeight > innerHeight * 0.7")
    assert page.ask("""[...document.querySelectorAll('.entry span')].every(
      text => parseFloat(getComputedStyle(text).fontSize) >= 24 && text.scrollWidth <= text.clientWidth + 1)""")
    sizes = "[...document.querySelectorAll('%s')].map(each => Math.round(each.getBoundingClientRect().%s))"
    page.until(f"Math.min(...{sizes % ('.ring text', 'height')}) >= {least}")
    assert len(set(page.ask(sizes % (".logs .entry", "width")))) == 1


def test_a_presenters_remote_starts_the_cluster_and_plays_from_event_to_event(page: Browser, url: str) -> None:
    """Each press moves something."""
    page.open(url)
    page.until("document.body.dataset.waiting == 'true'")
    for key in "++":
        page.press(key)
    for what in "starts an election", "has won the election":
        page.press("PageDown")
        page.until(
            f"document.body.dataset.playing == 'false' && document.querySelector('h1').innerText.includes('{what}')"
        )


@pytest.mark.parametrize(
    "servers", [pytest.param(3, marks=pytest.mark.soak), 5, pytest.param(7, marks=pytest.mark.soak), 9]
)
def test_nothing_overlaps_and_nothing_is_cut_off(page: Browser, url: str, servers: int) -> None:
    """From a screen to a phone, with thirty entries, while messages fly."""
    writes = [[400_000 + 20_000 * number, "put", "x", str(number), "n2"] for number in range(29)]
    pause_at(page, url, 1_100_000, writes, servers=servers)
    page.click("[data-server=n1]")
    ring = "document.querySelector('.ring')"
    for size in SIZES:
        page.resize(*size)
        # It is drawn anew for this size, as large as there is room.
        shape = f"{ring}.viewBox.baseVal.width / {ring}.viewBox.baseVal.height"
        page.until(f"Math.abs({shape} - {ring}.clientWidth / {ring}.clientHeight) < 0.01")
        assert page.ask(OVERLAPS) == []


def open_scene(page: Browser, url: str, figure: str, number: int) -> None:
    """Go to a scene of a figure. The first one is 1."""
    open_at(page, url, 1, play=figure)
    page.until("document.querySelector('.track .scene')")
    for key in "n" * number:
        page.press(key)


@pytest.mark.parametrize(("figure", "scene"), [("figure-6", 1), ("figure-7", 5), ("figure-8", 3)])
def test_a_figure_about_logs_gives_them_the_large_space(page: Browser, url: str, figure: str, scene: int) -> None:
    """Its caption has the headline's colour, and nearly its size. On a phone, the picture follows below the logs."""
    open_scene(page, url, figure, scene)
    logs, ring = (box["width"] * box["height"] for box in (box_of(page, ".log-card"), box_of(page, ".ring")))
    assert logs > ring and logs > 0.3 * page.ask("innerWidth * innerHeight")
    style = "(({ color, fontSize }) => [color, parseFloat(fontSize)])(getComputedStyle(document.querySelector('%s')))"
    (ink, large), (colour, size) = page.ask(style % "h1"), page.ask(style % ".say p")
    assert colour == ink and size > 0.75 * large
    assert page.ask(OVERLAPS) == []
    page.resize(390, 800)
    assert box_of(page, ".log-card")["bottom"] < min(box_of(page, "footer")["top"], box_of(page, ".ring")["top"])
    page.resize(390, 1000)
    assert page.ask(OVERLAPS) == []


@pytest.mark.parametrize("width", [900, 1101, 1251])
def test_all_buttons_for_a_disconnected_server_fit(page: Browser, url: str, width: int) -> None:
    """That is when there are most of them."""
    page.resize(width, 800)
    pause_at(page, url, 400_000, [[300_000, "cut-off", "n2"]])
    chosen_leader(page)
    page.until("!document.querySelector('.server-acts').hidden")
    assert page.ask(OVERLAPS) == []


def test_after_a_figure_about_logs_a_cluster_has_the_large_space_again(page: Browser, url: str) -> None:
    open_scene(page, url, "figure-8", 1)
    page.click("[data-menu=cluster]")
    page.click(".menu button")
    page.until("document.querySelector('main .ring') && document.querySelector('aside .logs')")


# The names of elements that overlap, or that reach beyond the window.
OVERLAPS = """(() => {
  const box = element => element.getBoundingClientRect();
  const kinds = ['.disc', '.label', '.clients rect', 'header button', '.controls button', 'aside > .card'];
  const seen = [...document.querySelectorAll(kinds.join())].filter(element => !element.hidden);
  const isAfter = (a, b) => a.left > b.right - 2 || a.top > b.bottom - 2;
  const isApart = (a, b) => isAfter(a, b) || isAfter(b, a);
  const name = element => element.parentNode.dataset.server ?? element.textContent.slice(0, 20);
  const isOut = ({ left, right, bottom }) => left < 0 || right > innerWidth || bottom > innerHeight;
  const pairs = seen.flatMap((one, at) => seen.slice(at + 1).map(other => [one, other]));
  const rows = [...document.querySelectorAll('.logs .row')];
  return [
    ...seen.filter(one => isOut(box(one))).map(name),
    ...pairs.filter(pair => !isApart(...pair.map(box))).map(pair => pair.map(name).join(' / ')),
    ...rows.filter(row => row.scrollWidth > row.clientWidth + 4).map(() => 'a log'),
  ];
})()"""


@pytest.mark.soak
def test_messages_stand_still_for_readers_who_prefer_that(page: Browser, url: str) -> None:
    """Halfway, until they arrive."""
    page.prefer(prefers_reduced_motion="reduce")
    pause_at(page, url, 150_000)
    page.press(" ")
    assert page.ask("""new Promise(done => {
      let message, place;
      const look = () => {
        message ??= document.querySelector('[data-message]');
        place ??= message?.getAttribute('transform');
        if (message && (!message.isConnected || message.getAttribute('transform') != place)) done(!message.isConnected);
        else requestAnimationFrame(look);
      };
      look();
    })""")


def test_a_saved_page_plays_without_a_server_and_without_storage(
    page: Browser, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From a file, also in a frame with `sandbox`. It has the figure's title, and a link to the project's site."""
    monkeypatch.setattr(site_address, "ADDRESS", "https://raft.test/")
    saved = tmp_path / "figure-8.html"
    assert main(["--save", str(saved), "figure-8"]) == 0
    refuse = "Object.defineProperty(window, 'sessionStorage', {get() { throw new DOMException('no storage') }})"
    script = page.call("Page.addScriptToEvaluateOnNewDocument", source=refuse)["identifier"]
    page.open(saved.as_uri())
    page.until("document.querySelectorAll('[data-server]').length == 5")
    page.press("n")
    page.until("document.querySelector('h1').textContent.startsWith('(a)')")
    page.call("Page.removeScriptToEvaluateOnNewDocument", identifier=script)
    assert page.ask("document.title").startswith("Figure 8: ")
    assert page.ask("document.querySelector('header a').href") == "https://raft.test/"


def test_markup_in_a_run_does_not_empty_a_saved_page(page: Browser, tmp_path: Path) -> None:
    """After this text, a browser takes the end tag of a script for a part of the script."""
    lines, saved = tmp_path / "all.txt", tmp_path / "run.html"
    lines.write_text(json.dumps({"server": "n1", "term": 1, "log": [[1, "<!--<script>"]]}), encoding="utf-8")
    assert main(["--save", str(saved), "trace", str(lines)]) == 0
    page.open(saved.as_uri())
    page.until("document.querySelectorAll('[data-server]').length == 1")


def test_a_log_that_begins_with_entry_0_is_drawn_whole(page: Browser, tmp_path: Path) -> None:
    """Many programs count so."""
    lines, saved = tmp_path / "all.txt", tmp_path / "run.html"
    logs = enumerate([[], [1]])
    states = [{"server": 0, "term": 1, "log": log, "first_index": 0, "commit_index": last - 1} for last, log in logs]
    lines.write_text("\n".join(map(json.dumps, states)), encoding="utf-8")
    assert main(["--save", str(saved), "trace", str(lines)]) == 0
    page.open(saved.as_uri())
    page.until("document.querySelector('[data-index=\"0\"][data-committed=true]')")


def test_another_page_plays_in_its_own_canvas_and_misses_no_message(page: Browser, url: str) -> None:
    """Its player has answers of its own, and draws nothing on the way to a far moment.

    After a slow frame, the next message is still seen from its beginning on.
    """
    page.open(url)
    assert page.ask("""(async () => {
      const { Player } = await import('/player.js'), { Ring } = await import('/ring.js');
      const flight = { t: 90000, flight: 1, ends: ['n1', 'n2'], at: 100000, left: 0, kind: 'RequestVote', fields: {} };
      class Slow extends Player {
        now = 0;
        answer({ known }) {
          return { moments: known ? [] : [{ t: 0, servers: ['n1', 'n2'] }, flight], now: this.now += 1000 };
        }
      }
      const player = new Slow(undefined, () => {});
      player.begin({}, [], { time: 200000 });
      await player.asking;
      player.see(1);
      player.playing = true;
      for (let late = performance.now(); !player.story.state.flights.size; ) player.frame((late += 10000));
      const canvas = document.querySelector('.legend').appendChild(document.querySelector('.ring').cloneNode());
      new Ring({}, canvas).draw(player.story.state, player.time, { chosen: new Set(), detail: 2 });
      return [player.time, canvas.querySelectorAll('[data-server], [data-message]').length];
    })()""") == [90_000, 3]


def test_a_story_begins_with_its_heading(page: Browser, url: str) -> None:
    """The clock stands still for the reader. The picture doesn't show it yet, and the heading says so."""
    pause_at(page, url, 1)
    page.click("[data-menu=figures]")
    page.click("[data-item=story] button")
    page.until("document.querySelector('h1').textContent.startsWith('Next: The servers start')")
    page.press("PageDown")
    page.until("document.querySelector('[data-role=follower]')")


def test_election_plays_though_the_menu_does_not_offer_it(page: Browser, url: str) -> None:
    """Past its only scene, "Next scene" leads to its end."""
    open_at(page, url, 1, play="election")
    page.until("document.querySelector('.track .scene')")
    page.click("[data-do=scene]")
    page.until(f"document.querySelector('{LEADER}')")
    page.click("[data-menu=figures]")
    assert page.ask("!!document.querySelector('[data-item=story]') && !document.querySelector('[data-item=election]')")


def test_each_frame_of_the_readmes_picture_lasts() -> None:
    """Browsers show a frame of 0 ms for 100 ms. tests/helpers/lab_pictures.py makes the file."""
    frames = (ROOT / "docs/pictures/lab.webp").read_bytes().split(b"ANMF")[1:]
    assert min(int.from_bytes(frame[16:19], "little") for frame in frames) >= 100


def test_no_test_hears_the_complaints_of_the_page_that_the_last_test_left_open(page: Browser) -> None:
    page.open("data:text/html,<script>setInterval(() => { throw 'its lab has stopped' })</script>")
    page.reset()
    page.ask("new Promise((resolve) => setTimeout(resolve, 20))")  # timers run in their order, so it would have thrown
    assert not page.complaints()
