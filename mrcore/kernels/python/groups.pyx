# cython: language_level=3
"""Iterates over the groups in sorted blocks of records, and over the values of each group.

A group may be larger than memory, so its values are decoded one at a time, and a function can read them only once.
Values that the user does not read are skipped.

Each function that receives a group reads it from the first value. To allow this replay, the group's records are copied
before their block is released, up to a memory limit. A group within one block is copied only if a second function
actually reads it.
"""
cimport cython

import gc

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python._objects cimport append
from mrcore.kernels.python.codec cimport INT_TAG, STATE_TAG, ValueCodec, value_end
from mrcore.kernels.shuffle._c cimport (
    mr_int64_add, mr_record_decode_bytes, mr_unzigzag, mr_varint_get, mr_varint_put, mr_zigzag,
)


BUSY = "the values of a group were asked for while one of them was being loaded, by that one or in another thread"
NO_VALUE = object()

cdef enum:
    COPY_OVERHEAD = 64  # bytes charged per copy of records, in addition to its data
    MEMBERS_MAX = 1000  # limit on the objects that contains() searches in one element


class ValuesReadError(RuntimeError):
    """The values of a group were read a second time, or after their group had ended."""


@cython.final
cdef class Groups:
    """A cursor over the groups of equal keys in sorted records.

    Args:
        blocks: an iterable of blocks of value records (``csrc/shuffle/mr_record.h``), ascending by key. A block need
            only stay valid until the next is requested.
        counted_ones: whether ``State((n,))`` stands for n values equal to 1. This run-length encoding lets a map task
            count the pairs of ``yield word, 1`` in its hash table, regardless of the reduce function.

    Advancing may raise :class:`mrcore.errors.CorruptionError`, or any exception from ``blocks``.
    """

    def __init__(self, blocks, bint counted_ones=False):
        self.blocks = iter(blocks)
        self.has_counted_ones = counted_ones
        self.key = Scratch()

    cdef int hold(self) except -1:
        """Copies the group's newly read records, so that another user function can read the group again.

        If the copies would exceed the memory limit, all of them are discarded.
        """
        if self.unheld == NULL or self.unheld == self.at:
            return 0
        self.held_bytes += self.at - self.unheld + COPY_OVERHEAD
        if self.held_bytes > self.held_bytes_max:
            self.held = None
            self.unheld = NULL
            return 0
        if self.held is None:
            self.held = []
        self.held.append((<const char *>self.unheld)[:self.at - self.unheld])
        self.unheld = self.at
        return 0

    def held_blocks(self):
        """Yields the current group's records from the start, including any that are read in the meantime."""
        cdef Py_ssize_t index = 0
        while True:
            self.hold()
            if self.held is None:
                raise ValuesReadError(
                    f"the values of a group were read by two functions, and the first read more than the "
                    f"{self.held_bytes_max:,} bytes that the task can hold: raise --memory, or make them a list before "
                    "the first reads them"
                )
            yield self.held[index]
            index += 1

    cdef bint step(self) except -1:
        """Advances to the next record, and sets ``next_key`` to its key. Returns False at the end of the input."""
        cdef const uint8_t[::1] block
        cdef const uint8_t *after
        cdef size_t size = 0
        while self.at == self.end:
            self.hold()
            self.view = None  # the producer may now reuse the block's memory
            item = next(self.blocks, None)
            if item is None:
                self.over = True
                return False
            if len(item):
                block = item
                self.view = block
                self.at = &block[0]
                self.end = self.at + block.shape[0]
                if self.unheld != NULL:
                    self.unheld = self.at
        self.record = self.at
        after = mr_record_decode_bytes(self.at, self.end, &self.next_key, &self.next_size, &self.value, &size)
        if after == NULL:
            raise CorruptionError(
                f"corrupt block: the record that starts {self.end - self.at} bytes before the end does not parse"
            )
        self.last = self.value + size
        self.at = after
        self.records += 1
        return True

    cdef bint next_group(self) except -1:
        """Advances to the next group, and copies its encoded key to ``key``. Returns False after the last group."""
        if self.busy:  # another thread reads a value
            raise ValuesReadError(BUSY)
        self.unheld = NULL
        self.held = None
        self.held_bytes = 0
        self.taken = 0
        self.repeats = 0
        # Skip the unread values of the current group.
        while self.count and not self.ahead and not self.over:
            self.value = self.last
            self.has_value()
        self.turn += 1
        if self.over or not self.ahead and not self.step():
            return False
        self.ahead = False
        self.key.used = 0
        append(self.key, self.next_key, self.next_size)
        self.count += 1
        if self.held_bytes_max:
            self.unheld = self.record
        return True

    cdef const uint8_t *next_value(self, const uint8_t **end) except? NULL:
        """Returns the start of the group's next encoded value and sets ``end``, or returns NULL after the last."""
        cdef const uint8_t *start
        if not self.repeats:
            if not self.has_value():
                return NULL
            start = self.value
            if start[0] != STATE_TAG or not self.has_counted_ones:
                self.value = value_end(start, self.last)
                if self.value == NULL:
                    self.over = True
                    raise CorruptionError("corrupt shuffle data: an encoded value does not parse")
                end[0] = self.value
                return start
            self.repeat(1, self.take_ones())
        self.repeats -= 1
        end[0] = self.repeated_end
        return self.repeated

    cdef inline bint has_value(self) except -1:
        """Returns whether the group has another value, and advances ``value`` to it, across records if needed."""
        while not self.ahead and not self.over:
            if self.value < self.last:
                return True
            if self.step() and (self.next_size != self.key.used or
                                not _c.mr_bytes_same(self.next_key, self.key.bytes, self.next_size)):
                self.ahead = True
        return False

    cdef int64_t take_ones(self) except -1:
        """Consumes the encoded run of 1s at ``value``, and returns its length."""
        cdef uint64_t zigzag = 0
        cdef const uint8_t *after = NULL
        if self.last - self.value > 3 and self.value[1] == 1 and self.value[2] == INT_TAG:
            after = mr_varint_get(self.value + 3, self.last, &zigzag)
        if after == NULL or mr_unzigzag(zigzag) < 1:
            self.over = True
            raise CorruptionError("corrupt shuffle data: the repeat count of a value does not parse")
        self.value = after
        return mr_unzigzag(zigzag)

    cdef void repeat(self, int64_t number, int64_t times) noexcept:
        """Makes the next ``times`` calls of ``next_value()`` return the encoding of ``number``."""
        self.repeated[0] = INT_TAG
        self.repeated_end = mr_varint_put(&self.repeated[1], mr_zigzag(number))
        self.repeats = times

    cdef bint add_ints(self, int64_t *total) except -1:
        """Sums the leading ints of an unread group into ``total``. Returns whether that consumed the whole group.

        At another type or an int64 overflow, the partial sum replaces the consumed ints as the group's first value. A
        function that adds from left to right then continues as if it had added them itself, so floats round the same
        way.
        """
        cdef const uint8_t *start
        cdef uint64_t zigzag = 0
        cdef int64_t number = 0
        cdef int64_t new_total = 0
        cdef bint has_ints = False
        if self.repeats:  # an earlier call has already left a partial sum
            return False
        total[0] = 0
        while self.has_value():
            start = self.value
            if start[0] == INT_TAG:
                self.value = mr_varint_get(start + 1, self.last, &zigzag)
                number = mr_unzigzag(zigzag)
            elif start[0] == STATE_TAG and self.has_counted_ones:
                number = self.take_ones()
            if self.value == start or self.value == NULL or not mr_int64_add(total[0], number, &new_total):
                self.value = start
                if has_ints:
                    self.repeat(total[0], 1)
                return False
            total[0] = new_total
            has_ints = True
        return has_ints


@cython.freelist(4)
cdef class Values:
    """An iterator over the values of one group, with a separate read position for each function that receives it.

    This object holds the position of the first function that reads it; other functions get copies. An iterator that a
    function wraps around it, such as ``chain([first], values)``, continues from that function's position.
    """

    def __iter__(self):
        cdef Values values = self.of_caller()
        if values.ended:
            raise ValuesReadError("the values of a group were read twice: they are a one-pass iterator: "
                                  "to read them again, keep list(values); if a loop may find no values left, "
                                  "begin with values = iter(values)")
        cdef ValuesIterator iterator = ValuesIterator.__new__(ValuesIterator)
        iterator.values = values
        return iterator

    def __next__(self):
        cdef Values values = self.of_caller()
        value = values.take()
        if value is NO_VALUE:
            raise StopIteration
        values.was_advanced = True
        return value

    def passed_on(self):
        """Returns the iterable to flatten when a function returns the group itself.

        Values consumed by ``next(values)`` stay consumed. If the function only looped over them, they are replayed.
        """
        cdef Values values = self.of_caller()
        if not values.has_loop or values.was_advanced:
            return self
        return iter(self.restarted())

    cdef inline Values of_caller(self):
        """Returns the read position of the latest user function call that received this group."""
        if self.calls is None or self.call == self.calls.numbers[self.calls.level]:
            return self
        return self.find_position()

    cdef Values find_position(self):
        """Returns the read position of the latest call that received this group, creating it on the first read."""
        cdef Calls calls = self.calls
        cdef Values values
        cdef size_t level = calls.level
        # Walk back from the running function to a call that already has a position, or has the group in its argument.
        while True:
            if self.call == calls.numbers[level]:
                return self
            if self.copies is not None and level in self.copies:
                values = self.copies[level]
                if values.call == calls.numbers[level]:
                    return values
            if level == 0 or contains(calls.arguments[level], self):
                break
            level -= 1
        # The first reader uses this object. Later readers start again from the first value.
        values = self
        if self.call:
            if self.copies is None:
                self.copies = {}
            for values in (self, *self.copies.values()):
                if values.was_advanced and values.level < level and values.call == calls.numbers[values.level]:
                    raise ValuesReadError(
                        "the values of a group were passed on after next(values): to pass on the rest, pass "
                        "iter(values); to pass on all, look at the first with next(iter(values))"
                    )
            values = self.restarted()
            self.copies[level] = values
        values.call = calls.numbers[level]
        values.level = level
        return values

    cdef Values restarted(self):
        """Returns a new iterator over the same group, positioned before its first value."""
        if self.groups is None and type(self.source) is not tuple:
            raise ValuesReadError("the values of a group were read by two functions: with grouping_fields or verify, "
                                  "they are a one-pass iterator: pass on list(values)")
        cdef Values values = values_from(self.source, self.on_second_loop)
        values.groups = self.groups
        values.codec = self.codec
        values.group = self.group
        return values

    cdef inline object take(self):
        """Decodes and returns the next value, or NO_VALUE after the last."""
        cdef const uint8_t *end
        cdef const uint8_t *start
        if self.ended:
            return NO_VALUE
        if self.groups is None:
            value = self.take_from_source()
            self.ended = value is NO_VALUE
            return value
        if self.groups.turn != self.group:
            raise ValuesReadError("the values of a group were read after it had ended: keep list(values)")
        if self.groups.busy:
            raise ValuesReadError(BUSY)
        self.groups.busy = True
        try:
            if self.index < self.groups.taken:
                start = self.replayed(&end)
            else:
                start = self.groups.next_value(&end)
                if start == NULL:
                    self.ended = True
                    return NO_VALUE
                self.groups.taken += 1
            self.index += 1
            return self.codec.decode(&start, end)
        finally:
            self.groups.busy = False

    cdef object take_from_source(self):
        """Returns the next value of the ``source`` tuple or iterator, or NO_VALUE after the last."""
        if type(self.source) is not tuple:
            return next(self.source, NO_VALUE)
        self.index += 1
        return (<tuple>self.source)[self.index - 1] if self.index <= len(<tuple>self.source) else NO_VALUE

    cdef const uint8_t *replayed(self, const uint8_t **end) except NULL:
        """Returns the encoded value at ``index`` from the copied records, after another function has consumed it."""
        cdef const uint8_t *start = NULL
        cdef Groups replay = self.replay
        self.replay = None  # stays None on an error, so that the next read fails the same way
        if replay is None:
            replay = Groups(self.groups.held_blocks(), self.groups.has_counted_ones)
            replay.next_group()
        while replay.taken <= self.index:
            start = replay.next_value(end)
            replay.taken += 1
        self.replay = replay
        return start

    def __reduce__(self):
        raise ValuesReadError("the values of a group cannot be kept as they are: keep list(values)")


@cython.freelist(4)
cdef class ValuesIterator:
    """The iterator of one loop over a group's values. All loops of a function, also nested ones, share one position.

    Calling ``iter()`` on it still works after it is exhausted, which ``heapq.nlargest()`` and ``chain()`` require.
    """

    def __iter__(self):
        return self

    def __next__(self):
        if self.values is None:  # not created by Values.__iter__
            raise StopIteration
        if not self.has_begun:
            if self.values.has_loop and self.values.on_second_loop is not None:
                self.values.on_second_loop()
            self.has_begun = True
            self.values.has_loop = True
        value = self.values.take()
        if value is NO_VALUE:
            raise StopIteration
        return value

    def __reduce__(self):
        return self.values.__reduce__()


cdef bint contains(object element, Values values) except -1:
    """Returns whether ``values`` is reachable from ``element`` through tuples, lists, dicts or plain objects.

    Other iterables are not searched, because an iterator wrapped around the values shares its creator's position.
    """
    if element is values or (type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[1] is values):
        return True
    cdef list members = [element]
    for member in members:  # breadth-first: the list grows during the loop
        if member is values:
            return True
        if isinstance(member, (tuple, list, dict)):
            should_expand = len(members) + len(member) <= MEMBERS_MAX
        else:
            should_expand = len(members) < MEMBERS_MAX and not (callable(member) or hasattr(type(member), "__iter__"))
        if should_expand:
            members.extend(gc.get_referents(member))
    return False


cdef Values values_of(Groups groups, ValueCodec codec):
    """Returns an iterator over the values of the current group."""
    cdef Values values = Values.__new__(Values)
    values.groups = groups
    values.codec = codec
    values.group = groups.turn
    return values


cpdef Values values_from(object source, object on_second_loop=None):
    """Returns a ``Values`` object that reads from a tuple or an iterator.

    ``on_second_loop`` is called when a loop over the values continues where an earlier loop stopped.
    """
    cdef Values values = Values.__new__(Values)
    values.source = source
    values.on_second_loop = on_second_loop
    return values


def read_groups(blocks, loads=None, bint counted_ones=False):
    """Yields ``(key bytes, [value, ...])`` for every group: for tests and small data."""
    cdef Groups groups = Groups(blocks, counted_ones)
    cdef ValueCodec codec = ValueCodec(None, loads)
    while groups.next_group():
        yield (<const char *>groups.key.bytes)[:groups.key.used], list(values_of(groups, codec))


def read_stored(blocks):
    """Yields ``(key bytes, concatenated encoded values)`` for every group."""
    cdef Groups groups = Groups(blocks)
    cdef Scratch values = Scratch()
    cdef const uint8_t *start
    cdef const uint8_t *end
    while groups.next_group():
        values.used = 0
        start = groups.next_value(&end)
        while start != NULL:
            values.put(start, end - start)
            start = groups.next_value(&end)
        yield (<const char *>groups.key.bytes)[:groups.key.used], (<const char *>values.bytes)[:values.used]
