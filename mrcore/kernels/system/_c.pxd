# Cython declarations for csrc/system/. The kernels in this directory cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "system/mr_shared.h" nogil:
    int64_t mr_shared_add(int64_t *counter, int64_t delta)
    int64_t mr_shared_add_below(int64_t *counter, int64_t delta, int64_t limit)
    void mr_shared_max(int64_t *counter, int64_t value)

cdef extern from "fcntl.h" nogil:
    const unsigned int SYNC_FILE_RANGE_WRITE
    int fallocate(int fd, int mode, int64_t offset, int64_t size)
    int sync_file_range(int fd, int64_t offset, int64_t size, unsigned int flags)

cdef extern from "sys/prctl.h" nogil:
    const int PR_SET_PDEATHSIG
    int prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d)

cdef extern from "sys/inotify.h" nogil:
    const int IN_CLOEXEC
    const int IN_NONBLOCK
    int inotify_init1(int flags)
    int inotify_add_watch(int fd, const char *path, uint32_t events)
    int inotify_rm_watch(int fd, int watch)

cdef extern from "system/mr_file_status.h" nogil:
    ctypedef struct mr_file_status:
        uint64_t device
        uint64_t inode
        int64_t born_ns
        int64_t size
        int64_t written_ns
        int64_t changed_ns
        uint32_t mode
        uint32_t links
    int mr_file_status_get(int fd, const char *path, mr_file_status *status)

cdef extern from "system/mr_children.h" nogil:
    int mr_children_adopt()
    int mr_children_end()
    int mr_children_end_with(int parent)

cdef extern from "system/mr_descriptors.h" nogil:
    int mr_memfd_create(const char *name)
    int mr_pidfd_open(int pid)
    int mr_pidfd_send_signal(int fd, int number)

cdef extern from "system/mr_clone.h" nogil:
    int mr_clone()
    int mr_clone_mark(const char *entry)
