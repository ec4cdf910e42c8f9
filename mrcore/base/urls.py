"""Recognizes and validates URLs given as paths. The OS would read ``s3://bucket/key`` as a directory ``s3:``.

A URL is ``ROOT/KEY``, and its root is ``scheme://authority``. Keys are literal: nothing is percent-decoded, and ``?``
and ``#`` are ordinary characters. Only HTTP URLs follow RFC 3986. ``cluster:NAME`` and ``HOST:PATH`` are not URLs.
"""

from __future__ import annotations

import os
import re

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_URL = r"(?s)((?:[A-Za-z][A-Za-z0-9+.-]*::)*[A-Za-z][A-Za-z0-9+.-]*)://(.*)"  # fsspec chains schemes with ::
_COLLAPSED_SCHEME = r"^(s3a?|gs|gcs|az|abfss?|wasbs?|hdfs|hf|https?|file):/(?!/)"  # pathlib collapses // to /
# The user name of an HTTP URL may be a secret token. A short number in that position was added by mrcore.
_HTTP_USER = r"(?:(?<=http://)|(?<=https://))(?!\d{1,4}@)[^/@?#\s]+@"
_PASSWORD = rf"(?:(?<=://)[^/@\s]*:[^/\s]*@|{_HTTP_USER})"
_SIGNATURE = r"(?:[^\s'\"]*&)?[\w-]*(?:sig|signature|token|secret|password|key)="  # matched after the question mark
_QUERY = rf"(?i)(\bhttps?://[^?\s]*|://[^?\s]*(?=\?{_SIGNATURE}))\?[^\s'\"]+(?<!:)"
_ALIASES = {"s3a": "s3", "gcs": "gs", "azure": "az", "abfs": "az", "abfss": "az", "wasb": "az", "wasbs": "az"}
ACCESS_POINT = r"arn:[\w-]+:s3[\w-]*:[\w-]*:[0-9]+:(?:outpost[/:][\w-]+[/:])?accesspoint[/:][\w.-]+"
"""Matches an S3 access point ARN used instead of a bucket name. Its slashes belong to the root of the URL."""
OBJECT = b"\0\0"
"""The prefix of an object reference (see :meth:`StoredObject.reference`). No real path starts with it."""
stop_checks: dict[int, Callable[[], None]] = {}
"""By thread ID, a function to call while waiting for an object store. It raises if the thread's job must stop."""


class StoredObject(NamedTuple):
    """One version of an object in a store, or a directory in a listing. It contains no endpoint and no secret."""

    url: str
    size: int
    version: str

    @property
    def is_folder(self) -> bool:
        """Whether this is a directory entry of a listing."""
        return self.url.endswith("/")

    def reference(self) -> bytes:
        """Returns a pseudo-path that identifies this version of the object.

        Any process can open it with :mod:`mrcore.storage.inputs.remote_files`.
        """
        return OBJECT + f"{self.size}\0{self.url}\0{self.version}".encode()


def is_url(path: str | bytes) -> bool:
    """Whether a path begins with ``scheme://``."""
    if isinstance(path, bytes):
        return b"://" in path and is_url(os.fsdecode(path))
    return isinstance(path, str) and "://" in path and re.match(_URL, path) is not None


def is_http(url: str) -> bool:
    """Whether a URL has the scheme ``http`` or ``https``."""
    return url.startswith(("http://", "https://"))


def split_url(url: str) -> tuple[str, str]:
    """Splits a URL into its root (``scheme://authority``) and its key."""
    arn = re.match(f"s3a?://{ACCESS_POINT}", url) if "://arn:" in url else None
    slash = url.find("/", arn.end() if arn else url.index("://") + 3)
    return (url, "") if slash < 0 else (url[:slash], url[slash + 1 :])


def is_under_url(url: str, prefix: str) -> bool:
    """Whether ``url`` equals ``prefix`` or is under it, by whole path components. ``s3://`` covers all buckets."""
    if prefix.endswith("://"):
        return url.startswith(prefix)
    return f"{url}/".startswith(prefix.rstrip("/") + "/")


def canonical_url(url: str) -> str:
    """Returns a URL with a scheme alias replaced by its canonical name, such as ``s3`` for ``s3a``."""
    scheme, _, rest = url.partition("://")
    return f"{_ALIASES.get(scheme, scheme)}://{rest}"


def has_secret(text: str) -> bool:
    """Whether a text has a URL with a password, or with a query that looks signed."""
    return "://" in text and re.search(rf"(?i){_PASSWORD}|://[^?\s]*\?{_SIGNATURE}", text) is not None


def refuse_collapsed_url(path: str) -> None:
    """Raises UsageError for a URL whose ``//`` was collapsed to ``/``, for example by ``os.path.normpath``."""
    if ":/" in path and (url := re.sub(_COLLAPSED_SCHEME, r"\1://", path)) != path:
        remedy = f"write {shown(without_secrets(url))}; for a local directory of that name, put ./ before it"
        raise UsageError(f"a URL needs two slashes after its scheme: {remedy}")


def fspath_or_url(path: str | bytes | os.PathLike[str]) -> str | bytes:
    """Returns ``os.fspath(path)``, restoring the ``//`` that ``pathlib`` collapses in a URL."""
    if isinstance(path, str | bytes):
        return path
    text = os.fspath(path)
    return re.sub(_COLLAPSED_SCHEME, r"\1://", text) if isinstance(text, str) and ":/" in text else text


def without_secrets(text: str) -> str:
    """Returns ``text`` with the passwords and HTTP queries of its URLs redacted. A query may contain a signature."""
    return re.sub(_QUERY, r"\1?...", re.sub(_PASSWORD, "...@", text)) if "://" in text else text


def checked_url(path: str | bytes, what: str) -> str:
    """Validates an object store URL, and returns it with its scheme in lower case.

    Args:
        what: the role of the path, for the message: ``input`` or ``output``.

    Raises:
        UsageError: the URL is malformed or unsupported, or contains a secret.
    """
    scheme, _, rest = os.fsdecode(path).partition("://")
    url = f"{scheme.lower()}://{rest}"
    root, key = split_url(url.partition("?")[0] if is_http(url) else url)
    if scheme.lower() == "file":
        raise UsageError(f"{what} is a file URL: {shown(url)}: use the plain path: /{shown(key)}")
    if "::" in scheme:
        problem = "chained URLs are not supported: name the object itself"
    elif re.search(_PASSWORD, root):
        problem = (
            "it contains a password, which others could see: pass the password in the options of mr.configure_store()"
        )
    elif not is_http(url) and has_secret(url):
        problem = (
            "it contains a signature: move the signature to an environment variable, such as AZURE_STORAGE_SAS_TOKEN"
        )
    elif not url.isprintable() and re.search(r"[\0-\x1f\x7f\ud800-\udfff]", url):
        problem = "it contains a control character, or is not UTF-8: rename the object"
    elif root.endswith("://") and scheme.lower() != "hdfs":
        problem = f"it names no bucket or host: write {root}NAME/PATH"
    elif not is_http(url) and key and not {"", ".", ".."}.isdisjoint(key.removesuffix("/").split("/")):
        problem = "its path contains '//', or a component '.' or '..': write the path without them"
    else:
        return url
    raise UsageError(f"invalid {what} URL: {shown(without_secrets(url))}: {problem}")


def refuse_url(path: str | bytes | os.PathLike[str], what: str = "path") -> None:
    """Raises UsageError if a path that has to be local is a URL.

    Args:
        what: the role of the path, for the message, such as the option that names it.
    """
    if is_url(text := os.fsdecode(fspath_or_url(path))):
        scheme = text.partition("://")[0]
        key = split_url(text)[1]
        remedy = f"use the plain path: /{shown(key)}" if scheme.lower() == "file" else "use a local path"
        local_hint = f"for a local directory named '{scheme}:', put ./ before the path"
        raise UsageError(f"{what} cannot be a URL: {shown(without_secrets(text))}: {remedy}; {local_hint}")
