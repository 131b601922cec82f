"""A pytest plugin that runs a random share of the long tests, so that each commit gets some of them:

    python3 -m pytest -m soak -p tests.helpers.share_of_tests --minutes=5

Only tests with the usual time limit take part, and none begins later than that limit before the end.
"""

import random
import time
from itertools import groupby

import pytest

# The most cases of one test, so that a test with hundreds leaves time for the others.
CASES_PER_TEST = 3


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--minutes", type=float, default=5, help="run a random share of the tests, for so long at most")
    parser.addoption("--share", type=int, metavar="SEED", help="choose the tests of an earlier run, which printed it")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Share(config))


class Share:
    def __init__(self, config: pytest.Config) -> None:
        self.seed = random.randrange(10**6) if config.option.share is None else config.option.share
        self.last_start = time.monotonic() + 60 * config.option.minutes - float(config.getini("timeout"))

    def pytest_terminal_summary(self, terminalreporter) -> None:
        terminalreporter.write_line(f"To choose the same tests again, add --share={self.seed}")

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        dice = random.Random(self.seed)
        bounded = [test for test in items if test.get_closest_marker("timeout") is None]
        files = [list(tests) for _, tests in groupby(bounded, lambda test: test.path)]
        dice.shuffle(files)
        chosen = []
        for file in files:
            for _, group in groupby(file, lambda test: test.originalname):
                cases = list(group)
                chosen += dice.sample(cases, min(len(cases), CASES_PER_TEST))
        config.hook.pytest_deselected(items=list(set(items) - set(chosen)))
        items[:] = chosen

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        if time.monotonic() > self.last_start:
            pytest.skip("no time is left for it; see --minutes")
