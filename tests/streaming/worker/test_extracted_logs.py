"""Streams that parse lines with regular expressions natively."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import mrcore as mr
from mrcore.engine.regex import syntax
from mrcore.plan.rewrite import line_tables
from mrcore.streaming.program import Aggregate, Functions, Program, PythonAggregate
from mrcore.streaming.runner.state_folder import read_stored_identity

LINE = r"^(?P<user>\w+) \[(?P<time>[^]]+)\] (?P<path>\S+)"


def append(path: Path, start: int, stop: int) -> None:
    with path.open("a", encoding="utf-8") as file:
        for at in range(start, stop):
            fields = {"user": "aé"[at % 2], "time": f"2026-03-01 00:{at // 10:02}:00", "path": f"/{at % 3}/x"}
            line = (
                json.dumps(fields) if path.suffix else ("{user} [{time}] {path}".format(**fields) if at % 7 > 0 else "")
            )
            file.write(line + "\n")


def by_minute(rows: Any, key: Any) -> Any:
    return rows.with_columns(k=key).with_time("time").window(mr.Tumbling("1m")).group_by("k").agg(n=mr.count())


def rows_in(folder: Path) -> list[str]:
    return sorted(line for path in folder.rglob("*.jsonl") for line in path.read_text("utf-8").splitlines())


def run_in_two(tmp_path: Path, log: Path, make: Any, between: Any = lambda: None) -> Any:
    """Stops the stream in the middle of a log, and returns the program with which it ends."""
    append(log, 0, 45)
    first = mr.submit([make(follow=True).write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state")
    first.cut()
    first.stop()
    between()
    append(log, 45, 90)
    mr.submit([make(follow=True).write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    return read_stored_identity(bytes(tmp_path / "state")).program


def kinds_in(program: Program) -> list[type]:
    """Returns the classes of the operators between the source and the sink."""
    return list(map(type, program.operators[1:-1]))


def check_like_batch(tmp_path: Path, make: Any) -> None:
    (tmp_path / "batch").mkdir()
    make().write_jsonl(tmp_path / "batch" / "all.jsonl", single=True, executor=mr.Inline())
    assert rows_in(tmp_path / "out") == rows_in(tmp_path / "batch") != []


@pytest.mark.parametrize(
    ("query", "kinds"),
    [
        (lambda rows: by_minute(rows, mr.col("path").str.replace_all(r"\d", "N")), [Aggregate]),
        (lambda rows: rows.where(mr.col("path").str.contains(r"^/[12]")), []),
        (lambda rows: by_minute(rows.filter(lambda row: row["user"] != "a"), mr.col("user")), [Functions, Aggregate]),
    ],
)
def test_a_stream_gives_the_rows_of_a_batch_job(tmp_path: Path, query: Any, kinds: list[type]) -> None:
    def make(**how: Any) -> Any:
        return query(mr.read_text(tmp_path / "log", **how).extract(LINE))

    program = run_in_two(tmp_path, tmp_path / "log", make)
    assert kinds_in(program) == kinds and program.sources[0].rows.form.pattern == LINE
    check_like_batch(tmp_path, make)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("began_in_python", [False, True])
@pytest.mark.parametrize("name", ["log", "log.jsonl"])
@pytest.mark.parametrize("has_windows", [False, True])
def test_a_stream_that_began_in_python_resumes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, *, began_in_python: bool, has_windows: bool
) -> None:
    """Up to mrcore 0.9.0, only Python ran both kinds of ``extract``."""

    def make(**how: Any) -> Any:
        log = tmp_path / name
        key = mr.col("path").extract(r"\d")
        rows = mr.read_jsonl(log, **how) if log.suffix else mr.read_text(log, **how).extract(LINE)
        return by_minute(rows, key) if has_windows else rows.group_by(k=key).agg(n=mr.count()).changes()

    if began_in_python:
        monkeypatch.setattr(syntax, "python_pattern", lambda text: None)
        monkeypatch.setattr(line_tables, "_table_of", lambda node: None)
    program = run_in_two(tmp_path, tmp_path / name, make, monkeypatch.undo)
    in_python = [Functions, Aggregate] if has_windows else [PythonAggregate]
    assert kinds_in(program) == (in_python if began_in_python else [Aggregate])
    if has_windows:
        check_like_batch(tmp_path, make)
    else:
        changes = sorted(map(json.loads, rows_in(tmp_path / "out")), key=lambda row: row["n"])
        last = {row["k"]: row["n"] for row in changes}
        assert sum(last.values()) == (90 if name.endswith("jsonl") else 77)
