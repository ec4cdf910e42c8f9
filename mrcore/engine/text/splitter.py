"""Finds the keys of a text in memory, for Python functions. They are those that native code finds in a file."""

from __future__ import annotations

import re

from mrcore.engine.text.keys import KeyFeed, is_plain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from typing_extensions import Buffer

    from mrcore.formats.text.key_extraction import KeyExtraction

_ASCII_WORDS = re.compile(rb"[A-Za-z0-9_]+").findall


def splitter(keys: KeyExtraction) -> Callable[[bytes], list[bytes]]:
    """Returns a function that lists the keys of a text."""
    if not is_plain(keys):
        return _Expanded(keys).split
    plain: dict[str, Callable[[bytes], list[bytes]]] = {
        "whitespace": bytes.split,
        "ascii": _ASCII_WORDS,
        "lines": _lines,
    }
    split = plain[keys.tokenizer]
    return (lambda text: split(text.lower())) if keys.lower else split


def _lines(text: bytes) -> list[bytes]:
    found = text.split(b"\n")
    return found if found[-1] or len(found) == 1 else found[:-1]


class _Expanded:
    """Collects the keys that the expanders of :mod:`mrcore.engine.text.keys` write, one per line."""

    window = 1 << 20
    memory = 1 << 40
    key_share = 1

    def __init__(self, keys: KeyExtraction) -> None:
        self._lines: list[bytes] = []
        self._feed = KeyFeed(keys, self)

    def split(self, text: bytes) -> list[bytes]:
        """Returns the keys of a text."""
        self._lines = []
        self._feed.feed(text, 0, len(text), True)
        return b"".join(self._lines).split(b"\n")[:-1]

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Takes whole lines."""
        self._lines.append(bytes(memoryview(data)[start:stop]))
        return stop
