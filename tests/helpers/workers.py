"""The processes of `all_cores.py`. A worker gets the numbers of its tests, and sends their reports back, as JSON."""

import json
import os
import signal
import sys
import tempfile
import threading
import time
import traceback
import warnings
from collections import deque
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe, wait
from operator import attrgetter
from typing import Any, NoReturn

import pytest

Tests = list[pytest.Item]
# For how many seconds interrupted workers may stop their servers and remove their files.
TIME_TO_CLEAN_UP = 10.0


class BreakpointReached(Exception):
    """A test has called `breakpoint()`. Only pytest's own process has the terminal for that."""


def can_work_with(session: pytest.Session) -> bool:
    """Return whether pytest has the private names that workers use. A plugin may be off, or a release may drop one."""
    capture = session.config.pluginmanager.getplugin("capturemanager")
    try:
        attrgetter("config._tmp_path_factory.getbasetemp", "_setupstate.teardown_exact")(session)
        attrgetter("stop_global_capturing", "start_global_capturing", "suspend_global_capture")(capture)
    except AttributeError:
        return False
    return True


def run_in_workers(session: pytest.Session, files: list[Tests], processes: int) -> Tests:
    """Run the `files`. If a test reaches a breakpoint, stop, and return it with all other tests that are left."""
    session.config._tmp_path_factory.getbasetemp()  # or each worker would make its own, and remove the others'
    waiting = deque(files)
    workers: list[Worker] = []
    try:
        while waiting or any(worker.tests for worker in workers):
            while waiting and len(workers) < processes:
                workers.append(Worker(session, workers))
            for worker in workers:
                if waiting and not worker.tests:
                    worker.give(waiting.popleft())
            for worker in wait([worker for worker in workers if worker.tests]):
                if not worker.receive():
                    workers.remove(worker)
                    worker.report_death()
                    if worker.tests:
                        waiting.appendleft(worker.tests)
                stop_if_asked(session)
        return []
    except BreakpointReached:
        others = [other.tests for other in workers if other is not worker]
        return [test for tests in (worker.tests, *others, *waiting) for test in tests]
    finally:
        stop(workers)


def stop_if_asked(session: pytest.Session) -> None:
    """End the run as pytest's own loop does, for example after a failure with `-x`."""
    if session.shouldfail:
        raise session.Failed(session.shouldfail)
    if session.shouldstop:
        raise session.Interrupted(session.shouldstop)


def stop(workers: list[Worker]) -> None:
    """End the workers. Kill those that take too long, and all after a second Ctrl-C."""
    deadline = time.monotonic() + TIME_TO_CLEAN_UP
    try:
        for worker in workers:
            worker.interrupt()
        for worker in workers:
            worker.show_results()
            worker.wait_for_end(deadline)
    finally:
        for worker in workers:
            worker.kill()


class Worker:
    """A worker, as pytest's own process sees it. It has `tests` left to do, and now runs the first of them."""

    def __init__(self, session: pytest.Session, others: list[Worker]) -> None:
        self.tests: Tests = []
        self._session = session
        self._numbers = {test: number for number, test in enumerate(session.items)}
        self._results: list[tuple[pytest.Item, list[pytest.TestReport]]] = []
        self._output = tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace")
        self._connection, theirs = Pipe()
        self._has_ended, is_alive = Pipe(duplex=False)
        sys.stdout.flush()
        self._pid = os.fork()
        if self._pid == 0:
            for worker in (self, *others):
                worker._connection.close()
            InWorker(session, theirs).run(self._output.fileno())
        theirs.close()
        is_alive.close()

    def fileno(self) -> int:
        """Return the descriptor of the connection, for `wait`."""
        return self._connection.fileno()

    def give(self, tests: Tests) -> None:
        self.tests = tests
        with suppress(ConnectionError):  # `receive` notices it, too
            self._connection.send_bytes(json.dumps([self._numbers[test] for test in tests]).encode())

    def receive(self) -> bool:
        """Handle the worker's next message. Return False if the worker has died."""
        try:
            kind, *values = json.loads(self._connection.recv_bytes())
        except EOFError, OSError:
            return False
        if kind == "breakpoint":
            raise BreakpointReached
        if kind == "exit":
            pytest.exit(*values)
        if kind == "warning":
            self._warn(*values)
        else:
            reports, self._session.shouldfail, self._session.shouldstop = values
            self._finish_test([self._report_from(data) for data in reports])
        return True

    def _warn(self, text: str, category: str, filename: str, line: int) -> None:
        warning = warnings.WarningMessage(text, type(category, (Warning,), {}), filename, line)
        details = {"warning_message": warning, "when": "runtest", "nodeid": self.tests[0].nodeid, "location": None}
        self._session.config.hook.pytest_warning_recorded.call_historic(kwargs=details)

    def _report_from(self, data: dict[str, Any]) -> pytest.TestReport:
        for name in ("location", "longrepr"):  # JSON has no tuples
            if isinstance(data[name], list):
                data[name] = tuple(data[name])
        config = self._session.config
        return config.hook.pytest_report_from_serializable(config=config, data=data)

    def _finish_test(self, reports: list[pytest.TestReport]) -> None:
        """Keep results until the file ends, so that it has one line of dots. But show a failure at once."""
        self._results.append((self.tests.pop(0), reports))
        if not self.tests or any(report.failed for report in reports):
            self.show_results()

    def show_results(self) -> None:
        """Report the finished tests to pytest and its plugins, as if they had run in this process."""
        results, self._results = self._results, []
        for test, reports in results:
            hook, location = test.ihook, reports[0].location  # `test.location` would look it up again
            hook.pytest_runtest_logstart(nodeid=test.nodeid, location=location)
            for report in reports:
                hook.pytest_runtest_logreport(report=report)
            hook.pytest_runtest_logfinish(nodeid=test.nodeid, location=location)

    def report_death(self) -> None:
        """Fail the test that the worker ran."""
        self._output.seek(0)
        last_words, code, test = self._output.read(), self.kill(), self.tests[0]
        how = f"exit code {code}" if code >= 0 else f"signal {-code} ({signal.strsignal(-code)})"
        why = f"the process that ran this test ended with {how}\n{last_words}".strip()
        phases = [("passed", None, "setup"), ("failed", why, "call"), ("passed", None, "teardown")]
        self._finish_test([pytest.TestReport(test.nodeid, test.location, {}, *phase) for phase in phases])

    def interrupt(self) -> None:
        """Ask the worker to end. If its test catches the interrupt, it notices the closed connection after that."""
        if self.tests:
            self._signal(signal.SIGINT)
        self._connection.close()

    def wait_for_end(self, deadline: float) -> None:
        self._has_ended.poll(max(0.0, deadline - time.monotonic()))

    def kill(self) -> int:
        """Kill what is left of the worker and its children; return its exit code."""
        self._signal(signal.SIGKILL)
        for file in (self._connection, self._has_ended, self._output):
            file.close()
        return os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError, PermissionError):  # all have ended; macOS gives the second error for that
            os.killpg(self._pid, number)


class InWorker:
    """What a worker does. It is also a plugin of the worker's pytest."""

    def __init__(self, session: pytest.Session, connection: Connection) -> None:
        self._session = session
        self._config = session.config
        self._connection = connection
        self._reports: list[dict[str, Any]] = []
        self._has_begun = False

    def run(self, output: int) -> NoReturn:
        """Run tests until the connection ends. Never return: the callers would end pytest's session a second time."""
        try:
            self._leave_the_terminal(output)
            self._divert_reports()
            with suppress(EOFError, ConnectionError):
                self._run_files()
        except BaseException:
            os.write(output, traceback.format_exc().encode(errors="replace"))
        finally:
            os._exit(1)

    def _leave_the_terminal(self, output: int) -> None:
        """Get Ctrl-C only once, from pytest's own process. Capture output in files that no other worker shares."""
        os.setsid()
        signal.signal(signal.SIGINT, signal.default_int_handler)
        capture = self._config.pluginmanager.getplugin("capturemanager")
        capture.stop_global_capturing()
        os.dup2(output, 1)
        os.dup2(output, 2)
        capture.start_global_capturing()
        capture.suspend_global_capture()

    def _divert_reports(self) -> None:
        """Hide the reports from this process's plugins. They would print or write each one a second time."""
        self._config.pluginmanager.register(self)
        self._has_begun = True
        hook = self._config.hook
        hook.pytest_runtest_logstart = hook.pytest_runtest_logfinish = lambda nodeid, location: None
        hook.pytest_runtest_logreport = lambda report: self._reports.append(
            hook.pytest_report_to_serializable(config=self._config, report=report)
        )

    def _run_files(self) -> None:
        session = self._session
        try:
            while True:
                tests = [session.items[number] for number in json.loads(self._connection.recv_bytes())]
                for test, following in zip(tests, [*tests[1:], None]):
                    self._config.hook.pytest_runtest_protocol(item=test, nextitem=following)
                    self._send("result", self._reports, session.shouldfail, session.shouldstop)
                    self._reports.clear()
        except pytest.exit.Exception as wish:
            self._send_last("exit", wish.msg, wish.returncode)
        finally:
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            session._setupstate.teardown_exact(None)  # the fixtures of an interrupted test

    def _send(self, *message: object) -> None:
        self._connection.send_bytes(json.dumps(message, default=str).encode())

    def _send_last(self, *message: object) -> None:
        """Send a message that stops all workers. This one is stopping already, and must not be interrupted in that."""
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGINT, signal.SIG_IGN)
        self._send(*message)

    def pytest_warning_recorded(self, warning_message: warnings.WarningMessage) -> None:
        if self._has_begun:  # pytest repeats all earlier warnings for a new plugin
            warning = warning_message
            self._send("warning", warning.message, warning.category.__name__, warning.filename, warning.lineno)

    def pytest_enter_pdb(self) -> None:
        self._send_last("breakpoint")
        pytest.exit("pytest's own process runs this test again")
