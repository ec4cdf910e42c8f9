"""Compares the versions of the libraries that a user's code imports between two machines.

The submitter of a job lists them with :func:`imported_libraries`, without importing any. The process that runs the code
calls :func:`differences` on those that it has loaded, so a library that only the submitter uses is not compared.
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
LIBRARIES_MAX = 200  # the maximum imported libraries that are listed; further libraries are omitted
LIBRARIES_FILE = "imported-libraries.json"
"""The file that lists the submitter's libraries, next to the job's file in a bundle for the service."""


def imported_libraries(files: Sequence[str], places: Sequence[str], *, of_main: bool) -> tuple[Library, ...]:
    """Returns the installed libraries that Python files import, directly or through other user modules.

    Args:
        places: the directories from which user modules are imported.
        of_main: whether to include the imports of this program's ``__main__``.
    """
    main = vars(sys.modules["__main__"]) if of_main else {}
    files = [*files, *[path for path in [main.get("__file__")] if path and not is_installed(path)]]
    names = {name for path in (*files, *imported_by(files, places)) for name in imported_names(path)}
    for value in list(main.values()):  # a notebook has no file
        if isinstance(value, ModuleType):
            names.add(value.__name__)
        elif callable(value) and isinstance(module := getattr(value, "__module__", None), str):
            names.add(module)
    packages = {name.partition(".")[0] for name in sorted(names)} - {*sys.stdlib_module_names, "mrcore", "__main__"}
    return tuple([library for package in sorted(packages) for library in _libraries_of(package)][:LIBRARIES_MAX])


def differences(libraries: Iterable[Library]) -> Iterator[tuple[str, str, str]]:
    """Yields ``(name, submitter's version, local version)`` for each library whose versions differ."""
    for module, distribution, version in libraries:
        local_version = _version(module, distribution)
        if local_version and local_version != version:
            yield distribution or module, version, local_version


def warning(name: str, submitted_version: str, local_version: str, where: str) -> str:
    """Returns the warning about a library whose version differs from the submitter's."""
    problem = f"{name} is version {local_version} on {where}, but {submitted_version} where the job was submitted"
    return f"{WARNING}{shown(problem)}: results may differ: install the same version"


def _libraries_of(module: str) -> list[Library]:
    """Returns the distributions that a top-level module belongs to; none if it is the user's own, or missing."""
    spec = getattr(sys.modules.get(module), "__spec__", None) or PathFinder.find_spec(module)
    paths: list[str]
    if spec is None:
        paths = []
    elif spec.origin:
        paths = [spec.origin]
    else:
        paths = list(spec.submodule_search_locations or ())
    if not any(map(is_installed, paths)):
        return []
    distributions = [module] if _version(module, module) else sorted(set(_distributions().get(module, [""])))
    return [(module, name, version) for name in distributions if (version := _version(module, name))]


@functools.cache
def _distributions() -> dict[str, list[str]]:
    """Maps modules to distributions, such as ``sklearn`` to ``scikit-learn``, by reading all package metadata."""
    return {module: list(filter(None, names)) for module, names in metadata.packages_distributions().items()}


def _version(module: str, distribution: str) -> str:
    """Returns a distribution's version or, if none is given, the loaded module's ``__version__``; "" if unknown."""
    try:
        version = metadata.version(distribution) if distribution else None
    except metadata.PackageNotFoundError:
        return ""
    version = version or getattr(sys.modules.get(module), "__version__", "")
    return version if isinstance(version, str) else ""
