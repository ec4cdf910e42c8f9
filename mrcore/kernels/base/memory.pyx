"""The memory that kernels work in: pages, which are kept and reused from task to task, and byte buffers that grow.

Touching a new page costs far more than using it: the page fault and the zeroing take several microseconds under a
hypervisor. So a :class:`Pages` never shrinks by itself; its owner clears and reuses it.

What expressions make of a batch grows with its text. Their caller limits that with :data:`ROOM`.
"""
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.string cimport memcpy

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport uint8_t, uint32_t

import sys
from contextvars import ContextVar

from mrcore.errors import BudgetError

BATCH_ROOM = 4 << 20  # bytes for several rows, and the least for one
ROOM = ContextVar("room", default=sys.maxsize)  # bytes for the text, the matches or the words of a batch
TASK_MEMORY = ContextVar("task_memory", default=sys.maxsize)  # of the task, or the stream's worker, in this thread

cdef enum:
    HUGE_PAGE = 2 << 20  # on x86-64, and on arm64 with 4 KiB pages

# The system's limit for data applies to the whole process, so these counts are for the whole process, too.
cdef size_t mapped = 0  # bytes of all Pages
cdef size_t others_max = 0  # bytes that everything else may have; 0: this module sets no limit


class NoRoom(BudgetError):
    """A batch needs more than :data:`ROOM`. Fewer rows may fit."""


def check_room(size):
    """Returns :data:`ROOM`, or raises :class:`NoRoom` if ``size`` is more."""
    room = ROOM.get()
    if size > room:
        raise NoRoom(f"{size:,} bytes or more")
    return room


def mapped_bytes():
    """Returns the total size of all :class:`Pages` of this process, in bytes."""
    return mapped


def limit_others(size_t size):
    """Limits how many bytes of data everything in this process except :class:`Pages` may map.

    The system's limit (RLIMIT_DATA) counts both, so each mapping adjusts it from now on. After a call with 0 it stays
    as it is, and the caller may set it.
    """
    global others_max
    others_max = size
    follow()


def others_limit():
    """Returns the last argument of :func:`limit_others`."""
    return others_max


cdef void follow() noexcept:
    cdef _c.rlimit limits
    if others_max and not _c.getrlimit(_c.RLIMIT_DATA, &limits):
        limits.rlim_cur = min(<unsigned long>(others_max + mapped), limits.rlim_max)
        _c.setrlimit(_c.RLIMIT_DATA, &limits)


cdef void count(size_t more, size_t fewer) noexcept:
    global mapped
    mapped = mapped + more - fewer
    follow()


cdef class Pages:
    """A private mapping of zeroed pages, of at least ``size`` bytes. It is freed with the object."""

    def __cinit__(self, size_t size=0):
        self.address = NULL
        self.size = 0
        if size:
            self.reserve(size)

    def __dealloc__(self):
        if self.address != NULL:
            _c.munmap(self.address, self.size)
            count(0, self.size)

    cdef void reserve(self, size_t size) except *:
        """Makes room for ``size`` bytes. The contents are lost if the room has to grow."""
        if size <= self.size:
            return
        size = (size + 4095) // 4096 * 4096
        if self.address != NULL:
            _c.munmap(self.address, self.size)
            count(0, self.size)
            self.address = NULL
            self.size = 0
        count(size, 0)
        cdef void *address = _c.mmap(NULL, size, _c.PROT_READ | _c.PROT_WRITE, _c.MAP_PRIVATE | _c.MAP_ANONYMOUS, -1, 0)
        if address == _c.MAP_FAILED:
            count(0, size)
            raise MemoryError(f"cannot map {size} bytes of memory")
        if size >= HUGE_PAGE:  # this is only advice, and does nothing where huge pages are off
            _c.madvise(address, size, _c.MADV_HUGEPAGE)
        self.address = address
        self.size = size

    cdef void release(self) noexcept:
        """Gives the memory back to the system. The pages are zero when they are used again."""
        if self.address != NULL:
            _c.madvise(self.address, self.size, _c.MADV_DONTNEED)


cdef class Scratch:
    """A buffer that grows while something is encoded into it. It never shrinks, and is freed with the object."""

    def __dealloc__(self):
        PyMem_Free(self.bytes)

    cdef int reserve(self, size_t more) except -1:
        """Makes room for ``more`` bytes."""
        cdef size_t room
        cdef uint8_t *larger
        if self.bytes != NULL and self.room - self.used >= more:  # memcpy needs an address even for 0 bytes
            return 0
        room = max(self.used + more, 2 * self.room, <size_t>256)
        larger = <uint8_t *>PyMem_Realloc(self.bytes, room)
        if larger == NULL:
            raise MemoryError(f"{room} bytes for one record")
        self.bytes = larger
        self.room = room
        return 0

    cdef int put(self, const uint8_t *data, size_t size) except -1:
        self.reserve(size)
        if size:  # data may have no address if size is 0
            memcpy(self.bytes + self.used, data, size)
        self.used += size
        return 0


cdef bytearray numbers_of(numbers):
    """Returns an array of numbers of 32 bits, for C."""
    cdef bytearray made = bytearray((len(numbers) + 1) * sizeof(uint32_t))
    cdef uint32_t *at = <uint32_t *><uint8_t *>made
    for index, number in enumerate(numbers):
        at[index] = number
    return made
