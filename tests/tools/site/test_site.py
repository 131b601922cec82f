"""The web site: its pages lead somewhere and can be read without JavaScript; its clusters play without Python."""

import importlib.util
import mimetypes
import re
import runpy
import shutil
import subprocess
import sys
from collections.abc import Iterator
from html import unescape
from http.client import HTTPConnection
from itertools import combinations
from math import dist
from pathlib import Path
from types import ModuleType
from urllib.parse import unquote

import pytest
from chromium import Browser
from commands_in_process import Say
from pages import ROOT, Page
from systems import FILE_EXISTS, PYTHON, needs_a_posix_shell, words_of
from web_site import HAS_PYODIDE, served

from raft_threads.learn.lab import page_files
from raft_threads.learn.lab.web import LocalServer
from raft_threads.learn.rules import RULES
from raft_threads.learn.site import command, scripts
from raft_threads.learn.site.lessons import CUTS, LESSONS
from raft_threads.learn.site.packages import project_files

# The first test waits for the site to be written.
pytestmark = pytest.mark.timeout(180)
WITHOUT_JSPI = "delete WebAssembly.Suspending"


# The command


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        ("full", "full contains other files; name a new folder"),
        ("file", f"cannot write file: {FILE_EXISTS}"),
        ("new --address example.org", "'example.org' is not a URL that starts with https://"),
        ("new --pyodide full", "'full' is neither a URL nor a folder with pyodide.mjs"),
        ("full --serve", "full contains no site; write it first, without --serve"),
    ],
)
def test_the_command_refuses_in_one_line(say: Say, monkeypatch: pytest.MonkeyPatch, arguments: str, says: str) -> None:
    """Nothing is lost, and nothing begun."""
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: name)
    Path("full").mkdir()
    Path("full", "mine").write_text("mine", encoding="utf-8")
    Path("file").write_text("mine", encoding="utf-8")
    said = say(f"run_demo.py site {arguments}")
    assert said.code == 2 and says in said.err.splitlines()[-1]
    assert Path("full", "mine").read_text("utf-8") == Path("file").read_text("utf-8") == "mine"
    assert not Path("new").exists()


def test_without_the_extra_it_says_how_to_get_it(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    assert command.MISSING in say("run_demo.py site new").err


@pytest.mark.parametrize("module", [page_files, scripts], ids=["the lab", "the site"])
def test_the_files_that_macos_adds_to_a_folder_are_not_part_of_a_page(module: ModuleType, tmp_path: Path) -> None:
    """They are not text, so reading them would end the command."""
    (tmp_path / "page").mkdir()
    for name in (".DS_Store", "._mine.js", "mine.js"):
        (tmp_path / "page" / name).touch()
    files = runpy.run_path(shutil.copy(module.__file__, str(tmp_path)))["FILES"]
    assert "mine.js" in files and not {".DS_Store", "._mine.js"} & set(files)


def test_the_server_that_it_suggests_sends_the_right_types(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also on a system that calls everything text/plain, and for a folder with a space in its name."""
    wanted = {"a.js": "text/javascript", "a.mjs": "text/javascript", "a.wasm": "application/wasm", "a.css": "text/css"}
    sent = {}

    def ask_for_each(server: LocalServer) -> None:
        for name in wanted:
            connection = HTTPConnection("127.0.0.1", server.server_port)
            connection.request("GET", f"/{name}")
            server.handle_request()
            with connection.getresponse() as answer:
                sent[name] = answer.headers.get_content_type()
        raise KeyboardInterrupt

    mimetypes.init()
    for name in wanted:
        monkeypatch.setitem(mimetypes.types_map, Path(name).suffix, "text/plain")
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: name)
    monkeypatch.setattr(command, "write", lambda out, *_: [(out / name).touch() for name in (command.MARK, *wanted)])
    monkeypatch.setattr(LocalServer, "serve_forever", ask_for_each)
    program, *words = words_of(say("run_demo.py", "site", "my site").out.partition(f"{PYTHON} ")[2])
    suggested = [Path(program).name, *words]
    assert say(*suggested, "--port", 0).code == 0 and sent == wanted
    assert "cannot listen on port 70000" in say(*suggested, "--port", 70000).err


@needs_a_posix_shell
@pytest.mark.parametrize(
    ("gh", "outcome"),
    [
        ("echo workflow", "publishes"),
        ("echo legacy", "says why not"),
        ("echo 'gh: Not Found (HTTP 404)' >&2; return 1", "says why not"),
        ("echo 'gh: Server Error (HTTP 500)' >&2; return 1", "fails"),
    ],
)
def test_the_workflow_publishes_only_where_github_pages_is_on(tmp_path: Path, gh: str, outcome: str) -> None:
    """Its first step runs here, with a function in the place of GitHub's program."""
    look, _, publish = (ROOT / ".github/workflows/site.yml").read_text(encoding="utf-8").partition("  publish:")
    assert "if: needs.look.outputs.source == 'workflow'" in publish
    script = f"gh() {{ {gh}; }}; GITHUB_OUTPUT=output {look.partition('run: |')[2]} cat output"
    step = subprocess.run(["bash", "-ec", script], cwd=tmp_path, capture_output=True, text=True)
    assert ("source=workflow" in step.stdout) == (outcome == "publishes")
    assert ("::notice::" in step.stdout) == (outcome == "says why not")
    assert (step.returncode != 0) == (outcome == "fails")


def test_browsers_get_each_module_that_their_python_imports() -> None:
    """The site finds them by reading import statements. It misses a module that is imported in another way."""
    script = "import sys, raft_threads.learn.site.browser.answers; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, text=True).split()
    sent = {re.sub(r"(/__init__)?\.py", "", path).replace("/", ".") for path in project_files()}
    assert {name for name in loaded if name.startswith("raft_threads")} <= sent


# The pages as text


def test_github_pages_is_told_not_to_run_jekyll_which_leaves_out_names_with_an_underscore(site: Path) -> None:
    assert list(site.rglob("__init__*")) and (site / ".nojekyll").read_bytes() == b""


def test_each_link_leads_somewhere(site: Path) -> None:
    """To a file of the site, and to an element in it."""
    pages = {path.resolve(): path.read_text(encoding="utf-8") for path in site.rglob("*.html")}
    names = {path: set(re.findall(r' id="([^"]+)"', text)) for path, text in pages.items()}
    broken = []
    for path, text in pages.items():
        for link in re.findall(r'<(?:a|img|script)\b[^>]* (?:href|src)="(?!\w+:)([^"]*)"', text):
            file, _, part = unquote(unescape(link)).partition("#")
            target = (path.parent / file).resolve() if file else path
            if not target.is_file() or part and target in names and part not in names[target]:
                broken.append(f"{path.relative_to(site.resolve())}: {link}")
    assert not broken


def test_each_page_can_be_found_and_read_without_javascript(site: Path) -> None:
    """It has a title and a description of its own; the scenes of a figure, or the rule and its code."""
    pages = [site / "index.html", *(site / f"section/{name}.html" for name in LESSONS)]
    pages += [site / f"rule/{rule}.html" for rule in RULES]
    texts = [path.read_text(encoding="utf-8") for path in pages]
    for pattern in ("<title>(.+)</title>", '<meta name="description" content="(.+)">'):
        assert len({re.findall(pattern, text)[0] for text in texts}) == len(pages)
    safety = texts[1 + list(LESSONS).index("5.4-safety")]
    assert "S1 must not commit it. The entry dates from term 2" in safety and "state.log.term_at(n)" in safety


@pytest.mark.parametrize("name", LESSONS)
def test_a_chapter_is_on_the_site_whole_with_its_live_clusters(site: Path, name: str) -> None:
    chapter, page = Page(ROOT / f"docs/companion/{name}.md"), (site / f"section/{name}.html").read_text("utf-8")
    ids = re.findall(r' id="([^"]+)"', page)
    assert len(chapter.anchors() - set(ids)) == 1 and len(ids) == len(set(ids))  # all but the title
    assert all(box in unescape(page) for _, box in chapter.boxes)
    assert LESSONS[name].bet.run in ids and "data-rule" in page


def test_a_run_follows_the_paragraph_that_suggests_it(site: Path) -> None:
    page = (site / "section/5.4-safety.html").read_text(encoding="utf-8")
    order = ["run_demo.py figure-9", 'id="figure-9" open', 'id="F2.RequestVote.2.2">', '<h2 id="what-a-leader-may']
    assert sorted(order, key=page.index) == order


def test_the_part_of_a_rule_that_is_cut_out_is_there() -> None:
    from raft_threads.learn.site.cards import card_of

    assert [rule for rule, cut in CUTS.items() if cut.code not in card_of(rule)["code"]] == []


# In a browser


def least_gap(page: Browser) -> float:
    """Return how far apart the two closest servers of the first cluster are (px)."""
    discs = "document.querySelector('.ring').querySelectorAll('[data-server] .disc')"
    boxes: list[list[float]] = page.ask(
        f"[...{discs}].map((disc) => disc.getBoundingClientRect()).map(({{ x, y, width }}) => [x, y, width])"
    )
    return min(dist(one[:2], other[:2]) - one[2] for one, other in combinations(boxes, 2))


@pytest.fixture
def page(site: Path, browser: Browser) -> Iterator[Browser]:
    """A page of the site, in a browser that can't run Python. Nothing in it may fail, or ask another machine."""
    browser.reset()
    script = browser.call("Page.addScriptToEvaluateOnNewDocument", source=WITHOUT_JSPI)
    with served(site) as browser.home:
        yield browser
        assert not browser.complaints()
    browser.call("Page.removeScriptToEvaluateOnNewDocument", **script)


@pytest.mark.parametrize(
    ("button", "follows"),
    [
        ("Crash the leader", "document.querySelector('[data-server=n2]').dataset.role == 'down'"),
        ("Write a value", "document.querySelector('.hero [data-index=\"2\"]')?.textContent.includes('x=1')"),
        ("Disconnect the leader", "document.querySelector('.hero path.cut')"),
    ],
    ids=["crash", "write", "cut"],
)
def test_the_first_click_works_at_once_in_every_browser(page: Browser, button: str, follows: str) -> None:
    """Even before there is a leader, and without Python. On a projector, too."""
    page.resize(1024, 768)
    page.open(f"{page.home}index.html")
    page.until("document.querySelector('.hero [data-server]')")
    page.ask(f"[...document.querySelectorAll('button')].find(({{ textContent }}) => textContent == '{button}').click()")
    page.until(follows)
    assert page.ask("document.body.dataset.python") == "absent"
    assert least_gap(page) > 20


def test_a_question_comes_before_its_answer(page: Browser) -> None:
    """The figure stands still until the reader has chosen. Then S5 replaces the entry that a majority stores."""
    page.resize(1024 - 15, 768)  # a projector, and a scroll bar
    page.open(f"{page.home}section/5.4-safety.html")
    page.until("document.querySelector('.question .choices')")
    assert "S5 has an entry" not in page.ask("document.querySelector('.stage').textContent")
    page.ask("document.querySelector('.scenes button').click()")  # a look at (a) doesn't change what the answer plays
    page.until("document.querySelector('.stage .say span')?.textContent.includes('once you have answered')")
    page.click(".choices button")
    page.until("document.querySelector('.verdict').textContent.startsWith('Watch. S5 has')")
    page.until("document.querySelector('.stage').dataset.playing == 'true'")
    page.press("ArrowRight")  # as a presenter's remote does
    assert page.ask("document.querySelector('.scenes [aria-pressed=true]').textContent") == "d"
    assert least_gap(page) > 20


def test_a_figure_plays_in_a_sandbox(page: Browser, site: Path) -> None:
    """As in a blog's frame: the page has no origin, so it can load no modules and start no worker."""
    with served(site, policy="sandbox allow-scripts") as blog:
        page.open(f"{blog}embed.html#figure-8")
        page.until("document.querySelector('.say')?.textContent.startsWith('(a) S1 leads term 2')")
        page.click(".play")
        page.until("document.querySelector('.say').textContent.startsWith('(b) S1 has crashed')")


def test_on_a_phone_all_links_of_the_header_and_the_legend_of_the_logs_are_in_sight(page: Browser) -> None:
    page.resize(390, 800)
    page.open(f"{page.home}index.html")
    page.until("document.querySelector('.hero .log-part')?.innerText.includes('committed')")
    boxes = "[...document.querySelectorAll('.top a, .hero h2 span')].map(each => each.getBoundingClientRect())"
    assert page.ask(f"{boxes}.every(({{ left, right }}) => left >= 0 && right <= 390)")


@pytest.mark.parametrize(("key", "last"), [("PageDown", "S5 can only be elected"), ("PageUp", "S1, the leader of")])
def test_past_the_last_scene_or_the_first_the_keys_go_on_to_the_slides(page: Browser, key: str, last: str) -> None:
    """A click into the frame has taken them. A presenter's remote has no other keys."""
    page.open(f"{page.home}page/site.css")
    page.ask("""document.body.innerHTML = '<iframe src="../embed.html#figure-9" width=800 height=500></iframe>';
      var heard = []; onkeydown = ({ key }) => heard.push(key)""")
    said = "frames[0].document.querySelector('.say')?.textContent"
    page.until(said)
    page.click("iframe")
    for _ in range(4):  # to play to a scene, and to jump there
        page.press(key)
        if page.ask(said).startswith(last):
            break
    assert page.ask("heard") == []
    page.press(key)
    assert page.ask("heard") == [key] and page.ask(said).startswith(last)


def test_a_page_says_why_python_does_not_start(site: Path, browser: Browser) -> None:
    """Some Windows machines send scripts as text/plain. Then a browser starts no worker, and none of the lab."""
    browser.reset()
    with served(site, types={".js": "text/plain"}) as home:
        browser.open(f"{home}index.html")
        browser.until("document.querySelector('.hero [data-server=n1]')")
        browser.click(".hero [data-server=n1]")
        for place in ".hero .say", ".status":
            browser.until(
                f"/can’t load page.worker.js.*text.javascript/.test(document.querySelector('{place}').innerText)"
            )
        browser.open(f"{home}lab.html")
        assert "text/javascript" in browser.ask("document.body.innerText")


@pytest.mark.skipif(not HAS_PYODIDE, reason="no Pyodide: npm install pyodide, and set PYODIDE")
def test_a_page_names_the_part_of_python_that_does_not_arrive(site: Path, browser: Browser) -> None:
    """Pyodide itself would wait for it forever."""
    browser.reset()
    with served(site, missing="/pyodide/pyodide.asm.wasm") as home:
        browser.open(f"{home}index.html")
        browser.until("document.querySelector('.status').innerText.includes('can’t load pyodide.asm.wasm')")


@pytest.mark.skipif(not HAS_PYODIDE, reason="no Pyodide: npm install pyodide, and set PYODIDE")
@pytest.mark.parametrize("script", ["pyodide.mjs", "pyodide.asm.mjs"])
def test_a_page_says_what_to_do_if_a_script_of_python_is_blocked(site: Path, browser: Browser, script: str) -> None:
    browser.reset()
    with served(site, missing=f"/pyodide/{script}") as home:
        browser.open(f"{home}index.html")
        browser.until("document.body?.dataset.python == 'failed'")
        assert "let you reach 127.0.0.1, and click again" in browser.ask("document.querySelector('.status').innerText")
        assert any("TypeError" in line for line in browser.complaints())  # the console has the details


def test_a_page_gives_up_a_download_that_stalls(site: Path, browser: Browser) -> None:
    """Here the worker never says anything, and the page's seconds are short."""
    browser.reset()
    with served(site) as home:
        browser.open(f"{home}page/site.css")
        browser.ask("""var Worker = class { terminate() {} }, real = setInterval, setInterval = act => real(act, 1);
          import('./python.js').then(module => (self.python = module).start())""")
        browser.until("python.failure()?.[1].startsWith('Nothing has arrived')")


def test_markup_in_data_and_in_addresses_stays_text() -> None:
    pytest.importorskip("markdown_it")
    from raft_threads.learn.site.pages import Pages, data

    assert data("card", "<!--<script>").count("<") == 2
    pages = Pages("https://raft.test/<marquee>/", 'https://"><marquee>/', {})
    assert "<marquee" not in pages.framed("index.html", pages.front())
