"""Refuses a restart that is incompatible with the stream's state, or that needs ``upgrade=True``."""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.connectors.files.changed_inputs import shared_file
from mrcore.errors import UsageError, did_you_mean, shown
from mrcore.formats.row_form import Csv, file_format
from mrcore.streaming.planner.operator_names import kind_of_default
from mrcore.streaming.program import PYTHON_WINDOWS, PythonAggregate
from mrcore.streaming.runner.state_folder import READABLE
from mrcore.streaming.runner.stream_inputs import Match, match_inputs
from mrcore.streaming.sinks.served_sink import ServedEnd
from mrcore.streaming.state_descriptions import describe_states, differences, retyped_columns
from mrcore.streaming.step_text import calls_of, difference, stateful_calls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.streaming.program import Program, Source
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity

_START_OVER_REMEDY = "use a new state and output"


def check_start(plan: StreamPlan, stored: Identity, wanted: Identity) -> tuple[dict[int, Match], list[str]]:
    """Checks that a stream with the identity ``wanted`` may resume from the stored state.

    Returns:
        The matched inputs of each stored source, and the names of the operators whose state is dropped.

    Raises:
        UsageError: the start is refused.
    """
    if stored.format != wanted.format or stored.version not in READABLE:
        raise _refusal(
            plan,
            f"its version is {stored.version}",
            f"use the release of mrcore that wrote it, or {_START_OVER_REMEDY}",
        )
    if not _has_same_ends(plan, stored, wanted):
        raise _refusal(plan, f"its output: {stored.output} -> {wanted.output}")
    matches = {number: _match(plan, stored, wanted, number) for number in stored.places}
    if plan.settings.upgrade and (unnamed := _unnamed_column(wanted.program)) is not None:
        raise UsageError(f"no column {unnamed!r} in header=: add it there. The state is unchanged")
    changed = difference(calls_of(stored.steps), calls_of(wanted.steps))
    dropped: list[str] = []
    if changed or plan.settings.upgrade:
        steps = [f"its transformations: {changed}"] if changed else []
        if problems := [*_changed_files(stored.program, wanted.program), *_changed_views(plan, stored, wanted)]:
            raise _refusal(
                plan,
                "; ".join(steps + problems),
                f"the state is incompatible with this: {_START_OVER_REMEDY}, or revert the change",
            )
        incompatible = _incompatible_states(plan, stored, wanted)
        dropped = _dropped(plan, stored, incompatible)
        if not_dropped := {name: reason for name, reason in incompatible.items() if name not in dropped}:
            problems = [f"operator {name!r}: {reason}" for name, reason in not_dropped.items()]
            drop = f"discard the state of the operator with drop_state={','.join([*dropped, *not_dropped])!r}"
            raise _refusal(
                plan,
                "; ".join(steps + problems),
                f"the state is incompatible with this: {_START_OVER_REMEDY}, revert the change, or {drop}",
            )
    removed_paths = [shown(match.inputs[number].path) for match in matches.values() for number in match.removed]
    if not plan.settings.upgrade and (changed or removed_paths):
        added = [
            shown(source_input.path)
            for number, match in matches.items()
            for source_input in match.inputs[len(stored.places[number]) :]
        ]
        inputs = f"its inputs: {', '.join(removed_paths)} -> {', '.join(added) or 'nothing'}"
        change = f"its transformations: {changed}" if changed else inputs
        raise _refusal(
            plan,
            change,
            f"revert the change, {_START_OVER_REMEDY}, or keep offsets, state and output with upgrade=True",
        )
    return matches, dropped


def _refusal(plan: StreamPlan, change: str, remedy: str = f"{_START_OVER_REMEDY}, or revert the change") -> UsageError:
    """Returns the error for a restart that does not match the stored stream."""
    return UsageError(f"state belongs to a different stream: {shown(plan.state)}: {change}: {remedy}")


# ---- inputs and sinks


def _match(plan: StreamPlan, stored: Identity, wanted: Identity, number: int) -> Match:
    """Matches the stored and new inputs of source ``number``, or raises UsageError if they are incompatible."""
    before = stored.places[number]
    now = wanted.places.get(number, ())
    if number in plan.code.sources and plan.code.sources[number].listener is not None:
        if [os.path.realpath(source_input.path) for source_input in before] != [
            source_input.resolved for source_input in now
        ]:
            raise _refusal(plan, f"its inputs: {', '.join(stored.inputs)} -> {', '.join(wanted.inputs)}")
        return Match(before, ())  # its spool keeps the first spelling, which names its partition
    match = match_inputs(before, now)
    if is_url(before[0].path) or (now and is_url(now[0].path)):
        if now and is_url(before[0].path) != is_url(now[0].path):
            raise _refusal(plan, f"its inputs: {', '.join(stored.inputs)} -> {', '.join(wanted.inputs)}")
        return match
    remaining_paths = [
        source_input.path for index, source_input in enumerate(match.inputs) if index not in match.removed
    ]
    for path in [match.inputs[index].path for index in match.removed]:
        if (file := shared_file(path, remaining_paths)) is not None:
            problem = f"its input {shown(path)} is missing, but another input also matches {shown(file)}"
            raise _refusal(plan, problem, f"keep both inputs, so that no file is read twice, or {_START_OVER_REMEDY}")
    return match


def _unnamed_column(program: Program) -> str | None:
    """Returns a column that the program reads but the CSV reader's ``header=`` does not list, or None."""
    for rows in [source.rows for source in program.sources if source.rows is not None]:
        for column in rows.columns if isinstance(rows.form, Csv) and rows.form.names is not None else ():
            if column.name not in (getattr(rows.form, "names", None) or ()) and not column.in_path:
                return column.name
    return None


def _has_same_ends(plan: StreamPlan, stored: Identity, wanted: Identity) -> bool:
    """Returns whether the stored and the new stream have the same sinks, resolving symlinks in paths."""
    if stored.output == wanted.output:
        return True
    names = stored.ends or ([stored.output] if len(plan.ends) == 1 else stored.output.split(", "))
    resolved = [os.path.realpath(name) if os.path.isabs(name) else name for name in names]
    return list(wanted.ends) in (resolved, list(names))


def _changed_files(old: Program, new: Program) -> Iterator[str]:
    """Yields a description of each change to the input and output formats."""
    sources = {source.number: source for source in old.sources}
    for before, now in [(sources[source.number], source) for source in new.sources if source.number in sources]:
        if _format_of(before) != _format_of(now):
            yield f"the format of its input: {_format_of(before)} -> {_format_of(now)}"
        if before.raw != now.raw:
            yield "compression= of its reader has changed"
    for number, (files, changed) in enumerate(zip(old.ends, new.ends, strict=True)):
        if (files.ending, files.text) != (changed.ending, changed.text):
            yield f"the files of its output: {files.ending} -> {changed.ending}, or their escaping"
        merges = [
            (number in output.added, output.has_rows)
            for output in (old.sink_of(number).output, new.sink_of(number).output)
        ]
        if merges[0] != merges[1]:
            yield (
                "only one of the old and new programs has a view that merges partial aggregates, which must end in "
                "agg() or count()"
            )


def _format_of(source: Source) -> str:
    return "text" if source.rows is None else file_format(source.rows.form).name


def columns_of_ends(identity: Identity) -> list[str]:
    """Returns each sink's columns as text; "" for JSON lines, which are self-describing and may change freely."""
    return [
        ""
        if files.ending.startswith("jsonl")
        else f"({', '.join([f'{column.name} {column.type}' for column in files.columns])})"
        for files in identity.program.ends
    ]


def _changed_views(plan: StreamPlan, stored: Identity, wanted: Identity) -> list[str]:
    """Returns a description of each view whose columns have changed."""
    ends = zip(plan.ends, columns_of_ends(stored), columns_of_ends(wanted), strict=True)
    changed = [(end, old, new) for end, old, new in ends if isinstance(end, ServedEnd) and old != new]
    return [f"the columns of {end.name}: {old} -> {new}" for end, old, new in changed]


# ---- the state of operators


def has_python_windows(program: Program) -> bool:
    """Returns whether a program has the Python windows of mrcore 0.9.0.

    Their state is the raw rows, so any aggregate with the same steps can resume from it.
    """
    return any(
        isinstance(operator, PythonAggregate) and operator.kind == PYTHON_WINDOWS for operator in program.operators
    )


def _incompatible_states(plan: StreamPlan, stored: Identity, wanted: Identity) -> dict[str, str]:
    """Returns the reason for each operator state that the new program cannot resume, by stored operator name."""
    old = describe_states(stored.program)
    new = describe_states(wanted.program)
    if has_python_windows(stored.program):
        steps = difference(stateful_calls(stored.steps), stateful_calls(wanted.steps))
        return dict.fromkeys(old, f"its steps: {steps}") if steps else {}
    reasons = {}
    for name, description in old.items():
        successor = plan.code.renamed.get(name, name)
        kind = kind_of_default(name)
        counts = [[kind_of_default(operator_name) for operator_name in names].count(kind) for names in (old, new)]
        if successor not in new:
            reasons[name] = "it is not in the new program"
        elif kind is not None and counts[0] != counts[1] and name not in plan.code.renamed and min(counts) > 0:
            reasons[name] = (
                "the number of operators of its kind has changed, so it cannot be distinguished from the others: "
                "give the new operators a name="
            )
        elif changed := differences(description, new[successor]):
            reasons[name] = "; ".join(changed)
        elif retyped := retyped_columns(stored.program.named.get(name), wanted.program.named.get(successor)):
            reasons[name] = f"the column types of its buffered rows have changed: {retyped}"
    return reasons


def _dropped(plan: StreamPlan, stored: Identity, incompatible: dict[str, str]) -> list[str]:
    """Returns the operators whose state this start drops. Repeating the same command does not drop it again."""
    names = list(describe_states(stored.program))
    dropped = []
    for name in plan.settings.drop_state:
        if name in stored.dropped and name not in incompatible:
            note(
                f"{shown(plan.state)}: the state of {name!r} was dropped at an earlier start, so it is kept this "
                "time: to drop it again, first start the stream once without dropping any state"
            )
        elif name not in names:
            hint = (
                f"its operators with state are {', '.join(map(repr, names))}"
                if names
                else "it has no operators with state"
            )
            raise UsageError(f"drop_state=: the stream has no operator {name!r}{did_you_mean(name, names, hint)}")
        else:
            dropped.append(name)
    return dropped
