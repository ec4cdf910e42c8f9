"""Pairs each row of a batch with each row of the right input of a cross join, in left-major order."""
from mrcore.kernels.base._c cimport uint32_t
from mrcore.kernels.join cimport _c
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    ROWS_MAX = 1024  # MR_BATCH


cdef class CrossProduct:
    """Gives the columns of a batch, and behind them those of the right rows.

    Later steps may change a batch in place, so no batch comes out twice: values that repeat are gathered anew.

    Args:
        types, right_types: of the columns of a batch, and of the right rows.
        right: all right rows as one batch; or a function that reads them, in batches that it decodes for each call.
    """

    cdef tuple types, right_types
    cdef object right
    cdef Columns gathered, results
    cdef uint32_t[ROWS_MAX] left_rows, right_rows  # of each pair

    def __init__(self, types, right_types, right):
        self.types = tuple(types)
        self.right_types = tuple(right_types)
        if isinstance(right, Columns):
            check_batch(right, self.right_types)
        self.right = right
        self.gathered = Columns(self.types + self.right_types)
        self.results = Columns(self.types + self.right_types)

    def run(self, Columns left not None):
        """Returns the pairs of a batch: as one batch, or as an iterable of them, each valid until the next."""
        check_batch(left, self.types)
        if not isinstance(self.right, Columns):
            return self.pairs_with_batches(left)
        cdef Columns right = self.right
        if right.rows != 1 or not left.rows:
            return self.pairs_with_batch(left, right)
        self.pass_on(left, 0)
        self.gather(right, left.count, self.right_rows, left.rows)  # these indices have stayed 0
        return self.finish(left.rows, left, right)

    def pairs_with_batch(self, Columns left, Columns right):
        """Yields full batches, in which the right rows repeat."""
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
        """Yields each batch of right rows once for each left row."""
        cdef size_t left_row, pair
        cdef Columns right
        for left_row in range(left.rows):
            for pair in range(ROWS_MAX):
                self.left_rows[pair] = left_row
            for right in self.right():
                check_batch(right, self.right_types)
                self.gather(left, 0, self.left_rows, right.rows)
                self.pass_on(right, left.count)
                yield self.finish(right.rows, left, right)

    cdef void gather(self, Columns side, size_t first, const uint32_t *rows, size_t count) noexcept:
        """Sets the results from column ``first`` on to some rows of one side."""
        cdef size_t index
        for index in range(side.count):
            _c.mr_lookup_take(&side.column[index], rows, count, &self.gathered.column[first + index])
            self.results.column[first + index] = self.gathered.column[first + index]

    cdef void pass_on(self, Columns side, size_t first) noexcept:
        """Sets them to all rows of one side, without a copy."""
        cdef size_t index
        for index in range(side.count):
            self.results.column[first + index] = side.column[index]

    cdef Columns finish(self, size_t rows, Columns left, Columns right):
        self.results.rows = rows
        self.results.owner = (left, right)
        return self.results


cdef int check_batch(Columns batch, tuple types) except -1:
    if batch.types != types or batch.rows > ROWS_MAX:
        raise ValueError(f"{batch.rows} rows of the types {batch.types}, not {types}")
    return 0
