"""Imports the optional dependency pyarrow on demand. All code must import it through :func:`import_pyarrow`."""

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

_OPTIONAL_IMPORTS = ("numpy", "cloudpickle")
_JEMALLOC_VARIABLE = "JE_ARROW_MALLOC_CONF"
"""The environment variable that configures pyarrow's jemalloc, which by default starts a thread on import.

Only a single-threaded process can clone itself (:func:`mrcore.kernels.system.process.clone`).
"""


class NeedsArrow(Exception):
    """The Parquet footer alone does not provide the requested information, so the caller must fall back to pyarrow."""


class NumPy:
    """Process-wide flags that control whether pyarrow is imported with NumPy and cloudpickle.

    pyarrow works without them, and they take longer to import than pyarrow itself. Only a process that runs no user
    functions may omit them, because user code needs pyarrow's support for both.
    """

    is_wanted = True
    is_missing = False  # pyarrow was imported without NumPy


def import_pyarrow(needed_by: str = "Parquet", *, with_compute: bool = False) -> Any:
    """Imports and returns pyarrow, with ``pyarrow.compute`` if ``with_compute`` is set, otherwise ``pyarrow.parquet``.

    Raises:
        UsageError: pyarrow is not installed. The message names the feature ``needed_by``.
    """
    skips_numpy = not (NumPy.is_wanted or "numpy" in sys.modules or "pyarrow" in sys.modules)
    is_first_import = ("pyarrow.compute" if with_compute else "pyarrow.parquet") not in sys.modules
    try:
        with (
            _hide_optional_imports()
            if skips_numpy or (NumPy.is_missing and is_first_import)
            else contextlib.nullcontext()
        ):
            import pyarrow

            if with_compute:
                import pyarrow.compute
            else:
                import pyarrow.parquet
    except ImportError as error:
        from mrcore.base.extras import install_advice

        raise UsageError(f"{needed_by} needs pyarrow: {install_advice('arrow')} ({error})") from error
    NumPy.is_missing |= skips_numpy
    if pyarrow.MonthDayNano not in copyreg.dispatch_table:  # pickle cannot find this class by its name
        copyreg.pickle(pyarrow.MonthDayNano, lambda interval: (_interval, tuple(interval)))
    return pyarrow


def size_of(rows: Any) -> int:
    """Returns the size in bytes of a pyarrow array, record batch or table."""
    try:
        return int(rows.nbytes)
    except TypeError:  # older releases cannot measure string and binary views; for a slice, this counts too much
        return int(rows.get_total_buffer_size())


def _interval(*parts: int) -> Any:
    """Rebuilds a ``pyarrow.MonthDayNano`` when it is unpickled."""
    return import_pyarrow().MonthDayNano(parts)


@contextlib.contextmanager
def _hide_optional_imports() -> Iterator[None]:
    """Hides NumPy and cloudpickle, and disables jemalloc's background thread, while pyarrow is being imported."""
    hidden = [name for name in _OPTIONAL_IMPORTS if name not in sys.modules]
    is_set = _JEMALLOC_VARIABLE in os.environ
    sys.modules.update(dict.fromkeys(hidden))  # type: ignore[arg-type]  # None: an import of it fails
    os.environ.setdefault(_JEMALLOC_VARIABLE, "background_thread:false")
    try:
        yield
    finally:
        for name in hidden:
            del sys.modules[name]
        if not is_set:
            del os.environ[_JEMALLOC_VARIABLE]
