"""What a keyed operator computes, as plain data. Plans, task specs and the stored programs of streams hold it.

The rows of an input have the columns of its side, :data:`~mrcore.engine.column_names.TIMES`, and, if another operator
has made them, columns that begin with :data:`~mrcore.engine.column_names.ORDER`. Rows of equal time are taken in the
order of their inputs, and then of these columns, or else of their files.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import EVENT_TIME, HIDDEN, ORDER
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.windowing.times import TIME_MAX, show_duration

LEFT, RIGHT = range(2)

PICKLED = Column(f"{HIDDEN}pickled", "binary")
"""The only result of a function that has no schema: each object that it yields, as a pickle."""

LATEST = Column("latest", "int")
"""The only column of the further inputs that a batch job gives a function with timers: the greatest time of a clock."""

DELETED = f"{HIDDEN}deleted"
"""A further column of the right inputs of an as-of join: whether a row deletes its key. It is never null."""

ADDED = (Column(EVENT_TIME, "int"), Column(ORDER, "binary"))
"""The last columns of every result."""


class Side(msgspec.Struct, frozen=True, array_like=True):
    """The columns of the rows that an operator gets from one side, and the names of those that make their key."""

    columns: tuple[Column, ...]
    key: tuple[str, ...]

    def describe_key(self) -> str:
        """Returns the types of the key, on which stored state depends."""
        types = {column.name: logical_type(column.type) for column in self.columns}
        return ", ".join([types[name] for name in self.key])

    def describe_columns(self) -> str:
        """Returns the names and types of all columns."""
        return ", ".join([f"{column.name} {logical_type(column.type)}" for column in self.columns])


class KeyedStep(msgspec.Struct, frozen=True, kw_only=True):
    """The base class.

    Attributes:
        sides: one, or the left and the right one of a join.
        input_sides: the side of each input.
    """

    sides: tuple[Side, ...]
    input_sides: tuple[int, ...]

    @property
    def method(self) -> str:
        """The method of the API that it stands for."""
        raise NotImplementedError

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the left side, those of the right one under the names of :func:`right_name`, and ``ADDED``."""
        right = [Column(right_name(column.name), column.type) for side in self.sides[1:] for column in side.columns]
        return (*self.sides[LEFT].columns, *right, *ADDED)

    @property
    def delay(self) -> int:
        """By how many microseconds a result's time may be behind the watermark at which it is made."""
        return 0

    @property
    def reach(self) -> int:
        """By how many microseconds the time of a row in a result may be before that of the result."""
        return 0

    def describe_state(self) -> dict[str, str]:
        """Returns what another program must have in common with this one to take over its state, by subject."""
        described = {"its kind": f"{self.method}()", "the types of its key": self.sides[LEFT].describe_key()}
        for side, name in zip(self.sides, ("left ", "right ") if len(self.sides) > 1 else ("",), strict=True):
            described[f"its {name}key"] = ", ".join(side.key)
            described[f"the columns of its {name}rows"] = side.describe_columns()
        return described


def right_name(name: str) -> str:
    """Returns the name that a column of the right side has in the result of a join."""
    return f"{HIDDEN}right {name}"


class Process(KeyedStep, frozen=True, tag="process"):
    """Calls a :class:`mrcore.KeyedProcess`.

    Attributes:
        shown: the name of its class.
        schema: the columns of the rows that it yields; empty: it yields any objects.
        ttl: microseconds; None: state never expires.
    """

    shown: str
    schema: tuple[Column, ...] = ()
    ttl: int | None = None

    @property
    def method(self) -> str:
        return "process"

    def describe_state(self) -> dict[str, str]:
        """Its rows may get other columns, because only those of the last ``disorder`` are stored."""
        described = super().describe_state()
        del described["the columns of its rows"]
        return described

    @property
    def results(self) -> tuple[Column, ...]:
        return (*(self.schema or (PICKLED,)), *ADDED)

    def __str__(self) -> str:
        ttl = "" if self.ttl is None else f", ttl={show_duration(self.ttl)!r}"
        schema = f", schema={Side(self.schema, ()).describe_columns()!r}" if self.schema else ""
        return f"group_by({', '.join(map(repr, self.sides[LEFT].key))}).process({self.shown}{schema}{ttl})"


class IntervalJoin(KeyedStep, frozen=True, tag="interval join"):
    """Pairs rows of equal keys whose right time is from ``before`` microseconds earlier to ``after`` later.

    Attributes:
        how: one of :data:`mrcore.plan.joins.HOWS`.
    """

    how: str
    before: int
    after: int

    @property
    def method(self) -> str:
        return "join"

    def check_after(self, side: int) -> int | None:
        """Returns how long after a row it is known whether it has a partner; None if no result depends on that."""
        if side == LEFT:
            return max(self.after, 0) if self.how in ("left", "outer", "semi", "anti") else None
        return max(self.before, 0) if self.how in ("right", "outer") else None

    def keep(self, side: int) -> int:
        """Returns for how many microseconds a row may be found by the other side; negative: never."""
        if side == LEFT and self.how in ("semi", "anti"):
            return -1
        return (self.after if side == LEFT else self.before) + (self.check_after(1 - side) or 0)

    @property
    def delay(self) -> int:
        return max(self.after, self.check_after(RIGHT) or 0)

    @property
    def reach(self) -> int:
        return max(self.before, 0)

    def describe_state(self) -> dict[str, str]:
        return super().describe_state() | {"how": repr(self.how), "its bounds": self._bounds()}

    def _bounds(self) -> str:
        return f"before={_signed(self.before)!r}, after={_signed(self.after)!r}"

    def __str__(self) -> str:
        return f"join(on={_paired(self.sides)}, how={self.how!r}, {self._bounds()})"


class AsofJoin(KeyedStep, frozen=True, tag="as-of join"):
    """Gives each left row the latest right row of its key that is taken before it.

    The order of the inputs therefore decides whether a right row of the same time counts.

    Attributes:
        tolerance: microseconds by which that row may be earlier; None: any.
        grace: microseconds by which a right row may be late; ``TIME_MAX``: any. It is then taken just after the
            watermark of its partition, which no left row can have passed, whatever the speed of reading. The stored
            programs of mrcore 0.11.0 lack the field, and so go on dropping such rows.
    """

    tolerance: int | None = None
    grace: int = 0

    @property
    def method(self) -> str:
        return "join_asof"

    @property
    def reach(self) -> int:
        return self.tolerance or 0

    def __str__(self) -> str:
        tolerance = "" if self.tolerance is None else f", tolerance={show_duration(self.tolerance)!r}"
        exact = "" if self.input_sides[0] == RIGHT else ", allow_exact_matches=False"
        grace = "" if self.grace == TIME_MAX else f", grace={show_duration(self.grace)!r}"
        return f"join_asof(by={_paired(self.sides)}{tolerance}{exact}{grace})"


class TimeOrder(KeyedStep, frozen=True, tag="time order"):
    """Gives the rows of each key in the order of their times, for aggregates such as ``last`` behind an operator."""

    @property
    def method(self) -> str:
        return "sort"

    def __str__(self) -> str:
        return "sort_by_time()"


AnyKeyedStep = Process | IntervalJoin | AsofJoin | TimeOrder


def _paired(sides: tuple[Side, ...]) -> str:
    pairs = zip(sides[LEFT].key, sides[RIGHT].key, strict=True)
    return ", ".join([left if left == right else f"{left}={right}" for left, right in pairs])


def _signed(microseconds: int) -> str:
    return show_duration(microseconds) if microseconds >= 0 else f"-{show_duration(-microseconds)}"
