"""A source over local files, whose stream looks at it often."""

import pytest
from log_source import Collected, LogSource

from mrcore.connectors.messages import enumerator, partition


@pytest.fixture
def logs(tmp_path, monkeypatch):
    monkeypatch.setattr(enumerator, "LIST_S", 0.02)
    monkeypatch.setattr(partition, "RETRY_S", 0.01)
    return LogSource(tmp_path / "logs", pending_reads=2)


@pytest.fixture
def got():
    return Collected()


@pytest.fixture
def state(tmp_path):
    return tmp_path / "state"
