"""Streams of the service: they start, say how far they are, outlive the service, and end."""

import os
import signal
import subprocess
import sys

import pytest

from mrcore.service import stream_folder
from mrcore.service.stream_reading import bundles_of_streams
from tests.service.running_service import wait_for

CLICKS = b"""
import os
import time

import mrcore as mr

def clicks(inputs, gate=""):
    print("planning", flush=True)
    while gate and not os.path.exists(gate):
        time.sleep(0.02)
    rows = mr.read_csv(inputs, types={"s": int, "user": str}, follow=True).with_time("s", unit="s", disorder="0s")
    return rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())

def wrong(inputs):
    raise ValueError("no good")
"""
ROWS = b"s,user\n1,ann\n2,bob\n12,ann\n"


def clicks(service, name, **more):
    (service.data / name).mkdir(exist_ok=True)
    (service.data / name / "a.csv").write_bytes(ROWS)
    bundle = service.ask("POST", "blobs", CLICKS).json["blob"]
    places = {"inputs": [f"{name}/a.csv"], "output": f"{name}.out", "state": f"{name}.state"}
    return {"file": "job.py:clicks", "bundle": bundle} | places | more


def post(service, path, body=None, **how):
    answer = service.ask("POST", path, body, **how)
    assert answer.status == 202, answer
    return answer.json


def seen(service, identity, **wanted):
    def find():
        stream = service.get(f"streams/{identity}")
        assert stream["state"] != "failed" or wanted.get("state") == "failed", stream["error"]
        return stream if wanted.items() <= stream.items() else None

    return wait_for(find)


def counts(service, name):
    lines = [line for path in service.data.glob(f"{name}.out/epoch-*/*.csv") for line in path.read_text().split()[1:]]
    return sorted(line.split(",", 2)[2] for line in lines)


def test_a_submitter_cannot_call_what_a_file_of_the_service_has_imported(start, tmp_path):
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs" / "job.py").write_bytes(CLICKS + b"from shutil import move\n")
    service = start("--jobs-dir", tmp_path / "jobs")
    stream = post(service, "streams", clicks(service, "in", bundle=None, file="job.py:move"))
    assert "move is not a job" in seen(service, stream["id"], state="failed")["error"]


@pytest.mark.slow
def test_a_stream_outlives_the_service_resumes_after_a_stop_and_a_kill_and_drains(start, monkeypatch):
    service = start("--streams", "1")
    monkeypatch.setenv("XDG_STATE_HOME", service.env["XDG_STATE_HOME"])
    new = clicks(service, "in", options={"snapshot": "10ms"})
    identity = post(service, "streams", new)["id"]
    first = seen(service, identity, state="running", rows_out=2)
    service.stop(signal.SIGKILL)
    service.start()
    assert seen(service, identity, state="running")["pid"] == first["pid"]
    assert service.ask("POST", "streams", new).is_problem(409, "already_running")
    assert service.ask("POST", "streams", clicks(service, "more")).is_problem(409, "too_many", "--streams")
    assert service.ask("DELETE", f"streams/{identity}").is_problem(409, "not_ended")

    with open(service.data / "in/a.csv", "a") as file:
        file.write("3,late\n13,ann\n14,b")
    stream = seen(service, identity, late_rows=1, lag_bytes=4, rows_in=5)
    assert (stream["bytes_in"], stream["partitions"][0]["rows"]) == (len(ROWS) + 14, 5)
    assert stream["state_bytes"] and any(one["rows_per_s"] for one in stream["series"])
    assert [one["name"] for one in stream["operators"]] == ["source", "operator", "sink", "journal", "snapshot"]
    assert {b"mrcore_stream_late_rows 1", b"mrcore_stream_lag_bytes 4", b'mrcore_streams{state="running"} 1'} <= set(
        service.ask("GET", "/metrics").body.splitlines()
    )

    post(service, f"streams/{identity}/stop")
    stopped = seen(service, identity, state="stopped", can_start=True)
    assert b"too late for their windows: 1 in all" in service.ask("GET", f"streams/{identity}/log").body
    labels = f'{{stream="{identity}",name="{stopped["name"]}"}}'
    metrics = service.ask("GET", "/metrics").body.decode()
    for name, value in (("up", 0), ("rows_late_total", 1), ("rows_untimed_total", 0), ("records_skipped_total", 0)):
        assert f"\nmrcore_stream_{name}{labels} {value}\n" in metrics
    assert stopped["checkpoint"]["epoch"] and bundles_of_streams() == {new["bundle"]}
    assert service.ask("POST", f"streams/{identity}/drain").is_problem(409, "not_running")
    post(service, f"streams/{identity}/start")
    seen(service, identity, state="running")
    post(service, f"streams/{identity}/stop?kill=true")
    seen(service, identity, state="crashed")
    with open(service.data / "in/a.csv", "a") as file:
        file.write("ob\n")
    post(service, f"streams/{identity}/start")
    seen(service, identity, state="running")
    post(service, f"streams/{identity}/drain")
    seen(service, identity, state="drained", can_start=False)
    assert counts(service, "in") == ["ann,1", "ann,2", "bob,1", "bob,1"] and not bundles_of_streams()
    assert service.ask("GET", f"streams/{identity}/log").body.count(b"planning\n") == 3
    assert service.ask("POST", f"streams/{identity}/start").is_problem(409, "drained")
    assert service.ask("DELETE", f"streams/{identity}").status == 204
    assert service.get("streams") == {"streams": [], "running_max": 1}
    audit = service.ask("GET", "audit").body
    assert all(b"%s stream" % what in audit for what in (b"started", b"stopped", b"killed", b"drained", b"deleted"))


@pytest.mark.slow
def test_bad_rows_go_to_a_dead_letter_file_under_an_allowed_root(service):
    stream = clicks(service, "bad", options={"skip-bad": "1%", "skipped": "../outside.jsonl"})
    (service.data / "bad" / "a.csv").write_bytes(ROWS + b"junk\n")
    assert service.ask("POST", "streams", stream).status == 403
    stream["options"] |= {"skipped": "bad.jsonl", "drain": True}
    seen(service, post(service, "streams", stream)["id"], state="drained")
    assert counts(service, "bad") == ["ann,1", "ann,1", "bob,1"]
    assert (service.data / "bad.jsonl").read_text().count('"text":"junk"') == 1


def test_a_stream_that_cannot_start_reports_why(service):
    identity = post(service, "streams", clicks(service, "wrong", file="job.py:wrong"))["id"]
    stream = seen(service, identity, state="failed", can_start=True)
    assert "no good" in stream["error"] and "raise ValueError" in stream["traceback"]


def test_only_the_owner_ends_a_stream_even_at_startup_and_a_key_starts_it_once(service):
    ann = service.new_token("ann", "submitter")
    bob = service.new_token("bob", "submitter")
    new = clicks(service, "gate", arguments=["never"])
    how = {"token": ann, "headers": {"Idempotency-Key": "k"}}
    identity = post(service, "streams", new, **how)["id"]
    assert post(service, "streams", new, **how)["state"] == "starting"
    assert service.ask("POST", "streams", new | {"name": "other"}, **how).is_problem(422, "key_used")
    assert service.ask("POST", f"streams/{identity}/stop", token=bob).is_problem(403, "not_owner", "ann")
    post(service, f"streams/{identity}/stop", token=ann)
    seen(service, identity, state="stopped", owner="ann")
    assert service.ask("POST", "streams", new, token=bob).is_problem(403, "not_owner")


@pytest.mark.slow
def test_a_link_created_later_does_not_escape_the_roots(service):
    (service.data / "words").mkdir()
    (service.data / "words/own").symlink_to(service.data / "text")
    new = {"verb": "wordcount", "inputs": ["words"], "output": "words.out", "state": "words.state"}
    identity = post(service, "streams", new | {"options": {"every": "10ms"}})["id"]
    seen(service, identity, rows_out=4)
    (service.data / "words/secret").symlink_to(service.state / "token")
    assert "not allowed" in seen(service, identity, state="failed")["error"]
    assert not any(service.token.encode() in path.read_bytes() for path in service.data.glob("words.out/*/*"))


def test_a_manually_started_stream_is_listed_and_only_an_admin_ends_it(service):
    (service.data / "job.py").write_bytes(CLICKS)
    clicks(service, "hand")
    done = service.command("stream", "run", "job.py:clicks", "hand", "-o", "by.out", "--state", "by", "--drain", "-j2")
    assert done.returncode == 0, done
    (stream,) = [one for one in service.get("streams")["streams"] if one["name"] == "by"]
    assert (stream["state"], stream["owner"], stream["watermark"]) == ("drained", "", "end")
    assert service.get(f"streams/{stream['id']}")["rows_in"] == 3
    eve = service.new_token("eve", "submitter")
    assert service.ask("POST", f"streams/{stream['id']}/stop", token=eve).is_problem(404, "no_stream")
    assert service.ask("POST", f"streams/{stream['id']}/start").is_problem(409, "not_served")


@pytest.mark.slow
def test_a_submitter_cannot_end_a_manual_run_on_the_state_of_their_stream(service):
    ida = service.new_token("ida", "submitter")
    identity = post(service, "streams", clicks(service, "ida", file="job.py:wrong"), token=ida)["id"]
    seen(service, identity, state="failed")
    words = [sys.executable, "-P", "-m", "mrcore", "wordcount", "--follow", "text", "-o", "i.out", "--state=ida.state"]
    with subprocess.Popen(words, env=service.env, cwd=service.data, stdin=subprocess.DEVNULL) as by_hand:
        try:
            wait_for(lambda: service.get(f"streams/{identity}")["state"] == "running")
            assert service.ask("POST", f"streams/{identity}/stop", token=ida).is_problem(404, "no_stream")
        finally:
            by_hand.kill()
    wait_for(lambda: service.get(f"streams/{identity}")["owner"] == "ida")
    assert "i.out" in service.get(f"streams/{identity}")["output"]
    stream = service.get(f"streams/{identity}", token=ida)
    assert (stream["output"], stream["partitions"], stream["can_start"]) == ("ida.out", [], True)


def test_an_invalid_stream_is_refused_before_a_process_starts(service):
    new = {"verb": "wordcount", "inputs": ["text"], "output": "o", "state": "s"}
    for change, status, code in [
        ({"state": "/tmp"}, 403, "not_allowed"),
        ({"output": "."}, 403, "not_allowed"),
        ({"inputs": ["/etc"]}, 403, "not_allowed"),
        ({"output": None}, 400, "usage"),
        ({"state": "o/s"}, 400, "usage"),
        ({"options": {"top": 3}}, 400, "usage"),
        ({"options": {"state": "/"}}, 400, "usage"),
        ({"resources": {"memory": "1000TiB"}}, 400, "usage"),
        ({"verb": "run"}, 400, "usage"),
    ]:
        assert service.ask("POST", "streams", new | change).is_problem(status, code)
    assert service.ask("GET", "streams/..").is_problem(404, "no_stream")
    assert "snapshot" in [one["name"] for one in service.get("verbs")["stream_verbs"]["run"]]


def test_a_log_that_has_grown_keeps_its_end(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(stream_folder, "LOG_BYTES_MAX", 8)
    monkeypatch.setattr(stream_folder, "LOG_KEPT_BYTES", 4)
    folder = stream_folder.StreamFolder("0" * 16)
    lock, log = folder.begin(stream_folder.StreamOrder("", "", None, "", [], ()))
    os.write(log, b"0123456789")
    folder.shorten_log()
    os.write(log, b"!")
    os.close(log)
    os.close(lock)
    assert folder.log_end(100) == b"6789!"
