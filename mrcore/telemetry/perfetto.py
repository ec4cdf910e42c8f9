"""Writes the tracks of a job as a ``Trace`` of Perfetto: packets with track events, in Protocol Buffers.

Field numbers come from ``perfetto_trace.proto``. Times are nanoseconds since the start of the job. All tracks belong to
one group, which is named after the job.
"""

from __future__ import annotations

import functools

from mrcore.telemetry.protobuf import bytes_field, number_field, text_field
from mrcore.telemetry.tracks import Instant, Running, Slice, Track

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.telemetry.tracks import Arguments, Mark

# Track IDs. A numbered track has the ID _FIRST_TRACK + number.
_GROUP = 1
_COUNTER = 2
_FIRST_TRACK = 2
# TrackEvent.Type
_BEGIN = 1
_END = 2
_INSTANT = 3
_COUNT = 4
_BY_RANK = 3  # TrackDescriptor.ChildTracksOrdering
_SEQUENCE = b"\x50\x01"  # TracePacket.trusted_packet_sequence_id is 1


def encode_perfetto(title: str, batches: Iterable[Sequence[Mark]]) -> Iterator[bytes]:
    """Yields a job's Perfetto trace, in one chunk per batch of marks (tracks, slices, instants and counts)."""
    yield _descriptor(_GROUP, title, number_field(11, _BY_RANK))
    yield _descriptor(_COUNTER, "running attempts", number_field(5, _GROUP) + bytes_field(8, b""))
    for marks in batches:
        yield b"".join([packet for mark in marks for packet in _packets(mark)])


def _packets(mark: Mark) -> Iterator[bytes]:
    """Yields the Perfetto packets for one timeline item: a counter value, a slice, an instant or a new track."""
    match mark:
        case Running(t_ns, attempts):
            yield _event(t_ns, _COUNT, _COUNTER, number_field(30, attempts))
        case Slice(track, name, category, start_ns, end_ns, arguments, span_id, parts):
            track += _FIRST_TRACK
            annotations = _annotations(arguments | {"id": span_id} if span_id else arguments)
            yield _event(start_ns, _BEGIN, track, text_field(23, name) + text_field(22, category) + annotations)
            for part, first_ns, last_ns in parts:
                yield _event(first_ns, _BEGIN, track, text_field(23, part) + text_field(22, "part"))
                yield _event(last_ns, _END, track)
            yield _event(end_ns, _END, track)
        case Instant(track, name, t_ns, arguments):
            yield _event(t_ns, _INSTANT, _FIRST_TRACK + track, text_field(23, name) + _annotations(arguments))
        case Track(number, name, order):
            yield _descriptor(_FIRST_TRACK + number, name, number_field(5, _GROUP) + number_field(12, order + 1))


def _descriptor(track: int, name: str, extra_fields: bytes) -> bytes:
    """Returns a ``TracePacket`` with the ``TrackDescriptor`` that declares a track."""
    return bytes_field(1, _SEQUENCE + bytes_field(60, number_field(1, track) + text_field(2, name) + extra_fields))


def _event(t_ns: int, kind: int, track: int, extra_fields: bytes = b"") -> bytes:
    """Returns a ``TracePacket`` with a timestamp and a ``TrackEvent``."""
    return bytes_field(
        1, number_field(8, t_ns) + _SEQUENCE + bytes_field(11, _type_and_track_fields(kind, track) + extra_fields)
    )


@functools.lru_cache(1024)
def _type_and_track_fields(kind: int, track: int) -> bytes:
    """Encodes the type and the track ID of a Perfetto ``TrackEvent``."""
    return number_field(9, kind) + number_field(11, track)


def _annotations(arguments: Arguments) -> bytes:
    return b"".join([_annotation(name, value) for name, value in arguments.items()])


@functools.lru_cache(1024, typed=True)
def _annotation(name: str, value: str | int) -> bytes:
    """Encodes a ``DebugAnnotation`` with a string, bool or int value."""
    value_field = (
        text_field(6, value) if isinstance(value, str) else number_field(2 if isinstance(value, bool) else 4, value)
    )
    return bytes_field(4, text_field(10, name) + value_field)
