"""What a stage of window functions or of a single join computes, as plain data. Plans and task specs hold it."""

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
    """A window function. ``csrc/analytic/mr_over.h`` says what the options mean.

    Attributes:
        name: of the column that it makes.
        function: one of :data:`mrcore.kernels.analytic.over_functions.FUNCTIONS`.
        argument: the column that it reads; empty if it counts rows.
        order: in which it takes the rows of a partition. Their position in the input breaks ties.
        size: the rows of a shift or a frame, or the length of a frame of time.
        times: the column of a frame of time, which is also its only sort key.
        frame_starts: the column with the time at which each frame begins, if frames differ in length.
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
        """The columns that it needs in its order."""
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
    """Window functions that have the same partitions. Rows with equal keys share one, and null equals null.

    Attributes:
        kept: the columns of the input that come out, before those of the functions.
    """

    kept: tuple[str, ...]
    partition_by: tuple[str, ...]
    functions: tuple[WindowFunction, ...]
    joins_groups = False

    @property
    def operands(self) -> tuple[str, ...]:
        """The columns of the input at whose values it looks."""
        names = list(self.partition_by)
        for function in self.functions:
            names += [*[key.column for key in function.order], *function.inputs]
        return tuple(dict.fromkeys(names))

    @property
    def method(self) -> str:
        """The method of the API that it stands for."""
        return "over"

    def results(self, columns: Sequence[Column], right_columns: Sequence[Column] = ()) -> tuple[Column, ...]:
        """Returns the columns that it adds to rows of these."""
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
    """Which of the right rows with a left row's key is its partner; see ``csrc/analytic/mr_asof.h``.

    Attributes:
        left_on, right_on: the columns of the times, which have one type. No right time is null.
        tolerance: the largest distance, in the units of that type; None: any.
    """

    left_on: str
    right_on: str
    strategy: str = "backward"
    allows_equal: bool = True
    tolerance: int | float | None = None


class SingleJoin(msgspec.Struct, frozen=True, array_like=True, tag="single join"):
    """A left join in which each left row gets one partner at most, and null equals null.

    Attributes:
        kept: the left columns that come out, before the right ones.
        partition_by, right_by: the key columns of the left and the right rows. They have the same types.
        taken: the new and the old name of each right column that comes out.
        asof: None: the right rows have each key once, as the groups of an aggregation do.
    """

    kept: tuple[str, ...]
    partition_by: tuple[str, ...]
    right_by: tuple[str, ...]
    taken: tuple[tuple[str, str], ...]
    asof: Asof | None = None

    @property
    def operands(self) -> tuple[str, ...]:
        """The left columns at whose values it looks."""
        times = () if self.asof is None else (self.asof.left_on,)
        return tuple(dict.fromkeys((*self.partition_by, *times)))

    @property
    def joins_groups(self) -> bool:
        """Whether the key alone decides the partner."""
        return self.asof is None

    @property
    def right_operands(self) -> tuple[str, ...]:
        """The right columns at whose values it looks."""
        times = () if self.asof is None else (self.asof.right_on,)
        return tuple(dict.fromkeys((*self.right_by, *times)))

    @property
    def method(self) -> str:
        """The method of the API that it stands for."""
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
