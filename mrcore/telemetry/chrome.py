"""Writes the tracks of a job as JSON in Chrome's "Trace Event Format". Times are whole microseconds since its start."""

from __future__ import annotations

import msgspec

from mrcore.telemetry.tracks import Instant, Running, Slice, Track

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.telemetry.tracks import Mark

PID = 1


def encode_chrome(job: str, title: str, batches: Iterable[Sequence[Mark]]) -> Iterator[bytes]:
    """Yields a job's trace as Chrome JSON, in one chunk per batch of marks (tracks, slices, instants and counts)."""
    encode = msgspec.json.encode
    yield b'{"displayTimeUnit":"ms","otherData":%s,"traceEvents":[\n' % encode({"job": job})
    yield encode(_meta("process_name", 0, {"name": title}))
    for marks in batches:
        if events := [event for mark in marks for event in _events(mark)]:
            yield b",\n" + encode(events)[1:-1]
    yield b"\n]}\n"


def _events(mark: Mark) -> Iterator[dict[str, object]]:
    """Yields the Chrome trace events for one timeline item: a counter value, a slice, an instant or a new track."""
    match mark:
        case Running(t_ns, attempts):
            counts = {"attempts": attempts}
            yield {"ph": "C", "name": "running attempts", "ts": t_ns // 1000, "pid": PID, "tid": 0, "args": counts}
        case Slice(track, name, category, start_ns, end_ns, arguments, span_id, parts):
            extra_fields = {"id": span_id, "args": arguments} if span_id else {"args": arguments}
            yield _complete(track, name, category, start_ns, end_ns) | extra_fields
            for part, first_ns, last_ns in parts:
                yield _complete(track, part, "part", first_ns, last_ns)
        case Instant(track, name, t_ns, arguments):
            yield {"ph": "i", "s": "t", "name": name, "ts": t_ns // 1000, "pid": PID, "tid": track, "args": arguments}
        case Track(number, name, order):
            yield _meta("thread_name", number, {"name": name})
            yield _meta("thread_sort_index", number, {"sort_index": order})


def _complete(track: int, name: str, category: str, start_ns: int, end_ns: int) -> dict[str, object]:
    """Returns a "complete" event (phase ``X``), which has a start and a duration."""
    ts = start_ns // 1000  # both ends are rounded down, so that slices that did not overlap still do not
    return {"ph": "X", "name": name, "cat": category, "ts": ts, "dur": end_ns // 1000 - ts, "pid": PID, "tid": track}


def _meta(name: str, track: int, arguments: dict[str, object]) -> dict[str, object]:
    return {"ph": "M", "name": name, "pid": PID, "tid": track, "args": arguments}
