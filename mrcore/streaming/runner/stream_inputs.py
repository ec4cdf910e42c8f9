"""Compares the inputs of a stream with those in its state: which are the same, new or removed."""

from __future__ import annotations

import os
from typing import NamedTuple

import msgspec

from mrcore.base.urls import is_url
from mrcore.connectors.files.changed_inputs import includes
from mrcore.errors import plain_text
from mrcore.storage.inputs.mapped import STDIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class Input(msgspec.Struct, frozen=True, array_like=True):
    """An input of a stream: a file, a directory, a pattern, or the URL of a message source.

    Attributes:
        path: the absolute path. Symlinks are not resolved, because rotation may retarget them.
        resolved: the path with symlinks resolved as of the stream's last start.
    """

    path: bytes
    resolved: bytes


class Match(NamedTuple):
    """The inputs with which a stream resumes.

    Attributes:
        inputs: the stored inputs in their order, spelled as the user gives them now, followed by the new inputs.
        removed: the indexes in ``inputs`` of those that the user no longer gives.
    """

    inputs: tuple[Input, ...]
    removed: tuple[int, ...]


def absolute(path: bytes) -> bytes:
    """Returns an absolute path. Unlike ``abspath``, it resolves ``symlink/..`` as the OS does."""
    before, dots, after = (path + b"/").rpartition(b"/../")
    return os.path.abspath(os.path.join(os.path.realpath(before + dots), after.lstrip(b"/")) if dots else path)


def inputs_of(paths: Iterable[str | bytes]) -> tuple[Input, ...]:
    """Returns an :class:`Input` for each path given to a reader."""
    absolute_paths = [path if path == STDIN or is_url(path) else absolute(path) for path in map(os.fsencode, paths)]
    return tuple([Input(path, _resolved(path)) for path in absolute_paths])


def _resolved(path: bytes) -> bytes:
    return path if path == STDIN or b"\0" in path or is_url(path) else os.path.realpath(path)


def is_same_input(old: Input, new: Input) -> bool:
    """Returns whether two inputs resolve to the same path now, or did when the old one was last used."""
    return _is_spelled_alike(old, new) or new.resolved in (old.resolved, _resolved(old.path))


def _is_spelled_alike(old: Input, new: Input) -> bool:
    # The second form is how version 3 stored paths.
    return old.path in (new.path, plain_text(os.fsdecode(new.path)).encode())


def match_inputs(before: Sequence[Input], now: Sequence[Input]) -> Match:
    """Matches the inputs given now with the inputs stored in the state.

    An old input is kept if a wider input includes it, as ``logs/`` includes ``logs/app.log``, because it holds the read
    offsets.
    """
    unmatched = list(dict.fromkeys(now))
    matched = {number: new for number, old in enumerate(before) for new in unmatched if _is_spelled_alike(old, new)}
    unmatched = [new for new in unmatched if new not in matched.values()]
    for number, old in enumerate(before):
        if number not in matched and (
            new := next((candidate for candidate in unmatched if is_same_input(old, candidate)), None)
        ):
            matched[number] = new
            unmatched.remove(new)
    removed = [
        number
        for number, old in enumerate(before)
        if number not in matched and not any(includes(new.resolved, _folder_resolved(old.path)) for new in now)
    ]
    return Match((*[matched.get(number, old) for number, old in enumerate(before)], *unmatched), tuple(removed))


def _folder_resolved(path: bytes) -> bytes:
    """Resolves symlinks in the directories of a path, but not in a final file name or pattern."""
    if is_url(path):
        return path
    folder, name = os.path.split(path)
    return os.path.realpath(path) if os.path.isdir(path) else os.path.join(os.path.realpath(folder), name)
