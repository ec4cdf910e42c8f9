"""A worker whose results are no results: the job fails with an error, and the driver's program goes on."""

import msgspec
import pytest

from mrcore.errors import MrcoreError
from mrcore.executors.local.pool import worker_pool
from mrcore.testing.executor_work import Work
from mrcore.wire.cluster_messages import AttemptFinished
from tests.distributed.small_cluster import SmallCluster


def test_a_result_that_does_not_parse_fails_the_job(tmp_path):
    cluster = SmallCluster(tmp_path, workers=1)
    link = cluster.workers[0]._link
    say = link.say

    def lie(message):
        is_end = isinstance(message, AttemptFinished)
        say(msgspec.structs.replace(message, result=b"\xc1") if is_end else message)

    link.say = lie
    work = Work(tmp_path / "job")
    with pytest.raises(MrcoreError, match="message from the cluster"), cluster.executor(work.folder) as executor:
        list(executor.run(work.count_step(2)))
    assert worker_pool().loop.is_alive
    cluster.close()
