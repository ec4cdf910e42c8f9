"""Real object stores on loopback, for tests and benchmarks.

``tests/stores/install DIR`` installs them, and the variable ``MRCORE_TEST_SERVERS`` names that folder. Each function in
``SERVERS`` is a context manager that starts one server with empty storage and made-up keys, and then removes it.
``python -m tests.stores.servers minio kafka`` starts some, prints ``export`` lines, and waits for a signal.

The helpers of a :class:`Server` use neither mrcore nor its clients. So they are an independent check, and the calling
process can still fork: obstore hangs in a child once the parent has made a request.
"""

from __future__ import annotations

import abc
import argparse
import base64
import contextlib
import copy
import email.utils
import hmac
import http.client
import json
import os
import shlex
import signal
import socket
import uuid
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Self
from urllib.parse import parse_qsl, quote, urlencode, urlsplit
from xml.etree import ElementTree

from tests.net.ports import reserved_port
from tests.stores.kafka_server import kafka
from tests.stores.launcher import Launcher, installed, program
from tests.stores.postgres_server import postgres

BUCKET = "bucket"
KEY_ID = "testkey"
SECRET = "testsecret123"
ACCOUNT = "testacct"
ACCOUNT_KEY = base64.b64encode(b"a made-up key for Azurite").decode()
USER = "tester"


class Server(abc.ABC):
    """A running server, with one bucket, container or directory. Keys are relative to ``url``.

    Attributes:
        endpoint: where it listens, such as ``http://127.0.0.1:9000``.
        url: of the bucket, without a final slash, such as ``s3://bucket``.
        env: the variables that a client needs.
        prefix: the part of ``url`` behind the bucket, with a final slash; empty except after :meth:`fresh`.
    """

    def __init__(self, endpoint: str, url: str, env: dict[str, str]) -> None:
        self.endpoint = endpoint
        self.url = url
        self.env = env
        self.prefix = ""

    def fresh(self) -> Self:
        """Returns the same server with a new, empty prefix as its root, so that tests do not see each other's keys."""
        name = uuid.uuid4().hex[:12]
        view = copy.copy(self)
        view.url = f"{self.url}/{name}"
        view.prefix = f"{self.prefix}{name}/"
        return view

    def put(self, key: str, data: bytes) -> None:
        """Creates or replaces an object."""
        self._put(self.prefix + key, data)

    def get(self, key: str) -> bytes:
        """Returns the content of an object, or raises FileNotFoundError."""
        return self._get(self.prefix + key)

    def keys(self, prefix: str = "") -> list[str]:
        """Returns the keys that start with a string, at any depth, sorted."""
        prefix = self.prefix + prefix
        return sorted(key.removeprefix(self.prefix) for key in self._keys(prefix) if key.startswith(prefix))

    def delete(self, key: str) -> None:
        """Deletes an object, if it exists."""
        with contextlib.suppress(FileNotFoundError):
            self._delete(self.prefix + key)

    @abc.abstractmethod
    def _put(self, key: str, data: bytes) -> None: ...

    @abc.abstractmethod
    def _get(self, key: str) -> bytes: ...

    @abc.abstractmethod
    def _keys(self, prefix: str) -> Iterator[str]: ...

    @abc.abstractmethod
    def _delete(self, key: str) -> None: ...


class S3(Server):
    """An S3 server. ``client`` is a botocore client, for what the helpers do not cover."""

    def __init__(self, port: int) -> None:
        import botocore.config
        import botocore.session

        endpoint = f"http://127.0.0.1:{port}"
        super().__init__(
            endpoint,
            f"s3://{BUCKET}",
            {
                "AWS_ENDPOINT_URL": endpoint,
                "AWS_REGION": "us-east-1",
                "AWS_ACCESS_KEY_ID": KEY_ID,
                "AWS_SECRET_ACCESS_KEY": SECRET,
                "AWS_EC2_METADATA_DISABLED": "true",
            },
        )
        no_file = (None, None, os.devnull, None)
        session = botocore.session.Session(
            {"profile": (None, None, None, None), "config_file": no_file, "credentials_file": no_file}
        )
        config = botocore.config.Config(
            s3={"addressing_style": "path"},
            proxies={},
            retries={"total_max_attempts": 1},
            defaults_mode="legacy",
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        self.client = session.create_client(
            "s3",
            "us-east-1",
            endpoint_url=endpoint,
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=SECRET,
            config=config,
        )

    def _put(self, key: str, data: bytes) -> None:
        self.client.put_object(Bucket=BUCKET, Key=key, Body=data)

    def _get(self, key: str) -> bytes:
        try:
            return self.client.get_object(Bucket=BUCKET, Key=key)["Body"].read()
        except self.client.exceptions.NoSuchKey:
            raise FileNotFoundError(key) from None

    def _keys(self, prefix: str) -> Iterator[str]:
        for page in self.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix):
            yield from (entry["Key"] for entry in page.get("Contents", ()))

    def _delete(self, key: str) -> None:
        self.client.delete_object(Bucket=BUCKET, Key=key)


class Azure(Server):
    """A server of Azure's blob protocol. As with all emulators, the account is a part of the endpoint."""

    def __init__(self, port: int) -> None:
        endpoint = f"http://127.0.0.1:{port}/{ACCOUNT}"
        super().__init__(
            endpoint,
            f"az://{BUCKET}",
            {
                "AZURE_STORAGE_ACCOUNT_NAME": ACCOUNT,
                "AZURE_STORAGE_ACCOUNT_KEY": ACCOUNT_KEY,
                "AZURE_STORAGE_ENDPOINT": endpoint,
            },
        )

    def request(self, method: str, key: str = "", data: bytes = b"", **query: str) -> bytes:
        """Sends a request about a blob, or without a key about the container, signed with the account's key."""
        path = f"/{ACCOUNT}/{BUCKET}" + (f"/{quote(key)}" if key else "")
        headers = {
            "x-ms-blob-type": "BlockBlob",
            "x-ms-date": email.utils.formatdate(usegmt=True),
            "x-ms-version": "2023-11-03",
        }
        signed = [
            method,
            "",
            "",
            str(len(data) or ""),
            *[""] * 8,  # of eleven standard headers, only the length is sent
            *(f"{name}:{value}" for name, value in headers.items()),
            f"/{ACCOUNT}{path}",
            *(f"{name}:{value}" for name, value in sorted(query.items())),
        ]
        signature = hmac.digest(base64.b64decode(ACCOUNT_KEY), "\n".join(signed).encode(), "sha256")
        headers["Authorization"] = f"SharedKey {ACCOUNT}:{base64.b64encode(signature).decode()}"
        return _http(method, f"{self.endpoint.removesuffix(f'/{ACCOUNT}')}{path}", query, data, headers)

    def _put(self, key: str, data: bytes) -> None:
        self.request("PUT", key, data)

    def _get(self, key: str) -> bytes:
        return self.request("GET", key)

    def _keys(self, prefix: str) -> Iterator[str]:
        query = {"restype": "container", "comp": "list"} | ({"prefix": prefix} if prefix else {})
        while True:
            page = ElementTree.fromstring(self.request("GET", **query))
            yield from (name.text for name in page.iterfind("Blobs/Blob/Name"))
            if not (marker := page.findtext("NextMarker")):
                return
            query["marker"] = marker

    def _delete(self, key: str) -> None:
        self.request("DELETE", key)


class Hdfs(Server):
    """A NameNode and a DataNode. The helpers use WebHDFS, as the user who owns the directory and is no superuser."""

    def __init__(self, port: int, web_port: int) -> None:
        endpoint = f"hdfs://127.0.0.1:{port}"
        super().__init__(endpoint, f"{endpoint}/{BUCKET}", {"HADOOP_USER_NAME": USER})
        self._web = f"http://127.0.0.1:{web_port}/webhdfs/v1/{BUCKET}"

    def request(self, method: str, key: str, op: str, data: bytes = b"", **query: str) -> bytes:
        """Sends a request of WebHDFS, such as ``request("PUT", key, "SETPERMISSION", permission="000")``."""
        url = f"{self._web}/{quote(key)}"
        query = {"op": op, "user.name": USER} | query
        if op in ("CREATE", "OPEN"):  # the NameNode names the DataNode that has the content
            location = urlsplit(json.loads(_http(method, url, query | {"noredirect": "true"}, b"", {}))["Location"])
            url = f"http://127.0.0.1:{location.port}{urlsplit(url).path}"
            query = dict(parse_qsl(location.query))
        return _http(method, url, query, data, {})

    def _put(self, key: str, data: bytes) -> None:
        self.request("PUT", key, "CREATE", data, overwrite="true")

    def _get(self, key: str) -> bytes:
        return self.request("GET", key, "OPEN")

    def _keys(self, prefix: str) -> Iterator[str]:
        folder = prefix[: prefix.rfind("/") + 1]
        with contextlib.suppress(FileNotFoundError):
            for entry in json.loads(self.request("GET", folder, "LISTSTATUS"))["FileStatuses"]["FileStatus"]:
                key = folder + entry["pathSuffix"]
                if entry["pathSuffix"] and key.startswith(prefix):  # a file lists itself, without a name
                    yield from self._keys(f"{key}/") if entry["type"] == "DIRECTORY" else [key]

    def _delete(self, key: str) -> None:
        self.request("DELETE", key, "DELETE")


class Sftp(Server):
    """An sftp server. The helpers use its directory; ``options`` are fsspec's, and ``env`` holds them too."""

    def __init__(self, port: int, root: Path) -> None:
        self.options = {"username": USER, "password": SECRET, "allow_agent": False, "look_for_keys": False}
        endpoint = f"sftp://127.0.0.1:{port}"
        super().__init__(endpoint, f"{endpoint}/{BUCKET}", {"FSSPEC_SFTP": json.dumps(self.options)})
        self._root = root

    def _put(self, key: str, data: bytes) -> None:
        (self._root / key).parent.mkdir(parents=True, exist_ok=True)
        (self._root / key).write_bytes(data)

    def _get(self, key: str) -> bytes:
        return (self._root / key).read_bytes()

    def _keys(self, prefix: str) -> Iterator[str]:
        return (path.relative_to(self._root).as_posix() for path in self._root.rglob("*") if path.is_file())

    def _delete(self, key: str) -> None:
        (self._root / key).unlink()


def _http(method: str, url: str, query: Mapping[str, str], data: bytes, headers: Mapping[str, str]) -> bytes:
    """Returns the body of the answer, or raises OSError. It uses no proxy, whatever the environment says."""
    parts = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(parts.netloc, timeout=60)) as connection:
        connection.request(method, f"{parts.path}?{urlencode(query, quote_via=quote)}", data or None, headers)
        answer = connection.getresponse()
        body = answer.read()
    if answer.status >= 300:
        raise (FileNotFoundError if answer.status == 404 else OSError)(f"{method} {url}: {answer.status} {body!r}")
    return body


def _wait_until_writable(launcher: Launcher, server: Server) -> None:
    launcher.wait_until(lambda: server.put("probe", b"x"))
    server.delete("probe")


class Minio(S3):
    """MinIO, which a test may restart."""

    def __init__(self, launcher: Launcher) -> None:
        super().__init__(launcher.port)
        self._launcher = launcher

    def start(self) -> None:
        launcher = self._launcher
        launcher.start(
            [installed("conda/bin/minio"), "server", "--quiet", "--address", launcher.address, launcher.data],
            MINIO_ROOT_USER=KEY_ID,
            MINIO_ROOT_PASSWORD=SECRET,
            MINIO_UPDATE="off",
            MINIO_BROWSER="off",
            MINIO_CALLHOME_ENABLE="off",
        )
        launcher.wait_until(self.client.list_buckets)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Kills the server, and starts it again behind the block."""
        self._launcher.stop()
        try:
            yield
        finally:
            self.start()


@contextlib.contextmanager
def minio() -> Iterator[Minio]:
    """MinIO, which honours conditional writes."""
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        server = Minio(launcher)
        stack.callback(server.client.close)
        server.start()
        launcher.wait_until(lambda: server.client.create_bucket(Bucket=BUCKET))
        _wait_until_writable(launcher, server)
        yield server


@contextlib.contextmanager
def azurite() -> Iterator[Azure]:
    """The blob service of Azurite, Microsoft's emulator."""
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        launcher.start(
            [
                program("node"),
                installed("node_modules/azurite/dist/src/blob/main.js"),
                "--blobHost",
                "127.0.0.1",
                "--blobPort",
                str(launcher.port),
                "--location",
                launcher.data,
                "--disableTelemetry",
                "--skipApiVersionCheck",
                "--silent",
            ],
            AZURITE_ACCOUNTS=f"{ACCOUNT}:{ACCOUNT_KEY}",
        )
        server = Azure(launcher.port)
        launcher.wait_until(lambda: server.request("PUT", restype="container"))
        yield server


@contextlib.contextmanager
def hdfs(data_nodes: int = 2) -> Iterator[Hdfs]:
    """Apache's MiniDFSCluster, with blocks of 8 MiB. Its superuser is called ``hdfs``."""
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        web_port = reserved_port()
        launcher.start(
            [
                program("java"),
                "-Xmx512m",
                "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC",
                "-XX:-UsePerfData",
                f"-Djava.io.tmpdir={launcher.home}",
                "--class-path",
                f"{installed('hdfs')}/*",
                Path(__file__).absolute().with_name("hdfs") / "Cluster.java",
                launcher.data,
                str(launcher.port),
                str(web_port),
                str(data_nodes),
            ],
            HADOOP_USER_NAME="hdfs",
        )
        server = Hdfs(launcher.port, web_port)
        superuser = {"user.name": "hdfs"}
        launcher.wait_until(lambda: server.request("PUT", "", "MKDIRS", **superuser))
        server.request("PUT", "", "SETOWNER", owner=USER, **superuser)
        _wait_until_writable(launcher, server)
        yield server


def _start_rclone(launcher: Launcher, protocol: str, *options: str) -> None:
    (launcher.data / BUCKET).mkdir()
    serve = [installed("conda/bin/rclone"), "serve", protocol, "--addr", launcher.address]
    launcher.start([*serve, *options, launcher.data])


@contextlib.contextmanager
def rclone_s3() -> Iterator[S3]:
    """rclone's S3 server, which ignores the condition of a create-only PUT."""
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        _start_rclone(launcher, "s3", "--auth-key", f"{KEY_ID},{SECRET}")
        server = S3(launcher.port)
        stack.callback(server.client.close)
        _wait_until_writable(launcher, server)
        yield server


@contextlib.contextmanager
def sftp() -> Iterator[Sftp]:
    """rclone's sftp server, with a new host key."""
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack)
        uncached = "--dir-cache-time", "0s"  # the helpers write behind its back; the S3 server would hang in a delete
        _start_rclone(launcher, "sftp", "--user", USER, "--pass", SECRET, "--authorized-keys", "", *uncached)
        launcher.wait_until(lambda: socket.create_connection(("127.0.0.1", launcher.port)).close())
        yield Sftp(launcher.port, launcher.data / BUCKET)


STORES = {start.__name__: start for start in (minio, azurite, hdfs, rclone_s3, sftp)}
SERVERS = STORES | {"kafka": kafka, "postgres": postgres}


def main() -> None:
    parser = argparse.ArgumentParser(description="Starts servers, prints their variables, and waits for a signal.")
    parser.add_argument("names", nargs="+", choices=SERVERS)
    names = parser.parse_args().names
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt), contextlib.ExitStack() as stack:
        for name in names:
            server = stack.enter_context(SERVERS[name]())
            for variable, value in (server.env | {f"{name.upper()}_URL": server.url}).items():
                print(f"export {variable}={shlex.quote(value)}")
        print("# ready", flush=True)
        while True:
            signal.pause()


if __name__ == "__main__":
    main()
