"""Chooses the store for a scheme that only fsspec knows."""

from __future__ import annotations

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError, shown
from mrcore.storage.stores.fsspec_store import FsspecStore, Sftp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.stores.base import Store, StoreSettings

REFUSED = (
    "async_wrapper", "asynclocal", "asyncwrapper", "blockcache", "cached", "dask", "data", "dir", "dvc", "file",
    "filecache", "generic", "git", "libarchive", "local", "memory", "reference", "simplecache", "tar", "zip",
)  # fmt: skip
"""The fsspec schemes that are rejected because they access local files or memory, or wrap another file system."""


def open_store(root: str, settings: StoreSettings) -> Store:
    """Returns the store of a scheme that mrcore has no client for.

    Raises:
        UsageError: the scheme is unknown or refused, or a library is missing.
    """
    scheme = root.partition("://")[0]
    unknown_message = f"unknown URL scheme: {shown(root)}: use s3://, gs://, az://, hdfs://, http:// or https://"
    if scheme in REFUSED:
        advice = (
            "this scheme refers to local data, or wraps another URL: use a plain path, or the URL of the file itself"
        )
        raise UsageError(f"unsupported URL scheme: {shown(root)}: {advice}")
    try:
        import fsspec
    except ImportError:
        remedy = install_advice("stores")
        raise UsageError(f"{unknown_message}; others, such as hf:// and sftp://, need fsspec: {remedy}") from None
    try:
        filesystem_class = fsspec.get_filesystem_class(scheme)
    except ValueError:
        raise UsageError(f"{unknown_message}, or install an fsspec plug-in for {scheme}://") from None
    except ImportError as error:
        name = (getattr(error.__cause__, "name", None) or "").partition(".")[0]
        raise UsageError(f"{shown(root)} needs a library: {error.args[0] or f'install {name}'}") from None
    if scheme == "hf" and root != "hf://buckets":
        from mrcore.storage.stores.hub import Hub

        return Hub(root, settings, filesystem_class)
    return (Sftp if scheme in ("sftp", "ssh") else FsspecStore)(root, settings, filesystem_class)
