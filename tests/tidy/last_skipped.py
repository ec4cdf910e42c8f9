"""``pytest --last-skipped`` runs the tests that were skipped in their last run, as ``--last-failed`` does for failures.

CI first runs the default and the extended tier with only the extra ``test``. It then installs DuckDB, Polars and other
programs that tests need, and uses this option. So no list of such tests has to be kept by hand.

All cases of a test run again if one was skipped, because its parameters may depend on what is installed.
"""

from __future__ import annotations

from pathlib import Path

import pytest

CACHE_KEY = "mrcore/last_skipped"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--last-skipped", action="store_true", help="run only the tests that were skipped last time")


def pytest_configure(config: pytest.Config) -> None:
    cache = getattr(config, "cache", None)  # there is none with -p no:cacheprovider
    if config.getoption("--last-skipped"):
        skipped = None if cache is None else cache.get(CACHE_KEY, None)
        if skipped is None:
            raise pytest.UsageError("--last-skipped found no earlier run in pytest's cache: run the tests without it")
        config.pluginmanager.register(Selection(config, set(skipped)))
    elif cache is not None and not hasattr(config, "workerinput") and not config.getoption("--collect-only"):
        config.pluginmanager.register(Recorder(cache))


def without_parameters(node_id: str) -> str:
    return node_id.partition("[")[0]


class Recorder:
    """Keeps the skipped tests and files of all processes in pytest's cache."""

    def __init__(self, cache: pytest.Cache) -> None:
        self.cache = cache
        self.skipped: set[str] = set()
        self.reported: set[str] = set()  # the tests of this run, and their files

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self.skipped.add(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.reported.update([without_parameters(report.nodeid), report.nodeid.partition("::")[0]])
        if report.skipped and not hasattr(report, "wasxfail"):
            self.skipped.add(without_parameters(report.nodeid))

    def pytest_sessionfinish(self) -> None:
        earlier = set(self.cache.get(CACHE_KEY, [])) - self.reported  # of other tiers, for example
        self.cache.set(CACHE_KEY, sorted(earlier | self.skipped))


class Selection:
    """Selects the tests that were skipped, and all tests of the files and folders that were skipped whole."""

    def __init__(self, config: pytest.Config, skipped: set[str]) -> None:
        self.config = config
        self.skipped = skipped
        self.paths = {config.rootpath / node_id.partition("::")[0] for node_id in skipped}

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Saves the time to import the other files."""
        if collection_path.is_file() and self.paths.isdisjoint([collection_path, *collection_path.parents]):
            return True
        return None

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        selected = []
        deselected = []
        for item in items:
            was_skipped = any(without_parameters(node.nodeid) in self.skipped for node in item.listchain())
            (selected if was_skipped else deselected).append(item)
        items[:] = selected
        self.config.hook.pytest_deselected(items=deselected)
