"""Row steps give the same rows and errors in the tasks of a window as behind its column files."""

import itertools

import pytest

import mrcore as mr
from mrcore import col
from mrcore.stages.analytic import driver

pytest.importorskip("pyarrow")

ROWS = 70_000  # two record batches of a frame
QUERIES = {
    "operand kept": lambda rows: rows.select("x").with_columns(total=col("x").cum_sum()),
    "text kept": lambda rows: rows.select("s").with_columns(before=col("s").shift()),
    "nothing kept": lambda rows: rows.select(step=col("x") - col("x").shift()),
    "filter": lambda rows: rows.filter(col("x") > col("x").mean().over("k")).select("s", "id"),
    "two windows": lambda rows: rows.with_columns(r=(col("x").cum_sum().over("k") % 7).rank().over("s")),
    "sorted": lambda rows: rows.sort("k").with_columns(total=col("x").cum_sum() + 1),
    "as of": lambda rows: rows.join_asof(rows.select(id=col("id") * 3, y=col("x")), on="id").drop_nulls("y"),
    "no rows": lambda rows: rows.filter(col("id") < 0).with_columns(total=col("x").cum_sum()),
}


@pytest.fixture(scope="module")
def rows():
    ids = range(ROWS)
    return mr.from_dict(
        {"id": ids, "k": [n * n % 97 for n in ids], "x": [n % 13 or None for n in ids], "s": [f"s{n % 5}" for n in ids]}
    )


def test_a_window_over_a_frame_writes_no_files(rows):
    result = rows.with_columns(total=col("id").cum_sum() * 2).to_arrow(mr.Inline(memory="1GiB", tmp_limit="64KiB"))
    assert result["total"].to_pylist() == [2 * total for total in itertools.accumulate(range(ROWS))]


@pytest.mark.parametrize("name", QUERIES)
@pytest.mark.parametrize("workers", [0, pytest.param(3, marks=pytest.mark.slow)])
def test_the_rows_are_those_of_separate_stages(rows, name, workers, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(driver, "is_pipelined", lambda *arguments: False)
        expected = QUERIES[name](rows.checkpoint()).to_arrow(mr.Inline())
    if workers:  # several ranges, and all three phases
        monkeypatch.setattr(driver, "TASK_ROWS_MIN", 1000)
        monkeypatch.setattr(driver, "MEMORY_MIN", 1 << 20)
        monkeypatch.setattr(driver, "TABLES_SHARE", 0)
    assert QUERIES[name](rows).to_arrow(mr.Local(workers=workers) if workers else mr.Inline()) == expected


def test_an_overflow_has_the_same_error(rows, monkeypatch):
    query = rows.select(large=col("id").cum_sum() * 10**12)
    with pytest.raises(mr.MrcoreError) as pipelined:
        query.to_arrow(mr.Inline())
    monkeypatch.setattr(driver, "is_pipelined", lambda *arguments: False)
    with pytest.raises(pipelined.type) as separate:
        query.to_arrow(mr.Inline())
    assert str(pipelined.value) == str(separate.value)
