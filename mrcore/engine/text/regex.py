"""Finds tokens with a user's regular expression: Python's ``re`` on bytes, line by line.

A token is what ``re.findall`` finds in a line without its LF: the match or, if the expression has one group, what the
group matched. Empty tokens are left out. With several groups ``findall`` returns tuples, which are not tokens, so such
an expression is refused. The expression is matched against one whole line at a time, so the tokens do not depend on
where the text is cut, whatever the expression uses (anchors, look-ahead, ``\\s``). ``lower`` folds the text before it
is matched. This runs Python code for each line: about 20-50 MB/s.
"""

from __future__ import annotations

import re

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

LINES_BYTES = 32 << 10  # bytes of text that are matched before the room in the output is checked again


def compile_tokens(pattern: str) -> re.Pattern[bytes]:
    """Returns the compiled expression, for bytes.

    Raises:
        UsageError: it does not parse, or has several groups.
    """
    import warnings

    try:
        with warnings.catch_warnings():  # about syntax that a later Python may read in another way
            warnings.simplefilter("ignore")
            found = re.compile(pattern.encode("utf-8", "surrogateescape"))
    except (re.error, RecursionError, OverflowError) as error:
        raise UsageError(f"not a regular expression: {pattern!r}: {error}: see Python's re module") from error
    if found.groups > 1:
        raise UsageError(
            f"a regular expression with {found.groups} groups: {pattern!r}: a word is the match of one group, or the "
            "whole match: use (?:...) for non-capturing groups"
        )
    return found


class RegexExpander:
    """Writes the tokens of text, one per line, like :class:`mrcore.kernels.ngrams.NgramExpander`.

    Args:
        pattern: matches a token.
        lower: fold ``A-Z`` to ``a-z`` first.
        mark_lines: write each LF of the text too.
    """

    def __init__(self, pattern: str, lower: bool, mark_lines: bool) -> None:
        self._find = compile_tokens(pattern).findall
        self._lower, self._mark = lower, b"\n" if mark_lines else b""
        self.want = 0
        self._lines = b""  # tokens that were found but not yet written, because they did not fit
        self._after = 0  # offset at which the text behind them begins

    def expand(self, data: Buffer, start: int, stop: int, final: bool, out: bytearray) -> tuple[int, int]:
        """Writes the tokens of whole lines of ``data[start:stop]``, and returns ``(next, written)``."""
        self.want = written = 0
        at = start
        view = memoryview(data)
        while True:
            if not self._lines:
                text = self._take_lines(view, at, stop, final)
                if not text:
                    return at, written
                self._lines, self._after = self._expand(text), at + len(text)
            if not self._lines:
                at = self._after
                continue
            if len(self._lines) > len(out) - written:
                self.want = 0 if written else len(self._lines)
                return at, written
            out[written : written + len(self._lines)] = self._lines
            written += len(self._lines)
            at, self._lines = self._after, b""

    def _take_lines(self, view: memoryview, at: int, stop: int, final: bool) -> bytes:
        """Returns some whole lines, at least one if there is one."""
        size = LINES_BYTES
        while at < stop:
            text = bytes(view[at : min(at + size, stop)])
            if (end := text.rfind(b"\n")) >= 0:
                return text[: end + 1]
            if at + size >= stop:
                return text if final else b""
            size *= 2
        return b""

    def _expand(self, text: bytes) -> bytes:
        if self._lower:
            text = text.lower()
        lines = text.split(b"\n")
        return self._mark.join([b"".join([token + b"\n" for token in self._find(line) if token]) for line in lines])
