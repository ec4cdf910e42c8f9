"""Describes what each operator's state depends on, so that an upgrade can determine whether the state is reusable."""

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
"""Maps each property of a state to its value. Operators with equal descriptions can reuse each other's state."""

_UNTYPED = "unknown, unless named() declares them after the function"


def describe_states(program: Program) -> dict[str, Description]:
    """Returns a description of each state of a program, keyed by its name in checkpoints."""
    descriptions = {operator.name: _describe(program, operator) for operator in program.stateful}
    return descriptions | {
        source.ids_name: ids for source in program.sources if (ids := _describe_ids(program, source))
    }


def differences(old: Description, new: Description) -> list[str]:
    """Returns ``property: old -> new`` for each difference. If the kinds differ, only that is reported."""
    subjects = ["its kind"] if old["its kind"] != new["its kind"] else old | new
    changed = [subject for subject in subjects if old.get(subject) != new.get(subject)]
    return [f"{subject}: {old.get(subject) or 'nothing'} -> {new.get(subject) or 'nothing'}" for subject in changed]


def retyped_columns(old: OperatorSpec | None, new: OperatorSpec | None) -> str:
    """Describes the input columns of a keyed operator whose type has changed; empty if there are none."""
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
    used_columns = [
        name
        for name in columns_used(operator.by, operator.aggregates)
        if operator.windows is None or name not in BOUNDS
    ]
    return {
        "its kind": "groups that native code keeps" if operator.windows is None else "window()",
        "its windows": "" if operator.windows is None else _describe_windows(operator.windows, operator.grace),
        "its key": ", ".join([_visible(name) for name in operator.by if name in used_columns]),
        "its aggregates": ", ".join([_visible(str(aggregate)) for aggregate in operator.aggregates]),
        "the types of its keys and aggregates": ", ".join(
            [f"{_visible(name)} {types.get(name, 'number')}" for name in used_columns]
        ),
        "its updates": ", ".join([column.name for column in operator.panes]),
    }


def _describe_windows(windows: Windows | Pieces, grace: int) -> str:
    if isinstance(windows, Pieces):
        return f"sessions with a gap of {show_duration(windows.gap)} and a grace of {show_duration(grace)}"
    lengths = [windows.size, windows.every]
    size, every = map(show_duration, lengths) if windows.first_month is None else [f"{count}mo" for count in lengths]
    options = {"offset": windows.offset, "grace": windows.grace, "early": windows.early}
    option_texts = [f"{name} {show_duration(value)}" for name, value in options.items() if value]
    month = [f"from month {windows.first_month + 1}"] if windows.first_month else []
    return ", ".join([f"{size} every {every}", *option_texts, *month, *filter(None, [windows.zone])])


def _describe_ids(program: Program, source: Source) -> Description | None:
    """Describes the state of a source's ``distinct(within=)``, or returns None if it has none."""
    edge_and_clock = program.clock_of_ids(source)
    if edge_and_clock is None:
        return None
    edge, clock = edge_and_clock
    columns = columns_after(program.columns_of(edge.origin) or (), edge.steps[: edge.steps.index(clock)])
    types = {column.name: column.type for column in columns}
    ids = [_UNTYPED if name.startswith(HIDDEN) else f"{name} {types[name]}" for name in clock.ids]
    return {
        "its kind": "distinct()",
        "the types of the ids of distinct()": ", ".join(ids),
        "within": show_duration(clock.within),
    }


def _visible(text: str) -> str:
    return text.replace(HIDDEN, "")
