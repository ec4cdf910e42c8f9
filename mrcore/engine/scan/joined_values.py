"""The values of messages as one text, which takes half the memory of a list and is what the parsers read."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from mrcore.kernels.formats.message_runs import join_lines


class JoinedValues(Sequence[bytes]):
    """Values without line feeds. They become objects again only if somebody asks for one.

    Attributes:
        text: has a line for each.
        are_objects: whether all begin with a brace.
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
    """Returns values as :class:`JoinedValues`; as they are, if one has a line feed or is a tombstone."""
    if isinstance(values, JoinedValues):
        return values
    text, are_objects = join_lines(values if type(values) is list else list(values))
    return values if text is None else JoinedValues(text, len(values), are_objects=are_objects)


def concatenated(parts: Sequence[Sequence[Any]]) -> Sequence[Any]:
    """Returns some sequences as one, which is joined if all of them are."""
    texts = [part for part in parts if isinstance(part, JoinedValues)]
    if len(texts) == len(parts):
        are_objects = all(part.are_objects for part in texts)
        return JoinedValues(b"".join([part.text for part in texts]), sum(map(len, texts)), are_objects=are_objects)
    whole: list[Any] = []
    for part in parts:
        whole += part
    return whole
