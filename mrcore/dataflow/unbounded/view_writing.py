"""Runs the batch job of a view, merges its part files into one key file, and publishes that as the new version."""

from __future__ import annotations

import os

from mrcore.connectors.files.cut import Cut
from mrcore.connectors.files.listing import covers
from mrcore.dataflow.executors import options_of
from mrcore.dataflow.starting import run_now
from mrcore.dataflow.unbounded.stream_ends import checked_key
from mrcore.dataflow.unbounded.view_ends import ViewResult
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.plan.nodes import Scan, Table, walk
from mrcore.plan.properties import columns_of, element_type
from mrcore.runtime.sinks.places import sink_at
from mrcore.storage.outputs.key_file import records_of_part
from mrcore.streaming.planner import view_forms
from mrcore.streaming.planner.legacy_behaviors import UNFOLDED_DOTTED_I
from mrcore.streaming.planner.legacy_folding import with_legacy_folding
from mrcore.streaming.runner.state_folder import read_stored_identity
from mrcore.streaming.view.view_records import records_of_pairs, records_of_rows
from mrcore.views.documents import CutNote
from mrcore.views.kinds import merge
from mrcore.views.sorting import Sorter
from mrcore.views.switch import Joined, NewVersion, notes_of, read_current
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.executors import Executor
    from mrcore.plan.nodes import Node
    from mrcore.plan.options import Options
    from mrcore.runtime.results import JobResult
    from mrcore.streaming.planner.view_forms import Batch
    from mrcore.views.documents import StreamNotes
    from mrcore.views.form import Form

_SAME_STEPS = (
    "they may differ only for native counts and for groups with count, sum, mean, min, max, var, std, corr or "
    "top_k: call upto() on the stream's own dataset"
)


def write_view(
    plan: Node, folder: bytes, name: str | None, key: str | Sequence[str], executor: Executor | None, *, overwrite: bool
) -> ViewResult:
    """Implements :meth:`mrcore.Dataset.write_view`: runs the job, and publishes a new version in ``folder``."""
    _check_view_arguments(plan, folder, name)
    plan = view_forms.without_changes(plan)
    options = options_of(executor)
    cuts = [Cut.decode(encoded) for encoded in view_forms.cuts_of(plan)]
    if len(cuts) > 1:
        raise UsageError(
            "the inputs of write_view() use different results of stream.cut(), but a view follows one stream: pass "
            "the same cut to every upto()"
        )
    stream = _stream_of(cuts[0], name, folder) if cuts and cuts[0].stream else None
    watermark = TIME_MAX
    if stream is None:
        batch = _plan_standalone_batch(plan, key, options)
        name = name or getattr(read_current(folder), "name", "") or shown(os.path.basename(folder))
    elif key:
        raise UsageError("write_view() after upto() takes its key from the stream's view: remove key=")
    else:
        batch = _plan_mergeable_batch(plan, stream.notes, options)
        name = stream.notes.name
        watermark = view_forms.closed_until(plan, cuts[0].watermark)
    with NewVersion(folder, name, stream, overwrite=overwrite) as version:
        parts = os.path.join(version.work, b"parts")
        result = run_now((batch.graph, options, [sink_at(parts, single=False, overwrite=False, resume=False)]))[0]
        key_count = _write(version, batch, result, watermark)
        current = version.switch()
    cut = None if stream is None else stream.cut.epoch
    return ViewResult(os.fsdecode(folder), name, current.number, key_count, cut, dict(result.counters))


def _check_view_arguments(plan: Node, folder: bytes, name: str | None) -> None:
    """Checks that the plan is bounded and has keys, the name is valid, and the view is not inside the input."""
    if not plan.is_bounded:
        raise UsageError(
            "write_view() needs a bounded dataset: call upto(stream.cut()), or submit(mr.View(NAME, at=PATH))"
        )
    if name is not None and (not isinstance(name, str) or not name):
        raise UsageError(f"write_view(name={name!r}): write a name, such as 'counts'")
    if columns_of(plan) is None and element_type(plan) != "pairs":
        raise UsageError("write_view() needs keys: call it on counts, on reduce_by_key(), or on rows")
    sources = [node for node in walk(plan) if isinstance(node, Scan | Table)]
    for path, paths in [(path, node.paths) for node in sources for path in node.paths]:
        if covers(os.path.realpath(os.fsencode(path)), folder, paths):
            problem = f"the view is inside the input: {shown(folder)} is in {shown(path)}"
            raise OutputExistsError(f"{problem}: choose a path outside it")


def _stream_of(cut: Cut, name: str | None, folder: bytes) -> Joined:
    """Returns the stream's view that the batch result will be merged with, and the position at which they meet.

    ``cut`` is the result of ``stream.cut()``: the stream's source offsets at the end of an epoch. If the stream has
    several views, ``name`` selects one, and a view that already feeds ``folder`` is preferred.
    """
    views = [(view_path, notes_of(view_path, cut.stream)) for view_path in cut.views]
    named = [view for view in views if name in (None, view[1].name)]
    candidates = [view for view in named if os.fsencode(view[1].view) == folder] or named
    if not views:
        raise UsageError(
            "the stream given to upto() is a word count that mrcore 0.8 started, which write_view() does not "
            "support: restart the stream with a new state"
        )
    if len(candidates) != 1:
        problem = "the stream given to upto() has " + ("several views" if candidates else f"no view {name!r}")
        raise UsageError(f"{problem}: write name= with one of {', '.join([repr(notes.name) for _, notes in views])}")
    files = tuple([(os.fsdecode(file.path), file.offset) for file in cut.files])
    return Joined(*candidates[0], CutNote(cut.epoch, files))


def _plan_standalone_batch(plan: Node, key: str | Sequence[str], options: Options) -> Batch:
    """Plans the batch job of a view that has no stream."""
    columns = checked_key("write_view()", plan, key)
    if columns_of(plan) is not None and not columns and not view_forms.has_groups(plan):
        raise UsageError("write_view() cannot infer a key for ungrouped rows: give the key columns with key=")
    added = view_forms.added_batch(plan, options, natively=True) if columns == view_forms.key_of(plan) else None
    return added or view_forms.newest_batch(plan, columns, options)


def _plan_mergeable_batch(plan: Node, notes: StreamNotes, options: Options) -> Batch:
    """Plans the batch job of a view that has a stream. Raises if their results cannot be merged exactly."""
    problem = f"the batch job's result cannot be merged exactly with the stream of {notes.name!r}"
    if notes.refusal:
        raise UsageError(f"{problem}: {notes.refusal}")
    identity = read_stored_identity(os.fsencode(notes.state))
    if identity is not None and UNFOLDED_DOTTED_I.applies_to(identity):
        plan = with_legacy_folding(plan)
    if not notes.form.is_added and view_forms.steps_digest(plan) != notes.steps:
        raise UsageError(f"{problem}: its transformations differ from the stream's: {_SAME_STEPS}")
    batch = view_forms.added_batch(plan, options, natively=False) if notes.form.is_added else None
    batch = batch or view_forms.newest_batch(plan, checked_key("write_view()", plan, ()), options)
    if batch.form != notes.form:
        difference = f"the batch job has {_describe_form(batch.form)}, but the stream has {_describe_form(notes.form)}"
        raise UsageError(f"{problem}: {difference}: use the same aggregates in both, on columns of the same types")
    return batch


def _describe_form(form: Form) -> str:
    """Describes the columns and aggregate states of a view, for an error message."""
    if form.kind == "counts":
        return "counts of words" + (f" that occur at least {form.least} times" if form.least > 1 else "")
    columns = ", ".join([f"{name} {kind}" for name, kind in form.columns])
    states = ", ".join([f"{kind} of {operand}" for kind, operand, _ in form.states if kind not in ("rows", "nulls")])
    return f"{form.kind} ({columns}{'; ' if states else ''}{states})" if columns else "pairs from Python functions"


def _write(version: NewVersion, batch: Batch, result: JobResult, watermark: int) -> int:
    """Merges or sorts the job's output files into the version's key file, and returns the number of keys."""
    form = batch.form
    paths = [os.fsencode(path) for path in result.outputs]
    if batch.lines == "records":
        return version.write(form, merge(form, [records_of_part(path, is_sum=form.kind == "counts") for path in paths]))
    sorter = Sorter(form, version.work)
    if batch.lines == "tsv":
        sorter.add(records_of_pairs(result.read(), form))
    else:
        sorter.add(record for path in paths for record in records_of_rows(path, form, (), watermark))
    key_count = version.write(form, sorter.records())
    if key_count < sorter.taken:
        raise UsageError(
            f"write_view() got {sorter.taken:,} elements but only {key_count:,} distinct keys: keys must be unique: "
            "group the elements first, or add columns to key="
        )
    return key_count
