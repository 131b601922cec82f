"""What the README and docs/ link to is there: files, their headings, and the names behind a link to a file."""

import re
from pathlib import Path

import pytest
from pages import PAGES, README, ROOT, Page

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)


def defined_in(path: Path) -> set[str]:
    """Return what a module defines: functions, classes, methods, fields, constants."""
    definition = re.compile(r"^ *(?:def|class) (\w+)|^ *(?:self\.)?(\w+)(?:: [^=\n]+)?(?: = |$)", re.MULTILINE)
    return {name for names in definition.findall(path.read_text(encoding="utf-8")) for name in names if name}


KNOWN = {path: defined_in(path) for path in (ROOT / "raft_threads").rglob("[!.]*.py")}


@each_page
def test_every_link_leads_to_a_file_and_to_a_heading_that_are_there(page: Page) -> None:
    """Files in docs/ and in the package; headings by the names that browsers know them by."""
    for path, heading in page.links():
        assert path.exists(), f"{page.name} links to {path}"
        assert not heading or heading in Page(path).anchors(), f"{page.name} links to #{heading} in {path.name}"


def test_the_readme_or_the_index_links_every_page() -> None:
    """docs/README.md is the index."""
    linked = {path for page in (README, Page(ROOT / "docs" / "README.md")) for path, _ in page.links()}
    assert {page.path for page in PAGES} - linked == {README.path, ROOT / "docs" / "README.md"} - linked


@each_page
def test_every_name_behind_a_file_is_defined_in_it(page: Page) -> None:
    for path, name in page.names_of_files():
        assert KNOWN[path].issuperset(name.split(".")), f"{page.name}: there is no {name} in {path.name}"
