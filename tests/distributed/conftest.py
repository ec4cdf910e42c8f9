"""What tests of a cluster share."""

import pytest

from tests.distributed.small_cluster import SmallCluster


@pytest.fixture
def cluster(tmp_path):
    cluster = SmallCluster(tmp_path)
    yield cluster
    cluster.close()
