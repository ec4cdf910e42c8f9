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
    """A file sink that always overwrites, provided that the existing file is writable."""

    def __init__(self, path: bytes, spelling: Spelling) -> None:
        super().__init__(path, overwrite=True, spelling=spelling)

    def files(self) -> dict[FileId, bytes]:
        """Returns no files: the output may be an input, since it is replaced only after all input is read."""
        return {}

    def create(self) -> None:
        """Creates the temporary file. If it will replace a file, only its owner can read it until the commit."""
        if os.path.isfile(self.path):
            with writing(self.path):
                if not os.access(self.path, os.W_OK):  # a rename would succeed, although the file is protected
                    raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
            self._mode = 0o600
        super().create()

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Copies the permissions of the file being replaced, and renames the new file into place."""
        with writing(self.path), contextlib.suppress(FileNotFoundError):
            _copy_permissions(self.path, self._fd)
        return super().commit(job, identity, skipped)


def _copy_permissions(path: bytes, fd: int) -> None:
    """Copies the mode and ACL of ``path`` to ``fd``, and also the owner and group if this user may set them."""
    old = os.stat(path)
    for owner in (old.st_uid, -1):
        with contextlib.suppress(OSError):
            os.fchown(fd, owner, old.st_gid)
            break
    with contextlib.suppress(OSError):  # an ACL inherited from the directory may grant more than the old file did
        os.removexattr(fd, _ACL)
    with contextlib.suppress(OSError):
        os.setxattr(fd, _ACL, os.getxattr(path, _ACL))
    mode = stat.S_IMODE(old.st_mode) & ~(stat.S_ISUID | stat.S_ISGID)
    if os.fstat(fd).st_gid != old.st_gid:  # a different group must not get more access than other users had
        mode &= ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3
    with contextlib.suppress(PermissionError):  # file systems such as FAT have no modes
        os.fchmod(fd, mode)
