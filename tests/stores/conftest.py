"""Real servers for the tests of object stores, and an environment in which no client leaves this machine.

A test that asks for a server gets the marker ``stores``, so only ``-m stores`` runs it; a missing server is then an
error. Each process of the run starts a server once, when it first needs it. With ``--dist loadgroup``, one process gets
all tests of a server that is slow to start.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access, retries
from tests.net.ports import reserved_port
from tests.stores import servers
from tests.stores.kafka_server import Kafka
from tests.stores.postgres_server import Database, Postgres
from tests.stores.proxy import Proxy

SLOW_TO_START = ("hdfs", "azurite", "kafka")
CLIENT_VARIABLES = ("AWS_", "AZURE_", "GOOGLE_", "HADOOP_", "FSSPEC_", "SSH_AUTH_SOCK", "PG")


def pytest_itemcollected(item: pytest.Item) -> None:
    names = list(getattr(item, "fixturenames", ()))
    if "server" in names and hasattr(item, "callspec"):
        names.append(item.callspec.params.get("server"))
    if any(name in names for name in servers.SERVERS):
        item.add_marker("stores")
    if group := next((name for name in SLOW_TO_START if name in names), None):
        item.add_marker(pytest.mark.xdist_group(group))


@pytest.fixture(autouse=True)
def no_cloud(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    """An empty home, no credentials, and for all hosts but loopback an HTTP proxy that refuses connections.

    The proxy stops obstore, which ignores ``AWS_EC2_METADATA_DISABLED``, and any client that lacks an endpoint.
    """
    for name in list(os.environ):
        if name.startswith(CLIENT_VARIABLES) or name.upper().endswith("_PROXY"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", os.fspath(tmp_path_factory.mktemp("home")))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    nowhere = f"http://127.0.0.1:{reserved_port()}"
    for name, value in {"http_proxy": nowhere, "https_proxy": nowhere, "no_proxy": "127.0.0.1,localhost"}.items():
        monkeypatch.setenv(name, value)


@pytest.fixture(scope="session")
def minio() -> Iterator[servers.S3]:
    with servers.minio() as server:
        yield server


@pytest.fixture(scope="session")
def azurite() -> Iterator[servers.Azure]:
    with servers.azurite() as server:
        yield server


@pytest.fixture(scope="session")
def hdfs() -> Iterator[servers.Hdfs]:
    with servers.hdfs() as server:
        yield server


@pytest.fixture(scope="session")
def rclone_s3() -> Iterator[servers.S3]:
    with servers.rclone_s3() as server:
        yield server


@pytest.fixture(scope="session")
def sftp() -> Iterator[servers.Sftp]:
    with servers.sftp() as server:
        yield server


@pytest.fixture(scope="session")
def kafka() -> Iterator[Kafka]:
    with servers.kafka() as server:
        yield server


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with servers.postgres() as server:
        yield server


@pytest.fixture
def database(postgres: Postgres) -> Database:
    """A new, empty database."""
    return postgres.new_database()


@pytest.fixture
def server(request: pytest.FixtureRequest, no_cloud: None, monkeypatch: pytest.MonkeyPatch) -> servers.Server:
    """A new prefix on a server, whose variables are set: ``parametrize("server", ["minio"], indirect=True)``."""
    server = request.getfixturevalue(request.param).fresh()
    for name, value in server.env.items():
        monkeypatch.setenv(name, value)
    return server


@pytest.fixture
def proxy(minio: servers.S3) -> Iterator[Proxy]:
    """A proxy in front of MinIO. Its clients need ``minio.env | {"AWS_ENDPOINT_URL": proxy.endpoint}``."""
    with Proxy(minio.endpoint) as proxy:
        yield proxy


@pytest.fixture
def bucket(minio, proxy, shell, monkeypatch):
    """A prefix that this process and commands reach through the proxy. Retries in this process hardly pause."""
    server = minio.fresh()
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
    for name, value in (server.env | {"AWS_ENDPOINT_URL": proxy.endpoint, STORES_VARIABLE: ""}).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", 0.001)
    access.refresh()
    return server
