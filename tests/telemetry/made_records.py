"""Records that exist only as events, and the spans of OpenTelemetry's requests as its own classes parse them."""

import base64
import json
from types import SimpleNamespace

import pytest

from mrcore.cli.printing.stamp_text import stamp_text
from mrcore.storage.job_history.history_reader import Event
from mrcore.telemetry.trace_files import trace_file

JOB = "20261121-213210-7f3a2c"


def file_of(events, form, state="succeeded", status=None, about=None):
    """Yields the pieces of the trace of events, each of which is time, name and fields."""
    job = SimpleNamespace(
        id=JOB,
        state=state,
        about=about or {},
        status=lambda: status or {},
        elapsed_s=lambda state: 1.0,
        events=lambda: (Event(*event) for event in events),
        summary=lambda: SimpleNamespace(what="run job.py"),
        read_log=lambda worker, start, stop: (),
    )
    return trace_file(job, form, stamp_text)


def attempt(name, start, end, outcome="committed", worker="w1", **more):
    """Returns the two events of an attempt."""
    return [
        (start, "start", {"attempt": name, "worker": worker, "speculative": more.pop("speculative", False)}),
        (end, "end", {"attempt": name, "outcome": outcome, **more}),
    ]


def parse_request(body, content_type="application/json"):
    """Returns the request in a body. A field that OpenTelemetry does not have is an error."""
    service = pytest.importorskip("opentelemetry.proto.collector.trace.v1.trace_service_pb2")
    from google.protobuf import json_format

    def with_base64(fields):  # OTLP has ids in hexadecimal digits, unlike all other JSON of Protocol Buffers
        ids = [name for name in ("traceId", "spanId", "parentSpanId") if name in fields]
        return fields | {name: base64.b64encode(bytes.fromhex(fields[name])).decode() for name in ids}

    if content_type == "application/x-protobuf":
        return service.ExportTraceServiceRequest.FromString(body)
    return json_format.ParseDict(json.loads(body, object_hook=with_base64), service.ExportTraceServiceRequest())


def spans_in(*requests):
    """Returns the spans of requests by their ids, none of which may stand twice."""
    spans = [span for one in requests for of in one.resource_spans for scope in of.scope_spans for span in scope.spans]
    found = {span.span_id: span for span in spans}
    assert len(found) == len(spans)
    return found


def attributes_of(owner):
    return {one.key: getattr(one.value, one.value.WhichOneof("value")) for one in owner.attributes}


def named(spans, name):
    """Returns the spans of a kind, in the order of their starts."""
    found = [span for span in spans.values() if span.name == f"mrcore.{name}"]
    return sorted(found, key=lambda span: span.start_time_unix_nano)


PARENTS = {"stage": "job", "task": "stage", "attempt": "task"}


def check_tree(spans):
    """Each span but the job's lies inside one of the kind above it; returns the job's."""
    (job,) = named(spans, "job")
    for span in spans.values():
        assert (span.trace_id, len(span.trace_id), len(span.span_id)) == (job.trace_id, 16, 8)
        assert span.start_time_unix_nano <= span.end_time_unix_nano
        if span is not job:
            parent = spans[span.parent_span_id]
            assert parent.name == "mrcore." + PARENTS.get(span.name.removeprefix("mrcore."), "attempt")
            assert parent.start_time_unix_nano <= span.start_time_unix_nano
            assert span.end_time_unix_nano <= parent.end_time_unix_nano
    return job
