from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport Groups


cdef struct entry:
    size_t at        # the value's offset in `text`
    size_t size
    size_t key       # the offset of its sort key in `text`
    size_t key_size
    uint64_t turn    # the value's position in its group, which breaks ties


cdef class BestRows(Folder):
    cdef size_t limit, count
    cdef Scratch text, heap
    cdef bint is_before(self, const entry *a, const entry *b) noexcept
    cdef void sift_down(self, size_t place, size_t count) noexcept
    cdef int add(self, size_t index, const uint8_t *start, const uint8_t *end, const uint8_t *key, size_t key_size,
                 uint64_t position) except -1
    cdef int compact_values(self) except -1
    cdef int gather(self, Groups groups) except -1
