"""The parts of datasets on the disk of a worker::

    datasets/ID/key         sealed: the key with which the parts of a dataset are read
    datasets/ID/N           part N
    datasets/ID/N.sums      checksums of its blocks
    datasets/ID/N.NAME.new  a part on its way

ID is that of an attempt to write a dataset, so parts of different ones never meet. A worker that is started again finds
its parts, and removes what was on its way.

A part that is damaged, or cannot be read, stays until the coordinator wants it gone: it may be the last copy, and most
of its blocks are right.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
from collections import Counter

import msgspec

from mrcore.distributed.worker.removal import remove_counted
from mrcore.errors import CorruptionError, InputError, MrcoreError, shown
from mrcore.storage.filesystem.files import sync_directory, writing
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.outputs.checked_parts import SUMS, CheckedFile, CheckedWriter, link_checked, read_sums
from mrcore.wire.dataset_messages import PARTS_MAX, HeldPart, owner_mark
from mrcore.wire.fetch_messages import KEY_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.storage.intermediate.budget import DiskBudget

_KEY = b"key"
_NEW = b".new"
_ID = re.compile(rb"[0-9a-f]{32}")
_NUMBER = re.compile(rb"0|[1-9][0-9]{0,9}")
_ENDS = 64  # locks for parts that get their names; two parts may share one


class PartStore:
    """See the module. Any thread may call it.

    Args:
        folder: ``datasets``; made if it is not there.
        disk: the budget of all files of the worker.
        added: is told of each part that is there from now on, in the order in which they come and go, and again when
            something about it has changed. It must not wait for anything.
        gone: is told of each part that is not there any more, and why.
        note: takes lines for the log.
    """

    def __init__(
        self,
        folder: bytes,
        disk: DiskBudget,
        added: Callable[[HeldPart], None],
        gone: Callable[[str, int, str], None],
        note: Callable[[str], None],
    ) -> None:
        self._folder = folder
        self._disk = disk
        self._added = added
        self._gone = gone
        self._note = note
        self._lock = threading.RLock()
        self._ends = [threading.Lock() for _ in range(_ENDS)]
        self._held: dict[str, dict[int, HeldPart]] = {}
        self._keys: dict[str, bytes] = {}
        self._coming: Counter[str] = Counter()  # by dataset, parts that are on their way
        self._bytes = 0  # of what is held
        os.makedirs(folder, 0o700, exist_ok=True)
        for name in sorted(os.listdir(folder)):
            try:
                found = os.listdir(os.path.join(folder, name)) if _ID.fullmatch(name) else None
            except OSError:
                found = None
            if found is None:
                note(f"{shown(os.path.join(folder, name))} is not a dataset, and is left untouched")
            else:
                self._find(name.decode(), found)

    def _find(self, dataset: str, found: list[bytes]) -> None:
        """Lists the parts that an earlier process has left, and removes what was on its way."""
        folder = os.path.join(self._folder, dataset.encode())
        for name in found:
            if name.endswith(_NEW) or (name.endswith(SUMS) and name.removesuffix(SUMS) not in found):
                _remove(os.path.join(folder, name))
            elif _NUMBER.fullmatch(name) and int(name) < PARTS_MAX:
                self._find_part(dataset, int(name))
        key = None
        with contextlib.suppress(CorruptionError, InputError):  # the coordinator will send it again
            key = read_sealed(os.path.join(folder, _KEY))
        if key is not None and len(key) == KEY_BYTES:
            self._keys[dataset] = key
        self._clear(dataset)

    def _find_part(self, dataset: str, part: int) -> None:
        path = self.path(dataset, part)
        size = 0
        sums = None
        try:
            status = os.stat(path)
            size = status.st_size
            if status.st_nlink == 1:  # else it is the output of a job, too, and counted there
                self._disk.give(-size)
            sums = read_sums(path)
            reason = "its checksums or some of its bytes are missing"
        except (MrcoreError, OSError) as error:
            reason = str(error)
        is_damaged = sums is None or sums.size != size
        if is_damaged:
            self._note(f"a part of a dataset is damaged: {shown(path)}: {reason}")
        size, check = (size, bytes(8)) if sums is None else (sums.size, sums.check)
        self._bytes += size
        self._held.setdefault(dataset, {})[part] = HeldPart(dataset, part, size, check, is_damaged)

    # ---- what is here ---------------------------------------------------------------------------

    def path(self, dataset: str, part: int) -> bytes:
        """Returns the path that a part has, or would have."""
        return os.path.join(self._folder, dataset.encode(), b"%d" % part)

    def tell(self, take: Callable[[list[HeldPart]], None]) -> None:
        """Gives ``take`` all parts that are here. None comes or goes meanwhile, so it must not wait for anything."""
        with self._lock:
            take([one for dataset, parts in self._held.items() for one in self._marked(dataset, parts.values())])

    def _marked(self, dataset: str, parts: Iterable[HeldPart]) -> list[HeldPart]:
        """Returns parts of a dataset as the coordinator hears of them: with the owner."""
        key = self._keys.get(dataset)
        owner = b"" if key is None else owner_mark(key)
        return [msgspec.structs.replace(part, owner=owner) for part in parts]

    def say_again(self, dataset: str, part: int, wanted: HeldPart | None = None) -> bool:
        """Tells of a part once more if it is here, because the coordinator may not know that.

        Args:
            wanted: only if it is sound, and this one.
        """
        with self._lock:
            facts = self._held.get(dataset, {}).get(part)
            if facts is None or wanted not in (None, facts):
                return False
            self._added(*self._marked(dataset, [facts]))
            return True

    def has(self, dataset: str, part: int) -> bool:
        """Whether a part is here."""
        return part in self._held.get(dataset, ())

    def has_any(self, dataset: str) -> bool:
        """Whether there are parts of a dataset here."""
        return bool(self._held.get(dataset))

    def keys(self) -> dict[str, bytes]:
        """Returns the keys of the datasets of which there are parts."""
        return dict(self._keys)

    @property
    def held_bytes(self) -> int | None:
        """The bytes of all parts; None: some are on their way."""
        return None if self._coming.total() else self._bytes

    def open(self, dataset: str, part: int) -> CheckedFile:
        """Opens a part. Errors are those of :class:`mrcore.storage.outputs.checked_parts.CheckedFile`."""
        return CheckedFile(self.path(dataset, part))

    def doubt(self, dataset: str, part: int, error: MrcoreError) -> None:
        """Notes that a part could not be read as it was written, and tells of that once."""
        with self._lock:
            facts = self._held.get(dataset, {}).get(part)
            if facts is not None and not facts.is_damaged:
                self._note(f"a part of a dataset is damaged: {error}")
                self._held[dataset][part] = msgspec.structs.replace(facts, is_damaged=True)
                self.say_again(dataset, part)

    # ---- what comes and goes ----------------------------------------------------------------------

    def keep_key(self, dataset: str, key: bytes) -> None:
        """Learns the key of a dataset, which is on the disk as long as there are parts."""
        with self._lock:
            is_lost = dataset not in self._keys and self.has_any(dataset)
            self._keys[dataset] = key
            if is_lost:
                write_sealed(self._key_of(dataset), key)

    def _key_of(self, dataset: str) -> bytes:
        return os.path.join(self._folder, dataset.encode(), _KEY)

    def _prepare(self, dataset: str) -> None:
        """Makes the folder of a dataset, and writes the key there, if that is not done.

        Raises:
            MrcoreError: the disk does not take it.
        """
        path = self._key_of(dataset)
        with self._lock:
            if not os.path.lexists(path):
                with writing(path):
                    os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
                    sync_directory(self._folder)
                write_sealed(path, self._keys[dataset])

    def _clear(self, dataset: str) -> None:
        """Removes the folder of a dataset of which there are no parts."""
        with self._lock:
            if self._held.get(dataset) or self._coming[dataset]:
                return
            self._held.pop(dataset, None)
            _remove(self._key_of(dataset))
            with contextlib.suppress(OSError):
                os.rmdir(os.path.join(self._folder, dataset.encode()))

    def begin(self, dataset: str, part: int, name: str) -> CheckedWriter:
        """Begins to write a part; ``name`` tells it from others that write the same one. End it, or abandon it."""
        with self._coming_to(dataset):
            self._prepare(dataset)
            writer = CheckedWriter(self.path(dataset, part) + b".%s%s" % (name.encode(), _NEW), self._disk)
            self._count(dataset, 1)
            return writer

    @contextlib.contextmanager
    def _coming_to(self, dataset: str) -> Iterator[None]:
        """Keeps the folder of a dataset while the body runs."""
        self._count(dataset, 1)
        try:
            yield
        finally:
            self._count(dataset, -1)
            self._clear(dataset)

    def _count(self, dataset: str, change: int) -> None:
        with self._lock:
            self._coming[dataset] += change
            if not self._coming[dataset]:
                del self._coming[dataset]

    def abandon(self, dataset: str, writer: CheckedWriter) -> None:
        """Removes what was written of a part."""
        with contextlib.suppress(OSError):
            writer.abandon()
        self._count(dataset, -1)
        self._clear(dataset)

    def end(self, writer: CheckedWriter, facts: HeldPart, *, replaces: bool = True) -> None:
        """Takes a part that was written. It may have come by another way meanwhile.

        Args:
            replaces: whether other bytes give way to it: the facts are those that the coordinator has on record.

        Raises:
            MrcoreError: it is not as it should be, other bytes stay in its place, or the disk does not take it.
        """
        if self.say_again(facts.dataset, facts.part, facts):
            return self.abandon(facts.dataset, writer)
        with self._coming_to(facts.dataset), self._ends[facts.part % _ENDS]:  # or it could get the checksums of another
            if not replaces and self.has(facts.dataset, facts.part):
                self.abandon(facts.dataset, writer)
                raise CorruptionError(f"a different part already exists: {shown(self.path(facts.dataset, facts.part))}")
            self._count(facts.dataset, -1)  # of the writer
            writer.finish(self.path(facts.dataset, facts.part), facts.size_bytes, facts.check)
            return self._take(facts)

    def link(self, source: bytes, facts: HeldPart) -> None:
        """Takes the output of a task as a part. Errors are those of
        :func:`mrcore.storage.outputs.checked_parts.link_checked`.

        Nobody else may link or copy the same part at the time.
        """
        if self.say_again(facts.dataset, facts.part, facts):
            return
        with self._coming_to(facts.dataset), self._ends[facts.part % _ENDS]:
            self._prepare(facts.dataset)
            path = self.path(facts.dataset, facts.part)
            self._discard(facts.dataset, facts.part)
            try:
                link_checked(source, path, facts.size_bytes, facts.check)
            except BaseException:
                remove_counted(path, self._disk)  # its checksums may have had no room
                raise
            self._take(facts)

    def mend(self, facts: HeldPart) -> bool:
        """Returns whether a part is here with the right bytes. If it has lost only its checksums, it gets new ones."""
        if self.say_again(facts.dataset, facts.part, facts):
            return True
        if not self.has(facts.dataset, facts.part):
            return False
        path = self.path(facts.dataset, facts.part)
        try:
            link_checked(path, path, facts.size_bytes, facts.check)
        except MrcoreError:
            return False
        self._take(facts)
        return True

    def _take(self, facts: HeldPart) -> None:
        with self._lock:
            parts = self._held.setdefault(facts.dataset, {})
            old = parts.get(facts.part)
            parts[facts.part] = facts
            self._bytes += facts.size_bytes - (0 if old is None else old.size_bytes)
            self.say_again(facts.dataset, facts.part)

    def _discard(self, dataset: str, part: int) -> bool:
        """Removes a part, or what a process has left of it that was killed; returns whether it was listed."""
        with self._lock:
            facts = self._held.get(dataset, {}).pop(part, None)
            self._bytes -= 0 if facts is None else facts.size_bytes
            _remove(self.path(dataset, part) + SUMS)
            remove_counted(self.path(dataset, part), self._disk)
            return facts is not None

    def drop(self, dataset: str, parts: tuple[int, ...] = (), reason: str = "it was not needed") -> None:
        """Removes some parts of a dataset, or all if none are named."""
        with self._lock:
            for part in parts or tuple(self._held.get(dataset, ())):
                if self.has(dataset, part) and self._discard(dataset, part):
                    self._gone(dataset, part, reason)
            if not parts:
                self._keys.pop(dataset, None)
            self._clear(dataset)


def _remove(path: bytes) -> None:
    with contextlib.suppress(OSError):
        os.unlink(path)
