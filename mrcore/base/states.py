"""Transition tables: the states of a job, a worker or a partition of a stream, and the events that change them.

A table is data: rows of (state, event, next state, reason). Its owner changes state only through the table, the
diagrams in ``docs/internals/states/`` are generated from it, and the simulator counts how often each row fired. An
event with no row for the current state is a bug, and raises an error.

States and events have both names and numbers. Arrays store the numbers, so the states of a million tasks take a million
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
    """The transition table of a state machine. States and events are numbered in order of first appearance.

    Args:
        name: the entity that has these states, such as "job".
        initial: the initial state; its number is 0.
        final: the terminal states.
        rows: the transitions; at most one for each state and event.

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
            raise ValueError(f"two transitions of a {name} have the same state and event")
        if leaving_final := [row for row in rows if row.source in final and row.target != row.source]:
            raise ValueError(f"a transition of a {name} leaves its final state: {leaving_final[0]}")
        reached = {initial}
        for _ in self.states:
            reached |= {row.target for row in rows if row.source in reached}
        if unreached := [state for state in self.states if state not in reached]:
            raise ValueError(f"the state {unreached[0]} of a {name} is unreachable")

    def state(self, name: str) -> int:
        """Returns the number of a state."""
        return self.states.index(name)

    def event(self, name: str) -> int:
        """Returns the number of an event."""
        return self.events.index(name)


class Machine:
    """Applies the transitions of a table, and counts how often each one fires.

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
        """Returns the state that follows ``state`` on ``event``, and counts the transition.

        Raises:
            AssertionError: the table has no such transition, which is a bug in the caller.
        """
        row = self._rows[state * self._width + event]
        if row < 0:
            table = self.table
            raise AssertionError(
                f"invalid state transition: a {table.name} in state {table.states[state]} does not accept the event "
                f"{table.events[event]}"
            )
        self.fired[row] += 1
        return self._targets[row]
