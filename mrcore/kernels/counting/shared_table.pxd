from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.counting cimport _c


cdef extern from "<pthread.h>" nogil:
    ctypedef struct pthread_rwlock_t:
        pass
    int pthread_rwlock_init(pthread_rwlock_t *lock, const void *attributes)
    int pthread_rwlock_rdlock(pthread_rwlock_t *lock)
    int pthread_rwlock_wrlock(pthread_rwlock_t *lock)
    int pthread_rwlock_unlock(pthread_rwlock_t *lock)


cdef class SharedTable:
    cdef _c.mr_shared_table *table
    cdef pthread_rwlock_t *lock
    cdef Pages state, slots, keys, totals, arena, stream
    cdef list threads, thread_bytes
    cdef size_t thread_count, id_bytes
    cdef readonly size_t bytes_max, ids_max
    cdef public double expected_growth
    cdef size_t bytes_of(self, _c.mr_shared_amounts amounts) noexcept
    cdef int grow(self, _c.mr_shared_amounts missing) except -1
    cdef int rehash(self) except -1
    cdef int raise_limits(self, _c.mr_shared_amounts missing) except -1
