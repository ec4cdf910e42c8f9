"""Answers a driver that asks for input files on the disk of this machine, and gives these files to others.

A list outlives the process as a file in the worker's folder, because a job may go on for days after its driver has
planned it. The name of a list says what is on it, so whoever asks for the same unchanged files gets the same list.
"""

from __future__ import annotations

import contextlib
import hashlib
import heapq
import os
import threading
import time

import msgspec

from mrcore.errors import CorruptionError, InputError, MrcoreError, shown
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
QUESTIONS_MAX = 16  # answered at a time: to list a large folder can take minutes
WAITING_MAX = 200  # that have no answer yet: each has a thread


class InputLists:
    """See the module.

    Args:
        folder: for the lists; made if it is not there.
        addresses: of the data port.
        server: answers there.
        say: takes answers for drivers. Any thread may call it.
    """

    def __init__(
        self, folder: bytes, addresses: tuple[str, ...], server: SegmentServer, say: Callable[[InputsFound], None]
    ) -> None:
        self._folder = folder
        self._addresses = addresses
        self._server = server
        self._say = say
        self._room = threading.Semaphore(QUESTIONS_MAX)
        self._waiting = threading.Semaphore(WAITING_MAX)
        os.makedirs(folder, 0o700, exist_ok=True)
        for name in os.listdir(folder):
            self._serve_again(os.path.join(folder, name))

    def _serve_again(self, path: bytes) -> None:
        """Serves a list of an earlier process, unless it is old."""
        if time.time() - os.stat(path).st_mtime < KEPT_S:
            with contextlib.suppress(CorruptionError, InputError, msgspec.DecodeError):
                if (data := read_sealed(path)) is not None:
                    found = msgspec.msgpack.decode(data, type=InputList)
                    self._server.serve_inputs(found.name, found.key, found.files)
                    return
        os.unlink(path)

    def find(self, question: FindInputs) -> None:
        """Answers a question, in a thread of its own."""
        if self._waiting.acquire(blocking=False):
            with contextlib.suppress(RuntimeError):  # the system has no thread for it
                threading.Thread(target=self._answer, args=(question,), name="find-inputs", daemon=True).start()
                return
            self._waiting.release()
        self._say(InputsFound(question.number, b"", "this worker has too many file listing requests: try again later"))

    def _answer(self, question: FindInputs) -> None:
        try:
            with self._room:
                found = msgspec.msgpack.encode(self._list(question.path, is_raw=question.is_raw))
            if len(found) > LIST_BYTES_MAX:
                raise InputError(f"too many files: {shown(question.path)}: name a subset, such as its subfolders")
            self._say(InputsFound(question.number, found))
        except (MrcoreError, OSError) as error:
            self._say(InputsFound(question.number, b"", clipped(str(error), TEXT_MAX)))
        finally:
            self._waiting.release()

    def _list(self, path: bytes, *, is_raw: bool) -> InputList:
        if not path.startswith(b"/"):
            raise InputError(f"not an absolute path: {shown(path)}: write the full path")
        files = []
        for one in find_inputs([path], raw=True):
            if one.state is None:
                raise InputError(f"cannot read: {shown(one.path)}: a pipe on another machine: save it as a file first")
            files.append(ListedFile(one.path, one.state, "" if is_raw else packing_for_others(one)))
        files = _as_logs(files)
        name = f"input-{hashlib.sha256(msgspec.msgpack.encode(files)).hexdigest()[:32]}"
        place = os.path.join(self._folder, name.encode())
        known = read_sealed(place)
        key = os.urandom(KEY_BYTES) if known is None else msgspec.msgpack.decode(known, type=InputList).key
        found = InputList(name, key, self._addresses, tuple(files))
        write_sealed(place, msgspec.msgpack.encode(found))  # also to say that it was needed now
        self._server.serve_inputs(name, key, found.files)
        return found


def _as_logs(files: list[ListedFile]) -> list[ListedFile]:
    """Lets the newest plain files grow that end with a newline, or whose writer is known to be in the last line."""
    newest = heapq.nlargest(FILES_MAX, [one for one in files if not one.packing], key=lambda one: one.state.mtime_ns)
    logs = {}
    for one in without_incomplete_lines([Input(one.path, one.state.size, True, one.state) for one in newest]):
        assert one.state is not None and one.size is not None
        with open_input(one.path, one.state) as fd:
            if not one.size or os.pread(fd, 1, one.size - 1) == b"\n":
                checksum = prefix_checksum(fd, one.size, SAMPLED_BYTES)
                logs[one.path] = ListedFile(one.path, one.state._replace(size=one.size), "", checksum)
    return [logs.get(one.path, one) for one in files]
