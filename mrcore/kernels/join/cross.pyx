"""Pairs each row of a batch with each row of the right input of a cross join, in left-major order."""
from mrcore.kernels.base._c cimport uint32_t
from mrcore.kernels.join cimport _c
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    ROWS_MAX = 1024  # MR_BATCH


cdef class CrossProduct:
    """Cross-joins each left batch with the right input. The output has the left columns, then the right columns.

    Later steps may modify a batch in place, so repeated values are copied again for every output batch.

    Args:
        types, right_types: the column types of the left and of the right input.
        right: the whole right input as one batch, or a function that returns freshly decoded batches on every call.
    """

    cdef tuple types, right_types
    cdef object right
    cdef Columns gathered, results
    cdef uint32_t[ROWS_MAX] left_rows, right_rows  # the source rows of each output row

    def __init__(self, types, right_types, right):
        self.types = tuple(types)
        self.right_types = tuple(right_types)
        if isinstance(right, Columns):
            check_batch(right, self.right_types)
        self.right = right
        self.gathered = Columns(self.types + self.right_types)
        self.results = Columns(self.types + self.right_types)

    def run(self, Columns left not None):
        """Returns the joined rows for a left batch: one batch, or an iterable of batches, each valid until the next."""
        check_batch(left, self.types)
        if not isinstance(self.right, Columns):
            return self.pairs_with_batches(left)
        cdef Columns right = self.right
        if right.rows != 1 or not left.rows:
            return self.pairs_with_batch(left, right)
        self.share_columns(left, 0)
        self.gather(right, left.count, self.right_rows, left.rows)  # `right_rows` is still all zeros
        return self.finish(left.rows, left, right)

    def pairs_with_batch(self, Columns left, Columns right):
        """Yields the cross product of two batches, in batches of up to ``ROWS_MAX`` rows."""
        cdef size_t left_row = 0
        cdef size_t right_row = 0
        cdef size_t count
        while left_row < left.rows and right.rows:
            count = 0
            while count < ROWS_MAX and left_row < left.rows:
                self.left_rows[count] = left_row
                self.right_rows[count] = right_row
                count += 1
                right_row += 1
                if right_row == right.rows:
                    right_row = 0
                    left_row += 1
            self.gather(left, 0, self.left_rows, count)
            self.gather(right, left.count, self.right_rows, count)
            yield self.finish(count, left, right)

    def pairs_with_batches(self, Columns left):
        """Yields the cross product of a left batch and the right input, which is reread for each left row."""
        cdef size_t left_row, pair
        cdef Columns right
        for left_row in range(left.rows):
            for pair in range(ROWS_MAX):
                self.left_rows[pair] = left_row
            for right in self.right():
                check_batch(right, self.right_types)
                self.gather(left, 0, self.left_rows, right.rows)
                self.share_columns(right, left.count)
                yield self.finish(right.rows, left, right)

    cdef void gather(self, Columns side, size_t first, const uint32_t *rows, size_t count) noexcept:
        """Copies the given rows of one input to the result columns, starting at column ``first``."""
        cdef size_t index
        for index in range(side.count):
            _c.mr_lookup_take(&side.column[index], rows, count, &self.gathered.column[first + index])
            self.results.column[first + index] = self.gathered.column[first + index]

    cdef void share_columns(self, Columns side, size_t first) noexcept:
        """Uses the columns of one input as result columns, starting at column ``first``, without copying."""
        cdef size_t index
        for index in range(side.count):
            self.results.column[first + index] = side.column[index]

    cdef Columns finish(self, size_t rows, Columns left, Columns right):
        """Returns the result batch with its row count set, keeping both inputs alive."""
        self.results.rows = rows
        self.results.owner = (left, right)
        return self.results


cdef int check_batch(Columns batch, tuple types) except -1:
    if batch.types != types or batch.rows > ROWS_MAX:
        raise ValueError(
            f"expected at most {ROWS_MAX} rows of the types {types}, got {batch.rows} rows of {batch.types}"
        )
    return 0
