"""What tests of a cluster share."""

import pytest

from tests.distributed.small_cluster import SmallCluster, wait_for


@pytest.fixture
def cluster(tmp_path):
    cluster = SmallCluster(tmp_path)
    # Jobs wait for workers, but a path such as host:/file is refused until a worker on that host has registered.
    wait_for(lambda: cluster.server.slots_for("") == len(cluster.workers))
    yield cluster
    cluster.close()
