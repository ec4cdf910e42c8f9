"""The spans of a record: their tree, their status, who is sampled, and what that costs in memory."""

import sys

import pytest

from mrcore.storage.job_history import history_timeline as timeline
from mrcore.telemetry import sampling
from mrcore.telemetry.otlp_json import JsonRequests
from mrcore.telemetry.otlp_protobuf import ProtobufRequests
from mrcore.telemetry.spans import SpanTree, origin_of
from tests.telemetry.made_records import (
    JOB,
    attempt,
    attributes_of,
    check_tree,
    file_of,
    named,
    parse_request,
    spans_in,
)

TRACE = (0, "trace", {"trace": "ab" * 16, "parent": "cd" * 8, "unix_ns": 10**18, "verb": "run", "host": "here"})
FETCHES = [["a:1", 1, 4, 70, True, ""], ["b:1", 2, 900, 0, False, "unreachable"]]
STORY = sorted(
    [
        TRACE,
        (1, "worker", {"worker": "w1", "pid": 0, "host": "there"}),
        (2, "phase", {"name": "map", "step": "p0", "stage": 0, "tasks": 2}),
        *attempt("p0.0.0.0", 10, 20, "failed", error="no \udcff way", error_type="UserCodeError"),
        *attempt("p0.0.0.1", 30, 40, "lost"),
        *attempt("p0.0.0.2", 50, 60, bytes_in=7, pid=9, spans=[["run", 4, 6], ["sync", 6, 8]], fetches=FETCHES),
        (55, "note", {"attempt": "p0.0.0.2", "kind": "log", "text": "half"}),
        *attempt("p0.0.1.0", 11, 90, "cancelled"),
        *attempt("p0.0.1.1", 70, 80, worker="w2", speculative=True),
        (99, "ended", {"outcome": "succeeded"}),
    ],
    key=lambda event: event[0],
)


def spans_of(events, **how):
    return spans_in(parse_request(b"".join(file_of(events, "otlp", **how))))


def test_a_job_has_stages_tasks_attempts_and_their_parts():
    spans = spans_of(STORY)
    job = check_tree(spans)
    assert (job.trace_id.hex(), job.parent_span_id.hex()) == ("ab" * 16, "cd" * 8)
    assert (job.start_time_unix_nano, job.end_time_unix_nano, job.status.code) == (10**18, 10**18 + 99, 0)
    assert attributes_of(job).items() >= {"mrcore.job.id": JOB, "mrcore.job.verb": "run", "host.name": "here"}.items()
    kinds = "stage", "task", "attempt", "fetch", "run", "sync"
    assert [len(named(spans, kind)) for kind in kinds] == [1, 2, 5, 2, 1, 1]
    done = named(spans, "attempt")[3]
    assert attributes_of(done) == {
        "mrcore.phase": "map",
        "mrcore.attempt.name": "p0.0.0.2",
        "mrcore.attempt.number": 2,
        "mrcore.bytes_in": 7,
        "mrcore.attempt.speculative": False,
        "mrcore.attempt.outcome": "committed",
        "mrcore.worker": "w1",
        "host.name": "there",
        "process.pid": 9,
    }
    assert [(note.name, attributes_of(note)) for note in done.events] == [("mrcore.log", {"mrcore.text": "half"})]
    assert named(spans, "run")[0].start_time_unix_nano == done.start_time_unix_nano + 4
    quick, lost = named(spans, "fetch")
    assert attributes_of(quick) == {"mrcore.holder": "a:1", "mrcore.bytes_in": 70, "mrcore.hedged": True}
    assert (lost.status.message, lost.end_time_unix_nano) == ("unreachable", done.end_time_unix_nano)


def test_attempts_that_did_not_finish_have_a_status_and_twins_have_links():
    attempts = named(spans_of(STORY), "attempt")
    failed, slow, lost, done, twin = attempts
    assert [(one.status.code, attributes_of(one).get("error.type")) for one in attempts] == [
        (2, "UserCodeError"),
        (2, "cancelled"),
        (2, "lost"),
        (0, None),
        (0, None),
    ]
    assert failed.status.message == "no \\udcff way"
    assert [[link.span_id for link in one.links] for one in (slow, twin, lost, done)] == [
        [twin.span_id],
        [slow.span_id],
        [],
        [],
    ]


def test_both_encodings_of_a_request_have_the_same_content():
    tasks = []
    origin = origin_of(JOB, TRACE[2] | {"resource": {"service.name": "nightly", 'a"b': "c"}})
    tree = SpanTree(JOB, origin, tasks.append)
    for event in STORY:
        tree.timeline.take(*event)
    spans = [*tree.finish(0, "", ""), *[span for task in tasks for span in tree.task_spans(task)]]
    forms = JsonRequests(origin), ProtobufRequests(origin)
    one, other = [parse_request(form.encode(spans), form.content_type) for form in forms]
    assert one == other
    assert attributes_of(one.resource_spans[0].resource) == {"service.name": "nightly", 'a"b': "c"}


def test_a_task_that_runs_again_for_a_lost_output_has_a_second_span():
    spans = spans_of([*attempt("p0.0.0.0", 1, 2), *attempt("p0.0.0.1", 3, 4)])
    check_tree(spans)
    assert len(named(spans, "task")) == 2


def test_a_checked_task_ends_with_the_commit_of_an_attempt_that_was_set_aside():
    events = [*attempt("p0.0.0.0", 1, 2, "discarded"), *attempt("p0.0.0.1", 3, 4, "failed")]
    assert named(spans_of(events), "task")[0].status.code == 2
    assert named(spans_of([*events, attempt("p0.0.0.0", 0, 5)[1]]), "task")[0].status.code == 0


def test_a_record_of_version_2_has_a_trace_of_its_id_and_its_start():
    how = {"about": {"started": "2026-11-21T21:32:10.123+0000"}, "status": {"t": 50, "error": "no"}, "state": "failed"}
    spans = spans_of(attempt("p0.0.0.0", 1, 2)[:1], **how)
    job = check_tree(spans)
    assert (job.start_time_unix_nano, job.end_time_unix_nano) == (1795296730123000000, 1795296730123000050)
    assert (job.status.message, attributes_of(named(spans, "attempt")[0])["error.type"]) == ("no", "unknown")
    assert spans == spans_of(attempt("p0.0.0.0", 1, 2)[:1], **how)


def test_beyond_the_first_tasks_the_slowest_and_all_that_failed_have_spans(monkeypatch):
    monkeypatch.setattr(sampling, "ALL_TASKS", 5)
    monkeypatch.setattr(sampling, "SLOWEST", 2)
    events = []
    for task in range(40):
        events += attempt(f"p0.0.{task}.0", 100 * task, 100 * task + 1, "lost") if task in (7, 33) else []
        events += attempt(f"p0.0.{task}.1", 100 * task + 1, 100 * task + {9: 80, 20: 70, 30: 90}.get(task, 5))
    spans = spans_of(events)
    assert [attributes_of(one)["mrcore.task.number"] for one in named(spans, "task")] == [0, 1, 2, 3, 4, 7, 9, 30, 33]
    counted = check_tree(spans), *named(spans, "stage")
    assert [attributes_of(one)["mrcore.tasks_left_out"] for one in counted] == [31, 31]


@pytest.mark.parametrize("outcome", ["committed", "failed", None])
@pytest.mark.parametrize("form", ["otlp", "chrome"])
def test_memory_does_not_grow_with_the_tasks(monkeypatch, form, outcome):
    """Also if tasks wait for a second attempt for ever, or attempts have no end."""
    for limit in ("ALL_TASKS", "SLOWEST", "WAITING_MAX"):
        monkeypatch.setattr(sampling, limit, 20)
    monkeypatch.setattr(timeline, "OPEN_MAX", 20)
    monkeypatch.setattr("mrcore.telemetry.trace_files.BATCH", 10)
    monkeypatch.setattr("mrcore.telemetry.otlp_json.CACHED_ATTRIBUTES_MAX", 10)
    blocks = []

    def events():
        for task in range(4001):
            if task in (1000, 4000):
                blocks.append(sys.getallocatedblocks())
            yield from attempt(f"p0.0.{task}.0", task, task + 1, outcome)[: 2 if outcome else 1]

    assert sum(map(len, file_of(events(), form)))
    assert blocks[1] - blocks[0] < 3000, "less than one object for each task"
