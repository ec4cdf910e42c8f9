"""Keeps the functions of a stream in its state, so that an upgrade after a crash can finish with them.

The epochs behind the last snapshot were made by the old functions, whose source the user may have changed since.
``STATE/functions`` is a line with their digest and the build of mrcore, and then their pickle.
"""

from __future__ import annotations

import io
import os
import pickle
import sys
import types
from typing import Any

from mrcore.distributed.builds import own_build
from mrcore.engine.udf.installed import LibraryModules
from mrcore.storage.filesystem.small_files import read_beginning, read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.streaming.operators.graph import Functions

PICKLE_BYTES_MAX = 4 << 20
"""Functions that hold more than this, such as a model, are not kept."""
FILE = b"functions"


def store_functions(state: bytes, digest: str, functions: Functions) -> None:
    """Writes the functions, unless they are there. Those that cannot be pickled leave only the first line."""
    path = os.path.join(state, FILE)
    head = _head(digest)
    if read_beginning(path, len(head)) != head:
        replace_file(path, head + _dump(functions))


def load_functions(state: bytes, digest: str) -> Functions | None:
    """Returns the functions that have a digest; None if they were not kept, or do not load."""
    data = read_own_file(os.path.join(state, FILE)) or b""
    head = _head(digest)
    try:
        return pickle.loads(data[len(head) :]) if data.startswith(head) else None
    except Exception:  # it runs the user's code, and names classes that may be gone
        return None


def _head(digest: str) -> bytes:
    return f"{digest} {own_build()}\n".encode()


class _Limited(io.BytesIO):
    def write(self, data: Buffer, /) -> int:
        if self.tell() + memoryview(data).nbytes > PICKLE_BYTES_MAX:
            raise pickle.PicklingError("too large")
        return super().write(data)


def _dump(functions: Functions) -> bytes:
    import cloudpickle

    libraries = LibraryModules()

    def is_users(module: object) -> bool:
        return not str(module).startswith("mrcore.") and libraries.version(module) is None

    class Pickler(cloudpickle.Pickler):  # type: ignore[misc]  # it has no types
        """Takes the user's functions and modules by value. Classes go by name, as those in snapshots do."""

        def reducer_override(self, value: Any) -> Any:
            if isinstance(value, types.FunctionType) and is_users(value.__module__):
                return self._dynamic_function_reduce(value)
            if isinstance(value, types.ModuleType) and value.__name__ != "mrcore" and is_users(value.__name__):
                names = {name: one for name, one in vars(value).items() if not name.startswith("__")}
                return types.ModuleType, (value.__name__,), names
            if isinstance(value, type) and getattr(sys.modules.get(value.__module__), value.__name__, None) is value:
                return NotImplemented
            return super().reducer_override(value)

    try:
        Pickler(out := _Limited(), 5).dump(functions)
    except Exception:  # it runs the user's code
        return b""
    return out.getvalue()
