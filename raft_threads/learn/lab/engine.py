"""Answers the page: plays its run up to the moment that it asks for. Works in the main thread, where pdb is."""

import builtins
import gc
import queue
import sys
import time
import traceback
from bdb import BdbQuit
from collections.abc import Sequence
from typing import Any

from raft_threads.cli.hints import runs_learners_code
from raft_threads.learn.lab.moments import Moment
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import BadQuestion, Settings, settings_from
from raft_threads.learn.simulation.reports import places_of
from raft_threads.server.system.platforms import CHECK_SIGNALS_EVERY

# For how long to work on one answer (seconds). The page then draws what it got, and asks again. If it draws
# nothing on the way to a far moment, it can wait longer.
PATIENCE, LONG_PATIENCE = 0.05, 0.5
# How far to play before looking at the clock, and at what has happened (microseconds).
STRIDE, SMALL_STRIDE = 20_000, 1_000
MOST_MOMENTS = 5_000
# A window that asked less than so many seconds ago is playing.
RECENTLY = 2.0
# The functions in which pdb, and pydevd, wait for the user.
PROMPTS = {"interaction", "do_wait_suspend"}
# What a question may ask to stop at.
STOPS = {"event": "what", "message": "flight"}


class Engine:
    """Plays one run at a time. `ask` is for the threads that serve the page, all else for main."""

    def __init__(self, trace: Sequence[Moment] = ()) -> None:
        """`trace` is what the settings `play="trace"` mean."""
        self._trace = trace
        # Ctrl-C in `get` could leave the lock of a Queue in a wrong state.
        self._questions: queue.SimpleQueue[tuple[Any, queue.Queue[Any]]] = queue.SimpleQueue()
        self._run: Run | None = None
        self._window, self._asked_at = "", 0.0

    def ask(self, question: Any) -> Any:
        """Have main answer `question`. Raises BadQuestion."""
        answers: queue.Queue[Any] = queue.Queue()
        self._questions.put((question, answers))
        answer = answers.get()
        if isinstance(answer, BadQuestion):
            raise answer
        return answer

    def work(self) -> None:
        """Answer questions until interrupted."""
        try:
            while True:
                try:
                    question, answers = self._questions.get(timeout=CHECK_SIGNALS_EVERY)
                except queue.Empty:
                    continue
                try:
                    answers.put(self.answer(**question))
                except BadQuestion as error:
                    answers.put(error)
                except BdbQuit:
                    answers.put(BadQuestion("the lab was ended in the debugger"))
                    raise
                except Exception as error:
                    if runs_learners_code("lab"):  # a traceback would show our files, and not the cause
                        says_more = "`exercise check`"
                    else:
                        says_more = "the terminal"
                        traceback.print_exc()
                    self.close()
                    answers.put(BadQuestion(f"the run failed ({error!r}); {says_more} has the details"))
        finally:
            self.close()

    def close(self) -> None:
        """End the run."""
        if self._run is not None:
            self._run.close()
            self._run = None

    def answer(
        self,
        run: dict[str, Any],
        acts: list[list[Any]],
        to: int,
        known: int,
        window: str = "",
        stop: str | None = None,
        take: bool = False,
        anew: bool = False,
        far: bool = False,
    ) -> dict[str, Any]:
        """Play a run with the settings `run` and these `acts` up to the time `to`; return the moments after `known`.

        It may not get that far at once: ask again then. With `stop` it ends at the next event, or message. With `anew`,
        a cluster of one's own begins again. With `far`, answers may take longer. While one `window` plays, another one
        must `take` the cluster from it.
        """
        if not self._give_cluster_to(window, take):
            return {"elsewhere": True}
        settings = settings_from(run)
        if settings.play == "trace":
            return self._part_of_the_trace(known)
        present = self._run_with(settings, acts, anew)
        _play_on(present, acts, to, stop, deadline=time.monotonic() + (LONG_PATIENCE if far else PATIENCE))
        return part_of(present.moments.told, known, recorded=present.is_over, now=present.now)

    def _give_cluster_to(self, window: str, take: bool) -> bool:
        """Note that `window` is playing, unless another one is. Return whether `window` has the cluster."""
        now = time.monotonic()
        is_free = window == self._window or now >= self._asked_at + RECENTLY
        if not (is_free or take):
            return False
        self._window, self._asked_at = window, now
        return True

    def _part_of_the_trace(self, known: int) -> dict[str, Any]:
        if not self._trace:
            raise BadQuestion("this lab was started without a trace")
        return part_of(self._trace, known, recorded=True)

    def _run_with(self, settings: Settings, acts: list[list[Any]], anew: bool) -> Run:
        """Return the present run if it can go on to these `acts`; else a new one, because a run can't go back."""
        present = self._run
        if present is not None and present.settings == settings and _leads_to(present, acts):
            if present.is_over or not anew:  # a figure would only play to the same end again
                return present
        self.close()
        # The collector is off during a run, and seldom looks at old objects. The story `snapshot` leaves 200 MB.
        del present
        gc.collect()
        self._run = Run(settings)
        return self._run


def _leads_to(run: Run, acts: list[list[Any]]) -> bool:
    """Return whether the acts of `run` are the first of `acts`, and it isn't too late for the next one."""
    done, to_do = acts[: len(run.acts)], acts[len(run.acts) :]
    return run.acts == done and (not to_do or to_do[0][0] >= run.now)


def _play_on(run: Run, acts: list[list[Any]], to: int, stop: str | None, deadline: float) -> None:
    """Do the `acts` that are still to do, each at its time. Then play up to the time `to`, or to the next `stop`.

    At the `deadline`, which is on the real clock, leave the rest to the next question.
    """
    before = len(run.moments.told)
    stride = SMALL_STRIDE if stop else STRIDE

    def can_go_on() -> bool:
        return time.monotonic() < deadline and not run.is_over

    while len(run.acts) < len(acts) and can_go_on():
        act = acts[len(run.acts)]
        if run.now < act[0]:
            run.go_to(min(act[0], run.now + stride))
        else:
            run.act(*act[1:])
            run.acts[-1] = act  # without a rule, a figure may be taken over after the time of an act
    while run.now < to and can_go_on():
        run.go_to(min(to, run.now + stride))
        if stop and any(STOPS[stop] in moment for moment in run.moments.told[before:]):
            return


def part_of(told: Sequence[Moment], known: int, recorded: bool, now: int = 0) -> dict[str, Any]:
    """Return the moments after the first `known`, or as many of them as fit into one answer.

    `recorded` is whether the reader can't change the run, as it has ended.
    """
    moments = told[known : known + MOST_MOMENTS]
    is_all = known + len(moments) == len(told)
    if moments and (recorded or not is_all):
        now = moments[-1]["t"]
    return {"moments": moments, "now": now, "recorded": recorded, "whole": recorded and is_all}


def where_it_stands() -> dict[str, str]:
    """Return the thread that a debugger has stopped, and its line; nothing if there is none. For any thread."""
    cluster = getattr(builtins, "cluster", None)
    if cluster is None:
        return {}
    task = cluster.scheduler.current
    functions = {frame.f_code.co_name for frame, _ in traceback.walk_stack(sys._current_frames().get(task.ident))}
    if not functions & PROMPTS:
        return {}
    return {"thread": task.name, "place": places_of(task)[0]}
