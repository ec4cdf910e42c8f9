"""Which paths a job of the service may name: those under a root, after all links, and none of the service's own."""

from __future__ import annotations

import os
import stat

from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.history_files import jobs_folder
from mrcore.urls import refuse_url

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Allowed:
    """See the module.

    Args:
        roots: absolute, without links. A relative path counts from the first.
    """

    def __init__(self, roots: Sequence[str]) -> None:
        self.roots = tuple(roots)
        self._own = os.path.realpath(os.fsdecode(os.path.dirname(jobs_folder())))

    def resolve(self, given: str) -> str:
        """Returns a path without links. It need not exist.

        Raises:
            Refusal: it is not allowed.
        """
        if "\0" in given:
            raise bad_request(f"invalid path: {given}: it contains a NUL")
        refuse_url(given)
        path = os.path.realpath(os.path.join(self.roots[0], given))
        self._check(path, given)
        return path

    def resolve_output(self, given: str) -> str:
        """Does the same for what a job writes, and may replace."""
        path = self.resolve(given)
        if path in self.roots or is_under(self._own, path):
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
        if not any(is_under(path, root) for root in self.roots):
            remedy = f"name a path under {', '.join(self.roots)}, or ask for another --allow"
            raise Refusal(403, "not_allowed", f"not allowed: {given}: {remedy}")


def is_under(path: str, folder: str) -> bool:
    """Whether a path is a folder or lies in it, by their texts."""
    return path == folder or path.startswith(folder.rstrip("/") + "/")
