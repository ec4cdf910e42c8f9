# cython: language_level=3
"""The reduce loop, which passes each key's values through the aggregate, the reducer and later user functions.

Each group has a *name*, by which a later attempt can skip it: ``key`` followed by the first 4,096 bytes of its encoded
key. If the key is longer, the last 16 of these bytes are replaced by a hexadecimal hash of the whole key.
"""
cimport cython
from libc.string cimport memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.python.chain cimport Calls, Chain, iterator
from mrcore.kernels.python.codec cimport KeyCodec, ValueCodec
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport NO_VALUE, Groups, Values, values_from, values_of
from mrcore.kernels.python.key_groups cimport group_of
from mrcore.kernels.python.output cimport Output
from mrcore.kernels.python.record_filter cimport RecordFilter, admits

from mrcore.kernels.base.hash import xxh3_64
from mrcore.kernels.python.chain import elements_of_group
from mrcore.kernels.python.groups import ValuesReadError

cdef enum:
    KEY_MAX = 4096  # the maximum number of key bytes in a group's name
    TAG_BYTES = 3  # the size of the prefix "key"
    LENGTH_BYTES = 4  # the size of the length that precedes the name in the shared page

NAME_BYTES_MAX = TAG_BYTES + KEY_MAX
cdef object NO_KEY = object()


cdef bint reads_key(object method) except -1:
    """Returns whether a ``reduce`` method may use its key argument, judging by its bytecode."""
    import dis

    code = getattr(getattr(method, "__func__", None), "__code__", None)
    if code is None or code.co_argcount < 2:
        return True
    name = code.co_varnames[1]
    for instruction in dis.get_instructions(code):
        operands = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
        if "CONST" not in instruction.opname and name in operands:
            return True
    return False


cdef class Reducer:
    """Reads sorted groups, reduces each, and passes the results through a chain to the output.

    Args:
        blocks: the sorted records, as for :class:`mrcore.kernels.python.groups.Groups`.
        keys, values: the key codec and the value codec.
        chain: receives ``(key, values)``, or the elements that ``reduce`` yields. Its sink is ``output``.
        output: is notified of each new key.
        prefix: the size of the partition prefix before each encoded key.
        orders_by_prefix: whether the output's keys keep that prefix, so that partitions do not interleave in a merge.
        check: if given, ``check(key, values)`` returns the values to pass to ``fold`` or ``reduce``.
        fold: a :class:`Folder`, or a function of the values. Its result replaces the group's values.
        reduce: a generator function ``reduce(key, values, ctx)``.
        allows_none: whether ``reduce`` may return None, which then gives no elements.
        each: whether the chain receives a separate ``(key, value)`` for every value.
        skip: the names of the groups to skip, or None. ``skipped`` counts them.
        group_filter: omits further groups, by their index among all groups. They count as skipped too.
        page: shared memory of at least 4 + NAME_BYTES_MAX bytes, from which another process can read the current
            group's name. A uint32 length precedes the name, and is 0 while the name is absent or being written.
        calls: the chain's call stack, if its functions may receive the values of groups.
        held_bytes_max: the maximum number of a group's bytes to retain so that a second function can read them.
        on_second_loop: called when a function's loop over a group continues where an earlier loop stopped.
        counted_ones: as for :class:`mrcore.kernels.python.groups.Groups`.
        is_sum: whether ``fold`` and ``reduce`` just sum each key's values, so that ints may be added natively.
    """

    cdef object reads_key  # None until reduce has returned a tuple
    cdef Groups groups
    cdef KeyCodec keys
    cdef ValueCodec values
    cdef Chain chain
    cdef Calls calls
    cdef object on_second_loop
    cdef Output output
    cdef Folder folder
    cdef size_t prefix
    cdef size_t stripped  # the number of prefix bytes that are removed from the output's keys
    cdef object check, fold, reduce, ctx, current, skip
    cdef bint each, is_sum, allows_none
    cdef uint8_t[::1] page
    cdef readonly int64_t skipped
    cdef RecordFilter group_filter
    cdef int64_t groups_read

    def __init__(self, blocks, KeyCodec keys not None, ValueCodec values not None, Chain chain not None,
                 Output output not None, *, size_t prefix=0, fold=None, reduce=None, ctx=None, bint each=False,
                 skip=None, page=None, bint orders_by_prefix=True, check=None, Calls calls=None,
                 size_t held_bytes_max=0, on_second_loop=None, bint counted_ones=False, bint is_sum=False,
                 RecordFilter group_filter=None, bint allows_none=False):
        self.groups = Groups(blocks, counted_ones)
        self.is_sum = is_sum
        self.groups.held_bytes_max = held_bytes_max
        self.calls = calls
        self.on_second_loop = on_second_loop
        self.keys = keys
        self.values = values
        self.chain = chain
        self.output = output
        self.prefix = prefix
        self.folder = fold if isinstance(fold, Folder) else None
        self.fold = fold
        self.reduce = reduce
        self.allows_none = allows_none
        self.ctx = ctx
        self.each = each
        self.stripped = 0 if orders_by_prefix else prefix
        self.check = check
        self.skip = skip
        self.group_filter = group_filter
        self.page = bytearray(LENGTH_BYTES + NAME_BYTES_MAX) if page is None else page
        if self.page.shape[0] < LENGTH_BYTES + NAME_BYTES_MAX:
            raise IndexError(
                f"a page of {self.page.shape[0]} bytes is too small: it must hold 4 + {NAME_BYTES_MAX} bytes"
            )

    @property
    def key(self):
        """The current key."""
        if self.current is NO_KEY:  # the sum was written without decoding the key
            return self.keys.decode(self.output.key.bytes, self.output.key.used)
        return self.current

    @property
    def records(self):
        """The number of records that were read."""
        return self.groups.records

    def run(self, int64_t groups_max):
        """Reduces up to ``groups_max`` groups, and returns False at the end of the input.

        Exceptions from user functions propagate. The next call then continues with the next group.
        """
        cdef int64_t _group
        cdef int64_t total = 0
        cdef bint is_summed
        cdef bint writes_sums = not self.chain.steps and not self.prefix and self.chain.sink is self.output
        for _group in range(groups_max):
            self.publish_name_size(0)
            if not self.next_group():
                return False
            if self.skip_or_publish(self.groups.key.bytes + self.prefix, self.groups.key.used - self.prefix):
                continue
            self.output.begin(self.groups.key.bytes + self.stripped, self.groups.key.used - self.stripped)
            # Fast paths for sums of ints: add them natively, and if possible write the line without any objects.
            is_summed = self.is_sum and self.groups.add_ints(&total)
            if is_summed and writes_sums:
                self.current = NO_KEY
                if self.output.take_sum(self.keys.letters[0], self.groups.key.bytes, self.groups.key.used, total):
                    continue
            self.current = self.key_of_group()
            if is_summed:
                self.chain.run((self.current, total), 0)
            elif self.reduce is not None:
                self.chain.drain(self.call_reduce(), 0, "reduce")
            elif self.each:
                for value in self.value():
                    self.chain.run((self.current, value), 0)
            else:
                self.chain.run((self.current, self.track_readers(self.value())), 0)
        return True

    def elements(self, int64_t groups_max, on_progress):
        """Yields the results of each group: the elements from the user's ``reduce``, or else key-value pairs.

        Calls ``on_progress()`` once per ``groups_max`` groups. The output is not notified of keys, because a result
        computed from these elements may belong to any of them.
        """
        cdef int64_t groups = 0
        while True:
            self.publish_name_size(0)
            groups += 1
            if groups % groups_max == 0:
                on_progress()
            if not self.next_group():
                return
            if self.skip_or_publish(self.groups.key.bytes + self.prefix, self.groups.key.used - self.prefix):
                continue
            self.current = self.key_of_group()
            if self.reduce is not None:
                result = self.call_reduce()
                yield from iterator(result if self.calls is None else self.calls.flattened(result), "reduce", self.ctx)
            elif self.each:
                for value in self.value():
                    yield self.current, value
            else:
                yield self.current, self.track_readers(self.value())

    cdef bint next_group(self) except -1:
        """Advances to the next key. Returns False after the last."""
        if not self.groups.next_group():
            return False
        if self.groups.key.used < self.prefix:
            raise CorruptionError(
                f"a shuffle record is corrupt: it has a key of {self.groups.key.used} bytes, without its partition "
                "prefix"
            )
        return True

    cdef object key_of_group(self):
        return self.keys.decode(self.groups.key.bytes + self.prefix, self.groups.key.used - self.prefix)

    cdef object value(self):
        """Returns the aggregate of the current key if there is one, else its values."""
        if self.folder is not None:
            return self.folder.result(self.groups)
        values = values_of(self.groups, self.values)
        if self.check is not None:
            values = values_from(iter(self.check(self.whole_key(), values)))
        return values if self.fold is None else self.fold(values)

    cdef object whole_key(self):
        """Returns the current key with all its fields, which in a secondary sort is more than the grouping key."""
        return self.current

    cdef object values_to_reduce(self):
        """Returns the values to pass to ``reduce``: the group's values, or only their aggregate if there is a fold."""
        return self.value() if self.fold is None else values_from((self.value(),))

    cdef object track_readers(self, object values):
        """Returns a group's values, set up so that each user function that receives them has its own read position."""
        if self.calls is not None:
            (<Values?>values).calls = self.calls
            (<Values>values).on_second_loop = self.on_second_loop
            self.calls.group = values
            self.calls.level = 0
        return values

    cdef object call_reduce(self):
        """Calls the user's ``reduce`` on the current group, and returns its result, normalized if it is a tuple."""
        result = self.reduce(self.current, self.track_readers(self.values_to_reduce()), self.ctx)
        if result is None and self.allows_none:
            return []
        if not isinstance(result, tuple):
            return result
        if self.reads_key is None:
            self.reads_key = reads_key(self.reduce)
        # Compare with the key only if reduce uses it. Otherwise `return min(v), max(v)` would be treated as a pair
        # whenever the minimum equals the key.
        return elements_of_group(result, self.current if self.reads_key else NO_KEY, "reduce", self.ctx)

    cdef bint skip_or_publish(self, const uint8_t *key, size_t size) except -1:
        """Returns True if this key's group is to be skipped, and otherwise records it as the current group.

        The group's name is written to shared memory, where another process can read it if this one dies.
        """
        cdef uint8_t *out = &self.page[LENGTH_BYTES]
        self.groups_read += 1
        if self.skip is not None or size > KEY_MAX:
            name = group_name((<const char *>key)[:size])
            if self.skip is not None and name in self.skip:
                self.skipped += 1
                return True
            key = <const uint8_t *><const char *>name + TAG_BYTES
            size = len(name) - TAG_BYTES
        if self.group_filter is not None and not admits(self.group_filter, self.groups_read - 1):
            self.skipped += 1
            return True
        memcpy(out, b"key", TAG_BYTES)
        _c.mr_bytes_copy(out + TAG_BYTES, key, size)
        self.publish_name_size(TAG_BYTES + size)
        return False

    cdef void publish_name_size(self, size_t name_size) noexcept:
        """Stores the length of the current group's name in the shared page; 0 marks the name as invalid.

        The process may be killed at any instruction, so fences keep the compiler from reordering this store.
        """
        _c.atomic_signal_fence(_c.memory_order_seq_cst)
        (<uint32_t *>&self.page[0])[0] = <uint32_t>name_size
        _c.atomic_signal_fence(_c.memory_order_seq_cst)


@cython.final
cdef class GroupingReducer(Reducer):
    """The reducer of a secondary sort: calls ``reduce`` once per run of keys with the same leading fields.

    A group's name and its position in the output come from its first key. ``fold`` and ``check`` apply to each key.

    Args:
        fields: the number of leading fields that define a group. The other arguments are as for :class:`Reducer`.
    """

    cdef Py_ssize_t fields
    cdef tuple last_key    # the last key read; it starts the next group if `is_ahead`
    cdef tuple first_key   # the first key of the current group; None before the first group
    cdef bint is_ahead, is_over
    cdef int64_t group_number

    def __init__(self, Py_ssize_t fields, *arguments, **options):
        super().__init__(*arguments, **options)
        self.fields = fields

    cdef bint next_group(self) except -1:
        self.group_number += 1
        while self.next_key():  # skip the keys that reduce did not read
            pass
        if self.is_over:
            return False
        self.is_ahead = False
        self.first_key = self.last_key
        return True

    cdef bint next_key(self) except -1:
        """Advances to the next key of the current group. Returns False after the last."""
        cdef Py_ssize_t field
        if self.is_ahead or self.is_over:
            return False
        if not Reducer.next_group(self):
            self.is_over = True
            return False
        self.last_key = Reducer.key_of_group(self)
        self.is_ahead = self.first_key is None
        for field in range(0 if self.is_ahead else self.fields):
            if self.last_key[field] != self.first_key[field]:
                self.is_ahead = True
        return not self.is_ahead

    cdef object key_of_group(self):
        return group_of(self.first_key, self.fields)

    cdef object whole_key(self):
        return self.last_key

    cdef object values_to_reduce(self):
        cdef GroupValues values = GroupValues.__new__(GroupValues)
        values.reducer = self
        values.group_number = self.group_number
        values.key_values = Reducer.values_to_reduce(self)
        return values


@cython.final
cdef class GroupValues(Values):
    """The values of all keys of a group, in the order of the keys. Only one function can read them."""

    cdef GroupingReducer reducer
    cdef int64_t group_number
    cdef Values key_values  # the values of the current key

    def items(self):
        """Returns an iterator of ``(key, value)``, with the whole key of each value. It consumes the values."""
        if self.of_caller().ended:
            raise ValuesReadError("the values of a group were read twice: they are a one-pass iterator: "
                                  "to read them again, keep list(values.items())")
        return self._with_keys(iter(self))

    def _with_keys(self, loop):
        for value in loop:
            yield self.reducer.last_key, value

    cdef object take_from_source(self):
        """Returns the group's next value, advancing to the next key as needed, or NO_VALUE after the last."""
        while self.reducer is not None:
            if self.reducer.group_number != self.group_number:
                raise ValuesReadError("the values of a group were read after it had ended: keep list(values)")
            value = self.key_values.take()
            if value is not NO_VALUE or not self.reducer.next_key():
                return value
            self.key_values = Reducer.values_to_reduce(self.reducer)
        return NO_VALUE


def group_name(bytes key not None):
    """Returns the name that identifies a group in skip lists. A long key is truncated, and ends with its hash."""
    if len(key) > KEY_MAX:
        key = key[:KEY_MAX - 16] + b"%016x" % xxh3_64(key)
    return b"key" + key
