"""The Hadoop Distributed File System, through hdfs-native, which needs no Java.

HDFS makes a file visible while it is written. So a file is written under a hidden name in its directory, and then
renamed.

The NameNode keeps assigning new blocks to a dead DataNode for ten minutes. The library replaces a DataNode that dies in
the middle of a block, but can neither exclude a node nor abandon a block. So a write that is assigned a dead node
starts over with fewer and larger blocks, because each block is another chance to get that node. If every attempt fails,
as with three replicas on three nodes, it writes fewer replicas and lets the NameNode add the others. Appending to the
complete blocks was rejected: the lease recovery before an append waits for the dead node, once for every block that was
assigned to it.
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
from hdfs_native.error import DataTransferError, FatalRPCError, GSSAPIError, NoSASLMechanism, RPCError, SASLError

from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.filesystem.permissions import openness
from mrcore.storage.stores.base import ObjectInfo, Store
from mrcore.storage.stores.request_threads import is_cancelled, start_thread
from mrcore.storage.stores.retries import RetryPolicy, TransientError, announce_retry
from mrcore.storage.stores.settings import read_timeout

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.base import StoreSettings

T = TypeVar("T")

PORT = 8020
DEFAULT_FS = "fs.defaultFS"
ATTEMPTS = "dfs.client.failover.max.attempts"
# Options passed to the client's constructor.
_ARGUMENTS = ("config_dir", "kerberos_principal", "kerberos_keytab", "kerberos_cache")
_PIECE_BYTES = 1 << 20
# The numbers of data packets and of listing entries that must arrive within one timeout.
_PACKETS = 32
_ENTRIES = 1000
_OUTPUT_SUBDIRECTORY_PATTERN = r"(?s)(?:.*/)?(?:_work|_work/[0-9a-f]{32}|[^/=]+=[^/]*)"
_DENIED = PermissionError, SASLError, GSSAPIError, NoSASLMechanism
# The library gives the class of the server's Java exception only in the text of its own error.
_REMOTE_ERROR_PATTERN = r"(?:fatal )?RPC error: [\w.$]*?(\w+) (.*)"
_TRANSIENT = ("SafeModeException", "StandbyException", "RetriableException")
# Prefixes of the translated error messages that may indicate a failed DataNode.
_PIPELINE_ERRORS = ("no answer", "HDFS client", "IOException", "NotReplicatedYetException")
_TRIES_MAX = 48
_TRIES_WITH_ALL_REPLICAS = 12
_TRIES_WITH_SOME_REPLICAS = 36  # up to this many tries, one replica is omitted; after that, all but one
_SILENT_TRY_COUNTS = 3  # a timed-out try counts as this many, because it is slow
# The initial timeout for DataNodes to accept a block. It grows after each timeout, as they may just be slow.
_PIPELINE_S = 1.0
_ABSENT = FileNotFoundError, NotADirectoryError

_library_pid = 0  # the process that has started the library's threads
_clients: weakref.WeakSet[Any] = weakref.WeakSet()


def _leak_clients_after_fork() -> None:
    """Keeps a forked process from ever freeing a client, which would wait for threads that only the parent has."""
    for client in _clients:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(client))


os.register_at_fork(after_in_child=_leak_clients_after_fork)


class _PipelineError(Exception):
    """The DataNodes failed to store a block, although the NameNode responds."""

    def __init__(self, failure: TransientError, status: Any, *, is_silence: bool) -> None:
        self.failure = failure
        self.status = status  # the status of the unfinished file
        self.is_silence = is_silence


class Hdfs(Store):
    """The store for ``hdfs://HOST[:PORT]``, ``hdfs://NAME_SERVICE``, and ``hdfs://`` (meaning ``fs.defaultFS``).

    Options with a dot in their names are Hadoop's settings, and override those of its files.
    """

    def __init__(self, root: str, settings: StoreSettings) -> None:
        global _library_pid
        if _library_pid not in (0, os.getpid()):  # every request would hang
            problem = f"cannot use {shown(root)} in a process that was forked after a request to HDFS"
            raise UsageError(f"{problem}: start the process with the method 'spawn' or 'forkserver'")
        _library_pid = os.getpid()
        options = dict(settings.options)
        self._timeout_s = read_timeout(options)
        self._retries = RetryPolicy(options)
        arguments = {name: options.pop(name) for name in _ARGUMENTS if name in options}
        if unknown := [name for name in options if "." not in name]:
            remedy = f"use a setting of Hadoop, read_timeout, retry_timeout, {', '.join(_ARGUMENTS)}"
            raise UsageError(f"unknown option for {shown(root)}: {shown(unknown[0])}: {remedy}")
        overrides = {
            name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in options.items()
        }
        config = _site_settings(arguments.get("config_dir")) | overrides
        self._default = {DEFAULT_FS: config.get(DEFAULT_FS, "")} if root == "hdfs://" else {}
        self.endpoint = _address(self._default.get(DEFAULT_FS, root), config)
        if ATTEMPTS not in config and re.search(r":\d+$", self.endpoint):  # there is no other NameNode to wait for
            overrides[ATTEMPTS] = "2"
        user = "HADOOP_USER_NAME" if "HADOOP_USER_NAME" in os.environ else "the login name"
        is_secure = config.get("hadoop.security.authentication", "").lower() == "kerberos"
        self.credentials = "Kerberos, or a delegation token" if is_secure else f"none: the user is {user}"
        self._client = self._call(lambda: hdfs_native.Client(self.endpoint, overrides, **arguments))
        _clients.add(self._client)

    def _call(self, work: Callable[..., T], *arguments: object, timeout_s: float = 0.0) -> T:
        """Returns ``work(*arguments)``, or raises TransientError after a timeout.

        The call runs in a thread that can be abandoned, because the library waits forever for an unresponsive NameNode.
        """
        results = list[T]()
        errors = list[BaseException]()

        def run() -> None:
            try:
                results.append(work(*arguments))
            except BaseException as error:  # a Rust panic is not an Exception
                errors.append(error)

        timeout_s = min(timeout_s or self._timeout_s, self._timeout_s)
        start_thread(run).join(timeout_s)
        if errors:
            raise self._translate_error(errors[0])
        if not results:
            remedy = "check the NameNode and the DataNodes, or raise the option read_timeout"
            raise TransientError(
                f"no answer from {self.endpoint} for {round(timeout_s, 3):g} s", remedy, is_unreachable=True
            )
        return results[0]

    def _iterate_with_timeout(self, items: Iterator[T], count: int) -> Iterator[T]:
        """Yields the items of a library iterator, applying the timeout to every ``count`` items."""
        while True:
            yield from (chunk := self._call(lambda: [*itertools.islice(items, count)]))
            if len(chunk) < count:
                return

    def _translate_error(self, error: BaseException) -> BaseException:
        """Converts a library error, which includes the server's stack trace, into a one-line error with a remedy."""
        first_line = str(error).partition("\n")[0]
        remote = re.match(_REMOTE_ERROR_PATTERN, first_line) if isinstance(error, RPCError | FatalRPCError) else None
        kind, message = remote.groups() if remote else ("", first_line)
        message = message[:300]
        if isinstance(error, MemoryError):
            return error
        if file_match := re.search(r"(/.*) \(is not a directory\)|is not a directory: (/.*)", message):
            return NotADirectoryError(f"{file_match[1] or file_match[2]} is a file, not a folder: choose another path")
        if isinstance(error, FileNotFoundError | FileExistsError):
            return type(error)(f"{message.rstrip('.')}: try again when nothing else writes there")
        if kind == "PathIsNotEmptyDirectoryException" or "must both be directories" in message:
            return IsADirectoryError("it is a folder: remove it, or choose another name")
        if kind == "InvalidPathException":
            return OSError("HDFS does not allow ':' in names: choose another name")
        if isinstance(error, _DENIED) or kind in ("AccessControlException", "SaslException"):
            return PermissionError(f"{message}: set HADOOP_USER_NAME to a user who has permission, or run kinit")
        if isinstance(error, OSError):
            remedy = "check the host, the port and the network"
            return TransientError(f"no answer from {self.endpoint}: {message}", remedy, is_unreachable=True)
        if isinstance(error, DataTransferError) and "All DataNodes failed" in message:
            return TransientError("no replica of a block can be read", "check the DataNodes")
        if kind in _TRANSIENT:
            return TransientError(f"{kind}: {message}", "wait until the NameNode is active, and has left safe mode")
        return OSError(f"{kind or 'HDFS client'}: {message}: check the cluster and its configuration")

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """Yields the files under ``prefix``: recursively if ``deep``, and otherwise with the subdirectories."""
        pending_dirs = [prefix]
        while pending_dirs:  # the library's own recursion stops at a directory that has just been removed
            folder = pending_dirs.pop()
            with contextlib.suppress(*_ABSENT):
                for status in self._iterate_with_timeout(
                    self._call(self._client.list_status, "/" + folder[:-1]), _ENTRIES
                ):
                    if status.isdir and deep:
                        pending_dirs.append(status.path[1:] + "/")
                    elif status.isdir:
                        yield ObjectInfo(status.path[1:] + "/")
                    elif status.path[1:].startswith(folder):  # listing a file returns the file itself
                        yield _info(status.path[1:], status)

    def head(self, key: str) -> ObjectInfo | None:
        """Returns a file's size and version, or None if it is missing or a directory."""
        try:
            status = self._call(self._client.get_file_info, f"/{key}")
        except _ABSENT:
            return None
        return None if status.isdir else _info(key, status)

    def read(self, key: str, version: str, start: int, stop: int) -> bytes:
        """Returns a byte range of a file. The version is checked after opening, which fixes the blocks to be read."""
        try:
            reader = self._call(self._client.read, f"/{key}")
        except _ABSENT:
            raise InputError("it was deleted") from None
        current = self.head(key) or ObjectInfo(key)
        if current.version != version or len(reader) < stop:
            # The modification time changes only on close, and a reader does not see the block being written.
            is_open = current.version.partition(",")[0] == version.partition(",")[0]
            raise InputError("it is open for writing" if is_open else "it was replaced")
        try:
            return b"".join(
                self._iterate_with_timeout(self._call(reader.read_range_stream, start, stop - start), _PACKETS)
            )
        except TransientError as error:
            raise self._data_node_error(error) from None

    def _data_node_error(self, error: OSError) -> TransientError:
        """Returns an error that names a DataNode as the cause. The library does not report which one failed."""
        cause = str(error).rpartition(": ")[0].replace(f" from {self.endpoint}", "")
        problem = f"a DataNode of {self.endpoint} has failed: {cause}"
        return TransientError(
            problem,
            "find the node by its last contact time in hdfs dfsadmin -report, or raise the option retry_timeout",
        )

    def put(self, key: str, file: BinaryIO) -> None:
        """Atomically creates or replaces a file with the bytes of ``file``."""
        self._write(key, file, overwrite=True)

    def put_new(self, key: str, data: bytes) -> bool:
        """Atomically creates a file unless it exists, and returns whether it did."""
        return self.put_new_file(key, io.BytesIO(data))

    def put_new_file(self, key: str, file: BinaryIO) -> bool:
        """Atomically creates a file with the bytes of ``file`` unless it exists, and returns whether it did."""
        with contextlib.suppress(FileExistsError):
            if self.head(key) is None:  # writing takes half a second
                self._write(key, file, overwrite=False)
                return True
        return False

    def copy(self, key: str, to: str) -> None:
        """Copies a file by streaming its bytes through this process."""
        self._write(to, self._call(self._client.read, f"/{key}"), overwrite=True)

    def _write(self, key: str, file: BinaryIO, *, overwrite: bool) -> None:
        """Uploads the rest of ``file``, retrying until none of its blocks is assigned to a dead DataNode.

        Retries use larger blocks, so that there are fewer assignments, and eventually fewer replicas.
        """
        start = file.tell()
        file.seek(0, os.SEEK_END)
        size = file.tell() - start
        options = hdfs_native.WriteOptions()
        replicas = 0  # the cluster's replication factor, known after the first failure
        pipeline_s = _PIPELINE_S
        began = time.monotonic()
        tries = 0  # counts only failures that larger blocks would not have avoided
        while True:
            file.seek(start)
            try:
                # Use the short timeout after a failure. Use it at once for a small file, which may be a lease about to
                # expire.
                limit_s = pipeline_s if replicas or size <= _PIECE_BYTES else self._timeout_s
                return self._write_once(key, file, options, replicas, limit_s, overwrite=overwrite)
            except _PipelineError as error:
                failure = error.failure
                status = error.status
                is_silence = error.is_silence
            replicas = replicas or status.replication or 1
            options.block_size = status.blocksize
            if status.blocksize <= status.length < size:  # larger blocks do not help if the first block failed
                options.block_size *= min(4, -(-size // status.blocksize))
            else:
                tries += _SILENT_TRY_COUNTS if is_silence else 1
            if is_silence:
                pipeline_s *= 1.32  # reaches a minute at the last try
            if tries >= _TRIES_MAX or is_cancelled():
                raise failure
            announce_retry(failure, time.monotonic() - began)
            if tries >= _TRIES_WITH_ALL_REPLICAS and replicas > 1:
                options.replication = replicas - 1 if tries < _TRIES_WITH_SOME_REPLICAS else 1

    def _write_once(
        self, key: str, file: BinaryIO, options: Any, replicas: int, pipeline_s: float, *, overwrite: bool
    ) -> None:
        """Writes a file under a hidden name and renames it to ``key``, or deletes it on an error.

        Args:
            replicas: the replication factor to restore, if ``options`` reduces it.
            pipeline_s: the timeout for the first write of each block.
        """
        folder, name = posixpath.split(f"/{key}")
        hidden = posixpath.join(folder, f".{name[:50]}.{os.urandom(8).hex()}.mrcore")  # a name has at most 255 bytes
        read = functools.partial(self._call, file.read) if isinstance(file, hdfs_native.FileReader) else file.read
        old = self._status(key) if overwrite else None
        if old is not None:
            options.permission = 0o600  # until it gets the permissions of the old file
        writer = self._call(self._client.create, hidden, options)
        try:
            offset = 0
            while piece := read(_PIECE_BYTES):
                begins_block = -offset % options.block_size < len(piece) if options.block_size else not offset
                self._send(
                    hidden, functools.partial(writer.write, piece), pipeline_s if begins_block else self._timeout_s
                )
                offset += len(piece)
            self._send(hidden, writer.close, self._timeout_s)
            if options.replication:
                self._call(self._client.set_replication, hidden, replicas)
            if old is not None:
                self._copy_permissions(old, hidden)
            self._call(self._client.rename, hidden, f"/{key}", overwrite)
        except BaseException:
            # Marks the writer as closed. Its finalizer would try to complete the deleted file, and print the error.
            io.RawIOBase.close(writer)
            with contextlib.suppress(OSError):
                self._call(self._client.delete, hidden)
            raise

    def _send(self, path: str, work: Callable[[], object], timeout_s: float) -> None:
        """Calls a method of a file's writer, and raises _PipelineError if it fails because of a DataNode."""
        began = time.monotonic()
        try:
            self._call(work, timeout_s=timeout_s)
        except OSError as error:
            if not str(error).startswith(_PIPELINE_ERRORS):
                raise
            is_silence = time.monotonic() - began >= min(timeout_s, _PIPELINE_S)
            status = self._call(self._client.get_file_info, path)  # this fails too if the NameNode is at fault
            failure = self._data_node_error(error)
            raise _PipelineError(failure, status, is_silence=is_silence) from None

    def _status(self, key: str) -> Any:
        """Returns the status of a file, or None if it does not exist."""
        with contextlib.suppress(*_ABSENT):
            return self._call(self._client.get_file_info, f"/{key}")
        return None

    def _inherit_permissions(self, replaced: Sequence[str], moves: Mapping[str, str]) -> None:
        old_files = {key: status for key in replaced if (status := self._status(key)) is not None}
        most_private = min(old_files.values(), key=lambda status: openness(status.permission), default=None)
        for key, staged in moves.items() if most_private is not None else ():
            self._copy_permissions(old_files.get(key, most_private), f"/{staged}")

    def _copy_permissions(self, old: Any, path: str) -> None:
        """Gives a file the mode and the ACL of the file with the status ``old``, and its owner and group if allowed."""
        entries = []
        with contextlib.suppress(OSError):  # the cluster may have ACLs switched off
            entries = self._call(self._client.get_acl_status, old.path).entries
            self._call(self._client.remove_acl, path)  # one that the file has inherited from its directory
        if entries:  # this must not fail quietly: without the ACL, its mask would become the group's permissions
            self._call(self._client.modify_acl_entries, path, entries)
        mode = old.permission & 0o777
        try:
            if self._call(self._client.get_file_info, path).group != old.group:  # a file gets its directory's group
                self._call(self._client.set_owner, path, None, old.group)
        except PermissionError:  # a different group must not get more access than other users had
            mode &= 0o707 | (mode & 0o007) << 3
        self._call(self._client.set_permission, path, mode)
        with contextlib.suppress(PermissionError):  # only the superuser may do this
            self._call(self._client.set_owner, path, old.owner, None)

    def move(self, key: str, to: str) -> None:
        """Renames a file. It also succeeds if an earlier try renamed it but its response was lost."""
        self._call(self._client.mkdirs, posixpath.dirname(f"/{to}"), 0o755, True)
        try:
            self._call(self._client.rename, f"/{key}", f"/{to}", True)
        except FileNotFoundError:
            if self.head(to) is None:
                raise

    def delete(self, keys: Sequence[str]) -> None:
        """Deletes files, and then the work and partition directories that this leaves empty."""
        for folder in sorted({posixpath.dirname(key) for key in keys if self._remove(key)}, reverse=True):
            with contextlib.suppress(PermissionError):
                while re.fullmatch(_OUTPUT_SUBDIRECTORY_PATTERN, folder) and self._remove(folder):
                    folder = posixpath.dirname(folder)

    def _remove(self, key: str) -> bool:
        """Deletes a file or an empty directory, and returns whether it did."""
        try:
            return bool(self._call(self._client.delete, f"/{key}"))
        except (*_ABSENT, IsADirectoryError):
            return False

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Returns the settings for workers, with this process's ``fs.defaultFS`` if the URL has no host."""
        shared = super().settings_for_workers(settings)
        return shared._replace(options={**shared.options, **self._default})


def _info(key: str, status: Any) -> ObjectInfo:
    return ObjectInfo(key, status.length, f"modified {status.modification_time}, {status.length} bytes")


def _address(url: str, config: dict[str, str]) -> str:
    """Resolves an HDFS root to the URL of a name service, or of a NameNode with its port."""
    if not (match := re.fullmatch(r"hdfs://([^/]+)/?", url)):
        remedy = "write hdfs://HOST:PORT/PATH, or set HADOOP_CONF_DIR to the folder with core-site.xml"
        raise UsageError(f"hdfs:/// names no NameNode, and {DEFAULT_FS} is {shown(url) or 'not set'}: {remedy}")
    if f"dfs.ha.namenodes.{match[1]}" in config:
        return f"hdfs://{match[1]}"
    host = config.get(f"dfs.namenode.rpc-address.{match[1]}", match[1])
    if not (parts := re.fullmatch(r"(\[[\w:.]+\]|[\w.-]+)(?::(\d{1,5}))?", host)):
        raise UsageError(f"invalid NameNode: {shown(url)}: write hdfs://HOST:PORT, and a user in HADOOP_USER_NAME")
    return f"hdfs://{parts[1]}:{parts[2] or PORT}"


def _site_settings(folder: str | None) -> dict[str, str]:
    """Returns the settings in Hadoop's configuration files, which the library reads too but does not expose."""
    home = os.environ.get("HADOOP_HOME")
    settings = dict[str, str]()
    folder = folder or os.environ.get("HADOOP_CONF_DIR") or (home and os.path.join(home, "etc", "hadoop"))
    for path in [os.path.join(folder, name) for name in ("core-site.xml", "hdfs-site.xml")] if folder else ():
        try:
            properties = ElementTree.parse(path).iter("property")
        except FileNotFoundError:
            continue
        except (OSError, ElementTree.ParseError) as error:
            raise UsageError(f"cannot read Hadoop's configuration: {shown(path)}: {error}: correct it") from None
        settings |= {
            element.findtext("name", "").strip(): element.findtext("value", "").strip() for element in properties
        }
    return settings
