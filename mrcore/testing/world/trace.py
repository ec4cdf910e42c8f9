"""The trace of a simulation: one line per event, and a digest that identifies the whole run.

A line has a time, a node and a description. Lines are buffered as tuples and formatted a few thousand at a time. The
text is fed to a running SHA-256 and then discarded, except for the last lines, which a failure report shows. So an
unread trace costs one tuple per line plus the bulk formatting: 2 µs in total for a line of five words.

Two runs are identical if and only if their digests and line counts are equal.
"""

from __future__ import annotations

import collections
import hashlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

KEPT_MAX = 1000
"""The default number of recent lines to keep, enough for a first look at a failure."""

_BATCH = 4096
_SECOND_NS = 1_000_000_000

Word = str | int | bytes


class Trace:
    """The event log of one simulation.

    Args:
        kept_max: the number of recent lines to keep for :meth:`text`; None keeps all.
        write: called with the text of all lines, in batches of a few thousand and on :meth:`flush`.
    """

    __slots__ = ("_digest", "_flushed_count", "_pending", "_recent_lines", "_write")

    def __init__(self, kept_max: int | None = KEPT_MAX, write: Callable[[str], object] | None = None) -> None:
        self._pending: list[tuple[int, str, tuple[Word, ...]]] = []
        self._recent_lines: collections.deque[str] = collections.deque(maxlen=kept_max)
        self._digest = hashlib.sha256()
        self._flushed_count = 0
        self._write = write

    def add(self, time_ns: int, node: str, *words: Word) -> None:
        """Adds a line for an event at a node. The words are joined later, in bulk."""
        self._pending.append((time_ns, node, words))
        if len(self._pending) >= _BATCH:
            self.flush()

    def __len__(self) -> int:
        """Returns the number of lines added so far, including those that were not kept."""
        return self._flushed_count + len(self._pending)

    def flush(self) -> None:
        """Formats the buffered lines, adds them to the digest, and passes them to ``write``."""
        lines = [_format_line(*entry) for entry in self._pending]
        self._pending.clear()
        self._flushed_count += len(lines)
        text = "".join(lines)
        self._digest.update(text.encode("utf-8", "backslashreplace"))
        self._recent_lines.extend(lines)
        if self._write is not None:
            self._write(text)

    def digest(self) -> str:
        """Returns the SHA-256 of all lines so far, in hexadecimal."""
        self.flush()
        return self._digest.hexdigest()

    def text(self) -> str:
        """Returns the kept lines, preceded by the number of omitted lines if there are any."""
        self.flush()
        dropped = self._flushed_count - len(self._recent_lines)
        return "".join(([f"... {dropped:,} lines before\n"] if dropped > 0 else []) + list(self._recent_lines))


def _format_line(time_ns: int, node: str, words: tuple[Word, ...]) -> str:
    """Returns a trace line of seconds, node and words, with line breaks and other control characters escaped."""
    seconds, nanoseconds = divmod(time_ns, _SECOND_NS)
    text = " ".join([word if isinstance(word, str) else _format_word(word) for word in words])
    if not text.isprintable():
        text = "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)
    return f"{seconds}.{nanoseconds:09d} {node} {text}\n"


def _format_word(word: int | bytes) -> str:
    return word.decode("utf-8", "backslashreplace") if isinstance(word, bytes) else str(word)
