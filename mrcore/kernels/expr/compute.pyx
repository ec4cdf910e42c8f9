"""Computes new columns from a batch of rows, and leaves rows out (``csrc/expr/mr_compute.h``).

An expensive operation on a dictionary-encoded column switches to a lookup by code once it has seen as many rows as the
dictionary has entries, which bounds the wasted work to a factor of two. Its results form a new dictionary, so later
operations and groups use the codes, too. If an entry fails, the operation stays row by row, because perhaps no row has
that entry.
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages, numbers_of
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

from mrcore.kernels.base.memory import check_room
from mrcore.kernels.values.value import DECIMALS, TYPES

cdef enum:
    TEXT_BYTES = 1 << 16  # least room for text that is made of a batch
    CACHE_TEXT_BYTES = 768 << 10  # room for text that is made of a dictionary; a cache stays smaller than a huge page
    CACHES_BYTES = 5 << 20  # for all caches of a computer; only what the dictionaries need is touched

cdef uint64_t SET_NAN = 0x7FF8000000000000  # MR_SET_NAN
cdef uint64_t last_serial = <uint64_t>1 << 63  # readers count the serials of their dictionaries from below
cdef dict numbered = {}
EXACT = ("int", *DECIMALS)  # types that are computed as ints
TIMES = ("date", "timestamp")


def _name(number, operation, *types):
    for kind in types or TYPES:
        numbered[f"{operation} {kind}"] = number


# By operation and the type of its last argument.
_name(_c.MR_ADD_INT, "add", *EXACT)
_name(_c.MR_SUBTRACT_INT, "subtract", *EXACT)
_name(_c.MR_MULTIPLY_INT, "multiply", *EXACT)
_name(_c.MR_FLOOR_INT, "floor", *EXACT)
_name(_c.MR_REMAINDER_INT, "remainder", *EXACT)
_name(_c.MR_ABSOLUTE_INT, "absolute", *EXACT)
_name(_c.MR_ADD_FLOAT, "add", "float")
_name(_c.MR_SUBTRACT_FLOAT, "subtract", "float")
_name(_c.MR_MULTIPLY_FLOAT, "multiply", "float")
_name(_c.MR_DIVIDE_FLOAT, "divide", "float")
_name(_c.MR_FLOOR_FLOAT, "floor", "float")
_name(_c.MR_REMAINDER_FLOAT, "remainder", "float")
_name(_c.MR_ABSOLUTE_FLOAT, "absolute", "float")
_name(_c.MR_TO_FLOAT, "to_float", *EXACT)
_name(_c.MR_EQUAL_INT, "equal", "bool", *EXACT, *TIMES)
_name(_c.MR_LESS_INT, "less", "bool", *EXACT, *TIMES)
_name(_c.MR_EQUAL_FLOAT, "equal", "float")
_name(_c.MR_LESS_FLOAT, "less", "float")
_name(_c.MR_EQUAL_TEXT, "equal", "string", "binary")
_name(_c.MR_LESS_TEXT, "less", "string", "binary")
_name(_c.MR_AND, "and", "bool")
_name(_c.MR_OR, "or", "bool")
_name(_c.MR_NOT, "not", "bool")
_name(_c.MR_IS_NULL, "is_null")
_name(_c.MR_CHOOSE, "choose")
_name(_c.MR_LENGTH, "length", "string", "binary")
_name(_c.MR_CONTAINS, "contains", "string")
_name(_c.MR_STARTS, "starts_with", "string")
_name(_c.MR_ENDS, "ends_with", "string")
_name(_c.MR_LIKE, "like", "string")
_name(_c.MR_PART, "part", "int")
_name(_c.MR_YEAR, "year", *TIMES)
_name(_c.MR_MONTH, "month", *TIMES)
_name(_c.MR_DAY, "day", *TIMES)
_name(_c.MR_HOUR, "hour", *TIMES)
_name(_c.MR_MINUTE, "minute", *TIMES)
_name(_c.MR_SECOND, "second", *TIMES)
_name(_c.MR_TO_TIME, "to_date", "string", *TIMES)
_name(_c.MR_TO_TIME, "to_timestamp", "string", *TIMES)
_name(_c.MR_TO_TIME, "parse_date", "string")
_name(_c.MR_TO_TIME, "parse_timestamp", "string")
_name(_c.MR_ADD_INT, "days_after", "int")
_name(_c.MR_SUBTRACT_INT, "days_between", "date")
_name(_c.MR_SECONDS, "seconds_between", "timestamp")
_name(_c.MR_SPLIT_PART, "split_part", "int")
_name(_c.MR_STRIP, "strip", "string")
_name(_c.MR_LOWER, "lower", "string")
_name(_c.MR_UPPER, "upper", "string")
_name(_c.MR_REPLACE, "replace", "string")
_name(_c.MR_TO_TEXT, "to_text", "bool", "int", "float", *TIMES, *DECIMALS, "binary")
_name(_c.MR_TO_TEXT, "to_binary", "string")
_name(_c.MR_TO_INT, "to_int", "bool", "float", "string", *DECIMALS)
_name(_c.MR_READ_FLOAT, "to_float", "string")
_name(_c.MR_ROUND, "round", "int")
_name(_c.MR_IS_IN, "is_in")
_name(_c.MR_PARSE, "parse_int", "string", "json")
_name(_c.MR_PARSE, "parse_float", "string", "json")
_name(_c.MR_PARSE_STRICT, "strict_int", "string", "json")
_name(_c.MR_PARSE_STRICT, "strict_float", "string", "json")
numbered["repeat"] = _c.MR_REPEAT
numbered["keep"] = _c.MR_KEEP
numbered["take"] = _c.MR_TAKE
numbered["number"] = _c.MR_NUMBER
OPERATIONS = dict(numbered)


cdef bint is_worth_caching(const _c.mr_step *step, _c.mr_type argument) noexcept:
    """Whether an operation takes longer than to look its result up by code. All of these give null for a null."""
    cdef uint32_t operation = step.operation
    if operation == _c.MR_CALL:
        return (<Function>step.function.state).is_cached
    if operation == _c.MR_TO_TIME:
        return _c.mr_type_is_text(argument)
    return (
        operation >= _c.MR_SPLIT_PART or _c.MR_LENGTH <= operation <= _c.MR_SECOND
        or operation in (_c.MR_EQUAL_TEXT, _c.MR_LESS_TEXT, _c.MR_IS_IN, _c.MR_PARSE, _c.MR_PARSE_STRICT)
    )


cdef class Computer:
    """Takes the same steps on each batch.

    Args:
        types: of all columns, computed ones included.
        read: how many of them are those of the batch; they come first.
        constants: pairs of a column and the value that it has in all rows.
        steps: operation, result, and three arguments, which are columns. An operation is a name or a ``Function``.
        results: the columns that come out.
        sets: pairs of a column and its values, for ``is_in`` and ``repeat``. Such a column has no rows.
        watched: the numbers of the steps that may make a value null, in ascending order.

    Attributes:
        failures: for each of these that has done so in the last batch: its number, how often, and the first value.
    """

    def __init__(self, types, size_t read, constants, steps, results, sets=(), watched=()):
        cdef size_t at, index, size = 0
        cdef list with_rows
        cdef int kind
        cdef _c.mr_step *step
        cdef mr_column *column
        cdef _c.mr_room *room
        self.columns = len(types)
        self.read = read
        self.count = len(steps)
        self.wanted = numbers_of(results)
        self.texts = []
        self.watched = tuple([number for number in watched if 0 <= number < self.count])
        self.failures = []
        self.results = Columns([types[index] for index in results])
        self.steps = bytearray((self.count + 1) * sizeof(_c.mr_step))
        step = <_c.mr_step *><uint8_t *>self.steps
        for index, (operation, out, a, b, c) in enumerate(steps):
            if max(out, a, b, c) >= self.columns:
                raise IndexError(f"step {index}: {self.columns} columns")
            if isinstance(operation, Function):
                step[index].operation = _c.MR_CALL
                step[index].function = &(<Function>operation).function
                self.texts.append(operation)
            else:
                step[index].operation = OPERATIONS[operation]
            step[index].out = out
            step[index].a = a
            step[index].b = b
            step[index].c = c
        values = dict(sets)
        with_rows = [number for number in range(len(types)) if number not in values]
        size = self.columns * (sizeof(mr_column) + sizeof(_c.mr_room))
        size += len(with_rows) * _c.MR_BATCH * (1 + sizeof(uint32_t) + sizeof(mr_string))
        self.memory = Pages()
        self.made = Pages()
        self.memory.reserve(size + 64)
        at = <size_t>self.memory.address
        column = <mr_column *>at
        room = <_c.mr_room *>(at + self.columns * sizeof(mr_column))
        at = (at + self.columns * (sizeof(mr_column) + sizeof(_c.mr_room)) + 63) // 64 * 64
        for index in range(self.columns):
            kind = number_of_type(types[index])
            column[index].type = <_c.mr_type>kind
        for index in with_rows:
            if _c.mr_type_is_text(column[index].type):
                room[index].strings = <mr_string *>at
            else:
                room[index].numbers = <uint64_t *>at
            room[index].codes = <uint32_t *>(at + _c.MR_BATCH * sizeof(mr_string))
            at += _c.MR_BATCH * (sizeof(mr_string) + sizeof(uint32_t))
        for index in with_rows:
            room[index].null = <uint8_t *>at
            at += _c.MR_BATCH
            column[index].null = room[index].null
            column[index].numbers = room[index].numbers
            column[index].strings = room[index].strings
        self.computer.column = column
        self.computer.room = room
        self.computer.vector = dispatch().vector
        for index, value in constants:
            self.fill(&column[index], value)
        repeated = {a for operation, _, a, _, _ in steps if operation == "repeat"}
        for index, some in values.items():
            self.fill_set(&column[index], some, index in repeated)
        self.make_caches(list(steps), {*values, *dict(constants)})

    cdef int make_caches(self, list steps, set fixed) except -1:
        """Gives a cache to each expensive step that reads one column besides the ``fixed`` ones, within a limit."""
        global last_serial
        cdef _c.mr_step *step = <_c.mr_step *><uint8_t *>self.steps
        cdef const mr_column *column = self.computer.column
        cdef _c.mr_step_cache *cache
        cdef size_t index, size, at
        cdef size_t values = _c.MR_CACHE_ENTRIES + 8
        cdef size_t total = 0
        cdef bint is_text
        cdef list chosen = []
        for index in range(self.count):
            sources = set(steps[index][2:]) - fixed
            if len(sources) != 1 or not is_worth_caching(&step[index], column[step[index].a].type):
                continue
            is_text = _c.mr_type_is_text(column[step[index].out].type)
            size = values * (1 + sizeof(mr_string)) + CACHE_TEXT_BYTES if is_text else values * (1 + sizeof(uint64_t))
            if total + size <= CACHES_BYTES:
                chosen.append((index, sources.pop(), is_text, Pages(size)))
                total += size
        caches = bytearray((len(chosen) + 1) * sizeof(_c.mr_step_cache))
        self.texts += [caches, chosen]
        cache = <_c.mr_step_cache *><uint8_t *>caches
        self.computer.cache = cache
        for index, source, is_text, pages in chosen:
            at = <size_t>(<Pages>pages).address
            last_serial += <uint64_t>1 << 32
            cache.source = source
            cache.made.serial = last_serial
            cache.room.null = <uint8_t *>at
            if is_text:
                cache.room.strings = <mr_string *>(at + values)
                cache.text.at = <uint8_t *>(cache.room.strings + values)
                cache.text.room = CACHE_TEXT_BYTES
            else:
                cache.room.numbers = <uint64_t *>(at + values)
            cache += 1
            step[index].cache = <uint32_t>(cache - self.computer.cache)
        return 0

    cdef int fill_set(self, mr_column *column, values, bint as_it_is) except -1:
        """Puts values into a column in the order that ``csrc/expr/mr_compute.h`` asks for. A constant keeps its
        bits."""
        cdef size_t index, count
        cdef double real
        cdef uint64_t bits
        cdef bytes text
        cdef bytearray room
        cdef bint is_text = _c.mr_type_is_text(column.type)
        cdef list found = []
        if is_text:
            encoding = "latin-1" if column.type == _c.MR_TYPE_BINARY else "utf-8"
            found = [one.encode(encoding, "surrogatepass") for one in values]
        else:
            for value in values:
                if column.type != _c.MR_TYPE_FLOAT:
                    bits = <uint64_t><int64_t>value
                else:
                    real = value
                    memcpy(&bits, &real, sizeof(bits))
                    if not as_it_is:
                        bits = SET_NAN if real != real else 0 if real == 0 else bits
                found.append(bits)
            found.sort()
        count = len(found)
        cdef size_t text_bytes = count * sizeof(mr_string) + _c.mr_set_slots(count) * sizeof(uint32_t)
        room = bytearray(sizeof(uint64_t) + (text_bytes if is_text else count * sizeof(uint64_t)))
        self.texts += [room, found] if is_text else [room]
        column.numbers = <uint64_t *><uint8_t *>room
        column.numbers[0] = count
        column.strings = <mr_string *>(column.numbers + 1)
        for index in range(count):
            if is_text:
                text = found[index]
                column.strings[index] = mr_string(<const uint8_t *><const char *>text, len(text))
            else:
                column.numbers[index + 1] = found[index]
        if is_text:
            column.codes = <uint32_t *>(column.strings + count)
            _c.mr_set_index(column)
        return 0

    cdef int fill(self, mr_column *column, value) except -1:
        cdef uint64_t bits = 0
        cdef int64_t whole
        cdef double real
        cdef bytes text = b""
        cdef mr_string string
        cdef size_t row
        if value is None:
            column.nulls = _c.MR_BATCH
            memset(column.null, 1, _c.MR_BATCH)
        if _c.mr_type_is_text(column.type):
            text = b"" if value is None else value.encode("latin-1" if column.type == _c.MR_TYPE_BINARY else "utf-8")
            self.texts.append(text)
            string.at = <const uint8_t *><const char *>text
            string.size = len(text)
            for row in range(_c.MR_BATCH):
                column.strings[row] = string
            return 0
        if column.type == _c.MR_TYPE_FLOAT:
            real = 0.0 if value is None else value
            memcpy(&bits, &real, sizeof(bits))
        elif value is not None:
            whole = value
            bits = <uint64_t>whole
        for row in range(_c.MR_BATCH):
            column.numbers[row] = bits
        return 0

    cdef int grow(self) except -1:
        """Makes more room for text than a batch has needed."""
        self.made.reserve(min(max(2 * self.computer.text.used, TEXT_BYTES), check_room(self.computer.text.used)))
        self.computer.text.at = <uint8_t *>self.made.address
        self.computer.text.room = self.made.size
        return 0

    cdef int watch(self, size_t step, const mr_column *given, const mr_column *made) except -1:
        """Notes the values that a step has made null."""
        cdef size_t row
        cdef size_t first = 0
        cdef size_t count = 0
        if made.nulls == given.nulls:
            return 0
        for row in range(self.computer.rows if made.nulls else 0):
            if made.null[row] and not (given.nulls and given.null[row]):
                first = first if count else row
                count = count + 1
        if count and _c.mr_type_is_text(given.type):
            text = (<const char *>given.strings[first].at)[:given.strings[first].size]
            self.failures.append((step, count, text if given.type == _c.MR_TYPE_BINARY else text.decode()))
        elif count and given.type == _c.MR_TYPE_INT:
            self.failures.append((step, count, <int64_t>given.numbers[first]))
        elif count:
            self.failures.append((step, count, float("nan")))  # the only float that no int stands for
        return 0

    def run(self, Columns columns not None):
        """Returns the results for a batch. They are valid until the next one.

        Raises:
            OverflowError: an int left its range. The argument is the number of the step. If it is a text that
                is no number, that is a second argument, and so is the message of a ``Function``.
            NoRoom: see :mod:`mrcore.kernels.base.memory`.
        """
        cdef size_t index
        if columns.count != self.read:
            raise ValueError(f"{columns.count} columns, not {self.read}")
        for index in range(self.read):
            if self.computer.column[index].type != columns.column[index].type:
                raise ValueError(f"column {index} has another type")
        self.compute(columns.column, columns.rows)
        for index in range(self.results.count):
            self.results.column[index] = self.result(index)[0]
            self.results.column[index].nulls = <uint32_t>min(self.results.column[index].nulls, self.computer.rows)
        # With `self` as the owner, a reference cycle would keep the input's buffers until a garbage collection.
        self.results.rows = self.computer.rows
        self.results.owner = (self.memory, self.made, self.texts, columns)
        self.results.decode = columns.decode
        return self.results

    cdef const mr_column *result(self, size_t index) noexcept:
        return &self.computer.column[(<const uint32_t *><const uint8_t *>self.wanted)[index]]

    cdef int compute(self, const mr_column *given, size_t rows) except -1:
        """Takes the steps on columns of the right types. Errors are those of :meth:`run`."""
        cdef mr_column *column = self.computer.column
        cdef const _c.mr_step *steps = <_c.mr_step *><uint8_t *>self.steps
        cdef size_t index, start, stop, failed = 0
        cdef _c.mr_status status = _c.MR_NEED_ROOM
        cdef mr_string text
        self.computer.text.used = 0  # the last batch may have found no room
        while status == _c.MR_NEED_ROOM:
            if self.computer.text.used > self.computer.text.room:
                self.grow()
            for index in range(self.read):
                column[index] = given[index]
            self.computer.rows = rows
            self.computer.text.used = 0
            start = 0
            if self.failures:
                self.failures = []
            for index in range(<size_t>len(self.watched) + 1):
                stop = self.watched[index] + 1 if index < <size_t>len(self.watched) else self.count
                with nogil:
                    status = _c.mr_compute(&self.computer, steps + start, stop - start, &failed)
                if status:
                    failed += start
                    break
                if index < <size_t>len(self.watched):
                    self.watch(stop - 1, &column[steps[stop - 1].a], &column[steps[stop - 1].out])
                start = stop
        if status == _c.MR_CORRUPT and steps[failed].operation == _c.MR_CALL:
            error = (<Function>steps[failed].function.state).error
            raise OverflowError(failed, *error.args[:1]) if isinstance(error, OverflowError) else error
        if status == _c.MR_CORRUPT:
            text = column[steps[failed].a].strings[self.computer.rows]
            found = (<const char *>text.at)[:text.size].decode(errors="replace")
            is_quoted = column[steps[failed].a].type == _c.MR_TYPE_JSON and found.startswith('"')
            raise OverflowError(failed, found[1:-1] if is_quoted else found)
        if status:
            raise OverflowError(failed)
        return 0
