"""Runs each test with only those modules of the suite in ``sys.modules`` that its own file needs.

To mrcore, every loaded test module is user code: a job with Python functions checksums all of them, and on a cluster
each step also parses them and sends them to the workers. Collecting the suite loads about 700, which would add seconds
to every such step. With this plugin a test costs the same in the whole suite as when its file runs alone.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterable
from pathlib import Path

import pytest

from mrcore.engine.udf.later_imports import imported_names

SUITE = f"{Path(__file__).parents[1]}/"


@functools.cache
def _imports(path: str) -> frozenset[str]:
    """Returns the absolute names that a file imports anywhere, with their parent packages."""
    names = [name.split(".") for name in imported_names(path)]
    return frozenset(".".join(parts[: count + 1]) for parts in names for count in range(len(parts)))


class SuiteModules:
    """The modules under a folder that are loaded when this object is made."""

    def __init__(self, folder: str) -> None:
        self._modules = {
            name: module
            for name, module in list(sys.modules.items())
            if str(getattr(module, "__file__", "")).startswith(folder)
        }

    def keep_only(self, roots: Iterable[object]) -> None:
        """Puts the roots and all that they import into ``sys.modules``, and takes the other modules out."""
        wanted = {id(root) for root in roots}
        needed = {name for name, module in self._modules.items() if id(module) in wanted}
        unread = list(needed)
        while unread:
            new = (_imports(self._modules[unread.pop()].__file__) & self._modules.keys()) - needed
            needed |= new
            unread += new
        for name, module in self._modules.items():
            if name in needed:
                sys.modules[name] = module
            else:
                sys.modules.pop(name, None)


_SUITE = pytest.StashKey[SuiteModules]()
_CURRENT = pytest.StashKey[Path]()


def pytest_collection_finish(session: pytest.Session) -> None:
    session.stash[_SUITE] = SuiteModules(SUITE)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    stash = item.session.stash
    if stash.get(_CURRENT, None) != item.path:
        stash[_CURRENT] = item.path
        plugins = [  # a conftest.py is registered under its path
            plugin
            for name, plugin in item.config.pluginmanager.list_name_plugin()
            if not name.endswith("conftest.py") or Path(name).parent in item.path.parents
        ]
        stash[_SUITE].keep_only([getattr(item, "module", None), *plugins])
