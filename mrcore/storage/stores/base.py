"""The interface of stores, and the settings that a store is made with."""

from __future__ import annotations

import contextlib
import io
import os
import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import BinaryIO

    from typing_extensions import Buffer

    from mrcore.storage.stores.retries import RetryPolicy
    from mrcore.storage.stores.s3_copies import RangeCopier

UNVERSIONED = "?"
"""Begins the version of an object whose store reports none. The rest is random, so no two listings agree on it."""
MODIFIED = "modified "
"""Begins the version of an object without an ETag."""
PART_BYTES = 5 << 20  # S3 takes no smaller parts of an upload
PARTS_MAX = 9000  # and at most 10,000

# Options of plug-ins have any name, so everything that sounds like a credential counts as one, with these exceptions.
_CREDENTIAL = r"(?i)key|secret|token|pass|sas|auth|header|credential|proxy|cookie|connection|service_account|query"
_SETTING = (
    r"(?i).*(kms.key.(id|name)|bucket.key.enabled|authority_(host|id)|key\.provider\.(path|uri)|\.authentication"
    r"|\.failover\.proxy\.provider\..*|\.connection\.[\w.]+)"
)
# These belong to the credentials or the network of one machine, but tell nothing that opens a store.
_PUBLIC_CREDENTIAL = (
    r"(?i).*(access_key_id|_file|_filename|_path|keytab|_uri|credential_type|application_credentials|service_account"
    r"|look_for_keys|proxy_(url|excludes|ca_certificate))"
)
_STORAGE_HEADERS = ("x-amz-", "x-goog-", "x-ms-")  # which choose the encryption, the storage class and so on


class ObjectInfo(NamedTuple):
    """An object in a store.

    Attributes:
        key: its path below the root, without a slash at the beginning. That of a folder ends with a slash.
        size: in bytes.
        version: any text that changes whenever the bytes do, such as an ETag; the same in listings and in ``head``.
    """

    key: str
    size: int = 0
    version: str = ""


class StoreSettings(NamedTuple):
    """What :func:`mrcore.configure_store` has said about a prefix. The attributes are its arguments."""

    endpoint: str | None = None
    region: str | None = None
    profile: str | None = None
    anonymous: bool = False
    forward: bool = False
    only_writer: bool = False
    options: Mapping[str, Any] = MappingProxyType({})

    def __repr__(self) -> str:
        return f"StoreSettings(endpoint={self.endpoint!r}, region={self.region!r}, options={list(self.options)})"


def is_secret_option(name: str, value: object = "") -> bool:
    """Whether an option may be a secret, judging by its name. An address is one if it has a user or a query."""
    if not _is_credential(name):
        return False
    return re.fullmatch(_PUBLIC_CREDENTIAL, name) is None or re.search(r"[@?{]", str(value)) is not None


def _is_credential(name: str) -> bool:
    """Whether an option belongs to the credentials of one machine, which workers get only with ``forward``."""
    return re.search(_CREDENTIAL, name) is not None and re.fullmatch(_SETTING, name) is None


def part_bytes_for(size: int) -> int | None:
    """Returns the size of the parts in which an object is uploaded; None if it takes one request."""
    return None if size <= 2 * PART_BYTES else max(PART_BYTES, -(-size // PARTS_MAX))


class Store:
    r"""The base class of stores: a bucket, a container or a file system, whose objects have keys.

    A read-only store implements :meth:`list`, :meth:`head` and :meth:`read`; a writable one also :meth:`put`,
    :meth:`put_new`, :meth:`copy` and :meth:`delete`. Several threads call the methods at once. A method retries what is
    worth retrying, and then raises an ``OSError`` whose text has the reason and a remedy, and no secret; mrcore adds
    the URL. A ``ConnectionError`` means an outage, after which the job can be resumed. Register a subclass with
    :func:`mrcore.register_store`, and test it with :class:`mrcore.testing.StoreContract`.

    Attributes:
        copy_bytes_max: the largest object that :meth:`copy` takes; None: any. The driver downloads and uploads larger
            parts of a result, except in S3.
        can_list: if not, URLs name single objects, and are never patterns.
        credentials: where they come from, for ``mrcore doctor``.

    Example:
        This read-only store has its objects in a dict.

        >>> class Notes(mr.Store):
        ...     objects = {"a.txt": b"first\n", "b.txt": b"second\n"}
        ...
        ...     def list(self, prefix, deep):
        ...         return [info for key in self.objects if key.startswith(prefix) and (info := self.head(key))]
        ...
        ...     def head(self, key):
        ...         return mr.ObjectInfo(key, len(self.objects[key]), "1") if key in self.objects else None
        ...
        ...     def read(self, key, version, start, stop):
        ...         return self.objects[key][start:stop]
        ...
        >>> mr.register_store("notes", lambda root, settings: Notes())
        >>> mr.read_text("notes://mine/").collect()
        [b'first', b'second']
    """

    copy_bytes_max: int | None = None
    can_list = True
    credentials = ""
    _retries: RetryPolicy | None = None  # with which mrcore repeats the operations of its own stores
    _files_for_workers: Mapping[str, str] = MappingProxyType({})  # paths by name, which are sent as data files
    _range_copier: RangeCopier | None = None  # for objects that are too large for copy()

    def list(self, prefix: str, deep: bool) -> Iterable[ObjectInfo]:
        """Returns the objects in a folder, in any order; none if it does not exist.

        Args:
            prefix: the key of the folder with a slash at its end, or empty for the root.
            deep: include the objects in all subfolders. Otherwise the subfolders themselves are included.
        """
        raise NotImplementedError

    def head(self, key: str) -> ObjectInfo | None:
        """Returns an object's size and version; None if there is no such object, or only a folder."""
        raise NotImplementedError

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """Returns the bytes ``[start, stop)`` of a version of an object. The range is inside it, and not empty.

        Raises:
            InputError: the object has another version now, or is gone.
        """
        raise NotImplementedError

    def put(self, key: str, file: BinaryIO) -> None:
        """Creates or replaces an object with the bytes of a seekable file, whole or not at all, in bounded memory."""
        raise NotImplementedError

    def put_new(self, key: str, data: bytes) -> bool:
        """Creates an object unless it exists, atomically; returns whether it did. A lost answer may give False."""
        raise NotImplementedError

    def copy(self, key: str, to: str) -> None:
        """Creates or replaces the object ``to`` with the bytes of another one, whole or not at all."""
        raise NotImplementedError

    def delete(self, keys: Sequence[str]) -> None:
        """Deletes objects. Absent keys are no error."""
        raise NotImplementedError

    def read_into(self, key: str, version: str, start: int, buffer: memoryview) -> Buffer:
        """Optional: does what :meth:`read` does for ``len(buffer)`` bytes, and may return the buffer, filled."""
        return self.read(key, version, start, start + len(buffer))

    def check_put(self, key: str) -> None:
        """Optional: raises what :meth:`put` would for lack of rights, but leaves the object as it is."""
        probe = f"{key[: key.rfind('/') + 1]}.probe.{os.urandom(8).hex()}.mrcore"  # readers skip hidden names
        self.put(probe, io.BytesIO())
        with contextlib.suppress(PermissionError):  # the result itself needs no right to delete
            self.delete([probe])

    def move(self, key: str, to: str) -> None:
        """Optional: does what :meth:`copy` does, and may remove the source. Override it if the store can rename."""
        self.copy(key, to)

    def list_matches(self, prefix: str, stem: str) -> Iterable[ObjectInfo]:
        """Optional: lists a folder as :meth:`list` does, deep or not, but may omit names that lack a beginning."""
        return self.list(prefix, False)

    def _forget_credentials(self) -> None:
        """Is called when access was refused, before the store is made again."""

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Optional: returns the settings with which other machines reach this store. Only ``forward`` adds secrets."""
        if settings.forward:
            return settings._replace(profile=None, options=dict(settings.options))
        options = {
            name: value
            for name, value in settings.options.items()
            if not (_is_credential(name) or isinstance(value, dict | list))
        }
        headers = settings.options.get("default_headers")
        if isinstance(headers, dict):
            storage_headers = [name for name in headers if name.lower().startswith(_STORAGE_HEADERS)]
            if any(re.search("(?i)(customer|encryption)-key$", name) for name in storage_headers):
                raise UsageError("workers need the encryption key in default_headers: add forward (forward=True)")
            if public := {name: headers[name] for name in storage_headers if not _is_credential(name)}:
                options["default_headers"] = public
        return settings._replace(profile=None, options=options)
