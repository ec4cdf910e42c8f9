"""Jobs with slices, limits and ordered joins resume before any of their steps, and run on a cluster."""

import contextlib
import itertools
import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col
from mrcore.plan.rewrite import broadcast_joins
from mrcore.runtime.stages.stage_steps import StageSteps
from tests.distributed.small_cluster import SmallCluster, wait_for

CHAINS = {
    "tail": lambda rows: rows.filter(col("n") > 2).tail(1500),
    "limit": lambda rows: rows.filter(col("n") > 2).limit(2500),
    "skipped to": lambda rows: rows.slice(1000, 1500).reverse(),
    "nothing": lambda rows: rows.slice(5000),
    "slice of a sort": lambda rows: rows.sort("k").slice(7, 2000),
    "ordered join": lambda rows: rows.join(rows.group_by("k").len(), "k", maintain_order="left").select("n", "k"),
    "numbered join": lambda rows: rows.join(rows.select("n"), "n", "left", maintain_order="left"),
    "cross join": lambda rows: rows.join(rows.select(m=col("n").max()), how="cross").select("k", n=col("m") - col("n")),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", CHAINS)
def test_an_interrupted_job_writes_the_same_files(tmp_path, monkeypatch, name):
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)
    table = pa.table({"n": range(3000), "k": [n * 7 % 11 for n in range(3000)]})
    pq.write_table(table, tmp_path / "a.parquet", row_group_size=700)
    # The later stages outlive the files that the slice was cut from.
    rows = CHAINS[name](mr.read_parquet(tmp_path / "a.parquet")).group_by("k").agg(col("n").first()).sort("n")
    run = StageSteps.run

    def write(path, steps_max=None):
        numbers = itertools.count()

        def run_some(*arguments, **keywords):
            if next(numbers) == steps_max:
                raise KeyboardInterrupt
            return run(*arguments, **keywords)

        monkeypatch.setattr(StageSteps, "run", run_some)
        rows.write_csv(path, executor=mr.Local(1), split="8KiB", resume=True)
        return {part.name: part.read_bytes() for part in path.glob("part-*")}, next(numbers)

    expected, steps = write(tmp_path / "whole")
    for count in range(1, steps):
        with pytest.raises(KeyboardInterrupt):
            write(tmp_path / str(count), count)
        assert write(tmp_path / str(count))[0] == expected


@pytest.mark.slow
def test_a_cluster_gives_the_same_rows(tmp_path, monkeypatch):
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)
    table = pa.table({"n": range(3000), "k": [n * 7 % 11 for n in range(3000)]})
    pq.write_table(table, tmp_path / "a.parquet", row_group_size=700)
    with contextlib.closing(SmallCluster(tmp_path, workers=2)) as cluster:
        wait_for(lambda: cluster.server.slots_for("") == 2)
        executor = mr.Cluster(cluster.server.addresses[0], token_file=os.path.join(cluster.folder, b"token"))
        for name, chain in CHAINS.items():
            rows = chain(mr.read_parquet(tmp_path / "a.parquet"))
            written = rows.write_jsonl(tmp_path / name, split="4KiB", executor=executor)
            assert list(written.read()) == rows.collect(mr.Inline()), name
