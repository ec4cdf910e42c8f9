"""Feeds text to a table as keys, through the kernels that the kind of key needs.

The table itself finds the plainest keys: lines, ASCII words, and tokens between white space. *Expanders* write all
other keys as lines first, and the table counts the lines::

    unicode, regex       text ▸ tokens, one per line ▸ table
    n-grams of those     text ▸ tokens, one per line, and an empty line for each end of line ▸ n-grams ▸ table
    n-grams of others    text ▸ n-grams, one per line ▸ table

With stop words, one more expander precedes the n-grams or the table. It also finds ASCII words and those between white
space, so that these have the other tokenizers' form.

An expander writes into a buffer of some 100 KiB that never leaves the cache, so it costs one or two nanoseconds per
key. Keys contain no LF, because no tokenizer lets one through.
"""

from __future__ import annotations

from typing import Protocol

from mrcore.engine.least_memory import EXPANDED_BYTES
from mrcore.engine.text.combiner import TokenTooLong
from mrcore.formats.text.key_extraction import REGEX, KeyExtraction
from mrcore.kernels.shuffle.combiner import CountTable
from mrcore.kernels.text.unicode import FOLD_DOTTED_I, UnicodeExpander, fold

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.engine.text.delimited import DelimiterBorders

LINES_BYTES = 128 << 10  # size of each expander's output buffer
STOP_WORD_BYTES = 256  # memory for a stop word besides its text: its slots, and its objects in the spec


class KeySink(Protocol):
    """Takes the keys, for example into a table."""

    @property
    def window(self) -> int:
        """Bytes of text to feed at a time."""
        ...

    @property
    def memory(self) -> int:
        """Bytes that the task may hold."""
        ...

    @property
    def key_share(self) -> int:
        """A key of up to ``memory / key_share`` bytes always fits."""
        ...

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """See :meth:`mrcore.engine.text.combiner.Combiner.feed`."""
        ...


class Expander(Protocol):
    """Writes keys as lines; see :class:`mrcore.kernels.text.ngrams.NgramExpander`."""

    @property
    def want(self) -> int:
        """Bytes of room that the next key needs; 0 if the last call had enough."""
        ...

    def expand(self, data: Buffer, start: int, stop: int, final: bool, out: bytearray) -> tuple[int, int]:
        """Writes keys of ``data[start:stop]`` to ``out``; returns the offset to go on from, and the bytes written."""
        ...


def is_plain(keys: KeyExtraction) -> bool:
    """Whether a table finds the keys by itself, without expanders."""
    return not keys.ngrams and not keys.stop_words and keys.tokenizer in ("whitespace", "ascii", "lines")


def expander_bytes(keys: KeyExtraction) -> int:
    """Returns the memory that the expanders of these keys hold."""
    stop_words = sum(STOP_WORD_BYTES + 3 * len(word) for word in keys.stop_words or ())
    return 0 if is_plain(keys) else EXPANDED_BYTES + stop_words


def is_copied(keys: KeyExtraction) -> bool:
    """Whether Python code reads the text, so that the file must be copied, not mapped."""
    return keys.tokenizer.startswith(REGEX) or bool(keys.decoding)


def table_keys(keys: KeyExtraction) -> tuple[str, bool]:
    """Returns tokenizer and ``lower`` of the table that takes these keys."""
    return (keys.tokenizer, keys.lower) if is_plain(keys) else ("lines", False)


def border_tokenizer(keys: KeyExtraction) -> str:
    """Returns a tokenizer between whose tokens the text may be cut, because no key extends over such a place.

    For Unicode tokens that is white space: a space is never part of a token of letters, marks and numbers, nor of the
    bytes of a code point. N-grams and the matches of a regular expression end with their line.
    """
    if keys.ngrams or is_copied(keys):
        return "lines"
    return "whitespace" if keys.tokenizer == "unicode" else keys.tokenizer


class KeyFeed:
    """Feeds the keys of text to a sink.

    Args:
        keys: which keys the text has.
        sink: takes the keys; its table is made for what :func:`table_keys` returns.
    """

    def __init__(self, keys: KeyExtraction, sink: KeySink) -> None:
        # rows that were left out
        self.sink = sink
        self.skipped = 0
        self._stages = _stages(keys)
        self._borders: CountTable | DelimiterBorders = CountTable(border_tokenizer(keys))
        self.lookback = 1  # bytes before an offset that align() looks at
        self.can_map = True  # only native code survives a mapped file that is truncated
        if keys.delimiter:
            from mrcore.engine.text import delimited

            self._borders = delimited.DelimiterBorders(keys.delimiter, takes_crlf=bool(keys.takes_crlf))
            self.lookback = self._borders.lookback
            self.can_map = False
        self.can_cut = not keys.cross_lines  # whether a span may be fed as several, which end where align() says
        self._out = [bytearray(LINES_BYTES) for _ in self._stages]
        self._held = [0] * len(self._stages)  # bytes at the front of each buffer that wait for more text
        self._lenient = None
        if keys.decoding:
            from mrcore.engine.text.lenient_text import LenientFeed

            locate = getattr(sink, "locate", None) if is_plain(keys) else None
            self._lenient = LenientFeed(keys.decoding, self._feed, locate, has_lines=keys.tokenizer == "lines")

    @property
    def unit(self) -> str:
        """The word by which an error calls a piece of text that does not fit."""
        return getattr(self.sink, "unit", "token")

    def locate(self, base: int) -> None:
        """Tells the sink at which offset of its file the next text begins, if the sink has a method for that."""
        if (locate := getattr(self.sink, "locate", None)) is not None:
            locate(base)
        if self._lenient is not None:
            self._lenient.base = base

    def align(self, data: Buffer, start: int) -> int:
        """Returns the first offset from ``start`` on at which the text may be cut."""
        return self._borders.align(data, start)

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        """Feeds the keys of ``data[start:stop]`` that end inside it, and returns the offset to feed from next.

        ``final``: the text ends at ``stop``, and so do its last token and its last line.
        """
        return (self._feed if self._lenient is None else self._lenient.feed)(data, start, stop, final)

    def _feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        if not self._stages:
            return self.sink.feed(data, start, stop, final)
        return self._run(0, data, start, stop, final)

    def _run(self, stage: int, data: Buffer, start: int, stop: int, final: bool) -> int:
        expander = self._stages[stage]
        out = self._out[stage]
        at = start
        while True:
            held = self._held[stage]
            next_at, written = expander.expand(data, at, stop, final, memoryview(out)[held:])  # type: ignore[arg-type]
            if written:
                try:
                    self._pass_on(stage, held + written, final=False)
                except TokenTooLong as error:  # it begins somewhere behind `at`: later expanders do not know where
                    raise TokenTooLong(at, error.size) from error
            at = next_at
            if written:
                continue
            if not expander.want:
                break
            out = self._enlarge(stage, held + expander.want, at)
        if final and stage + 1 < len(self._stages):
            self._pass_on(stage, self._held[stage], final=True)
        return at

    def _pass_on(self, stage: int, filled: int, *, final: bool) -> None:
        """Feeds what an expander has written to the next one or to the sink, and moves the unread rest to the front."""
        out = self._out[stage]
        if stage + 1 == len(self._stages):
            self.sink.feed(out, 0, filled, True)  # whole lines
            return
        fed = self._run(stage + 1, out, 0, filled, final)
        self._held[stage] = filled - fed
        out[: filled - fed] = out[fed:filled]
        if 2 * self._held[stage] > len(out) and not final:
            self._enlarge(stage, 2 * len(out), 0)

    def _enlarge(self, stage: int, size: int, at: int) -> bytearray:
        if size > self.sink.memory // 5:
            raise TokenTooLong(at, size)
        out = self._out[stage]
        if size > len(out):
            out += bytes(size - len(out))
        return out


def folding_of(keys: KeyExtraction) -> int:
    """Returns ``lower`` as the kernels that know Unicode take it."""
    return FOLD_DOTTED_I if keys.folds_dotted_i else keys.lower


def folded_stop_words(keys: KeyExtraction) -> list[bytes]:
    """Returns the stop words, folded as the tokenizer folds the text."""

    def folded(word: bytes) -> bytes:
        if word.isascii() or not (keys.tokenizer == "unicode" or keys.matches_str):
            return word.lower()
        text = word.decode(errors="surrogateescape")
        text = text.lower() if keys.matches_str else "".join([chr(fold(ord(letter))) for letter in text])
        return text.encode(errors="surrogateescape")

    words = [folded(word) if keys.lower else word for word in keys.stop_words or ()]
    if not keys.folds_dotted_i:
        return words
    from mrcore.kernels.expr.text_functions import with_plain_i

    return [with_plain_i(word, bool(keys.matches_str)) for word in words]


def _stages(keys: KeyExtraction) -> list[Expander]:
    if is_plain(keys):
        return []
    marked = keys.ngrams and not keys.cross_lines
    stages: list[Expander] = []
    if keys.tokenizer == "unicode":
        stages.append(UnicodeExpander(folding_of(keys), marked))
    elif keys.tokenizer.startswith(REGEX):
        from mrcore.engine.text.regex import RegexExpander

        pattern = keys.tokenizer.removeprefix(REGEX)
        stages.append(RegexExpander(pattern, folding_of(keys), marked, bool(keys.matches_str)))
    if keys.stop_words:
        from mrcore.kernels.text.stop_words import StopExpander

        tokenizer, lower = ("lines", False) if stages else (keys.tokenizer, keys.lower)
        stages.append(StopExpander(tokenizer, folded_stop_words(keys), lower, marked))
    if keys.ngrams:
        from mrcore.kernels.text.ngrams import NgramExpander

        tokenizer, lower, newlines = ("lines", False, 2) if stages else (keys.tokenizer, keys.lower, 1)
        stages.append(NgramExpander(tokenizer, keys.n_min, keys.n_max, lower, 0 if keys.cross_lines else newlines))
    return stages
