"""Applies conditions to the column cursors of a scan, before it fetches the other columns (late materialization).

Each condition narrows the selection vector of a window of rows (``csrc/formats/mr_selection.h``). A condition on a
single dictionary-encoded column is evaluated once per dictionary entry, and rows look up the result by code. Other
conditions are evaluated on the selected rows.

Conditions are periodically sorted by estimated cost per rejected row. No timings are used, so the same rows always give
the same batches.
"""
from libc.string cimport memset

from mrcore.kernels.base._c cimport mr_column, mr_dictionary, mr_string, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.expr._c cimport mr_dictionary_column
from mrcore.kernels.expr.compute cimport Computer
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats.parquet_pages cimport ColumnCursor
from mrcore.kernels.groupby.top_filter cimport TopFilter
from mrcore.kernels.join.lookup cimport KeyFilter
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.base.memory import BATCH_MEMORY_DEFAULT, BATCH_MEMORY_LIMIT, BatchTooLargeError
from mrcore.kernels.formats.parquet_pages import BadValueError

cdef enum:
    BATCH = 1024  # the maximum rows in a batch; must equal MR_BATCH
    REORDER_WINDOWS = 16  # the conditions are reordered once per this many windows
    TRIAL_ROWS = 4096  # rows tested before the selectivity of an optional condition is checked
    PAUSE_WINDOWS = 64  # windows for which that condition is skipped if over 75% of the rows passed
    # Estimated costs per row and column, in units of one lookup by dictionary code.
    NUMBER_COST = 2
    TEXT_COST = 12
assert BATCH == _c.MR_BATCH


cdef class Condition:
    """A predicate on some columns of a scan.

    Args:
        indices, types: the positions in the scan and the types of these columns.
        test: a ``Computer`` over these columns whose only result is a bool, or the key filter of a join.
        top: the filter of a sort with a limit. The computer's results are then the leading columns of the sort key.
        is_optional: whether the rows are tested again later, so that false positives are allowed here.
    """

    cdef list indices
    cdef Columns values  # the values of the selected rows
    cdef Pages codes  # the dictionary codes of the selected rows, for text columns
    cdef Computer computer
    cdef KeyFilter keys
    cdef TopFilter top
    cdef const void *vector
    cdef bint is_optional
    cdef double row_cost  # the estimated cost of testing one row
    cdef double cost, tested, passed  # decaying sums over recent windows
    cdef size_t pause  # the number of windows for which the condition is still skipped
    cdef uint64_t serial  # identifies the dictionary that `passes` was computed for
    cdef bytearray passes
    cdef bint rejects_all  # neither null nor any entry of that dictionary passes
    cdef uint64_t truths[BATCH]

    def __init__(self, indices, types, test, *, bint is_optional=False, TopFilter top=None):
        cdef size_t index
        self.top = top
        self.indices = list(indices)
        self.values = Columns(types)
        self.is_optional = is_optional
        self.vector = dispatch().vector
        self.codes = Pages(self.values.count * BATCH * sizeof(uint32_t))
        if isinstance(test, KeyFilter):
            self.keys = test
        else:
            self.computer = test
        if not self.indices or len(self.indices) != self.values.count or not self.has_matching_types():
            raise ValueError(
                f"the predicate does not take columns of types {self.values.types}, or does not return a bool"
            )
        for index in range(self.values.count):
            self.row_cost += TEXT_COST if _c.mr_type_is_text(self.values.column[index].type) else NUMBER_COST
        self.row_cost += NUMBER_COST if self.computer is None else self.computer.count / 2.0

    cdef bint has_matching_types(self) except -1:
        """Returns whether the predicate accepts the condition's column types and has the required result types."""
        cdef size_t index
        if self.computer is None:
            return self.keys is not None and self.keys.table.key_types == self.values.types
        result_types = ("bool",) if self.top is None else self.top.key_types[:max(1, self.computer.results.count)]
        if self.computer.read != self.values.count or self.computer.results.types != result_types:
            return False
        for index in range(self.values.count):
            if self.computer.computer.column[index].type != self.values.column[index].type:
                return False
        return True

    cdef Py_ssize_t narrow(self, list cursors, size_t rows, size_t rows_left, uint16_t *selection,
                           size_t count) except -1:
        """Removes the rows that fail this condition from ``selection``, and returns the number that remain.

        ``selection`` holds ``count`` indexes into the cursors' current window of ``rows`` rows. ``rows_left`` is the
        number of rows from the start of that window to the end of the scan.
        """
        cdef const uint16_t *input_rows = NULL if count == rows else selection
        cdef const mr_dictionary *dictionary = NULL
        cdef const uint32_t *codes = NULL
        cdef size_t index, remaining
        cdef ColumnCursor first = cursors[<size_t>self.indices[0]]
        if self.rejects_all and first.has_codes_of(self.serial):  # no need to decode the codes
            self.tested += count
            return 0
        # A top-k bound keeps tightening, so results cached per dictionary entry would soon be stale.
        cdef bint is_coded = self.values.count == 1 and self.top is None and first.codes(&codes, &dictionary)
        if is_coded and dictionary.serial != self.serial and dictionary.count <= rows_left // rows * count:
            self.test_entries(dictionary)  # fewer entries than rows expected to reach this condition
        if is_coded and dictionary.serial == self.serial:
            remaining = _c.mr_selection_by_code(codes, <const uint8_t *>self.passes, input_rows, count, selection)
            self.cost += count
        else:
            for index in range(self.values.count):
                self.fetch(cursors[<size_t>self.indices[index]], index, input_rows, count)
            remaining = _c.mr_selection_by_value(self.vector, self.test(self.values.column, count), input_rows, count,
                                                 selection)
            self.cost += self.row_cost * count
        self.tested += count
        self.passed += remaining
        # Pause an optional condition that rejects too few rows.
        if self.is_optional and self.tested >= TRIAL_ROWS and self.passed > 0.75 * self.tested:
            self.pause = PAUSE_WINDOWS
            self.cost = 0
            self.tested = 0
            self.passed = 0
        return remaining

    cdef int fetch(self, ColumnCursor cursor, size_t index, const uint16_t *selection, size_t count) except -1:
        """Loads the selected rows of a column. Text keeps its dictionary codes, so that results can be cached."""
        cdef mr_column *column = &self.values.column[index]
        cdef const mr_dictionary *dictionary = NULL
        cdef const uint32_t *codes = NULL
        cdef size_t row
        cursor.peek(column, selection, count)
        if not _c.mr_type_is_text(column.type) or not cursor.codes(&codes, &dictionary):
            return 0
        column.dictionary = dictionary
        column.codes = <uint32_t *>codes
        if selection != NULL:
            column.codes = <uint32_t *>self.codes.address + index * BATCH
            for row in range(count):
                column.codes[row] = codes[selection[row]]
        return 0

    cdef const uint64_t *test(self, const mr_column *columns, size_t rows) except NULL:
        """Evaluates the predicate, and returns an array with 1 for each passing row and 0 for the others."""
        cdef uint8_t passes[BATCH]
        cdef size_t row
        if self.top is not None:
            return self.test_top(columns, rows)
        if self.computer is None:
            self.keys.test(columns, rows, passes)
        else:
            try:
                if self.test_all(columns, rows):
                    return self.computer.result(0).numbers
                self.test_each(columns, rows, passes)
            except OverflowError:  # the file's statistics were wrong; the later test reports the row
                if not self.is_optional:
                    raise
                memset(passes, 1, rows)
        for row in range(rows):
            self.truths[row] = passes[row]
        return self.truths

    cdef const uint64_t *test_top(self, const mr_column *columns, size_t rows) except NULL:
        """Returns an array with 1 for each row that may still be in the top k of a sort, and 0 for the others.

        All rows pass if their sort keys cannot be computed as one batch.
        """
        cdef Columns keys = self.computer.results
        cdef size_t index
        try:
            if self.test_all(columns, rows):
                for index in range(keys.count):
                    keys.column[index] = self.computer.result(index)[0]
                self.top.test_leading(keys.column, keys.count, rows, self.truths)
                return self.truths
        except OverflowError:  # the file's statistics were wrong; the steps after the scan report the row
            pass
        for index in range(rows):
            self.truths[index] = 1
        return self.truths

    cdef int test_all(self, const mr_column *columns, size_t rows) except -1:
        """Evaluates the expression on all rows at once. Returns False if its text would need too much memory."""
        token = BATCH_MEMORY_LIMIT.set(BATCH_MEMORY_DEFAULT)
        try:
            self.computer.compute(columns, rows)
        except BatchTooLargeError:
            return False
        finally:
            BATCH_MEMORY_LIMIT.reset(token)
        return True

    cdef int test_each(self, const mr_column *columns, size_t rows, uint8_t *passes) except -1:
        """Evaluates the predicate one row at a time, to limit memory use, and stores the results in ``passes``."""
        cdef bytearray buffer = bytearray((self.values.count + 1) * sizeof(mr_column))
        cdef mr_column *single_row = <mr_column *><uint8_t *>buffer
        cdef size_t row, index
        for row in range(rows):
            for index in range(self.values.count):
                single_row[index].type = columns[index].type
                single_row[index].nulls = columns[index].nulls and columns[index].null[row]
                single_row[index].null = columns[index].null + row if columns[index].null != NULL else NULL
                if _c.mr_type_is_text(single_row[index].type):
                    single_row[index].strings = columns[index].strings + row
                else:
                    single_row[index].numbers = columns[index].numbers + row
            self.computer.compute(single_row, 1)
            passes[row] = self.computer.result(0).numbers[0]
        return 0

    cdef int test_entries(self, const mr_dictionary *dictionary) except -1:
        """Evaluates the predicate on each dictionary entry and on null, and caches the results in ``passes``."""
        cdef mr_column column
        cdef mr_string empty = mr_string(NULL, 0)
        cdef uint64_t zero = 0
        cdef uint8_t is_null = 1
        cdef const uint64_t *truths
        cdef uint8_t *passes
        cdef size_t first = 0, rows, row
        self.passes = bytearray(<size_t>dictionary.count + 1)
        self.serial = 0
        self.rejects_all = False
        passes = self.passes
        while first < dictionary.count:
            column = mr_dictionary_column(dictionary, self.values.column[0].type, first)
            rows = min(<size_t>BATCH, dictionary.count - first)
            truths = self.test(&column, rows)
            for row in range(rows):
                passes[first + row] = <uint8_t>truths[row]
            first += rows
        column = mr_column(self.values.column[0].type, 1, &is_null, &zero, &empty, NULL, NULL, NULL)
        passes[first] = <uint8_t>self.test(&column, 1)[0]
        self.serial = dictionary.serial
        self.rejects_all = 1 not in self.passes
        return 0

    cdef double rank(self) noexcept:
        """Returns the estimated cost per rejected row. An untested condition is assumed to reject half the rows."""
        return (self.cost + 2 * self.row_cost) / (self.tested - self.passed + 1)


cdef class Filter:
    """The conjunction of the conditions on one row group. Creating it resets the conditions' statistics."""

    def __init__(self, conditions):
        cdef Condition condition
        self.conditions = list(conditions)
        for condition in self.conditions:
            condition.pause = 0
            condition.cost = 0
            condition.tested = 0
            condition.passed = 0

    cdef Py_ssize_t narrow(self, list cursors, size_t rows, size_t rows_left, uint16_t *selection,
                           size_t count) except -1:
        """Removes the rows that fail any condition from ``selection``, and returns the number that remain.

        Args:
            rows: the size of the cursors' current window.
            rows_left: the number of rows from the start of the window to the end of the scan.
            selection: ``count`` ascending row indexes. If all rows are selected, its contents are undefined, both on
                entry and on return.

        Raises:
            BadValueError: a condition reads an invalid value in a row that the other conditions accept. This does not
                depend on their order.
        """
        cdef Condition condition
        cdef list postponed = None
        if self.windows % REORDER_WINDOWS == 0 or self.windows == 2:
            reorder(self.conditions)
        self.windows += 1
        for condition in self.conditions:
            if condition.pause:
                condition.pause -= 1
            elif count:
                try:
                    count = condition.narrow(cursors, rows, rows_left, selection, count)
                except BadValueError:
                    # Retry at the end, because another condition may reject the row with the bad value.
                    postponed = [*(postponed or ()), condition]
        if postponed is not None:
            for condition in postponed:
                count = count and condition.narrow(cursors, rows, rows_left, selection, count)
        return count


cdef int reorder(list conditions) except -1:
    """Insertion-sorts the conditions by cost per rejected row, and halves their statistics.

    The statistics decay because selectivity changes over the course of sorted data.
    """
    cdef Condition condition
    cdef Py_ssize_t index, position
    for index in range(len(conditions)):
        condition = conditions[index]
        position = index
        condition.cost /= 2
        condition.tested /= 2
        condition.passed /= 2
        while position and (<Condition>conditions[position - 1]).rank() > condition.rank():
            conditions[position] = conditions[position - 1]
            position -= 1
        conditions[position] = condition
    return 0
