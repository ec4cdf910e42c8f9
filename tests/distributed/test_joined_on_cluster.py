"""Part files that several workers of a cluster write in pieces."""

import os

import pytest

import mrcore as mr
from mrcore.base import config
from mrcore.runtime.stages import joined_parts
from mrcore.runtime.stages.stage_steps import StageSteps


@pytest.mark.slow
@pytest.mark.parametrize("stop_after", ["map", "compress", "join"])
def test_an_interrupted_job_joins_the_same_part(cluster, tmp_path, monkeypatch, stop_after):
    monkeypatch.setattr(config, "EQUAL_SPLIT_MIN", 10_000)
    monkeypatch.setattr(joined_parts, "COMPRESSED_BYTES", 200_000)
    (tmp_path / "in.csv").write_text("n\n" + "".join(f"{number}\n" for number in range(80_000)))
    write = mr.read_csv(tmp_path / "in.csv").write_csv
    run = StageSteps.run
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    write(tmp_path / "one", compression="gzip", executor=mr.Inline())

    def interrupted(self, stage, step, *args, **more):
        results = run(self, stage, step, *args, **more)
        if step.name == stop_after:
            assert step.name == "join" or not any(os.path.exists(piece.output) for piece in results[0])
            raise KeyboardInterrupt
        return results

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(StageSteps, "run", interrupted)
        write(tmp_path / "many", compression="gzip", executor=there)
    assert write(tmp_path / "many", compression="gzip", executor=there, resume=True).counters["map_tasks"] == 2
    for name in ("part-00000.csv.gz", "_manifest.json"):
        assert (tmp_path / "many" / name).read_bytes() == (tmp_path / "one" / name).read_bytes()
