"""Finds tokens with a user's regular expression: Python's ``re`` on bytes or on decoded text, line by line.

A token is what ``re.findall`` finds in a line without its LF: the match or, if the expression has one group, what the
group matched. Empty tokens are left out. With several groups ``findall`` returns tuples, which are not tokens, so such
an expression is refused. The expression is matched against one whole line at a time, so the tokens do not depend on
where the text is cut, whatever the expression uses (anchors, look-ahead, ``\\s``). ``lower`` folds the text before it
is matched. :mod:`mrcore.engine.regex.tokens` finds the same tokens in native code for most expressions.
"""

from __future__ import annotations

import functools
import re
import threading
from typing import Any

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from typing_extensions import Buffer

LINES_BYTES = 32 << 10  # bytes of text that are matched before the room in the output is checked again
FINDERS_MAX = 8  # kept between tasks; each holds up to half a MiB


def differs_on_str(pattern: str) -> bool:
    """Whether a pattern is matched against decoded text where there is an encoding.

    It is not if it has the flag ``a`` or ``L``, or names a byte from 0x80 on by an escape: such patterns are written
    for bytes. Nor if it can only match the ASCII characters that it names, which is faster on bytes.
    """
    if pattern.startswith("(?u"):
        return True
    pattern = pattern.replace("\\\\", "/")
    if re.search(r"\A(?:\(\?\w+\))*\(\?\w*[aL]\w*\)|\\x[89a-fA-F]|\\[23][0-7][0-7]", pattern):
        return False
    return not pattern.isascii() or bool(re.search(r"\\[wWdDsSbBuUN]|(?<!\\)\.|\[\^|\(\?[a-z]*[iu]", pattern))


def compile_tokens(pattern: str, matches_str: bool = False) -> re.Pattern[Any]:
    """Returns the compiled expression, for bytes or for str.

    Raises:
        UsageError: it does not parse, or has several groups.
    """
    import warnings

    try:
        with warnings.catch_warnings():  # about syntax that a later Python may read in another way
            warnings.simplefilter("ignore")
            found: re.Pattern[Any] = re.compile(pattern if matches_str else pattern.encode("utf-8", "surrogateescape"))
    except (re.error, RecursionError, OverflowError, ValueError) as error:
        raise UsageError(f"not a regular expression: {pattern!r}: {error}: see Python's re module") from error
    if found.groups > 1:
        raise UsageError(
            f"a regular expression with {found.groups} groups: {pattern!r}: a word is the match of one group, or the "
            "whole match: use (?:...) for non-capturing groups"
        )
    return found


def token_finder(pattern: str, lower: int, mark_lines: bool, matches_str: bool) -> Callable[[bytes], bytes]:
    """Returns a function that gives the tokens of a text, each followed by LF; see :class:`RegexExpander`."""
    local = threading.local()

    def find(text: bytes) -> bytes:
        if not hasattr(local, "find"):
            local.find = _cached_finder(threading.get_ident(), pattern, lower, mark_lines, matches_str)
        tokens: bytes = local.find(text)
        return tokens

    return find


@functools.lru_cache(FINDERS_MAX)
def _cached_finder(
    thread: int, pattern: str, lower: int, mark_lines: bool, matches_str: bool
) -> Callable[[bytes], bytes]:
    """A finder learns about characters as it meets them. So it is kept from task to task, and serves one thread."""
    from mrcore.engine.regex.tokens import TokenFinder

    return TokenFinder(compile_tokens(pattern, matches_str), lower, mark_lines).find


class RegexExpander:
    """Writes the tokens of text, one per line, like :class:`mrcore.kernels.text.ngrams.NgramExpander`.

    Args:
        pattern: matches a token.
        lower: fold ``A-Z`` to ``a-z`` first; with ``matches_str``, as ``str.lower`` does; or ``FOLD_DOTTED_I``.
        mark_lines: write each LF of the text too.
        matches_str: decode the text as UTF-8. Other bytes are no letters, and stay as they are in a token.
    """

    def __init__(self, pattern: str, lower: int, mark_lines: bool, matches_str: bool = False) -> None:
        self._expand = token_finder(pattern, lower, mark_lines, matches_str)
        self.want = 0
        self._lines = b""  # tokens that were found but not yet written, because they did not fit
        self._after = 0  # offset at which the text behind them begins

    def expand(self, data: Buffer, start: int, stop: int, final: bool, out: bytearray) -> tuple[int, int]:
        """Writes the tokens of whole lines of ``data[start:stop]``, and returns ``(next, written)``."""
        self.want = 0
        written = 0
        at = start
        view = memoryview(data)
        while True:
            if not self._lines:
                text = self._take_lines(view, at, stop, final)
                if not text:
                    return at, written
                self._lines = self._expand(text)
                self._after = at + len(text)
            if not self._lines:
                at = self._after
                continue
            if len(self._lines) > len(out) - written:
                self.want = 0 if written else len(self._lines)
                return at, written
            out[written : written + len(self._lines)] = self._lines
            written += len(self._lines)
            at = self._after
            self._lines = b""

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
