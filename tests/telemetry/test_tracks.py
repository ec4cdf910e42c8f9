"""Time lines keep what their readers rely on, whatever the events were: Chrome's JSON, and Perfetto's own form."""

import collections
import itertools
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.telemetry.made_records import attempt, check_tree, file_of, parse_request, spans_in
from tests.telemetry.test_spans import STORY

FIELDS = {  # by phase, the fields that "Trace Event Format" wants, and those that it allows
    "X": ({"name", "cat", "ph", "ts", "dur", "pid", "tid"}, {"args", "id"}),
    "i": ({"name", "ph", "ts", "pid", "tid", "s"}, {"args"}),
    "C": ({"name", "ph", "ts", "pid", "args"}, {"tid"}),
    "M": ({"name", "ph", "pid", "args"}, {"tid"}),
}
METADATA = {"process_name": {"name"}, "thread_name": {"name"}, "thread_sort_index": {"sort_index"}}


def check_chrome(trace, starts):
    """The laws of a trace of so many starts; returns its events."""
    assert trace.keys() == {"traceEvents", "displayTimeUnit", "otherData"}
    events = trace["traceEvents"]
    for event in events:
        wanted, allowed = FIELDS[event["ph"]]
        assert wanted <= event.keys() <= wanted | allowed
        assert all(type(event[name]) is int and event[name] >= 0 for name in event.keys() & {"ts", "dur", "pid", "tid"})
        assert event["ph"] != "M" or event["args"].keys() == METADATA[event["name"]]
    named = {event["tid"] for event in events if event["name"] == "thread_name"}
    assert {event["tid"] for event in events if event["ph"] in "Xi"} <= named
    ends = {}  # by track, of the last slice and of its last part
    for event in [event for event in events if event["ph"] == "X"]:
        outer, inner = ends.get(event["tid"], (0, 0))
        start = event["ts"]
        end = event["ts"] + event["dur"]
        assert inner <= start <= end <= outer if event["cat"] == "part" else outer <= start, event
        ends[event["tid"]] = (outer, end) if event["cat"] == "part" else (end, start)
    attempts = [event["args"]["attempt"] for event in events if "id" in event]
    assert collections.Counter(attempts) == collections.Counter(starts)
    counts = [event["args"]["attempts"] for event in events if event["ph"] == "C"]
    assert all(count >= 0 for count in counts)
    assert counts[-1:] in ([], [0])
    return events


def slices_of(data):
    """Returns the slices of a trace of Perfetto: name of the track, own name, start, end and arguments."""
    protos = pytest.importorskip("perfetto.protos.perfetto.trace.perfetto_trace_pb2")
    trace = protos.Trace.FromString(data)
    kinds = protos.TrackEvent
    size = trace.ByteSize()
    trace.DiscardUnknownFields()
    assert trace.ByteSize() == size, "it has fields that Perfetto does not know"
    tracks = {0: None}
    stacks = collections.defaultdict(list)
    slices = []
    for packet in trace.packet:
        assert packet.trusted_packet_sequence_id
        if packet.HasField("track_descriptor"):
            assert packet.track_descriptor.uuid not in tracks and packet.track_descriptor.parent_uuid in tracks
            tracks[packet.track_descriptor.uuid] = packet.track_descriptor
            continue
        event = packet.track_event
        track = tracks[packet.track_event.track_uuid]
        assert (event.type == kinds.TYPE_COUNTER) == track.HasField("counter") == event.HasField("counter_value")
        if event.type == kinds.TYPE_SLICE_BEGIN:
            stacks[track.uuid].append(packet)
        elif event.type == kinds.TYPE_SLICE_END:
            begin = stacks[track.uuid].pop()
            said = {one.name: getattr(one, one.WhichOneof("value")) for one in begin.track_event.debug_annotations}
            slices.append((track.name, begin.track_event.name, begin.timestamp, packet.timestamp, said))
    assert not any(stacks.values())
    return slices


def test_perfetto_has_the_slices_of_chrome():
    story = [(1000 * t_ns, name, fields) for t_ns, name, fields in STORY]
    starts = [fields["attempt"] for _, name, fields in story if name == "start"]
    events = check_chrome(json.loads(b"".join(file_of(story, "chrome"))), starts)
    tracks = {event["tid"]: event["args"]["name"] for event in events if event["name"] == "thread_name"}
    assert sorted(tracks.values()) == ["phases", "w1", "w1 (2)", "w1 fetch 1", "w1 fetch 2", "w2"]
    wanted = [
        (
            tracks[one["tid"]],
            one["name"],
            one["ts"],
            one["ts"] + one["dur"],
            one.get("args", {}) | ({"id": one["id"]} if "id" in one else {}),
        )
        for one in events
        if one["ph"] == "X"
    ]
    slices = slices_of(b"".join(file_of(story, "perfetto")))
    found = [(track, name, start // 1000, end // 1000, said) for track, name, start, end, said in slices]
    assert sorted(found, key=lambda one: one[:4]) == sorted(wanted, key=lambda one: one[:4])
    ids = {span_id.hex() for span_id in spans_in(parse_request(b"".join(file_of(story, "otlp"))))}
    assert {one["id"] for one in events if "id" in one} < ids


def test_many_attempts_are_written_in_pieces():
    events = [one for task in range(600) for one in attempt(f"p0.0.{task}.0", task, task, worker=f"w{task % 7}")]
    pieces = list(file_of(events, "chrome"))
    assert len(pieces) > 5
    check_chrome(json.loads(b"".join(pieces)), [f"p0.0.{task}.0" for task in range(600)])


KEYS = st.builds("p{}.{}.{}.{}".format, *(st.integers(0, limit) for limit in (1, 1, 2, 2)))
TEXTS = st.sampled_from(["w0", "w1", "", "\ud800", '"', None, 7])
NUMBERS = st.sampled_from([0, 900, 5000, -1, 1 << 90, "1", True])
PARTS = st.lists(st.tuples(st.sampled_from(["run", "sync", '"']), NUMBERS, NUMBERS), max_size=3) | NUMBERS
FETCH = st.tuples(TEXTS, NUMBERS, NUMBERS, NUMBERS, st.booleans(), TEXTS)
FETCHES = st.lists(FETCH, max_size=3, unique_by=lambda one: one[0])
TIMES = {"spans": PARTS, "fetches": FETCHES, "pid": NUMBERS}
ENDS = {"attempt": KEYS, "outcome": st.sampled_from(["committed", "failed", "lost"])}
EVENTS = st.one_of(
    st.tuples(st.just("start"), st.fixed_dictionaries({"attempt": KEYS, "worker": TEXTS})),
    st.tuples(st.just("end"), st.fixed_dictionaries(ENDS, optional=TIMES)),
    st.tuples(st.just("phase"), st.fixed_dictionaries({"name": TEXTS, "stage": st.integers(0, 1), "tasks": NUMBERS})),
    st.tuples(st.sampled_from(["worker", "worker_ended"]), st.fixed_dictionaries({"worker": TEXTS})),
    st.tuples(st.just("note"), st.fixed_dictionaries({"attempt": KEYS, "text": TEXTS, "at": NUMBERS})),
    st.tuples(st.just("trace"), st.fixed_dictionaries({"trace": TEXTS, "unix_ns": NUMBERS, "resource": TEXTS})),
)


@given(st.lists(st.tuples(st.integers(0, 3000), EVENTS), max_size=30))
def test_any_events_make_traces_that_keep_the_laws(drawn):
    times = itertools.accumulate(gap for gap, _ in drawn)
    events = [(t_ns, name, fields) for t_ns, (_, (name, fields)) in zip(times, drawn, strict=True)]
    starts = [fields["attempt"] for _, name, fields in events if name == "start"]
    check_chrome(json.loads(b"".join(file_of(events, "chrome"))), starts)
    slices_of(b"".join(file_of(events, "perfetto")))
    assert all(line.startswith(b"19") for line in b"".join(file_of(events, "log")).splitlines())
    request = parse_request(b"".join(file_of(events, "otlp")))
    if len(set(starts)) == len(starts) and not any("spans" in fields for _, _, fields in events):  # else ids repeat
        check_tree(spans_in(request))
