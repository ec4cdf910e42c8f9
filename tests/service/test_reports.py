"""Who gets a job's report, which report they get, and where a submitted job may put it."""

import json
import shutil

import pytest

SKIPPING = {"verb": "convert", "options": {"skip-bad": 5, "overwrite": True}}


@pytest.fixture(scope="module")
def tokens(service):
    (service.data / "docs.jsonl").write_text('{"text":"twice"}\n' * 2)
    for name in ("first", "later"):
        (service.data / f"{name}.jsonl").write_text(f'{{"a":1}}\n{name}\n')
    scopes = {"ann": "submitter", "bob": "submitter", "guest": "viewer"}
    return {name: service.new_token(name, scope) for name, scope in scopes.items()}


def finished(service, token="", **job):
    job = service.ended(service.submit(token, **job))
    assert job["state"] == "succeeded", job["error"]
    return job["id"]


def names_in(service, identity, token=""):
    return [file["file"] for file in service.get(f"jobs/{identity}/report", token=token)["files"]]


def test_only_the_owner_and_admins_get_a_report(service, tokens):
    identity = finished(service, tokens["ann"], verb="dedup", inputs=["docs.jsonl"], output="o", options={"html": True})
    assert service.get(f"jobs/{identity}/report")["path"] == str(service.data / "o.report")
    assert names_in(service, identity, tokens["ann"]) == ["_report.html", "_report.json", "_removed.jsonl"]
    page = service.ask("GET", f"jobs/{identity}/report/_report.html", token=tokens["ann"])
    assert page.body == (service.data / "o.report/_report.html").read_bytes()
    assert page.headers.get_all("Content-Security-Policy")[0].startswith("sandbox;")
    for path in (f"jobs/{identity}/report", f"jobs/{identity}/report/_removed.jsonl"):
        assert service.ask("GET", path, token=tokens["bob"]).is_problem(403, "not_owner")
        assert service.ask("GET", path, token=tokens["guest"]).is_problem(403, "scope")
    (service.data / "o.report/notes").write_text("mine")
    for path in ("report/notes", "report/_skipped.jsonl", "report/..", "output/../o.report/_removed.jsonl"):
        assert service.ask("GET", f"jobs/{identity}/{path}").is_problem(404, "no_part")
    assert service.get(f"jobs/{finished(service, output='plain')}/report") == {"path": None, "files": []}


def test_a_later_report_with_an_equal_manifest_is_not_shown_as_the_earlier_one(service, tokens):
    first = finished(service, inputs=["first.jsonl"], output="rows/", **SKIPPING)
    assert b'"text":"first' in service.ask("GET", f"jobs/{first}/report/_skipped.jsonl").body.replace(b" ", b"")
    for _ in range(2):  # the second time, the manifest may get the first one's inode
        later = finished(service, inputs=["later.jsonl"], output="rows/", **SKIPPING)
        for path in ("report", "report/_skipped.jsonl"):
            assert service.ask("GET", f"jobs/{first}/{path}").is_problem(410, "report_replaced", "was replaced")
    shutil.rmtree(service.data / "rows.report")
    assert service.ask("GET", f"jobs/{later}/report").is_problem(410, "report_gone")


def test_a_report_that_cannot_go_beside_the_output_is_sent_from_the_record(service, tokens):
    finished(service, tokens["bob"], output="taken.report")
    identity = finished(service, tokens["ann"], inputs=["first.jsonl"], output="taken/", **SKIPPING)
    assert service.get(f"jobs/{identity}/report")["path"] == str(service.state / "jobs" / identity / "report")
    assert b"first" in service.ask("GET", f"jobs/{identity}/report/_skipped.jsonl", token=tokens["ann"]).body
    assert (service.data / "taken.report/part-00000").exists()


def test_the_report_inside_an_output_of_an_earlier_release_is_as_private(service, tokens):
    identity = finished(service, tokens["ann"], inputs=["first.jsonl"], output="old/", **SKIPPING)
    (service.data / "old.report/_skipped.jsonl").rename(service.data / "old/_skipped.jsonl")
    path = service.state / "jobs" / identity / "job.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"version": 5}))
    assert service.get(f"jobs/{identity}/report", token=tokens["ann"])["path"] == str(service.data / "old")
    assert b"first" in service.ask("GET", f"jobs/{identity}/report/_skipped.jsonl", token=tokens["ann"]).body
    assert service.ask("GET", f"jobs/{identity}/output/_skipped.jsonl", token=tokens["guest"]).status == 404


def test_the_report_of_a_job_from_outside_the_service_is_no_input(service, tokens):
    finished(service, tokens["ann"], inputs=["first.jsonl"], output="shared/", **SKIPPING)
    reading = {"verb": "sort", "inputs": ["shared.report/_skipped.jsonl"]}
    finished(service, tokens["ann"], **reading)
    (service.folder / "private.jsonl").write_text('{"a":1}\npassport\n')
    done = service.command("convert", "-j1", "../private.jsonl", "--skip-bad=5", "-o", "shared/", "--overwrite")
    assert done.returncode == 0, done
    assert service.ask("POST", "jobs", reading, token=tokens["ann"]).is_problem(403, "not_allowed", "private input")
    for job in (
        {"verb": "grep", "inputs": ["shared.report"], "options": {"regexp": ["pass"], "recursive": True}},
        {"verb": "wordcount", "inputs": ["shared.report/_skip*"], "options": {"all-files": True}},
    ):
        identity = service.ended(service.submit(tokens["ann"], **job))["id"]
        assert b"passport" not in (service.state / "jobs" / identity / "result").read_bytes()
    outside = max(path.name for path in (service.state.parent / "jobs").glob("2*"))
    assert b"passport" in service.ask("GET", f"jobs/{outside}/report/_skipped.jsonl").body


WRITES_THE_ROOT = """
import mrcore as mr


def job(inputs, output):
    mr.read_json(inputs).dedup().write_like(output, overwrite=True)
    return mr.from_items([("done", 1)])
"""


def test_no_report_is_written_or_removed_beside_an_allowed_root(start, tmp_path):
    (tmp_path / "root").mkdir()
    service = start("--allow", tmp_path / "root")
    (service.data / "docs.jsonl").write_text('{"text":"twice"}\n' * 2)
    job = {"verb": "dedup", "inputs": ["docs.jsonl"], "options": {"overwrite": True}}
    for output in (".", f"{tmp_path}/root/", f"{tmp_path}/root/sub/.."):
        assert service.ask("POST", "jobs", job | {"output": output}).is_problem(403, "not_allowed")
    assert service.command("dedup", "docs.jsonl", "-o", tmp_path / "root", "--html").returncode == 0
    before = {path: path.stat().st_mtime_ns for path in (tmp_path / "root.report").iterdir()}
    bundle = service.ask("POST", "blobs", WRITES_THE_ROOT.encode()).json["blob"]
    finished(
        service, verb="run", file="job.py:job", bundle=bundle, inputs=["docs.jsonl"], arguments=[f"{tmp_path}/root"]
    )
    assert {path: path.stat().st_mtime_ns for path in (tmp_path / "root.report").iterdir()} == before
