"""System calls that Python does not expose, and atomic counters in memory that processes share."""
import errno
import os

from libc.errno cimport errno as last_error

from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.system cimport _c

cdef enum:
    WAIT_BEFORE = 1  # SYNC_FILE_RANGE_WAIT_BEFORE of linux/fs.h


def die_with_parent():
    """Asks Linux to send SIGKILL to this process when the thread that started it exits (prctl(2)).

    The caller must check afterwards that its parent is still alive, because the parent may have exited before the call.

    Raises:
        OSError: the system call failed.
    """
    if _c.prctl(_c.PR_SET_PDEATHSIG, 9, 0, 0, 0):
        raise OSError("cannot set PR_SET_PDEATHSIG")


def adopt_orphans():
    """Makes this process the parent of every descendant whose own parent exits (Linux, PR_SET_CHILD_SUBREAPER).

    Raises:
        OSError: the system call failed.
    """
    error = _c.mr_children_adopt()
    if error:
        raise OSError(error, "cannot set PR_SET_CHILD_SUBREAPER")


def end_children():
    """Kills and reaps all child processes, including orphans adopted meanwhile. Returns how many were reaped.

    Cost: one system call if there are none.
    """
    cdef int reaped
    with nogil:
        reaped = _c.mr_children_end()
    return reaped


def end_with_parent(int parent):
    """Makes this process kill its children and itself as soon as ``parent`` is no longer its parent.

    This works even if its threads are busy or it is stopped. It uses SIGCONT, which also keeps its usual meaning. The
    caller must check afterwards that its parent is still alive, because the parent may have exited before the call.

    Raises:
        OSError: the system call failed.
    """
    error = _c.mr_children_end_with(parent)
    if error:
        raise OSError(error, "cannot set PR_SET_PDEATHSIG")


def clone():
    """Forks a sibling: a copy of this process with the same parent. Returns its pid, or 0 in the new process.

    At-fork handlers do not run. The new process inherits neither the parent-death signal nor the adoption of orphans.

    Raises:
        OSError: the system call failed, or this process has several threads, whose locks the copy could not release.
    """
    if len(os.listdir("/proc/self/task")) != 1:
        raise OSError(errno.EBUSY, "cannot fork a process with several threads")
    pid = _c.mr_clone()
    if pid < 0:
        raise OSError(-pid, "cannot fork this process")
    return pid


def mark_process(bytes entry not None):
    """Overwrites an entry ``NAME=VALUE`` of the environment with which this process was started.

    Other processes can read the entry in ``/proc``. The new value must be as long as the old one, and the variable must
    not have been changed through ``os.environ``. Returns whether such an entry was found.

    Raises:
        ValueError: ``entry`` has no ``=``.
    """
    if b"=" not in entry:
        raise ValueError(f"an environment entry must have the form NAME=VALUE, got {entry!r}")
    return not _c.mr_clone_mark(entry)


def memfd_create(str name not None):
    """Creates an anonymous in-memory file and returns its descriptor, even if Python lacks ``os.memfd_create``.

    Raises:
        OSError: the system call failed.
    """
    cdef bytes encoded = name.encode()
    cdef int fd = _c.mr_memfd_create(encoded)
    if fd < 0:
        raise OSError(-fd, os.strerror(-fd))
    return fd


def pidfd_open(int pid):
    """Returns a descriptor that becomes readable when the process exits, or -1 on failure (as before Linux 5.3)."""
    return max(_c.mr_pidfd_open(pid), -1)


def signal_if(int pid, int number, is_the_one):
    """Sends a signal to a process, if ``is_the_one()`` confirms that its pid has not been reused.

    Does nothing if the process has exited. Where pidfds are available, the signal cannot reach another process that
    reuses the pid after the check.

    Raises:
        PermissionError: the process belongs to another user.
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
    """Starts writing the bytes ``[start, start + size)`` of a file to disk, without waiting for completion.

    A later fsync then has little left to do. The call gives no durability by itself, so errors are ignored (Linux,
    sync_file_range(2)).
    """
    with nogil:  # it may block while the disk's queue is full
        _c.sync_file_range(fd, start, size, _c.SYNC_FILE_RANGE_WRITE)


def allocate(int fd, long long start, long long size):
    """Allocates disk space for the bytes ``[start, start + size)`` of a file. Returns False if that is unsupported.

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
    """Waits for the writes that :func:`start_writeback` has started on a file.

    A later fsync then has little left to do. Unlike fsync, this does not commit the file system's journal, so it does
    not make other processes wait.
    """
    with nogil:
        _c.sync_file_range(fd, 0, 0, WAIT_BEFORE)


def file_status(file):
    """Returns the status of a file, including its creation time, which ``os.stat`` does not report.

    Args:
        file: a path as bytes (symbolic links are followed), or a file descriptor.

    Returns:
        ``(device, inode, creation time, size, mtime, ctime, mode, link count)``. The times are in nanoseconds, and the
        creation time is 0 if it is unknown.

    Raises:
        OSError: as for ``os.stat``.
    """
    cdef _c.mr_file_status status
    cdef const char *path = NULL
    cdef int fd = -1
    if isinstance(file, bytes):
        path = file
    else:
        fd = file
    with nogil:
        error = _c.mr_file_status_get(fd, path, &status)
    if error:
        raise OSError(error, os.strerror(error))
    return (
        status.device, status.inode, status.born_ns, status.size, status.written_ns, status.changed_ns, status.mode,
        status.links,
    )


def open_watches():
    """Returns a new non-blocking inotify(7) descriptor, or -1 if no more are available."""
    return _c.inotify_init1(_c.IN_CLOEXEC | _c.IN_NONBLOCK)


def add_watch(int fd, bytes path not None, unsigned int events):
    """Adds an inotify watch for a file or directory, and returns the watch descriptor that its events carry.

    Returns -1 on failure, which the caller must expect at any time.
    """
    return _c.inotify_add_watch(fd, path, events)


def remove_watch(int fd, int watch):
    """Removes an inotify watch. Errors are ignored, because deleting a file removes its watch automatically."""
    _c.inotify_rm_watch(fd, watch)


cdef int64_t *counter_of(uint8_t[::1] shared, size_t index) except NULL:
    """Returns a pointer to the int64 counter at ``index`` in a shared buffer, checking the bounds."""
    if index >= <size_t>shared.shape[0] // 8:
        raise IndexError(f"counter {index} is outside the shared buffer of {shared.shape[0]} bytes")
    return <int64_t *>&shared[0] + index


def atomic_add(uint8_t[::1] shared not None, size_t index, int64_t delta):
    """Adds to an int64 in shared memory, atomically for all processes, and returns the sum."""
    return _c.mr_shared_add(counter_of(shared, index), delta)


def atomic_add_below(uint8_t[::1] shared not None, size_t index, int64_t delta, int64_t limit):
    """Atomically adds ``delta`` to a counter in shared memory, unless the result would exceed ``limit``.

    Returns the new value, or -1 if nothing was added. The counter, ``delta`` and ``limit`` must not be negative.
    """
    if delta < 0 or limit < 0:
        raise ValueError(f"delta and limit must not be below 0, got {min(delta, limit)}")
    return _c.mr_shared_add_below(counter_of(shared, index), delta, limit)


def atomic_max(uint8_t[::1] shared not None, size_t index, int64_t value):
    """Atomically sets an int64 in shared memory to the maximum of itself and ``value``."""
    _c.mr_shared_max(counter_of(shared, index), value)
