"""Stores message values as the lines of one buffer. Parsers read it directly, and it takes half a list's memory."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from mrcore.kernels.formats.message_runs import join_lines


class JoinedValues(Sequence[bytes]):
    """A sequence of message values, stored as lines. They are split into separate objects only on first access.

    Attributes:
        text: the values, each followed by LF. No value contains LF.
        are_objects: whether every value begins with ``{``.
    """

    def __init__(self, text: bytes, count: int, *, are_objects: bool) -> None:
        self.text = text
        self.are_objects = are_objects
        self._count = count
        self._values: list[bytes] | None = None

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice) and not range(self._count)[index]:
            return []
        return self._split()[index]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._split())

    def _split(self) -> list[bytes]:
        if self._values is None:
            self._values = self.text.split(b"\n")[:-1]
        return self._values


def joined(values: Sequence[bytes | None]) -> Sequence[bytes | None]:
    """Returns the values as :class:`JoinedValues`, or unchanged if any contains a line feed or is a tombstone."""
    if isinstance(values, JoinedValues):
        return values
    text, are_objects = join_lines(values if type(values) is list else list(values))
    return values if text is None else JoinedValues(text, len(values), are_objects=are_objects)


def concatenated(parts: Sequence[Sequence[Any]]) -> Sequence[Any]:
    """Concatenates sequences. Returns :class:`JoinedValues` if all parts are of that class, and otherwise a list."""
    texts = [part for part in parts if isinstance(part, JoinedValues)]
    if len(texts) == len(parts):
        are_objects = all(part.are_objects for part in texts)
        return JoinedValues(b"".join([part.text for part in texts]), sum(map(len, texts)), are_objects=are_objects)
    values: list[Any] = []
    for part in parts:
        values += part
    return values
