"""The lab's player of stories: it tells the page what a figure, a scenario or the schedule of a rule says."""

import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import partial
from typing import Any

from raft_threads.learn.demo.virtual_time import StillShow, StillStage
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.lab.captions import Captions
from raft_threads.learn.lab.losses import tell_of_loss
from raft_threads.learn.lab.moments import Moments
from raft_threads.learn.lab.settings import STORIES, Settings
from raft_threads.learn.lab.watching import Watcher, words_for_question
from raft_threads.learn.lab.words import Words
from raft_threads.learn.rules import RULES, Rule, play_schedule
from raft_threads.learn.rules.directed_cluster import DirectedCluster
from raft_threads.learn.rules.story_player import Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.scheduler import Scheduler
from raft_threads.server.network.client_messages import NotExecuted, NotLeader


class TakenOver(BaseException):
    """The reader takes over the cluster here. Not an Exception, so that no handler of a story catches it."""


class PageStage(StillStage):
    """Tells the page what a story says. The events speak for themselves."""

    def __init__(
        self,
        moments: Moments,
        settings: Settings,
        watch: Callable[[SimulatedCluster], Watcher],
        captions: Captions | None,
    ) -> None:
        """Prepare to play what `settings` name. `watch` gets each cluster before it starts.

        If the run lacks a rule, `captions` take the place of the story's own words.
        """
        super().__init__("fast", io.StringIO())
        self._moments = moments
        self._settings = settings
        self._watch = watch
        self._captions = captions
        self._remarks = 0
        self._watcher: Watcher | None = None
        # The first heading comes before the cluster, and the page can't show a time without one.
        self._heading: tuple[str, str] | None = None
        self._notes: Mapping[str, str] | None = None
        self._is_taken_over = False
        # Whether all clusters so far were checked. Figure 10 has one that is not, because it violates a property.
        self._is_checked = True

    def play(self, cleanup: ExitStack) -> None:
        """Play the story to its end. Raises TakenOver at the scene or the moment of the settings."""
        name, _, rule = self._settings.play.partition(" ")
        if rule:
            self._play_schedule(RULES[rule])
        elif name in FIGURES:
            self._moments.is_about_logs = FIGURES[name].is_about_logs
            FIGURES[name].play(self)
        else:
            story = STORIES[name]
            self._heading = name.capitalize(), f"Read {story.read}"  # if it has none of its own
            story.play(StillShow(self, story.servers, self._settings.seed, cleanup))
        self._end_if_taken_over()
        if self._settings.without and not rule and self._is_checked and not self.failures:
            why = f"That does not make {self._settings.without} needless: one run tries only one order of events."
            self._tell(Words("No property of Figure 3 was violated in this run", why, "", 2))

    def _play_schedule(self, rule: Rule) -> None:
        """Play the schedule that loses something without `rule`, and tell how it ends."""
        assert rule.schedule is not None
        is_planned = not self._settings.may_get_stuck
        seed = play_schedule.first_loss(rule).seed if rule.schedule.seeds > 1 and is_planned else 0
        self.scene("What will happen", rule.read, rule.schedule.story)
        outcome = play_schedule.play(rule.schedule, seed, player=self)
        if outcome.error is None:
            self._tell(Words("No property is violated", outcome.ending if is_planned else "", "", 2))
        elif outcome.lost is not None and is_planned:
            tell_of_loss(self._moments, outcome.lost.property, outcome.lost.detail, outcome.lost.evidence)
        else:
            raise outcome.error

    def start(self, cluster: SimulatedCluster, rules: AbstractContextManager[None] = nullcontext()) -> SimulatedCluster:
        """Start `cluster`, and tell the heading that has waited for it."""
        self._end_if_taken_over()
        super().start(cluster, rules)
        if self._heading is not None:
            self._tell_of_heading(*self._heading)
        return cluster

    def stop(self) -> None:
        """Stop the cluster, unless it is the reader's now: a schedule asks for this however it ends."""
        if not self._is_taken_over:
            super().stop()

    def close(self) -> None:
        """Stop the cluster, whoever has it."""
        self._is_taken_over = False
        super().close()

    def watch(self, cluster: SimulatedCluster) -> None:
        """Tell the page all that happens in `cluster`."""
        self._moments.after_each = partial(self._interrupt_if_due, cluster.scheduler)
        self._is_checked &= cluster.stream.checks
        self._watcher = self._watch(cluster)
        if isinstance(cluster, DirectedCluster):
            cluster.show_read = self._show_read

    def _interrupt_if_due(self, scheduler: Scheduler) -> None:
        """End the story's present or next wait if the reader takes over at this moment.

        A server's thread may be telling the moment. That thread must go on, so nothing is raised here.
        """
        if len(self._moments.told) == self._settings.moments:
            self._is_taken_over = True
            scheduler.failure = TakenOver()

    def _end_if_taken_over(self) -> None:
        if self._is_taken_over:
            raise TakenOver

    def _tell(self, words: Words | None = None, **details: Any) -> None:
        """Tell what the story says. It may act next without a wait, so end it here if the cluster is the reader's."""
        self._end_if_taken_over()
        self._moments.tell(words, **details)
        self._end_if_taken_over()

    def line(self, text: str = "", style: str = "") -> None:
        """Leave out what is for terminals."""

    def annotate(self, notes: Mapping[str, str]) -> None:
        """Keep the `notes` for the next scene."""
        self._notes = notes

    def show(self, title: str, picture: Sequence[str], look: str, stops: Sequence[Stop]) -> None:
        """Tell of a figure's scene. The page draws its own picture."""
        assert self._watcher is not None
        self._watcher.tell_of_states()
        notes, self._notes = self._notes, None
        if self._captions is None:
            self._tell_of_scene(title=title, text=look, notes=notes)
        else:
            self._tell_of_scene(**self._captions.of_scene(self._scenes, self._moments.told, notes))

    def scene(self, title: str, section: str, text: str = "") -> None:
        """Tell of a heading, or keep it until there is a cluster."""
        self._heading = title, f"{text} Read {section}.".lstrip()
        if self._watcher is not None:
            self._tell_of_heading(*self._heading)

    def _tell_of_heading(self, title: str, text: str) -> None:
        if self._captions is None:
            self._tell_of_scene(title=title, text=text, notes=None)
        else:
            self._tell_of_scene(**self._captions.of_heading(self._scenes))

    def _tell_of_scene(self, **caption: Any) -> None:
        self._tell(scene=self._scenes, **caption)
        if self._scenes == self._settings.scene:
            raise TakenOver
        self._scenes += 1

    def say(self, text: str) -> None:
        """Tell what the scenario explains in the middle of a scene."""
        what = text.rstrip(".") if self._captions is None else self._captions.of_remark(self._remarks)
        self._tell(Words(what, "", "", 2), remark=True, to_read=[what, ""])
        self._remarks += 1

    def sum_up(self, text: str) -> None:
        """Give the headline a scene's result, unless the run lacks a rule. Links count moments, so this adds none."""
        if self._captions is None:
            self._moments.told[-1]["to_read"] = [text.rstrip("."), ""]

    def hurry(self, repeats_itself: bool) -> None:
        """Tell the page whether to skip ahead from here on."""
        self._moments.tell_with_the_next(hurries=repeats_itself)

    @contextmanager
    def reading(self, server: str, key: str) -> Iterator[None]:
        """Tell of a client's read, and of its answer. The block is expected to fail."""
        words = words_for_question(server, f"read {key}", is_read=True).without(self._moments.without)
        self._moments.tell_with_the_next(**words._asdict())
        with self._drawing_a_read(server, key):
            yield

    def _show_read(self, server: str, key: str, read: Callable[[], str | None]) -> str | None:
        """Draw a schedule's read, and the value that it returns."""
        with self._drawing_a_read(server, key):
            value = read()
        self._moments.tell_with_the_next(hears=f"{key} = {'nothing' if value is None else value}")
        return value

    @contextmanager
    def _drawing_a_read(self, server: str, key: str) -> Iterator[None]:
        self._moments.tell_with_the_next(reads={"server": server, "key": key})
        answer = "no answer"  # if the reader takes over in the meantime
        try:
            yield
        except (NotLeader, NotExecuted) as refusal:
            answer = "no: not leader" if isinstance(refusal, NotLeader) else "timed out"
            raise
        finally:
            self._moments.tell_with_the_next(hears=answer)

    def check(self, what: str, holds: bool) -> None:
        """Tell the result of a check."""
        super().check(what, holds)
        words = Words(f"Checked: {what}", "" if holds else "But that is wrong!", "", 2)
        self._tell(words, to_read=[words.what, words.why])
