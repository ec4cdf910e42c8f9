"""The live part of a view, as its stream writes it: a key file for each epoch, of which neighbours are merged.

A *generation* is the epochs between two cuts. No file has epochs of two generations, so that a version can take all
files behind its cut, and no others. A file is merged with the one before it as soon as that is not much larger. So a
generation has few files, and a key is written again only a few times (O'Neil et al., "The log-structured merge-tree",
Acta Informatica 33, 1996).

Only the stream writes here, but for one thing: a batch job notes in ``STREAM`` which view the files are for. Both
change that file only in their turn (:func:`mrcore.storage.filesystem.folder_lock.taking_turn`).
"""

from __future__ import annotations

import bisect
import contextlib
import os
import secrets

from msgspec.structs import replace

from mrcore.errors import CorruptionError, InputError, shown
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.folder_lock import taking_turn
from mrcore.storage.outputs.key_file import KeyFile, write_key_file
from mrcore.views.documents import (
    CURRENT,
    LIVE,
    STREAM,
    Current,
    Live,
    Part,
    StreamNotes,
    Watched,
    now_us,
    write_document,
)
from mrcore.views.kinds import merge

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from typing_extensions import Buffer

GROWTH = 2
"""A file that is at most so many times larger than what is newer is merged with that."""
SMALL_BYTES = 64 << 10
"""A smaller file is merged with whatever follows: that costs less than all readers' searches in one more file."""
CUTS_MAX = 16
"""How many cuts a batch job can choose from. Each costs the readers some more files."""
UNCLAIMED_US = 24 * 3600 * 1_000_000
"""If no batch job has begun to write a view so long after a cut, the cut was taken for something else."""
_ANEW = "start a stream with a new state"


class Generations:
    """The files of a stream's view.

    Args:
        folder: has ``STREAM``.
        begun: what there was at the snapshot with which the stream begins.

    Attributes:
        live: what there is now; :meth:`show` tells readers.

    Raises:
        CorruptionError: a file is damaged or gone.
        OutputExistsError, DiskFullError: one cannot be written.
    """

    def __init__(self, folder: bytes, begun: Live) -> None:
        self.folder = folder
        self.live = begun
        self._notes = Watched(os.path.join(folder, STREAM), StreamNotes)
        self._current = Watched(b"", Current)
        self._token = secrets.token_hex(4)  # readers may still have the files of an earlier run, cut in other ways
        self._follow_notes()

    @property
    def notes(self) -> StreamNotes:
        """What ``STREAM`` says now."""
        notes = self._notes.read()
        if notes is None or notes.id != self.live.stream:
            raise CorruptionError(f"the live part of a view is missing: {shown(self.folder)}: {_ANEW}")
        return notes

    @property
    def current(self) -> Current | None:
        """The version of the view that the files are for, whatever its stream is; None: there is none that parses."""
        view = self.notes.view
        path = os.path.join(os.fsencode(view), CURRENT)
        self._current = self._current if path == self._current.path else Watched(path, Current)
        with contextlib.suppress(CorruptionError, InputError):  # its readers say so; the stream only keeps more files
            return self._current.read() if view else None
        return None

    def wants(self, epoch: int) -> bool:
        """Whether a reader may ever need the rows of an epoch."""
        notes = self.notes
        return epoch > notes.since and bool(notes.cuts or notes.rank)

    def add(self, epoch: int, records: Iterable[Buffer]) -> None:
        """Takes the sorted records of the next epoch with rows."""
        self._drop()
        if self.wants(epoch):  # which that may have changed
            self._merge([*self.live.parts, self._write(epoch, epoch, records)])

    def move_on(self, epoch: int, watermark: int) -> None:
        """Notes that the files have all rows up to an epoch."""
        self.live = replace(self.live, epoch=max(epoch, self.live.epoch), watermark=max(watermark, self.live.watermark))

    def cut(self, epoch: int, watermark: int) -> None:
        """Begins a generation behind an epoch, durably. The journal must have that epoch for good."""
        self._drop()
        with taking_turn(self.folder):
            notes = self.notes
            served = self._served()
            cuts = sorted({*notes.cuts, epoch})
            if len(cuts) > CUTS_MAX:
                cuts.remove(next(one for one in cuts if one != served))
            since = notes.since if notes.rank or served is not None else cuts[0]
            self._note(replace(notes, since=since, cuts=tuple(cuts), cut_time=now_us(), watermark=watermark))
        self._merge(self.live.parts)

    def show(self, pinned: Collection[str]) -> None:
        """Tells readers what there is, and removes the other files.

        Args:
            pinned: names of files that stay for a snapshot of the stream.
        """
        self._drop()
        write_document(os.path.join(self.folder, LIVE), self.live, sync=False)
        kept = {*pinned, *[part.name for part in self.live.parts]}
        with writing(self.folder):
            for name in os.listdir(os.fsdecode(self.folder)):
                if name.endswith(".keys") and name not in kept:
                    os.unlink(os.path.join(self.folder, name.encode()))

    def sync(self, parts: Iterable[Part]) -> None:
        """Makes files durable; from any thread."""
        with writing(self.folder):
            for part in parts:
                sync_file(os.path.join(self.folder, part.name.encode()))
            sync_file(self.folder)

    def _served(self) -> int | None:
        """Returns the epoch behind which readers take the files; None: they take none."""
        current = self.current
        if current is None or current.stream is None or current.stream.id != self.live.stream:
            return None
        return 0 if current.cut is None else current.cut.epoch

    def _drop(self) -> None:
        """Lets go of the generations that a batch part has replaced, or that nobody has wanted."""
        notes = self.notes
        served = self._served()
        if served is not None and served > notes.since:
            with taking_turn(self.folder):
                with writing(self._current.path):  # else a power failure could bring back a version that needs them
                    sync_file(os.path.dirname(self._current.path))
                notes = self.notes
                self._note(replace(notes, since=served, cuts=tuple([one for one in notes.cuts if one >= served])))
        elif notes.cuts and not notes.view and now_us() - notes.cut_time > UNCLAIMED_US:
            with taking_turn(self.folder):
                if not self.notes.view:
                    self._note(replace(notes, since=max(self.live.epoch, notes.cuts[-1]), cuts=()))

    def _note(self, notes: StreamNotes) -> None:
        write_document(self._notes.path, notes)
        self._follow_notes()

    def _follow_notes(self) -> None:
        notes = self.notes
        parts = tuple([part for part in self.live.parts if part.last > notes.since])
        self.live = replace(self.live, since=notes.since, parts=parts)

    def _merge(self, parts: Iterable[Part]) -> None:
        """Makes these the files, after it has merged those that are due."""
        cuts = self.notes.cuts
        groups = list[list[Part]]()
        for part in parts:
            group = [part]
            while groups and bisect.bisect_left(cuts, groups[-1][0].first) == bisect.bisect_left(cuts, part.last):
                if _size(groups[-1]) > max(SMALL_BYTES, GROWTH * _size(group)):
                    break
                group = groups.pop() + group
            groups.append(group)
        self.live = replace(self.live, parts=tuple([self._one_of(group) for group in groups]))
        self._follow_notes()

    def _one_of(self, parts: list[Part]) -> Part:
        if len(parts) == 1:
            return parts[0]
        form = self.notes.form
        try:
            paths = [os.path.join(self.folder, part.name.encode()) for part in reversed(parts)]
            files = [KeyFile(path, is_sum=form.kind == "counts", remedy=_ANEW) for path in paths]
        except FileNotFoundError as error:
            raise CorruptionError(f"a view file is missing: {shown(error.filename)}: {_ANEW}") from error
        return self._write(parts[0].first, parts[-1].last, merge(form, [file.scan() for file in files]))

    def _write(self, first: int, last: int, records: Iterable[Buffer]) -> Part:
        name = f"{first:012}-{last:012}-{self._token}.keys"
        path = os.path.join(self.folder, name.encode())
        is_sum = self.notes.form.kind == "counts"
        return Part(name, *write_key_file(path, records, is_sum=is_sum, sync=False), first, last)


def _size(parts: list[Part]) -> int:
    return sum([part.size for part in parts])
