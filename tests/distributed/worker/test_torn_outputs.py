"""Map output is not synced on a cluster, so a job must survive what a power failure leaves of it."""

import contextlib

import pytest

from mrcore.testing.executor_work import Work, lines_of
from tests.distributed.small_cluster import SmallCluster

TEARS = (
    lambda content: b"",
    lambda content: content[:4096],
    lambda content: bytes(len(content)),
    lambda content: content[:1024] + bytes(512) + content[1536:],
)


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_torn_map_output_is_computed_again(tmp_path, workers):
    work = Work(tmp_path / "job")

    def tear_and_reduce(results):
        outputs = sorted(tmp_path.glob("machine-*/jobs/*/*.0.?.0"))
        for path, tear in zip(outputs, TEARS, strict=True):
            path.write_bytes(tear(path.read_bytes()))
        return work.reduce_specs()

    step = work.count_step(len(TEARS))
    step = step._replace(merge=step.merge._replace(specs=tear_and_reduce))
    with contextlib.closing(SmallCluster(tmp_path, workers)) as cluster, cluster.executor(work.folder) as executor:
        parts = [result.output for half, result in executor.run(step) if half == 1]
        assert lines_of(parts) == work.answer()
