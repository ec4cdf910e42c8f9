"""The ``extended`` tier: the slowest of the unmarked tests, which a plain ``pytest`` leaves out.

``extended_tests.txt`` lists them, and ``choose_extended.py`` writes that list from measured times. Markers in the files
would have to be changed by hand after each measurement.

Only a run that selects nothing leaves the tier out. Any path, ``-k``, ``-m``, ``--slow``, ``--last-failed`` or
``--last-skipped`` finds these tests like all others. ``--extended`` adds them, and ``-m extended`` runs them alone.
"""

from __future__ import annotations

import functools
from pathlib import Path

import pytest

LIST = Path(__file__).with_name("extended_tests.txt")
SELECTING_OPTIONS = ("extended", "slow", "keyword", "markexpr", "lf", "last_skipped")


def listed_name(node_id: str) -> str:
    """Returns ``test_file.py::test_name``. It has no folder, so that a file can move, and stands for all cases."""
    return node_id.partition("[")[0].rpartition("/")[2]


@functools.cache
def listed_tests() -> set[str]:
    return {line for line in LIST.read_text().splitlines() if not line.startswith("#")}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--extended", action="store_true", help="also run the extended tier, as any selection does")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Saves ``-m extended`` the time to import the files that have no test of the tier."""
    if config.getoption("markexpr") == "extended" and collection_path.match("test_*.py"):
        return None if any(name.startswith(f"{collection_path.name}::") for name in listed_tests()) else True
    return None


@pytest.hookimpl(tryfirst=True)  # before pytest applies -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    listed = listed_tests()
    quick = []
    extended = []
    for item in items:
        (extended if listed_name(item.nodeid) in listed else quick).append(item)
    if _selects_tests(config):
        for item in extended:
            item.add_marker("extended")
    else:
        items[:] = quick
        config.hook.pytest_deselected(items=extended)


def _selects_tests(config: pytest.Config) -> bool:
    has_paths = config.args_source is not pytest.Config.ArgsSource.TESTPATHS
    return has_paths or any(config.getoption(option, None) for option in SELECTING_OPTIONS)
