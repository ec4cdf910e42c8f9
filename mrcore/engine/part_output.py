"""Opens the destination of a task's text: a file of its own, or a range of the job's single output file."""

from __future__ import annotations

import errno
import os

from mrcore.errors import CorruptionError, OutputExistsError, shown
from mrcore.formats.text_encoder import TextPart
from mrcore.kernels.process import start_writeback
from mrcore.storage.files import WRITEBACK_BYTES, open_apart, writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import FileRange, PartWrite
    from mrcore.storage.budget import DiskBudget

_NO_KERNEL_COPY = (errno.EXDEV, errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.EPERM)


def open_part(path: bytes, target: PartWrite, *, sync: bool, disk: DiskBudget | None) -> TextPart | RangeWriter:
    """Returns the writer for a target, a context manager. The caller writes the target's head.

    Args:
        path: of the attempt's own file.
        disk: the budget of intermediate files; a part of the job's result does not count against it.
    """
    if target.into is not None:
        return RangeWriter(target.into)
    return TextPart(path, target.text, sync=sync, disk=None if target.is_result else disk)


class RangeWriter:
    """Fills a range of a file that the driver has created. All attempts of a task write the same bytes there.

    Raises:
        DiskFullError: no space is left.
        OutputExistsError: the file cannot be written, or was replaced.
        CorruptionError: the bytes do not fill the range exactly.
    """

    check = ""  # the task leaves no file of its own

    def __init__(self, into: FileRange) -> None:
        self._into = into
        self.size = self._sent = 0
        with writing(into.name):
            self._fd = open_apart(into.path, os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
        status = os.fstat(self._fd)
        if (status.st_dev, status.st_ino) != (into.device, into.inode):
            os.close(self._fd)
            raise OutputExistsError(f"output was replaced while the job ran: {shown(into.name)}: run the job again")

    def write(self, data: bytes | memoryview) -> None:
        """Appends all of ``data``."""
        view = memoryview(data)
        if self.size + len(view) > self._into.size:
            raise self._wrong_size(self.size + len(view))
        with writing(self._into.name):
            while view:
                count = os.pwrite(self._fd, view, self._into.offset + self.size)
                view = view[count:]
                self._advance(count)

    def copy(self, fd: int, start: int, count: int) -> int:
        """Appends up to ``count`` bytes of a file inside the kernel; returns how many, or 0 if that is not possible."""
        count = min(count, WRITEBACK_BYTES, self._into.size - self.size)
        if not hasattr(os, "copy_file_range"):  # a Python built against an old C library
            return 0
        with writing(self._into.name):
            try:
                count = os.copy_file_range(fd, self._fd, count, start, self._into.offset + self.size)
            except OSError as error:
                if error.errno not in _NO_KERNEL_COPY:
                    raise
                return 0
        self._advance(count)
        return count

    def _advance(self, count: int) -> None:
        self.size += count
        is_due = self.size - self._sent >= WRITEBACK_BYTES or self.size == self._into.size
        if self._into.is_durable and is_due and self.size > self._sent:  # the driver's fsync then has little to do
            start_writeback(self._fd, self._into.offset + self._sent, self.size - self._sent)
            self._sent = self.size

    def _wrong_size(self, size: int) -> CorruptionError:
        into = self._into
        return CorruptionError(
            f"a task wrote {size:,} bytes instead of {into.size:,}: {shown(into.name)}, byte {into.offset}: "
            "run the job again"
        )

    def __enter__(self) -> RangeWriter:
        return self

    def __exit__(self, kind: type[BaseException] | None, *error: object) -> None:
        with writing(self._into.name):
            os.close(self._fd)  # NFS reports a full disk here
        if kind is None and self.size != self._into.size:
            raise self._wrong_size(self.size)
