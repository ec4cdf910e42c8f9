# cython: language_level=3
"""Folds the values of groups: sum, mean, min, max and first, exact whatever the order and grouping.

Before a map task writes a run, it folds each group of the run into a few *states*, which are values again
(:func:`fold_blocks`). A reduce task folds all states of a group into its result (:meth:`Folder.result`). The states
of a sum are numbers with the same exact sum: an int, and floats that do not overlap. Usually there are one to three
floats, each the nearest double to what the ones before leave (``csrc/aggregates/mr_sum.h``). So a float sum is rounded
once, at the end, as ``math.fsum`` rounds it, and it does not depend on splits, spills or workers. The state of a mean
is a count and the states of a sum. The same values give the same states, byte for byte, whatever their order.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from numbers import Number

from mrcore.errors import CorruptionError
from mrcore.kernels.aggregates._c cimport (
    MR_SUM_HAS_MINUS_INFINITY, MR_SUM_HAS_NAN, MR_SUM_HAS_PLUS_INFINITY, mr_sum, mr_sum_add, mr_sum_add_integer,
    mr_sum_divide, mr_sum_take, mr_sum_widen,
)
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.python._objects cimport append
from mrcore.kernels.python.codec cimport ValueCodec, value_end
from mrcore.kernels.python.groups cimport Groups
from mrcore.kernels.shuffle._c cimport (
    MR_RECORD_OVERHEAD, mr_int64_add, mr_unzigzag, mr_varint_get, mr_varint_put, mr_zigzag,
)

from mrcore.kernels.python.chain import YieldError, unordered_error
from mrcore.kernels.python.codec import TAG_FLOAT, TAG_INT, State, encode_values
from mrcore.kernels.shuffle.merge import encode_bytes_record

KINDS = ("sum", "mean", "min", "max", "first")

cdef enum:
    SUM = 0
    MEAN = 1
    MIN = 2
    MAX = 3
    FIRST = 4

cdef uint8_t INT = TAG_INT
cdef uint8_t FLOAT = TAG_FLOAT
cdef uint8_t STATE = encode_values([State()], None)[0]
cdef Py_ssize_t LARGE_MAX = 64  # ints that wait to be added up
cdef uint64_t PLUS = 0x7FF << 52
cdef uint64_t MINUS = 0xFFF << 52
cdef uint64_t NOT_A_NUMBER = 0x7FF8 << 48


cdef class Total:
    """The exact sum of ints and floats: an int64, ints that did not fit into it, and the floats."""

    def __cinit__(self):
        self.parts = Scratch()

    cdef int clear(self) except -1:
        self.whole = 0
        self.count = 0
        self.any_float = False
        memset(&self.sum, 0, sizeof(mr_sum))
        if self.large is None or self.large:
            self.large = []
        return 0

    cdef int add(self, const uint8_t *at, const uint8_t *end, ValueCodec codec, str name) except -1:
        """Adds an encoded value."""
        cdef uint64_t coded = 0
        cdef double number
        if at[0] == FLOAT:
            memcpy(&number, at + 1, 8)
            return self.add_float(number)
        if at[0] == INT:
            mr_varint_get(at + 1, end, &coded)
            return self.add_int(mr_unzigzag(coded))
        value = codec.decode(&at, end)
        if isinstance(value, float):  # a subclass of float
            return self.add_float(value)
        if not isinstance(value, int):
            raise YieldError(f"{name} needs ints or floats, got {type(value).__name__}: "
                             "for other types use mr.Aggregate")
        return self.add_object(value)

    cdef int add_int(self, int64_t number) except -1:
        cdef int64_t sum
        if mr_int64_add(self.whole, number, &sum):
            self.whole = sum
        else:
            self.add_large(self.whole)
            self.whole = number
        return 0

    cdef int add_object(self, object number) except -1:
        """Adds an int of any size, or of a subclass of int."""
        cdef int overflow = 0
        cdef int64_t small = _c.PyLong_AsLongLongAndOverflow(number, &overflow)
        return self.add_large(int(number)) if overflow else self.add_int(small)

    cdef int add_large(self, object number) except -1:
        self.large.append(number)
        if len(self.large) == LARGE_MAX:  # because a group may have any number of them
            self.large = [sum(self.large)]
        return 0

    cdef int add_float(self, double number) except -1:
        cdef uint64_t bits
        self.any_float = True
        memcpy(&bits, &number, 8)
        if mr_sum_add(&self.sum, bits) == _c.MR_NEED_ROOM:
            mr_sum_widen(&self.sum, self.limbs)
            mr_sum_add(&self.sum, bits)
        return 0

    cdef int add_state(self, const uint8_t *at, const uint8_t *end, ValueCodec codec) except -1:
        """Adds the state of a mean: its count, and the states of its sum."""
        cdef uint64_t coded = 0
        cdef const uint8_t *next
        at = mr_varint_get(at + 1, end, &coded)  # the number of elements, not needed because they fill the state
        next = mr_varint_get(at + 1, end, &coded) if at < end and at[0] == INT else NULL
        self.count += mr_unzigzag(coded)
        if next == NULL or self.count < 1:
            raise CorruptionError("a mean's state without a count")
        while next < end:
            at = next
            next = value_end(next, end)
            self.add(at, next, codec, "Mean")
        return 0

    cdef size_t put_sum(self, ValueCodec codec, Scratch out) except 0:
        """Appends numbers with the same exact sum, and returns how many. Destroys the total.

        There are floats among them if any were added.
        """
        cdef size_t found = 0
        total = sum(self.large, self.whole) if self.large else self.whole
        if total or not self.any_float:
            codec.encode(total, out)
            found = 1
        if self.any_float:
            found += put_floats(&self.sum, out)
        return found

    cdef int put_mean(self, ValueCodec codec, Scratch out) except -1:
        """Appends the state of a mean. Destroys the total."""
        self.parts.used = 0
        return put_mean_state(self.count, self.put_sum(codec, self.parts), self.parts, out)

    cdef object result(self):
        """Returns the sum: an int if all values were ints, else the nearest float, infinity or NaN. Destroys it."""
        if not self.any_float:
            return sum(self.large, self.whole) if self.large else self.whole
        return self.quotient(1)

    cdef object quotient(self, uint64_t count):
        """Returns the sum divided by a count, rounded once. Destroys the total."""
        cdef uint64_t bits = special_of(&self.sum)
        cdef double number
        if not bits:
            if self.large:
                return self.ratio(count)
            if mr_sum_add_integer(&self.sum, self.whole) == _c.MR_NEED_ROOM:
                mr_sum_widen(&self.sum, self.limbs)
                mr_sum_add_integer(&self.sum, self.whole)
            mr_sum_divide(&self.sum, count, &bits)
        memcpy(&number, &bits, 8)
        return number

    cdef object ratio(self, uint64_t count):
        """The same with ints of any size, because Python divides ints, however large, to the nearest float."""
        cdef uint64_t bits = 0
        cdef double number
        top = sum(self.large, self.whole)
        bottom = 1
        while mr_sum_take(&self.sum, &bits):
            memcpy(&number, &bits, 8)
            numerator, denominator = number.as_integer_ratio()  # denominators are powers of two
            common = max(bottom, denominator)
            top = top * (common // bottom) + numerator * (common // denominator)
            bottom = common
        try:
            return top / (bottom * count)
        except OverflowError:
            return float("inf" if top > 0 else "-inf")


cdef uint64_t special_of(const mr_sum *sum) noexcept:
    """Returns the bits of the infinity or NaN that the sum must be because one was added; 0 if none was."""
    if not sum.flags:
        return 0
    if sum.flags == MR_SUM_HAS_PLUS_INFINITY:
        return PLUS
    return MINUS if sum.flags == MR_SUM_HAS_MINUS_INFINITY else NOT_A_NUMBER


cdef int put_float(uint64_t bits, Scratch out) except -1:
    out.reserve(9)
    out.bytes[out.used] = FLOAT
    memcpy(out.bytes + out.used + 1, &bits, 8)
    out.used += 9
    return 0


cdef size_t put_floats(mr_sum *sum, Scratch out) except 0:
    """Appends floats with the same exact sum, or 0.0 if that is zero, and then infinities and NaN. Returns how many.

    Destroys the sum.
    """
    cdef uint64_t bits = 0
    cdef size_t found = 0
    while mr_sum_take(sum, &bits):
        put_float(bits, out)
        found += 1
    if not found:
        put_float(0, out)
        found = 1
    if sum.flags & MR_SUM_HAS_PLUS_INFINITY:
        put_float(PLUS, out)
        found += 1
    if sum.flags & MR_SUM_HAS_MINUS_INFINITY:
        put_float(MINUS, out)
        found += 1
    if sum.flags & MR_SUM_HAS_NAN:
        put_float(NOT_A_NUMBER, out)
        found += 1
    return found


cdef int put_mean_state(int64_t count, size_t parts, Scratch encoded, Scratch out) except -1:
    """Appends the state of a mean from its count and the encoded states of its sum."""
    out.reserve(32)
    cdef uint8_t *at = out.bytes + out.used
    at[0] = STATE
    at = mr_varint_put(at + 1, 1 + parts)
    at[0] = INT
    out.used = mr_varint_put(at + 1, mr_zigzag(count)) - out.bytes
    return out.put(encoded.bytes, encoded.used)


cdef class Folder:
    """Folds groups in one way.

    Args:
        kind: one of :data:`KINDS`.
        codec: decodes values that are not plain numbers.
    """

    def __init__(self, str kind not None, ValueCodec codec not None):
        if kind not in KINDS:
            raise ValueError(f"unknown kind {kind!r}: one of {', '.join(KINDS)}")
        self.kind = kind
        self.which = KINDS.index(kind)
        self.codec = codec
        self.total = Total()

    cdef int add_all(self, Groups groups) except -1:
        """Adds the values of the group to the total, and the states if it is a mean."""
        cdef const uint8_t *at
        cdef const uint8_t *end
        cdef Total total = self.total
        total.clear()
        while True:
            at = groups.next_value(&end)
            if at == NULL:
                return 0
            if at[0] == STATE and self.which == MEAN:
                total.add_state(at, end, self.codec)
            else:
                total.count += 1
                total.add(at, end, self.codec, "Sum" if self.which == SUM else "Mean")

    cdef object best(self, Groups groups, Scratch out):
        """Returns the least, largest or first value of the group, and leaves its bytes in ``out``."""
        cdef const uint8_t *at
        cdef const uint8_t *end
        cdef const uint8_t *start
        cdef uint64_t coded = 0
        cdef int64_t number = 0
        cdef int64_t least = 0
        cdef bint plain, kept_plain = False, better
        cdef bint smallest = self.which == MIN
        cdef bint first = self.which == FIRST
        kept = None
        out.used = 0
        while True:
            at = groups.next_value(&end)
            if at == NULL:
                return kept
            start = at
            if first:
                if not out.used:
                    out.put(at, end - at)
                    kept = self.codec.decode(&at, end)
                continue
            plain = at[0] == INT
            if plain:
                mr_varint_get(at + 1, end, &coded)
                number = mr_unzigzag(coded)
            if plain and kept_plain:
                better = number < least if smallest else number > least
                if not better:
                    continue
            value = self.codec.decode(&at, end)
            if value != value or not plain and type(value) is not float and holds_nan(value):
                raise unordered_error(self.kind.title(), "NaN")
            if out.used and not (plain and kept_plain):
                try:
                    better = value < kept if smallest else value > kept
                except TypeError:
                    is_text = {type(kept), type(value)} == {bytes, str}
                    remedy = ": read all text with encoding='utf-8'" if is_text else ""
                    raise YieldError(f"{self.kind.title()} of a {type(kept).__name__} and a {type(value).__name__}, "
                                     f"which cannot be compared{remedy}") from None
                if not better:
                    continue
            kept = value
            kept_plain = plain
            least = number
            out.used = 0
            out.put(start, end - start)

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        """Appends the states of the group."""
        cdef Scratch kept
        if self.which == SUM:
            self.add_all(groups)
            self.total.put_sum(self.codec, out)
            return 0
        if self.which == MEAN:
            self.add_all(groups)
            return self.total.put_mean(self.codec, out)
        kept = Scratch()
        self.best(groups, kept)
        return out.put(kept.bytes, kept.used)

    cdef object result(self, Groups groups):
        """Returns the result for the group, whose values may be states."""
        if self.which > MEAN:
            return self.best(groups, Scratch())
        self.add_all(groups)
        return self.total.result() if self.which == SUM else self.total.quotient(self.total.count)

    def fold(self, bytes values not None):
        """Returns the states of the encoded values, which may be states themselves. There must be at least one."""
        cdef Scratch out = Scratch()
        self.put_states(group_of(values), out)
        return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)

    def finish(self, bytes values not None):
        """Returns the result for the encoded values, which may be states. There must be at least one."""
        return self.result(group_of(values))


def holds_nan(object value, int depth=16):
    """Whether a value is NaN, or is compared by its parts and has NaN in one: a tuple, a list or a dataclass."""
    if isinstance(value, (int, str, bytes)):
        return False
    if isinstance(value, (tuple, list)):
        parts = value
    elif isinstance(value, (float, Number)):
        return value != value
    elif (fields := getattr(type(value), "__dataclass_fields__", None)) is not None:
        parts = [getattr(value, name, None) for name, field in fields.items() if field.compare]
    else:
        return False
    if depth:  # a list may contain itself
        for part in parts:
            if holds_nan(part, depth - 1):
                return True
    return False


cdef Groups group_of(bytes values):
    """Returns a group with these encoded values."""
    cdef Groups groups = Groups([encode_bytes_record(b"", values)])
    groups.next_group()
    return groups


def fold_blocks(blocks, size_t block_bytes, Folder folder not None, counter, bint counted_ones=False):
    """Yields blocks with the same groups, in which the values of each are replaced by their states.

    Args:
        blocks, counted_ones: as for :class:`mrcore.kernels.python.groups.Groups`.
        block_bytes: about the size of a block.
        counter: ``counter.records`` is increased by the number of records written.

    Raises:
        YieldError: a value cannot be folded in this way. After this error, and after those of a user's function,
            ``folder.failed_key`` is the encoded key of the group.
    """
    cdef Groups groups = Groups(blocks, counted_ones)
    cdef Scratch out = Scratch()
    cdef Scratch states = Scratch()
    cdef size_t records = 0
    while folder.has_more or groups.next_group():  # a key may have several records, so that none becomes large
        states.used = 0
        try:
            folder.put_states(groups, states)
        except BaseException:
            folder.failed_key = (<const char *>groups.key.bytes)[:groups.key.used]
            raise
        if not states.used:
            continue
        put_record(out, groups.key, states)
        records += 1
        if out.used >= block_bytes:
            yield PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)
            out.used = 0
    counter.records += records
    if out.used:
        yield PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)


cdef int put_record(Scratch out, Scratch key, Scratch values) except -1:
    cdef uint8_t *at = room_for(out, key.used + values.used + MR_RECORD_OVERHEAD)
    out.used = mr_varint_put(at, key.used) - out.bytes
    append(out, key.bytes, key.used)
    out.used = mr_varint_put(out.bytes + out.used, values.used) - out.bytes
    return append(out, values.bytes, values.used)


def fold_values(str kind, values, dumps, loads, int cut=0):
    """Returns the result for some values; for tests.

    With ``cut``, it folds the states of the first ``cut`` values together with those of the rest.
    """
    folder = Folder(kind, ValueCodec(dumps, loads))
    if not cut:
        return folder.finish(encode_values(values, dumps))
    return folder.finish(b"".join(folder.fold(encode_values(part, dumps)) for part in (values[:cut], values[cut:])))
