"""The life of a job at a real service, as a caller of the API sees it."""

import json
import os
import shutil
import signal
import threading

import pytest

from tests.service.running_service import COUNTS, wait_for


def test_a_verb_writes_what_the_command_writes_and_both_list_it(service):
    answer = service.ask("POST", "jobs", {"verb": "wordcount", "inputs": ["text"], "output": "served", "reducers": 2})
    identity = answer.json["id"]
    assert (answer.status, answer.headers["Location"]) == (202, f"../../api/v1/jobs/{identity}")
    job = service.ended(identity)
    assert (job["state"], job["owner"], job["counters"]["records_out"]) == ("succeeded", "owner", 4)
    assert [(one["name"], one["percent"]) for one in job["phases"]] == [("map", 100), ("reduce", 100)]
    assert "words" in job["plan"][0]["maps"][0]
    service.command("wordcount", "text", "-R", 2, "-o", "direct")
    for name in ("part-00000", "part-00001", "_manifest.json"):
        served = service.ask("GET", f"jobs/{identity}/output/{name}").body
        assert served == (service.data / "direct" / name).read_bytes()
    listed = {one["id"]: one["state"] for one in json.loads(service.command("jobs", "list", "--json").stdout)}
    assert listed[identity] == "succeeded"


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("job", "printed"),
    [
        ({}, COUNTS),
        ({"verb": "top", "options": {"top": 1}}, b"be\t2\n"),
        ({"verb": "ngrams", "options": {"n": 6, "lower": True}}, b"to be or not to be\t1\n"),
        (
            {"verb": "aggregate", "options": {"format": "csv", "header": "a", "by": ["a"], "agg": ["count"]}},
            b"a,count\nto be or not to be,1\n",
        ),
    ],
    ids=["wordcount", "top", "ngrams", "aggregate"],
)
def test_without_an_output_the_service_keeps_what_is_printed(service, job, printed):
    identity = service.submit(**job)
    assert service.ended(identity)["error"] is None
    assert service.ask("GET", f"jobs/{identity}/output/result").body == printed


def test_a_folder_may_have_the_name_of_a_file_if_a_slash_says_so(service):
    identity = service.ended(service.submit(output="counts.txt/"))["id"]
    assert service.get(f"jobs/{identity}/output")["path"] == str(service.data / "counts.txt")


def test_a_schema_may_be_its_text(service):
    (service.data / "rows.csv").write_text("id,amount\n1,2\n")
    done = service.command("submit", "convert", "rows.csv", "--schema", "id int, amount string", "--to=jsonl", "--wait")
    assert json.loads(done.stdout or "0") == {"id": 1, "amount": "2"}, done.stderr


def test_a_file_of_python_may_begin_as_a_zip_does(service):
    bundle = service.ask("POST", "blobs", b"PKG = 1\n").json["blob"]
    assert "no job" in service.ended(service.submit(verb="run", file="job.py", bundle=bundle))["error"]


def test_a_part_has_ranges_and_an_etag(service):
    identity = service.submit(output="ranges")
    service.ended(identity)
    (part,) = service.get(f"jobs/{identity}/output")["parts"]
    path = f"jobs/{identity}/output/part-00000"
    tag = f'"xxh3:{part["xxh3"]}"'

    def ask(**headers):
        answer = service.ask("GET", path, headers={name.replace("_", "-"): value for name, value in headers.items()})
        return answer.status, answer.body

    assert service.ask("HEAD", path).headers["ETag"] == tag
    assert [ask(Range=f"bytes={one}") for one in ("3-6", "16-", "-2")] == [
        (206, COUNTS[3:7]),
        (206, COUNTS[16:]),
        (206, COUNTS[-2:]),
    ]
    assert [ask(Range="bytes=3-", If_Range=one)[0] for one in (tag, '"old"')] == [206, 200]
    assert ask(If_None_Match=tag) == (304, b"")
    assert service.ask("GET", path, headers={"Range": "bytes=99-"}).is_problem(416, "no_range")
    os.unlink(service.data / "ranges" / "part-00000")
    assert service.ask("GET", path).is_problem(410, "output_gone", "part-00000")


@pytest.mark.slow
def test_a_running_job_shows_its_phases_tasks_workers_and_logs(service):
    identity = service.hold("shown", ["a", "b", "c", "hold"])
    path = f"jobs/{identity}"
    wait_for(lambda: [one["done"] for one in service.get(path)["phases"]][:1] == [3])
    wait_for(lambda: service.get(f"{path}/tasks")["total"] == 4)
    assert [one["state"] for one in service.get(f"{path}/tasks")["tasks"]] == ["committed"] * 3 + ["running"]
    assert service.get(f"{path}/stages")["stages"][0]["partitions"] == [2, 2, 2, 0]
    (worker,) = service.get(f"{path}/workers")["workers"]
    assert (worker["attempts"], worker["running"]) == (4, 1)
    assert service.ask("GET", f"{path}/logs?attempt=p0.0.1.0").body == b"at b\nlog: said b\n"
    assert service.ask("GET", f"{path}/logs?worker={worker['name']}", headers={"Range": "bytes=5-9"}).body == b"at b\n"
    assert b"at c\nlog: said c\n" in service.ask("GET", f"{path}/logs").body
    assert service.ask("GET", f"{path}/output").is_problem(409, "no_output")
    assert service.ask("DELETE", path).is_problem(409, "not_ended")
    service.release("shown")
    service.ended(identity)
    events = []
    after = 0
    while (page := service.get(f"{path}/events?limit=5&after={after}"))["events"]:
        events = events + page["events"]
        after = page["next"]
    record = service.state / "jobs" / identity / "events.jsonl"
    assert events == [json.loads(line) for line in record.read_text().splitlines()]
    assert service.get(f"{path}/counters")["counters"]["records_in"] == 4
    assert "map 3" in [one["name"] for one in service.get(f"{path}/trace")["traceEvents"]]


def test_a_failed_job_has_the_users_traceback(service):
    job = service.ended(service.submit(**service.held_job("failing", ["fail"])))
    assert (job["state"], job["error_type"]) == ("failed", "UserCodeError")
    errors = service.get(f"jobs/{job['id']}/errors")
    assert 'raise ValueError("<b>no good</b>")' in errors["traceback"]
    assert [(one["attempt"], one["count"]) for one in errors["attempts"]] == [("p0.0.0.0", 1)]


def test_a_job_that_fails_before_its_first_task_says_why(service):
    job = service.ended(service.submit(inputs=["missing"]))
    assert (job["state"], job["error_type"]) == ("failed", "InputError") and "missing" in job["error"]


@pytest.mark.slow
def test_without_the_combiner_all_values_are_shuffled_and_the_answer_is_the_same(service):
    found = []
    for combiner in (True, False):
        job = service.ended(service.submit(**service.held_job(str(combiner), ["a " * 1000], combiner=combiner)))
        shuffled = job["counters"]["map_bytes"]
        found.append((shuffled, service.ask("GET", f"jobs/{job['id']}/output/result").body))
    (few, combined), (many, shuffled) = found
    assert few < many and combined == shuffled == b"a\t1000\n"


@pytest.mark.slow
def test_cancel_removes_the_work_and_resume_begins_anew(service):
    identity = service.hold("cancelled", ["a", "hold"], output="cancelled.out")
    assert service.ask("POST", f"jobs/{identity}/resume").is_problem(409, "not_resumable")
    assert service.ask("POST", f"jobs/{identity}/cancel").status == 202
    assert service.ended(identity)["state"] == "cancelled" and not (service.data / "cancelled.out").exists()
    assert service.ask("POST", f"jobs/{identity}/cancel").is_problem(409, "not_running")
    service.release("cancelled")
    again = service.ended(service.ask("POST", f"jobs/{identity}/resume").json["id"])
    assert (again["state"], again["resumes"]) == ("succeeded", identity)


@pytest.mark.slow
def test_a_cancelled_job_that_was_to_replace_an_output_does_so_when_it_is_resumed(service):
    service.ended(service.submit(output="replaced.out"))
    job = service.held_job("replaced", output="replaced.out")
    identity = service.submit(**job | {"options": job["options"] | {"overwrite": True}})
    wait_for(lambda: service.marks("replaced", "records"))
    service.ask("POST", f"jobs/{identity}/cancel")
    service.ended(identity)
    service.release("replaced")
    assert service.ended(service.ask("POST", f"jobs/{identity}/resume").json["id"])["error"] is None
    assert (service.data / "replaced.out" / "part-00000").read_bytes() == b"hold\t1\n"


@pytest.mark.slow
def test_a_job_that_hangs_in_its_own_process_can_be_cancelled(service):
    identity = service.hold("inline", resources={"workers": 0})
    service.ask("POST", f"jobs/{identity}/cancel")
    assert service.ended(identity)["state"] == "cancelled"


@pytest.mark.slow
@pytest.mark.parametrize("state", ["interrupted", "crashed"])
def test_resume_runs_only_what_is_missing(service, state):
    identity = service.hold(state, ["a", "hold"], output=f"{state}.out")
    wait_for(lambda: service.get(f"jobs/{identity}/tasks?state=committed")["total"])
    if state == "interrupted":
        service.ask("POST", f"jobs/{identity}/cancel?keep=true")
    else:
        os.kill(json.loads((service.state / "jobs" / identity / "job.json").read_text())["pid"], signal.SIGKILL)
    assert service.ended(identity)["state"] == state
    service.release(state)
    assert service.ended(service.ask("POST", f"jobs/{identity}/resume").json["id"])["error"] is None
    assert service.marks(state, "records") == ["a", "hold", "hold"]
    assert (service.data / f"{state}.out" / "part-00000").read_bytes() == b"a\t1\nhold\t1\n"


def test_repeated_and_concurrent_submissions_with_one_key_give_one_job(service):
    job = {"verb": "wordcount", "inputs": ["text"], "output": "once"}
    answers = []

    def send(body=job):
        answers.append(service.ask("POST", "jobs", body, headers={"Idempotency-Key": "k"}))

    threads = [threading.Thread(target=send) for _ in range(8)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    service.ended(answers[0].json["id"])
    send()  # its output is there by now
    assert len({(one.status, one.json["id"]) for one in answers}) == 1
    send(job | {"output": "other"})
    assert answers[-1].is_problem(422, "key_used", answers[0].json["id"])


@pytest.mark.parametrize(
    ("job", "said"),
    [
        ({"verb": "worker"}, "'worker', which is not a job command"),
        ({"inputs": []}, "no input"),
        ({"inputs": ["a\0b"]}, "NUL"),
        ({"options": {"lowr": True}}, "did you mean 'lower'"),
        ({"options": {"lower": "yes"}}, "true or false"),
        ({"options": {"top": "many"}}, "invalid int"),
        ({"options": {"token-file": "x"}}, "no option"),
        ({"options": {"output": "/"}}, "the field output"),
        ({"options": {"executor": "ray"}}, "not available"),
        ({"verb": "top", "options": {"top": "--help"}}, "needs a number"),
        ({"combiner": False}, "has no combiner"),
        ({"resources": {"memory": "999TiB"}}, "for all jobs"),
        ({"verb": "run", "file": "job.py"}, "no bundle"),
        ({"cwd": "/"}, "'cwd' requires a bundle"),
        ({"priority": "high"}, "$.priority"),
        ({"colour": 1}, "unknown field `colour`"),
    ],
)
def test_a_wrong_submission_is_refused_in_one_line(service, job, said):
    assert service.ask("POST", "jobs", {"verb": "wordcount", "inputs": ["text"]} | job).is_problem(400, "usage", said)


def test_an_existing_output_is_refused_at_once(service):
    job = {"verb": "wordcount", "inputs": ["text"], "output": "text"}
    assert service.ask("POST", "jobs", job).is_problem(409, "output_exists", "overwrite")


@pytest.mark.parametrize("path", ["", "/tasks", "/logs", "/output", "/trace", "/events"])
def test_an_unknown_job_gives_404(service, path):
    for identity in ("20200101-000000-000000", "..", "last", "%00"):
        assert service.ask("GET", f"jobs/{identity}{path}").is_problem(404, "no_job")


def test_a_listener_is_notified_when_a_job_ends_and_is_deleted(service):
    identity = service.hold("heard")
    with service.listen(f"jobs={identity}") as events:
        assert [next(events)[1], next(events)[2]["id"]] == ["reset", identity]
        service.release("heard")
        last_id = next(one for one, _, job in events if job["state"] == "succeeded")
        assert service.ask("DELETE", f"jobs/{identity}").status == 204
        assert next(events)[1:] == ("deleted", {"id": identity})
    assert not (service.state / "jobs" / identity).exists() and not service.get(f"jobs?search={identity}")["total"]
    with service.listen(f"jobs={identity}&poll=1", headers={"Last-Event-ID": last_id}) as events:
        assert [kind for _, kind, _ in events] == ["deleted"]
    with service.listen("poll=1", headers={"Last-Event-ID": "another-1"}) as events:
        assert [kind for _, kind, _ in events] == ["reset"]


def test_a_job_whose_record_was_removed_by_hand_can_be_deleted(service):
    identity = service.ended(service.submit())["id"]
    shutil.rmtree(service.state / "jobs" / identity)
    assert service.ask("DELETE", f"jobs/{identity}").status == 204
    assert not service.get(f"jobs?search={identity}")["total"]


def test_jobs_that_were_started_on_the_machine_are_listed_too(service):
    service.command("wordcount", "-j", 1, "text", "-o", "by-hand")
    (job,) = wait_for(lambda: service.get("jobs?search=by-hand&state=succeeded")["jobs"])
    assert job["owner"] == "" and service.ask("GET", f"jobs/{job['id']}/output/part-00000").body == COUNTS


def test_metrics_count_jobs_and_attempts_and_name_none(start):
    from prometheus_client.parser import text_string_to_metric_families

    service = start()
    identity = service.ended(service.submit())["id"]
    service.ask("GET", f"/nowhere/{identity}")
    text = wait_for(lambda: "finished_total{" in (text := service.ask("GET", "/metrics").body.decode()) and text)
    found = {
        (one.name, *one.labels.values()): one.value
        for them in text_string_to_metric_families(text)
        for one in them.samples
    }
    wanted = {
        ("mrcore_jobs", "succeeded"): 1, ("mrcore_jobs_finished_total", "succeeded"): 1,
        ("mrcore_attempts_total", "map", "committed"): 1, ("mrcore_input_bytes_total",): 19,
        ("mrcore_http_requests_total", "/api/v1/jobs", "POST", "202"): 1, ("mrcore_tasks_running", "map"): 0,
    }  # fmt: skip
    assert {name: found.get(name) for name in wanted} == wanted and identity not in text
