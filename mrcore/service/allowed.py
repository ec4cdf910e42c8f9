"""Restricts the paths in a submission to the allowed roots, after resolving symlinks.

A root is a directory or a URL prefix. The service's own state directory is never allowed. The service does not contact
object stores, so it checks a URL by its text alone. Roots that name servers give no access to any path; see
:mod:`mrcore.service.allowed_servers`.

The service refuses inputs on a worker's disk (``HOST:PATH``). It cannot resolve symbolic links on another host, so it
could not check that such a path is allowed.
"""

from __future__ import annotations

import os
import re
import stat
from urllib.parse import unquote

from mrcore.base.server_urls import refuse_password, server_kind
from mrcore.base.urls import (
    canonical_url,
    checked_url,
    is_http,
    is_under_url,
    is_url,
    refuse_collapsed_url,
    refuse_url,
    split_url,
    without_secrets,
)
from mrcore.errors import UsageError, shown
from mrcore.service.allowed_servers import AllowedServers, is_server_root, server_root
from mrcore.service.job_reports import is_outside_report
from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.job_history.history_files import jobs_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class AllowedPaths:
    """Resolves submitted paths and URLs, and rejects those outside the allowed roots.

    Args:
        roots: absolute directories without symlinks, and URLs from :func:`allowed_prefix`. Relative paths are resolved
            against the first directory.
        takes_urls: false for streams, whose files are local.
    """

    def __init__(self, roots: Sequence[str], *, takes_urls: bool = True) -> None:
        self.servers = AllowedServers(roots)
        self.roots = tuple([root for root in roots if not is_server_root(root)])
        self._takes_urls = takes_urls
        self.folders = [root for root in roots if not is_url(root)]
        self.prefixes = [root for root in self.roots if is_url(root)]
        self._state_dir = os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder())))

    def resolve(self, raw_path: str) -> str:
        """Returns a submitted path with symlinks resolved, or a normalized URL. The target need not exist.

        Raises:
            Refusal: it is not allowed.
        """
        path = self._resolve(raw_path)
        if is_outside_report(path):
            problem = f"not allowed: {raw_path}: it is in the report of a job that the service does not know"
            raise Refusal(403, "not_allowed", f"{problem}, and may quote private input: ask an admin for a copy")
        return path

    def _resolve(self, raw_path: str) -> str:
        if "\0" in raw_path:
            raise bad_request(f"invalid path: {raw_path}: it contains a NUL")
        try:
            if server_kind(raw_path):
                refuse_password(raw_path)
                raise UsageError(f"a topic or a database can only be an input or the output: {raw_path}: name a path")
            if not self._takes_urls:
                refuse_url(raw_path, "a file or folder of a stream")
            if is_url(raw_path):
                return self._resolve_url(_plain_url(raw_path))
            refuse_collapsed_url(raw_path)
        except UsageError as error:
            raise bad_request(str(error)) from None
        if not self.folders:
            raise self._outside_roots_error(raw_path)
        path = os.path.realpath(os.path.join(self.folders[0], raw_path))
        self._check(path, raw_path)
        return path

    def _resolve_url(self, url: str) -> str:
        """Returns a URL that is under an allowed prefix, and raises Refusal for any other.

        The result spells the scheme as the prefix does (``s3`` or ``s3a``), because that selects the store's settings.
        """
        for prefix in sorted(self.prefixes, key=lambda prefix: -len(prefix.partition("://")[2])):
            if is_under_url(canonical_url(url), canonical_url(prefix)):
                return f"{prefix.partition('://')[0]}://{url.partition('://')[2]}"
        raise self._outside_roots_error(url)

    def resolve_output(self, raw_path: str) -> str:
        """Resolves an output path. A job may replace its output, so roots and parents of the state are rejected."""
        path = self.resolve(raw_path)
        if path in self.folders or path.rstrip("/") in self.prefixes or is_under(self._state_dir, path):
            raise Refusal(
                403,
                "not_allowed",
                f"not allowed as output: {raw_path}: it is an --allow root or contains the service's state: name a "
                "path inside it",
            )
        return path

    def open(self, raw_path: str) -> int:
        """Opens an allowed regular file for reading, and returns its descriptor.

        The path of the open descriptor is checked again, so swapping in a symlink after the first check has no effect.

        Raises:
            Refusal: it is not allowed.
            OSError: it cannot be opened, or is not a regular file.
        """
        fd = os.open(self._resolve(raw_path), os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            self._check(os.readlink(f"/proc/self/fd/{fd}"), raw_path)
            if not stat.S_ISREG(os.fstat(fd).st_mode):
                raise OSError(22, "not a regular file")
        except BaseException:
            os.close(fd)
            raise
        return fd

    def _check(self, path: str, raw_path: str) -> None:
        """Raises Refusal if a resolved path is in the service's state directory, or outside the allowed directories."""
        if is_under(path, self._state_dir):
            raise Refusal(403, "not_allowed", f"not allowed: {raw_path}: the service keeps its state there")
        if not any(is_under(path, root) for root in self.folders):
            raise self._outside_roots_error(raw_path)

    def _outside_roots_error(self, raw_path: str) -> Refusal:
        roots = self.roots if self._takes_urls else self.folders
        remedy = f"name a path under {', '.join(roots)}, or ask" if roots else "ask"
        return Refusal(
            403, "not_allowed", f"not allowed: {raw_path}: {remedy} the service's admin to add it with --allow"
        )


def allowed_prefix(url: str) -> str:
    """Returns the root for ``--allow URL``.

    Raises:
        UsageError: the URL is invalid, a pattern, or a bare scheme, which would let a submitter name any host.
    """
    if is_server_root(url):
        return server_root(url)
    prefix = _plain_url(url).rstrip("/")
    if not is_url(prefix) or re.search(r"[*?[]", split_url(prefix)[1]) or "*" in prefix:
        raise UsageError(
            f"--allow does not accept a pattern or a bare URL scheme: {shown(url)}: write a prefix, such as "
            "s3://bucket/data"
        )
    return prefix


def _plain_url(raw_url: str) -> str:
    """Validates and returns a URL. Rejects secrets, and ``.`` or ``..`` segments that could escape its prefix."""
    url = checked_url(raw_url, "store")
    if is_http(url) and (mark := re.search(r"[?#]", url)):
        problem = f"the service does not accept a URL with a query or a fragment: {shown(url[: mark.start()])}"
        raise UsageError(f"{problem}: remove it, or run the job without the service")
    if re.search(r"(?:^|[/\\])\s*\.\.?\s*(?:[/\\;]|$)", unquote(unquote(split_url(url)[1]))):
        raise UsageError(
            f"invalid URL: {shown(without_secrets(url))}: its path has a component '.' or '..': write the path "
            "without it"
        )
    return url


def is_under(path: str, folder: str) -> bool:
    """Returns whether ``path`` is ``folder`` or inside it, comparing only the strings."""
    return path == folder or path.startswith(folder.rstrip("/") + "/")
