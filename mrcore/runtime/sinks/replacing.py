"""The output file of ``mrcore sort``: it replaces a file atomically, even an input, and keeps its permissions."""

from __future__ import annotations

import contextlib
import errno
import os
import stat

from mrcore.runtime.sinks.single import FileSink
from mrcore.storage.filesystem.files import writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.runtime.skipped import Skipped

_ACL = "system.posix_acl_access"


class ReplacingSink(FileSink):
    """A file that needs no permission to overwrite, except that of the file system."""

    def __init__(self, path: bytes, spelling: Spelling) -> None:
        super().__init__(path, overwrite=True, spelling=spelling)

    def files(self) -> dict[FileId, bytes]:
        """Returns none: the old file is untouched until the commit, when all input has been read."""
        return {}

    def create(self) -> None:
        """Makes the hidden file. If it will replace another, only its owner can read it until the commit."""
        if os.path.isfile(self.path):
            with writing(self.path):
                if not os.access(self.path, os.W_OK):  # a rename would succeed, although the file is protected
                    raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
            self._mode = 0o600
        super().create()

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Gives the file the permissions of the one that it replaces, and renames it into place."""
        with writing(self.path), contextlib.suppress(FileNotFoundError):
            _copy_permissions(self.path, self._fd)
        return super().commit(job, identity, skipped)


def _copy_permissions(path: bytes, fd: int) -> None:
    """Copies the mode and the access control list, and owner and group as far as this user may set them."""
    old = os.stat(path)
    for owner in (old.st_uid, -1):
        with contextlib.suppress(OSError):
            os.fchown(fd, owner, old.st_gid)
            break
    with contextlib.suppress(OSError):  # the directory's default list may grant more than the old file did
        os.removexattr(fd, _ACL)
    with contextlib.suppress(OSError):
        os.setxattr(fd, _ACL, os.getxattr(path, _ACL))
    mode = stat.S_IMODE(old.st_mode) & ~(stat.S_ISUID | stat.S_ISGID)
    if os.fstat(fd).st_gid != old.st_gid:  # another group gets no more than everybody had
        mode &= ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3
    with contextlib.suppress(PermissionError):  # file systems such as FAT have no modes
        os.fchmod(fd, mode)
