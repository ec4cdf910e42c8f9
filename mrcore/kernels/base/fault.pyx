"""The guard around mapped text, one for all kernels of a process (``csrc/base/mr_fault.h``).

Other kernels call :func:`guard_call`. They do not link ``mr_fault.c`` themselves, because two copies of it would each
treat the other's SIGBUS as foreign.
"""
from mrcore.kernels.base cimport _c


class TruncatedError(Exception):
    """Mapped text disappeared while it was read, because its file was truncated. What was fed is invalid."""


cdef int guard_install() except -1:
    """Installs the handler that :func:`guard_call` needs.

    Raises:
        OSError: the system refused the handler.
    """
    cdef int error = _c.mr_fault_install()
    if error:
        raise OSError(error, "cannot handle SIGBUS")
    return 0


cdef _c.mr_status guard_call(_c.mr_status (*kernel)(void *) noexcept nogil, void *context, const void *base,
                             size_t size) noexcept nogil:
    """Returns what the kernel returns, or MR_FAULT if mapped text in ``[base, base + size)`` was gone."""
    return _c.mr_fault_call(kernel, context, base, size)
