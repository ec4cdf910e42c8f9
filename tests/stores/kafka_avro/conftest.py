"""A schema registry, and a source of messages over local files."""

import pytest
from log_source import Collected, LogSource

from mrcore.connectors.messages import partition
from tests.stores.schema_registry import SchemaRegistry


@pytest.fixture
def registry():
    with SchemaRegistry() as server:
        yield server


@pytest.fixture
def logs(tmp_path, monkeypatch):
    monkeypatch.setattr(partition, "RETRY_S", 0.01)
    monkeypatch.delenv("MRCORE_KAFKA_CONFIG", raising=False)
    source = LogSource(tmp_path / "logs")
    source.create()
    return source


@pytest.fixture
def got():
    return Collected()


@pytest.fixture
def state(tmp_path):
    return tmp_path / "state"
