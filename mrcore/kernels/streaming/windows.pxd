from mrcore.kernels.base._c cimport int64_t, uint32_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.streaming.seen cimport SeenIds
from mrcore.kernels.values.columns cimport Columns


cdef class Clock:
    # `made` owns the storage of computed and copied columns. `results` points into it and into the input batch.
    cdef Columns made, results
    cdef tuple types
    cdef list all
    cdef uint32_t time
    cdef _c.mr_clock clock
    # The selection vector: the indices of the rows that pass.
    cdef Pages taken
    cdef const int64_t[::1] horizons
    cdef readonly SeenIds seen
    cdef public size_t left_out
    cdef public int64_t latest
    cdef public bint tracks_latest
