"""Transition tables: what they refuse to be, and what stepping through one counts."""

import pytest

from mrcore.base.states import Machine, Row, Table
from mrcore.scheduler import attempt, job, stage, task, worker

DOOR = [
    Row("shut", "pushed", "open", "it swings"),
    Row("open", "pushed", "open", "it is open already"),
    Row("open", "pulled", "shut", "it swings back"),
    Row("open", "burnt", "gone", "nothing is left"),
]


def test_states_and_events_are_numbered_as_the_rows_name_them():
    table = Table("door", "shut", ("gone",), DOOR)
    assert (table.states, table.events) == (("shut", "open", "gone"), ("pushed", "pulled", "burnt"))
    assert [table.state("gone"), table.event("pushed")] == [2, 0]


def test_a_state_machine_follows_and_counts_its_transitions():
    machine = Machine(Table("door", "shut", ("gone",), DOOR))
    state = 0
    for event in (0, 0, 1, 0, 2):
        state = machine.step(state, event)
    assert (state, machine.fired) == (2, [2, 1, 1, 1])


def test_an_unknown_transition_is_reported_as_a_defect():
    machine = Machine(Table("door", "shut", ("gone",), DOOR))
    with pytest.raises(AssertionError, match=r"a door in state shut .* event pulled"):
        machine.step(0, 1)
    assert machine.fired == [0, 0, 0, 0]


@pytest.mark.parametrize(
    "rows, why",
    [
        ([*DOOR, Row("open", "pushed", "shut", "")], "have the same state and event"),
        ([*DOOR, Row("gone", "pushed", "shut", "")], "leaves its final state"),
        ([*DOOR, Row("ajar", "pushed", "open", "")], "ajar of a door is unreachable"),
    ],
)
def test_an_invalid_transition_table_is_refused(rows, why):
    with pytest.raises(ValueError, match=why):
        Table("door", "shut", ("gone",), rows)


@pytest.mark.parametrize("kind", [attempt, job, stage, task, worker], ids=["attempt", "job", "stage", "task", "worker"])
def test_every_transition_has_a_reason_and_every_state_fits_a_byte(kind):
    assert all(row.why for row in kind.TABLE.rows)
    assert len(kind.TABLE.states) < 256
