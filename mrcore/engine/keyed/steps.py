"""Plain-data descriptions of keyed operators, as stored in plans, task specs and stream programs.

An input row has the columns of its side and :data:`~mrcore.engine.column_names.TIMES`. If another operator produced it,
it also has columns whose names start with :data:`~mrcore.engine.column_names.ORDER`. Rows with equal times are ordered
by input, and then by those columns, or else by their position in the files.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import EVENT_TIME, HIDDEN, ORDER
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.windowing.times import TIME_MAX, show_duration

LEFT, RIGHT = range(2)

PICKLED = Column(f"{HIDDEN}pickled", "binary")
"""The only result column of a function without a schema: the pickle of each object that it yields."""

LATEST = Column("latest", "int")
"""The only column of the extra inputs that a batch job gives a function with timers: a clock's maximum event time."""

DELETED = f"{HIDDEN}deleted"
"""An extra, non-null column of the right inputs of an as-of join: whether the row deletes its key."""

ADDED = (Column(EVENT_TIME, "int"), Column(ORDER, "binary"))
"""The last columns of every result."""


class Side(msgspec.Struct, frozen=True, array_like=True):
    """The columns of one side of an operator, and the names of its key columns."""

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
    """Base class of the descriptions of keyed operators.

    Attributes:
        sides: a single side, or the left and right sides of a join.
        input_sides: for each input, the index of its side.
    """

    sides: tuple[Side, ...]
    input_sides: tuple[int, ...]

    @property
    def method(self) -> str:
        """The name of the API method that this step implements."""
        raise NotImplementedError

    @property
    def results(self) -> tuple[Column, ...]:
        """The output columns: the left side's, the right side's under hidden names, then event time and order."""
        right = [Column(right_name(column.name), column.type) for side in self.sides[1:] for column in side.columns]
        return (*self.sides[LEFT].columns, *right, *ADDED)

    @property
    def delay(self) -> int:
        """The maximum microseconds by which a result's time can trail the watermark at which it is emitted."""
        return 0

    @property
    def reach(self) -> int:
        """The maximum microseconds by which an input row's time can precede the time of its result."""
        return 0

    def describe_state(self) -> dict[str, str]:
        """Returns the labelled properties that an upgraded program must match to take over this step's state."""
        properties = {"its kind": f"{self.method}()", "the types of its key": self.sides[LEFT].describe_key()}
        for side, name in zip(self.sides, ("left ", "right ") if len(self.sides) > 1 else ("",), strict=True):
            properties[f"its {name}key"] = ", ".join(side.key)
            properties[f"the columns of its {name}rows"] = side.describe_columns()
        return properties


def right_name(name: str) -> str:
    """Returns the name that a column of the right side has in the result of a join."""
    return f"{HIDDEN}right {name}"


class Process(KeyedStep, frozen=True, tag="process"):
    """Calls a :class:`mrcore.KeyedProcess`.

    Attributes:
        shown: the name of the user's class.
        schema: the columns of the rows that it yields; empty if it yields arbitrary objects.
        ttl: the time to live of a key's state in microseconds; None if state never expires.
    """

    shown: str
    schema: tuple[Column, ...] = ()
    ttl: int | None = None

    @property
    def method(self) -> str:
        return "process"

    def describe_state(self) -> dict[str, str]:
        """Returns the properties that an upgraded program must match to take over this step's state.

        The input columns are omitted, so an upgrade may change them: the long-lived state does not depend on them.
        Input rows are only buffered until the watermark passes them.
        """
        properties = super().describe_state()
        del properties["the columns of its rows"]
        return properties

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
        """Returns the microseconds after a row until it is known whether it matches, or None if that is not needed."""
        if side == LEFT:
            return max(self.after, 0) if self.how in ("left", "outer", "semi", "anti") else None
        return max(self.before, 0) if self.how in ("right", "outer") else None

    def keep(self, side: int) -> int:
        """Returns the microseconds for which a row must be kept for the other side to probe; negative if never."""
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
        return f"before={_show_signed_duration(self.before)!r}, after={_show_signed_duration(self.after)!r}"

    def __str__(self) -> str:
        return f"join(on={_show_join_keys(self.sides)}, how={self.how!r}, {self._bounds()})"


class AsofJoin(KeyedStep, frozen=True, tag="as-of join"):
    """Joins each left row with the latest right row of its key that was processed before it.

    The order of the inputs therefore decides whether a right row with the same time matches.

    Attributes:
        tolerance: the maximum microseconds by which the right row may be earlier; None for no limit.
        grace: the maximum microseconds by which a right row may be late; ``TIME_MAX`` for no limit. A late row is
            processed just after the watermark of its partition, which no left row can have passed, however fast the
            inputs are read. Stored programs of mrcore 0.11.0 lack the field, and so continue to drop late rows.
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
        return f"join_asof(by={_show_join_keys(self.sides)}{tolerance}{exact}{grace})"


class TimeOrder(KeyedStep, frozen=True, tag="time order"):
    """Sorts each key's rows by event time, for aggregates such as ``last`` that follow another keyed operator."""

    @property
    def method(self) -> str:
        return "sort"

    def __str__(self) -> str:
        return "sort_by_time()"


AnyKeyedStep = Process | IntervalJoin | AsofJoin | TimeOrder


def _show_join_keys(sides: tuple[Side, ...]) -> str:
    """Formats the key columns of a join, as in ``id, user=owner``."""
    pairs = zip(sides[LEFT].key, sides[RIGHT].key, strict=True)
    return ", ".join([left if left == right else f"{left}={right}" for left, right in pairs])


def _show_signed_duration(microseconds: int) -> str:
    return show_duration(microseconds) if microseconds >= 0 else f"-{show_duration(-microseconds)}"
