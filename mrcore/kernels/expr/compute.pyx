"""Evaluates expressions on a batch of rows, to compute columns and filter rows (``csrc/expr/mr_compute.h``).

An expensive operation on a dictionary-encoded column starts row by row. Once it has seen as many rows as the dictionary
has entries, it computes the result for every entry and switches to lookups by code. This bounds the wasted work to a
factor of two. The results form a new dictionary, so later operations and group-bys can use the codes too. If the
operation fails on an entry, it continues row by row, because that entry may not occur in any row.
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages, pack_uint32_array
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

from mrcore.kernels.base.memory import check_batch_memory
from mrcore.kernels.values.value import DECIMALS, TYPES

cdef enum:
    TEXT_BYTES = 1 << 16  # minimum capacity for the text computed from a batch
    # Capacity for the text computed from a dictionary; keeps a cache smaller than a huge page.
    CACHE_TEXT_BYTES = 768 << 10
    CACHES_BYTES = 5 << 20  # limit on all caches of one Computer; only the pages in use are touched

cdef uint64_t SET_NAN = 0x7FF8000000000000  # MR_SET_NAN
cdef uint64_t last_serial = <uint64_t>1 << 63  # starts high, because readers give low serials to their dictionaries
cdef dict opcodes = {}
EXACT = ("int", *DECIMALS)  # types that are computed as ints
TIMES = ("date", "timestamp")


def _register(number, operation, *types):
    """Registers opcode ``number`` for an operation on each of ``types``, or on all types if none is given."""
    for kind in types or TYPES:
        opcodes[f"{operation} {kind}"] = number


# Opcodes are keyed by the operation's name and the type of its last argument.
_register(_c.MR_ADD_INT, "add", *EXACT)
_register(_c.MR_SUBTRACT_INT, "subtract", *EXACT)
_register(_c.MR_MULTIPLY_INT, "multiply", *EXACT)
_register(_c.MR_FLOOR_INT, "floor", *EXACT)
_register(_c.MR_REMAINDER_INT, "remainder", *EXACT)
_register(_c.MR_ABSOLUTE_INT, "absolute", *EXACT)
_register(_c.MR_ADD_FLOAT, "add", "float")
_register(_c.MR_SUBTRACT_FLOAT, "subtract", "float")
_register(_c.MR_MULTIPLY_FLOAT, "multiply", "float")
_register(_c.MR_DIVIDE_FLOAT, "divide", "float")
_register(_c.MR_FLOOR_FLOAT, "floor", "float")
_register(_c.MR_REMAINDER_FLOAT, "remainder", "float")
_register(_c.MR_ABSOLUTE_FLOAT, "absolute", "float")
_register(_c.MR_TO_FLOAT, "to_float", *EXACT)
_register(_c.MR_EQUAL_INT, "equal", "bool", *EXACT, *TIMES)
_register(_c.MR_LESS_INT, "less", "bool", *EXACT, *TIMES)
_register(_c.MR_EQUAL_FLOAT, "equal", "float")
_register(_c.MR_LESS_FLOAT, "less", "float")
_register(_c.MR_EQUAL_TEXT, "equal", "string", "binary")
_register(_c.MR_LESS_TEXT, "less", "string", "binary")
_register(_c.MR_AND, "and", "bool")
_register(_c.MR_OR, "or", "bool")
_register(_c.MR_NOT, "not", "bool")
_register(_c.MR_IS_NULL, "is_null")
_register(_c.MR_CHOOSE, "choose")
_register(_c.MR_LENGTH, "length", "string", "binary")
_register(_c.MR_CONTAINS, "contains", "string")
_register(_c.MR_STARTS, "starts_with", "string")
_register(_c.MR_ENDS, "ends_with", "string")
_register(_c.MR_LIKE, "like", "string")
_register(_c.MR_PART, "part", "int")
_register(_c.MR_YEAR, "year", *TIMES)
_register(_c.MR_MONTH, "month", *TIMES)
_register(_c.MR_DAY, "day", *TIMES)
_register(_c.MR_HOUR, "hour", *TIMES)
_register(_c.MR_MINUTE, "minute", *TIMES)
_register(_c.MR_SECOND, "second", *TIMES)
_register(_c.MR_TO_TIME, "to_date", "string", *TIMES)
_register(_c.MR_TO_TIME, "to_timestamp", "string", *TIMES)
_register(_c.MR_TO_TIME, "parse_date", "string")
_register(_c.MR_TO_TIME, "parse_timestamp", "string")
_register(_c.MR_CLAMPED_TIME, "clamped_date", "string")
_register(_c.MR_CLAMPED_TIME, "clamped_timestamp", "string")
_register(_c.MR_ADD_INT, "days_after", "int")
_register(_c.MR_SUBTRACT_INT, "days_between", "date")
_register(_c.MR_SECONDS, "seconds_between", "timestamp")
_register(_c.MR_SPLIT_PART, "split_part", "int")
_register(_c.MR_STRIP, "strip", "string")
_register(_c.MR_LOWER, "lower", "string")
_register(_c.MR_UPPER, "upper", "string")
_register(_c.MR_REPLACE, "replace", "string")
_register(_c.MR_TO_TEXT, "to_text", "bool", "int", "float", *TIMES, *DECIMALS, "binary")
_register(_c.MR_TO_TEXT, "to_binary", "string")
_register(_c.MR_TO_TEXT, "number_text", "int", "float")
_register(_c.MR_ADD_KEY, "add_time_key", "string")
_register(_c.MR_DROP_KEY, "drop_time_key", "string")
_register(_c.MR_SORT_TEXT, "float_sort_text", "float")
_register(_c.MR_TO_INT, "to_int", "bool", "float", "string", *DECIMALS)
_register(_c.MR_READ_FLOAT, "to_float", "string")
_register(_c.MR_ROUND, "round", "int")
_register(_c.MR_IS_IN, "is_in")
_register(_c.MR_PARSE, "parse_int", "string", "json")
_register(_c.MR_PARSE, "parse_float", "string", "json")
_register(_c.MR_PARSE_STRICT, "strict_int", "string", "json")
_register(_c.MR_PARSE_STRICT, "strict_float", "string", "json")
opcodes["repeat"] = _c.MR_REPEAT
opcodes["keep"] = _c.MR_KEEP
opcodes["take"] = _c.MR_TAKE
opcodes["number"] = _c.MR_NUMBER
OPERATIONS = dict(opcodes)


cdef bint is_worth_caching(const _c.mr_step *step, _c.mr_type argument) noexcept:
    """Returns whether a step is slower than looking up its result by dictionary code.

    All such steps return null for a null argument, which the cache requires.
    """
    cdef uint32_t operation = step.operation
    if operation == _c.MR_CALL:
        return (<Function>step.function.state).is_cached
    if operation in (_c.MR_TO_TIME, _c.MR_CLAMPED_TIME):
        return _c.mr_type_is_text(argument)
    return (
        operation >= _c.MR_SPLIT_PART or _c.MR_LENGTH <= operation <= _c.MR_SECOND
        or operation in (_c.MR_EQUAL_TEXT, _c.MR_LESS_TEXT, _c.MR_IS_IN, _c.MR_PARSE, _c.MR_PARSE_STRICT)
    )


cdef class Computer:
    """Evaluates a compiled expression program, a list of steps over numbered columns, on each batch.

    Args:
        types: the types of all columns, including computed columns.
        read: the number of input columns, which come first.
        constants: ``(column, value)`` pairs for columns that have the same value in every row.
        steps: ``(operation, result column, a, b, c)`` tuples, where a, b and c are the argument columns. An operation
            is a key of ``OPERATIONS`` or a ``Function``.
        results: the output columns.
        sets: ``(column, values)`` pairs for ``is_in`` and ``repeat``. Such a column holds a set instead of rows.
        watched: the indexes, in ascending order, of the steps that may turn a value into null.

    Attributes:
        failures: ``(step index, count, first such value)`` for each watched step that turned values into null in the
            last batch.
    """

    def __init__(self, types, size_t read, constants, steps, results, sets=(), watched=()):
        cdef size_t address, index, size = 0
        cdef list row_columns
        cdef int kind
        cdef _c.mr_step *step
        cdef mr_column *column
        cdef _c.mr_column_buffers *buffers
        self.columns = len(types)
        self.read = read
        self.count = len(steps)
        self.result_indexes = pack_uint32_array(results)
        self.keep_alive = []
        self.watched = tuple([number for number in watched if 0 <= number < self.count])
        self.failures = []
        self.results = Columns([types[index] for index in results])
        # Translate the steps to C structs.
        self.steps = bytearray((self.count + 1) * sizeof(_c.mr_step))
        step = <_c.mr_step *><uint8_t *>self.steps
        for index, (operation, out, a, b, c) in enumerate(steps):
            if max(out, a, b, c) >= self.columns:
                raise IndexError(
                    f"step {index} refers to a column out of range: there are {self.columns} columns"
                )
            if isinstance(operation, Function):
                step[index].operation = _c.MR_CALL
                step[index].function = &(<Function>operation).function
                self.keep_alive.append(operation)
            else:
                step[index].operation = OPERATIONS[operation]
            step[index].out = out
            step[index].a = a
            step[index].b = b
            step[index].c = c
        # One allocation holds the column structs, their buffer pointers, then (aligned to 64 bytes) the values and
        # codes of each column, and finally the null flags.
        set_columns = dict(sets)
        row_columns = [number for number in range(len(types)) if number not in set_columns]
        size = self.columns * (sizeof(mr_column) + sizeof(_c.mr_column_buffers))
        size += len(row_columns) * _c.MR_BATCH * (1 + sizeof(uint32_t) + sizeof(mr_string))
        self.memory = Pages()
        self.text_pages = Pages()
        self.memory.reserve(size + 64)
        address = <size_t>self.memory.address
        column = <mr_column *>address
        buffers = <_c.mr_column_buffers *>(address + self.columns * sizeof(mr_column))
        address = (address + self.columns * (sizeof(mr_column) + sizeof(_c.mr_column_buffers)) + 63) // 64 * 64
        for index in range(self.columns):
            kind = number_of_type(types[index])
            column[index].type = <_c.mr_type>kind
        for index in row_columns:
            if _c.mr_type_is_text(column[index].type):
                buffers[index].strings = <mr_string *>address
            else:
                buffers[index].numbers = <uint64_t *>address
            buffers[index].codes = <uint32_t *>(address + _c.MR_BATCH * sizeof(mr_string))
            address += _c.MR_BATCH * (sizeof(mr_string) + sizeof(uint32_t))
        for index in row_columns:
            buffers[index].null = <uint8_t *>address
            address += _c.MR_BATCH
            column[index].null = buffers[index].null
            column[index].numbers = buffers[index].numbers
            column[index].strings = buffers[index].strings
        self.computer.column = column
        self.computer.room = buffers
        self.computer.vector = dispatch().vector
        # Fill the columns that are the same for every batch.
        for index, value in constants:
            self.fill(&column[index], value)
        repeated = {a for operation, _, a, _, _ in steps if operation == "repeat"}
        for index, members in set_columns.items():
            self.fill_set(&column[index], members, index in repeated)
        self.make_caches(list(steps), {*set_columns, *dict(constants)})

    cdef int make_caches(self, list steps, set constant_columns) except -1:
        """Allocates a dictionary result cache for each expensive step that reads exactly one non-constant column.

        A step gets no cache if the total size would exceed ``CACHES_BYTES``.
        """
        global last_serial
        cdef _c.mr_step *step = <_c.mr_step *><uint8_t *>self.steps
        cdef const mr_column *column = self.computer.column
        cdef _c.mr_step_cache *cache
        cdef size_t index, size, address
        cdef size_t slots = _c.MR_CACHE_ENTRIES + 8
        cdef size_t total = 0
        cdef bint is_text
        cdef list cached_steps = []
        for index in range(self.count):
            sources = set(steps[index][2:]) - constant_columns
            if len(sources) != 1 or not is_worth_caching(&step[index], column[step[index].a].type):
                continue
            is_text = _c.mr_type_is_text(column[step[index].out].type)
            size = slots * (1 + sizeof(mr_string)) + CACHE_TEXT_BYTES if is_text else slots * (1 + sizeof(uint64_t))
            if total + size <= CACHES_BYTES:
                cached_steps.append((index, sources.pop(), is_text, Pages(size)))
                total += size
        caches = bytearray((len(cached_steps) + 1) * sizeof(_c.mr_step_cache))
        self.keep_alive += [caches, cached_steps]
        cache = <_c.mr_step_cache *><uint8_t *>caches
        self.computer.cache = cache
        # Lay out each cache: null flags, values, and for text results the string data.
        for index, source, is_text, pages in cached_steps:
            address = <size_t>(<Pages>pages).address
            last_serial += <uint64_t>1 << 32
            cache.source = source
            cache.made.serial = last_serial
            cache.room.null = <uint8_t *>address
            if is_text:
                cache.room.strings = <mr_string *>(address + slots)
                cache.text.at = <uint8_t *>(cache.room.strings + slots)
                cache.text.room = CACHE_TEXT_BYTES
            else:
                cache.room.numbers = <uint64_t *>(address + slots)
            cache += 1
            # A step stores its cache's index plus 1, because 0 means no cache.
            step[index].cache = <uint32_t>(cache - self.computer.cache)
        return 0

    cdef int fill_set(self, mr_column *column, values, bint keeps_bits) except -1:
        """Stores ``values`` in a column, in the set layout of ``csrc/expr/mr_compute.h``.

        The layout is a count, followed by sorted numbers, or by strings and their hash table. NaN and -0.0 are
        normalized unless ``keeps_bits`` is set, as it is for a constant.
        """
        cdef size_t index, count
        cdef double real
        cdef uint64_t bits
        cdef bytes text
        cdef bytearray buffer
        cdef bint is_text = _c.mr_type_is_text(column.type)
        cdef list members = []
        if is_text:
            encoding = "latin-1" if column.type == _c.MR_TYPE_BINARY else "utf-8"
            members = [string.encode(encoding, "surrogatepass") for string in values]
        else:
            for value in values:
                if column.type != _c.MR_TYPE_FLOAT:
                    bits = <uint64_t><int64_t>value
                else:
                    real = value
                    memcpy(&bits, &real, sizeof(bits))
                    if not keeps_bits:
                        if real != real:
                            bits = SET_NAN
                        elif real == 0:
                            bits = 0
                members.append(bits)
            members.sort()
        count = len(members)
        cdef size_t text_bytes = count * sizeof(mr_string) + _c.mr_set_slots(count) * sizeof(uint32_t)
        buffer = bytearray(sizeof(uint64_t) + (text_bytes if is_text else count * sizeof(uint64_t)))
        self.keep_alive += [buffer, members] if is_text else [buffer]
        column.numbers = <uint64_t *><uint8_t *>buffer
        column.numbers[0] = count
        column.strings = <mr_string *>(column.numbers + 1)
        for index in range(count):
            if is_text:
                text = members[index]
                column.strings[index] = mr_string(<const uint8_t *><const char *>text, len(text))
            else:
                column.numbers[index + 1] = members[index]
        if is_text:
            column.codes = <uint32_t *>(column.strings + count)
            _c.mr_set_index(column)
        return 0

    cdef int fill(self, mr_column *column, value) except -1:
        """Sets every row of a column to ``value``, or to null if it is None."""
        cdef uint64_t bits = 0
        cdef int64_t integer
        cdef double real
        cdef bytes text = b""
        cdef mr_string string
        cdef size_t row
        if value is None:
            column.nulls = _c.MR_BATCH
            memset(column.null, 1, _c.MR_BATCH)
        if _c.mr_type_is_text(column.type):
            text = b"" if value is None else value.encode("latin-1" if column.type == _c.MR_TYPE_BINARY else "utf-8")
            self.keep_alive.append(text)
            string.at = <const uint8_t *><const char *>text
            string.size = len(text)
            for row in range(_c.MR_BATCH):
                column.strings[row] = string
            return 0
        if column.type == _c.MR_TYPE_FLOAT:
            real = 0.0 if value is None else value
            memcpy(&bits, &real, sizeof(bits))
        elif value is not None:
            integer = value
            bits = <uint64_t>integer
        for row in range(_c.MR_BATCH):
            column.numbers[row] = bits
        return 0

    cdef int grow(self) except -1:
        """Enlarges the arena for computed text after a batch has overflowed it."""
        self.text_pages.reserve(min(max(2 * self.computer.text.used, TEXT_BYTES),
                                    check_batch_memory(self.computer.text.used)))
        self.computer.text.at = <uint8_t *>self.text_pages.address
        self.computer.text.room = self.text_pages.size
        return 0

    cdef int record_new_nulls(self, size_t step, const mr_column *argument, const mr_column *result) except -1:
        """Adds an entry to ``failures`` if a step turned any non-null argument into a null result."""
        cdef size_t row
        cdef size_t first = 0
        cdef size_t count = 0
        if result.nulls == argument.nulls:
            return 0
        for row in range(self.computer.rows if result.nulls else 0):
            if result.null[row] and not (argument.nulls and argument.null[row]):
                first = first if count else row
                count = count + 1
        if count and _c.mr_type_is_text(argument.type):
            text = (<const char *>argument.strings[first].at)[:argument.strings[first].size]
            self.failures.append((step, count, text if argument.type == _c.MR_TYPE_BINARY else text.decode()))
        elif count and argument.type == _c.MR_TYPE_INT:
            self.failures.append((step, count, <int64_t>argument.numbers[first]))
        elif count:
            self.failures.append((step, count, float("nan")))  # NaN is the only float that becomes a null int
        return 0

    def run(self, Columns columns not None):
        """Evaluates the program on a batch, and returns the result columns, valid until the next call.

        Raises:
            OverflowError: a step failed, for example on integer overflow. The first argument is the step's index. A
                second argument, if any, is the text that is not a number, or the message of a ``Function``.
            BatchTooLargeError: the computed text is too large; see :mod:`mrcore.kernels.base.memory`.
        """
        cdef size_t index
        if columns.count != self.read:
            raise ValueError(f"the batch has {columns.count} columns, not {self.read} as expected")
        for index in range(self.read):
            if self.computer.column[index].type != columns.column[index].type:
                raise ValueError(
                    f"column {index} of the batch does not have the type that the program was compiled for"
                )
        self.compute(columns.column, columns.rows)
        for index in range(self.results.count):
            self.results.column[index] = self.result(index)[0]
            self.results.column[index].nulls = <uint32_t>min(self.results.column[index].nulls, self.computer.rows)
        # With `self` as the owner, a reference cycle would keep the input's buffers until a garbage collection.
        self.results.rows = self.computer.rows
        self.results.owner = (self.memory, self.text_pages, self.keep_alive, columns)
        self.results.decode = columns.decode
        return self.results

    cdef const mr_column *result(self, size_t index) noexcept:
        """Returns the output column with the given index."""
        return &self.computer.column[(<const uint32_t *><const uint8_t *>self.result_indexes)[index]]

    cdef int compute(self, const mr_column *inputs, size_t rows) except -1:
        """Runs all steps on the input columns, whose types the caller has checked. Raises like :meth:`run`."""
        cdef mr_column *column = self.computer.column
        cdef const _c.mr_step *steps = <_c.mr_step *><uint8_t *>self.steps
        cdef size_t index, start, stop, failed = 0
        cdef _c.mr_status status = _c.MR_NEED_ROOM
        cdef mr_string text
        self.computer.text.used = 0  # the previous batch may have overflowed the arena
        # Whenever the text arena overflows, enlarge it and restart from the first step.
        while status == _c.MR_NEED_ROOM:
            if self.computer.text.used > self.computer.text.room:
                self.grow()
            for index in range(self.read):
                column[index] = inputs[index]
            self.computer.rows = rows
            self.computer.text.used = 0
            start = 0
            if self.failures:
                self.failures = []
            # Pause after each watched step to count the nulls that it produced.
            for index in range(<size_t>len(self.watched) + 1):
                stop = self.watched[index] + 1 if index < <size_t>len(self.watched) else self.count
                with nogil:
                    status = _c.mr_compute(&self.computer, steps + start, stop - start, &failed)
                if status:
                    failed += start
                    break
                if index < <size_t>len(self.watched):
                    self.record_new_nulls(stop - 1, &column[steps[stop - 1].a], &column[steps[stop - 1].out])
                start = stop
        if status == _c.MR_CORRUPT and steps[failed].operation == _c.MR_CALL:
            error = (<Function>steps[failed].function.state).error
            if isinstance(error, OverflowError):
                raise OverflowError(failed, *error.args[:1]) from error
            raise error
        if status == _c.MR_CORRUPT:
            # A text is not a number. The kernel has stored its row index in `rows`.
            text = column[steps[failed].a].strings[self.computer.rows]
            bad_value = (<const char *>text.at)[:text.size].decode(errors="replace")
            is_quoted = column[steps[failed].a].type == _c.MR_TYPE_JSON and bad_value.startswith('"')
            raise OverflowError(failed, bad_value[1:-1] if is_quoted else bad_value)
        if status:
            raise OverflowError(failed)
        return 0
