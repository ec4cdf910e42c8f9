"""Refuses a start of a stream that its state cannot survive, or that needs ``upgrade=True``."""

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
from mrcore.streaming.sinks.served_end import ServedEnd
from mrcore.streaming.state_descriptions import describe_states, differences, retyped_columns
from mrcore.streaming.step_text import calls_of, difference, stateful_calls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.streaming.program import Program, Source
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity

_ANEW = "use a new state and output"


def check_start(plan: StreamPlan, found: Identity, wanted: Identity) -> tuple[dict[int, Match], list[str]]:
    """Returns how the inputs of each stored source match those of the start, and the operators whose state goes.

    Raises:
        UsageError: the start is refused.
    """
    if found.format != wanted.format or found.version not in READABLE:
        raise _refusal(plan, f"its version is {found.version}", f"use the release of mrcore that wrote it, or {_ANEW}")
    if not _has_same_ends(plan, found, wanted):
        raise _refusal(plan, f"its output: {found.output} -> {wanted.output}")
    matches = {number: _match(plan, found, wanted, number) for number in found.places}
    if plan.settings.upgrade and (unnamed := _unnamed_column(wanted.program)) is not None:
        raise UsageError(f"no column {unnamed!r} in header=: add it there. The state is unchanged")
    changed = difference(calls_of(found.steps), calls_of(wanted.steps))
    dropped: list[str] = []
    if changed or plan.settings.upgrade:
        steps = [f"its transformations: {changed}"] if changed else []
        if problems := [*_changed_files(found.program, wanted.program), *_changed_views(plan, found, wanted)]:
            raise _refusal(
                plan, "; ".join(steps + problems), f"the state is incompatible with this: {_ANEW}, or revert the change"
            )
        unfit = _unfit_states(plan, found, wanted)
        dropped = _dropped(plan, found, unfit)
        if left := {name: why for name, why in unfit.items() if name not in dropped}:
            problems = [f"operator {name!r}: {why}" for name, why in left.items()]
            drop = f"discard the state of the operator with drop_state={','.join([*dropped, *left])!r}"
            raise _refusal(
                plan,
                "; ".join(steps + problems),
                f"the state is incompatible with this: {_ANEW}, revert the change, or {drop}",
            )
    gone = [shown(match.inputs[number].path) for match in matches.values() for number in match.removed]
    if not plan.settings.upgrade and (changed or gone):
        added = [
            shown(one.path) for number, match in matches.items() for one in match.inputs[len(found.places[number]) :]
        ]
        inputs = f"its inputs: {', '.join(gone)} -> {', '.join(added) or 'nothing'}"
        what = f"its transformations: {changed}" if changed else inputs
        raise _refusal(plan, what, f"revert the change, {_ANEW}, or keep offsets, state and output with upgrade=True")
    return matches, dropped


def _refusal(plan: StreamPlan, what: str, remedy: str = f"{_ANEW}, or revert the change") -> UsageError:
    return UsageError(f"state belongs to a different stream: {shown(plan.state)}: {what}: {remedy}")


# ---- inputs and ends


def _match(plan: StreamPlan, found: Identity, wanted: Identity, number: int) -> Match:
    before = found.places[number]
    now = wanted.places.get(number, ())
    if number in plan.code.sources and plan.code.sources[number].listener is not None:
        if [os.path.realpath(one.path) for one in before] != [one.resolved for one in now]:
            raise _refusal(plan, f"its inputs: {', '.join(found.inputs)} -> {', '.join(wanted.inputs)}")
        return Match(before, ())  # its spool keeps the first spelling, which names its partition
    match = match_inputs(before, now)
    if is_url(before[0].path) or (now and is_url(now[0].path)):
        if now and is_url(before[0].path) != is_url(now[0].path):
            raise _refusal(plan, f"its inputs: {', '.join(found.inputs)} -> {', '.join(wanted.inputs)}")
        return match
    left = [one.path for at, one in enumerate(match.inputs) if at not in match.removed]
    for path in [match.inputs[at].path for at in match.removed]:
        if (file := shared_file(path, left)) is not None:
            what = f"its input {shown(path)} is missing, but another input also matches {shown(file)}"
            raise _refusal(plan, what, f"keep both inputs, so that no file is read twice, or {_ANEW}")
    return match


def _unnamed_column(program: Program) -> str | None:
    """Returns a column that the program reads and that no file can have, because the reader names the fields."""
    for rows in [source.rows for source in program.sources if source.rows is not None]:
        for column in rows.columns if isinstance(rows.form, Csv) and rows.form.names is not None else ():
            if column.name not in (getattr(rows.form, "names", None) or ()) and not column.in_path:
                return column.name
    return None


def _has_same_ends(plan: StreamPlan, found: Identity, wanted: Identity) -> bool:
    if found.output == wanted.output:
        return True
    names = found.ends or ([found.output] if len(plan.ends) == 1 else found.output.split(", "))
    resolved = [os.path.realpath(name) if os.path.isabs(name) else name for name in names]
    return list(wanted.ends) in (resolved, list(names))


def _changed_files(old: Program, new: Program) -> Iterator[str]:
    """Yields the changes to the formats that are read and written."""
    sources = {source.number: source for source in old.sources}
    for before, now in [(sources[source.number], source) for source in new.sources if source.number in sources]:
        if _format_of(before) != _format_of(now):
            yield f"the format of its input: {_format_of(before)} -> {_format_of(now)}"
        if before.raw != now.raw:
            yield "compression= of its reader"
    for number, (files, changed) in enumerate(zip(old.ends, new.ends, strict=True)):
        if (files.ending, files.text) != (changed.ending, changed.text):
            yield f"the files of its output: {files.ending} -> {changed.ending}, or their escaping"
        merges = [
            (number in one.added, one.has_rows) for one in (old.sink_of(number).output, new.sink_of(number).output)
        ]
        if merges[0] != merges[1]:
            yield "only one of the two has a view that merges partial aggregates, which must end in agg() or count()"


def _format_of(source: Source) -> str:
    return "text" if source.rows is None else file_format(source.rows.form).name


def columns_of_ends(identity: Identity) -> list[str]:
    """Returns the columns of each end. Lines of JSON name their own, so they may change unnoticed."""
    return [
        ""
        if files.ending.startswith("jsonl")
        else f"({', '.join([f'{one.name} {one.type}' for one in files.columns])})"
        for files in identity.program.ends
    ]


def _changed_views(plan: StreamPlan, found: Identity, wanted: Identity) -> list[str]:
    ends = zip(plan.ends, columns_of_ends(found), columns_of_ends(wanted), strict=True)
    changed = [(end, old, new) for end, old, new in ends if isinstance(end, ServedEnd) and old != new]
    return [f"the columns of {end.name}: {old} -> {new}" for end, old, new in changed]


# ---- the state of operators


def has_python_windows(program: Program) -> bool:
    """Whether mrcore 0.9.0 has kept the rows of a program's windows, which any aggregate of the same steps can take."""
    return any(isinstance(one, PythonAggregate) and one.kind == PYTHON_WINDOWS for one in program.operators)


def _unfit_states(plan: StreamPlan, found: Identity, wanted: Identity) -> dict[str, str]:
    """Returns why the new program cannot go on with the state of an operator, by its stored name."""
    old = describe_states(found.program)
    new = describe_states(wanted.program)
    if has_python_windows(found.program):
        steps = difference(stateful_calls(found.steps), stateful_calls(wanted.steps))
        return dict.fromkeys(old, f"its steps: {steps}") if steps else {}
    unfit = {}
    for name, description in old.items():
        successor = plan.code.renamed.get(name, name)
        kind = kind_of_default(name)
        counts = [[kind_of_default(one) for one in names].count(kind) for names in (old, new)]
        if successor not in new:
            unfit[name] = "it is not in the new program"
        elif kind is not None and counts[0] != counts[1] and name not in plan.code.renamed and min(counts) > 0:
            unfit[name] = "the number of its kind has changed, so it cannot be told from the others: name the new ones"
        elif changed := differences(description, new[successor]):
            unfit[name] = "; ".join(changed)
        elif retyped := retyped_columns(found.program.named.get(name), wanted.program.named.get(successor)):
            unfit[name] = f"the types of the rows that wait for it: {retyped}"
    return unfit


def _dropped(plan: StreamPlan, found: Identity, unfit: dict[str, str]) -> list[str]:
    """Returns the operators whose state this start drops. A restart of the same command must not do that again."""
    names = list(describe_states(found.program))
    dropped = []
    for name in plan.settings.drop_state:
        if name in found.dropped and name not in unfit:
            note(
                f"{shown(plan.state)}: the state of {name!r} was dropped at an earlier start, so it stays now: "
                "to drop it again, start once without that option"
            )
        elif name not in names:
            known = f"its operators with state are {', '.join(map(repr, names))}" if names else "it has none with state"
            raise UsageError(f"drop_state=: the stream has no operator {name!r}{did_you_mean(name, names, known)}")
        else:
            dropped.append(name)
    return dropped
