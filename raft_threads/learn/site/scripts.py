"""Joins the page's modules into one script: a page in a sandbox, or on a disk, can load no modules."""

import re
from pathlib import Path

from raft_threads.learn.lab.page_files import PAGE as LAB

PAGE = Path(__file__).parent / "page"
FILES = {path.name: path for folder in (LAB, PAGE) for path in sorted(folder.glob("[!.]*")) if path.suffix != ".html"}
IMPORT = re.compile(r'^import (?:\* as (\w+)|(\{.*\})) from "\./(\w[\w-]*)\.js";$', re.MULTILINE)
EXPORT = re.compile(r"^export ((?:async )?function|class|const|let) (\w+)", re.MULTILINE)


def as_one_script(name: str) -> str:
    """Return the module `name` and all that it imports. Each is a function that returns what it exports."""
    functions: dict[str, str] = {}
    add_module(name, functions)
    return "\n".join(functions.values())


def add_module(name: str, functions: dict[str, str]) -> None:
    """Add the module `name`, after those that it imports."""
    if name in functions:
        return
    text = FILES[f"{name}.js"].read_text(encoding="utf-8")
    for _, _, other in IMPORT.findall(text):
        add_module(other, functions)
    body = IMPORT.sub(lambda match: f"const {match[1] or match[2].replace(' as ', ': ')} = {variable(match[3])};", text)
    address = f'new URL("page/{name}.js", document.currentScript.src).href'
    body = EXPORT.sub(r"\1 \2", body).replace("import.meta.url", "$address")
    exported = ", ".join(name for _, name in EXPORT.findall(text))
    functions[name] = f"const {variable(name)} = (($address) => {{\n{body}\nreturn {{ {exported} }};\n}})({address});"


def variable(name: str) -> str:
    """Return the variable that has what a module exports."""
    return f"$_{name.replace('-', '_')}"
