"""What the API makes of records: of older ones, and of damaged ones."""

import json
import os

import msgspec
import pytest

from mrcore.service.job_reading import detail_of, output_of
from mrcore.service.messages import JobDetail
from mrcore.storage.job_history.history_reader import StoredJob

VERSION_2 = {
    "job.json": {
        "format": "mrcore-job", "version": 2, "id": "x", "pid": 7, "started": "2026-11-21T22:32:10.250+0100",
        "verb": "wordcount", "inputs": 1, "input_bytes": 19, "paths": ["text"], "argv": ["mrcore", "wordcount"],
        "cwd": "/data", "workers": 1, "output": "out", "mrcore": "0.8.0",
    },
    "status.json": {
        "t": 2_000_000_000, "tasks": {"map": [1, 2]}, "workers": 0, "failed": 1, "bytes_in": 9, "stage": [1, 2],
        "share": 0.5, "slow": [], "outcome": "failed", "error": "no", "ended": "2026-11-21T22:32:12.250+0100",
    },
}  # fmt: skip


def record_of(folder, files):
    for name, content in files.items():
        (folder / name).write_text(json.dumps(content))
    return StoredJob("x", os.fsencode(folder))


def test_a_record_of_version_2_is_read(tmp_path):
    job = detail_of(record := record_of(tmp_path, VERSION_2))
    assert (job.state, job.error, job.seconds, job.started) == ("failed", "no", 2, "2026-11-21T21:32:10.250Z")
    assert (job.phases[0].percent, job.owner, output_of(record)) == (50, "", "/data/out")


@pytest.mark.parametrize("wrong", [None, -1, 1 << 90, 1e308, "", [], [[1]], {"a": [-5, 0]}, True])
def test_a_response_keeps_its_schema_for_any_value_in_a_record_field(tmp_path, wrong):
    for name, content in VERSION_2.items():
        for field in (*content, "served", "plan", "counters", "phase"):
            job = detail_of(record_of(tmp_path, VERSION_2 | {name: content | {field: wrong}}))
            assert msgspec.json.decode(msgspec.json.encode(job), type=JobDetail) == job, (name, field)
