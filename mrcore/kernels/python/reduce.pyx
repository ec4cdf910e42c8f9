# cython: language_level=3
"""Turns groups into output: passes each key's values through the aggregate, the reducer and the functions after it.

Each group has a name, by which it can be skipped: ``key`` and the first 4,096 bytes of its encoded key. If the key is
longer, the last 16 of these bytes are the digits of a checksum.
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

from mrcore.kernels.base.hash import xxh3_64
from mrcore.kernels.python.chain import elements_of_group
from mrcore.kernels.python.groups import ValuesReadError

cdef enum:
    KEY_MAX = 4096     # most bytes of a key in the name of its group
    MARK = 3           # bytes of "key" before them
    SIZE = 4           # bytes of the name's length, before both

NAME_BYTES_MAX = MARK + KEY_MAX
cdef object NO_KEY = object()


cdef bint reads_key(object method) except -1:
    """Whether a method ``reduce`` may use its first argument."""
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
    """Reduces groups.

    Args:
        blocks: as for :class:`mrcore.kernels.python.groups.Groups`.
        keys, values: the codecs.
        chain: takes ``(key, values)`` or, with ``reduce``, the elements that it makes. Its sink is ``output``.
        output: is told each new key.
        prefix: number of bytes before each encoded key that do not belong to it.
        orders_by_prefix: whether the output gets these bytes, too, so that partitions do not interleave in a merge.
        check: ``check(key, values)`` returns the values for ``fold`` or ``reduce``; None: they get them as they are.
        fold: a :class:`Folder`, or a function of the values. Its result replaces the values of the group.
        reduce: ``reduce(key, values, ctx)``, a generator function.
        each: whether the chain gets ``(key, value)`` for every value instead.
        skip: names of groups to skip, or None; ``skipped`` counts them.
        page: where another process can read the name of the current group, after its length as uint32. The length is
            0 while there is no name, and while the name is being written. The page needs at least 4 + NAME_BYTES_MAX
            bytes.
        calls: those of the chain, if its functions may get the values of groups.
        held_bytes_max: of a group, that are held for a second function.
        on_second_loop: called when a function's loop over a group continues an earlier one.
        counted_ones: as for :class:`mrcore.kernels.python.groups.Groups`.
        is_sum: ``fold`` and ``reduce`` give the key with the sum of its values, so the kernel may add ints for them.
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
    cdef size_t unordered  # bytes of the prefix that the output does not get
    cdef object check, fold, reduce, ctx, current, skip
    cdef bint each, is_sum
    cdef uint8_t[::1] page
    cdef readonly int64_t skipped

    def __init__(self, blocks, KeyCodec keys not None, ValueCodec values not None, Chain chain not None,
                 Output output not None, *, size_t prefix=0, fold=None, reduce=None, ctx=None, bint each=False,
                 skip=None, page=None, bint orders_by_prefix=True, check=None, Calls calls=None,
                 size_t held_bytes_max=0, on_second_loop=None, bint counted_ones=False, bint is_sum=False):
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
        self.ctx = ctx
        self.each = each
        self.unordered = 0 if orders_by_prefix else prefix
        self.check = check
        self.skip = skip
        self.page = bytearray(SIZE + NAME_BYTES_MAX) if page is None else page
        if self.page.shape[0] < SIZE + NAME_BYTES_MAX:
            raise IndexError(f"a page of {self.page.shape[0]} bytes")

    @property
    def key(self):
        """The current key."""
        if self.current is NO_KEY:  # its sum was written without decoding it
            return self.keys.decode(self.output.key.bytes, self.output.key.used)
        return self.current

    @property
    def records(self):
        """The number of records that were read."""
        return self.groups.records

    def run(self, int64_t groups_max):
        """Reduces up to ``groups_max`` groups. Returns False if there are no more.

        Raises what the user's functions raise.
        """
        cdef int64_t _group
        cdef int64_t total = 0
        cdef bint is_summed
        cdef bint writes_sums = not self.chain.steps and not self.prefix and self.chain.sink is self.output
        for _group in range(groups_max):
            self.tell(0)
            if not self.next_group():
                return False
            if self.passes_over(self.groups.key.bytes + self.prefix, self.groups.key.used - self.prefix):
                continue
            self.output.begin(self.groups.key.bytes + self.unordered, self.groups.key.used - self.unordered)
            is_summed = self.is_sum and self.groups.add_ints(&total)
            if is_summed and writes_sums:
                self.current = NO_KEY
                if self.output.take_sum(self.keys.letters[0], self.groups.key.bytes, self.groups.key.used, total):
                    continue
            self.current = self.key_of_group()
            if is_summed:
                self.chain.run((self.current, total), 0)
            elif self.reduce is not None:
                self.chain.drain(self.reduced(), 0, "reduce")
            elif self.each:
                for one in self.value():
                    self.chain.run((self.current, one), 0)
            else:
                self.chain.run((self.current, self.for_functions(self.value())), 0)
        return True

    def elements(self, int64_t groups_max, on_progress):
        """Yields what :meth:`run` gives the chain, and calls ``on_progress()`` after each ``groups_max`` groups.

        The output is told no keys, because what is made of these elements may belong to any of them.
        """
        cdef int64_t groups = 0
        while True:
            self.tell(0)
            groups += 1
            if groups % groups_max == 0:
                on_progress()
            if not self.next_group():
                return
            if self.passes_over(self.groups.key.bytes + self.prefix, self.groups.key.used - self.prefix):
                continue
            self.current = self.key_of_group()
            if self.reduce is not None:
                made = self.reduced()
                yield from iterator(made if self.calls is None else self.calls.flattened(made), "reduce", self.ctx)
            elif self.each:
                for one in self.value():
                    yield self.current, one
            else:
                yield self.current, self.for_functions(self.value())

    cdef bint next_group(self) except -1:
        """Moves on to the next key. Returns False after the last."""
        if not self.groups.next_group():
            return False
        if self.groups.key.used < self.prefix:
            raise CorruptionError(f"a key of {self.groups.key.used} bytes, without its partition")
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
        return self.current

    cdef object values_to_reduce(self):
        return self.value() if self.fold is None else values_from((self.value(),))

    cdef object for_functions(self, object values):
        """Returns the values of a group, which from now on have a position for each function."""
        if self.calls is not None:
            (<Values?>values).calls = self.calls
            (<Values>values).on_second_loop = self.on_second_loop
            self.calls.group = values
            self.calls.level = 0
        return values

    cdef object reduced(self):
        """Returns what ``reduce`` returns for the current group."""
        made = self.reduce(self.current, self.for_functions(self.values_to_reduce()), self.ctx)
        if not isinstance(made, tuple):
            return made
        if self.reads_key is None:
            self.reads_key = reads_key(self.reduce)
        # Otherwise `return min(v), max(v)` would be a pair wherever the minimum equals the key.
        return elements_of_group(made, self.current if self.reads_key else NO_KEY, "reduce", self.ctx)

    cdef bint passes_over(self, const uint8_t *key, size_t size) except -1:
        """Whether to skip the group of this key. If not, its name is now on the page."""
        cdef uint8_t *at = &self.page[SIZE]
        if self.skip is not None or size > KEY_MAX:
            name = group_name((<const char *>key)[:size])
            if self.skip is not None and name in self.skip:
                self.skipped += 1
                return True
            key = <const uint8_t *><const char *>name + MARK
            size = len(name) - MARK
        memcpy(at, b"key", MARK)
        _c.mr_bytes_copy(at + MARK, key, size)
        self.tell(MARK + size)
        return False

    cdef void tell(self, size_t name_size) noexcept:
        """Sets the length of the name on the page, exactly between the operations before and after the call.

        The process may be killed between any two instructions, so the compiler must not reorder them.
        """
        _c.atomic_signal_fence(_c.memory_order_seq_cst)
        (<uint32_t *>&self.page[0])[0] = <uint32_t>name_size
        _c.atomic_signal_fence(_c.memory_order_seq_cst)


@cython.final
cdef class GroupingReducer(Reducer):
    """Calls ``reduce`` once for all consecutive keys with the same first fields: the reducer of a secondary sort.

    A group has the name and the place in the output of its first key. ``fold`` and ``check`` apply to each key.

    Args:
        fields: how many make a group. The other arguments are those of :class:`Reducer`.
    """

    cdef Py_ssize_t fields
    cdef tuple last_key    # that was read: of this group or, if `is_ahead`, the first one of the next
    cdef tuple first_key   # of this group; None before the first one
    cdef bint is_ahead, is_over
    cdef int64_t turn      # number of the group

    def __init__(self, Py_ssize_t fields, *arguments, **options):
        super().__init__(*arguments, **options)
        self.fields = fields

    cdef bint next_group(self) except -1:
        self.turn += 1
        while self.next_key():  # which reduce has not read
            pass
        if self.is_over:
            return False
        self.is_ahead = False
        self.first_key = self.last_key
        return True

    cdef bint next_key(self) except -1:
        """Moves on to the next key of this group. Returns False after the last."""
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
        values.turn = self.turn
        values.of_key = Reducer.values_to_reduce(self)
        return values


@cython.final
cdef class GroupValues(Values):
    """The values of all keys of a group, in the order of the keys. Only one function can read them."""

    cdef GroupingReducer reducer
    cdef int64_t turn
    cdef Values of_key  # the values of the current key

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
        while self.reducer is not None:
            if self.reducer.turn != self.turn:
                raise ValuesReadError("the values of a group were read after it had ended: keep list(values)")
            value = self.of_key.take()
            if value is not NO_VALUE or not self.reducer.next_key():
                return value
            self.of_key = Reducer.values_to_reduce(self.reducer)
        return NO_VALUE


def group_name(bytes key not None):
    """Returns the name of the group of an encoded key."""
    if len(key) > KEY_MAX:
        key = key[:KEY_MAX - 16] + b"%016x" % xxh3_64(key)
    return b"key" + key
