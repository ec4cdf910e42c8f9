"""The queue of a real service, and what it does when it is killed, or its database or its disk fails."""

import collections
import contextlib
import http.client
import itertools
import os
import resource
import signal
import sqlite3
import threading
import time

import pytest

from tests.service.running_service import COUNTS, wait_for


@pytest.mark.slow
def test_jobs_wait_their_turn_and_one_that_is_cancelled_meanwhile_never_runs(start):
    service = start("--running", "1", "--queued", "4")
    ann = service.new_token("ann", "submitter")
    first = service.hold("first")
    low = service.submit()
    high = service.submit(priority=5)
    anns = service.submit(ann, priority=-5)
    cancelled = service.submit(**service.held_job("never"), priority=9)
    assert service.ask("POST", "jobs", {"verb": "top"}).is_problem(429, "queue_full")
    assert "--running" in service.get(f"jobs/{low}")["pending_reason"]
    assert service.get(f"jobs/{low}/tasks")["total"] == 0 and service.ask("GET", f"jobs/{low}/logs").body == b""
    job = service.ask("POST", f"jobs/{cancelled}/cancel").json
    assert (job["state"], job["started"]) == ("cancelled", None)
    service.release("first")
    jobs = [service.ended(one) for one in (first, anns, high, low)]
    assert all(one["ended"] <= after["started"] for one, after in itertools.pairwise(jobs))
    assert service.marks("never", "runs") == []


@pytest.mark.slow
def test_a_job_waiting_for_memory_is_not_overtaken(start):
    service = start("--running", "3", "--memory", "3GiB")
    service.hold("first")
    large = service.submit(resources={"memory": "3GiB"})
    small = service.submit()
    assert service.get(f"jobs/{large}")["pending_reason"].startswith("waits for 3GiB of memory")
    assert large in service.get(f"jobs/{small}")["pending_reason"]
    service.release("first")
    assert service.ended(large)["ended"] <= service.ended(small)["started"]


@pytest.mark.slow
def test_a_kill_ends_no_job_and_the_next_service_finds_them_all(start):
    service = start("--running", "1")
    running = service.hold("running")
    waiting = service.submit()
    service.stop(signal.SIGKILL)
    service.start()
    assert [service.get(f"jobs/{one}")["state"] for one in (running, waiting)] == ["running", "queued"]
    service.release("running")
    assert [service.ended(one)["state"] for one in (running, waiting)] == ["succeeded"] * 2
    assert len(service.marks("running", "runs")) == 1


@pytest.mark.slow
def test_a_job_for_which_two_processes_were_started_runs_once(start):
    twice = "import mrcore.service.job_watch as w; once = w.start_detached\n"
    service = start(code=f"{twice}w.start_detached = lambda *them: [once(*them[:3], lambda status: 0), once(*them)][1]")
    identity = service.ended(service.submit(**service.held_job("twice", ["a"])))["id"]
    wait_for(lambda: os.listdir(service.state / "jobs") == [identity])
    assert service.marks("twice", "runs") == [""] and service.marks("twice", "records") == ["a"]


def test_a_job_that_is_cancelled_while_its_process_starts_ends_once_and_loses_that_process(start, tmp_path):
    never = f"import os, time; os.mkdir(f'{tmp_path}/pid-{{os.getpid()}}'); time.sleep(1e6)"
    slow = "import mrcore.service.job_watch as w; real = w.start_detached\n"
    service = start(code=f"{slow}w.start_detached = lambda words, *rest: real(['-c', {never!r}], *rest)")
    identity = service.submit()
    (mark,) = wait_for(lambda: list(tmp_path.glob("pid-*")))
    assert service.ask("POST", f"jobs/{identity}/cancel").json["state"] == "cancelled"
    assert b'mrcore_jobs_finished_total{outcome="cancelled"} 1\n' in service.ask("GET", "/metrics").body
    assert service.ask("DELETE", f"jobs/{identity}").status == 204
    wait_for(lambda: not os.path.exists(f"/proc/{mark.name.removeprefix('pid-')}"))  # it would find no record now


def test_a_process_that_dies_before_it_claims_its_job_makes_it_fail(start):
    service = start(code="import mrcore.service.job_watch as w; w.RUNNER = 'no_such_module'")
    job = service.ended(service.submit())
    assert job["state"] == "failed" and "status 1" in job["error"]


@pytest.mark.slow
@pytest.mark.parametrize("kills", [2, pytest.param(20, marks=pytest.mark.soak)])
@pytest.mark.timeout(3600)
def test_under_kills_each_acknowledged_job_runs_exactly_once(start, kills, record_property):
    service = start()
    acknowledged = {}
    is_over = threading.Event()
    job = service.held_job("killed", ["a"], resources={"workers": 0})
    per_life = 4 if kills < 20 else 50

    def submit():
        began = time.monotonic()  # the long test makes up for the time without a service, and so sends 50 a second
        for number in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
            mine = job | {"arguments": [str(service.data / f"job-{number}")]}
            while number not in acknowledged:  # a caller that got no answer sends the same key again
                time.sleep(max(0.005, began + number / 50 - time.monotonic()) if kills == 20 else 0.02)
                with contextlib.suppress(OSError, http.client.HTTPException):
                    answer = service.ask("POST", "jobs", mine, headers={"Idempotency-Key": str(number)})
                    acknowledged[number] = answer.json.get("id")

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        for _ in range(kills):
            enough = len(acknowledged) + per_life
            wait_for(lambda enough=enough: len(acknowledged) >= enough)
            service.stop(signal.SIGKILL)
            service.start()
    finally:
        is_over.set()
        thread.join()
    assert {service.ended(one)["state"] for one in acknowledged.values()} == {"succeeded"}
    runs = collections.Counter([len(service.marks(f"job-{number}", "runs")) for number in acknowledged])
    assert runs == {1: len(acknowledged)} and service.get("jobs")["total"] == len(acknowledged)
    record_property("soak", f"{kills} kills of the service: each of {len(acknowledged):,} jobs ran once")


def test_a_second_service_on_the_state_names_the_first(start):
    service = start()
    second = service.command("serve", "--listen", "127.0.0.1:0")
    assert second.returncode == 2 and service.url.encode() in second.stderr and service.get("me")


def test_sigterm_ends_the_service_despite_a_connected_listener(start):
    service = start()
    with service.listen() as events:
        next(events)
        assert service.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["damaged", "gone"])
def test_the_history_outlives_the_database(start, trouble):
    service = start()
    job = service.ended(service.submit(name="kept"))
    old = service.token
    if trouble == "gone":
        (service.state / "service.db").unlink()
        assert service.process.wait() == 1
    else:
        service.stop()
        with open(service.state / "service.db", "r+b") as file:
            file.seek(4096)
            file.write(b"\xff" * 20_000)
    service.start()
    wait_for(lambda: service.ask("GET", "/readyz").status == 200)
    assert trouble in service.log and "queued jobs, tokens and the audit log are lost" in service.log
    (listed,) = service.get("jobs?search=kept")["jobs"]
    assert listed == {name: job[name] for name in listed} and service.ask("GET", "me", token=old).status == 401


@pytest.mark.slow
def test_a_damaged_row_costs_at_most_its_own_job(start):
    service = start("--running", "1")
    held = service.hold("held")
    lost = service.submit()
    kept = service.submit()
    service.stop()
    with contextlib.closing(sqlite3.connect(service.state / "service.db")) as db, db:
        db.execute("UPDATE queue SET job_order = x'ff' WHERE id = ?", (lost,))
        db.execute("UPDATE jobs SET job = x'7b'")
    service.start()
    wait_for(lambda: service.ask("GET", "/readyz").status == 200 and service.get("jobs")["total"] == 2)
    assert [(one["id"], one["state"]) for one in service.get("jobs")["jobs"]] == [(kept, "queued"), (held, "running")]
    assert f"queued job {lost} cannot run" in service.log


@pytest.mark.slow
def test_a_full_disk_refuses_jobs_and_loses_none(small_disk, start):
    service = start(state=small_disk)
    service.ended(service.submit())
    with contextlib.suppress(OSError), open(small_disk / "filler", "wb", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    assert service.ask("POST", "jobs", {"verb": "wordcount", "inputs": ["text"]}).is_problem(507, "disk_full")
    assert service.ask("POST", "blobs", b"x").is_problem(507, "disk_full")
    assert service.get("jobs")["total"] == 1
    (small_disk / "filler").unlink()
    identity = service.ended(service.submit())["id"]
    assert service.ask("GET", f"jobs/{identity}/output/result").body == COUNTS


@pytest.mark.slow
def test_the_oldest_jobs_go_by_count_and_by_age(start):
    service = start("--keep-jobs", "2", code="import mrcore.service.upkeep as u; u.SWEEP_S = 0")
    jobs = [service.ended(service.submit())["id"] for _ in range(2)] + [service.submit()]
    wait_for(lambda: sorted(os.listdir(service.state / "jobs")) == jobs[1:] and service.get("jobs")["total"] == 2)
    service.stop()
    service.options = "--keep-for", "1ms"
    service.start()
    wait_for(lambda: not os.listdir(service.state / "jobs") and not service.get("jobs")["total"])


@pytest.mark.slow
def test_a_service_without_descriptors_takes_no_job_for_crashed(start):
    service = start()
    identity = service.hold("held")
    pid = service.process.pid
    wait_for(lambda: service.get("jobs?state=running")["total"])
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    wait_for(lambda: "cannot read the record" in service.log)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    assert service.get("jobs")["jobs"][0]["state"] == "running"
    service.release("held")
    assert service.ended(identity)["state"] == "succeeded"
