"""Drops rows before a sort with a limit, once they cannot be among the first (``csrc/groupby/mr_top_bound.h``).

The filter samples passing rows as *candidates*. It periodically sorts them, keeps the first ``limit``, and makes the
last of these the *bound*. A row passes only if it sorts before the bound; dropping ties is correct because the sort is
stable. Of n rows in random order, about ``limit * (1 + ln(n / limit))`` pass.

A scan can test the leading key columns against the same bound before it reads the rest of a row.
"""
from libc.string cimport memset

from mrcore.kernels.base._c cimport mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.shuffle._c cimport mr_flat_batch, mr_flat_put_keys
from mrcore.kernels.shuffle.flat_rows cimport RowLayout
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    SCRATCH_BYTES = 64 << 10  # buffer for one sort key; a row with a longer key never becomes the bound
    CANDIDATE_BYTES = 200  # estimated Python object overhead of a candidate
    VALUE_BYTES = 48  # estimated overhead per key column of a candidate
    # Each candidate costs one credit. This limits the overhead when rows arrive in reverse order and all pass.
    FIRST_CREDIT = 128  # the initial credit, in addition to twice the limit
    ROWS_PER_CREDIT = 32
    # With a large limit, sampling starts only after enough rows have passed to justify the cost of the candidates.
    CANDIDATE_COST = 8  # a candidate costs as much as sorting this many rows
    CACHED_CANDIDATES = 16384  # more objects than this are slow to sort and to garbage-collect
    UNCACHED_COST = 128  # the extra cost of each candidate beyond CACHED_CANDIDATES


cdef class TopFilter:
    """Drops the rows that cannot be among the first ``limit`` rows of a sort.

    The bound comes from a sample of the rows that have passed. Any sample is correct; a smaller one drops fewer rows.

    Args:
        types: the column types of a batch.
        order: ``(column, descends)`` for each column of the sort key.
        limit: the number of rows wanted, at least 1.
        bytes_max: the memory limit for the sampled keys.

    Attributes:
        key_types: the types of the sort key's columns.
    """

    def __init__(self, types, order, size_t limit, size_t bytes_max):
        cdef size_t index
        if not limit or not order:
            raise ValueError(
                f"a top-k filter needs a positive limit and a sort key, got limit {limit} and {len(order)} key "
                "columns"
            )
        self.layout = RowLayout(types, "sorted", [(column, False, descends) for column, descends in order])
        self.layout.layout.count = 0  # no values follow these keys
        self.key_count = len(order)
        self.memory = Pages(2 * self.key_count * sizeof(_c.mr_top_bound))  # with a copy for test_leading()
        self.bound = <_c.mr_top_bound *>self.memory.address
        for index in range(self.key_count):
            self.bound[index].column = order[index][0]
            self.bound[index].descends = order[index][1]
        self.key_types = tuple([self.layout.types[column] for column, _ in order])
        self.kept = Columns(types)
        self.scratch = Pages(SCRATCH_BYTES)
        self.candidates = []
        self.limit = min(limit, <size_t>1 << 40)
        self.credit = 2 * self.limit + FIRST_CREDIT
        self.rows_to_wait = CANDIDATE_COST * (self.limit - min(self.limit, <size_t>FIRST_CREDIT))
        self.rows_to_wait += UNCACHED_COST * (self.limit - min(self.limit, <size_t>CACHED_CANDIDATES))
        self.bytes_max = bytes_max if self.limit * CANDIDATE_BYTES < bytes_max else 0

    def keep(self, Columns columns not None):
        """Returns the rows of a batch that may be among the first ``limit``, valid as long as the batch is."""
        cdef size_t count = columns.rows
        cdef size_t sampled, index
        if columns.types != self.layout.types:
            raise ValueError(f"expected columns of types {self.layout.types}, got {columns.types}")
        if self.rows_to_wait:
            self.rows_to_wait -= min(self.rows_to_wait, count)
            return columns
        if self.has_bound:
            count = _c.mr_top_bound_select(self.bound, self.key_count, False, columns.column, count, self.selection)
        # Sample the last passing rows as candidates, as far as credit and memory allow.
        self.credit += 1 + columns.rows // ROWS_PER_CREDIT
        sampled = min(count, self.credit) if self.held_bytes < self.bytes_max else 0
        self.credit -= sampled
        for index in range(count - sampled, count):
            self.offer(columns, self.selection[index] if self.has_bound else index)
        # Update the bound once there are `limit` candidates, and then whenever there are an eighth more.
        if sampled and <size_t>len(self.candidates) >= self.limit + (self.limit // 8 if self.has_bound else 0):
            self.tighten()
        return columns if count == columns.rows else take_rows(columns, self.selection, count, self.kept)

    cdef int offer(self, Columns columns, size_t row) except -1:
        """Records a row as a candidate for the bound, the sort key at which the filter starts to drop rows.

        A candidate is ``(normalized key, memory size, key values)``. The row is skipped if memory is full or its key is
        too long.
        """
        cdef mr_flat_batch batch
        cdef const mr_column *column
        cdef uint8_t *scratch = <uint8_t *>self.scratch.address
        cdef list values = []
        cdef size_t index, size
        if self.held_bytes >= self.bytes_max:
            return 0
        if mr_flat_put_keys(&self.layout.layout, columns.column, row, row + 1, scratch, SCRATCH_BYTES, &batch):
            return 0
        for index in range(self.key_count):
            column = &columns.column[self.bound[index].column]
            if column.nulls and column.null[row]:
                values.append(None)
            elif _c.mr_type_is_text(column.type):
                values.append((<const char *>column.strings[row].at)[:column.strings[row].size])
            else:
                values.append(column.numbers[row])
        size = CANDIDATE_BYTES + VALUE_BYTES * self.key_count + 2 * batch.key_size[0]
        self.candidates.append(((<const char *>batch.key[0])[:batch.key_size[0]], size, values))
        self.held_bytes += size
        return 0

    cdef int tighten(self) except -1:
        """Keeps the first ``limit`` sampled sort keys. The last of them becomes the cutoff for later rows."""
        cdef size_t index
        self.candidates.sort()
        for _, size, _ in self.candidates[self.limit:]:
            self.held_bytes -= size
        del self.candidates[self.limit:]
        self.bound_values = self.candidates[-1][2]  # keeps the strings alive that the bound points to
        for index in range(self.key_count):
            value = self.bound_values[index]
            self.bound[index].is_null = value is None
            if isinstance(value, bytes):
                self.bound[index].text = mr_string(<const uint8_t *><const char *>value, len(<bytes>value))
            elif value is not None:
                self.bound[index].number = value
        self.has_bound = True
        return 0

    cdef void test_leading(self, const mr_column *columns, uint32_t count, size_t rows, uint64_t *truths) noexcept:
        """Sets ``truths`` to 1 for each row that may pass and 0 otherwise, given the first ``count`` key columns."""
        cdef _c.mr_top_bound *leading = self.bound + self.key_count
        cdef size_t index
        if not self.has_bound:
            for index in range(rows):
                truths[index] = 1
            return
        for index in range(count):
            leading[index] = self.bound[index]
            leading[index].column = index
        memset(truths, 0, rows * sizeof(uint64_t))
        for index in range(
            _c.mr_top_bound_select(leading, count, count < self.key_count, columns, rows, self.selection)
        ):
            truths[self.selection[index]] = 1


def numbered_rows(Columns rows not None, Columns numbers not None, Columns into not None):
    """Fills ``into`` with the rows of ``rows`` whose indexes are in the last column of ``numbers``, and returns it."""
    cdef uint32_t[1024] selection
    cdef size_t index
    if into.types != rows.types or numbers.types[-1:] != ("int",):
        raise ValueError(
            f"expected equal source and target types, and row numbers in a last int column, got {rows.types}, "
            f"{into.types} and {numbers.types}"
        )
    for index in range(numbers.rows):
        if numbers.column[numbers.count - 1].numbers[index] >= rows.rows:
            raise IndexError(f"a row number is out of range for a batch of {rows.rows} rows")
        selection[index] = <uint32_t>numbers.column[numbers.count - 1].numbers[index]
    return take_rows(rows, selection, numbers.rows, into)


cdef Columns take_rows(Columns rows, const uint32_t *selection, size_t count, Columns into):
    """Copies the selected rows to ``into``, and returns it. Strings still point into ``rows``."""
    _c.mr_top_rows_take(rows.column, rows.count, selection, count, into.column)
    into.rows = count
    into.decode = rows.decode
    into.owner = rows
    return into
