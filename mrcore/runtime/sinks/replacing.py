"""The output file of ``mrcore sort``: it replaces a file atomically, even an input."""

from __future__ import annotations

import errno
import os

from mrcore.runtime.sinks.single import FileSink
from mrcore.storage.filesystem.files import writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.sinks.spelling import Spelling


class ReplacingSink(FileSink):
    """A file sink that always overwrites, provided that the existing file is writable."""

    def __init__(self, path: bytes, spelling: Spelling) -> None:
        super().__init__(path, overwrite=True, spelling=spelling)

    def files(self) -> dict[FileId, bytes]:
        """Returns no files: the output may be an input, since it is replaced only after all input is read."""
        return {}

    def create(self) -> None:
        """Creates the temporary file, unless the file to be replaced is write-protected."""
        if os.path.isfile(self.path):
            with writing(self.path):
                if not os.access(self.path, os.W_OK):  # a rename would succeed, although the file is protected
                    raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        super().create()
