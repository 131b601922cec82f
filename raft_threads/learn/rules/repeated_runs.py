"""pdb's command `back`: it notes the commands as pdb has read them, and types them again in a new run."""

import json
import os
import pdb
import sys
from collections.abc import Iterable
from typing import Any

from raft_threads.learn.rules.line_editing import pass_history_on, take_history_over
from raft_threads.server.system.platforms import become

# These change nothing, so `back` does not type them again.
_LOOKS = set("p pp l ll list longlist w where bt a args h help back".split())
# Nor these: they open a prompt of their own, at which the repeated run would wait. So may `q`.
_ASKS = set("interact debug commands q quit exit EOF".split())
# `back` and `run_demo.py step` pass commands to the next program in this variable, as JSON.
_VARIABLE = "RAFT_THREADS_STEPS"


class Noted(str):
    """One whole command, in which pdb has already replaced aliases and `;;`. It may have several lines."""


class Move(Noted):
    """A command after which the program has run on."""


def _passed_on() -> list[str]:
    """Return the commands that the program before this one has left for it."""
    kinds = {kind.__name__: kind for kind in (str, Noted, Move)}
    return [kinds[kind](line) for kind, line in json.loads(os.environ.pop(_VARIABLE, "[]"))]


_directory = os.getcwd()
# What was typed in this process, and what is still to be typed for the user. All debuggers share both: pytest makes one
# for each test.
_typed: list[Noted] = []
_to_type = _passed_on()


def type_in_next_program(commands: Iterable[str]) -> None:
    """Have the pdb of the program that replaces this one begin with `commands`."""
    os.environ[_VARIABLE] = json.dumps([(type(each).__name__, each) for each in commands])


def in_pdb(program: list[str], arguments: list[str]) -> list[str]:
    """Return the command that runs `program` in pdb. That is a file, or `-m` and a module."""
    return [sys.executable, "-m", "pdb", *program, *arguments]


def is_on_the_way() -> bool:
    """Return whether the commands that we type for the user will leave this stop, so that the user never sees it."""
    return any(isinstance(each, Move) for each in _to_type)


class PdbWithBack(pdb.Pdb):
    """pdb that can return to the previous stop."""

    # Input that this run has read, and that a new run would lack.
    cannot_repeat = ""

    def do_back(self, _: str) -> None:
        """back

        Go back to the previous stop. The program runs again up to there, with the same commands and the same seed.
        """
        if self.cannot_repeat:
            self.error(f"can't go back: that starts the run again, and it can't repeat {self.cannot_repeat}")
            return
        if not any(isinstance(each, Move) for each in _typed):
            self.error("this is the first stop")
            return
        while not isinstance(_typed.pop(), Move):
            pass
        os.chdir(_directory)
        rest_of_the_line = [each for each in _to_type if not each.startswith("_pdbcmd")]  # as in `back;; p x`
        type_in_next_program([*_typed, *rest_of_the_line])
        pass_history_on(self)
        become(self._command())

    def _command(self) -> list[str]:
        """Return the command that started this program."""
        spec = getattr(sys.modules["__main__"], "__spec__", None)
        program = sys.argv[:1] if spec is None else ["-m", spec.name.replace(".__main__", "")]
        if getattr(self, "mainpyfile", ""):
            return in_pdb(program, sys.argv[1:])
        return [sys.executable, *program, *sys.argv[1:]]

    def preloop(self) -> None:
        take_history_over(self)
        self._share_commands()
        super().preloop()

    def precmd(self, line: str) -> str:
        return line if isinstance(line, Noted) else super().precmd(line)

    def postcmd(self, stop: bool, line: str) -> bool:
        self._share_commands()
        return super().postcmd(stop, line)

    def _share_commands(self) -> None:
        """Make pdb take its next commands from `_to_type`."""
        if self.cmdqueue is not _to_type:
            _to_type.extend(self.cmdqueue)
            self.cmdqueue = _to_type

    def onecmd(self, line: str) -> bool:
        """Do a command, and note it. Python's code is noted in `_read_code`, and Enter calls this again."""
        name, typed_before = self.parseline(line)[0], len(_typed)
        try:
            runs_on = super().onecmd(line)
        except pdb.Restart:
            _typed.append(Move(line))
            raise
        if name in _ASKS or self.commands_defining:
            del _typed[typed_before:]  # the lines that were typed at its prompt
        elif hasattr(self, f"do_{name}") and name not in _LOOKS:
            _typed.append(Move(line) if runs_on else Noted(line))
        return runs_on

    def _read_code(self, line: str) -> Any:
        """Read the rest of a statement, and note all of it. One that is wrong, or given up, changes nothing."""
        code, whole, *more = super()._read_code(line)  # type: ignore[misc]
        if whole and whole.strip() != "cluster.show()":
            _typed.append(Noted(f"!{whole}"))
        return code, whole, *more

    def message(self, msg: str, *more: Any, **options: Any) -> None:
        if not is_on_the_way():
            super().message(msg, *more, **options)

    def error(self, msg: str) -> None:
        if not is_on_the_way():
            super().error(msg)
