"""The interface of stores, and the settings with which a store is created."""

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
    from collections.abc import Buffer, Iterable, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.retries import RetryPolicy
    from mrcore.storage.stores.s3_copies import RangeCopier

UNVERSIONED = "?"
"""The version prefix of an object whose store reports no version. The rest is random, so no two listings agree."""
MODIFIED = "modified "
"""The version prefix of an object without an ETag."""
PART_BYTES = 5 << 20  # S3's minimum part size in a multipart upload
PARTS_MAX = 9000  # S3 allows at most 10,000 parts

# Plug-ins can have any option names, so every name that resembles a credential counts as one, unless it matches
# _SETTING.
_CREDENTIAL = r"(?i)key|secret|token|pass|sas|auth|header|credential|proxy|cookie|connection|service_account|query"
_SETTING = (
    r"(?i).*(kms.key.(id|name)|bucket.key.enabled|authority_(host|id)|key\.provider\.(path|uri)|\.authentication"
    r"|\.failover\.proxy\.provider\..*|\.connection\.[\w.]+)"
)
# These options are specific to one machine's credentials or network, but are not secret.
_PUBLIC_CREDENTIAL = (
    r"(?i).*(access_key_id|_file|_filename|_path|keytab|_uri|credential_type|application_credentials|service_account"
    r"|look_for_keys|proxy_(url|excludes|ca_certificate))"
)
_STORAGE_HEADERS = ("x-amz-", "x-goog-", "x-ms-")  # these select the encryption, the storage class and so on


class ObjectInfo(NamedTuple):
    """An object in a store.

    Attributes:
        key: its path below the root, without a leading slash. The key of a directory ends with a slash.
        size: its size in bytes.
        version: any text that changes whenever the bytes do, such as an ETag. ``list()`` and ``head()`` must report the
            same version.
    """

    key: str
    size: int = 0
    version: str = ""


class StoreSettings(NamedTuple):
    """The settings for a URL prefix. The attributes are the arguments of :func:`mrcore.configure_store`."""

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
    """Returns whether an option probably holds a secret, judging by its name.

    An option for a path or an address counts only if its value has a login, a query or inline JSON.
    """
    if not _is_credential(name):
        return False
    return re.fullmatch(_PUBLIC_CREDENTIAL, name) is None or re.search(r"[@?{]", str(value)) is not None


def _is_credential(name: str) -> bool:
    """Whether an option belongs to the credentials of one machine, which workers get only with ``forward``."""
    return re.search(_CREDENTIAL, name) is not None and re.fullmatch(_SETTING, name) is None


def part_bytes_for(size: int) -> int | None:
    """Returns the size of the parts in which an object is uploaded; None if it takes one request."""
    return None if size <= 2 * PART_BYTES else max(PART_BYTES, -(-size // PARTS_MAX))


def hidden_key_beside(key: str, purpose: str) -> str:
    """Returns a new key for a temporary object in the directory of ``key``. Readers skip such names."""
    return f"{key[: key.rfind('/') + 1]}.{purpose}.{os.urandom(8).hex()}.mrcore"


class Store:
    r"""The base class of stores: a bucket, a container or a file system, whose objects have keys.

    A read-only store implements :meth:`list`, :meth:`head` and :meth:`read`; a writable one also implements
    :meth:`put`, :meth:`put_new`, :meth:`copy` and :meth:`delete`. Several threads call the methods at once.

    Each method should retry temporary failures itself, and then raise an ``OSError``. The message should give the
    reason and a remedy, and contain no secrets; mrcore adds the URL. A ``ConnectionError`` means an outage, after which
    the job can be resumed.

    Register a subclass with :func:`mrcore.register_store`, and test it with :class:`mrcore.testing.StoreContract`.

    Attributes:
        copy_bytes_max: the size of the largest object that :meth:`copy` accepts, or None for no limit. mrcore copies
            larger output files by downloading and uploading them again, except in S3.
        can_list: whether the store can list objects. If not, URLs name single objects and are never patterns.
        credentials: a description of the source of the credentials, for ``mrcore doctor``.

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
    _denies_absent_keys = False  # whether head() of an absent key is denied without the permission to list
    _retries: RetryPolicy | None = None  # the retry policy of a built-in store
    _files_for_workers: Mapping[str, str] = MappingProxyType({})  # paths by name, which are sent as data files
    _range_copier: RangeCopier | None = None  # for objects that are too large for copy()

    def list(self, prefix: str, deep: bool) -> Iterable[ObjectInfo]:
        """Returns the objects in a directory, in any order. A missing directory has none.

        Args:
            prefix: the key of the directory with a trailing slash, or empty for the root.
            deep: whether to list recursively. Otherwise the subdirectories themselves are included.
        """
        raise NotImplementedError

    def head(self, key: str) -> ObjectInfo | None:
        """Returns an object's size and version, or None if the key does not exist or is a directory."""
        raise NotImplementedError

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """Returns the bytes ``[start, stop)`` of a version of an object. The range is inside it, and not empty.

        Raises:
            InputError: the object has another version now, or is gone.
        """
        raise NotImplementedError

    def put(self, key: str, file: BinaryIO) -> None:
        """Atomically creates or replaces an object with the bytes of a seekable file, using bounded memory."""
        raise NotImplementedError

    def put_new(self, key: str, data: bytes) -> bool:
        """Atomically creates an object unless it exists, and returns whether it did.

        If the server's response is lost, a retry may find the object that this very call created. The method may return
        False in that case.
        """
        raise NotImplementedError

    def copy(self, key: str, to: str) -> None:
        """Atomically creates or replaces the object ``to`` with a copy of the object ``key``."""
        raise NotImplementedError

    def delete(self, keys: Sequence[str]) -> None:
        """Deletes objects, ignoring keys that do not exist."""
        raise NotImplementedError

    def read_into(self, key: str, version: str, start: int, buffer: memoryview) -> Buffer:
        """Optional: reads ``len(buffer)`` bytes like :meth:`read`, but may fill and return ``buffer``."""
        return self.read(key, version, start, start + len(buffer))

    def put_new_file(self, key: str, file: BinaryIO) -> bool:
        """Optional: creates an object like :meth:`put_new`, from a seekable file of any size, using bounded memory.

        By default, a file of more than 10 MiB takes a :meth:`head` and a :meth:`put`, so it replaces an object that
        appears between the two. Override the method if the store can prevent that.
        """
        is_small = part_bytes_for(file.seek(0, io.SEEK_END)) is None
        file.seek(0)
        if is_small:
            return self.put_new(key, file.read())
        if self.head(key) is not None:
            return False
        self.put(key, file)
        return True

    def check_put(self, key: str) -> None:
        """Optional: raises the permission error that :meth:`put` would raise, without changing the object."""
        probe = hidden_key_beside(key, "probe")
        self.put(probe, io.BytesIO())
        with contextlib.suppress(PermissionError):  # writing the result needs no permission to delete
            self.delete([probe])

    def move(self, key: str, to: str) -> None:
        """Optional: copies an object like :meth:`copy`, and may remove the source. Override it to use a rename."""
        self.copy(key, to)

    def list_matches(self, prefix: str, stem: str) -> Iterable[ObjectInfo]:
        """Optional: lists a directory, recursively or not, and may omit names that do not start with ``stem``."""
        return self.list(prefix, False)

    def _inherit_permissions(self, replaced: Sequence[str], moves: Mapping[str, str]) -> None:
        """Gives staged objects the permissions of those that they are about to replace, if the store has any.

        Args:
            replaced: the keys of all objects of the earlier output.
            moves: the key of each staged object, by its final key.
        """

    def _forget_credentials(self) -> None:
        """Drops cached credentials. Called after access was denied, before the store is recreated."""

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Optional: returns the settings with which other machines reach this store.

        They include secrets only if the store was configured with ``forward=True``.
        """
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
                raise UsageError(
                    "workers need the encryption key in default_headers: to send it to them, add forward "
                    "(forward=True) to the store's settings"
                )
            if public := {name: headers[name] for name in storage_headers if not _is_credential(name)}:
                options["default_headers"] = public
        return settings._replace(profile=None, options=options)
