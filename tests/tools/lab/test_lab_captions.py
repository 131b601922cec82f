"""What a caption counts is what the picture shows: in each scene of each figure, as a browser draws it."""

import json
import math
import re
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from itertools import combinations
from typing import Any

import pytest
from chromium import Browser

from raft_threads.learn.figures import FIGURES
from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings
from raft_threads.learn.lab.web import PageServer, serving
from raft_threads.learn.rules import RULES

# For each scene: words of its caption, and after the bar what the picture must show for them. "solid 2/3 @ S1 S2" means
# that just these servers have a solid box with index 2 and term 3.
CLAIMS = {
    "figure-1": """
        1 and 2: the leader's consensus module appends | dashed 4/1 @ S1; entry 4: 1 of 3 @ S1
        on its way to S2 and S3, and no server has executed it | AppendEntries from S1 @ S2 S3; x=3 y=1 @ all
        Entry 1 is the leader's no-op | solid 1/1 @ all

        3: a majority stores the entry | solid 4/1 @ all; entry 4: 3 of 3 ✓ @ S1
        S2 and S3 will execute the command | x=3 y=1 @ S2 S3; x=3 y=9 @ S1

        4: the client gets | y=9 → ok
        All three servers have executed the same | x=3 y=9 @ all
        If S1 crashes now | leader of term 1 @ S1; solid 4/1 @ all""",
    "figure-4": """
        S3 is elected | leader of term 1 @ S3
        votes from a majority | voted for S3 @ S1 S2; votes: 3 of 3 ✓ @ S3

        S1 is disconnected | 1 walls; candidate of term 4 @ S1; votes: 1 of 3 @ S1

        S1 is connected again | 0 walls; follower of term 6 @ S1 S2
        S3 was a healthy leader ... which S3 wins | leader of term 6 @ S3""",
    "figure-5": """
        S3 led term 1, crashed and restarted | follower of term 2 @ S1 S2 S3 S5
        S4 leads term 2 | leader of term 2 @ S4

        Term 3 ends without a leader | follower of term 3 @ S3 S5
        S4 has crashed. S1 and S2 become candidates | down @ S4; candidate of term 3 @ S1 S2
        two votes of five: a split vote, and no majority | votes: 2 of 5 @ S1 S2; 2 arcs @ S1 S2

        Term 4 ... S1 was the first | leader of term 4 @ S1""",
    "figure-6": """
        S1 leads | leader of term 3 @ S1
        S1, S3 and S5 store entry 7. That is three of five servers, so S1 has committed it | solid 7/3 @ S1 S3 S5
        Only two servers store entry 8, so it is not committed | dashed 8/3 @ S1 S3; entry 8: 2 of 5 @ S1
        S2 and S4 are behind | 5 entries @ S2; 2 entries @ S4

        reaches S5 again | 2 walls
        S5 is the third server that stores entry 8 | solid 8/3 @ S1 S3 S5; entry 8: 3 of 5 ✓ @ S1""",
    "figure-7": """
        terms 1 to 3 ... will lead term 8. In term 1 all logs are the same | solid 3/1 @ all
        leads term 2, appends three commands | dashed 4/2 @ f; dashed 6/2 @ f
        leads term 3, appends five more, and crashes | dashed 7/3 @ f; 11 entries @ f; down @ f

        term 4 ... its first command to all but (f) | solid 4/4 @ L a b c d e
        its second to all but (b) and (f) | solid 5/4 @ L a c d e
        It crashes before it can send the last two | dashed 6/4 @ e; dashed 7/4 @ e; down @ e f

        terms 5 to 7 ... leads term 5 | solid 7/5 @ L a c d
        (c) leads term 6, and (d) leads term 7 | dashed 11/6 @ c; dashed 12/7 @ d

        L comes to power in term 8 ... nextIndex is 11 | leader of term 8 @ L; 10 entries @ L
        (a) and (b) are missing entries | 9 entries @ a; 4 entries @ b
        (c) and (d) have extra ones, and (e) and (f) both | 11 entries @ c f; 12 entries @ d; dashed 7/4 @ e
        five votes of seven | votes: 5 of 7 ✓ @ L; 5 arcs @ L

        each log agrees with its own ... entry 10 from term 6 | dashed 10/6 @ all
        had no entry 10, and (f) had one from term 3, so they rejected it | rejected once @ a b; rejected twice @ e f
        extra entries of (c) and (d) ... stay for now | dashed 11/6 @ c; dashed 12/7 @ d

        term 8 gets index 11 ... all logs are the same | solid 11/8 @ all; 11 entries @ all""",
    "figure-8": """
        (a) S1 leads term 2, and has replicated entry 2 only to S2 | leader of term 2 @ S1; dashed 2/2 @ S1 S2
        Entry 1 is committed | solid 1/1 @ all
        Entry 2 (x=2) is not, because only two of five servers store it | entry 2: 2 of 5 @ S1; 2 arcs @ S1

        (b) S1 has crashed; S5 leads term 3 | down @ S1; leader of term 3 @ S5
        another entry 2 ... S5 has not replicated its own | dashed 2/3 @ S5; entry 2: 1 of 5 @ S5
        S3, S4 and S5 could elect S5 because none of them has S1's entry | voted for S5 @ S3 S4; dashed 2/2 @ S1 S2

        (c) S5 has crashed; S1 leads term 4 | down @ S5; leader of term 4 @ S1
        Entry 2 (x=2) is on three of five servers | dashed 2/2 @ S1 S2 S3; x=2 → …
        S1 must not commit it. The entry dates from term 2 | entry 2: 3 of 5, but from term 2 @ S1
        S5 holds one from term 3, so S5 could | dashed 2/3 @ S5
        S1's state machine is empty because S1 has restarted | empty @ S1; state machine @ S1

        (d) S1 crashed before it could replicate entry 3; S5 leads term 5 | 2 entries @ all; leader of term 5 @ S5
        S2, S3 and S4 voted for S5, because its last entry (term 3) | follower of term 5 @ S1 S2 S3 S4
        S5 has overwritten x=2 everywhere, although a majority stored it, so S1 | dashed 2/3 @ all; x=2 → …
        all five store x=3. S5 must not ... from term 3, not from term 5 | entry 2: 5 of 5, but from term 3 @ S5

        S1 replicates entry 3, from its own term, on a majority. Entry 3 ... S1 may | entry 3: 3 of 5 ✓ @ S1
        also commits all ... x=2 | solid 3/4 @ S1 S2 S3; solid 2/2 @ S1 S2 S3; x=4 @ S1 S2 S3; x=4 → ok

        After (e): S1 crashes, and S5 cannot win | down @ S1; votes: 2 of 5 @ S5
        S2 and S3 end in term 4, but S5's log ends in term 3 | solid 3/4 @ S1 S2 S3; dashed 2/3 @ S5
        only S4 votes for S5 | voted for S5 @ S4
        S2 and S3 deny their votes as long as S5 lacks x=2 | votes: 2 of 5 @ S5; solid 2/2 @ S1 S2 S3
        x=2 can never be overwritten | solid 2/2 @ S1 S2 S3""",
    "figure-9": """
        S1, the leader of term T = 2 | leader of term 2 @ S1
        S1, S2 and S3 store entry 2, which is S1's ... S4 and S5 do not have it | solid 2/2 @ S1 S2 S3
        a majority, so S1 has committed it | entry 2: 3 of 5 ✓ @ S1

        S5 asks S3 and S4 for their votes in term 3 | candidate of term 3 @ S5; follower of term 3 @ S3 S4
        S1 and S2 are out of reach | leader of term 2 @ S1; follower of term 2 @ S2
        any two ... is S3. S3 accepted the entry from term 2 ... last entry of S5. So S3 | solid 2/2 @ S1 S2 S3
        S5 needs both votes ... S5 is not elected | votes: 2 of 5 @ S5; voted for S5 @ S4

        S5 can only be elected ... in term U = 5 ... has entry 2 | leader of term 5 @ S5; solid 2/2 @ all
        S4 and S5 have elected S3 ... S3 votes for S5 | solid 3/4 @ S3 S4 S5; voted for S5 @ S3 S4
        S1 has heard nothing | leader of term 2 @ S1""",
    "figure-10": """
        S3, the leader of term 1 | leader of term 1 @ S3
        S4 and S5 use C_new. S1 and S2 do not | solid 2/1 @ S3 S4 S5

        two leaders in term 2 ... there are two leaders | leader of term 2 @ S1 S5
        S1 and S2 are a majority of C_old | votes for S1; C_old: 2 of 3 ✓
        S3, S4 and S5 are a majority of C_new | votes: 3 of 5 ✓ @ S5

        one leader in term 2 | leader of term 2 @ S1
        S3, S4 and S5 use C_old,new | dashed 2/1 @ S3 S4 S5; add S4, S5 → unknown
        S5 needs a majority of C_new and a majority ... only S3 of C_old | votes: 1 of 3 + 3 of 5 @ S5; 3 arcs @ S5
        S1 and S2 still use C_old, and elect S1 | votes for S1; C_old: 2 of 3 ✓""",
    "figure-11": """
        A majority of C_new has the entry, but in C_old only S1 | C_new: 2 of 3 ✓; C_old: 1 of 3
        S2 and S3 could still elect | dashed 2/1 @ S1 S4 S5

        is committed, and the leader creates C_new | solid 2/1 @ all; dashed 3/1 @ S1
        a majority of C_old and a majority of C_new. When S2 and S3 have | C_old: 3 of 3 ✓; C_new: 3 of 3 ✓

        S1, which is not in it, steps down, and S4 is elected. S1 led | removed @ S1 S2; leader of term 2 @ S4
        C_new is committed ... S2 never gets C_new | solid 3/1 @ S1 S3 S4 S5""",
    "figure-12": """
        S1 has seven entries, of which five are committed | 7 entries @ S1; solid 5/3 @ all
        S1 leads, but is disconnected | leader of term 3 @ S1; 1 walls
        entries 6 and 7 have not reached | dashed 6/3 @ S1; dashed 7/3 @ S1
        applied the five | x=0 y=9 @ all

        replaced entries 1 to 5 of S1 ... entry 6 ... S1 discarded | snapshot to 5 @ S1; dashed 6/3 @ S1
        last included index and term: 5 and 3 | solid 5/3 @ S2 S3

        S1 crashes and restarts. S1 has loaded its state machine | follower of term 3 @ all; x=0 y=9 @ all
        Entries 6 and 7 are still in its log | dashed 6/3 @ S1; dashed 7/3 @ S1""",
    "figure-13": """
        S3 is disconnected, and S1 has compacted ... S3 needs entry 2, which S1 has | 1 walls; snapshot to 5 @ S1
        S3 has from index 2 on were never committed | solid 1/1 @ S2 S3; dashed 2/1 @ S3; dashed 3/1 @ S3

        S1 sends its snapshot in chunks, and S3 discards its entire log | 0 entries @ S1 S3
        timer of S3 ... S3 saves the snapshot ... resets its state machine | snapshot to 5 @ S1 S3; x=9 y=9 z=9 @ all

        S3 stores entry 3, but its reply is late | solid 3/1 @ S2 S3; AppendEntriesReply from S3 @ S1
        S1 has compacted ... S3 has every entry | snapshot to 3 @ S1; 4 entries @ S3
        S1 still believes that S3 lacks entry 3 | entry 3: 2 of 3 ✓ @ S1

        prefix of S3's log, and S3 retains the rest. S3's entry 3 | snapshot to 3 @ S1 S3
        S3 retains entry 4 ... S3 has acknowledged entry 4 | dashed 4/1 @ all
        S1 has not counted that late reply, but S3 | entry 4: 1 of 3 @ S1

        S3 rejects a chunk ... from term 1 | snapshot to 3 @ S1
        S3 is in term 2, which S2 leads ... S1 discovers | leader of term 2 @ S2; follower of term 2 @ S1 S3""",
}
COUNTS = re.compile(r"\b(S?\d+|two|three|four|five|six|seven|majority)\b", re.IGNORECASE)
CITATIONS = re.compile(r"§[\d.]+|Fig\. \d+|\(rules? [^)]*\)")

# Draws a run after so many moments, with the lab's own modules, and reads the picture back as short facts.
FACTS = """(async (moments, counts) => {
  const modules = await Promise.all(['state', 'ring', 'logs', 'drawing'].map(name => import(`/${name}.js`)));
  const { Story, Ring, logs, html, svg } = Object.assign({}, ...modules);
  const canvas = svg('svg', { width: 700, height: 500 }), card = html('div'), story = new Story();
  document.body.replaceChildren(canvas, card);
  const ring = new Ring({}, canvas), all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const listed = names => new Set(names).size == story.state.names.length ? 'all' : names.sort().join(' ');
  story.add(moments);
  return counts.map(count => {
    story.goTo(count);
    ring.draw(story.state, story.time, { chosen: new Set(), detail: 2 });
    card.replaceChildren(...logs(story.state, new Set(), 12));
    const owners = {}, own = (fact, name) => (owners[fact] ??= []).push(name);
    for (const server of all('[data-server]')) {
      const { server: name, role, term } = server.dataset, arcs = all('.vote.given', server).length;
      own(role == 'down' ? role : `${role} of term ${term}`, name);
      for (const text of all('.label, .store text', server)) own(text.textContent, name);
      if (arcs) own(`${arcs} arcs`, name);
      const log = all(`[data-log=${name}]`)[0], replaced = all('.snapshot', log).length;
      for (const { dataset, classList } of all('.entry', log)) {
        own(`${classList.contains('open') ? 'dashed' : 'solid'} ${dataset.index}/${dataset.term}`, name);
      }
      own(`${all('.entry', log).length} entries`, name);
      own(`commitIndex ${log.nextElementSibling.textContent}`, name);
      if (replaced) own(`snapshot to ${replaced}`, name);
      for (const note of all(`[data-log=${name}] + small + .note`)) own(note.textContent, name);
    }
    for (const { dataset } of all('[data-message]')) own(`${dataset.message} from ${dataset.from}`, dataset.to);
    for (const { dataset } of all('[data-number]')) {
      const { kind, ends, fields } = story.state.flights.get(parseInt(dataset.number));
      if (kind == 'RequestVote') own(`${ends[0]} asks in term ${fields.term}`, ends[1]);
    }
    return [
      ...Object.entries(owners).map(([fact, names]) => `${fact} @ ${listed(names)}`),
      ...all('.councils text, .clients text:not(.who)').map(text => text.textContent),
      `${all('.cuts .cut').length} walls`,
    ];
  });
})"""


@pytest.fixture(scope="module")
def page(browser: Browser) -> Iterator[Browser]:
    """A window that can load the lab's modules."""
    server = PageServer(0, Engine(), {}, {})
    with serving(server):
        browser.open(f"{server.url}picture.css")
        yield browser


def facts(page: Browser, moments: list[Any], counts: list[int]) -> list[list[str]]:
    """Return what the picture shows after each of these counts of moments."""
    found: list[list[str]] = page.ask(f"{FACTS}({json.dumps(moments)}, {counts})")
    return found


def played(*acts: list[Any], **settings: Any) -> list[Any]:
    """Return the moments of a run. Each act has 400 ms before it and after it."""
    with closing(Run(Settings(**settings))) as run:
        for act in acts:
            run.go_to(run.now + 400_000)
            run.act(*act)
        run.go_to(run.now + 400_000)
        return run.moments.told


@cache
def figure(name: str) -> list[Any]:
    """Return the moments of a figure, which is played only once."""
    return played(play=name)


@contextmanager
def styled(page: Browser) -> Iterator[None]:
    """Give the picture the lab's style sheets for a while."""
    page.ask("""Promise.all(['picture.css', 'lab.css'].map(href => new Promise(onload =>
      document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload })))))""")
    try:
        yield
    finally:
        page.ask("document.head.replaceChildren()")


@pytest.mark.parametrize("name", FIGURES)
def test_what_a_caption_counts_is_what_the_picture_shows(page: Browser, name: str) -> None:
    """A number or a server in a caption needs a claim above. Each scene has its own place on the time line."""
    moments = figure(name)
    scenes = {count: moment for count, moment in enumerate(moments, 1) if "title" in moment}
    claims = CLAIMS[name].strip().split("\n\n")
    assert len(claims) == len(scenes) == len({scene["t"] for scene in scenes.values()})
    for scene, lines, shown in zip(scenes.values(), claims, facts(page, moments, list(scenes))):
        caption = rest = f"{scene['title']}. {scene['text']}"
        for words, wanted in (line.strip().split(" | ") for line in lines.splitlines()):
            assert set(wanted.split("; ")) <= set(shown), f"{words!r}, but the picture has {shown}"
            for part in words.split(" ... "):
                assert part in rest, caption
                rest = rest.replace(part, " ", 1)
        assert not COUNTS.findall(CITATIONS.sub("", rest)), f"no claim covers: {rest}"


def servers_with(fact: str, shown: list[str]) -> set[str]:
    """Return the servers of which the picture shows a fact that matches this regular expression; or `all`."""
    return {server for each in shown if re.match(f"{fact} @ ", each) for server in each.partition(" @ ")[2].split()}


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.soak] * (name != "figure-8")) for name in FIGURES]
)
def test_without_any_one_rule_a_caption_says_only_what_the_picture_shows(page: Browser, name: str) -> None:
    """Each claim above must hold wherever the caption makes it, and doesn't just quote it."""
    shown_as = {
        "the role": r"{}( of term \d+)?",
        "commitIndex": "commitIndex ({}|–)",
        "currentTerm": r"(down|\w+ of term {})",
    }
    pictures: dict[str, list[list[str]]] = {}  # most rules change nothing, so their runs are drawn only once
    for rule in RULES:
        moments = played(play=name, without=rule)
        assert "does not wake" not in str(moments), rule  # that would be a slip of the code that stands in for the rule
        scenes = {count: moment for count, moment in enumerate(moments, 1) if "title" in moment}
        claims = CLAIMS[name].strip().split("\n\n")
        drawn = moments[: max(scenes, default=0)]
        key = str([{**moment, "why": "", "rule": "", "read": "", "text": ""} for moment in drawn])
        if key not in pictures:
            pictures[key] = facts(page, drawn, list(scenes))
        for scene, lines, shown in zip(scenes.values(), claims, pictures[key]):
            caption = f"{scene['title']}. {scene['text']}".partition("The figure, which has the rule, says")[0]
            for words, wanted in (line.strip().split(" | ") for line in lines.splitlines()):
                if all(part in caption for part in words.split(" ... ")):
                    assert set(wanted.split("; ")) <= set(shown), f"without {rule}: {words!r}, but there is {shown}"
            for servers, what, value in re.findall(f"On ([^.]+), ({'|'.join(shown_as)}) is (\\w+), and not", caption):
                having = servers_with(shown_as[what].format(value), shown)
                assert having == {"all"} or set(re.split(", | and ", servers)) <= having, (rule, caption, shown)


@pytest.mark.parametrize("name", FIGURES)
def test_a_candidate_is_seen_to_ask_all_others_or_the_sentence_says_why_not(page: Browser, name: str) -> None:
    """A request that a cut stops is crossed out. One of an earlier term does not count."""
    moments = figure(name)
    elections = [moment for moment in moments if moment.get("rule") == "F2.Candidates.1"]
    counts = [sum(moment["t"] <= election["t"] for moment in moments) for election in elections]
    assert elections
    for election, count, shown in zip(elections, counts, facts(page, moments, counts)):
        servers = [moment["servers"] for moment in moments[:count] if "servers" in moment][-1]
        request = f"{election['s']} asks in {re.findall('term [0-9]+', election['what'])[0]} @ "
        asked = [server for fact in shown if fact.startswith(request) for server in fact.removeprefix(request).split()]
        excepted = [word for word in re.findall(r"\w+", election["why"]) if word in servers]
        assert sorted([election["s"], *asked, *excepted]) == sorted(servers), election


def test_a_server_that_has_not_started_does_not_look_crashed(page: Browser) -> None:
    assert "not started @ all" in facts(page, figure("figure-1"), [1])[0]
    assert page.ask("!document.querySelector('.down')")


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_eight_terms_of_figure_7_have_eight_colours(page: Browser, scheme: str) -> None:
    """Any two differ clearly in red, green or blue."""
    page.prefer(prefers_color_scheme=scheme)
    with styled(page):
        colours = page.ask("""import('/drawing.js').then(({ svg, term }) => [1, 2, 3, 4, 5, 6, 7, 8].map(number => {
          const disc = document.body.appendChild(svg('circle', { class: `disc ${term(number)}` }));
          return getComputedStyle(disc).fill.match(/\\d+/g).map(Number);
        }))""")
    page.prefer()
    assert min(math.dist(one, other) for one, other in combinations(colours, 2)) > 30


def test_a_committed_configuration_is_not_dashed(page: Browser) -> None:
    """In the paper's Fig. 11, as in our logs, dashes mean that it is not committed."""
    moments = figure("figure-11")
    facts(page, moments, [count for count, moment in enumerate(moments, 1) if moment.get("scene") == 1])
    with styled(page):
        assert page.ask("getComputedStyle(document.querySelector('.council.new > path')).strokeDasharray") == "none"


def test_the_command_that_the_story_loses_fits_into_the_narrowest_box(page: Browser) -> None:
    moments = played(["put", "lost", "1", "n2"], servers=3)
    facts(page, moments, [len(moments)])
    with styled(page):
        page.ask("document.querySelector('.logs').style = 'width: 700px; --widest: 38px'")
        assert page.ask("(text => text.scrollWidth <= text.clientWidth)(document.querySelector('[title*=lost] span'))")


def test_an_entry_that_is_replaced_is_never_drawn_as_committed(page: Browser) -> None:
    """One AppendEntries deletes it, and brings a commit index beyond it."""
    moments = played(["cut-off", "n2"], ["put", "x", "1", "n2"], ["heal"], servers=3)
    deleted = next(count for count, moment in enumerate(moments) if moment.get("rule") == "F2.AppendEntries.3")
    assert "dashed 2/1 @ n2" in facts(page, moments, [deleted])[0]


def test_where_two_servers_commit_different_entries_both_are_solid(page: Browser) -> None:
    """The page stops at the loss, which is found in the middle of the follower's step."""
    moments = played(["cut-off", "n2"], ["put", "x", "1", "n2"], ["heal"], servers=3, without="F2.AppendEntries.3")
    lost = next(count for count, moment in enumerate(moments, 1) if "lost_property" in moment)
    assert {"solid 2/1 @ n2", "solid 2/2 @ n1 n3"} <= set(facts(page, moments, [lost])[0])


def test_a_server_with_another_entry_at_that_index_is_not_counted_as_a_copy(page: Browser) -> None:
    """Without the rule, all four followers acknowledge S5's entry 2, but three of them keep their own."""
    moments = played(play="figure-8", without="F2.AppendEntries.3")
    assert {"dashed 2/3 @ S4 S5", "entry 2: 2 of 5 @ S5"} <= set(facts(page, moments, [len(moments)])[0])


def test_a_leader_that_commits_counts_copies_and_no_longer_votes(page: Browser) -> None:
    """Also if it has only just won: here time goes by twice as fast as messages do."""
    moments = figure("figure-9")
    moments = [{**moment, "t": moment["t"] // 2} for moment in moments]
    commits = [count for count, moment in enumerate(moments, 1) if moment.get("rule") == "F2.Leaders.4"]
    assert commits and not [fact for shown in facts(page, moments, commits) for fact in shown if "votes:" in fact]


def test_the_cut_of_one_link_is_a_wall_across_it(page: Browser) -> None:
    """n2 and n3 stand side by side."""
    moments = played(["cut", ["n2", "n3"], ["n3", "n2"]], servers=3)
    assert "1 walls" in facts(page, moments, [len(moments)])[0]
    assert page.ask("(box => box.height > box.width)(document.querySelector('.cuts .cut').getBBox())")


def test_a_store_that_does_not_fit_says_so(page: Browser) -> None:
    moments = played(["put", "x", "1000", "n2"], ["put", "y", "123456789", "n2"], servers=3)
    assert "x=1000 … @ all" in facts(page, moments, [len(moments)])[0]


@pytest.mark.parametrize(
    ("count", "what", "says"),
    [
        (4, "votes for S1", "S2, S3 and two more vote for S1"),
        (12, "crashes", "S2, S3 and many more crash"),
        (2, "denies S1 its vote", "S2 and S3 deny S1 their votes"),
    ],
)
def test_what_several_servers_do_is_one_sentence(page: Browser, count: int, what: str, says: str) -> None:
    """A digit would read like the name of a server."""
    event = json.dumps({"servers": [f"S{number + 2}" for number in range(count)], "what": what})
    assert page.ask(f"import('/state.js').then(({{ sentence }}) => sentence({event}))") == says


def test_after_an_hour_the_first_term_still_has_room_on_the_time_line(page: Browser) -> None:
    moments = played(["crash", "n2"], servers=3)
    assert page.ask(f"""Promise.all([import('/state.js'), import('/timeline.js')]).then(([state, line]) => {{
      document.body.innerHTML = '<svg class="track" width="1000"><g></g><g class="place"></g></svg>';
      const story = new state.Story();
      story.add({json.dumps(moments)});
      line.drawTimeline(story, 0, 3600e6, false, false);
      return document.querySelector('rect.t1').getAttribute('width') > 40;
    }})""")
