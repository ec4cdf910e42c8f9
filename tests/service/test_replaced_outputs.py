"""A job whose output was replaced says so, instead of showing the later data."""

import json
import os
import shutil

import pytest

import mrcore as mr
from tests.service.running_service import COUNTS

# Both texts, and all that is computed from them, have the same size.
OTHER_TEXT = b"so we or now so we\n"


@pytest.fixture(scope="module")
def client(service):
    (service.data / "other").write_bytes(OTHER_TEXT)
    return mr.Client(service.url, token_file=service.state / "token")


def finished(service, **job):
    job = service.ended(service.submit(**job))
    assert job["state"] == "succeeded", job
    return job["id"]


def is_replaced(service, identity, file="part-00000"):
    for path in ("output", f"output/{file}", "output/_manifest.json"):
        assert service.ask("GET", f"jobs/{identity}/{path}").is_problem(410, "output_replaced", "was replaced")
    done = service.command("jobs", "output", identity)
    assert (done.returncode, done.stdout) == (3, b"") and b"was replaced" in done.stderr, done
    return True


@pytest.mark.parametrize(
    ("verb", "output", "file", "options"),
    [
        ("wordcount", "folder/", "part-00000", {"overwrite": True}),
        ("wordcount", "single.tsv", "single.tsv", {"overwrite": True, "single": True}),
        ("sort", "sorted.txt", "sorted.txt", {"overwrite": True}),
        ("grep", "found.txt", "found.txt", {"overwrite": True, "regexp": ["or"]}),
    ],
)
def test_a_submitted_job_replaces_an_output(service, client, verb, output, file, options):
    first = finished(service, verb=verb, output=output, options=options)
    assert b"be" in service.ask("GET", f"jobs/{first}/output/{file}").body
    assert "output_stamp" in json.loads((service.state / "jobs" / first / "status.json").read_text())
    second = finished(service, verb=verb, inputs=["other"], output=output, options=options)
    assert is_replaced(service, first, file)
    assert b"we" in service.ask("GET", f"jobs/{second}/output/{file}").body


def test_a_job_without_a_record_replaces_an_output(service, client):
    identity = finished(service, output="quiet")
    early_result = client.job(identity).wait()
    assert service.command("wordcount", "other", "-o", "quiet", "--overwrite").returncode == 0
    assert is_replaced(service, identity)
    handle = client.job(identity)
    result = handle.wait()
    assert result.counters["records_out"] == 4
    for read in (
        lambda: list(early_result.read()),
        lambda: result.outputs,
        lambda: handle.outputs,
        lambda: handle.download(service.folder / "copy"),
    ):
        with pytest.raises(mr.InputError, match="was replaced"):
            read()
    assert not (service.folder / "copy").exists()
    done = service.command("jobs", "output", identity, "--server", service.url)
    assert (done.returncode, done.stdout) == (3, b"") and b"was replaced" in done.stderr


def test_another_program_rewrites_the_file_of_a_job_outside_the_service(service):
    assert service.command("wordcount", "-j1", "text", "-o", "edited.tsv", "--single").returncode == 0
    identity = max(os.listdir(service.state.parent / "jobs"))
    assert service.command("jobs", "output", identity).stdout == COUNTS
    (service.data / "edited.tsv").write_bytes(COUNTS.upper())
    assert is_replaced(service, identity, "edited.tsv")


def test_an_output_that_is_touched_restored_or_found_complete_is_not_replaced(service):
    first = finished(service, output="kept")
    second = finished(service, output="kept", options={"resume": True})
    manifest = service.data / "kept/_manifest.json"
    shutil.copytree(service.data / "kept", service.data / "backup")
    os.utime(manifest, (4e9, 4e9))
    manifest.chmod(0o600)
    for identity in (first, second):
        assert service.ask("GET", f"jobs/{identity}/output/part-00000").body == COUNTS
    shutil.rmtree(service.data / "kept")
    (service.data / "backup").rename(service.data / "kept")
    os.utime(manifest, (int(manifest.stat().st_mtime),) * 2)  # as tar rounds it
    assert service.command("jobs", "output", first).stdout == COUNTS


def test_a_record_of_an_earlier_release_is_judged_by_its_time(service, client):
    identity = finished(service, output="old")
    path = service.state / "jobs" / identity / "status.json"
    status = json.loads(path.read_text())
    del status["output_stamp"]
    path.write_text(json.dumps(status))
    assert service.ask("GET", f"jobs/{identity}/output/part-00000").body == COUNTS
    finished(service, inputs=["other"], output="old", options={"overwrite": True})
    assert is_replaced(service, identity)
