"""The interface of stores, and the settings that a store is made with."""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import BinaryIO

    from typing_extensions import Buffer

UNVERSIONED = "?"
"""Begins the version of an object whose store reports none. The rest is random, so no two listings agree on it."""
_SECRET = r"(?i)key|secret|token|pass|sas|auth|header|credential|proxy|cookie|connection|service_account|query"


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


def is_secret_option(name: str) -> bool:
    """Whether the value of an option may be a secret, judging by its name."""
    return re.search(_SECRET, name) is not None


class Store:
    """The base class of stores: a bucket, a container or a file system, whose objects have keys.

    A read-only store implements :meth:`list`, :meth:`head` and :meth:`read`; a writable one also :meth:`put`,
    :meth:`put_new`, :meth:`copy` and :meth:`delete`. Several threads call the methods at once. A method retries what is
    worth retrying, and then raises an ``OSError`` whose text has the reason and a remedy, and no secret; mrcore adds
    the URL. Register a subclass with :func:`mrcore.register_store`, and test it with
    :class:`mrcore.testing.StoreContract`.

    Attributes:
        copy_bytes_max: the largest object that :meth:`copy` takes; None: any.
        can_list: if not, URLs name single objects, and are never patterns.
        credentials: where they come from, for ``mrcore doctor``.
    """

    copy_bytes_max: int | None = None
    can_list = True
    credentials = ""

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

    def move(self, key: str, to: str) -> None:
        """Optional: does what :meth:`copy` does, and may remove the source. Override it if the store can rename."""
        self.copy(key, to)

    def list_matches(self, prefix: str, stem: str) -> Iterable[ObjectInfo]:
        """Optional: lists a folder as :meth:`list` does, deep or not, but may omit names that lack a beginning."""
        return self.list(prefix, False)

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Optional: returns the settings with which other machines reach this store. Only ``forward`` adds secrets."""
        options = {
            name: value for name, value in settings.options.items()
            if settings.forward or not (is_secret_option(name) or isinstance(value, dict | list))
        }  # fmt: skip
        return settings._replace(profile=None, options=options)
