"""A stream's state directory that only caches an object store. A change is committed once the store has it."""

from __future__ import annotations

import contextlib
import os
import re
import time

from msgspec.structs import replace

from mrcore.storage.epochs import dead_letters
from mrcore.storage.epochs.epoch_records import Snapshot, decode, encode
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import open_journal
from mrcore.streaming.failover.entries import JOURNAL, NOTE_BYTES_MAX, NOTE_NAME, Contents, Letters, corrupt_state_error
from mrcore.streaming.runner.state_folder import PROGRAM, RUNS, StateFolder, decode_identity, decode_records
from mrcore.streaming.runner.stored_functions import FILE as FUNCTIONS
from mrcore.streaming.state.table_files import TABLES, table_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import TracebackType

    from mrcore.storage.epochs.epoch_records import Epoch, Record
    from mrcore.storage.journals.journal_file import Position
    from mrcore.streaming.failover.holder import StateHolder
    from mrcore.streaming.runner.state_folder import Identity

NOTES_S = 2.0
"""The time after which the sinks' progress files get their own journal entry, if no epoch's entry has included them."""


def checked_state(url: str, contents: Contents) -> tuple[Identity, list[Record]]:
    """Validates the stored state of a stream that has started, and returns its identity and journal records.

    Raises:
        CorruptionError: the ID is invalid, or a record names a file that the state lacks, which could be any path.
    """
    identity = decode_identity(url.encode(), contents.identity)
    if not re.fullmatch("[0-9a-f]{16}", identity.id):
        raise corrupt_state_error(
            url + JOURNAL, f"the stream's ID is {identity.id[:40]!r}, expected 16 hexadecimal digits"
        )
    records = decode_records(url.encode(), contents.records, None)
    present = {file.name for file in contents.files}
    if missing := [name for name in _files_of(records) if name not in present]:
        raise corrupt_state_error(
            url + JOURNAL,
            f"the journal needs the file {missing[0][:200]!r}, but does not record which object stores it",
        )
    return identity, records


def counters_of(url: str, contents: Contents, last: Record) -> dict[str, int]:
    """Returns the totals of a state in a store, given its last record."""
    refusals = dead_letters.decode_refusals(url, contents.notes.get(dead_letters.REFUSALS))
    return dead_letters.with_refused(dict(last.counters), refusals.refused)


def fill_cache(holder: StateHolder) -> None:
    """Builds a local state directory in the holder's cache from the contents of the store."""
    contents = holder.journal.contents
    if not contents.identity:
        return
    _, records = checked_state(holder.url, contents)
    holder.download()
    replace_file(os.path.join(holder.cache, PROGRAM), contents.identity, sync=False)
    epochs = contents.records
    with open_journal(RealDisk(holder.cache), 0)[0] as journal:
        if records and isinstance(records[0], Snapshot):
            journal.compact(epochs[0])
            epochs = epochs[1:]
        for epoch in epochs:
            journal.append([epoch], sync=False)


def _files_of(records: Sequence[Record]) -> list[str]:
    """Returns the paths, relative to the state directory, of the files that the records refer to."""
    names = [table_path(TABLES, version).decode() for record in records for version in record.tables]
    for snapshot in [record for record in records if isinstance(record, Snapshot)]:
        names += [f"{RUNS.decode()}/{name}" for name in (*[run.file for run in snapshot.runs], *snapshot.kept)]
    return list(dict.fromkeys(names))


class StoreFolder(StateFolder):
    """A :class:`mrcore.streaming.runner.state_folder.StateFolder` that commits every change to an object store.

    A first start or an upgrade changes only the cache. :meth:`commit` then stores all of those changes in one entry.
    """

    def __init__(self, holder: StateHolder, identity: Identity) -> None:
        super().__init__(holder.cache, identity, "epoch")
        self._holder = holder
        self._opened_with = list(self.records)  # a copy, because recovery replaces self.records
        self._noted_s = time.monotonic()

    def commit(self) -> None:
        """Stores the program and the journal with which the directory was opened."""
        has_functions = os.path.exists(os.path.join(self.path, FUNCTIONS))
        stored = self._holder.journal.contents
        contents = Contents(
            read_own_file(os.path.join(self.path, PROGRAM)) or b"",
            tuple(map(encode, self._opened_with)),
            self._holder.upload([*_files_of(self._opened_with), *([FUNCTIONS.decode()] if has_functions else [])]),
            self._notes(),
            is_finished=stored.is_finished,
            checkpoint_at=stored.checkpoint_at,
        )
        if contents != stored:
            self._holder.journal.replace(lambda _: contents)
        self._holder.delete_answers()

    def check_held(self) -> None:
        """Raises OutputExistsError if another process has taken over."""
        self._holder.check()

    def check_recent(self) -> None:
        """Checks that the lease is still held, unless it was renewed too recently to have expired."""
        self._holder.check_recent()

    def finish(self) -> None:
        """Marks the stream as finished, so that standbys know that nothing is left to do."""
        with self._holder.journal.lock:
            self._holder.journal.append(Contents(notes=self._notes(), is_finished=True))

    def poll_background_work(self, sync_output: Callable[[], None]) -> bool:
        """Checks the lease and stores the sinks' progress before the base class's periodic maintenance.

        Blocks while the lease cannot be renewed.
        """
        self.check_recent()
        if time.monotonic() - self._noted_s >= NOTES_S:
            self._store_notes()
        return super().poll_background_work(sync_output)

    def sync_refusal_log(self, path: bytes, offset: int) -> None:
        self._holder.upload_refusals(path, offset)

    def publish_refused(self, stem: str) -> None:
        self._holder.check()
        self._holder.move_letters(dead_letters.NAME, stem)

    def remove_refusal_log(self, path: bytes) -> None:
        self._store_notes()  # they record that the epoch is settled
        self._holder.delete_refusals(path)
        super().remove_refusal_log(path)

    def _notes(self) -> dict[str, bytes]:
        """Returns the contents of the sinks' progress files, by name.

        While sinks run, hold the journal's lock until the result is stored, or it may overwrite newer progress.
        """
        with reading(self.path):
            names = sorted([name for name in os.listdir(os.fsdecode(self.path)) if re.fullmatch(NOTE_NAME, name)])
        notes = {name: read_own_file(os.path.join(self.path, name.encode())) for name in names}
        assert all(len(text or b"") <= NOTE_BYTES_MAX for text in notes.values()), (
            "a sink's progress file is too large: use keep()"
        )
        return {name: text for name, text in notes.items() if text is not None}

    def _store_notes(self) -> None:
        """Appends a journal entry with the sinks' progress files, if they have changed."""
        self._noted_s = time.monotonic()
        with self._holder.journal.lock:
            stored = self._holder.journal.contents
            if (notes := self._notes()) != stored.notes:
                self._holder.journal.append(Contents(notes=notes, is_finished=stored.is_finished))

    def _write_epoch(self, record: Epoch) -> None:
        """Commits an epoch to the store, with its new join tables and dead letters, and then to the local journal."""
        holder = self._holder
        holder.check_recent()
        present = {file.name for file in holder.journal.contents.files}
        tables = holder.upload([name for name in _files_of([record]) if name not in present])
        with holder.journal.lock:
            added = Contents(records=(encode(record),), files=tables, notes=self._notes())
            if os.path.exists(os.path.join(self.path, dead_letters.NAME)):
                letters = Letters(record.epoch, holder.upload([dead_letters.NAME.decode()])[0])
                holder.journal.append(replace(added, letters=letters), lambda: holder.publish_letters(letters))
            else:
                holder.journal.append(added)
        self._noted_s = time.monotonic()
        self._journal.append(added.records, sync=False)

    def _write_snapshot(self, snapshot: Snapshot, position: Position, sync_output: Callable[[], None]) -> None:
        """Uploads a checkpoint's runs, and compacts first the store's journal and then the local one."""
        holder = self._holder
        sync_output()
        holder.check_recent()
        runs = holder.upload(_files_of([replace(snapshot, tables=())]))

        def with_snapshot(before: Contents) -> Contents:
            later_epochs = [record for record in map(decode, before.records) if record.epoch > snapshot.epoch]
            records = [snapshot, *later_epochs]
            files = {file.name: file for file in (*before.files, *runs)}
            needed_files = [files.pop(name) for name in (*_files_of(records), FUNCTIONS.decode()) if name in files]
            holder.forget(list(files))
            return replace(
                before,
                records=tuple(map(encode, records)),
                files=tuple(needed_files),
                notes=self._notes(),
                letters=None,
                checkpoint_at=time.time(),
            )

        holder.journal.replace(with_snapshot)
        self._journal.compact(encode(snapshot), position)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        with contextlib.nullcontext() if kind is None else self._holder.giving_up():
            super().__exit__(kind, error, tb)
