"""Finds the variables of user modules that have one value in the driver and another in a worker.

Workers import the user's modules afresh, so they miss what the program has assigned, as in ``settings.LEAST = 7``. The
driver sends a digest of each variable that the job's functions read, and each worker compares it once, for a warning.
The values are not sent: a path, a host name or a secret may rightly differ between machines.

A digest covers plain data. Of a large container it covers only the length, and of a library's object only the class,
so a change within these goes unnoticed. So does a change of order.
"""

from __future__ import annotations

import collections
import inspect
import re
import sys
import types
from typing import Any

from xxhash import xxh3_64_hexdigest

from mrcore.engine.udf.installed import LibraryModules

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

VARIABLES_MAX = 200  # further variables are not compared, because each task's spec has the digests
ITEMS_MAX = 20_000  # in one variable; digesting this many takes about 20 ms
_PRINTABLE_PACKAGES = ("datetime", "decimal", "fractions", "pathlib", "uuid", "zoneinfo")  # their repr is their value
_RECORD_TYPES = ("SimpleNamespace", "Namespace")


def digests_of_variables(user_objects: Iterable[object]) -> tuple[tuple[str, str, str], ...]:
    """Returns the module, name and digest of each module variable that a job's functions read and never change."""
    from mrcore.engine.udf.job_file import job_modules
    from mrcore.engine.udf.side_effects import SideEffects

    sent_modules = {"__main__", *[module.__name__ for module in job_modules()]}  # workers get their current globals
    places = [
        (module, name)
        for module, name in SideEffects(*user_objects).module_variables
        if module not in sent_modules and not name.rpartition(".")[2].startswith("__")
    ]
    return tuple([(module, name, digest_of_variable(module, name)) for module, name in places[:VARIABLES_MAX]])


def digest_of_variable(module: str, name: str) -> str:
    """Returns the digest of a global or a class attribute of a loaded module, given its qualified name."""
    value: object = sys.modules.get(module)
    for part in name.split("."):
        value = inspect.getattr_static(value, part, None)
    try:
        text = _outline(value, ITEMS_MAX, LibraryModules())
    except Exception:  # a method of the user's container has raised, or another thread has changed it
        text = ""
    return xxh3_64_hexdigest(text.encode("utf-8", "surrogatepass"))


def warning(module: str, name: str) -> str:
    """Returns the warning about a variable whose digests differ, without its prefix."""
    return (
        f"{module}.{name} has another value in the workers than in your program, because workers import {module} "
        "afresh: if the job needs your program's value, pass it as an argument or in a closure"
    )


def _outline(value: Any, items_max: int, libraries: LibraryModules) -> str:
    """Returns a text that is equal for equal plain data in any process, and describes at most ``items_max`` items."""
    kind = type(value)
    if kind is int:
        return hex(value)  # repr() refuses long numbers
    if value is None or kind in (bool, float, complex, str, bytes, range):
        return repr(value)
    if str(kind.__module__).partition(".")[0] in _PRINTABLE_PACKAGES:
        return repr(value)
    if kind is re.Pattern:
        return repr((sorted(value.pattern), value.flags))  # its alternatives are often joined from a set
    if kind is types.FunctionType or issubclass(kind, type):
        return f"{value.__module__}.{value.__qualname__}"
    if issubclass(kind, types.ModuleType):  # the variables that are read through it have their own digests
        return "a module"
    if issubclass(kind, dict | list | tuple | set | frozenset | collections.deque):
        if len(value) >= items_max:
            return f"{kind.__name__} of {len(value)}"
        share = items_max // (len(value) + 1)
        items = [_outline(item, share, libraries) for item in value]
        if issubclass(kind, dict):
            items = [
                f"{key}: {_outline(item, share, libraries)}" for key, item in zip(items, value.values(), strict=True)
            ]
        # The order of a set, and of any container that was made from one, depends on the hash seed.
        return f"{kind.__name__}({', '.join(sorted(items))})"
    if kind.__name__ in _RECORD_TYPES or libraries.version(kind.__module__) is None:
        # Private attributes are mostly caches, which the program and the workers fill differently.
        state = object.__getstate__(value)
        parts = state if isinstance(state, tuple) else (state,)  # slots come in a second dict
        attributes = {name: item for part in parts for name, item in (part or {}).items() if name[:1] != "_"}
        return kind.__name__ + _outline(attributes, items_max, libraries)
    return kind.__name__
