"""Resolves the names that modules had in earlier releases.

Stream checkpoints and the bundles of the service are pickles, which name the modules of their classes. A bundle also
has its own call of ``pickle.load``, so a custom unpickler would not reach it. Instead, ``import mrcore`` appends a
finder to ``sys.meta_path``, which Python asks only for modules that do not exist.
"""

from __future__ import annotations

import importlib.util
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType

SPLIT_PACKAGES = {
    "mrcore.engine": tuple(
        f"mrcore.engine.{name}" for name in ("aggregates", "expr", "python", "rows", "scan", "shuffle", "text", "udf")
    ),
    "mrcore.plan": ("mrcore.plan.functions", "mrcore.plan.physical", "mrcore.streaming.planner"),
    "mrcore.streaming": ("mrcore.streaming.operators", "mrcore.streaming.state", "mrcore.streaming.worker"),
    "mrcore.streaming.sources": ("mrcore.connectors.files", "mrcore.connectors.listen"),
}
"""Packages of 0.9.0, and the packages to which their modules have moved under the same names."""
RENAMED_MODULES: dict[str, str] = {
    "mrcore.plan.part_nodes": "mrcore.plan.nodes",
    "mrcore.plan.time_nodes": "mrcore.plan.nodes",
}
"""Modules that were merged or renamed, and the modules that have their classes and functions."""


def find_moved(name: str) -> ModuleSpec | None:
    """Returns the spec of an alias for a module that has moved; None for any other name."""
    package, _, last = name.rpartition(".")
    places = (f"{place}.{last}" for place in SPLIT_PACKAGES.get(package, ()))
    target = RENAMED_MODULES.get(name) or next(filter(importlib.util.find_spec, places), None)
    return None if target is None else ModuleSpec(name, _AliasLoader(), loader_state=target)  # type: ignore[arg-type]


def original_name(name: str) -> str:
    """Returns the name that a module had before it moved. Fingerprints use it, so that a move keeps jobs resumable."""
    package, _, last = name.rpartition(".")
    return next((f"{old}.{last}" for old, places in SPLIT_PACKAGES.items() if package in places), name)


class _AliasLoader:
    """Makes an old name refer to the module itself, so that its classes exist only once."""

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        sys.modules[module.__name__] = importlib.import_module(module.__spec__.loader_state)
