"""Ends of datasets that never end: they run until somebody stops them, and go on where they were."""

from __future__ import annotations

import os
from typing import TypedDict

from mrcore.dataflow.arguments import path_of
from mrcore.dataflow.executors import options_of, parse_bytes
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.dataflow.executors import Executor
    from mrcore.dataflow.sink import Sink
    from mrcore.plan.stream_programs import StreamCode
    from mrcore.runtime.streams.epoch_sinks import StreamEnd
    from mrcore.runtime.streams.handle import StreamHandle
    from mrcore.windowing.times import Timedelta


MEMORY = 256 << 20
"""Bytes that a stream may hold, if its executor says nothing."""
MEMORY_MIN = 16 << 20
COMPACT_MIN = 1 << 20


WORKERS_MAX = 64


class StreamOptions(TypedDict, total=False):
    """How an end runs whose dataset follows files, beside ``state``.

    That names a directory, with which the stream goes on after a stop or a crash. One stream has it at a time.

    Attributes:
        sync: what survives a power failure: with ``epoch`` all that readers have seen; with ``interval`` all but about
            the last second. Whatever process dies, nothing is lost or comes twice.
        epoch: while there is input to read at once, rows come out at most so often.
        snapshot: how often the state of open windows is written down. After a crash, input since then is read again.
        compact: merge the files of old epochs, so that they get up to this size, such as ``"256MiB"``. By default each
            epoch keeps its own. Only mrcore's readers see each row once at any moment.
        on_gap: what happens when input was deleted before it was read: with ``fail`` the stream ends, and the error
            names the file; with ``skip`` it goes on, and ``files_lost`` counts it.
    """

    sync: str
    epoch: str | Timedelta
    snapshot: str | Timedelta
    compact: int | str
    on_gap: str


def stream_to(sink: Sink, executor: Executor | None, how: Mapping[str, object]) -> StreamHandle:
    """Returns a stream with one end that has not begun; see :func:`stream_of`."""
    return stream_of([sink], executor, how)


def stream_of(sinks: Sequence[Sink], executor: Executor | None, how: Mapping[str, object]) -> StreamHandle:
    """Returns a stream that has not begun.

    Args:
        sinks: its ends.
        executor: says how much memory it may hold, and how many workers there are: by default one.

    Raises:
        UsageError: an argument is wrong, or streams do not have a step of the dataset.
    """
    from mrcore.dataflow.begun_streams import as_begun
    from mrcore.epochs.options import Options
    from mrcore.plan.passing_programs import is_passing
    from mrcore.plan.stream_ends import code_of_ends
    from mrcore.runtime.streams.handle import StreamHandle
    from mrcore.runtime.streams.run import StreamPlan
    from mrcore.windowing.times import parse_duration

    if unknown := set(how) - {"state", *StreamOptions.__annotations__}:
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}")
    if "state" not in how:
        raise UsageError("a dataset that follows files never ends: say where its state is: state='DIR'")
    if any(sink.end.is_bounded for sink in sinks):
        raise UsageError("state= is for datasets that never end: read with follow=True, or leave it out")
    sync = how.get("sync", "interval")
    if sync not in ("epoch", "interval", "none"):
        raise UsageError(f"sync={sync!r}: write 'epoch', 'interval' or 'none'")
    on_gap = how.get("on_gap", "fail")
    if on_gap not in ("fail", "skip"):
        raise UsageError(f"on_gap={on_gap!r}: write 'fail' or 'skip'")
    state = os.path.abspath(os.fsencode(path_of(how["state"])))  # type: ignore[arg-type]
    sinks = as_begun(sorted(sinks, key=lambda sink: is_passing(sink.end)), state)
    compact = _compact_of(how.get("compact"), sinks)
    ends = tuple([_end_of(sink, compact) for sink in sinks])
    if len({end.name for end in ends}) < len(ends):
        raise UsageError("two ends of one name: each needs a directory or a name of its own")
    code = _with_views(code_of_ends([sink.end for sink in sinks]), ends)
    resources = options_of(executor)
    if resources.cluster is not None:
        raise UsageError("a stream on a cluster: one process reads it: leave out the executor, or use mr.Local()")
    memory = resources.memory or MEMORY
    workers = resources.workers or 1
    if not 1 <= workers <= WORKERS_MAX:
        raise UsageError(f"{workers} workers: a stream has from 1 to {WORKERS_MAX}")
    workers = workers if code.is_shared else 1
    if memory < MEMORY_MIN * workers:
        raise UsageError(f"a stream with {memory:,} bytes of memory: it needs {MEMORY_MIN * workers >> 20} MiB or more")
    options = Options(
        early_us=code.early or None,
        epoch_us=parse_duration(how.get("epoch", "100ms"), "epoch"),  # type: ignore[arg-type]
        snapshot_us=parse_duration(how.get("snapshot", "10s"), "snapshot", least=1),  # type: ignore[arg-type]
        idle_us=code.idle_us,
    )
    steps = " and ".join([sink.show_steps(is_whole=True) + _text_steps(sink) for sink in sinks])
    return StreamHandle(StreamPlan(code, steps, options, state, ends, memory, str(sync), workers, str(on_gap)))


def _text_steps(sink: Sink) -> str:
    """Returns what happens to the text of an end. It is among the steps, or else another program could go on."""
    text = getattr(sink.end, "text", None)
    if text is None:
        return ""
    return " with " + ", ".join(filter(None, [text.formulas and "escaped formulas", text.compression]))


def _with_views(code: StreamCode, ends: Sequence[StreamEnd]) -> StreamCode:
    """Returns a program that gives its views what each epoch adds to a key, if they can merge that.

    Raises:
        UsageError: two views have one name.
    """
    from msgspec.structs import replace

    from mrcore.plan.view_forms import added_form
    from mrcore.runtime.streams.served_end import ServedEnd

    views = {number: end for number, end in enumerate(ends) if isinstance(end, ServedEnd)}
    if len({end.rows.view for end in views.values()}) < len(views):
        raise UsageError("two ends of one name: each needs a directory or a name of its own")
    grouped = 1 + len(code.program.output.others)  # the ends behind these get single rows
    added = [number for number, end in views.items() if number < grouped and added_form(code.program, end.rows.key)]
    has_rows = sum([bool(views[number].at) for number in added]) < grouped
    output = replace(code.program.output, added=tuple(added), has_rows=has_rows)
    return code._replace(program=replace(code.program, output=output))


def _compact_of(size: object, sinks: Sequence[Sink]) -> int:
    """Returns up to which size files are merged; 0: they are not."""
    if size is None:
        return 0
    found = parse_bytes(size) or 0  # type: ignore[arg-type]
    if found < COMPACT_MIN:
        raise UsageError(f"compact={size!r}: write the size that files are to have, from 1MiB on, such as '256MiB'")
    if all(sink.stream_end is not None for sink in sinks):
        raise UsageError("compact= without files: it merges what write_csv() and its like write: leave it out")
    if any((text := getattr(sink.end, "text", None)) and text.compression for sink in sinks):
        raise UsageError("compact= with compression=: compressed files are not merged: leave one out, or write Parquet")
    return found


def _end_of(sink: Sink, compact: int) -> StreamEnd:
    """Returns where the rows of an end go."""
    from mrcore.runtime.streams.output_folder import FolderEnd

    if sink.stream_end is not None:
        return sink.stream_end
    place = sink.place()
    if place is None:
        raise UsageError("a dataset that follows files never ends: write it with write_csv() or write_jsonl()")
    return FolderEnd(os.path.abspath(place.path or b""), compact)
