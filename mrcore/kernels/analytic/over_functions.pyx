"""Computes window functions on sorted arrays (``csrc/analytic/mr_over.h``)."""
from libc.string cimport memchr, memset

from mrcore.kernels.base._c cimport uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, Block
from mrcore.kernels.analytic.partition_order cimport Partitions

FUNCTIONS = (
    "shift", "fill", "first", "len", "cum_count", "cum_sum", "cum_min", "cum_max", "rank_average", "rank_min",
    "rank_max", "rank_dense", "rank_ordinal", "rolling_count", "rolling_sum", "rolling_mean", "rolling_min",
    "rolling_max",
)  # in the order of mr_over_kind


cdef str result_type(str function, str argument_type):
    """Returns the column type that a window function produces."""
    if function in ("rank_average", "rolling_mean"):
        return "float"
    if function == "len" or function.startswith("rank") or function.endswith("count"):
        return "int"
    return argument_type


def evaluate(
    Partitions partitions not None, str function not None, Array argument, *, uint64_t size=0, uint64_t min_count=0,
    bint is_reversed=False, bint is_wide=False, Array times=None, Array frame_starts=None, str closed="right",
):
    """Evaluates a window function from :data:`FUNCTIONS` on all partitions, and returns one result per row.

    ``csrc/analytic/mr_over.h`` describes the options.

    Args:
        argument, times, frame_starts: arrays sorted by partition and then by the function's order. For ``len`` and the
            counts, ``argument`` may be None, to count rows.
        closed: which ends of a time frame are inclusive: ``left``, ``right``, ``both`` or ``none``.

    Raises:
        OverflowError: a sum does not fit its type.
    """
    cdef _c.mr_over over
    cdef _c.mr_status status
    cdef Array array
    cdef Block scratch = None
    cdef const uint64_t *offsets = partitions.bounds()
    cdef size_t rows = partitions.rows
    memset(&over, 0, sizeof(over))
    over.kind = <_c.mr_over_kind><int>FUNCTIONS.index(function)
    for array in (argument, times, frame_starts):
        if array is not None:
            array.check_full(rows)
    check_arguments(function, argument, size, is_wide, times)
    if argument is not None:
        over.argument = argument.array
    if times is not None:
        over.times = times.array
    if frame_starts is not None:
        over.frame_starts = frame_starts.array.values
    over.size = size
    over.min_count = min_count
    over.is_reversed = is_reversed
    over.is_wide = is_wide
    over.includes_start = closed in ("left", "both")
    over.includes_end = closed in ("right", "both")
    over.frame_sums = _c.mr_dispatch_frame_sums(dispatch())
    if function.startswith("rolling"):
        scratch = partitions.workspace.take(partitions.largest * sizeof(uint64_t))
        over.scratch = <uint64_t *>scratch.address
    cdef Array result = Array(partitions.workspace, result_type(function, argument.type if argument else "int"), rows)
    result.add_nulls(False)
    # Sums of 128-bit numbers are stored as new byte strings. Other text results point into the argument's text.
    if is_wide and function.endswith("sum"):
        result.reserve_text(rows * (_c.MR_ARRAY_SIZE_BYTES + _c.MR_WIDE_BYTES))
    elif _c.mr_type_is_text(result.array.type):
        result.share_text(argument)
    over.result = result.array
    with nogil:
        status = _c.mr_over_run(&over, offsets, partitions.table.count)
    partitions.workspace.give(scratch)
    if status != _c.MR_OK:
        raise OverflowError(function)
    result.filled = rows
    if memchr(result.array.nulls, 1, rows) == NULL:  # no nulls: drop the flags, so that later steps skip them
        partitions.workspace.give(result.nulls)
        result.nulls = None
        result.array.nulls = NULL
    return result


cdef int check_arguments(str function, Array argument, uint64_t size, bint is_wide, Array times) except -1:
    """Raises ValueError if a window function does not support these arguments."""
    cdef bint is_text = argument is not None and _c.mr_type_is_text(argument.array.type)
    if argument is None and function != "len" and not function.endswith("count"):
        raise ValueError(f"{function} needs an argument")
    if is_wide and not is_text:
        raise ValueError("is_wide requires a text or binary argument, because wide numbers are stored as bytes")
    if is_text and (function == "rolling_mean" or (function.endswith("sum") and not is_wide)):
        raise ValueError(f"{function} does not support text values")
    if function.startswith("rolling") and times is None and not size:
        raise ValueError("a rolling function needs times or a frame size of at least 1 row")
    return 0
