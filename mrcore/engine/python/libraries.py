"""Compares the versions of the libraries that a user's code imports between two machines.

The sender of a job lists them with :func:`imported_libraries`, without importing any. Whoever runs the code asks
:func:`differences` about those that it has loaded, so a library that only the sender's program uses is not compared.
"""

from __future__ import annotations

import functools
import sys
from importlib import metadata
from importlib.machinery import PathFinder
from types import ModuleType

from mrcore.engine.udf.installed import is_installed
from mrcore.engine.udf.later_imports import imported_by, imported_names
from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.spec import Library

WARNING = "mrcore: warning: "
LIBRARIES_MAX = 200
LIBRARIES_FILE = "imported-libraries.json"
"""Has the libraries of the submitter, beside the job's file in a bundle for the service."""


def imported_libraries(files: Sequence[str], places: Sequence[str], *, of_main: bool) -> tuple[Library, ...]:
    """Returns the installed libraries that Python files import anywhere, also through other files of the user's.

    Args:
        places: the folders from which the user's modules are imported.
        of_main: also those of this program's ``__main__``.
    """
    main = vars(sys.modules["__main__"]) if of_main else {}
    files = [*files, *[path for path in [main.get("__file__")] if path and not is_installed(path)]]
    names = {name for path in (*files, *imported_by(files, places)) for name in imported_names(path)}
    for value in list(main.values()):  # a notebook has no file
        if isinstance(value, ModuleType):
            names.add(value.__name__)
        elif callable(value) and isinstance(module := getattr(value, "__module__", None), str):
            names.add(module)
    tops = {name.partition(".")[0] for name in sorted(names)} - {*sys.stdlib_module_names, "mrcore", "__main__"}
    return tuple([library for top in sorted(tops) for library in _libraries_of(top)][:LIBRARIES_MAX])


def differences(libraries: Iterable[Library]) -> Iterator[tuple[str, str, str]]:
    """Yields name, the sender's version and the version here of each library that differs."""
    for module, distribution, version in libraries:
        here = _version(module, distribution)
        if here and here != version:
            yield distribution or module, version, here


def warning(name: str, sent: str, found: str, where: str) -> str:
    """Returns the line that tells the user of a difference."""
    what = f"{name} is version {found} on {where}, but {sent} where the job was submitted"
    return f"{WARNING}{shown(what)}: results may differ: install the same version"


def _libraries_of(module: str) -> list[Library]:
    """Returns the distributions that a top-level module belongs to; none if it is the user's own, or missing."""
    spec = getattr(sys.modules.get(module), "__spec__", None) or PathFinder.find_spec(module)
    places = [] if spec is None else [spec.origin] if spec.origin else list(spec.submodule_search_locations or ())
    if not any(map(is_installed, places)):
        return []
    found = [module] if _version(module, module) else sorted(set(_distributions().get(module, [""])))
    return [(module, name, version) for name in found if (version := _version(module, name))]


@functools.cache
def _distributions() -> dict[str, list[str]]:
    """Returns the names of distributions by module, as ``scikit-learn`` for ``sklearn``. It reads all their lists."""
    return {module: list(filter(None, found)) for module, found in metadata.packages_distributions().items()}


def _version(module: str, distribution: str) -> str:
    """Returns the version of a distribution, or without one what the loaded module says; empty if it is unknown."""
    try:
        version = metadata.version(distribution) if distribution else None
    except metadata.PackageNotFoundError:
        return ""
    version = version or getattr(sys.modules.get(module), "__version__", "")
    return version if isinstance(version, str) else ""
