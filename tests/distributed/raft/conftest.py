"""What tests of several coordinators share."""

import pytest

from mrcore.distributed.raft import raft_coordinator
from tests.distributed.raft.small_group import SmallGroup


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch):
    """A leader pauses for a tenth of the usual time between membership changes, and before it retries its start."""
    monkeypatch.setattr(raft_coordinator, "CHANGE_S", 0.1)
    monkeypatch.setattr(raft_coordinator, "RETRY_S", 0.1)


@pytest.fixture
def group(tmp_path):
    group = SmallGroup(tmp_path)
    yield group
    print(*group.notes, sep="\n")  # pytest shows it if the test fails
    group.close()
