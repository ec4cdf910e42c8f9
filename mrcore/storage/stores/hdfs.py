"""The Hadoop Distributed File System, through hdfs-native, which needs no Java.

HDFS shows a file while it is written. So a file is written under a hidden name beside its place, and then renamed.

The NameNode offers a dead DataNode for new blocks for ten minutes. The library replaces one that dies within a block,
but can neither exclude one nor abandon a block. So a write that meets one begins anew, with fewer and larger blocks,
each of which is one more draw of nodes. If all draws fail, as with three replicas on three nodes, it writes fewer
replicas, and has the NameNode add the others. Appending to the complete blocks was rejected: the lease recovery before
it waits for the dead node, once for every block that has drawn it.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import io
import itertools
import os
import posixpath
import re
import time
import weakref
from typing import Any, TypeVar
from xml.etree import ElementTree

import hdfs_native

from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.stores.base import ObjectInfo, Store
from mrcore.storage.stores.request_threads import is_cancelled, start_thread
from mrcore.storage.stores.retries import RetryPolicy, TransientError, announce_retry
from mrcore.storage.stores.settings import read_timeout

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.base import StoreSettings

T = TypeVar("T")

PORT = 8020
DEFAULT_FS = "fs.defaultFS"
ATTEMPTS = "dfs.client.failover.max.attempts"
_ARGUMENTS = ("config_dir", "kerberos_principal", "kerberos_keytab", "kerberos_cache")  # of the client
_PIECE_BYTES = 1 << 20
# that have to arrive within the timeout
_PACKETS = 32
_ENTRIES = 1000
_MADE_FOR_OUTPUT = r"(?s)(?:.*/)?(?:_work|_work/[0-9a-f]{32}|[^/=]+=[^/]*)"
_TRANSIENT = ("SafeModeException", "StandbyException", "RetriableException")
_PIPELINE_ERRORS = ("no answer", "HDFS client", "IOException", "NotReplicatedYetException")  # as _explained begins
_TRIES_MAX = 48
_TRIES_WITH_ALL_REPLICAS = 12
_TRIES_WITH_SOME_REPLICAS = 36  # up to here one replica is left out, and later all but one
_SILENT_TRY_COUNTS = 3  # a try that has timed out counts as so many, because it is slow
_PIPELINE_S = 1.0  # for DataNodes to accept a block; it grows with each timeout, since they may just be slow
_ABSENT = FileNotFoundError, NotADirectoryError

_requests_in = 0  # the process that has started the library's threads
_clients: weakref.WeakSet[Any] = weakref.WeakSet()


def _keep_clients() -> None:
    """Keeps a forked process from ever freeing a client, which would wait for threads that only the parent has."""
    for client in _clients:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(client))


os.register_at_fork(after_in_child=_keep_clients)


class _PipelineError(Exception):
    """The DataNodes of a block have not taken it, although the NameNode answers."""

    def __init__(self, failure: TransientError, status: Any, *, is_silence: bool) -> None:
        self.failure = failure
        self.status = status  # of the unfinished file
        self.is_silence = is_silence


class Hdfs(Store):
    """``hdfs://HOST[:PORT]``, ``hdfs://NAME_SERVICE``, and ``hdfs://`` for ``fs.defaultFS``.

    Options with a dot in their names are Hadoop's settings, and override those of its files.
    """

    def __init__(self, root: str, settings: StoreSettings) -> None:
        global _requests_in
        if _requests_in not in (0, os.getpid()):  # every request would hang
            what = f"cannot use {shown(root)} in a process that was forked after a request to HDFS"
            raise UsageError(f"{what}: start it with the method 'spawn' or 'forkserver'")
        _requests_in = os.getpid()
        options = dict(settings.options)
        self._seconds = read_timeout(options)
        self._retries = RetryPolicy(options)
        arguments = {name: options.pop(name) for name in _ARGUMENTS if name in options}
        if unknown := [name for name in options if "." not in name]:
            how = f"use a setting of Hadoop, read_timeout, retry_timeout, {', '.join(_ARGUMENTS)}"
            raise UsageError(f"unknown option for {shown(root)}: {shown(unknown[0])}: {how}")
        given = {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in options.items()}
        config = _site_settings(arguments.get("config_dir")) | given
        self._default = {DEFAULT_FS: config.get(DEFAULT_FS, "")} if root == "hdfs://" else {}
        self.endpoint = _address(self._default.get(DEFAULT_FS, root), config)
        if ATTEMPTS not in config and re.search(r":\d+$", self.endpoint):  # there is no other NameNode to wait for
            given[ATTEMPTS] = "2"
        user = "HADOOP_USER_NAME" if "HADOOP_USER_NAME" in os.environ else "the login name"
        is_secure = config.get("hadoop.security.authentication", "").lower() == "kerberos"
        self.credentials = "Kerberos, or a delegation token" if is_secure else f"none: the user is {user}"
        self._client = self._call(lambda: hdfs_native.Client(self.endpoint, given, **arguments))
        _clients.add(self._client)

    def _call(self, work: Callable[..., T], *arguments: object, timeout_s: float = 0.0) -> T:
        """Calls the library in a thread that can be abandoned, because it waits forever for a silent NameNode."""
        results = list[T]()
        errors = list[BaseException]()

        def run() -> None:
            try:
                results.append(work(*arguments))
            except BaseException as error:  # a panic of Rust is no Exception
                errors.append(error)

        timeout_s = min(timeout_s or self._seconds, self._seconds)
        start_thread(run).join(timeout_s)
        if errors:
            raise self._explained(errors[0])
        if not results:
            how = "check the NameNode and the DataNodes, or raise the option read_timeout"
            raise TransientError(
                f"no answer from {self.endpoint} for {round(timeout_s, 3):g} s", how, is_unreachable=True
            )
        return results[0]

    def _each(self, items: Iterator[T], count: int) -> Iterator[T]:
        """Yields the items of one of the library's iterators, with a timeout for each so many."""
        while True:
            yield from (some := self._call(lambda: [*itertools.islice(items, count)]))
            if len(some) < count:
                return

    def _explained(self, error: BaseException) -> BaseException:
        """Returns an error of one line. The library's texts have the server's stack trace."""
        text = re.split(r"\n|\\n", str(error))[0].replace('\\"', '"')
        kind, said = found.groups() if (found := re.match(r'\w*RPCError\("[\w.$]*?(\w+)", "(.*)', text)) else ("", text)
        said = said.removesuffix('")')[:300]
        if isinstance(error, MemoryError):
            return error
        if file := re.search(r"(/.*) \(is not a directory\)|is not a directory: (/.*)", said):
            return NotADirectoryError(f"{file[1] or file[2]} is a file, not a folder: choose another path")
        if isinstance(error, FileNotFoundError | FileExistsError):
            return type(error)(f"{said.rstrip('.')}: try again when nothing else writes there")
        if kind == "PathIsNotEmptyDirectoryException" or "must both be directories" in said:
            return IsADirectoryError("it is a folder: remove it, or choose another name")
        if kind == "InvalidPathException":
            return OSError("HDFS allows no : in names: choose another name")
        if kind == "AccessControlException" or re.search("SASL|GSSAPI", said):
            return PermissionError(f"{said}: set HADOOP_USER_NAME to a user who has the right, or run kinit")
        if not kind and isinstance(error, OSError):
            how = "check the host, the port and the network"
            return TransientError(f"no answer from {self.endpoint}: {said}", how, is_unreachable=True)
        if "All DataNodes failed" in said:
            return TransientError("no replica of a block can be read", "check the DataNodes")
        if kind in _TRANSIENT:
            return TransientError(f"{kind}: {said}", "wait until the NameNode is active, and has left safe mode")
        return OSError(f"{kind or 'HDFS client'}: {said}: check the cluster and its configuration")

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """See :meth:`mrcore.Store.list`."""
        waiting = [prefix]
        while waiting:  # the library's own recursion ends at a folder that has just been removed
            folder = waiting.pop()
            with contextlib.suppress(*_ABSENT):
                for status in self._each(self._call(self._client.list_status, "/" + folder[:-1]), _ENTRIES):
                    if status.isdir and deep:
                        waiting.append(status.path[1:] + "/")
                    elif status.isdir:
                        yield ObjectInfo(status.path[1:] + "/")
                    elif status.path[1:].startswith(folder):  # a file lists itself
                        yield _info(status.path[1:], status)

    def head(self, key: str) -> ObjectInfo | None:
        """See :meth:`mrcore.Store.head`."""
        try:
            status = self._call(self._client.get_file_info, f"/{key}")
        except _ABSENT:
            return None
        return None if status.isdir else _info(key, status)

    def read(self, key: str, version: str, start: int, stop: int) -> bytes:
        """See :meth:`mrcore.Store.read`. A reader has the blocks of the file that it opened, so the check follows."""
        try:
            reader = self._call(self._client.read, f"/{key}")
        except _ABSENT:
            raise InputError("it was deleted") from None
        current = self.head(key) or ObjectInfo(key)
        if current.version != version or len(reader) < stop:
            # The time of a file changes when it is closed, and a reader lacks the block that is being written.
            is_open = current.version.partition(",")[0] == version.partition(",")[0]
            raise InputError("it is open for writing" if is_open else "it was replaced")
        try:
            return b"".join(self._each(self._call(reader.read_range_stream, start, stop - start), _PACKETS))
        except TransientError as error:
            raise self._data_node_error(error) from None

    def _data_node_error(self, error: OSError) -> TransientError:
        """Returns an error that blames a DataNode instead of the NameNode. The library does not say which one."""
        cause = str(error).rpartition(": ")[0].replace(f" from {self.endpoint}", "")
        what = f"a DataNode of {self.endpoint} has failed: {cause}"
        return TransientError(
            what, "find it by its last contact in hdfs dfsadmin -report, or raise the option retry_timeout"
        )

    def put(self, key: str, file: BinaryIO) -> None:
        """See :meth:`mrcore.Store.put`."""
        self._write(key, file, overwrite=True)

    def put_new(self, key: str, data: bytes) -> bool:
        """See :meth:`mrcore.Store.put_new`."""
        with contextlib.suppress(FileExistsError):
            if self.head(key) is None:  # writing takes half a second
                self._write(key, io.BytesIO(data), overwrite=False)
                return True
        return False

    def copy(self, key: str, to: str) -> None:
        """See :meth:`mrcore.Store.copy`. The bytes pass this process."""
        self._write(to, self._call(self._client.read, f"/{key}"), overwrite=True)

    def _write(self, key: str, file: BinaryIO, *, overwrite: bool) -> None:
        """Writes the rest of a file, and tries again until its blocks avoid dead DataNodes; see the module."""
        start = file.tell()
        file.seek(0, os.SEEK_END)
        size = file.tell() - start
        options = hdfs_native.WriteOptions()
        replicas = 0  # that the cluster gives a file; known after a failure
        pipeline_s = _PIPELINE_S
        began = time.monotonic()
        tries = 0  # that larger blocks would not have saved
        while True:
            file.seek(start)
            try:
                # A large file is given up early only after a failure. A small one may be a lease, which expires.
                limit_s = pipeline_s if replicas or size <= _PIECE_BYTES else self._seconds
                return self._write_once(key, file, options, replicas, limit_s, overwrite=overwrite)
            except _PipelineError as error:
                failure = error.failure
                status = error.status
                is_silence = error.is_silence
            replicas = replicas or status.replication or 1
            options.block_size = status.blocksize
            if status.blocksize <= status.length < size:  # a failure of the first block would meet a larger one too
                options.block_size *= min(4, -(-size // status.blocksize))
            else:
                tries += _SILENT_TRY_COUNTS if is_silence else 1
            if is_silence:
                pipeline_s *= 1.32  # a minute at the last try
            if tries >= _TRIES_MAX or is_cancelled():
                raise failure
            announce_retry(failure, time.monotonic() - began)
            if tries >= _TRIES_WITH_ALL_REPLICAS and replicas > 1:
                options.replication = replicas - 1 if tries < _TRIES_WITH_SOME_REPLICAS else 1

    def _write_once(
        self, key: str, file: BinaryIO, options: Any, replicas: int, pipeline_s: float, *, overwrite: bool
    ) -> None:
        folder, name = posixpath.split(f"/{key}")
        hidden = posixpath.join(folder, f".{name[:50]}.{os.urandom(8).hex()}.mrcore")  # a name has at most 255 bytes
        read = functools.partial(self._call, file.read) if isinstance(file, hdfs_native.FileReader) else file.read
        writer = self._call(self._client.create, hidden, options)
        try:
            offset = 0
            while piece := read(_PIECE_BYTES):
                begins_block = -offset % options.block_size < len(piece) if options.block_size else not offset
                self._send(
                    hidden, functools.partial(writer.write, piece), pipeline_s if begins_block else self._seconds
                )
                offset += len(piece)
            self._send(hidden, writer.close, self._seconds)
            if options.replication:
                self._call(self._client.set_replication, hidden, replicas)
            self._call(self._client.rename, hidden, f"/{key}", overwrite)
        except BaseException:
            with contextlib.suppress(OSError):
                self._call(self._client.delete, hidden)
            raise

    def _send(self, path: str, work: Callable[[], object], timeout_s: float) -> None:
        """Calls a method of a file's writer, and tells the failures of DataNodes from others."""
        began = time.monotonic()
        try:
            self._call(work, timeout_s=timeout_s)
        except OSError as error:
            if not str(error).startswith(_PIPELINE_ERRORS):
                raise
            is_silence = time.monotonic() - began >= min(timeout_s, _PIPELINE_S)
            status = self._call(self._client.get_file_info, path)  # which fails too if the NameNode is at fault
            failure = self._data_node_error(error)
            raise _PipelineError(failure, status, is_silence=is_silence) from None

    def move(self, key: str, to: str) -> None:
        """Renames the file, unless an earlier try has, whose answer was lost."""
        self._call(self._client.mkdirs, posixpath.dirname(f"/{to}"), 0o755, True)
        try:
            self._call(self._client.rename, f"/{key}", f"/{to}", True)
        except FileNotFoundError:
            if self.head(to) is None:
                raise

    def delete(self, keys: Sequence[str]) -> None:
        """See :meth:`mrcore.Store.delete`. Folders of work and of partitions go with their last file."""
        for folder in sorted({posixpath.dirname(key) for key in keys if self._remove(key)}, reverse=True):
            with contextlib.suppress(PermissionError):
                while re.fullmatch(_MADE_FOR_OUTPUT, folder) and self._remove(folder):
                    folder = posixpath.dirname(folder)

    def _remove(self, key: str) -> bool:
        """Deletes a file or an empty folder; returns whether there was one."""
        try:
            return bool(self._call(self._client.delete, f"/{key}"))
        except (*_ABSENT, IsADirectoryError):
            return False

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Adds the default file system of this process, if the URL names no other."""
        shared = super().settings_for_workers(settings)
        return shared._replace(options={**shared.options, **self._default})


def _info(key: str, status: Any) -> ObjectInfo:
    return ObjectInfo(key, status.length, f"modified {status.modification_time}, {status.length} bytes")


def _address(url: str, config: dict[str, str]) -> str:
    """Returns the URL of a name service, or that of a NameNode with its port."""
    if not (found := re.fullmatch(r"hdfs://([^/]+)/?", url)):
        how = "write hdfs://HOST:PORT/PATH, or set HADOOP_CONF_DIR to the folder with core-site.xml"
        raise UsageError(f"hdfs:/// names no NameNode, and {DEFAULT_FS} is {shown(url) or 'not set'}: {how}")
    if f"dfs.ha.namenodes.{found[1]}" in config:
        return f"hdfs://{found[1]}"
    host = config.get(f"dfs.namenode.rpc-address.{found[1]}", found[1])
    if not (parts := re.fullmatch(r"(\[[\w:.]+\]|[\w.-]+)(?::(\d{1,5}))?", host)):
        raise UsageError(f"invalid NameNode: {shown(url)}: write hdfs://HOST:PORT, and a user in HADOOP_USER_NAME")
    return f"hdfs://{parts[1]}:{parts[2] or PORT}"


def _site_settings(folder: str | None) -> dict[str, str]:
    """Returns the settings in Hadoop's files. The library reads them too, but does not show them."""
    home = os.environ.get("HADOOP_HOME")
    found = dict[str, str]()
    folder = folder or os.environ.get("HADOOP_CONF_DIR") or (home and os.path.join(home, "etc", "hadoop"))
    for path in [os.path.join(folder, name) for name in ("core-site.xml", "hdfs-site.xml")] if folder else ():
        try:
            properties = ElementTree.parse(path).iter("property")
        except FileNotFoundError:
            continue
        except (OSError, ElementTree.ParseError) as error:
            raise UsageError(f"cannot read Hadoop's configuration: {shown(path)}: {error}: correct it") from None
        found |= {one.findtext("name", "").strip(): one.findtext("value", "").strip() for one in properties}
    return found
