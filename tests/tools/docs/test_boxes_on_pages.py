"""The code, pictures and output that pages include are today's."""

import pytest
from pages import PAGES
from refresh_pages import COMMAND, refreshed


def marks_of(page):
    """The tests of `explore` make the same searches."""
    return [pytest.mark.repeats] if "<!-- explored: " in page.text else []


@pytest.mark.parametrize("page", [pytest.param(page, id=page.name, marks=marks_of(page)) for page in PAGES])
def test_every_box_shows_what_the_source_and_real_runs_give(page, capfd, caplog):
    assert page.text == refreshed(page.text), f"run {COMMAND}, and check that the text around the boxes still fits"
    assert (capfd.readouterr().err, caplog.text) == ("", "")  # outside of pytest, a logged warning goes to stderr


@pytest.mark.parametrize(
    ("head", "text"),
    [
        ("<!-- code: election.is_stale -->\n```python", "def is_stale(state: State, term: int) -> bool:\n    return t"),
        ('<!-- code: election.adopt_newer_term from "voted_for" to "voted_for" -->\n```', "state.voted_for = None\n`"),
        ('<!-- picture: figure-8 scene 3 from "S5" -->\n```', "S5 down, term 3"),
        ("<!-- output: rule F2.Leaders.4 -->\n```", "F2.Leaders.4"),
        ("```python\nprint(6 * 7)\n```\n\n<!-- prints -->\n```", "42\n`"),
        ("```pycon\n>>> for n in (6,):\n...     n * 7", "42\n`"),
    ],
)
def test_an_outdated_box_gets_todays_text(head, text):
    page = refreshed(f"Before.\n\n{head}\noutdated\n```\n\nAfter.\n")
    assert page.startswith(f"Before.\n\n{head}\n{text}") and page.endswith("```\n\nAfter.\n") and "outdated" not in page


@pytest.mark.parametrize(
    "source",
    ["code: election.nothing", "code: nothing", "picture: figure-8 scene 9", 'code: election.is_stale to "?"', "kode"],
)
def test_a_comment_that_names_nothing_is_an_error(source):
    with pytest.raises(LookupError, match=source.rpartition(": ")[2].replace("?", r"\?")):
        refreshed(f"<!-- {source} -->\n```\n```\n")
