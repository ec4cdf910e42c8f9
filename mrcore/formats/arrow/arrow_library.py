"""Loads pyarrow, which is an extra: only :func:`import_pyarrow` imports it, when it is needed."""

from __future__ import annotations

import contextlib
import copyreg
import os
import sys
from typing import Any

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_COMPANIONS = ("numpy", "cloudpickle")
_THREAD = "JE_ARROW_MALLOC_CONF"
"""The settings of jemalloc in pyarrow, which would start a thread as it is loaded. Only a process with one thread can
make clones of itself (:func:`mrcore.kernels.system.process.clone`)."""


class NeedsArrow(Exception):
    """The footer of a Parquet file does not answer a question about it, so pyarrow must."""


class NumPy:
    """Whether pyarrow may load without NumPy and cloudpickle, which it can do without, and which take longer than the
    rest.

    Only a process without users' functions can do that, because their pyarrow must know both.
    """

    is_wanted = True
    is_missing = False  # pyarrow was loaded without it


def import_pyarrow(needed_by: str = "Parquet", *, with_compute: bool = False) -> Any:
    """Returns pyarrow, with ``pyarrow.parquet`` or else ``pyarrow.compute``.

    Raises:
        UsageError: it is missing.
    """
    is_plain = not (NumPy.is_wanted or "numpy" in sys.modules or "pyarrow" in sys.modules)
    is_new = ("pyarrow.compute" if with_compute else "pyarrow.parquet") not in sys.modules
    try:
        with _without_companions() if is_plain or (NumPy.is_missing and is_new) else contextlib.nullcontext():
            import pyarrow

            if with_compute:
                import pyarrow.compute
            else:
                import pyarrow.parquet
    except ImportError as error:
        from mrcore.base.extras import install_advice

        raise UsageError(f"{needed_by} needs pyarrow: {install_advice('arrow')} ({error})") from error
    NumPy.is_missing |= is_plain
    if pyarrow.MonthDayNano not in copyreg.dispatch_table:  # pickle cannot find this class by its name
        copyreg.pickle(pyarrow.MonthDayNano, lambda interval: (_interval, tuple(interval)))
    return pyarrow


def size_of(rows: Any) -> int:
    """Returns the bytes of an array, a batch or a table of pyarrow."""
    try:
        return int(rows.nbytes)
    except TypeError:  # older releases cannot measure string and binary views; for a slice, this counts too much
        return int(rows.get_total_buffer_size())


def _interval(*parts: int) -> Any:
    return import_pyarrow().MonthDayNano(parts)


@contextlib.contextmanager
def _without_companions() -> Iterator[None]:
    """Lets pyarrow find neither NumPy nor cloudpickle, and start no thread, while it is loaded."""
    hidden = [name for name in _COMPANIONS if name not in sys.modules]
    is_set = _THREAD in os.environ
    sys.modules.update(dict.fromkeys(hidden))  # type: ignore[arg-type]  # None: an import of it fails
    os.environ.setdefault(_THREAD, "background_thread:false")
    try:
        yield
    finally:
        for name in hidden:
            del sys.modules[name]
        if not is_set:
            del os.environ[_THREAD]
