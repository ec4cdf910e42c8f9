"""A damaged record of a job damages itself alone: whatever stands in its files, every command about jobs goes on."""

import json
import os
import random
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path

import pytest

from mrcore.cli.jobs import trace
from mrcore.cli.jobs.jobs import run_list, run_logs, run_show
from mrcore.storage.job_history.history import JobRecord

ODD = [
    None,
    True,
    -1,
    0,
    10**19,
    10**30,
    10**400,
    -(10**400),
    1.5,
    1e308,
    "",
    "x",
    "\x1b[2J\n",
    "9" * 400,
    "p0.0.0.0",
    [],
    [[]],
    [1, 2],
    [10**400, 1],
    {},
    {"a": {"b": 1}},
    "0001-01-01T00:00:00",
    "9999-12-31T23:59:59+23:59",
]
RAW = [
    b"",
    b"\xff\xfe",
    b"{",
    b"[]",
    b"null",
    b"NaN",
    b'{"t": NaN}',
    b'{"t": Infinity}',
    b'{"t": 1e999}',
    b"\0" * 5000,
    b'{"a":' * 200 + b"1" + b"}" * 200,
    b"[" * 100_000,
    b'{"t": 1' + b"0" * 5000 + b"}",
    b'{"a": "\\ud800"}',
    b'{"t": 1' + b"0" * 400 + b"}",
]


@pytest.fixture
def jobs(tmp_path, monkeypatch):
    """A sound record, and one to be damaged, of the same job: the folder of the second."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for _ in range(2):
        record = JobRecord.begin({"verb": "wordcount", "name": "x", "output": b"out", "workers": 2, "input_bytes": 5})
        record.log_event("phase", name="map", step="p0", stage=0, tasks=2)
        record.log_event("worker", worker="w0", pid=7)
        record.log_event("start", attempt="p0.0.0.0", worker="w0", speculative=False)
        record.log_event("note", attempt="p0.0.0.0", kind="log", text="hello")
        Path(os.fsdecode(record.log_file("w0"))).write_bytes(b"printed\n")
        record.log_event(
            "end",
            attempt="p0.0.0.0",
            worker="w0",
            outcome="committed",
            bytes_in=5,
            bytes_out=5,
            records_in=1,
            records_out=1,
            memory=1,
            spills=0,
            log=[0, 8],
        )
        record.log_event("worker_ended", worker="w0", how="the step is over")
        record.progress(workers=1, failed=0, speculative=0, bytes_in=5, tasks={"map": [1, 2]})
        record.log_event("counters", counters={"bytes_in": 5})
        record.end("succeeded")
    return Path(os.fsdecode(record.folder))


def variants(value: object) -> Iterator[object]:
    """The value with each part of it, once, replaced by each odd one, or left out."""
    yield from ODD
    if isinstance(value, dict):
        for key, inner in value.items():
            yield {name: one for name, one in value.items() if name != key}
            yield from ({**value, key: one} for one in variants(inner))
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from ([*value[:index], one, *value[index + 1 :]] for one in variants(inner))


def flips(data: bytes, count: int = 40) -> Iterator[bytes]:
    """The bytes with one of them changed, or cut there."""
    rng = random.Random(1)
    for _ in range(count):
        at = rng.randrange(len(data))
        yield data[:at] + bytes([rng.randrange(256)]) + data[at + 1 :]
        yield data[:at]


def every_command_goes_on(folder: Path, capsys, what: object) -> str:
    """Runs them; what ``show`` said."""
    job = folder.name
    capsys.readouterr()
    assert run_list(Namespace(json=False, limit=200, state=None, search=None), set()) == 0, what
    rows = capsys.readouterr().out.splitlines()[1:]
    assert len(rows) == 2, what
    assert "wordcount x -o out" in " ".join(rows[0].split()), what
    assert run_list(Namespace(json=True, limit=200, state=None, search=None), set()) == 0, what
    assert len(json.loads(capsys.readouterr().out)) == 2, what
    assert run_logs(Namespace(job=job, task=None, failed=False), set()) == 0, what
    capsys.readouterr()
    for form in ("chrome", "otlp"):
        assert trace.run(Namespace(job=job, format=form, otlp=None, output=None, overwrite=False), set()) == 0, what
        json.loads(capsys.readouterr().out)
    assert run_show(Namespace(job=job, json=True), set()) == 0, what
    json.loads(capsys.readouterr().out)
    assert run_show(Namespace(job=job, json=False), set()) == 0, what
    return capsys.readouterr().out


def some_of(all_of_them: Iterator[object], count: int = 150) -> list[object]:
    """A sample, the same each time."""
    found = list(all_of_them)
    return random.Random(2).sample(found, min(count, len(found)))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["job.json", "status.json"])
def test_commands_survive_arbitrary_values_in_job_documents(jobs, capsys, name):
    path = jobs / name
    sound = json.loads(path.read_bytes())
    for variant in some_of(variants(sound)):
        path.write_text(json.dumps(variant))
        every_command_goes_on(jobs, capsys, variant)


@pytest.mark.slow
def test_commands_survive_arbitrary_values_in_job_events(jobs, capsys):
    path = jobs / "events.jsonl"
    lines = path.read_bytes().splitlines()
    for index, line in enumerate(lines):
        for variant in some_of(variants(json.loads(line)), 30):
            changed = [*lines[:index], json.dumps(variant).encode(), *lines[index + 1 :]]
            path.write_bytes(b"\n".join(changed) + b"\n")
            every_command_goes_on(jobs, capsys, variant)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", ["job.json", "status.json", "events.jsonl"])
def test_commands_survive_corrupt_bytes_in_job_records(jobs, capsys, name):
    path = jobs / name
    sound = path.read_bytes()
    for damaged in flips(sound):
        path.write_bytes(damaged)
        every_command_goes_on(jobs, capsys, damaged)
    for damaged in RAW:
        path.write_bytes(damaged + (b"\n" if name == "events.jsonl" else b""))
        shown = every_command_goes_on(jobs, capsys, damaged)
        assert f"damaged: {name}: " in shown or not damaged or damaged == b"\0", damaged


def _folder(path: Path) -> None:
    path.mkdir()


def _pipe(path: Path) -> None:
    os.mkfifo(path)


def _link(path: Path) -> None:
    path.symlink_to("/etc/passwd")


def _loop(path: Path) -> None:
    path.symlink_to(path)


@pytest.mark.parametrize("name", ["job.json", "status.json", "events.jsonl", "lock", "logs/w0.log"])
def test_commands_survive_a_record_that_is_not_a_regular_file(jobs, capsys, name):
    path = jobs / name
    for make in (_folder, _pipe, _link, _loop):
        path.unlink(missing_ok=True)
        make(path)
        shown = every_command_goes_on(jobs, capsys, make)
        assert "damaged: " + name in shown or name in ("lock", "logs/w0.log")
        if make is _folder:
            path.rmdir()


def test_an_unreadable_record_is_reported_as_damaged(jobs, capsys, monkeypatch):
    """As of another user, or of a disk that fails."""
    real = os.open

    def refuse(path, *how, **more):
        if os.path.dirname(os.fsdecode(path)).startswith(str(jobs)):
            raise PermissionError(13, "Permission denied")
        return real(path, *how, **more)

    monkeypatch.setattr(os, "open", refuse)
    assert "damaged: status.json: Permission denied" in every_command_goes_on(jobs, capsys, "all")


def test_logs_reports_an_unreadable_worker_log(jobs, capsys):
    (jobs / "logs" / "w0.log").unlink()
    (jobs / "logs" / "w0.log").mkdir()
    assert run_logs(Namespace(job=jobs.name, task=None, failed=False), set()) == 0
    assert f"mrcore: damaged record: job {jobs.name}: logs: the log of w0 is not a file" in capsys.readouterr().err
