"""The ``dt.*`` operations of expressions (``csrc/expr/mr_times.h``).

:mod:`mrcore.engine.expr.dt_operations` builds their options. Its Python implementations call :meth:`TimeFunction.of`.
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_status, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values._c cimport MR_DATE_MAX, MR_DATE_MIN
from mrcore.kernels.values.value cimport count_of, number_of_type, object_of

from mrcore.kernels.base.cpu import active


cdef extern from "expr/mr_times.h" nogil:
    ctypedef enum mr_cpu_level:
        MR_CPU_SCALAR
        MR_CPU_AVX2
    ctypedef enum mr_time_part:
        pass
    ctypedef enum mr_zone_choice:
        MR_ZONE_BY_ORIGIN
        MR_ZONE_KEEP_OFFSET
        MR_ZONE_KEEP_DATE
        MR_ZONE_GAP_END
    enum:
        MR_BATCH
        MR_ZONE_DAYS
        MR_ZONE_FIRST
    ctypedef struct mr_zone_day:
        int day
        int before
        int after
        int change
    ctypedef struct mr_zone:
        mr_zone_day *days
        int to_utc
        mr_zone_choice twice
        mr_zone_choice never
        const uint64_t *origins
        const uint64_t *origin_clocks
        size_t row
        int wanted
    mr_status mr_times_part(mr_cpu_level, mr_column *, const mr_column *, size_t, mr_time_part)
    mr_status mr_times_floor_to(mr_cpu_level, mr_column *, const mr_column *, size_t, int, int64_t, int64_t, int64_t)
    mr_status mr_times_move(mr_cpu_level, mr_column *, const mr_column *, size_t, int, uint32_t, int64_t)
    mr_status mr_times_scale(mr_cpu_level, mr_column *, const mr_column *, size_t, int64_t, int64_t)
    mr_status mr_times_total(mr_cpu_level, mr_column *, const mr_column *, size_t, int64_t)
    size_t mr_times_parse(mr_column *, const mr_column *, size_t, const char *)
    mr_status mr_times_format(mr_column *, const mr_column *, size_t, mr_string, mr_arena *)
    mr_status mr_times_convert(mr_zone *, mr_column *, const mr_column *, size_t)

PARTS = (
    "weekday", "week", "iso_year", "quarter", "ordinal_day", "days_in_month", "is_leap_year", "millisecond",
    "microsecond", "nanosecond",
)
CHOICES = ("raise", "null", "earliest", "latest")
"""The ways to resolve a local time that is ambiguous or does not exist in a time zone."""

cdef enum Kind:
    PART, FLOOR_TO, MOVE, SCALE, TOTAL, PARSE, FORMAT, CONVERT

KINDS = ("part", "floor_to", "move", "scale", "total", "parse", "format", "convert")


cdef class TimeFunction(Function):
    """A date or time operation on one column.

    Args:
        kind: one of :data:`KINDS`, which selects the C function ``mr_times_KIND``.
        given, made: the types of the argument and of the result.
        numbers: the C function's remaining arguments. For ``parse``: whether invalid text raises instead of giving
            null. For ``convert``: ``to_utc``, and the indexes in :data:`CHOICES` for ambiguous and for nonexistent
            times.
        text: the format, the pattern, or the name of a time zone. With a zone, ``floor_to`` and ``move`` work in local
            time, and ``move`` takes a fourth number: the elapsed microseconds to add afterwards.
        explain: a function ``(value, is_out_of_range)`` that returns the error message for a failed value. The value is
            None if it is a time that Python cannot represent.
    """

    cdef Kind kind
    cdef mr_cpu_level level
    cdef _c.mr_type argument_type, result_type
    cdef int64_t numbers[4]
    cdef bytes text
    cdef mr_string pattern
    cdef mr_zone zone
    cdef object explain, zone_info
    cdef Pages days

    def __init__(self, str kind not None, str given not None, str made not None, numbers, bytes text not None, explain):
        self.kind = <Kind><int>KINDS.index(kind)
        self.text = text
        self.explain = explain
        self.level = MR_CPU_AVX2 if active().startswith("avx") else MR_CPU_SCALAR
        self.argument_type = <_c.mr_type>number_of_type(given)
        self.result_type = <_c.mr_type>number_of_type(made)
        self.pattern = mr_string(<const uint8_t *><const char *>text, len(text))
        for index, number in zip(range(4), numbers):
            self.numbers[index] = number
        if self.kind == CONVERT or (text and self.kind in (FLOOR_TO, MOVE)):
            import zoneinfo

            self.zone_info = zoneinfo.ZoneInfo(text.decode())
            self.days = Pages(MR_ZONE_DAYS * sizeof(mr_zone_day))
            self.zone.days = <mr_zone_day *>self.days.address
        if self.kind == CONVERT:
            self.zone.to_utc = self.numbers[0]
            self.zone.twice = <mr_zone_choice>self.numbers[1]
            self.zone.never = <mr_zone_choice>self.numbers[2]

    def of(self, value):
        """Applies the operation to a single Python value, by running it on a one-row batch, and returns the result.

        Raises:
            OverflowError: the operation fails on this value.
        """
        cdef uint64_t number = 0
        cdef uint64_t result = 0
        cdef uint8_t null = 0
        cdef double real
        cdef mr_string string, result_text
        cdef mr_column a, out
        cdef bytes text = b""
        cdef bytearray buffer = bytearray(8 * self.pattern.size + 1 if self.kind == FORMAT else 0)
        cdef mr_arena arena = mr_arena(buffer, len(buffer), 0)
        if self.argument_type == _c.MR_TYPE_STRING:
            text = value.encode(errors="replace")
        elif self.argument_type == _c.MR_TYPE_FLOAT:
            real = value
            memcpy(&number, &real, sizeof(real))
        elif self.argument_type == _c.MR_TYPE_INT:
            number = <uint64_t><int64_t>value
        elif count_of(value, <int64_t *>&number) != self.argument_type:
            raise TypeError(f"the value {value!r} does not have the argument type of this time operation")
        string = mr_string(<const uint8_t *><const char *>text, len(text))
        memset(&a, 0, sizeof(a))
        out = a
        a.type = self.argument_type
        a.numbers = &number
        a.strings = &string
        out.type = self.result_type
        out.numbers = &result
        out.strings = &result_text
        out.null = &null
        if self.run(&out, &a, &a, &a, 1, &arena):
            raise self.error
        if out.nulls:
            return None
        if self.result_type == _c.MR_TYPE_STRING:
            return (<const char *>result_text.at)[:result_text.size].decode()
        return value_at(&out, 0)

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        """Computes a batch into ``out``. If a row fails, sets ``self.error`` and returns ``MR_CORRUPT``."""
        cdef size_t row = 0
        cdef mr_status status = self.call_kernel(out, a, rows, text, &row)
        if status == _c.MR_OK or status == _c.MR_NEED_ROOM:
            return status
        if status == _c.MR_OVERFLOW:
            row = self.first_out_of_range(out, a, rows)
        with gil:
            try:
                if status != _c.MR_FAULT:
                    self.error = OverflowError(self.explain(value_at(a, row), status == _c.MR_OVERFLOW))
            except BaseException as error:
                self.error = error
        return _c.MR_CORRUPT

    cdef size_t first_out_of_range(self, mr_column *out, const mr_column *a, size_t rows) noexcept nogil:
        """Returns the first row whose result overflows, found by recomputing the rows one at a time."""
        cdef mr_column single_row = a[0]
        cdef mr_arena empty_arena = mr_arena(NULL, 0, 0)
        cdef size_t row, ignored
        single_row.nulls = 0
        for row in range(rows):
            single_row.numbers = a.numbers + row
            if a.nulls and a.null[row]:
                continue
            if self.call_kernel(out, &single_row, 1, &empty_arena, &ignored) == _c.MR_OVERFLOW:
                return row
        return 0

    cdef mr_status call_kernel(
        self, mr_column *out, const mr_column *a, size_t rows, mr_arena *text, size_t *row
    ) noexcept nogil:
        """Runs this operation's C function on a batch, and returns its status.

        On ``MR_CORRUPT``, ``row`` receives the failed row. On ``MR_FAULT``, ``self.error`` is set.
        """
        cdef const int64_t *n = self.numbers
        if self.kind == CONVERT:
            return self.convert(self.zone, out, a, rows, row)
        if self.zone.days:
            return self.move_in_zone(out, a, rows, row)
        if self.kind == PART:
            return mr_times_part(self.level, out, a, rows, <mr_time_part>n[0])
        if self.kind == FLOOR_TO:
            return mr_times_floor_to(self.level, out, a, rows, <int>n[0], n[1], n[2], n[3])
        if self.kind == MOVE:
            return mr_times_move(self.level, out, a, rows, <int>n[0], <uint32_t>n[1], n[2])
        if self.kind == SCALE:
            return mr_times_scale(self.level, out, a, rows, n[0], n[1])
        if self.kind == TOTAL:
            return mr_times_total(self.level, out, a, rows, n[0])
        if self.kind == FORMAT:
            return mr_times_format(out, a, rows, self.pattern, text)
        row[0] = mr_times_parse(out, a, rows, <const char *>self.pattern.at)
        return _c.MR_CORRUPT if row[0] < rows and n[0] else _c.MR_OK

    cdef mr_status move_in_zone(self, mr_column *out, const mr_column *a, size_t rows, size_t *row) noexcept nogil:
        """Converts UTC timestamps to local time, truncates or shifts them, and converts them back to UTC."""
        cdef const int64_t *n = self.numbers
        cdef uint64_t numbers[4][MR_BATCH]
        cdef uint8_t null[4][MR_BATCH]
        cdef mr_column origins = scratch_column(a, numbers[0], null[0])
        cdef mr_column local = scratch_column(a, numbers[1], null[1])
        cdef mr_column moved = scratch_column(a, numbers[2], null[2])
        cdef mr_column instants = scratch_column(a, numbers[3], null[3])
        cdef bint truncates = self.kind == FLOOR_TO
        cdef mr_zone back = self.zone
        back.to_utc = True
        back.origins = origins.numbers
        back.origin_clocks = local.numbers
        back.twice = MR_ZONE_BY_ORIGIN
        # Choose how to resolve a result in a gap, that is, a local time that does not exist.
        if truncates:
            back.never = MR_ZONE_GAP_END
        elif n[1]:  # a day of the month was requested
            back.never = MR_ZONE_KEEP_DATE
        else:
            back.never = MR_ZONE_KEEP_OFFSET
        # Rounding adds half a period in UTC, because in local time that could jump over the repeated hour.
        cdef mr_status status = mr_times_move(self.level, &origins, a, rows, 0, 0, n[3] if truncates else 0)
        status = status or self.convert(self.zone, &local, &origins, rows, row)
        if truncates:
            status = status or mr_times_floor_to(self.level, &moved, &local, rows, <int>n[0], n[1], n[2], 0)
            return status or self.convert(back, out, &moved, rows, row)
        status = status or mr_times_move(self.level, &moved, &local, rows, <int>n[0], <uint32_t>n[1], n[2])
        status = status or self.convert(back, &instants, &moved, rows, row)
        return status or mr_times_move(self.level, out, &instants, rows, 0, 0, n[3])

    cdef mr_status convert(
        self, mr_zone zone, mr_column *out, const mr_column *a, size_t rows, size_t *row
    ) noexcept nogil:
        """Converts timestamps between UTC and local time, loading missing days into the zone's offset table.

        ``zone`` is passed by value: threads may share its table, but each needs its own row position.
        """
        cdef mr_status status
        while True:
            status = mr_times_convert(&zone, out, a, rows)
            if status != _c.MR_NEED_ROOM:
                row[0] = zone.row
                return status
            with gil:
                try:
                    self.load_zone_day(zone.wanted)
                except BaseException as error:
                    self.error = error
                    return _c.MR_FAULT

    cdef int load_zone_day(self, int day) except -1:
        """Caches the zone's UTC offsets at the start and end of ``day``, and the second at which they change."""
        cdef mr_zone_day *entry = &self.zone.days[<uint32_t>(day - MR_ZONE_FIRST) % MR_ZONE_DAYS]
        cdef int64_t start = <int64_t>min(max(day, MR_DATE_MIN + 2), MR_DATE_MAX - 2) * 86400
        cdef int low = 0
        cdef int high = 86400
        cdef int middle
        cdef int before = self.utc_offset_at(start)
        cdef int after = self.utc_offset_at(start + high)
        # Binary search for the transition; a day has at most one.
        while before != after and high - low > 1:
            middle = (low + high) // 2
            if self.utc_offset_at(start + middle) == before:
                low = middle
            else:
                high = middle
        entry.day = day - MR_ZONE_FIRST
        entry.before = before
        entry.after = after
        entry.change = high
        return 0

    cdef object utc_offset_at(self, int64_t second):
        """Returns the zone's UTC offset in seconds at the given Unix time."""
        instant = object_of(_c.MR_TYPE_TIMESTAMP, second * 1000000).replace(tzinfo=self.zone_info)
        return int(self.zone_info.fromutc(instant).utcoffset().total_seconds())


cdef inline mr_column scratch_column(const mr_column *like, uint64_t *numbers, uint8_t *null) noexcept nogil:
    """Returns a copy of the column struct ``like`` that uses the given buffers."""
    cdef mr_column column = like[0]
    column.numbers = numbers
    column.null = null
    return column


cdef object value_at(const mr_column *column, size_t row):
    """Returns a row's value as a Python object, or None for a time outside Python's range."""
    cdef double real
    if column.type == _c.MR_TYPE_STRING:
        return (<const char *>column.strings[row].at)[:column.strings[row].size].decode(errors="replace")
    if column.type == _c.MR_TYPE_FLOAT:
        memcpy(&real, &column.numbers[row], sizeof(real))
        return real
    try:
        return object_of(column.type, <int64_t>column.numbers[row])
    except OverflowError:
        return None
