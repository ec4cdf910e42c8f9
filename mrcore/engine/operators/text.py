"""Operators on text that has already become Python objects. The text of files is tokenized by their scan."""

from __future__ import annotations

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.engine.operators import Operator
from mrcore.formats.text.key_extraction import KeyExtraction


class Tokenize(Operator, msgspec.Struct, frozen=True, array_like=True, tag="tokenize"):
    """Gives the words, n-grams or lines of each element."""

    keys: KeyExtraction

    @property
    def method(self) -> str:
        if self.keys.ngrams or self.keys.cross_lines:
            return "ngrams"
        return "" if self.keys.tokenizer == "lines" else "words"

    def describe(self) -> str:
        """Returns the API call for this tokenization. Streams store this text, so it must not change."""
        keys = self.keys
        if keys.delimiter:
            return f"records(delimiter={keys.delimiter!r})"
        arguments = []
        if self.method == "ngrams":
            arguments += [str(size) for size in dict.fromkeys((keys.n_min, keys.n_max))]
        if keys.tokenizer not in ("whitespace", "lines"):
            arguments.append(f"tokenizer={keys.tokenizer!r}")
        arguments += [f"{flag}=True" for flag in ("lower", "cross_lines") if getattr(keys, flag)]
        if keys.stop_words:
            arguments.append(f"stop_words={show_stop_words(keys.stop_words)}")
        return f"{self.method or 'lines'}({', '.join(arguments)})"


def show_stop_words(words: tuple[bytes, ...]) -> str:
    """Returns a short identifier for a stop word list: its length and a hash."""
    digest = xxh3_64_hexdigest(b"\n".join(words))
    return f"<{len(words):,} #{digest}>"


class ParseLines(Operator, msgspec.Struct, frozen=True, array_like=True, tag="parse lines"):
    """Parses the lines that the kernels of an earlier stage wrote into elements.

    Attributes:
        content: the kind of line: a key of :data:`mrcore.engine.functions.native_lines.PARSERS`, or ``row``.
        columns: for rows, the column names and types.
        encoding: the encoding with which keys are decoded, or None to keep them as bytes.
    """

    content: str
    columns: tuple[tuple[str, str], ...] = ()
    encoding: str | None = None
