"""Plain-data descriptions of window function stages and single joins, as stored in plans and task specs."""

from __future__ import annotations

import msgspec

from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class SortKey(msgspec.Struct, frozen=True, array_like=True):
    """A column by which the rows of each partition are sorted."""

    column: str
    descends: bool = False
    nulls_last: bool = False


class WindowFunction(msgspec.Struct, frozen=True, array_like=True):
    """A window function. The options are documented in ``csrc/analytic/mr_over.h``.

    Attributes:
        name: the name of the result column.
        function: one of :data:`mrcore.kernels.analytic.over_functions.FUNCTIONS`.
        argument: the input column; empty if the function counts rows.
        order: the sort order of the rows within a partition. Input position breaks ties.
        size: the number of rows of a shift or a frame, or the duration of a time-based frame.
        times: the time column of a time-based frame, which is also the only sort key.
        frame_starts: the column with the start time of each frame, if frames differ in length.
    """

    name: str
    function: str
    argument: str = ""
    order: tuple[SortKey, ...] = ()
    is_reversed: bool = False
    size: int = 0
    min_count: int = 0
    times: str = ""
    frame_starts: str = ""
    closed: str = "right"
    is_wide: bool = False

    @property
    def inputs(self) -> tuple[str, ...]:
        """The columns that the function reads, and so needs sorted by ``order``."""
        return tuple(dict.fromkeys(filter(None, (self.argument, self.times, self.frame_starts))))

    @property
    def keeps_type(self) -> bool:
        """Whether its results have the type of its argument."""
        is_count = self.function in ("len", "cum_count", "rolling_count") or self.function.startswith("rank")
        return not is_count and self.function != "rolling_mean"

    def result_type(self, argument_type: str) -> str:
        """Returns the type of its results."""
        if self.keeps_type:
            return argument_type
        return "float" if self.function in ("rank_average", "rolling_mean") else "int"


class Over(msgspec.Struct, frozen=True, array_like=True, tag="over"):
    """Window functions with the same partitioning. Rows with equal keys form a partition, and null equals null.

    Attributes:
        kept: the input columns that are passed to the output, before the result columns.
    """

    kept: tuple[str, ...]
    partition_by: tuple[str, ...]
    functions: tuple[WindowFunction, ...]
    joins_groups = False

    @property
    def operands(self) -> tuple[str, ...]:
        """The input columns that the step reads: partition keys, sort keys and function inputs."""
        names = list(self.partition_by)
        for function in self.functions:
            names += [*[key.column for key in function.order], *function.inputs]
        return tuple(dict.fromkeys(names))

    @property
    def method(self) -> str:
        """The name of the API method that this step implements."""
        return "over"

    def results(self, columns: Sequence[Column], right_columns: Sequence[Column] = ()) -> tuple[Column, ...]:
        """Returns the columns that the step appends to an input with the given columns."""
        types = {column.name: column.type for column in columns}
        return tuple(
            [
                Column(function.name, function.result_type(types.get(function.argument, "")))
                for function in self.functions
            ]
        )

    def __str__(self) -> str:
        return f"over({', '.join(self.partition_by)}): {', '.join([function.name for function in self.functions])}"


class Asof(msgspec.Struct, frozen=True, array_like=True):
    """The rule by which an as-of join picks among the right rows with a matching key; see ``csrc/analytic/mr_asof.h``.

    Attributes:
        left_on, right_on: the time columns, which have the same type. The right one has no nulls.
        tolerance: the maximum distance, in the units of that type; None for no limit.
    """

    left_on: str
    right_on: str
    strategy: str = "backward"
    allows_equal: bool = True
    tolerance: int | float | None = None


class SingleJoin(msgspec.Struct, frozen=True, array_like=True, tag="single join"):
    """A left join in which each left row matches at most one right row, and null equals null.

    Attributes:
        kept: the left columns that are passed to the output, before the right columns.
        partition_by, right_by: the key columns of the left and the right rows. They have the same types.
        taken: ``(output name, input name)`` for each right column in the output.
        asof: the as-of rule, or None if the right keys are unique, as in the result of an aggregation.
    """

    kept: tuple[str, ...]
    partition_by: tuple[str, ...]
    right_by: tuple[str, ...]
    taken: tuple[tuple[str, str], ...]
    asof: Asof | None = None

    @property
    def operands(self) -> tuple[str, ...]:
        """The left columns that the join reads: the keys and the as-of time."""
        times = () if self.asof is None else (self.asof.left_on,)
        return tuple(dict.fromkeys((*self.partition_by, *times)))

    @property
    def joins_groups(self) -> bool:
        """Whether the key alone determines the matching right row."""
        return self.asof is None

    @property
    def right_operands(self) -> tuple[str, ...]:
        """The right columns that the join compares: the keys and the as-of time."""
        times = () if self.asof is None else (self.asof.right_on,)
        return tuple(dict.fromkeys((*self.right_by, *times)))

    @property
    def method(self) -> str:
        """The name of the API method that this step implements."""
        return "over" if self.asof is None else "join_asof"

    def results(self, columns: Sequence[Column], right_columns: Sequence[Column] = ()) -> tuple[Column, ...]:
        """Returns the columns that it adds to the left rows."""
        types = {column.name: column.type for column in right_columns}
        return tuple([Column(new, types[old]) for new, old in self.taken])

    def __str__(self) -> str:
        keys = ", ".join(self.partition_by)
        if self.asof is None:
            return f"over({keys}): {', '.join([new for new, _ in self.taken])}"
        by = f", by={keys}" if keys else ""
        return f"join_asof(on={self.asof.left_on}{by}, strategy={self.asof.strategy!r})"


AnalyticStep = Over | SingleJoin
