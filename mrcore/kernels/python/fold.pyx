# cython: language_level=3
"""Folds the values of groups to a sum, mean, min, max or first value, exactly and regardless of partial folds.

Before a map task writes a sorted run, it folds each group into a few *states*, which are themselves encoded values
(:func:`fold_blocks`). A reduce task folds all states of a group into its result (:meth:`Folder.result`).

The states of a sum are numbers with the same exact sum: an int, and non-overlapping floats. Usually there are one to
three floats, each the double nearest to the remainder left by the previous floats (``csrc/aggregates/mr_sum.h``). A
float sum is therefore rounded only once, at the end, like ``math.fsum``, and does not depend on splits, spills or
workers. The state of a mean is a count and the states of a sum. The same values give byte-identical states in any
order.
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
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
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
cdef Py_ssize_t LARGE_MAX = 64  # the list of large ints is summed when it reaches this length
cdef uint64_t PLUS_INFINITY = 0x7FF << 52
cdef uint64_t MINUS_INFINITY = 0xFFF << 52
cdef uint64_t NOT_A_NUMBER = 0x7FF8 << 48


cdef class Total:
    """An exact sum of ints and floats, stored as an int64, a list of overflowed ints, and an exact float sum."""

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

    cdef int add(self, const uint8_t *start, const uint8_t *end, ValueCodec codec, str name) except -1:
        """Adds an encoded int or float. ``name`` is the aggregate's name for the error on any other type."""
        cdef uint64_t zigzag = 0
        cdef double number
        if start[0] == FLOAT:
            memcpy(&number, start + 1, 8)
            return self.add_float(number)
        if start[0] == INT:
            mr_varint_get(start + 1, end, &zigzag)
            return self.add_int(mr_unzigzag(zigzag))
        value = codec.decode(&start, end)
        if isinstance(value, float):  # a subclass of float
            return self.add_float(value)
        if not isinstance(value, int):
            raise YieldError(f"{name} needs ints or floats, got {type(value).__name__}: "
                             "for other types use mr.Aggregate")
        return self.add_object(value)

    cdef int add_int(self, int64_t number) except -1:
        """Adds an int64. On overflow, moves the running sum to the list of large ints."""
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
        if len(self.large) == LARGE_MAX:  # bounds the memory for a group of any size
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

    cdef int add_state(self, const uint8_t *start, const uint8_t *end, ValueCodec codec) except -1:
        """Adds the encoded partial state of a mean: a count, followed by numbers that add up to its sum."""
        cdef uint64_t zigzag = 0
        cdef const uint8_t *next
        start = mr_varint_get(start + 1, end, &zigzag)  # skip the element count; the elements extend to `end`
        next = mr_varint_get(start + 1, end, &zigzag) if start < end and start[0] == INT else NULL
        self.count += mr_unzigzag(zigzag)
        if next == NULL or self.count < 1:
            raise CorruptionError("the aggregate state of a mean does not have a valid count")
        while next < end:
            start = next
            next = value_end(next, end)
            self.add(start, next, codec, "Mean")
        return 0

    cdef size_t put_sum(self, ValueCodec codec, Scratch out) except 0:
        """Appends numbers whose exact sum is the total, and returns their count. Destroys the total.

        They include a float if any float was added.
        """
        cdef size_t written = 0
        total = sum(self.large, self.whole) if self.large else self.whole
        if total or not self.any_float:
            codec.encode(total, out)
            written = 1
        if self.any_float:
            written += put_floats(&self.sum, out)
        return written

    cdef int put_mean(self, ValueCodec codec, Scratch out) except -1:
        """Appends the state of a mean. Destroys the total."""
        self.parts.used = 0
        return put_mean_state(self.count, self.put_sum(codec, self.parts), self.parts, out)

    cdef object result(self):
        """Returns the sum: an int if all values were ints, else a correctly rounded float. Destroys the total."""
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
        """Returns the sum divided by ``count`` when it includes ints beyond int64. Destroys the total.

        The sum is built as an exact fraction, because Python's division of ints of any size is correctly rounded.
        """
        cdef uint64_t bits = 0
        cdef double number
        sum_numerator = sum(self.large, self.whole)
        sum_denominator = 1
        while mr_sum_take(&self.sum, &bits):
            memcpy(&number, &bits, 8)
            numerator, denominator = number.as_integer_ratio()  # denominators are powers of two
            common = max(sum_denominator, denominator)
            sum_numerator = sum_numerator * (common // sum_denominator) + numerator * (common // denominator)
            sum_denominator = common
        try:
            return sum_numerator / (sum_denominator * count)
        except OverflowError:
            return float("inf" if sum_numerator > 0 else "-inf")


cdef uint64_t special_of(const mr_sum *sum) noexcept:
    """Returns the bits of the sum if an infinity or NaN was added to it, or else 0."""
    if not sum.flags:
        return 0
    if sum.flags == MR_SUM_HAS_PLUS_INFINITY:
        return PLUS_INFINITY
    return MINUS_INFINITY if sum.flags == MR_SUM_HAS_MINUS_INFINITY else NOT_A_NUMBER


cdef int put_float(uint64_t bits, Scratch out) except -1:
    out.reserve(9)
    out.bytes[out.used] = FLOAT
    memcpy(out.bytes + out.used + 1, &bits, 8)
    out.used += 9
    return 0


cdef size_t put_floats(mr_sum *sum, Scratch out) except 0:
    """Appends floats whose exact sum is ``sum``, and returns their count. Destroys the sum.

    The finite terms come first (0.0 if there are none), followed by any infinities and NaN.
    """
    cdef uint64_t bits = 0
    cdef size_t written = 0
    while mr_sum_take(sum, &bits):
        put_float(bits, out)
        written += 1
    if not written:
        put_float(0, out)
        written = 1
    if sum.flags & MR_SUM_HAS_PLUS_INFINITY:
        put_float(PLUS_INFINITY, out)
        written += 1
    if sum.flags & MR_SUM_HAS_MINUS_INFINITY:
        put_float(MINUS_INFINITY, out)
        written += 1
    if sum.flags & MR_SUM_HAS_NAN:
        put_float(NOT_A_NUMBER, out)
        written += 1
    return written


cdef int put_mean_state(int64_t count, size_t parts, Scratch encoded, Scratch out) except -1:
    """Appends the partial state of a mean: ``count``, then the ``parts`` terms of its sum, from ``encoded``."""
    out.reserve(32)
    cdef uint8_t *cursor = out.bytes + out.used
    cursor[0] = STATE
    cursor = mr_varint_put(cursor + 1, 1 + parts)
    cursor[0] = INT
    out.used = mr_varint_put(cursor + 1, mr_zigzag(count)) - out.bytes
    return out.put(encoded.bytes, encoded.used)


cdef class Folder:
    """Reduces the encoded values of each group with one aggregate function.

    Args:
        kind: one of :data:`KINDS`.
        codec: decodes values that are not plain numbers.
    """

    def __init__(self, str kind not None, ValueCodec codec not None):
        if kind not in KINDS:
            raise ValueError(f"unknown kind {kind!r}: expected one of {', '.join(KINDS)}")
        self.kind = kind
        self.which = KINDS.index(kind)
        self.codec = codec
        self.total = Total()

    cdef int add_all(self, Groups groups) except -1:
        """Sets ``total`` to the sum and count of the current group's values, including partial states of a mean."""
        cdef const uint8_t *start
        cdef const uint8_t *end
        cdef Total total = self.total
        total.clear()
        while True:
            start = groups.next_value(&end)
            if start == NULL:
                return 0
            if start[0] == STATE and self.which == MEAN:
                total.add_state(start, end, self.codec)
            else:
                total.count += 1
                total.add(start, end, self.codec, "Sum" if self.which == SUM else "Mean")

    cdef object best(self, Groups groups, Scratch out):
        """Returns the minimum, maximum or first value of the current group, and leaves its encoding in ``out``."""
        cdef const uint8_t *cursor
        cdef const uint8_t *end
        cdef const uint8_t *start
        cdef uint64_t zigzag = 0
        cdef int64_t number = 0
        cdef int64_t best_int = 0
        cdef bint is_int, best_is_int = False, is_better
        cdef bint is_min = self.which == MIN
        cdef bint is_first = self.which == FIRST
        best_value = None
        out.used = 0
        while True:
            cursor = groups.next_value(&end)
            if cursor == NULL:
                return best_value
            start = cursor
            if is_first:
                if not out.used:
                    out.put(cursor, end - cursor)
                    best_value = self.codec.decode(&cursor, end)
                continue
            # Compare two ints without creating Python objects.
            is_int = cursor[0] == INT
            if is_int:
                mr_varint_get(cursor + 1, end, &zigzag)
                number = mr_unzigzag(zigzag)
            if is_int and best_is_int:
                is_better = number < best_int if is_min else number > best_int
                if not is_better:
                    continue
            value = self.codec.decode(&cursor, end)
            if value != value or not is_int and type(value) is not float and holds_nan(value):
                raise unordered_error(self.kind.title(), "NaN")
            if out.used and not (is_int and best_is_int):
                try:
                    is_better = value < best_value if is_min else value > best_value
                except TypeError:
                    is_text = {type(best_value), type(value)} == {bytes, str}
                    remedy = ": read all text with encoding='utf-8'" if is_text else ""
                    raise YieldError(
                        f"{self.kind.title()} of a {type(best_value).__name__} and a {type(value).__name__}, "
                        f"which cannot be compared{remedy}"
                    ) from None
                if not is_better:
                    continue
            best_value = value
            best_is_int = is_int
            best_int = number
            out.used = 0
            out.put(start, end - start)

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        """Folds the current group, and appends its encoded partial states to ``out``."""
        cdef Scratch best_value
        if self.which == SUM:
            self.add_all(groups)
            self.total.put_sum(self.codec, out)
            return 0
        if self.which == MEAN:
            self.add_all(groups)
            return self.total.put_mean(self.codec, out)
        best_value = Scratch()
        self.best(groups, best_value)
        return out.put(best_value.bytes, best_value.used)

    cdef object result(self, Groups groups):
        """Returns the final result for the current group, whose values may be partial states."""
        if self.which > MEAN:
            return self.best(groups, Scratch())
        self.add_all(groups)
        return self.total.result() if self.which == SUM else self.total.quotient(self.total.count)

    def fold(self, bytes values not None):
        """Folds one or more encoded values or partial states, and returns the encoded partial states."""
        cdef Scratch out = Scratch()
        self.put_states(group_of(values), out)
        return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)

    def finish(self, bytes values not None):
        """Folds one or more encoded values or partial states, and returns the final result."""
        return self.result(group_of(values))


def holds_nan(object value, int depth=16):
    """Returns whether a value is NaN, or is a tuple, list or dataclass with NaN in a field that is compared."""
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
    """Returns a ``Groups`` reader positioned at a single group with these encoded values."""
    cdef Groups groups = Groups([encode_bytes_record(b"", values)])
    groups.next_group()
    return groups


def fold_blocks(blocks, size_t block_bytes, Folder folder not None, counter, bint counted_ones=False):
    """Yields blocks of records in which each group's values are replaced by its partial aggregate states.

    Args:
        blocks, counted_ones: as for :class:`mrcore.kernels.python.groups.Groups`.
        block_bytes: the approximate size of an output block.
        counter: ``counter.records`` is increased by the number of records written.

    Raises:
        YieldError: the aggregate does not accept a value. After this error, or an exception from a user function,
            ``folder.failed_key`` is the encoded key of the group.
    """
    cdef Groups groups = Groups(blocks, counted_ones)
    cdef Scratch out = Scratch()
    cdef Scratch states = Scratch()
    cdef size_t records = 0
    while folder.has_more or groups.next_group():  # a key's states may span several records, to keep each small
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
    """Appends a shuffle record: the key and the values, each preceded by its length as a varint."""
    cdef uint8_t *start = reserve_scratch(out, key.used + values.used + MR_RECORD_OVERHEAD)
    out.used = mr_varint_put(start, key.used) - out.bytes
    append(out, key.bytes, key.used)
    out.used = mr_varint_put(out.bytes + out.used, values.used) - out.bytes
    return append(out, values.bytes, values.used)


def fold_values(str kind, values, dumps, loads, int cut=0):
    """Folds a sequence of Python values, and returns the result. Used by tests.

    With ``cut``, it folds the states of the first ``cut`` values together with those of the rest.
    """
    folder = Folder(kind, ValueCodec(dumps, loads))
    if not cut:
        return folder.finish(encode_values(values, dumps))
    return folder.finish(b"".join(folder.fold(encode_values(part, dumps)) for part in (values[:cut], values[cut:])))
