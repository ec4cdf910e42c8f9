"""Rewrites a journal's state of followed files when inputs are added, removed or spelled differently.

Partitions are named by their paths, and files are ordered by the number of the input that found them, so both must be
translated. The files themselves are identified by inode, so nothing is read again.
"""

from __future__ import annotations

import contextlib
import fnmatch
import glob
import os
from typing import Any

import msgspec
from msgspec.structs import replace
from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.followed import _decode, _State
from mrcore.connectors.files.identity import Position, end_of, name_of, status_of
from mrcore.connectors.files.listing import list_files
from mrcore.connectors.files.renamed_logs import log_of
from mrcore.connectors.messages.positions import offset_position
from mrcore.errors import InputError
from mrcore.formats.discovery.paths import copied_paths
from mrcore.formats.discovery.skipping import Skipping
from mrcore.storage.epochs.epoch_records import Snapshot
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.connectors.files.known_files import Place
    from mrcore.storage.epochs.epoch_records import PartitionCut, Record


def includes(input_path: bytes, path: bytes) -> bool:
    """Whether ``path`` equals or lies within a file, directory or pattern, judging by the names alone."""
    parts = input_path.rstrip(b"/").split(b"/")
    names = path.split(b"/")
    if names[: len(parts)] == parts:
        return True
    if b"**" in parts:
        return fnmatch.fnmatchcase(path, input_path.replace(b"/**/", b"/*"))
    return glob.has_magic(input_path) and len(names) >= len(parts) and all(map(fnmatch.fnmatchcase, names, parts))


def shared_file(removed: bytes, others: Sequence[bytes]) -> bytes | None:
    """Returns a file of the removed input that one of the other inputs also includes, or None."""
    files = dict(_files_of(removed))
    return next((files[key] for path in others for key, _ in _files_of(path) if key in files), None)


def _files_of(path: bytes) -> Iterator[tuple[tuple[int, int], bytes]]:
    """Yields the key and the path of each file that an input includes; nothing if it cannot be listed."""
    with contextlib.suppress(InputError):
        files = (
            list_files(path, Skipping(copied_paths((), all_files=True)), is_bounded=False)
            if _is_directory_or_pattern(path)
            else []
        )
        files += [(path, status)] if (status := status_of(path)) is not None and status.is_regular else []
        yield from [(status.key, file) for file, status in files]


def _is_directory_or_pattern(path: bytes) -> bool:
    """Whether an input is a directory or a pattern."""
    return os.path.isdir(path) or (glob.has_magic(path) and not os.path.lexists(path))


def with_inputs(records: Sequence[Record], before: Sequence[bytes], now: Mapping[int, bytes]) -> list[Record]:
    """Returns the records of a journal, rewritten for a changed list of inputs.

    Args:
        before: the inputs with which the records were written.
        now: the new inputs in order, each keyed by its index in ``before``. Higher keys are added inputs. Inputs whose
            index is missing are removed with their partitions; in that case no epoch may follow the checkpoint.
    """
    if not records or dict(enumerate(before)) == now:
        return list(records)
    change = _Change(before, now)
    if not isinstance(records[0], Snapshot):
        records = [Snapshot(0, (), 0, TIME_MIN, ()), *records]
    assert isinstance(records[0], Snapshot)
    state = change.state(_decode(records[0].found, _inputs_checksum(before)))
    first, *epochs = [replace(record, partitions=change.cuts(record.partitions)) for record in records]
    current = [position_of(cut) for record in (first, *epochs) for cut in record.partitions]
    state.ended += change.read_already(state, [position for position in current if position is not None])
    return [replace(first, found=msgspec.msgpack.encode(state, order="deterministic")), *epochs]


class _Change:
    """Translates paths and input numbers from the old inputs to the new. See :func:`with_inputs` for the arguments."""

    def __init__(self, before: Sequence[bytes], now: Mapping[int, bytes]) -> None:
        self._old_inputs = before
        self._new_inputs = now

    def state(self, state: _State) -> _State:
        """Returns the saved state of the file source, translated to the new inputs."""
        memory = _with_positions(state.memory, self._position)
        mark = memory.mark
        mark.inputs = self._number(min(mark.inputs, len(self._old_inputs)))
        if mark.through is not None:
            mark.through = self._place(mark.through) or (self._number(mark.through[0]), b"")
        begun = [(place, *rest) for old, *rest in state.begun if (place := self._place(old)) is not None]
        ended = [(path, self._position(end)) for old, end in state.ended if (path := self._path(old)) is not None]
        renamed = [(log, self._position(end)) for old, end in state.renamed if (log := self._path(old)) is not None]
        paths = _inputs_checksum(list(self._new_inputs.values()))
        return replace(state, paths=paths, memory=memory, begun=begun, ended=ended, renamed=renamed)

    def cuts(self, cuts: Sequence[PartitionCut]) -> tuple[PartitionCut, ...]:
        """Returns the journal positions of the partitions that remain, with their new names and paths."""
        new_cuts = []
        for cut in cuts:
            if (name := self._path(cut.name.encode(), lambda path: name_of(path).encode())) is not None:
                position = _with_positions(position_of(cut), self._position)
                encoded = msgspec.msgpack.encode(position) if cut.position else b""
                new_cuts.append(replace(cut, name=name.decode(), position=encoded))
        return tuple(new_cuts)

    def read_already(self, state: _State, current: Sequence[Position]) -> Iterator[tuple[bytes, Position]]:
        """Yields the path and start position of each added input that was already read under another name.

        A rotated log is an example.
        """
        ends_by_key = {end.file.key: end for end in (*state.memory.last, *state.memory.rotated)}
        retained_inputs = [path for number, path in self._new_inputs.items() if number < len(self._old_inputs)]
        for path in list(self._new_inputs.values())[len(retained_inputs) :]:
            if (status := status_of(path)) is None or any(includes(input_path, path) for input_path in retained_inputs):
                continue
            if status.key in ends_by_key:
                yield path, replace(ends_by_key[status.key], path=path)
            elif any(position.file.key == status.key for position in current):  # its partition reads the rest
                yield path, end_of(path, status)

    def _number(self, number: int) -> int:
        """Returns the new index of an input, given its old index."""
        return sum([old_number < number for old_number in self._new_inputs])

    def _place(self, place: Place) -> Place | None:
        """Translates an (input number, path) pair to the new inputs. Returns None if its input was removed."""
        number, path = place
        if log_of(path) is not None:
            return (0, new_path) if (new_path := self._path(path)) is not None else None
        if number not in self._new_inputs:
            return None
        return self._number(number), _rebase_path(path, self._old_inputs[number], self._new_inputs[number])

    def _path(self, path: bytes, spell: Callable[[bytes], bytes] = bytes) -> bytes | None:
        """Returns a path as spelled under the new inputs, or None if the first input that included it was removed."""
        if (log := log_of(path)) is not None:
            return (new_log := self._path(log, spell)) and new_log + path[len(log) :]
        owners = [number for number, old_input in enumerate(self._old_inputs) if includes(spell(old_input), path)]
        if not owners:
            return path
        number = owners[0]
        return (
            _rebase_path(path, spell(self._old_inputs[number]), spell(self._new_inputs[number]))
            if number in self._new_inputs
            else None
        )

    def _position(self, position: Position) -> Position:
        """Returns a position with its new path. A rotated file moves with the input in the same directory."""
        path = self._path(position.path) or position.path
        for number, old in enumerate(self._old_inputs):
            folder = os.path.dirname(path)
            if number in self._new_inputs and folder == os.path.dirname(old) and not os.path.isdir(folder):
                path = _rebase_path(path, folder, os.path.dirname(self._new_inputs[number]))
        return replace(position, path=path)


def _rebase_path(path: bytes, old: bytes, new: bytes) -> bytes:
    """Returns ``path`` with the prefix from an input's old spelling replaced by the prefix from its new spelling."""
    # Strip common trailing components, such as a pattern.
    while old != new and os.path.basename(old) == os.path.basename(new) and path != old:
        old = os.path.dirname(old)
        new = os.path.dirname(new)
    old = old.rstrip(b"/")
    new = new.rstrip(b"/")
    return new + path[len(old) :] if (path + b"/").startswith(old + b"/") else path


def position_of(cut: PartitionCut) -> Position | None:
    """Returns the file position in a journal entry, or None if the partition has no file yet or reads messages."""
    if not cut.position or offset_position(cut.position) is not None:
        return None
    position: Position | None = msgspec.msgpack.decode(cut.position, type=Position | None)
    return position


def _with_positions(value: Any, change: Callable[[Position], Position]) -> Any:
    """Returns a copy of nested structs and sequences, with ``change`` applied to every position in them."""
    if isinstance(value, list | tuple):
        return type(value)([_with_positions(item, change) for item in value])
    if not isinstance(value, msgspec.Struct):
        return value
    copy = type(value)(*[_with_positions(field, change) for field in msgspec.structs.astuple(value)])
    return change(copy) if isinstance(copy, Position) else copy


def _inputs_checksum(paths: Sequence[bytes]) -> int:
    """Returns the checksum that identifies a list of inputs in the saved state of followed files."""
    return xxh3_64_intdigest(b"\0".join(paths))
