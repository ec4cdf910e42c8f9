"""The markers that keep the usual run short, and the report of a soak run.

- ``slow``: a scenario that takes seconds. ``--slow`` adds these tests, and ``-m slow`` runs them alone.
  ``--first-cases`` leaves out the slow cases of a parametrized test but for its first.
- ``sampled(n)``: of the cases of a parametrized test, every n-th runs by default, and the others are ``slow``.
- ``soak``: repetitions with more seeds, sizes or combinations. Only ``-m soak`` runs them, as ``make soak`` does.
- ``outside``: needs a browser or the extra of that name. Only ``-m outside`` runs them.
- ``stores``: needs the servers that ``tests/stores/install`` installs. Only ``-m stores`` runs them.
- ``engines``: needs Dask and Ray beside these servers. Only ``-m 'stores and engines'`` runs them.

``extended_tier.py`` divides the other tests by their measured times.

A soak test reports its counts with ``record_property("soak", "10,000 seeds: ...")``; ``--soak-counts=FILE`` lists them.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

ON_REQUEST = ("soak", "outside", "stores", "engines")
HEAD = """# Soak

| test | seconds | counted |
|---|---|---|
"""

SLOW_TIMEOUT_S = 1500
"""Only a hang may reach this. On a busy machine, the longest slow tests come close to the usual limit."""

TESTED_WHOLE = ("compatibility", "docs")
"""The folders whose slow cases all run with ``--first-cases``."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slow", action="store_true", help="also run the tests marked slow")
    parser.addoption("--first-cases", action="store_true", help="of the slow cases of a test, run only the first")
    parser.addoption("--soak-counts", metavar="FILE", help="write what the tests of `-m soak` counted to this page")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--soak-counts") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Page(Path(config.getoption("--soak-counts"))))


@pytest.hookimpl(tryfirst=True)  # before pytest applies -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Not by ``-m`` in addopts: any other ``-m`` of the command line would take its place and let them in."""
    cases: Counter[str] = Counter()
    for item in items:
        markers = {marker.name: marker for marker in item.iter_markers()}
        if "sampled" in markers and "slow" not in markers and "soak" not in markers:
            test = item.nodeid.partition("[")[0]
            if cases[test] % markers["sampled"].args[0]:
                item.add_marker("slow")
            cases[test] += 1
        if item.get_closest_marker("slow") and "timeout" not in markers:
            item.add_marker(pytest.mark.timeout(SLOW_TIMEOUT_S))
    expression = config.getoption("markexpr")
    has_slow = config.getoption("--slow") or any(marker in expression for marker in ON_REQUEST)
    for marker in (*ON_REQUEST, *(() if has_slow else ("slow",))):
        left_out = [item for item in items if item.get_closest_marker(marker)]
        if left_out and marker not in expression:
            items[:] = [item for item in items if not item.get_closest_marker(marker)]
            config.hook.pytest_deselected(items=left_out)
    if config.getoption("--first-cases"):
        _keep_first_cases(config, items)


def _keep_first_cases(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselects the slow cases of tests that have an earlier case. Stored data and the manual are tested whole."""
    seen = set()
    kept = []
    further = []
    for item in items:
        test = item.nodeid.partition("[")[0]
        is_further = test in seen and item.get_closest_marker("slow") and item.path.parent.name not in TESTED_WHOLE
        (further if is_further else kept).append(item)
        seen.add(test)
    items[:] = kept
    config.hook.pytest_deselected(items=further)


class Page:
    """Gathers the counts of all processes, and writes them at the end if every test passed."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.rows: list[str] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call":
            told = (str(words) for name, words in report.user_properties if name == "soak")
            self.rows += [f"| `{report.nodeid}` | {report.duration:,.0f} | {words} |\n" for words in told]

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        if exitstatus == pytest.ExitCode.OK:
            self.path.write_text(HEAD + "".join(sorted(self.rows)))
