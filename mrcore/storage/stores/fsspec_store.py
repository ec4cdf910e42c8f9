"""All other schemes, through fsspec and its plug-ins: read-only, because they have no reliable create-only write."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
from typing import Any, TypeVar

from mrcore.base.shell import quote
from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.stores.base import UNVERSIONED, ObjectInfo, Store
from mrcore.storage.stores.retries import OPTIONS as RETRY_OPTIONS
from mrcore.storage.stores.retries import RetryPolicy, TransientError
from mrcore.storage.stores.settings import read_timeout

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from mrcore.storage.stores.base import StoreSettings

T = TypeVar("T")

_VERSION_FIELDS = (
    "ETag", "etag", "sha", "xet_hash", "content_hash", "md5Checksum", "mtime", "modify", "modified",
    "modificationTime", "last_modified", "LastModified", "timeModified",
)  # fmt: skip
"""fsspec has no standard name for a version. The first of these that a file system reports is used."""
_KNOWN_HOSTS = "~/.ssh/known_hosts", "/etc/ssh/ssh_known_hosts"


class FsspecStore(Store):
    """A read-only store on an fsspec file system. Requests are serialized unless the file system is asynchronous.

    The store's options are passed to the file system.
    """

    credentials = "the options, fsspec's configuration, or the plug-in's own sources"

    def __init__(self, root: str, settings: StoreSettings, kind: Any) -> None:
        self.root = root
        self.options = dict(settings.options)
        self._is_async = kind.async_impl
        # A plug-in may have an option max_retries of its own.
        names = ("retry_timeout",) if type(self) is FsspecStore else RETRY_OPTIONS
        self._retries = RetryPolicy({name: self.options.pop(name) for name in names if name in self.options})
        self._lock = contextlib.nullcontext() if self._is_async else threading.Lock()
        self._system: Any = None
        self._root_path = ""  # the path of the root

    def connect(self, **more: Any) -> Any:
        """Returns a new fsspec file system, created with the store's options and any extra keyword arguments."""
        import fsspec.core

        options = ({"use_listings_cache": False} if self._is_async else {}) | self.options | more
        try:
            system, path = fsspec.core.url_to_fs(f"{self.root}/x", **options, skip_instance_cache=True)
        except (TypeError, ValueError) as error:
            remedy = "check the options and the URL, or upgrade fsspec"
            raise UsageError(f"invalid options for {shown(self.root)}: {error}: {remedy}") from None
        self._root_path = path.removesuffix("x")
        return system

    def ask(self, work: Callable[[Any], T]) -> T:
        """Returns ``work(file_system)``, bypassing cached listings. After a failure, reconnects and retries once."""
        with self._lock:
            if (system := self._system) is not None:
                try:
                    if not self._is_async:
                        system.invalidate_cache()
                        system.dircache.clear()  # fsspec's default invalidate_cache() does not clear this
                    return work(system)
                except FileNotFoundError, NotADirectoryError, PermissionError:
                    raise
                except Exception:
                    self._system = None
            try:
                system = self.connect()
                self._system = system
                return work(system)
            except (ConnectionError, TimeoutError, EOFError) as error:
                cause = getattr(error, "strerror", None) or str(error) or "timed out"
                remedy = "check the address and the network"
                raise TransientError(f"no answer from {self.root}: {cause}", remedy, is_unreachable=True) from None

    def details(self, key: str) -> Mapping[str, Any] | None:
        """Returns fsspec's ``info`` for a file or directory, or None if it does not exist."""
        try:
            return self.ask(lambda system: system.info(self._root_path + key))  # type: ignore[no-any-return]
        except FileNotFoundError, NotADirectoryError:
            return None

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """Yields the objects under ``prefix``. fsspec's ``find`` is avoided because it skips unreadable directories."""
        if prefix and (self.details(prefix[:-1]) or {}).get("type") != "directory":
            return
        pending_dirs = [prefix]
        while pending_dirs:
            folder = pending_dirs.pop()
            for entry in self.ask(lambda system, folder=folder: system.ls(self._root_path + folder, detail=True)):  # type: ignore[misc]
                if entry["name"].strip("/") == (self._root_path + folder).strip("/"):  # the directory's own marker
                    continue
                key = folder + entry["name"].rstrip("/").rpartition("/")[2]
                if entry["type"] == "directory" and deep:
                    pending_dirs.append(f"{key}/")
                elif entry["type"] == "directory":
                    yield ObjectInfo(f"{key}/")
                elif info := _info(key, entry) or self.head(key):  # as locally, only links to files are followed
                    yield info

    def head(self, key: str) -> ObjectInfo | None:
        """Returns a file's size and version, or None if it is missing or not a file."""
        return None if (details := self.details(key)) is None else _info(key, details)

    def read(self, key: str, version: str, start: int, stop: int) -> bytes:
        """Returns a byte range of a file. fsspec has no conditional reads, so the version is checked afterwards."""
        try:
            data = self.ask(lambda system: self.fetch(system, self._root_path + key, start, stop))
        except TransientError:
            raise
        except Exception:
            self._check_version(key, version)
            raise
        self._check_version(key, version)
        return data

    def fetch(self, system: Any, path: str, start: int, stop: int) -> bytes:
        """Returns a range of a file."""
        return system.cat_file(path, start=start, end=stop)  # type: ignore[no-any-return]

    def _check_version(self, key: str, version: str) -> None:
        """Raises InputError if a file was deleted or no longer has this version."""
        if (current := self.head(key)) is None:
            raise InputError("it was deleted")
        if current.version != ("" if version.startswith(UNVERSIONED) else version):
            raise InputError("it was replaced")


def _info(key: str, details: Mapping[str, Any]) -> ObjectInfo | None:
    """Converts fsspec's details of an entry to an ObjectInfo, or returns None if the entry is not a file."""
    if details["type"] != "file":
        return None
    if details.get("size") is None:
        raise OSError("the file system does not report the size: download the file first")
    version_tag = next((str(details[name]).strip('"') for name in _VERSION_FIELDS if details.get(name)), "")
    return ObjectInfo(key, int(details["size"]), version_tag and f"{version_tag}, {details['size']} bytes")


class Sftp(FsspecStore):
    """The store for ``sftp://[USER@]HOST[:PORT]``. It verifies ``known_hosts`` itself, with revoked keys."""

    credentials = "the options, the SSH agent, or the keys in ~/.ssh"

    def __init__(self, root: str, settings: StoreSettings, kind: Any) -> None:
        import logging

        super().__init__(root, settings, kind)
        if not hasattr(sys.modules[kind.__module__], "HOST_KEY_POLICIES"):
            from mrcore.base.extras import install_command

            remedy = install_command("--upgrade", "fsspec")
            raise UsageError(f"the installed fsspec cannot check the host key of {shown(root)}: {remedy}")
        self._timeout_s = read_timeout(self.options)
        self._known_hosts_files = (
            [str(self.options.pop("known_hosts"))] if "known_hosts" in self.options else _KNOWN_HOSTS
        )
        # Otherwise paramiko also prints the errors that it raises.
        if not (log := logging.getLogger("paramiko")).handlers:
            log.addHandler(logging.NullHandler())

    def connect(self, **more: Any) -> Any:
        """Returns a new SFTP file system with timeouts.

        The host key is verified unless the user chose a laxer policy.
        """
        import fsspec.config
        import paramiko

        configured = fsspec.config.conf.get("sftp", {}) | fsspec.config.conf.get("ssh", {}) | self.options
        more = {
            name: configured.get(name, self._timeout_s) for name in ("timeout", "banner_timeout", "channel_timeout")
        }
        if configured.get("host_key_policy", "reject") == "reject":
            check = {"missing_host_key": lambda _, client, host, key: self._check_host(host, key)}
            more["host_key_policy"] = type("KnownHosts", (paramiko.MissingHostKeyPolicy,), check)
            # Otherwise fsspec reads the user's file itself, and accepts a listed key without asking the policy.
            more["known_hosts"] = os.devnull
        try:
            system = super().connect(**more)
        except paramiko.SSHException as error:
            if "uthentication" not in str(error):
                raise ConnectionError(str(error)) from None
            remedy = "write sftp://USER@HOST, and give a key to the SSH agent, or a password to mr.configure_store()"
            raise PermissionError(f"the login was refused: {remedy}") from None
        except OSError as error:
            raise ConnectionError(error.strerror or str(error)) from None
        system.ftp.get_channel().settimeout(self._timeout_s)
        return system

    def _check_host(self, host: str, key: Any) -> None:
        """Raises UsageError unless ``known_hosts`` lists this key for the host, and has not revoked it.

        The files are parsed here, because paramiko's parser fails on lines with a marker such as ``@revoked``.
        """
        import paramiko

        names = []
        for path in map(os.path.expanduser, self._known_hosts_files):
            with contextlib.suppress(OSError), open(path, errors="replace") as file:
                names += [name for row in map(str.split, file) if key.get_base64() in row for name in row[0].split(",")]
        hashed = [paramiko.HostKeys.hash_host(host, name) if name.startswith("|1|") else host for name in names]
        if "@revoked" in names or not any(map(str.__eq__, names, hashed)):
            name, _, port = host[1:].partition("]:") if host.startswith("[") else (host, "", "22")
            problem = f"the host key of {shown(self.root)} is unknown, changed or revoked: {key.fingerprint}"
            known_hosts = os.path.expanduser(self._known_hosts_files[0])
            command = f"ssh-keyscan -p {quote(port)} {quote(name)} >> {quote(known_hosts)}"
            raise UsageError(f"{problem}: if you trust this key, run: {command}")

    def fetch(self, system: Any, path: str, start: int, stop: int) -> bytes:
        """Returns a range of a file, using pipelined requests. ``cat_file`` would wait for each 32 KiB."""
        with system.open(path, "rb") as file:
            return b"".join(file.readv([(start, stop - start)]))
