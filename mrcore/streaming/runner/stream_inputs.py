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
    """A file, folder or pattern, or the URL of messages.

    Attributes:
        path: absolute. It keeps its links, because rotation may point them elsewhere.
        resolved: the same without links, when the stream was last started.
    """

    path: bytes
    resolved: bytes


class Match(NamedTuple):
    """The inputs with which a stream goes on.

    Attributes:
        inputs: those of the state in their order, spelled as the user has them now, and then the new ones.
        removed: the numbers of those among them that the user no longer names.
    """

    inputs: tuple[Input, ...]
    removed: tuple[int, ...]


def absolute(path: bytes) -> bytes:
    """Returns an absolute path. Unlike ``abspath``, it takes ``link/..`` as the system does."""
    before, dots, after = (path + b"/").rpartition(b"/../")
    return os.path.abspath(os.path.join(os.path.realpath(before + dots), after.lstrip(b"/")) if dots else path)


def inputs_of(paths: Iterable[str | bytes]) -> tuple[Input, ...]:
    """Returns the inputs that the paths of a reader name."""
    found = [path if path == STDIN or is_url(path) else absolute(path) for path in map(os.fsencode, paths)]
    return tuple([Input(path, _resolved(path)) for path in found])


def _resolved(path: bytes) -> bytes:
    return path if path == STDIN or b"\0" in path or is_url(path) else os.path.realpath(path)


def is_same_input(old: Input, new: Input) -> bool:
    """Whether two inputs lead to the same place now, or did when the old one was last used."""
    return _is_spelled_alike(old, new) or new.resolved in (old.resolved, _resolved(old.path))


def _is_spelled_alike(old: Input, new: Input) -> bool:
    return old.path in (new.path, plain_text(os.fsdecode(new.path)).encode())  # as a state of version 3 has it


def match_inputs(before: Sequence[Input], now: Sequence[Input]) -> Match:
    """Matches the inputs of a start with those of the state.

    An old input that a wider one includes stays, as ``logs/app.log`` does under ``logs/``: it knows what was read.
    """
    left = list(dict.fromkeys(now))
    matched = {number: new for number, old in enumerate(before) for new in left if _is_spelled_alike(old, new)}
    left = [new for new in left if new not in matched.values()]
    for number, old in enumerate(before):
        if number not in matched and (new := next((one for one in left if is_same_input(old, one)), None)):
            matched[number] = new
            left.remove(new)
    removed = [
        number
        for number, old in enumerate(before)
        if number not in matched and not any(includes(new.resolved, _folder_resolved(old.path)) for new in now)
    ]
    return Match((*[matched.get(number, old) for number, old in enumerate(before)], *left), tuple(removed))


def _folder_resolved(path: bytes) -> bytes:
    if is_url(path):
        return path
    folder, name = os.path.split(path)
    return os.path.realpath(path) if os.path.isdir(path) else os.path.join(os.path.realpath(folder), name)
