"""Finds the user modules whose files differ from the code that the driver has imported.

This happens if a module is edited while a notebook or a long script runs, or if Python loads a stale ``.pyc`` file.
Workers import such a module afresh, so the driver's objects do not show what they run.
"""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import sys
import time
import types
from importlib.machinery import SourceFileLoader

from xxhash import xxh3_128_hexdigest

from mrcore.engine.udf.function_parts import with_nested_code
from mrcore.engine.udf.installed import is_installed
from mrcore.engine.udf.lookups import compiled, instructions_of, source_of
from mrcore.engine.udf.module_files import may_be_stale

_START_TICKS_FIELD = 19  # in /proc/self/stat, counted after the process name

_first_seen: dict[str, tuple[object, int, str]] = {}
"""By path, the loader of a module, and the change time and checksum that its file had when it was first examined.

A reloaded module has a new loader.
"""


def outdated_files() -> list[str]:
    """Returns the paths of the loaded user modules whose files are known to hold other code."""
    paths = []
    started_ns = _process_start_ns()
    for module in list(sys.modules.values()):
        namespace = vars(module) if type(module) is types.ModuleType else {}
        loader = namespace.get("__loader__")
        # The modules of a job file have another loader, whose checksums the workers verify.
        if type(loader) is SourceFileLoader and not is_installed(loader.path):
            with contextlib.suppress(OSError):  # the file is gone, so no worker will find it
                if _is_outdated(namespace, loader, started_ns):
                    paths.append(os.path.abspath(loader.path))
    return paths


def _is_outdated(namespace: dict[str, object], loader: SourceFileLoader, started_ns: int) -> bool:
    path = loader.path
    changed_ns = os.stat(path).st_ctime_ns
    if path in _first_seen and _first_seen[path][0] is loader:
        _, first_changed_ns, first_checksum = _first_seen[path]
        return changed_ns != first_changed_ns and xxh3_128_hexdigest(source_of(path)) != first_checksum
    source = source_of(path)
    bytecode_path = namespace.get("__cached__")
    if (changed_ns > started_ns and _contradicts(namespace, path, source)) or (
        isinstance(bytecode_path, str) and may_be_stale(bytecode_path, path) and _loads_other_code(loader, source)
    ):
        _first_seen[path] = loader, 0, ""  # no file has this checksum
        return True
    _first_seen[path] = loader, changed_ns, xxh3_128_hexdigest(source)
    return False


def _contradicts(namespace: dict[str, object], path: str, source: bytes) -> bool:
    """Whether a module has a function or a literal constant that its source does not define in that way."""
    code = compiled(source)
    if code is None:
        return True
    members = list(namespace.values())
    members += [member for owner in members if issubclass(type(owner), type) for member in vars(owner).values()]
    functions = [member for member in members if type(member) is types.FunctionType]
    own_codes = [function.__code__ for function in functions if function.__code__.co_filename == path]
    if not set(own_codes) <= set(with_nested_code(code)):
        return True
    stores = [pair for pair in itertools.pairwise(instructions_of(code)) if pair[1].opname == "STORE_NAME"]
    store_counts = collections.Counter([store.argval for _, store in stores])
    return any(
        type(value := namespace.get(store.argval)) is type(load.argval) and value != load.argval
        for load, store in stores
        # The value of a conditional expression arrives by a jump.
        if load.opname in ("LOAD_CONST", "LOAD_SMALL_INT") and not store.is_jump_target
        if store_counts[store.argval] == 1 and not store.argval.startswith("__")
    )


def _loads_other_code(loader: SourceFileLoader, source: bytes) -> bool:
    """Whether Python takes a module's code from a ``.pyc`` file that was compiled from another source."""
    code = compiled(source)
    return code is None or loader.get_code(loader.name) != code


def _process_start_ns() -> int:
    """Returns a time since the epoch at which this process had not yet imported any user module."""
    try:
        with open("/proc/self/stat", "rb") as file:
            start_ticks = int(file.read().rpartition(b")")[2].split()[_START_TICKS_FIELD])
    except OSError:
        return time.time_ns()
    boot_ns = time.time_ns() - time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    # Round up, so that a file that was written just before the start does not count as later.
    return boot_ns + (start_ticks + 1) * 10**9 // os.sysconf("SC_CLK_TCK")
