"""Runs the batch job of a view, makes one key file of its parts, and switches the view to it."""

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
from mrcore.streaming.planner.begun_folding import with_begun_folding
from mrcore.streaming.runner.state_folder import read_begun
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
    "only native counts, and groups of count, sum, mean, min, max, var, std, corr and top_k, can be merged with a "
    "different history: call upto() on the stream's own dataset"
)


def write_view(
    plan: Node, folder: bytes, name: str | None, key: str | Sequence[str], executor: Executor | None, *, overwrite: bool
) -> ViewResult:
    """Does what :meth:`mrcore.Dataset.write_view` says."""
    _check(plan, folder, name)
    plan = view_forms.without_changes(plan)
    options = options_of(executor)
    cuts = [Cut.decode(one) for one in view_forms.cuts_of(plan)]
    if len(cuts) > 1:
        raise UsageError("write_view() of input up to several cuts: a view has one stream: use one cut")
    stream = _stream_of(cuts[0], name, folder) if cuts and cuts[0].stream else None
    watermark = TIME_MAX
    if stream is None:
        batch = _batch_alone(plan, key, options)
        name = name or getattr(read_current(folder), "name", "") or shown(os.path.basename(folder))
    elif key:
        raise UsageError("write_view() after upto() takes its key from the stream's view: remove key=")
    else:
        batch = _batch_beside(plan, stream.notes, options)
        name = stream.notes.name
        watermark = view_forms.closed_until(plan, cuts[0].watermark)
    with NewVersion(folder, name, stream, overwrite=overwrite) as version:
        parts = os.path.join(version.work, b"parts")
        result = run_now((batch.graph, options, [sink_at(parts, single=False, overwrite=False, resume=False)]))[0]
        keys = _write(version, batch, result, watermark)
        current = version.switch()
    cut = None if stream is None else stream.cut.epoch
    return ViewResult(os.fsdecode(folder), name, current.number, keys, cut, dict(result.counters))


def _check(plan: Node, folder: bytes, name: str | None) -> None:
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
            lies = f"the view is inside the input: {shown(folder)} is in {shown(path)}"
            raise OutputExistsError(f"{lies}: choose a path outside it")


def _stream_of(cut: Cut, name: str | None, folder: bytes) -> Joined:
    """Returns the live part that the batch part is for."""
    found = [(one, notes_of(one, cut.stream)) for one in cut.views]
    named = [one for one in found if name in (None, one[1].name)]
    here = [one for one in named if os.fsencode(one[1].view) == folder] or named
    if not found:
        raise UsageError("the cut's stream has counted words since mrcore 0.8: start one with a new state")
    if len(here) != 1:
        what = "the cut's stream has several views" if here else f"the cut's stream has no view {name!r}"
        raise UsageError(f"{what}: write name= with one of {', '.join([repr(notes.name) for _, notes in found])}")
    files = tuple([(os.fsdecode(one.path), one.offset) for one in cut.files])
    return Joined(*here[0], CutNote(cut.epoch, files))


def _batch_alone(plan: Node, key: str | Sequence[str], options: Options) -> Batch:
    columns = checked_key("write_view()", plan, key)
    if columns_of(plan) is not None and not columns and not view_forms.has_groups(plan):
        raise UsageError("write_view() of ungrouped rows: give the key columns with key=")
    added = view_forms.added_batch(plan, options, natively=True) if columns == view_forms.key_of(plan) else None
    return added or view_forms.newest_batch(plan, columns, options)


def _batch_beside(plan: Node, notes: StreamNotes, options: Options) -> Batch:
    """Returns the job whose rows can be merged with those of a stream."""
    what = f"a batch part cannot be merged exactly with the stream of {notes.name!r}"
    if notes.refusal:
        raise UsageError(f"{what}: {notes.refusal}")
    if (begun := read_begun(os.fsencode(notes.state))) is not None:
        plan = with_begun_folding(plan, begun)
    if not notes.form.is_added and view_forms.steps_of(plan) != notes.steps:
        raise UsageError(f"{what}: its transformations differ from the stream's: {_SAME_STEPS}")
    batch = view_forms.added_batch(plan, options, natively=False) if notes.form.is_added else None
    batch = batch or view_forms.newest_batch(plan, checked_key("write_view()", plan, ()), options)
    if batch.form != notes.form:
        has = f"it has {_shown(batch.form)}, and the stream {_shown(notes.form)}"
        raise UsageError(f"{what}: {has}: use the same aggregates in both, on columns of the same types")
    return batch


def _shown(form: Form) -> str:
    if form.kind == "counts":
        return "counts of words" + (f" from {form.least} on" if form.least > 1 else "")
    columns = ", ".join([f"{name} {kind}" for name, kind in form.columns])
    states = ", ".join([f"{kind} of {of}" for kind, of, _ in form.states if kind not in ("rows", "nulls")])
    return f"{form.kind} ({columns}{'; ' if states else ''}{states})" if columns else "pairs from Python functions"


def _write(version: NewVersion, batch: Batch, result: JobResult, watermark: int) -> int:
    """Writes the key file, given the job's files. Returns how many keys it has."""
    form = batch.form
    paths = [os.fsencode(path) for path in result.outputs]
    if batch.lines == "records":
        return version.write(form, merge(form, [records_of_part(one, is_sum=form.kind == "counts") for one in paths]))
    sorter = Sorter(form, version.work)
    if batch.lines == "tsv":
        sorter.add(records_of_pairs(result.read(), form))
    else:
        sorter.add(record for path in paths for record in records_of_rows(path, form, (), watermark))
    keys = version.write(form, sorter.records())
    if keys < sorter.taken:
        raise UsageError(
            f"write_view() got {sorter.taken:,} elements with {keys:,} keys: keys must be unique: group them first, or "
            "add columns to key="
        )
    return keys
