"""The benchmarks of streams, small: their events are those that are promised, and streams count them rightly."""

from __future__ import annotations

import importlib
import re
from collections import Counter
from pathlib import Path
from types import ModuleType

import pytest

import mrcore as mr

SCRIPTS = Path(__file__).resolve().parents[2] / "benchmarks" / "streams"
PRIME = (1 << 31) - 1


@pytest.fixture
def throughput(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    monkeypatch.syspath_prepend(str(SCRIPTS))
    return importlib.import_module("throughput")


def events_of(count: int, keys: int) -> list[tuple[int, int, int]]:
    made = []
    for number in range(1, count + 1):
        first = number * 48271 % PRIME
        second = first * first % PRIME
        made.append((max(0, number // 10 - second * first % PRIME % 5000), second % keys, first % 1000))
    return made


@pytest.mark.soak
def test_events_are_counted(throughput: ModuleType, tmp_path: Path) -> None:
    events, job = events_of(150_000, 1000), throughput.JOBS["tumbling-1k"]
    drawn = importlib.import_module("events")
    drawn.write_events(tmp_path / "events.csv", len(events), 1000)
    lines = (tmp_path / "events.csv").read_text().splitlines()[1:]
    assert lines == [f"{ts},{key},{value}" for ts, key, value in events]
    groups = Counter((ts // 10_000, key) for ts, key, _ in events)
    took, rows, total = throughput.run(job, drawn.Events(len(events), 1000), tmp_path / "job")
    assert (rows, total) == (len(groups), len(events))
    assert took.processor > 0


@pytest.mark.parametrize("form", ["csv", "jsonl", "parquet"])
def test_all_formats_have_the_same_events(throughput: ModuleType, tmp_path: Path, form: str) -> None:
    importlib.import_module("events").write_events(tmp_path / f"events.{form}", 3000, 10, has_head=False)
    rows = importlib.import_module("peer_mrcore").read(str(tmp_path / f"events.{form}"))
    sink = rows.select("ts", "key", "value").write_csv(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state").drain()
    lines = [line for path in sorted(tmp_path.glob("out/epoch-*/part-*")) for line in path.read_text().splitlines()[1:]]
    assert lines == [f"{ts},{key},{value}" for ts, key, value in events_of(3000, 10)]


@pytest.mark.soak
def test_workers_share_files(throughput: ModuleType, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    importlib.import_module("workers").share_files(tmp_path, 10_000, 100, 1, 2)
    lines = capsys.readouterr().out.splitlines()
    assert [line.split(":")[0] for line in lines] == ["1 workers", "2 workers"]
    assert len({line.split(";")[1] for line in lines}) == 1


@pytest.mark.soak
def test_a_filter_and_a_loop_agree(throughput: ModuleType, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    importlib.import_module("functions").functions(tmp_path, 2000, 500, 1, "64MiB", "csv")
    assert "2,000 rows, 500 keys, the same in both" in capsys.readouterr().out


@pytest.mark.soak
def test_streams_keep_their_budget(throughput: ModuleType, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    budget = importlib.import_module("budget")
    kinds = [kind for kind in budget.KINDS if kind != "map_batches"]  # pyarrow alone is larger
    budget.budget(tmp_path, 400_000, "64MiB", kinds)
    peaks = [int(peak) for peak in re.findall(r"(\d+) private", capsys.readouterr().out)]
    assert len(peaks) == 2 * len(kinds) and max(peaks) <= 64
