"""Turns a SIGBUS from reading a truncated, memory-mapped file into an error (``csrc/base/mr_fault.h``).

All kernels of a process share this guard through :func:`guard_call`. They do not link ``mr_fault.c`` themselves,
because one copy of it would not recognize the SIGBUS of a read guarded by another copy.
"""
from mrcore.kernels.base cimport _c


class TruncatedError(Exception):
    """A memory-mapped file was truncated while a kernel read it. The data fed from it is invalid."""


cdef int guard_install() except -1:
    """Installs the SIGBUS handler that :func:`guard_call` needs.

    Raises:
        OSError: the system refused the handler.
    """
    cdef int error = _c.mr_fault_install()
    if error:
        raise OSError(error, "cannot install the SIGBUS handler")
    return 0


cdef _c.mr_status guard_call(_c.mr_status (*kernel)(void *) noexcept nogil, void *context, const void *base,
                             size_t size) noexcept nogil:
    """Returns ``kernel(context)``, or MR_FAULT if it reads a truncated part of the mapping ``[base, base + size)``."""
    return _c.mr_fault_call(kernel, context, base, size)
