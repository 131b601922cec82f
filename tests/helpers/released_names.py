"""The public names of all releases from 0.3.0 on, and their arguments, as tests/released/modules.txt records them.

This adds the names in the checkout of a release, and never removes one. Run it on Linux, with the extras `site` and
`test` installed, since it can record only modules that it can import. The second command shows what the release adds:

    python3 tests/helpers/released_names.py CHECKOUT
    git diff --word-diff tests/released/modules.txt

A line has a module, and then its functions, classes, methods and constants. `put(self,key,via=,*timeout=)` has a
required argument `key`, an optional one `via`, and an optional one `timeout` that can be given only by name. A name
whose arguments have changed is there once for each form.
"""

import ast
import inspect
import sys
from enum import EnumMeta
from importlib import import_module
from pathlib import Path

RECORD = Path(__file__).resolve().parents[1] / "released" / "modules.txt"


def arguments_of(thing):
    """Return the arguments of a function or class as words, or None if it takes any, or is something else."""
    if not (inspect.isfunction(thing) or inspect.ismethod(thing) or inspect.isclass(thing)):
        return None
    if isinstance(thing, EnumMeta):  # its arguments are Python's own, and differ between versions
        return None
    try:
        parameters = inspect.signature(thing).parameters.values()
    except (TypeError, ValueError):
        return None
    if any(each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD) for each in parameters):
        return None
    return [
        "*" * (each.kind is each.KEYWORD_ONLY) + each.name + "=" * (each.default is not each.empty)
        for each in parameters
    ]


def still_takes(now, then):
    """Return whether each call with the arguments `then` fits those of `now`."""
    by_position = [[word.rstrip("=") for word in words if word[0] != "*"] for words in (then, now)]
    known = [{word.strip("*=") for word in words} for words in (then, now)]
    required = [{word.strip("*") for word in words if word[-1] != "="} for words in (then, now)]
    same_order = by_position[1][: len(by_position[0])] == by_position[0]
    return same_order and known[0] <= known[1] and required[1] <= required[0]


def is_kept(module, recorded):
    """Return whether a name from the record can still be used as then."""
    name, has_arguments, arguments = recorded.rstrip(")").partition("(")
    thing = module
    for part in name.split("."):
        if not hasattr(thing, part):
            return False
        thing = getattr(thing, part)
    now = arguments_of(thing) if has_arguments else None
    return now is None or still_takes(now, arguments.split(",") if arguments else [])


def public_names(module, source):
    defined = set()
    for node in ast.parse(source).body:
        targets = getattr(node, "targets", [getattr(node, "target", node)])
        defined |= {getattr(target, "id", getattr(target, "name", "_")) for target in targets}
    for name in sorted(name for name in defined if name[0] != "_" and hasattr(module, name)):
        thing = getattr(module, name)
        yield name, thing
        for member in vars(thing) if inspect.isclass(thing) else ():
            if member[0] != "_" and hasattr(thing, member):
                yield f"{name}.{member}", getattr(thing, member)


def names_in(checkout):
    """Yield each public module of a checkout, with its words for the record."""
    sys.path.insert(0, str(checkout))
    for file in sorted((checkout / "raft_threads").rglob("[!.]*.py")):
        parts = [part for part in file.relative_to(checkout).with_suffix("").parts if part != "__init__"]
        if any(part[0] == "_" and part != "__main__" for part in parts) or len(parts) == 1:
            continue
        try:
            found = import_module(".".join(parts))
        except ImportError as error:  # it needs an extra, or runs only in a browser
            print(f"{file}: {error}", file=sys.stderr)
            continue
        words = []
        for name, thing in public_names(found, file.read_text(encoding="utf-8")):
            arguments = arguments_of(thing)
            words.append(name if arguments is None else f"{name}({','.join(arguments)})")
        yield ".".join(parts[1:]), words


def recorded_names():
    """Return the record: the words of each module."""
    return {module: words for module, *words in map(str.split, RECORD.read_text(encoding="utf-8").splitlines())}


def add_to_record(names):
    record = recorded_names()
    for module, words in names:
        record[module] = sorted({*record.get(module, ()), *words})
    lines = [" ".join([module, *record[module]]) + "\n" for module in sorted(record)]
    RECORD.write_bytes("".join(lines).encode())


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1], "raft_threads").is_dir():
        sys.exit("Name the checkout of a release: the folder that contains raft_threads.")
    add_to_record(names_in(Path(sys.argv[1]).resolve()))
