"""What tests of coordinators that check each other share."""

import pytest

from tests.distributed.pbft.small_pbft import SmallPbft


@pytest.fixture
def group(tmp_path):
    group = SmallPbft(tmp_path)
    yield group
    print(*group.notes, sep="\n")  # pytest shows it if the test fails
    group.close()
