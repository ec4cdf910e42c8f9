# cython: language_level=3
"""Groups: reads sorted blocks of value records, and gives the values of one key after the other.

A group may be larger than memory. So its values are decoded one at a time, and only one block is held. They can
therefore be read only once and in their order; :class:`Values` raises an error that says so on a second attempt.
Values that the user does not read are skipped.
"""

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport ValueCodec, value_end
from mrcore.kernels.shuffle._c cimport mr_record_decode_bytes


BUSY = "the values of a group were asked for while one of them was being loaded, by that one or in another thread"


class ValuesReadError(RuntimeError):
    """The values of a group were read a second time, or after their group had ended."""


cdef class Groups:
    """Walks over groups.

    Args:
        blocks: an iterable of blocks of value records (``csrc/shuffle/mr_record.h``), ascending by key. A block need
        only
            stay valid until the next one is taken.

    Every step may raise what ``blocks`` raises, and :class:`mrcore.errors.CorruptionError`.
    """

    def __init__(self, blocks):
        self.blocks = iter(blocks)
        self.key = Scratch()

    cdef bint step(self) except -1:
        """Moves on to the next record, whose key is then ``next_key``. Returns False at the end."""
        cdef const uint8_t[::1] block
        cdef const uint8_t *after
        cdef size_t size = 0
        while self.at == self.end:
            self.view = None  # from now on the producer may use its memory again
            item = next(self.blocks, None)
            if item is None:
                self.over = True
                return False
            if len(item):
                block = item
                self.view = block
                self.at = &block[0]
                self.end = self.at + block.shape[0]
        after = mr_record_decode_bytes(self.at, self.end, &self.next_key, &self.next_size, &self.value, &size)
        if after == NULL:
            raise CorruptionError(f"a record at {self.end - self.at} bytes before its block's end does not parse")
        self.last = self.value + size
        self.at = after
        self.records += 1
        return True

    cdef bint next_group(self) except -1:
        """Moves on to the next group, whose key's bytes are then in ``key``. Returns False after the last."""
        cdef const uint8_t *end
        if self.busy:  # another thread reads a value
            raise ValuesReadError(BUSY)
        while self.count and not self.ahead and not self.over:
            self.value = self.last
            self.next_value(&end)
        self.turn += 1
        if self.over or not self.ahead and not self.step():
            return False
        self.ahead = False
        self.key.used = 0
        self.key.put(self.next_key, self.next_size)
        self.count += 1
        return True

    cdef const uint8_t *next_value(self, const uint8_t **end) except? NULL:
        """Returns the group's next value, which ends before ``end[0]``; NULL after the last."""
        cdef const uint8_t *start
        while not self.ahead and not self.over:
            if self.value < self.last:
                start = self.value
                self.value = value_end(start, self.last)
                if self.value == NULL:
                    self.over = True
                    raise CorruptionError("a value does not parse")
                end[0] = self.value
                return start
            if self.step() and (self.next_size != self.key.used or
                                not _c.mr_bytes_same(self.next_key, self.key.bytes, self.next_size)):
                self.ahead = True
        return NULL


cdef class Values:
    """The values of one group, in their order. They can be iterated once."""

    def __iter__(self):
        if self.ended:
            raise ValuesReadError("the values of a group were read twice: they are a one-pass iterator: "
                                  "to read them again, keep list(values)")
        cdef ValuesIterator iterator = ValuesIterator.__new__(ValuesIterator)
        iterator.values = self
        return iterator

    def __next__(self):
        if not self.take():
            raise StopIteration
        value, self.current = self.current, None
        return value

    cdef bint take(self) except -1:
        """Decodes the next value into ``current``. Returns False after the last."""
        cdef const uint8_t *end
        cdef const uint8_t *at
        if self.ended:
            return False
        if self.groups is None:  # ``current`` is the only value
            self.ended = True
            return True
        if self.groups.turn != self.group:
            raise ValuesReadError("the values of a group were read after it had ended: keep list(values)")
        if self.groups.busy:
            raise ValuesReadError(BUSY)
        self.groups.busy = True
        try:
            at = self.groups.next_value(&end)
            if at != NULL:
                self.current = self.codec.decode(&at, end)
                return True
        finally:
            self.groups.busy = False
        self.ended = True
        return False

    def __reduce__(self):
        raise ValuesReadError("the values of a group cannot be kept as they are: keep list(values)")


cdef class ValuesIterator:
    """An iteration over the values.

    After its end, ``iter()`` of it still works, as ``heapq.nlargest()`` and ``chain()`` need.
    """

    def __iter__(self):
        return self

    def __next__(self):
        if self.values is None or not self.values.take():  # None: it was not made by Values.__iter__
            raise StopIteration
        value, self.values.current = self.values.current, None
        return value

    def __reduce__(self):
        return self.values.__reduce__()


cdef Values values_of(Groups groups, ValueCodec codec):
    """Returns the values of the group at which ``groups`` is now."""
    cdef Values values = Values.__new__(Values)
    values.groups, values.codec, values.group = groups, codec, groups.turn
    return values


cdef Values single_value(object value):
    """Returns a group of one value."""
    cdef Values values = Values.__new__(Values)
    values.current = value
    return values


def read_groups(blocks, loads=None):
    """Yields ``(key bytes, [value, ...])`` for every group: for tests and small data."""
    cdef Groups groups = Groups(blocks)
    cdef ValueCodec codec = ValueCodec(None, loads)
    while groups.next_group():
        yield (<const char *>groups.key.bytes)[:groups.key.used], list(values_of(groups, codec))


def read_stored(blocks):
    """Yields ``(key bytes, values)`` for every group, whose values are encoded and stand one after the other."""
    cdef Groups groups = Groups(blocks)
    cdef Scratch values = Scratch()
    cdef const uint8_t *at
    cdef const uint8_t *end
    while groups.next_group():
        values.used = 0
        at = groups.next_value(&end)
        while at != NULL:
            values.put(at, end - at)
            at = groups.next_value(&end)
        yield (<const char *>groups.key.bytes)[:groups.key.used], (<const char *>values.bytes)[:values.used]
