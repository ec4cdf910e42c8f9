"""Operating system calls that Python lacks, and counters that processes share."""
import errno
import os

from libc.errno cimport errno as last_error

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.system cimport _c

cdef enum:
    WAIT_BEFORE = 1  # SYNC_FILE_RANGE_WAIT_BEFORE of linux/fs.h


def die_with_parent():
    """Makes the system send SIGKILL to this process when the thread that started it ends (Linux, prctl(2)).

    The caller must check its parent once more afterwards, because the parent may have ended before the call.

    Raises:
        OSError: the system refused.
    """
    if _c.prctl(_c.PR_SET_PDEATHSIG, 9, 0, 0, 0):
        raise OSError("cannot set PR_SET_PDEATHSIG")


def adopt_orphans():
    """Makes this process the parent of every descendant whose own parent ends (Linux, PR_SET_CHILD_SUBREAPER).

    Raises:
        OSError: the system refused.
    """
    error = _c.mr_children_adopt()
    if error:
        raise OSError(error, "cannot set PR_SET_CHILD_SUBREAPER")


def end_children():
    """Kills all children, and the descendants that are adopted when these end, until none is left. Returns how many.

    Cost: one system call if there are none.
    """
    cdef int reaped
    with nogil:
        reaped = _c.mr_children_end()
    return reaped


def end_with_parent(int parent):
    """From now on this process kills its children and itself as soon as ``parent`` is no longer its parent.

    It does so even if its threads are busy or it is stopped. It uses SIGCONT for this, which otherwise keeps its
    meaning. The caller must check its parent once more afterwards, because the parent may have ended before the call.

    Raises:
        OSError: the system refused.
    """
    error = _c.mr_children_end_with(parent)
    if error:
        raise OSError(error, "cannot set PR_SET_PDEATHSIG")


def clone():
    """Makes a second process like this one, with the same parent. Returns its process id, and in that process 0.

    Functions that are registered to run at a fork do not run. The new process does not end with its parent, and adopts
    nobody, before it asks for that itself.

    Raises:
        OSError: the system refused, or this process has several threads, whose locks the new one could not release.
    """
    if len(os.listdir("/proc/self/task")) != 1:
        raise OSError(errno.EBUSY, "cannot fork a process with several threads")
    made = _c.mr_clone()
    if made < 0:
        raise OSError(-made, "cannot fork this process")
    return made


def mark_process(bytes entry not None):
    """Overwrites an entry ``NAME=VALUE`` of the environment with which this process was started.

    Other processes see it in ``/proc``. The new value is as long as the old one, and Python's ``os.environ`` must not
    have changed the variable before. Returns whether there is such an entry.

    Raises:
        ValueError: ``entry`` has no ``=``.
    """
    if b"=" not in entry:
        raise ValueError(f"not an entry of an environment: {entry!r}")
    return not _c.mr_clone_mark(entry)


def memfd_create(str name not None):
    """Returns the descriptor of an empty file in memory, as ``os.memfd_create`` does on a Python that has it.

    Raises:
        OSError: the system refused.
    """
    cdef bytes encoded = name.encode()
    cdef int fd = _c.mr_memfd_create(encoded)
    if fd < 0:
        raise OSError(-fd, os.strerror(-fd))
    return fd


def pidfd_open(int pid):
    """Returns a descriptor that is readable once the process has ended; -1 if the system gives none, as before Linux
    5.3.
    """
    return max(_c.mr_pidfd_open(pid), -1)


def signal_if(int pid, int number, is_the_one):
    """Sends a signal to a process if ``is_the_one()`` says that the id has not gone to another; nothing if it has
    ended.

    Where the system has pidfds, the id cannot go to another process between that answer and the signal.

    Raises:
        PermissionError: the process is another user's.
    """
    cdef int fd = _c.mr_pidfd_open(pid)
    try:
        if pid <= 0 or fd == -errno.ESRCH or not is_the_one():
            return
        if fd < 0 or _c.mr_pidfd_send_signal(fd, number) not in (0, -errno.ESRCH):
            os.kill(pid, number)
    except ProcessLookupError:
        pass
    finally:
        if fd >= 0:
            os.close(fd)


def start_writeback(int fd, long long start, long long size):
    """Makes the system start to write the bytes ``[start, start + size)`` of a file to disk, without waiting for it.

    A later fsync then has little left to do. The call guarantees nothing by itself, so it is no error if a file
    system refuses it (Linux, sync_file_range(2)).
    """
    with nogil:  # it may wait until the disk takes more
        _c.sync_file_range(fd, start, size, _c.SYNC_FILE_RANGE_WRITE)


def allocate(int fd, long long start, long long size):
    """Allocates the blocks of the bytes ``[start, start + size)`` of a file; returns False if its file system cannot.

    Unlike ``os.posix_fallocate``, it never writes zeros instead, which could overwrite what another process writes.

    Raises:
        OSError: no space is left, or the file would be too large.
    """
    cdef int code = 0
    with nogil:
        if _c.fallocate(fd, 0, start, size):
            code = last_error
    if code in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
        raise OSError(code, os.strerror(code))
    return code == 0


def finish_writeback(int fd):
    """Waits until the bytes of a file that were sent to the disk are there.

    As with :func:`start_writeback`, a later fsync has little left to do. Until then, the file system's journal has not
    been written, so nobody else has to wait for that.
    """
    with nogil:
        _c.sync_file_range(fd, 0, 0, WAIT_BEFORE)


def file_status(file):
    """Returns what the system knows of a file, its time of birth included, which ``os.stat`` does not tell.

    Args:
        file: a path as bytes, whose links are followed, or an open file's descriptor.

    Returns:
        Device, inode, nanoseconds of its birth (0: unknown), size, nanoseconds of the last write and of the last change
        of anything, mode, and number of names.

    Raises:
        OSError: as of ``os.stat``.
    """
    cdef _c.mr_file_status found
    cdef const char *path = NULL
    cdef int fd = -1
    if isinstance(file, bytes):
        path = file
    else:
        fd = file
    with nogil:
        error = _c.mr_file_status_get(fd, path, &found)
    if error:
        raise OSError(error, os.strerror(error))
    return (
        found.device, found.inode, found.born_ns, found.size, found.written_ns, found.changed_ns, found.mode,
        found.links,
    )


def open_watches():
    """Returns a descriptor that can be read when something happens to watched files (Linux, inotify(7)); -1: none left.
    """
    return _c.inotify_init1(_c.IN_CLOEXEC | _c.IN_NONBLOCK)


def add_watch(int fd, bytes path not None, unsigned int events):
    """Watches a file or folder. Returns the number that its events bear; -1 if the system refused, as it may at any
    time.
    """
    return _c.inotify_add_watch(fd, path, events)


def remove_watch(int fd, int watch):
    """Ends a watch. One whose file is gone has ended by itself."""
    _c.inotify_rm_watch(fd, watch)


cdef int64_t *counter_of(uint8_t[::1] shared, size_t index) except NULL:
    if index >= <size_t>shared.shape[0] // 8:
        raise IndexError(f"counter {index} of {shared.shape[0]} bytes")
    return <int64_t *>&shared[0] + index


def atomic_add(uint8_t[::1] shared not None, size_t index, int64_t delta):
    """Adds to an int64 in shared memory, atomically for all processes, and returns the sum."""
    return _c.mr_shared_add(counter_of(shared, index), delta)


def atomic_add_below(uint8_t[::1] shared not None, size_t index, int64_t delta, int64_t limit):
    """Adds ``delta`` to a sum in shared memory unless it would exceed ``limit``.

    Returns the sum, or -1 if it would. None of the three may be negative.
    """
    if delta < 0 or limit < 0:
        raise ValueError(f"below 0: {min(delta, limit)}")
    return _c.mr_shared_add_below(counter_of(shared, index), delta, limit)


def atomic_max(uint8_t[::1] shared not None, size_t index, int64_t value):
    """Raises an int64 in shared memory to ``value`` if it is below."""
    _c.mr_shared_max(counter_of(shared, index), value)
