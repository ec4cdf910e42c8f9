"""Says what the state of each operator depends on, so that an upgrade can tell whether it survives."""

from __future__ import annotations

from mrcore.engine.column_names import BOUNDS, HIDDEN
from mrcore.engine.operators.row_spec import Pieces, columns_after, columns_used
from mrcore.streaming.program import Aggregate, Count, Keyed, PythonAggregate
from mrcore.windowing.times import show_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Windows
    from mrcore.streaming.program import OperatorSpec, Program, Source, Stateful

Description = dict[str, str]
"""Values by subject. Two operators with equal descriptions can take over each other's state."""

_UNTYPED = "unknown, unless named() declares them after the function"


def describe_states(program: Program) -> dict[str, Description]:
    """Returns the description of all state of a program, by the names that its runs have."""
    described = {operator.name: _describe(program, operator) for operator in program.stateful}
    return described | {source.ids_name: ids for source in program.sources if (ids := _describe_ids(program, source))}


def differences(old: Description, new: Description) -> list[str]:
    """Returns the subjects in which two descriptions differ, each with both values; only the kind, if that differs."""
    subjects = ["its kind"] if old["its kind"] != new["its kind"] else old | new
    changed = [subject for subject in subjects if old.get(subject) != new.get(subject)]
    return [f"{subject}: {old.get(subject) or 'nothing'} -> {new.get(subject) or 'nothing'}" for subject in changed]


def retyped_columns(old: OperatorSpec | None, new: OperatorSpec | None) -> str:
    """Returns the columns of a keyed operator's rows that have another type now, as text; empty if there are none."""
    if not isinstance(old, Keyed) or not isinstance(new, Keyed):
        return ""
    types = {column.name: column.type for column in old.step.sides[0].columns}
    changed = [column for column in new.step.sides[0].columns if types.get(column.name, column.type) != column.type]
    return ", ".join([f"{column.name} {types[column.name]} -> {column.type}" for column in changed])


def _describe(program: Program, operator: Stateful) -> Description:
    if isinstance(operator, Keyed):
        return operator.step.describe_state()
    if isinstance(operator, Count):
        return {"its kind": "counts of text", "its keys": repr(operator.keys), "min_count": str(operator.least)}
    if isinstance(operator, PythonAggregate):
        return {"its kind": f"{operator.kind} that Python keeps", "its steps": ".".join(operator.calls)}
    assert isinstance(operator, Aggregate)
    types = {column.name: column.type for column in program.columns_in(operator.inputs[0])}
    used = [
        name
        for name in columns_used(operator.by, operator.aggregates)
        if operator.windows is None or name not in BOUNDS
    ]
    return {
        "its kind": "groups that native code keeps" if operator.windows is None else "window()",
        "its windows": "" if operator.windows is None else _describe_windows(operator.windows, operator.grace),
        "its key": ", ".join([_visible(name) for name in operator.by if name in used]),
        "its aggregates": ", ".join([_visible(str(aggregate)) for aggregate in operator.aggregates]),
        "the types of its keys and aggregates": ", ".join(
            [f"{_visible(name)} {types.get(name, 'number')}" for name in used]
        ),
        "its updates": ", ".join([column.name for column in operator.panes]),
    }


def _describe_windows(windows: Windows | Pieces, grace: int) -> str:
    if isinstance(windows, Pieces):
        return f"sessions with a gap of {show_duration(windows.gap)} and a grace of {show_duration(grace)}"
    lengths = [windows.size, windows.every]
    size, every = map(show_duration, lengths) if windows.first_month is None else [f"{count}mo" for count in lengths]
    options = {"offset": windows.offset, "grace": windows.grace, "early": windows.early}
    stated = [f"{name} {show_duration(value)}" for name, value in options.items() if value]
    month = [f"from month {windows.first_month + 1}"] if windows.first_month else []
    return ", ".join([f"{size} every {every}", *stated, *month, *filter(None, [windows.zone])])


def _describe_ids(program: Program, source: Source) -> Description | None:
    found = program.clock_of_ids(source)
    if found is None:
        return None
    given, clock = found
    columns = columns_after(program.columns_of(given.origin) or (), given.steps[: given.steps.index(clock)])
    types = {column.name: column.type for column in columns}
    ids = [_UNTYPED if name.startswith(HIDDEN) else f"{name} {types[name]}" for name in clock.ids]
    return {
        "its kind": "distinct()",
        "the types of the ids of distinct()": ", ".join(ids),
        "within": show_duration(clock.within),
    }


def _visible(text: str) -> str:
    return text.replace(HIDDEN, "")
