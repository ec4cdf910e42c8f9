"""Reduce tasks that pre-aggregate their own rows for the next stage."""

import mrcore as mr
from mrcore.kernels.python.rows import NotRows
from mrcore.stages.operators import grouped_merge


def test_the_python_fallback_returns_its_temporary_file_to_the_disk_budget(tmp_path, monkeypatch):
    run = grouped_merge.run_grouped_merge
    leaked_bytes = []

    def refuse(*_):
        raise NotRows

    def measured_run(spec, env):
        held_before = env.disk.held
        result = run(spec, env)
        leaked_bytes.append(env.disk.held - held_before - result.bytes_out)
        return result

    monkeypatch.setattr(grouped_merge, "_group_natively", refuse)
    monkeypatch.setattr(grouped_merge, "run_grouped_merge", measured_run)
    (tmp_path / "in.csv").write_text("k,v\n" + "".join(f"{row},{row % 2}\n" for row in range(1000)))
    rows = mr.read_csv(tmp_path / "in.csv")
    groups = rows.join(rows.select("k", w=mr.col("v")), on="k", how="outer").group_by("v", "w").agg(n=mr.count())
    assert [row["n"] for row in groups.collect(mr.Inline(tmp_limit="1GiB"))] == [500, 500]
    assert set(leaked_bytes) == {0}
