"""What tests of several coordinators share."""

import pytest

from tests.distributed.raft.small_group import SmallGroup


@pytest.fixture
def group(tmp_path):
    group = SmallGroup(tmp_path)
    yield group
    print(*group.notes, sep="\n")  # pytest shows it if the test fails
    group.close()
