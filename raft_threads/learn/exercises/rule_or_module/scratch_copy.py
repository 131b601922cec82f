"""Makes scratch copies: the project's files, without the functions of an exercise."""

import json
import shutil
from pathlib import Path

from raft_threads.cli.hints import NEEDS_CHECKOUT, hint
from raft_threads.learn.exercises.earlier_folders import RULE_OF_EXERCISE
from raft_threads.learn.exercises.exercise import (
    NOTE,
    PROJECT,
    Exercise,
    ExerciseError,
    all_or_nothing,
    emptied,
    exercise_named,
    functions_of,
)
from raft_threads.learn.exercises.rule_or_module.stub_comments import with_comments
from raft_threads.learn.rules.optional_parts import optional_parts_of

COPIED = ("raft_threads", "tests", ".vscode", "run_demo.py", "setup.cfg", "pyproject.toml")


def make_scratch(exercise: Exercise, directory: Path) -> None:
    """Make a scratch copy for `exercise`. Raises ExerciseError if it cannot, and leaves nothing behind."""
    place = directory.resolve()
    # The Finder of macOS leaves a .DS_Store in a folder that it shows as empty.
    if place.exists() and (not place.is_dir() or {each.name for each in place.iterdir()} - {".DS_Store"}):
        raise ExerciseError(f"{directory} is not empty; name a directory that is new or empty")
    if PROJECT in place.parents:
        raise ExerciseError(f"{directory} is inside the project; name a directory elsewhere")
    try:
        with all_or_nothing(directory, [*COPIED, NOTE]):
            fill(directory, exercise)
    except OSError as error:
        # An error in the middle of a file, such as a full disk, names both the source and the copy.
        is_unreadable = error.filename2 is None and PROJECT in Path(error.filename or "").parents
        what = f"read {error.filename}" if is_unreadable else f"copy the project to {directory}"
        raise ExerciseError(f"cannot {what}: {error.strerror}") from error


def fill(directory: Path, exercise: Exercise) -> None:
    """Copy the project, without the functions of `exercise`, and note the exercise's name."""
    for source in (each for part in COPIED for each in (PROJECT / part, *(PROJECT / part).rglob("*"))):
        name = source.relative_to(PROJECT)
        if source.is_file() and not any(folder.endswith(("__pycache__", "_cache")) for folder in name.parent.parts):
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, directory / name)  # without its permissions: the project may be read-only
    text = (PROJECT / exercise.path).read_text(encoding="utf-8")
    optional = optional_parts_of(exercise.functions, exercise.rules)
    stubs = with_comments(emptied(text, exercise.functions), text, exercise.functions, optional)
    (directory / exercise.path).write_bytes(stubs.encode())  # LF, also on Windows
    note = {"exercise": exercise.name, "functions": exercise.functions, "project": str(PROJECT)}
    (directory / NOTE).write_text(json.dumps(note) + "\n", encoding="utf-8")


def exercise_in(directory: Path) -> Exercise:
    """Return the exercise of a scratch copy. Raises ExerciseError if `directory` is not one.

    If an earlier release made the copy, leave out the functions that it did not have.
    """
    if not directory.is_dir():
        raise ExerciseError(f"there is no directory {directory}")
    try:
        note = json.loads((directory / NOTE).read_text(encoding="utf-8"))
        name = str(note["exercise"])
        exercise = exercise_named(RULE_OF_EXERCISE.get(name, name))
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ExerciseError(f"{directory} is not a scratch copy: it has no {NOTE} with an exercise") from error
    there = note.get("functions") or functions_of(directory / exercise.path)
    functions = tuple(name for name in exercise.functions if name in there)
    return exercise._replace(functions=functions or exercise.functions)


def refuse_unless_project() -> None:
    """Raise ExerciseError if this is a scratch copy or an installed package, and not the whole project."""
    if (PROJECT / NOTE).exists():
        project = json.loads((PROJECT / NOTE).read_text(encoding="utf-8"))["project"]
        raise ExerciseError(f"this is a scratch copy itself; use the run_demo.py in {project}")
    if not (PROJECT / "tests").is_dir():
        raise ExerciseError(f"this exercise {NEEDS_CHECKOUT}; without one, try: {hint('exercise', 'raft', 'my')}")
