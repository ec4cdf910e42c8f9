"""Transition tables: the states of a job, a worker or a partition of a stream, and the events that change them.

A table is data: rows of (state, event, next state, why). Its owner changes states through the table and in no other
way, the diagrams in ``docs/internals/states/`` are drawn from it, and the simulator counts how often each row fired. An
event that a state has no row for is a defect, and raises an error.

States and events have names for people and numbers for arrays, so that the states of a million tasks take a million
bytes.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Row(NamedTuple):
    """One transition. Where ``target`` equals ``source``, the event is allowed and changes nothing."""

    source: str
    event: str
    target: str
    why: str


class Table:
    """The transitions of one kind of thing. States and events are numbered in the order in which rows name them.

    Args:
        name: of the kind.
        initial: state of a new thing; its number is 0.
        final: states that nothing leaves.
        rows: the transitions; one at most for a state and an event.

    Raises:
        ValueError: two rows have the same state and event, a row leaves a final state, or a state is never reached.
    """

    def __init__(self, name: str, initial: str, final: Sequence[str], rows: Sequence[Row]) -> None:
        self.name = name
        self.initial = initial
        self.final = tuple(final)
        self.rows = tuple(rows)
        self.states = tuple(dict.fromkeys([initial, *(state for row in rows for state in (row.source, row.target))]))
        self.events = tuple(dict.fromkeys(row.event for row in rows))
        if len({(row.source, row.event) for row in rows}) != len(rows):
            raise ValueError(f"two transitions of a {name} begin alike")
        if left := [row for row in rows if row.source in final and row.target != row.source]:
            raise ValueError(f"a {name} leaves its final state: {left[0]}")
        reached = {initial}
        for _ in self.states:
            reached |= {row.target for row in rows if row.source in reached}
        if unreached := [state for state in self.states if state not in reached]:
            raise ValueError(f"a {name} is never {unreached[0]}")

    def state(self, name: str) -> int:
        """Returns the number of a state."""
        return self.states.index(name)

    def event(self, name: str) -> int:
        """Returns the number of an event."""
        return self.events.index(name)


class Machine:
    """Steps through a table and counts the rows that fire.

    Args:
        table: the transitions.

    Attributes:
        fired: how often each row fired, in the order of ``table.rows``.
    """

    __slots__ = ("_rows", "_targets", "_width", "fired", "table")

    def __init__(self, table: Table) -> None:
        self.table = table
        self.fired = [0] * len(table.rows)
        self._width = len(table.events)
        self._rows = [-1] * (len(table.states) * self._width)
        self._targets = [table.state(row.target) for row in table.rows]
        for number, row in enumerate(table.rows):
            self._rows[table.state(row.source) * self._width + table.event(row.event)] = number

    def step(self, state: int, event: int) -> int:
        """Returns the next state.

        Raises:
            AssertionError: the table does not know this event in this state: a defect of its owner.
        """
        row = self._rows[state * self._width + event]
        if row < 0:
            table = self.table
            raise AssertionError(f"a {table.name} that is {table.states[state]} was {table.events[event]}")
        self.fired[row] += 1
        return self._targets[row]
