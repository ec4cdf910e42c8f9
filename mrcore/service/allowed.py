"""Which paths a job of the service may name: those under a root, after all links, and none of the service's own.

A root is a folder or a URL prefix. The service asks no store, so it judges a URL by its text. Roots of
servers give no access to any path; see :mod:`mrcore.service.allowed_servers`.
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
    refuse_folded,
    refuse_url,
    split_url,
    without_secrets,
)
from mrcore.errors import UsageError, shown
from mrcore.service.allowed_servers import AllowedServers, is_server_root, server_root
from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.job_history.history_files import jobs_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Allowed:
    """See the module.

    Args:
        roots: absolute folders without links, and what :func:`allowed_prefix` returns. A relative path counts from the
            first folder.
        takes_urls: false for streams, whose files are local.
    """

    def __init__(self, roots: Sequence[str], *, takes_urls: bool = True) -> None:
        self.servers = AllowedServers(roots)
        self.roots = tuple([root for root in roots if not is_server_root(root)])
        self._takes_urls = takes_urls
        self.folders = [root for root in roots if not is_url(root)]
        self.prefixes = [root for root in self.roots if is_url(root)]
        self._own = os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder())))

    def resolve(self, given: str) -> str:
        """Returns a path without links, or a URL. It need not exist.

        Raises:
            Refusal: it is not allowed.
        """
        if "\0" in given:
            raise bad_request(f"invalid path: {given}: it contains a NUL")
        try:
            if server_kind(given):
                refuse_password(given)
                raise UsageError(f"a topic or a database can only be an input or the output: {given}: name a path")
            if not self._takes_urls:
                refuse_url(given, "a file or folder of a stream")
            if is_url(given):
                return self._resolve_url(_plain_url(given))
            refuse_folded(given)
        except UsageError as error:
            raise bad_request(str(error)) from None
        if not self.folders:
            raise self._outside(given)
        path = os.path.realpath(os.path.join(self.folders[0], given))
        self._check(path, given)
        return path

    def _resolve_url(self, url: str) -> str:
        """Returns a URL with the scheme of its prefix. The settings of the store are known under that name."""
        for prefix in sorted(self.prefixes, key=lambda prefix: -len(prefix.partition("://")[2])):
            if is_under_url(canonical_url(url), canonical_url(prefix)):
                return f"{prefix.partition('://')[0]}://{url.partition('://')[2]}"
        raise self._outside(url)

    def resolve_output(self, given: str) -> str:
        """Does the same for what a job writes, and may replace."""
        path = self.resolve(given)
        if path in self.folders or path.rstrip("/") in self.prefixes or is_under(self._own, path):
            raise Refusal(403, "not_allowed", f"not allowed as output: {given}: name something inside this folder")
        return path

    def open(self, given: str) -> int:
        """Opens a regular file for reading. It looks at what it has opened, so a link that comes later does not pass.

        Raises:
            Refusal: it is not allowed.
            OSError: it cannot be opened, or is no regular file.
        """
        fd = os.open(self.resolve(given), os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            self._check(os.readlink(f"/proc/self/fd/{fd}"), given)
            if not stat.S_ISREG(os.fstat(fd).st_mode):
                raise OSError(22, "not a regular file")
        except BaseException:
            os.close(fd)
            raise
        return fd

    def _check(self, path: str, given: str) -> None:
        if is_under(path, self._own):
            raise Refusal(403, "not_allowed", f"not allowed: {given}: the service keeps its state there")
        if not any(is_under(path, root) for root in self.folders):
            raise self._outside(given)

    def _outside(self, given: str) -> Refusal:
        roots = self.roots if self._takes_urls else self.folders
        remedy = f"name a path under {', '.join(roots)}, or ask" if roots else "ask"
        return Refusal(403, "not_allowed", f"not allowed: {given}: {remedy} for another --allow")


def allowed_prefix(given: str) -> str:
    """Returns the root for ``--allow URL``.

    Raises:
        UsageError: it is invalid, a pattern, or a whole scheme, with which a submitter could name any host.
    """
    if is_server_root(given):
        return server_root(given)
    prefix = _plain_url(given).rstrip("/")
    if not is_url(prefix) or re.search(r"[*?[]", split_url(prefix)[1]) or "*" in prefix:
        raise UsageError(f"--allow takes no pattern, and no whole scheme: {shown(given)}: write a prefix: s3://b/data")
    return prefix


def _plain_url(given: str) -> str:
    """Returns a valid URL that has no secret, and that no server can take for one above itself."""
    url = checked_url(given, "store")
    if is_http(url) and (mark := re.search(r"[?#]", url)):
        what = f"the service keeps no URL with a query or a fragment: {shown(url[: mark.start()])}"
        raise UsageError(f"{what}: remove it, or run the job without the service")
    if re.search(r"(?:^|[/\\])\s*\.\.?\s*(?:[/\\;]|$)", unquote(unquote(split_url(url)[1]))):
        raise UsageError(f"invalid URL: {shown(without_secrets(url))}: it contains . or .. as a name: remove that")
    return url


def is_under(path: str, folder: str) -> bool:
    """Whether a path is a folder or lies in it, by their texts."""
    return path == folder or path.startswith(folder.rstrip("/") + "/")
