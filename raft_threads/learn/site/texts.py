"""The project's own files as pages: Markdown, code, pictures. A link leads to the page of the file that it names."""

import html
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from markdown_it import MarkdownIt

from raft_threads.cli import hints

MARKDOWN = MarkdownIt("commonmark", {"html": True}).enable("table")
COMPANION = "docs/companion"
PICTURES = (".webp", ".svg", ".png")
# The functions and classes that a text names right after their file.
FUNCTIONS = re.compile(r'(<a href="([^"]+\.py)">[^<]*</a>)((?:,?\s*<code>\w+</code>)+)')


def file_of(path: str) -> Path | None:
    """Return a file, or the first one of a folder, by its path in the project; None if it is not here.

    An installed package has its pages elsewhere, and no tests.
    """
    inside = PurePosixPath(path)
    is_page = inside.parts[:1] == ("docs",) and not hints.is_project()
    file = Path(hints.pages(), *inside.parts[1:]) if is_page else hints.PROJECT / inside
    file = file / "__init__.py" if file.is_dir() else file
    return file if file.is_file() else None


def page_of(path: str) -> str:
    """Return where the site has a file of the project."""
    inside = PurePosixPath(path)
    if inside.suffix in PICTURES:
        return path
    if inside.suffix == ".md":
        return f"section/{inside.stem}.html" if str(inside.parent) == COMPANION else str(inside.with_suffix(".html"))
    return f"code/{path}.html"


class Texts:
    """Turns texts into HTML, and notes which files they link to: these need pages, too."""

    def __init__(self) -> None:
        self._linked: dict[str, None] = {}

    def link(self, path: str) -> None:
        """Note that a page links to a file."""
        self._linked[path] = None

    def linked(self) -> Iterator[str]:
        """Return the paths of all files that a page links to; more may be added by those pages."""
        done = 0
        while done < len(self._linked):
            yield list(self._linked)[done]
            done += 1

    def markdown(self, text: str, path: str) -> str:
        """Return the HTML of a text in the file `path`."""
        page: str = MARKDOWN.render(text)
        page = re.sub(r"<h(\d)>(.*?)</h\1>", lambda match: heading(match[1], match[2]), page)
        page = re.sub(FUNCTIONS, lambda match: match[1] + functions(match[3], match[2], path), page)
        return re.sub(r' (href|src)="(?!\w+:|#)([^"]*)"', lambda link: self._link(link[1], link[2], path), page)

    def _link(self, kind: str, target: str, path: str) -> str:
        """Return the attribute for a link in the file `path`; none if it leads to a file that is not here."""
        name, _, part = target.partition("#")
        there = posixpath.normpath(posixpath.join(posixpath.dirname(path), name))
        if file_of(there) is None:
            return ""
        self.link(there)
        address = posixpath.relpath(page_of(there), posixpath.dirname(page_of(path)) or ".")
        return f' {kind}="{address}{part and "#" + part}"'


def functions(names: str, file: str, path: str) -> str:
    """Return the names of functions in a `file` with links to them, for a text in the file `path`."""
    module = file_of(posixpath.normpath(posixpath.join(posixpath.dirname(path), file)))
    known = re.findall(r"^ *(?:def|class) (\w+)", module.read_text(encoding="utf-8") if module else "", re.MULTILINE)
    return re.sub(
        r"<code>(\w+)</code>",
        lambda name: f'<a href="{file}#{name[1]}">{name[0]}</a>' if name[1] in known else name[0],
        names,
    )


def heading(level: str, text: str) -> str:
    """Return a heading that links can name, as on GitHub."""
    name = re.sub(r"[^\w\- ]", "", html.unescape(re.sub("<.*?>", "", text)).lower()).replace(" ", "-")
    return f'<h{level} id="{name}">{text}</h{level}>'


def code(text: str) -> str:
    """Return the HTML of a file of code. Links can name its functions and classes."""
    return re.sub(r"^( *(?:def|class) )(\w+)", r'\1<b id="\2">\2</b>', html.escape(text), flags=re.MULTILINE)
