"""Expressions that make much text or find many matches keep to the memory budget, and give the same rows."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import mrcore as mr
from mrcore import col
from mrcore.errors import BudgetError
from mrcore.kernels.base import memory

MIB = 1 << 20
SMALL = mr.Local(workers=0, memory="40MiB")
TEXT = col("text").str
LONG = TEXT.replace_all(" ", "_" * 2000).str.len_bytes()  # 100 KB for each row of ROWS
ROWS = [{"id": at, "t": at, "text": None if at % 7 == 3 else f"{at} " * 50} for at in range(1500)]
LENGTHS = [None if row["text"] is None else len(row["text"].replace(" ", "_" * 2000)) for row in ROWS]


@pytest.fixture
def reserved(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Returns by how many bytes the pages of kernels have grown, at the most, whenever a batch was computed."""
    from mrcore.engine.operators.row_steps import RowProgram

    run = RowProgram.run
    found = [0]
    before = memory.mapped_bytes()

    def watched(*arguments: Any) -> Any:
        made = run(*arguments)
        found.append(memory.mapped_bytes() - before)
        return made

    monkeypatch.setattr(RowProgram, "run", watched)
    return lambda: max(found)


def written(folder: Path, rows: list[dict[str, Any]], **how: Any) -> Any:
    (folder / "in.jsonl").write_text("".join([json.dumps(row) + "\n" for row in rows]))
    return mr.read_jsonl(folder / "in.jsonl", **how)


def lines_in(folder: Path) -> list[Any]:
    return [json.loads(line) for path in sorted(folder.rglob("part-*")) for line in path.read_text().splitlines()]


@pytest.mark.parametrize("end", ["write", "group", "function"])
def test_a_batch_that_makes_much_text_is_computed_in_parts(tmp_path: Path, reserved: Any, end: str) -> None:
    rows = written(tmp_path, ROWS).select("id", n=LONG)
    if end == "write":
        rows.write_jsonl(tmp_path / "out", executor=SMALL)
        found = lines_in(tmp_path / "out")
    else:
        rows = rows.group_by("id").agg(n=mr.max("n")) if end == "group" else rows.map(dict)
        found = rows.collect(SMALL)
    assert [row["n"] for row in found] == LENGTHS
    assert 0 < reserved() <= 64 * MIB


def test_a_filter_inside_a_parquet_scan_stays_within_the_budget(tmp_path: Path, reserved: Any) -> None:
    pa = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    parquet.write_table(pa.Table.from_pylist(ROWS), tmp_path / "in.parquet", use_dictionary=False)
    wide = TEXT.replace_all(" ", "_" * 6000).str.len_bytes()  # 260 MB for a batch
    rows = mr.read_parquet(tmp_path / "in.parquet").filter(wide > 300_120, col("t") > 5).select("id", n=LONG)
    found = rows.group_by("id").agg(n=mr.max("n")).collect(SMALL)
    assert found == [{"id": at, "n": n} for at, n in enumerate(LENGTHS) if at >= 100 and n]
    assert 0 < reserved() <= 64 * MIB


def test_a_row_that_fails_in_a_later_part_is_skipped_once(tmp_path: Path) -> None:
    rows = written(tmp_path, ROWS).select(n=LONG, big=(col("id") == 900).cast(int) * (1 << 62) * 2)
    rows.write_jsonl(tmp_path / "out", executor=mr.Local(workers=0, memory="40MiB", skip_bad=1))
    assert [row["n"] for row in lines_in(tmp_path / "out")] == LENGTHS[:900] + LENGTHS[901:]


def test_parts_keep_their_order_in_the_windows_of_a_stream(tmp_path: Path, reserved: Any) -> None:
    timed = [{**row, "t": row["id"] // 1000 * 9999} for row in ROWS]
    rows = written(tmp_path, timed, follow=True).select("id", "t", n=LONG)
    ends = rows.with_time("t", unit="s").window(mr.Tumbling("1h")).agg(a=mr.first("id"), z=mr.last("id"), n=mr.sum("n"))
    sink = ends.write_jsonl(tmp_path / "out", run=False)
    mr.submit([sink], executor=SMALL, state=tmp_path / "state").drain()
    found = lines_in(tmp_path / "out")[0]
    assert (found["a"], found["z"], found["n"]) == (0, 999, sum(filter(None, LENGTHS[:1000])))
    assert 0 < reserved() <= 64 * MIB


@pytest.mark.parametrize(
    "steps",
    [
        lambda rows: rows.select(n=LONG),
        lambda rows: rows.select(n=TEXT.count_matches(".")),
        lambda rows: rows.ngrams(64, column="text"),
    ],
    ids=["text", "matches", "words"],
)
def test_a_row_that_needs_too_much_is_refused(tmp_path: Path, steps: Any) -> None:
    rows = steps(written(tmp_path, [{"text": "a b " * 100_000 if at == 1 else ""} for at in range(3)]))
    with pytest.raises(BudgetError, match=r"of one row take [\d,]+ bytes or more: .*: raise the memory"):
        rows.write_jsonl(tmp_path / "out", executor=SMALL)


def test_patterns_count_in_the_budget(tmp_path: Path) -> None:
    rows = written(tmp_path, ROWS[:2])
    tiny = mr.Local(workers=0, memory="16MiB")
    with pytest.raises(BudgetError, match=r"give it \d+MiB or more"):
        rows.filter(TEXT.contains("[1-9]")).collect(tiny)
    assert rows.select(x=col("text").extract(r"\d")).collect(tiny) == [{"x": "0"}, {"x": "1"}]
