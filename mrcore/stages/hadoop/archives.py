"""Checks and unpacks the tar and zip files of ``-archives``.

An archive travels as one data file. As in Hadoop, it is unpacked once on each machine, all its files are executable
and read-only, and each attempt gets a link to the directory.

The extraction filters of ``tarfile`` are not used: Python 3.11.2 lacks them, and the safe one refuses the link from a
packed virtual environment to its interpreter. Here links may point anywhere. Nothing is written through one, because
they are made after all files and directories.
"""

from __future__ import annotations

import contextlib
import lzma
import os
import stat
import tarfile
import time
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import IO, Self

from mrcore.errors import InputError, reason, shown
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.filesystem.locks import try_lock
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.intermediate.work_files import ARCHIVES_FOLDER

Member = tuple[tarfile.TarInfo, Iterable[bytes]]  # the header, also of a zip file's member, and the content
_PIECE_BYTES = 256 << 10
_LOCK_PAUSE_S = 0.02
# zipfile raises RuntimeError for encryption and for an unknown method.
_DAMAGE = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    OSError,
    RuntimeError,
    ValueError,
    OverflowError,
)


def check_archive(path: bytes, label: str) -> None:
    """Reads an archive to its end. Raises an InputError with the label if it is damaged or unsafe."""
    for _, pieces in _members(path, label):
        for _ in pieces:
            pass


def unpacked(path: bytes, label: str, progress: Callable[[int], None]) -> bytes:
    """Returns the directory with the content of a job's data file. The first task to ask makes it, and others wait."""
    job_folder, name = os.path.split(path)
    # Each run writes its data files again, so it never trusts what was unpacked before a power failure.
    folder = os.path.join(job_folder, ARCHIVES_FOLDER, b"%s-%d" % (name, os.stat(path).st_mtime_ns))
    unfinished = folder + b".new"
    with writing(folder):
        os.makedirs(os.path.dirname(folder), 0o700, exist_ok=True)
        with open(folder + b".lock", "wb") as lock:
            while not os.path.isdir(folder) and not try_lock(lock.fileno()):
                progress(0)  # which ends a cancelled attempt
                time.sleep(_LOCK_PAUSE_S)
            if not os.path.isdir(folder):
                remove_tree(unfinished, ignore_errors=True)  # of a killed attempt
                os.mkdir(unfinished)
                _unpack(path, label, os.fsdecode(unfinished), progress)
                os.rename(unfinished, folder)
    return folder


def _unpack(path: bytes, label: str, folder: str, progress: Callable[[int], None]) -> None:
    links: dict[str, str] = {}  # the targets of symbolic links
    name = ""
    try:
        for header, pieces in _members(path, label):
            name = header.name
            target = os.path.join(folder, name)
            os.makedirs(target if header.isdir() else os.path.dirname(target), exist_ok=True)
            if header.isdir() or (header.islnk() and header.linkname == name):  # the latter: tar got a file twice
                continue
            links.pop(name, None)  # the last member of a name counts
            with contextlib.suppress(FileNotFoundError):
                os.unlink(target)
            if header.issym():
                links[name] = header.linkname
            elif header.islnk() and header.linkname in links:
                links[name] = links[header.linkname]
            elif header.islnk():
                os.link(os.path.join(folder, header.linkname), target)
            else:
                _write_file(target, pieces, header.mtime, progress)
        for name, link_target in links.items():
            os.symlink(link_target, os.path.join(folder, name))
    except (FileExistsError, FileNotFoundError, IsADirectoryError, NotADirectoryError) as error:
        raise _invalid(label, f"{shown(name)} does not fit the other members ({reason(error)})") from None


def _write_file(path: str, pieces: Iterable[bytes], mtime_s: float, progress: Callable[[int], None]) -> None:
    with open(path, "xb") as file:
        for piece in pieces:
            file.write(piece)
            progress(0)
    os.chmod(path, stat.S_IRUSR | stat.S_IXUSR)
    with contextlib.suppress(OverflowError, ValueError):
        os.utime(path, (mtime_s, mtime_s))  # else Python would not use the packed bytecode


def _members(path: bytes, label: str) -> Iterator[Member]:
    """Yields the members, with relative and normalized names. The content decides the format, not the suffix."""
    with reading(path), open(path, "rb") as file, _reporting_damage(label):
        if tarfile.is_tarfile(path):  # asked first, because a tar file that ends with a zip file looks like one
            members = _tar_members(file, label)
        elif zipfile.is_zipfile(file):
            members = _zip_members(file, label)
        else:
            raise _invalid(label, "it is not a complete tar, zip or jar file", "pack it again, or ship it with -files")
        for header, pieces in members:
            if header.isdev() or "\0" in header.linkname:
                raise _invalid(label, f"{shown(header.name)} is no file, directory or link", "leave it out")
            header.name = _relative(header.name, label)
            if header.islnk():
                header.linkname = _relative(header.linkname, label)
            yield header, pieces


class _StrictHeader(tarfile.TarInfo):
    """Fails on a damaged or missing header, which ``tarfile`` would take for the end of the archive."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.HeaderError as error:
            if type(error).__name__ == "EOFHeaderError":  # the real end; the class is not public
                raise
            raise tarfile.ReadError(str(error)) from None


def _tar_members(file: IO[bytes], label: str) -> Iterator[Member]:
    with tarfile.open(fileobj=file, tarinfo=_StrictHeader) as archive:
        while (header := archive.next()) is not None:
            archive.members.clear()  # type: ignore[attr-defined]  # it would keep all headers in memory
            content = archive.extractfile(header) if header.isreg() else None
            yield header, () if content is None else _pieces(content, label)
        while archive.fileobj.read(_PIECE_BYTES):  # the checksum of the compression comes last
            pass


def _zip_members(file: IO[bytes], label: str) -> Iterator[Member]:
    with zipfile.ZipFile(file) as archive:
        for entry in archive.infolist():
            header = tarfile.TarInfo(entry.filename)
            header.type = tarfile.DIRTYPE if entry.filename.endswith("/") else tarfile.REGTYPE
            header.mtime = time.mktime((*entry.date_time, 0, 0, -1))
            with archive.open(entry.filename) as content:
                yield header, _pieces(content, label)


def _pieces(content: IO[bytes], label: str) -> Iterator[bytes]:
    with _reporting_damage(label):
        while piece := content.read(_PIECE_BYTES):
            yield piece


def _relative(name: str, label: str) -> str:
    if ".." in name.split("/") or "\0" in name:
        raise _invalid(label, f"{shown(name)} is no path inside it", "pack it from within the top directory")
    return os.path.normpath(name.lstrip("/"))  # as tar does


@contextlib.contextmanager
def _reporting_damage(label: str) -> Iterator[None]:
    try:
        yield
    except _DAMAGE as error:
        raise _invalid(label, str(error) or "it ends too early") from None


def _invalid(label: str, problem: str, remedy: str = "pack it again") -> InputError:
    return InputError(f"invalid archive: {shown(label)}: {problem}: {remedy}")
