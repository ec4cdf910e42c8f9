"""Stores dataset parts on a worker's disk::

    datasets/ID/key         sealed: the key with which the parts of a dataset are read
    datasets/ID/N           part N
    datasets/ID/N.sums      checksums of its blocks
    datasets/ID/N.NAME.new  a part that is being written

ID identifies one attempt to write a dataset, so parts from different attempts never mix. A restarted worker finds its
parts and deletes the incomplete ones.

A corrupt or unreadable part is kept until the coordinator orders its deletion: it may be the last replica, and most of
its blocks are still good.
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
_LOCK_STRIPES = 64  # the number of striped locks that guard moving a part into place


class PartStore:
    """The dataset parts on one worker's disk. It is thread-safe.

    Args:
        folder: the ``datasets`` directory, which is created if necessary.
        disk: the disk budget for all of the worker's files.
        added: called when a part is added or its state changes, in the order of the changes. It must not block.
        gone: called with the dataset, the part number and the reason when a part is removed.
        note: writes a line to the log.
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
        self._part_locks = [threading.Lock() for _ in range(_LOCK_STRIPES)]
        self._parts: dict[str, dict[int, HeldPart]] = {}
        self._keys: dict[str, bytes] = {}
        self._active_writes: Counter[str] = Counter()  # the number of writes in progress, by dataset
        self._bytes = 0  # the total size of the stored parts
        os.makedirs(folder, 0o700, exist_ok=True)
        for name in sorted(os.listdir(folder)):
            try:
                file_names = os.listdir(os.path.join(folder, name)) if _ID.fullmatch(name) else None
            except OSError:
                file_names = None
            if file_names is None:
                note(f"{shown(os.path.join(folder, name))} is not a dataset, and is left untouched")
            else:
                self._load_dataset(name.decode(), file_names)

    def _load_dataset(self, dataset: str, file_names: list[bytes]) -> None:
        """Loads the parts and key that an earlier process left for a dataset, and deletes incomplete files."""
        directory = os.path.join(self._folder, dataset.encode())
        for name in file_names:
            if name.endswith(_NEW) or (name.endswith(SUMS) and name.removesuffix(SUMS) not in file_names):
                _remove(os.path.join(directory, name))
            elif _NUMBER.fullmatch(name) and int(name) < PARTS_MAX:
                self._load_part(dataset, int(name))
        key = None
        with contextlib.suppress(CorruptionError, InputError):  # the coordinator will send it again
            key = read_sealed(os.path.join(directory, _KEY))
        if key is not None and len(key) == KEY_BYTES:
            self._keys[dataset] = key
        self._remove_if_empty(dataset)

    def _load_part(self, dataset: str, part: int) -> None:
        """Indexes a part found on disk, and marks it as corrupt if its checksums are missing or its size is wrong."""
        path = self.path(dataset, part)
        size = 0
        sums = None
        try:
            status = os.stat(path)
            size = status.st_size
            if status.st_nlink == 1:  # otherwise it is also a job's output, and is counted there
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
        self._parts.setdefault(dataset, {})[part] = HeldPart(dataset, part, size, check, is_damaged)

    # ---- queries ---------------------------------------------------------------------------

    def path(self, dataset: str, part: int) -> bytes:
        """Returns the path that a part has, or would have."""
        return os.path.join(self._folder, dataset.encode(), b"%d" % part)

    def with_all_parts(self, callback: Callable[[list[HeldPart]], None]) -> None:
        """Passes the list of all stored parts to a callback. It runs under the lock, so it must not block."""
        with self._lock:
            callback(
                [
                    part
                    for dataset, parts in self._parts.items()
                    for part in self._with_owner_mark(dataset, parts.values())
                ]
            )

    def _with_owner_mark(self, dataset: str, parts: Iterable[HeldPart]) -> list[HeldPart]:
        """Returns the parts tagged with a hash of the dataset's key, by which a coordinator recognizes its own."""
        key = self._keys.get(dataset)
        owner = b"" if key is None else owner_mark(key)
        return [msgspec.structs.replace(part, owner=owner) for part in parts]

    def report_part(self, dataset: str, part: int, expected: HeldPart | None = None) -> bool:
        """Reports a stored part to the coordinator, which may not know of it. Returns whether it was reported.

        Args:
            expected: if given, the part is reported only if it is intact and matches this description.
        """
        with self._lock:
            facts = self._parts.get(dataset, {}).get(part)
            if facts is None or expected not in (None, facts):
                return False
            self._added(*self._with_owner_mark(dataset, [facts]))
            return True

    def has(self, dataset: str, part: int) -> bool:
        """Returns whether a part is stored here."""
        return part in self._parts.get(dataset, ())

    def has_any(self, dataset: str) -> bool:
        """Returns whether any part of a dataset is stored here."""
        return bool(self._parts.get(dataset))

    def keys(self) -> dict[str, bytes]:
        """Returns the keys of the stored datasets, by dataset id."""
        return dict(self._keys)

    @property
    def held_bytes(self) -> int | None:
        """The total size of the stored parts in bytes, or None while any part is being written."""
        return None if self._active_writes.total() else self._bytes

    def open(self, dataset: str, part: int) -> CheckedFile:
        """Opens a part. Errors are those of :class:`mrcore.storage.outputs.checked_parts.CheckedFile`."""
        return CheckedFile(self.path(dataset, part))

    def mark_corrupt(self, dataset: str, part: int, error: MrcoreError) -> None:
        """Marks a part as corrupt after a failed read, and reports it the first time."""
        with self._lock:
            facts = self._parts.get(dataset, {}).get(part)
            if facts is not None and not facts.is_damaged:
                self._note(f"a part of a dataset is damaged: {error}")
                self._parts[dataset][part] = msgspec.structs.replace(facts, is_damaged=True)
                self.report_part(dataset, part)

    # ---- adding and removing parts ----------------------------------------------------------------------

    def keep_key(self, dataset: str, key: bytes) -> None:
        """Stores a dataset's key. The key is kept on disk for as long as the dataset has parts here."""
        with self._lock:
            is_key_file_lost = dataset not in self._keys and self.has_any(dataset)
            self._keys[dataset] = key
            if is_key_file_lost:
                write_sealed(self._key_path(dataset), key)

    def _key_path(self, dataset: str) -> bytes:
        return os.path.join(self._folder, dataset.encode(), _KEY)

    def _prepare(self, dataset: str) -> None:
        """Creates a dataset's directory and key file, unless they exist.

        Raises:
            MrcoreError: they cannot be written.
        """
        path = self._key_path(dataset)
        with self._lock:
            if not os.path.lexists(path):
                with writing(path):
                    os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
                    sync_directory(self._folder)
                write_sealed(path, self._keys[dataset])

    def _remove_if_empty(self, dataset: str) -> None:
        """Removes a dataset's directory if it has no parts and no writes in progress."""
        with self._lock:
            if self._parts.get(dataset) or self._active_writes[dataset]:
                return
            self._parts.pop(dataset, None)
            _remove(self._key_path(dataset))
            with contextlib.suppress(OSError):
                os.rmdir(os.path.join(self._folder, dataset.encode()))

    def begin(self, dataset: str, part: int, name: str) -> CheckedWriter:
        """Returns a writer for a new part, which the caller must pass to :meth:`end` or :meth:`abandon`.

        ``name`` distinguishes concurrent writers of the same part.
        """
        with self._writing_to(dataset):
            self._prepare(dataset)
            writer = CheckedWriter(self.path(dataset, part) + b".%s%s" % (name.encode(), _NEW), self._disk)
            self._adjust_active_writes(dataset, 1)
            return writer

    @contextlib.contextmanager
    def _writing_to(self, dataset: str) -> Iterator[None]:
        """Protects a dataset's directory from removal while the body runs."""
        self._adjust_active_writes(dataset, 1)
        try:
            yield
        finally:
            self._adjust_active_writes(dataset, -1)
            self._remove_if_empty(dataset)

    def _adjust_active_writes(self, dataset: str, change: int) -> None:
        with self._lock:
            self._active_writes[dataset] += change
            if not self._active_writes[dataset]:
                del self._active_writes[dataset]

    def abandon(self, dataset: str, writer: CheckedWriter) -> None:
        """Deletes a partially written part."""
        with contextlib.suppress(OSError):
            writer.abandon()
        self._adjust_active_writes(dataset, -1)
        self._remove_if_empty(dataset)

    def end(self, writer: CheckedWriter, facts: HeldPart, *, replaces: bool = True) -> None:
        """Verifies a fully written part and adds it to the store, unless an identical one has arrived meanwhile.

        Args:
            replaces: whether to overwrite a different existing part. Use it only if ``facts`` comes from the
                coordinator's records.

        Raises:
            MrcoreError: the part does not match ``facts``, a different part exists and may not be replaced, or the
                write fails.
        """
        if self.report_part(facts.dataset, facts.part, facts):
            return self.abandon(facts.dataset, writer)
        # Without the lock, the part could end up with another writer's checksums.
        with self._writing_to(facts.dataset), self._part_locks[facts.part % _LOCK_STRIPES]:
            if not replaces and self.has(facts.dataset, facts.part):
                self.abandon(facts.dataset, writer)
                raise CorruptionError(
                    "the dataset part already exists with different contents: "
                    f"{shown(self.path(facts.dataset, facts.part))}"
                )
            self._adjust_active_writes(facts.dataset, -1)  # release the count that begin() took for the writer
            writer.finish(self.path(facts.dataset, facts.part), facts.size_bytes, facts.check)
            return self._register_part(facts)

    def link(self, source: bytes, facts: HeldPart) -> None:
        """Adds a task's output as a part by hard-linking it.

        No other thread may link or copy the same part concurrently. Raises the same errors as
        :func:`mrcore.storage.outputs.checked_parts.link_checked`.
        """
        if self.report_part(facts.dataset, facts.part, facts):
            return
        with self._writing_to(facts.dataset), self._part_locks[facts.part % _LOCK_STRIPES]:
            self._prepare(facts.dataset)
            path = self.path(facts.dataset, facts.part)
            self._discard(facts.dataset, facts.part)
            try:
                link_checked(source, path, facts.size_bytes, facts.check)
            except BaseException:
                remove_counted(path, self._disk)  # the disk may have been too full for its checksums
                raise
            self._register_part(facts)

    def repair_in_place(self, facts: HeldPart) -> bool:
        """Returns whether a part is stored with the right bytes, rebuilding its checksums if only they were lost."""
        if self.report_part(facts.dataset, facts.part, facts):
            return True
        if not self.has(facts.dataset, facts.part):
            return False
        path = self.path(facts.dataset, facts.part)
        try:
            link_checked(path, path, facts.size_bytes, facts.check)
        except MrcoreError:
            return False
        self._register_part(facts)
        return True

    def _register_part(self, facts: HeldPart) -> None:
        """Adds or replaces a part in the index, and reports it to the coordinator."""
        with self._lock:
            parts = self._parts.setdefault(facts.dataset, {})
            old = parts.get(facts.part)
            parts[facts.part] = facts
            self._bytes += facts.size_bytes - (0 if old is None else old.size_bytes)
            self.report_part(facts.dataset, facts.part)

    def _discard(self, dataset: str, part: int) -> bool:
        """Deletes a part's files, including any left by a killed process. Returns whether the part was indexed."""
        with self._lock:
            facts = self._parts.get(dataset, {}).pop(part, None)
            self._bytes -= 0 if facts is None else facts.size_bytes
            _remove(self.path(dataset, part) + SUMS)
            remove_counted(self.path(dataset, part), self._disk)
            return facts is not None

    def drop(self, dataset: str, parts: tuple[int, ...] = (), reason: str = "it was not needed") -> None:
        """Removes some parts of a dataset, or all if none are named."""
        with self._lock:
            for part in parts or tuple(self._parts.get(dataset, ())):
                if self.has(dataset, part) and self._discard(dataset, part):
                    self._gone(dataset, part, reason)
            if not parts:
                self._keys.pop(dataset, None)
            self._remove_if_empty(dataset)


def _remove(path: bytes) -> None:
    with contextlib.suppress(OSError):
        os.unlink(path)
