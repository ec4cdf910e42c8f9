"""Decodes text as ``bytes.decode(encoding, errors)`` does, and hands it on as UTF-8 before it is cut into keys.

It takes whole lines, a piece at a time. No character spans lines, so the keys do not depend on where the splits of a
file or the batches of a stream end.
"""

from __future__ import annotations

import re

from mrcore.engine.text.combiner import TokenTooLong, UndecodableText
from mrcore.formats.text.encodings import decoded_lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from typing_extensions import Buffer

    Feed = Callable[[Buffer, int, int, bool], int]

PIECE_BYTES = 64 << 10  # a piece and its decoded copies stay in the cache
_LINE_END = re.compile(rb"\n")
_WHOLE_LINES = re.compile(rb".*\n", re.DOTALL)
_LINES = re.compile(rb"[^\n]*\n|[^\n]+")
_WORDS = re.compile(rb"\S+")


class LenientFeed:
    """Stands before a feed of keys.

    Args:
        decoding: see :func:`mrcore.formats.text.encodings.decoding_of`.
        feed: takes the UTF-8, as :meth:`mrcore.engine.text.keys.KeyFeed.feed` does.
        locate: tells it the offset of its next text in the file, if each line or word must keep its own offset.
        has_lines: the keys are lines, not words.

    Attributes:
        base: the offset in its file of the text that is fed next.
    """

    def __init__(self, decoding: str, feed: Feed, locate: Callable[[int], None] | None, *, has_lines: bool) -> None:
        self._decoding = decoding
        self._feed = feed
        self._locate = locate
        self._units = _LINES if has_lines else _WORDS
        self._rest = b""  # decoded, and to be fed again: the first words of n-grams that span lines
        self.base = 0

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Feeds the whole lines of ``data[start:stop]``, and returns the offset behind them."""
        with memoryview(data) as view:
            if not final:
                stop = lines.end() if (lines := _WHOLE_LINES.match(view, start, stop)) else start
            while start < stop or final:
                end = found.end() if (found := _LINE_END.search(view, start + PIECE_BYTES, stop)) else stop
                try:
                    self._feed_piece(bytes(view[start:end]), start, final=final and end == stop)
                except TokenTooLong as error:
                    raise TokenTooLong(start, error.size) from error
                start = end
                final = final and end < stop
        return stop

    def _feed_piece(self, piece: bytes, at: int, *, final: bool) -> None:
        try:
            text = decoded_lines(piece, self._decoding)
        except UnicodeDecodeError as error:
            raise UndecodableText(self._decoding.partition(":")[0], self.base + at + error.start) from error
        if self._locate is None:
            text = self._rest + text
            self._rest = text[self._pass_on(text, final=final) :]
        elif text == piece:
            self._locate(self.base + at)
            self._pass_on(text, final=True)
        else:
            for unit in self._units.finditer(piece):
                text = decoded_lines(unit[0], self._decoding)
                self._locate(self.base + at + unit.start())
                self._pass_on(text, final=True)

    def _pass_on(self, text: bytes, *, final: bool) -> int:
        return self._feed(bytearray(text or b"\n"), 0, len(text), final)  # kernels take no empty buffer
