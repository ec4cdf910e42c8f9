"""The as-of join: matches each row with the right-side row of its partition that is closest in time, if any.

``csrc/analytic/mr_asof.h`` describes the search.
"""
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, ArrayReader, Block
from mrcore.kernels.analytic.partition_order cimport PartitionKeys, Partitions, RowOrder
from mrcore.kernels.values.columns cimport Columns

STRATEGIES = ("backward", "forward", "nearest")  # in the order of mr_asof_strategy


cdef class AsofJoin:
    """Matches batches of left rows with right rows that are stored in arrays.

    Args:
        order: the right rows, sorted by partition and then by time, if any. It must not be freed before this object.
        keys: encodes the partition keys of the left rows.
        reader: builds the output from the carried left columns and the right arrays.
        times: the times of the right rows, in input order and without nulls. With None, each left row matches the first
            row of its partition.
        time_column: the index of the time among the left columns.
        tolerance: the maximum distance, as a number of the times' type, or None for no limit.
    """

    cdef _c.mr_asof asof
    cdef RowOrder order
    cdef Block entries, hints
    cdef PartitionKeys keys
    cdef ArrayReader reader
    cdef Array times
    cdef size_t time_column
    cdef uint64_t[1024] matches

    def __init__(
        self, RowOrder order not None, PartitionKeys keys not None, ArrayReader reader not None, Array times=None, *,
        size_t time_column=0, str strategy="backward", bint allows_equal=True, tolerance=None,
    ):
        cdef Partitions partitions = order.partitions
        cdef double real
        if reader.arrays and reader.rows != partitions.rows:
            raise ValueError(f"expected right-side arrays of {partitions.rows} rows, got {reader.rows}")
        self.order = order
        self.keys = keys
        self.reader = reader
        self.asof.offsets = partitions.bounds()
        self.asof.count = partitions.table.count
        self.asof.order = order.entries()
        self.entries = order.order
        if times is None:
            return
        if keys.types[time_column] != times.type:
            raise ValueError(
                f"the left and right times must have the same type, got {keys.types[time_column]} and {times.type}"
            )
        self.time_column = time_column
        self.times = order.arranged(times)
        self.hints = partitions.workspace.take(partitions.table.count * sizeof(uint64_t), True)
        self.asof.times = self.times.array
        self.asof.hints = <uint64_t *>self.hints.address
        self.asof.strategy = <_c.mr_asof_strategy><int>STRATEGIES.index(strategy)
        self.asof.allows_equal = allows_equal
        self.asof.has_tolerance = tolerance is not None
        if tolerance is not None and times.type == "float":
            real = abs(tolerance)  # turns -0.0 into 0.0
            memcpy(&self.asof.tolerance, &real, sizeof(real))
        elif tolerance is not None:
            self.asof.tolerance = tolerance

    def run(self, Columns batch not None):
        """Returns the batch's pass-through columns, followed by those of each row's match, or nulls if it has none.

        The result is valid until the next call.
        """
        if batch.types != self.keys.types or self.order.order is not self.entries:
            raise ValueError(
                f"an as-of join needs a row order that was not freed and a batch with the types {self.keys.types}, "
                f"got {batch.types}"
            )
        self.order.partitions.find(self.keys, batch, self.matches)
        _c.mr_asof_match(&self.asof, &batch.column[self.time_column], batch.rows, self.matches)
        return self.reader.fill(batch, 0, self.matches, batch.rows)
