"""Lists input files on this machine's disk for drivers, and serves those files to other workers.

Each list is saved in the worker's directory and survives a restart, because a job may run for days after it was
planned. A list is named by a hash of its contents, so requests for the same unchanged files get the same list.
"""

from __future__ import annotations

import contextlib
import hashlib
import heapq
import os
import threading
import time

import msgspec

from mrcore.errors import CorruptionError, InputError, MrcoreError, shown, unreadable
from mrcore.formats.discovery.growing import FILES_MAX, without_incomplete_lines
from mrcore.formats.discovery.inputs import Input, find_inputs, packing_for_others
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, open_input, prefix_checksum
from mrcore.transfer.listed_inputs import InputList, ListedFile
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.fetch_messages import KEY_BYTES
from mrcore.wire.input_messages import LIST_BYTES_MAX, InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.transfer.segment_server import SegmentServer
    from mrcore.wire.input_messages import FindInputs

KEPT_S = 7 * 86400
"""How long a list is kept after a driver has asked for it."""
QUESTIONS_MAX = 16  # concurrent listings; a large directory can take minutes
WAITING_MAX = 200  # unanswered requests, each of which has a thread


class InputLists:
    """Answers file listing requests, and registers the listed files with the data port.

    Args:
        folder: the directory for saved lists, which is created if necessary.
        addresses: the addresses of the data port.
        server: the server on that port.
        send: sends a reply towards the driver. It must be thread-safe.
    """

    def __init__(
        self, folder: bytes, addresses: tuple[str, ...], server: SegmentServer, send: Callable[[InputsFound], None]
    ) -> None:
        self._folder = folder
        self._addresses = addresses
        self._server = server
        self._reply = send
        self._listing_slots = threading.Semaphore(QUESTIONS_MAX)
        self._waiting = threading.Semaphore(WAITING_MAX)
        os.makedirs(folder, 0o700, exist_ok=True)
        for name in os.listdir(folder):
            self._serve_again(os.path.join(folder, name))

    def _serve_again(self, path: bytes) -> None:
        """Serves a list that an earlier process saved, or deletes it if it is expired or corrupt."""
        if time.time() - os.stat(path).st_mtime < KEPT_S:
            with contextlib.suppress(CorruptionError, InputError, msgspec.DecodeError):
                if (data := read_sealed(path)) is not None:
                    listing = msgspec.msgpack.decode(data, type=InputList)
                    self._server.serve_inputs(listing.name, listing.key, listing.files)
                    return
        os.unlink(path)

    def find(self, question: FindInputs) -> None:
        """Answers a listing request on a new thread, or rejects it if too many are pending."""
        if self._waiting.acquire(blocking=False):
            with contextlib.suppress(RuntimeError):  # the system cannot start another thread
                threading.Thread(target=self._answer, args=(question,), name="find-inputs", daemon=True).start()
                return
            self._waiting.release()
        self._reply(
            InputsFound(question.number, b"", "this worker has too many file listing requests: try again later")
        )

    def _answer(self, question: FindInputs) -> None:
        """Lists the requested files, and replies with the encoded list or an error message."""
        try:
            with self._listing_slots:
                encoded = msgspec.msgpack.encode(self._list(question.path, is_raw=question.is_raw))
            if len(encoded) > LIST_BYTES_MAX:
                raise InputError(f"too many files: {shown(question.path)}: name a subset, such as its subdirectories")
            self._reply(InputsFound(question.number, encoded))
        except (MrcoreError, OSError) as error:
            self._reply(InputsFound(question.number, b"", clipped(str(error), TEXT_MAX)))
        finally:
            self._waiting.release()

    def _list(self, path: bytes, *, is_raw: bool) -> InputList:
        """Lists the files at a path, saves the list, starts serving its files, and returns it."""
        if not path.startswith(b"/"):
            raise InputError(f"not an absolute path: {shown(path)}: write the full path")
        files = []
        for file in find_inputs([path], raw=True):
            if file.state is None:
                raise unreadable(
                    f"cannot read: {shown(file.path)}: a pipe on another machine cannot be an input: save its data "
                    "as a file first"
                )
            files.append(ListedFile(file.path, file.state, "" if is_raw else packing_for_others(file)))
        files = _mark_growable(files)
        name = f"input-{hashlib.sha256(msgspec.msgpack.encode(files)).hexdigest()[:32]}"
        list_path = os.path.join(self._folder, name.encode())
        saved = read_sealed(list_path)
        key = os.urandom(KEY_BYTES) if saved is None else msgspec.msgpack.decode(saved, type=InputList).key
        listing = InputList(name, key, self._addresses, tuple(files))
        write_sealed(list_path, msgspec.msgpack.encode(listing))  # rewriting also restarts its retention period
        self._server.serve_inputs(name, key, listing.files)
        return listing


def _mark_growable(files: list[ListedFile]) -> list[ListedFile]:
    """Returns the files with a prefix checksum added to those that may keep growing, as logs do.

    Only the ``FILES_MAX`` newest uncompressed files are considered. If a file's last line is still being written, it is
    excluded from the size. The file gets the checksum if it is then empty or ends with a newline.
    """
    newest = heapq.nlargest(
        FILES_MAX, [file for file in files if not file.packing], key=lambda file: file.state.mtime_ns
    )
    logs = {}
    for file in without_incomplete_lines([Input(file.path, file.state.size, True, file.state) for file in newest]):
        assert file.state is not None and file.size is not None
        with open_input(file.path, file.state) as fd:
            if not file.size or os.pread(fd, 1, file.size - 1) == b"\n":
                checksum = prefix_checksum(fd, file.size, SAMPLED_BYTES)
                logs[file.path] = ListedFile(file.path, file.state._replace(size=file.size), "", checksum)
    return [logs.get(file.path, file) for file in files]
