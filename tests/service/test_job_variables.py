"""Variables, data files and versions of libraries travel with a job through the service."""

import io
import json
import zipfile

SECRET = "value-of-a-secret"
JOB = """
import os, mrcore as mr
def job(inputs, gate):
    def pair(_):
        os.stat(gate)
        return open(mr.data_file("rates.csv")).read(), len(os.environ["API_KEY"])
    return mr.from_items([1]).map(pair)
"""


def bundle_of(service):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("job.py", JOB)
        archive.writestr("data-files/rates.csv", "rates")
        archive.writestr("imported-libraries.json", json.dumps([["msgspec", "msgspec", "0.1"]]))
    return service.ask("POST", "blobs", packed.getvalue()).json["blob"]


def test_values_reach_the_job_and_its_resumption_and_nothing_else(service, tmp_path):
    def files_with_secret():
        files = [path for path in service.folder.rglob("*") if path.is_file()]
        return [path.parent.name for path in files if SECRET.encode() in path.read_bytes()]

    failed = service.submit(
        verb="run",
        file="job.py:job",
        bundle=bundle_of(service),
        arguments=[str(tmp_path / "gate")],
        env={"API_KEY": SECRET},
        files=["data-files/rates.csv"],
        resources={"workers": 0},
    )
    detail = service.ended(failed)
    assert (detail["state"], detail["submission"]["env"]) == ("failed", {"API_KEY": ""})
    assert files_with_secret() == ["variables"]
    assert b"warning: msgspec is version" in service.ask("GET", f"jobs/{failed}/logs?worker=driver").body
    (tmp_path / "gate").touch()
    resumed = service.ask("POST", f"jobs/{failed}/resume").json["id"]
    assert service.ended(resumed)["state"] == "succeeded"
    assert service.ask("GET", f"jobs/{resumed}/output/result").body == b"rates\t%d\n" % len(SECRET)
    service.ask("DELETE", f"jobs/{failed}")
    assert files_with_secret() == []


def test_a_submitter_gets_no_variable_and_no_file_of_the_service(service):
    job = {"verb": "run", "file": "job.py:job", "bundle": bundle_of(service)}
    assert service.ask("POST", "jobs", job | {"options": {"env": ["HOME"]}}).is_problem(400, "usage", "no option")
    assert service.ask("POST", "jobs", job | {"files": [__file__]}).is_problem(400, "usage", "no data file")
