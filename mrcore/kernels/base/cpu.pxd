from mrcore.kernels.base cimport _c

cdef const _c.mr_dispatch *dispatch() noexcept
