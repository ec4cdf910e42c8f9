"""The service restarts streams that crash, and no others."""

import json
import os
import signal

import pytest

from mrcore.service.stream_folder import StreamEnd
from mrcore.service.stream_messages import Checkpoint, StreamDetail
from mrcore.service.stream_restarts import delay_s, was_healthy
from mrcore.service.times import time_text
from mrcore.storage.job_history.history_files import is_locked
from tests.service.running_service import wait_for
from tests.service.test_streams import post, seen

FAST = "from mrcore.service import stream_restarts as r\nr.DELAY_S = r.POLL_S = 0.02\nr.HEALTHY_S = r.PROGRESS_S = 1e6"
FLAKY = b"""
import os
import mrcore as mr

def check(row):
    if os.path.exists("broken"):
        raise ValueError("the database is away")
    return True

def rows(inputs):
    return mr.read_jsonl(inputs, schema="id int", follow=True).filter(check)
"""


def count_words(service, name, **more):
    new = {"verb": "wordcount", "inputs": ["text"], "output": name, "state": f"{name}.state"} | more
    return post(service, "streams", new)["id"]


def end_process(service, identity, number=signal.SIGKILL):
    os.kill(seen(service, identity, state="running")["pid"], number)


@pytest.mark.slow
def test_a_stream_that_keeps_failing_stays_down_says_why_and_can_be_started_by_hand(start):
    service = start("--max-restarts", "1", code=FAST)
    (service.data / "rows").write_text('{"id":1}\n')
    new = {"file": "job.py:rows", "bundle": service.ask("POST", "blobs", FLAKY).json["blob"]}
    identity = post(service, "streams", new | {"inputs": ["rows"], "output": "out", "state": "st"})["id"]
    seen(service, identity, rows_out=1)
    (service.data / "broken").touch()
    with open(service.data / "rows", "a") as file:
        file.write('{"id":2}\n')
    stream = seen(service, identity, state="failed", can_start=True)
    assert stream["restarts"] == 1 and "the database is away" in stream["last_error"]
    for said in (stream["error"], service.command("stream", "show", "st").stdout.decode(), service.log):
        assert "not restarted after 2 failures in a row" in said and "the database is away" in said

    (service.data / "broken").unlink()
    post(service, f"streams/{identity}/start")
    end_process(service, identity)
    assert "signal 9" in seen(service, identity, state="running", restarts=1)["last_error"]
    post(service, f"streams/{identity}/drain")
    seen(service, identity, state="drained")
    assert sorted(path.read_text() for path in service.data.glob("out/epoch-*/*")) == ["id\n1\n", "id\n2\n"]


@pytest.mark.slow
def test_the_next_service_restarts_what_was_meant_to_run(start):
    service = start(code=FAST)
    ids = {name: count_words(service, name) for name in ("rebooted", "old", "old-killed")}
    ids["off"] = count_words(service, "off", max_restarts=0)
    pids = {name: seen(service, identity, state="running")["pid"] for name, identity in ids.items()}
    post(service, f"streams/{ids['old-killed']}/stop?kill=true")
    service.stop(signal.SIGKILL)
    for name, number in (("rebooted", signal.SIGTERM), ("old", signal.SIGKILL), ("off", signal.SIGKILL)):
        os.kill(pids[name], number)
    folders = {name: service.state / "streams" / identity for name, identity in ids.items()}
    wait_for(lambda: not any(is_locked(bytes(folder)) for folder in folders.values()))
    for name in ("old", "old-killed"):  # as 0.9.0 leaves them
        order = json.loads((folders[name] / "order.json").read_text())
        kept = ("owner", "started", "submission", "state", "words", "roots", "previous")
        (folders[name] / "order.json").write_text(json.dumps({key: order[key] for key in kept}))
        (folders[name] / "wanted").unlink(missing_ok=True)
    service.start()
    for name in ("rebooted", "old"):
        seen(service, ids[name], state="running", restarts=1)
    assert [service.get(f"streams/{ids[name]}")["state"] for name in ("off", "old-killed")] == ["crashed"] * 2

    end_process(service, ids["rebooted"], signal.SIGTERM)  # while the service runs, that is a request to stop
    wait_for(lambda: not (folders["rebooted"] / "wanted").exists())
    assert service.get(f"streams/{ids['rebooted']}")["state"] == "stopped"

    (service.data / "old.state").rename(service.data / "moved")
    os.kill(int((folders["old"] / "lock").read_text()), signal.SIGKILL)
    assert "state directory is gone" in seen(service, ids["old"], state="failed")["error"]


def test_a_stream_awaiting_its_restart_keeps_its_place_until_it_is_stopped(start):
    service = start("--streams", "1", code=FAST + "\nr.DELAY_S = 300")
    identity = count_words(service, "first")
    end_process(service, identity)
    assert wait_for(lambda: seen(service, identity, state="restarting")["restart_at"]) > time_text()
    new = {"verb": "wordcount", "inputs": ["text"], "output": "second", "state": "second.state"}
    assert service.ask("POST", "streams", new).is_problem(409, "too_many")
    assert post(service, f"streams/{identity}/stop")["state"] == "stopped"
    post(service, "streams", new)


def test_the_delay_doubles_up_to_a_limit():
    assert [delay_s(restarts) for restarts in (0, 1, 2, 8, 9, 10**6)] == [1, 2, 4, 256, 300, 300]


@pytest.mark.parametrize(
    ("lasted_s", "outcome", "has_snapshot", "is_healthy"),
    [
        (61, "failed", False, True),
        (59, "failed", True, False),
        (11, "crashed", True, True),
        (11, "crashed", False, False),
        (9, "crashed", True, False),
        (-100, "crashed", True, False),
    ],
)
def test_a_long_run_resets_the_count(lasted_s, outcome, has_snapshot, is_healthy):
    stream = StreamDetail(
        id="",
        state="restarting",
        name="",
        state_path="",
        started=time_text(1000),
        updated=time_text(1000 + lasted_s),
        checkpoint=Checkpoint(1, "", 0) if has_snapshot else None,
    )
    assert was_healthy(stream, StreamEnd(outcome)) == is_healthy
