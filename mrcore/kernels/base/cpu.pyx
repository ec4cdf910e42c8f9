# cython: language_level=3
"""Selects the instruction set (CPU level) that the kernels use.

The active level is the best that the machine supports, unless the environment variable ``MRCORE_CPU`` (read once, at
import) or :func:`forced` selects another. Forcing is for tests and benchmarks. An unsupported level is an error.
"""
import contextlib
import os

from mrcore.errors import UsageError, shown
from mrcore.kernels.base cimport _c

cdef dict LEVELS = {"scalar": _c.MR_CPU_SCALAR, "neon": _c.MR_CPU_NEON,
                    "avx2": _c.MR_CPU_AVX2, "avx512": _c.MR_CPU_AVX512}
cdef int active_level = _c.MR_CPU_SCALAR


def available():
    """Returns the names of the levels that this machine can run, the simplest first."""
    cdef unsigned int levels = _c.mr_cpu_available()
    return tuple(name for name, level in LEVELS.items() if levels >> <int>level & 1)


def active():
    """Returns the name of the level that the kernels use now."""
    return next(name for name, level in LEVELS.items() if level == active_level)


cdef void activate(str name) except *:
    """Switches all kernels to a CPU level. Raises ValueError if this machine does not support it."""
    global active_level
    if name not in available():
        raise ValueError(
            f"CPU level {name!r} is not available on this machine: use one of {', '.join(available())}"
        )
    active_level = LEVELS[name]


@contextlib.contextmanager
def forced(str name):
    """Runs the body of a ``with`` on the CPU level ``name``. It changes the level for all threads."""
    previous_level = active()
    activate(name)
    try:
        yield
    finally:
        activate(previous_level)


cdef const _c.mr_dispatch *dispatch() noexcept:
    """Returns the table of kernel functions for the active CPU level."""
    return _c.mr_dispatch_at(<_c.mr_cpu_level>active_level)


try:
    activate(os.environ.get("MRCORE_CPU") or available()[-1])
except ValueError:
    raise UsageError(
        f"unknown processor level: MRCORE_CPU={shown(os.environ['MRCORE_CPU'])}: "
        f"set it to one of {', '.join(available())}, or unset it"
    ) from None
