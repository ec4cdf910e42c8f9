# cython: language_level=3
"""Turns groups into output: passes each key's values through the aggregate, the reducer and the functions after it.

Each group has a name, by which it can be skipped: ``key`` and the first 4,096 bytes of its encoded key. If the key is
longer, the last 16 of these bytes are the digits of a checksum.
"""
from libc.string cimport memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t
from mrcore.kernels.python.chain cimport Chain
from mrcore.kernels.python.codec cimport KeyCodec, ValueCodec
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport Groups, single_value, values_of
from mrcore.kernels.python.output cimport Output

from mrcore.kernels.base.hash import xxh3_64
from mrcore.kernels.python.chain import elements_of_group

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
        fold: a :class:`Folder`, or a function of the values. Its result replaces the values of the group.
        reduce: ``reduce(key, values, ctx)``, a generator function.
        each: whether the chain gets ``(key, value)`` for every value instead.
        skip: names of groups to skip, or None; ``skipped`` counts them.
        page: where another process can read the name of the current group, after its length as uint32. The length is
            0 while there is no name, and while the name is being written. The page needs at least 4 + NAME_BYTES_MAX
            bytes.
    """

    cdef object reads_key  # None until reduce has returned a tuple
    cdef Groups groups
    cdef KeyCodec keys
    cdef ValueCodec values
    cdef Chain chain
    cdef Output output
    cdef Folder folder
    cdef size_t prefix
    cdef object fold, reduce, ctx, current, skip
    cdef bint each
    cdef uint8_t[::1] page
    cdef readonly int64_t skipped

    def __init__(self, blocks, KeyCodec keys not None, ValueCodec values not None, Chain chain not None,
                 Output output not None, *, size_t prefix=0, fold=None, reduce=None, ctx=None, bint each=False,
                 skip=None, page=None):
        self.groups = Groups(blocks)
        self.keys, self.values, self.chain, self.output, self.prefix = keys, values, chain, output, prefix
        self.folder = fold if isinstance(fold, Folder) else None
        self.fold, self.reduce, self.ctx, self.each = fold, reduce, ctx, each
        self.skip = skip
        self.page = bytearray(SIZE + NAME_BYTES_MAX) if page is None else page
        if self.page.shape[0] < SIZE + NAME_BYTES_MAX:
            raise IndexError(f"a page of {self.page.shape[0]} bytes")

    @property
    def key(self):
        """The current key."""
        return self.current

    @property
    def records(self):
        """The number of records that were read."""
        return self.groups.records

    def run(self, int64_t groups_max):
        """Reduces up to ``groups_max`` groups. Returns False if there are no more.

        Raises what the user's functions raise.
        """
        cdef Groups groups = self.groups
        cdef int64_t i
        for i in range(groups_max):
            self.tell(0)
            if not groups.next_group():
                return False
            if groups.key.used < self.prefix:
                raise CorruptionError(f"a key of {groups.key.used} bytes, without its partition")
            if self.passes_over(groups.key.bytes + self.prefix, groups.key.used - self.prefix):
                continue
            key = self.keys.decode(groups.key.bytes + self.prefix, groups.key.used - self.prefix)
            self.current = key
            self.output.begin(groups.key.bytes, groups.key.used)
            if self.folder is not None:
                value = self.folder.result(groups)
            elif self.fold is not None:
                value = self.fold(values_of(groups, self.values))
            else:
                value = values_of(groups, self.values)
            if self.reduce is not None:
                if self.fold is not None:
                    value = single_value(value)
                made = self.reduce(key, value, self.ctx)
                if isinstance(made, tuple):
                    if self.reads_key is None:
                        self.reads_key = reads_key(self.reduce)
                    # Otherwise `return min(v), max(v)` would be a pair wherever the minimum equals the key.
                    made = elements_of_group(made, key if self.reads_key else NO_KEY, "reduce", self.ctx)
                self.chain.drain(made, 0, "reduce")
            elif self.each:
                for one in value:
                    self.chain.run((key, one), 0)
            else:
                self.chain.run((key, value), 0)
        return True

    cdef bint passes_over(self, const uint8_t *key, size_t size) except -1:
        """Whether to skip the group of this key. If not, its name is now on the page."""
        cdef uint8_t *at = &self.page[SIZE]
        if self.skip is not None or size > KEY_MAX:
            name = group_name((<const char *>key)[:size])
            if self.skip is not None and name in self.skip:
                self.skipped += 1
                return True
            key, size = <const uint8_t *><const char *>name + MARK, len(name) - MARK
        memcpy(at, b"key", MARK)
        memcpy(at + MARK, key, size)
        self.tell(MARK + size)
        return False

    cdef void tell(self, size_t name_size) noexcept:
        """Sets the length of the name on the page, exactly between the operations before and after the call.

        The process may be killed between any two instructions, so the compiler must not reorder them.
        """
        _c.atomic_signal_fence(_c.memory_order_seq_cst)
        (<uint32_t *>&self.page[0])[0] = <uint32_t>name_size
        _c.atomic_signal_fence(_c.memory_order_seq_cst)


def group_name(bytes key not None):
    """Returns the name of the group of an encoded key."""
    if len(key) > KEY_MAX:
        key = key[:KEY_MAX - 16] + b"%016x" % xxh3_64(key)
    return b"key" + key
