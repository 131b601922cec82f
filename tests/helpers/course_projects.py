"""Runs the variants of `course_projects.txt`, each in a copy of the package.

    python3 tests/helpers/course_projects.py [--wrong SEEDS] [--safe SEEDS] [--jobs N] [--profile NAME] [WORD]

prints which seeds of `simulate --profile all` fail, for each variant whose name contains WORD. The exit code is 1 if
a mistake is missed, or a safe form fails.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
OURS = "our own servers"


def read_edits():
    """Return the edits of each section of `course_projects.txt`: a file, how, a text in that file, and new lines."""
    text = re.sub(r"(?m)^(#.*)?\n", "", Path(__file__).with_suffix(".txt").read_text(encoding="utf-8"))
    return {
        name: re.findall(r"(?m)^@@ (\S+) (after|before|instead of|replace): (.*)\n((?:[^@].*\n)*)", edits)
        for name, edits in re.findall(r"(?m)^== (.*)\n((?:[^=].*\n)*)", text)
    }


EDITS = read_edits()
SAFE = {OURS: [], **{f"{name}: the safe form": edits for name, edits in EDITS.items() if ": " not in name}}
WRONG = {name: EDITS[name.partition(": ")[0]] + edits for name, edits in EDITS.items() if ": " in name}
VARIANTS = {**WRONG, **SAFE}


def edited_files(name):
    """Return the text of each file that a variant changes."""
    texts = {}
    for file, how, old, new in VARIANTS[name]:
        text = texts.get(file) or (ROOT / "raft_threads" / file).read_text(encoding="utf-8")
        assert text.count(old) == 1, f"{name}: {file} has {old!r} {text.count(old)} times"
        (line,) = (line for line in text.splitlines(keepends=True) if old in line)
        forms = {
            "after": line + new,
            "before": new + line,
            "instead of": new,
            "replace": line.replace(old, new.strip()),
        }
        texts[file] = text.replace(line, forms[how])
    return texts


def make_copy(name, folder):
    """Copy the package into `folder`, and make the edits of a variant there."""
    shutil.copytree(ROOT / "raft_threads", folder / "raft_threads", ignore=shutil.ignore_patterns("__pycache__"))
    for file, text in edited_files(name).items():
        (folder / "raft_threads" / file).write_text(text, encoding="utf-8")


def failures_of(folder, seeds, properties_only=True, jobs=1, profile="all", exit_first=False):
    """Run a range of `seeds` in the copy of a variant. Return by seed what has failed, and all that was printed."""
    options = f"--profile {profile} --servers 5 --seeds {seeds.start}:{seeds.stop} --jobs {jobs}"
    options += " --properties-only" * properties_only + " -x" * exit_first
    command = [sys.executable, "-X", "utf8", "-m", "raft_threads", "simulate", *options.split()]
    environment = {**os.environ, "PYTHONPATH": str(folder)}
    ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, encoding="utf-8")
    failures = {int(seed): what for seed, what in re.findall(r"^seed (\d+) failed: (.*)$", ran.stdout, re.MULTILINE)}
    assert f"\n{len(failures)} seeds failed" in ran.stdout, ran.stdout + ran.stderr
    return failures, ran.stdout


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("word", nargs="?", default="")
    parser.add_argument("--profile", default="all")
    for option, default in (("--wrong", 200), ("--safe", 1000), ("--jobs", 1)):
        parser.add_argument(option, type=int, default=default)
    arguments, is_right = parser.parse_args(), True
    for name in VARIANTS:
        seeds = arguments.safe if name in SAFE else arguments.wrong
        if arguments.word in name and seeds:
            before = sum(os.times()[2:4])
            with tempfile.TemporaryDirectory() as folder:
                make_copy(name, Path(folder))
                failures, _ = failures_of(Path(folder), range(seeds), name != OURS, arguments.jobs, arguments.profile)
            is_right &= bool(failures) != (name in SAFE)
            first = ", ".join(map(str, sorted(failures)[:3]))
            cost = f"{(sum(os.times()[2:4]) - before) / seeds:.2f} s of CPU a seed"
            kinds = ", ".join(sorted(set(failures.values())))
            print(f"| {name} | {len(failures)} of {seeds} | {first} | {kinds} | {cost} |", flush=True)
    return 0 if is_right else 1


if __name__ == "__main__":
    sys.exit(main())
