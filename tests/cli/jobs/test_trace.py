"""``mrcore trace``: its formats, and where they go. tests/telemetry has the laws of each."""

import json
import os

import pytest

from mrcore.storage.job_history.history import JobRecord
from tests.telemetry.made_records import check_tree, parse_request, spans_in
from tests.telemetry.test_tracks import check_chrome as check
from tests.telemetry.test_tracks import slices_of


@pytest.fixture(autouse=True)
def state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


@pytest.fixture
def record():
    record = JobRecord.begin({"verb": "run", "name": "job.py"})
    record.log_event("worker", worker="w0", pid=11)
    record.log_event("phase", name="map", step=0, stage=0, tasks=3)
    for task in range(3):
        record.log_event("start", attempt=f"p0.0.{task}.0", worker=f"w{task % 2}", speculative=task == 2)
    record.log_event("note", attempt="p0.0.1.0", kind="log", text="so \udcff far")
    record.log_event("note", kind="log", text="of nobody")
    record.log_event("end", attempt="p0.0.0.0", worker="w0", outcome="committed", bytes_in=7, records_out=1)
    record.log_event("end", attempt="p0.0.1.0", worker="w1", outcome="failed", error="ValueError")
    record.log_event("worker_ended", worker="w0", how="killed")
    yield record
    record.end("failed")


def test_a_job_has_a_track_a_worker_and_an_event_an_attempt(shell, record):
    record.end("failed")
    done = shell.run("trace", "last")
    assert (done.status, done.err) == (0, b"")
    trace = json.loads(done.out)
    events = check(trace, ["p0.0.0.0", "p0.0.1.0", "p0.0.2.0"])
    assert trace["otherData"] == {"job": record.id}
    names = [event["args"]["name"] for event in events if event["name"] in ("process_name", "thread_name")]
    assert names == [f"run job.py {record.id}", "phases", "w0", "w1", "w0 (2)"], "two attempts of w0 overlap"
    spans = [event for event in events if event["ph"] == "X"]
    assert [(event["name"], event["cat"]) for event in spans] == [
        ("map 0", "committed"),
        ("map 1", "failed"),
        ("map 2", "running"),
        ("map", "phase"),
    ]
    assert spans[0]["args"] == {"attempt": "p0.0.0.0", "speculative": False, "bytes_in": 7, "records_out": 1}
    assert spans[1]["args"]["error"] == "ValueError"
    instants = [event["name"] for event in events if event["ph"] == "i"]
    assert sorted(instants) == ["log: of nobody", "log: so \\udcff far", "w0 ended: killed"]


def test_trace_events_carry_their_log_timestamps(shell):
    """A record of version 1 has none, as that of the other tests."""
    record = JobRecord.begin({})
    stamp = 1_772_000_000_123 << 16
    record.log_event("start", at=stamp, attempt="p0.0.0.0", worker="w0")
    record.log_event("note", at=stamp + 1, attempt="p0.0.0.0", kind="log", text="so far")
    record.log_event("note", at=1 << 90, attempt="p0.0.0.0", kind="log", text="forged")
    record.end("failed")
    events = json.loads(shell.run("trace", "last").out)["traceEvents"]
    assert [event["args"].get("at") for event in events if event["ph"] in "Xi"] == [
        "2026-02-25 06:13:20.12300001Z",
        None,
        "2026-02-25 06:13:20.12300000Z",
        None,
    ]


def test_ids_come_from_job_and_attempt_alone(shell, record):
    record.end("failed")
    traces = [json.loads(shell.run("trace", name).out)["traceEvents"] for name in ("last", record.id)]
    ids, again = [[event.get("id") for event in trace if event["ph"] == "X"] for trace in traces]
    assert ids == again
    assert len(set(ids[:3])) == 3
    assert all(len(identity) == 16 for identity in ids[:3])


def test_a_job_that_runs_has_a_trace_too(shell, record):
    record._flush()
    events = json.loads(shell.run("trace", "last").out)["traceEvents"]
    assert [event["name"] for event in events if event["ph"] == "X"] == ["map 0", "map 1", "map 2", "map"]


def test_a_job_without_records_has_an_empty_trace(shell, state, tmp_path):
    (tmp_path / "state/mrcore/jobs/20200101-000000-000000").mkdir(parents=True)
    done = shell.run("trace", "last")
    assert done.status == 0
    check(json.loads(done.out), [])


def test_each_format_is_the_same_in_a_file_and_on_standard_output(shell, record):
    record.end("failed")
    printed = {form: shell.run("trace", record.id, "--format", form).out for form in ("chrome", "perfetto", "otlp")}
    for form, data in printed.items():
        assert shell.run("trace", record.id, "--format", form, "-o", form).status == 0
        assert (shell.folder / form).read_bytes() == data
    assert len(slices_of(printed["perfetto"])) == 4
    assert check_tree(spans_in(parse_request(printed["otlp"]))).status.code == 2
    assert shell.run("trace", "last", "--otlp", "short").status == 0
    assert (shell.folder / "short").read_bytes() == printed["otlp"]
    assert shell.run("trace", "last", "--otlp", "a", "--format", "chrome").failed(2, "remove --format")


def test_the_log_has_a_stamp_before_each_line(shell):
    record = JobRecord.begin({})
    stamp = 1_772_000_000_123 << 16
    with open(record.log_file("w0"), "wb") as log:
        log.write(b"before\nb\na \x1b\xff\n")
    record.log_event("start", at=stamp, attempt="p0.0.0.0", worker="w0")
    record.log_event("note", at=stamp + 1, attempt="p0.0.0.0", kind="log", text="two\nlines")
    record.log_event("end", at=stamp + 2, attempt="p0.0.0.0", outcome="failed", error="no", log=[7, 14])
    record.end("failed")
    lines = shell.run("trace", "last", "--format", "log").out.decode().splitlines()
    said = [line.removeprefix("2026-02-25 06:13:20.1230000").replace(f"Z {record.id} p0.0.0.0", "") for line in lines]
    assert said == [
        "0: starts on w0",
        "1 log: two",
        "1 log: lines",
        "2 printed: b",
        "2 printed: a \\x1b\\xff",
        "2: failed: no",
    ]


class TestOutput:
    def test_the_trace_file_is_complete_or_absent(self, shell, record):
        assert shell.run("trace", "last", "-o", "trace.json").out == b""
        check(json.loads((shell.folder / "trace.json").read_bytes()), [])
        assert os.listdir(shell.folder) == ["trace.json"]
        assert shell.run("trace", "last", "-o", "trace.json").failed(4, "output exists", "--overwrite")
        record._flush()
        (shell.folder / "link").symlink_to("trace.json")
        assert shell.run("trace", "last", "-o", "link", "--overwrite").status == 0
        assert len(json.loads((shell.folder / "trace.json").read_bytes())["traceEvents"]) > 10
        assert sorted(os.listdir(shell.folder)) == ["link", "trace.json"]

    @pytest.mark.parametrize(
        ("path", "status", "said"),
        [
            ("", 2, "empty output path"),
            ("none/trace.json", 4, "no such file"),
            ("here", 4, "not a regular file"),
            ("/dev/null", 4, "redirect standard output"),
        ],
    )
    def test_an_unusable_output_path_is_refused(self, shell, record, path, status, said):
        (shell.folder / "here").mkdir()
        assert shell.run("trace", "last", "--overwrite", "-o", path).failed(status, said)
        assert os.listdir(shell.folder) == ["here"]

    def test_a_full_or_closed_standard_output_is_an_error(self, shell, record):
        assert shell.sh("mrcore trace last >/dev/full").failed(5, "no space left: standard output")
        assert shell.sh("mrcore trace last >&-").failed(4, "it is closed")
        assert shell.sh("set -o pipefail; mrcore trace last | true").err == b""
