"""Window functions and as-of joins give the same bytes with any phases, workers and memory, and after an interrupt."""

import random
import sys
from pathlib import Path

import pytest
from each import some

import mrcore as mr
from mrcore import col
from mrcore.bench.measure import measure
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.analytic import counted_rows
from mrcore.stages.analytic import driver as analytic_driver

arrow = pytest.importorskip("pyarrow")

HERE = mr.Inline()
ROWS = 3000


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Has the same rows as CSV and as three files of Parquet. Most of them have one key."""
    rng = random.Random(57)
    folder = tmp_path_factory.mktemp("rows")
    lines = ["id,k,x,text"]
    for number in range(ROWS):
        key = rng.choice(["hot"] * 5 + ["", f"k{rng.randrange(60)}", f"k{rng.randrange(60)}"])
        lines.append(f"{number},{key},{rng.choice([rng.random(), rng.random() * 1e9, ''])},t{rng.randrange(999)}")
    (folder / "rows.csv").write_text("\n".join(lines) + "\n")
    (folder / "parquet").mkdir()
    for number, (start, stop) in enumerate([(0, 700), (700, 700), (700, ROWS)]):
        rows = mr.read_csv(folder / "rows.csv").slice(start, stop - start)
        rows.write_parquet(folder / "parquet" / f"{number}.parquet", single=True, executor=HERE)
    return folder


QUERIES = {
    "functions": lambda rows: rows.with_columns(
        total=col("x").cum_sum().over("k"), before=col("text").shift().over("k", order_by="x")
    ),
    "no key": lambda rows: rows.with_columns(total=col("x").rolling_sum(7, min_samples=1), rank=col("text").rank()),
    "groups": lambda rows: rows.with_columns(share=col("x") / col("x").sum().over("text")),
    "as of": lambda rows: rows.join_asof(rows.filter(col("id") % 3 == 0), on="x", by="k", strategy="nearest"),
}


def divide(monkeypatch, *, shuffles):
    """Makes a small input take the phases of a large one."""
    monkeypatch.setattr(analytic_driver, "PROBE_ROWS_MIN", 100)
    if shuffles:
        monkeypatch.setattr(analytic_driver, "table_limit", lambda steps: 0)
        monkeypatch.setattr(analytic_driver, "MEMORY_MIN", 30_000)
        monkeypatch.setattr(analytic_driver, "CHUNK_BYTES", 1)


def watch_steps(monkeypatch, stop=0):
    """Returns a list that gets the phase of each step. The step with the number ``stop`` is interrupted."""
    phases = []
    run = StageSteps.run

    def watched(steps, stage, step, *arguments, **options):
        phases.append(getattr(step.tasks[0].operator, "phase", "") if step.tasks else "")
        if len(phases) == stop:
            raise KeyboardInterrupt
        return run(steps, stage, step, *arguments, **options)

    monkeypatch.setattr(StageSteps, "run", watched)
    return phases


def written(rows, path, executor=HERE, **options):
    rows.write_csv(path, reducers=3, executor=executor, **options)
    return [part.read_bytes() for part in sorted(Path(path).glob("part-*"))]


@pytest.mark.parametrize("query", QUERIES)
def test_all_phases_and_scans_give_the_same_parts(folder, tmp_path, monkeypatch, query):
    from_csv = QUERIES[query](mr.read_csv(folder / "rows.csv"))
    from_parquet = QUERIES[query](mr.read_parquet(folder / "parquet"))
    wanted = written(from_csv, tmp_path / "plain")
    assert [part.count(b"\n") for part in wanted] == [ROWS // 3 + 1] * 3
    divide(monkeypatch, shuffles=True)
    phases = watch_steps(monkeypatch)
    assert written(from_csv, tmp_path / "csv", split="16KiB") == wanted
    assert ("distribute" in phases) == (query != "no key") and "evaluate" in phases
    assert written(from_parquet, tmp_path / "parquet") == wanted
    monkeypatch.setattr(counted_rows, "FILES_MAX", 0)
    assert written(from_parquet, tmp_path / "copied") == wanted


@pytest.mark.parametrize("files_max", [0, 9])
def test_a_scan_of_parquet_counts_its_input_once(folder, tmp_path, monkeypatch, files_max):
    monkeypatch.setattr(counted_rows, "FILES_MAX", files_max)
    rows = mr.read_parquet(folder / "parquet")
    plain = rows.write_csv(tmp_path / "plain", executor=HERE).counters
    counters = QUERIES["functions"](rows).write_csv(tmp_path / "out", executor=HERE).counters
    assert (counters["records_in"], counters["bytes_in"]) == (ROWS, plain["bytes_in"])


def test_the_keys_of_folders_are_read_like_other_columns(folder, tmp_path):
    rows = mr.read_csv(folder / "rows.csv").select("x", part=col("id") // 1000)
    rows.write_parquet(tmp_path / "hive", partition_by="part", executor=HERE)
    counts = mr.read_parquet(tmp_path / "hive").select(n=col("part").cum_count().over("part"))
    assert [row["n"] for row in counts.collect(HERE)] == [*range(1, 1001)] * 3


@pytest.mark.slow
@pytest.mark.parametrize("query", some(["functions", "as of"], 1))
def test_a_job_resumes_after_each_phase(folder, tmp_path, monkeypatch, query):
    rows = QUERIES[query](mr.read_parquet(folder / "parquet"))
    wanted = written(rows, tmp_path / "whole")
    divide(monkeypatch, shuffles=True)
    with monkeypatch.context() as patch:
        phases = watch_steps(patch)
        written(rows, tmp_path / "divided")
    assert phases[-4:-1] == ["distribute", "evaluate", "attach"]
    for stop in range(len(phases) - 2, len(phases) + 1):
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
            watch_steps(patch, stop)
            written(rows, tmp_path / f"out{stop}", mr.Local(workers=1))
        assert written(rows, tmp_path / f"out{stop}", mr.Local(workers=1), resume=True) == wanted


@pytest.mark.slow
@pytest.mark.parametrize("shuffles", [False, True])
def test_workers_give_the_same_rows(folder, monkeypatch, shuffles):
    rows = mr.read_parquet(folder / "parquet")
    for query in QUERIES.values():
        rows = query(rows)
    wanted = rows.collect(HERE)
    divide(monkeypatch, shuffles=shuffles)
    monkeypatch.setattr(analytic_driver, "RANGE_BYTES_MIN", 1000)
    assert rows.collect(mr.Local(workers=2)) == wanted


RANKS = """
import sys
import mrcore as mr
rows = mr.read_parquet(sys.argv[1]).select(rank=mr.col("v").rank("ordinal").over(sys.argv[2:], order_by="v"))
assert rows.agg(mr.col("rank").max()).collect(mr.Inline(memory="12MiB")) == [{"rank": 3_000_000}]
"""


@pytest.mark.slow
@pytest.mark.parametrize("keys", some([["k"], []], 0))
def test_the_memory_budget_is_kept_with_one_key_and_with_none(tmp_path, keys):
    """The arrays of the one partition take over ten budgets."""
    numpy = pytest.importorskip("numpy")
    values = numpy.random.default_rng(57).random(3_000_000)
    path = tmp_path / "rows.parquet"
    mr.from_arrow(arrow.table({"k": values > 2, "v": values})).write_parquet(path, single=True, executor=HERE)
    used = measure([sys.executable, "-P", "-c", RANKS, path, *keys], sampling=0.1)
    assert used.status == 0
    assert 8 << 20 < used.memory_bytes <= 1.1 * (12 << 20) + (32 << 20)
