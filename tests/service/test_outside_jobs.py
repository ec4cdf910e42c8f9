"""Jobs and streams that ran outside the service exist only for admins, on every route."""

import re
import shutil
import subprocess
import sys

import pytest

from mrcore.service.app import OPERATIONS
from tests.service.running_service import HELD, wait_for

UNKNOWN_JOB = "20200101-000000-000000"
UNKNOWN_STREAM = "0123456789abcdef"


@pytest.fixture(scope="module")
def tokens(service):
    return [service.new_token(scope, scope) for scope in ("viewer", "submitter")]


@pytest.fixture(scope="module")
def outside(service):
    """The IDs of a job that succeeded, of one that failed, and of a stream."""
    (service.folder / "private").mkdir()
    (service.folder / "private/text").write_text("private words\nfail\n")
    (service.folder / "private/held.py").write_bytes(HELD)
    for words in (
        ["wordcount", "text", "-o", service.data / "private-counts"],
        ["run", "held.py", "text", "--max-attempts=1", "--", "private-argument"],
        ["wordcount", "--follow", "--drain", "text", "-o", "private.out", "--state", "private.state"],
    ):
        service.command(words[0], "-j1", *words[1:], cwd=service.folder / "private")
    wait_for(lambda: [job["state"] for job in service.get("jobs?search=text")["jobs"]] == ["failed", "succeeded"])
    (stream,) = service.get("streams")["streams"]
    return {"jobs": [job["id"] for job in service.get("jobs")["jobs"]], "streams": [stream["id"]]}


def metrics(service, token=""):
    return service.ask("GET", "/metrics", token=token).body.decode()


def test_every_route_with_an_id_responds_as_for_an_unknown_id(service, tokens, outside):
    operations = [operation for operation in OPERATIONS if "{id}" in operation.path]
    assert len(operations) > 20
    for operation in operations:
        noun = operation.path.split("/")[3]
        unknown = UNKNOWN_JOB if noun == "jobs" else UNKNOWN_STREAM
        path = operation.path.replace("{file:path}", "part-00000").replace("{file}", "_report.json")
        for token in tokens:
            expected = service.ask(operation.method, path.format(id=unknown), token=token)
            assert expected.status in (403, 404)
            for identity in outside[noun]:
                answer = service.ask(operation.method, path.format(id=identity), token=token)
                assert answer.body == expected.body.replace(unknown.encode(), identity.encode()), operation
    assert "private-argument" in service.get(f"jobs/{outside['jobs'][0]}")["command"]


def test_lists_counts_and_metrics_leave_them_out(service, tokens, outside):
    for token in tokens:
        for query in ("", "state=failed", "owner=", "verb=wordcount", "search=private", "limit=1"):
            assert service.get(f"jobs?{query}", token=token) == {"jobs": [], "next": None, "total": 0}
        assert service.get("streams", token=token)["streams"] == []
        text = metrics(service, token)
        assert "private" not in text
        assert re.findall(r"(?m)^mrcore_(?:job|stream|attempt|input|task)\S* (?!0(?:\.0)?$).*", text) == []
    assert 'mrcore_jobs{state="failed"} 1' in metrics(service) and "private.state" in metrics(service)


def test_a_listener_hears_nothing_of_their_start_end_or_deletion(start):
    service = start()
    viewer = service.new_token("viewer", "viewer")
    (service.data / "held.py").write_bytes(HELD)
    (service.data / "lines").write_text("hold\n")
    words = [sys.executable, "-P", "-m", "mrcore", "run", "held.py", "lines", "-j1", "--", "marks"]
    with service.listen(token=viewer) as events:
        assert next(events)[1] == "reset"
        with subprocess.Popen(words, env=service.env, cwd=service.data, stdout=subprocess.DEVNULL):
            try:
                wait_for(lambda: 'mrcore_tasks_running{phase="map"} 1' in metrics(service))
                assert 'mrcore_tasks_running{phase="map"} 0' in metrics(service, viewer)
                identity = service.get("jobs")["jobs"][0]["id"]
                with service.listen(f"jobs={identity}&poll=true", token=viewer) as asked:
                    assert [event[1:] for event in asked] == [("reset", {}), ("deleted", {"id": identity})]
            finally:
                service.release("marks")
        wait_for(lambda: 'mrcore_jobs_finished_total{outcome="succeeded"} 1' in metrics(service))
        assert not re.search(r"(?m)^mrcore_(jobs_finished|attempts)_total", metrics(service, viewer))
        shutil.rmtree(service.state.parent / "jobs" / identity)
        wait_for(lambda: not service.get("jobs")["total"])
        submitted = service.submit()
        assert next(events)[2]["id"] == submitted
    service.ended(submitted)
    assert service.get("jobs", token=viewer)["total"] == 1
    assert 'mrcore_jobs_finished_total{outcome="succeeded"} 1' in metrics(service, viewer)
