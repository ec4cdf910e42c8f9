"""Stores uploaded code: blobs named by their SHA-256, and the directories into which they are unpacked.

A bundle is a zip, or one Python file. The service validates all entries of a zip before it extracts any, and never
writes more than an entry's declared size, which may be forged. A bundle always unpacks to the same directory, so a
resumed job finds its files at the same paths.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import stat
import tempfile
import threading
import time
import zipfile
import zlib

from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.filesystem.files import link_or_copy, sync_file
from mrcore.storage.filesystem.removal import list_names, remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

BLOB_BYTES_MAX = 64 << 20
UNPACKED_BYTES_MAX = 256 << 20
ENTRIES_MAX = 10_000
DEPTH_MAX = 32
# Maximum compression ratio. Source code has 3 to 10.
RATIO_MAX = 100
RATIO_FREE_BYTES = 1 << 20
ALL_BYTES_MAX = 10 << 30
_ENTRY = b"PK\x01\x02"  # begins each entry of a zip's directory


class Upload:
    """A blob that is being uploaded: a temporary file with its running hash and size."""

    def __init__(self, folder: str) -> None:
        self.file = tempfile.NamedTemporaryFile(dir=folder, prefix=".")  # noqa: SIM115 - Bundles.upload closes it
        self.hash = hashlib.sha256()
        self.size = 0

    def write(self, piece: bytes) -> None:
        """Appends bytes."""
        self.file.write(piece)
        self.hash.update(piece)
        self.size += len(piece)


class Bundles:
    """A thread-safe, content-addressed store of uploaded blobs and their unpacked files.

    Args:
        state: the state directory.
    """

    def __init__(self, state: str) -> None:
        self._blobs = os.path.join(state, "blobs")
        self._code = os.path.join(state, "code")
        self._lock = threading.Lock()
        for folder in (self._blobs, self._code):
            os.makedirs(folder, 0o700, exist_ok=True)
            for name in list_names(folder):
                if name.startswith("."):  # partial write left by a killed service
                    _remove(os.path.join(folder, name))
        self._bytes = _bytes_in(self._blobs) + _bytes_in(self._code)

    @contextlib.contextmanager
    def upload(self) -> Iterator[Upload]:
        """Yields an upload to write a blob into. It is deleted on exit, unless :meth:`keep` was called."""
        self._check_capacity(0)
        upload = Upload(self._blobs)
        try:
            yield upload
        finally:
            with contextlib.suppress(OSError):  # closing flushes the buffer, which fails on a full disk
                upload.file.close()

    def keep(self, upload: Upload) -> str:
        """Makes a blob durable; returns its name."""
        upload.file.flush()
        os.fsync(upload.file.fileno())
        path = os.path.join(self._blobs, upload.hash.hexdigest())
        with self._lock:
            with contextlib.suppress(FileExistsError):
                link_or_copy(upload.file.name, path)
                sync_file(path)  # in case it is a copy
                self._bytes += upload.size
            os.utime(path)
        sync_file(self._blobs)
        return f"blob:{upload.hash.hexdigest()}"

    def unpack(self, blob: str, file: str) -> str:
        """Unpacks a bundle durably if needed, and returns its directory.

        Args:
            file: the file name to use if the blob is not a zip.

        Raises:
            Refusal: there is no such blob, or it is not safe to unpack.
            OSError: the disk has failed.
        """
        path = os.path.join(self._blobs, blob.removeprefix("blob:"))
        with self._lock:
            try:
                os.utime(path)
            except FileNotFoundError:
                raise Refusal(404, "no_blob", f"no such blob: {blob}: send it to /api/v1/blobs first") from None
            with open(path, "rb") as source:
                is_zip = source.read(4) in (b"PK\x03\x04", b"PK\x05\x06")
            name = os.path.basename(path) + ("" if is_zip else f"-{zlib.crc32(file.encode()):08x}")
            folder = os.path.join(self._code, name)
            if not os.path.isdir(folder):
                self._unpack_atomically(folder, path, None if is_zip else file)
            os.utime(folder)
        return folder

    def _unpack_atomically(self, folder: str, blob: str, file: str | None) -> None:
        """Unzips a blob, or copies it as ``file``, into a temporary directory, which is then synced and renamed."""
        temp_dir = tempfile.mkdtemp(dir=self._code, prefix=".")
        try:
            if file is None:
                self._unzip(blob, temp_dir)
            else:
                _check_name(file)
                self._check_capacity(os.path.getsize(blob))
                os.makedirs(os.path.dirname(target := os.path.join(temp_dir, file)), exist_ok=True)
                shutil.copyfile(blob, target)
            for directory, _, names in os.walk(temp_dir):
                for name in [*names, "."]:
                    sync_file(os.path.join(directory, name))
            os.rename(temp_dir, folder)
        except BaseException:
            remove_tree(temp_dir, ignore_errors=True)
            raise
        sync_file(self._code)
        self._bytes += _bytes_in(folder)

    def _unzip(self, blob: str, folder: str) -> None:
        """Validates a zip file and extracts it into ``folder``.

        Raises Refusal if it is unsafe, corrupt or too large.
        """
        if _entries_at_most(blob) > 10 * ENTRIES_MAX:  # zipfile would hold 500 bytes for each
            raise _unsafe(f"it has more than {ENTRIES_MAX:,} entries")
        try:
            with zipfile.ZipFile(blob) as archive:
                self._check_capacity(_checked_size(archive.infolist(), os.path.getsize(blob)))
                archive.extractall(folder)  # it reads no more of an entry than its stated size, and checks its CRC
        except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError) as error:
            raise _unsafe(f"it is damaged: {error}") from error
        except (FileExistsError, NotADirectoryError, IsADirectoryError) as error:
            raise _unsafe("a file and a folder have the same name") from error

    def _check_capacity(self, size: int) -> None:
        if self._bytes + size > ALL_BYTES_MAX:
            raise Refusal(
                507,
                "disk_full",
                "the service has reached its limit of 10 GiB of bundles: try again when old bundles have expired",
            )

    def sweep(self, age_s: float, needed: Collection[str]) -> None:
        """Removes blobs and unpacked files that have been unused for ``age_s``, except the blobs in ``needed``."""
        with self._lock:
            for folder in (self._blobs, self._code):
                for name in os.listdir(folder):
                    path = os.path.join(folder, name)
                    if name[0] != "." and f"blob:{name[:64]}" not in needed and _age_s(path) > age_s:
                        _remove(path)
            self._bytes = _bytes_in(self._blobs) + _bytes_in(self._code)


def _checked_size(entries: list[zipfile.ZipInfo], zip_bytes: int) -> int:
    """Returns the total uncompressed size of a zip's entries. Raises Refusal if they are not safe to unpack."""
    if len(entries) > ENTRIES_MAX:
        raise _unsafe(f"it has more than {ENTRIES_MAX:,} entries")
    for entry in entries:
        _check_name(entry.filename.removesuffix("/"))
        if stat.S_IFMT(entry.external_attr >> 16) not in (0, stat.S_IFREG, stat.S_IFDIR):
            raise _unsafe(f"{entry.filename} is a link or a device")
        if entry.flag_bits & 1 or entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
            raise _unsafe(f"{entry.filename} is encrypted, or compressed by another method than deflate")
        if not 0 <= entry.header_offset < zip_bytes:
            raise _unsafe(f"it is damaged: the offset of {entry.filename} is outside the zip file")
    if len({entry.filename for entry in entries}) < len(entries):
        raise _unsafe("two entries have the same name")
    size = sum([entry.file_size for entry in entries])
    if size > min(UNPACKED_BYTES_MAX, RATIO_FREE_BYTES + RATIO_MAX * zip_bytes):
        raise _unsafe(f"its {zip_bytes:,} bytes decompress to {size:,}: the limit is 256 MiB or a ratio of {RATIO_MAX}")
    return size


def _check_name(name: str) -> None:
    """Raises Refusal unless the name is a printable relative path of limited length that stays in the bundle."""
    parts = name.split("/")
    is_long = len(parts) > DEPTH_MAX or len(name.encode()) > 1024 or any(len(part.encode()) > 255 for part in parts)
    if is_long or "\\" in name or not name.isprintable() or any(part in ("", ".", "..") for part in parts):
        raise _unsafe(f"{name} is not a valid relative path inside the bundle")


def _unsafe(problem: str) -> Refusal:
    return bad_request(f"the bundle is refused: {problem}: send a zip of plain files, such as JOB.py and its modules")


def _entries_at_most(path: str) -> int:
    """Returns an upper bound on a zip's entry count without parsing it, by counting entry signatures."""
    with open(path, "rb") as file:
        return sum([piece.count(_ENTRY) + 1 for piece in iter(lambda: file.read(1 << 20), b"")])


def _age_s(path: str) -> float:
    return time.time() - os.lstat(path).st_mtime


def _bytes_in(folder: str) -> int:
    total = 0
    for directory, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # a finished upload removed its temporary file
                total += os.lstat(os.path.join(directory, name)).st_size
    return total


def _remove(path: str) -> None:
    if os.path.isdir(path):
        remove_tree(path, ignore_errors=True)
    else:
        os.unlink(path)
