"""Says which keys a text has: its words, n-grams or lines. Plans, expressions and the specs of tasks carry it."""

from __future__ import annotations

import msgspec

REGEX = "regex:"  # before the pattern of a tokenizer
UNICODE_REGEX = "regex:(?u"  # before one that is matched against str even where the text is bytes


class KeyExtraction(msgspec.Struct, frozen=True):
    """Which keys a text has.

    Fields that are ``UNSET`` are left out of every stored form and digest, so that those of earlier releases hold.

    Attributes:
        stop_words: tokens that are dropped, before n-grams are formed. ``lower`` folds them like the text.
        matches_str: the regular expression is matched against the decoded text, so its classes are those of Unicode.
        decoding: the text is made UTF-8 first; see :mod:`mrcore.engine.text.lenient_text`.
        delimiter: ends a line in place of LF; see :mod:`mrcore.engine.text.delimited`. Only Python takes such lines.
        takes_crlf: the LFs of the delimiter also match CR LF.
        recoding: as ``decoding``, but each file is decoded from its start, like one that is compressed.
        folds_dotted_i: ``lower`` makes ``i`` of U+0130, which it did not up to mrcore 0.11.0.
    """

    tokenizer: str = "whitespace"  # whitespace, ascii, unicode, lines, or regex:PATTERN
    lower: bool = False
    n_min: int = 1  # tokens of an n-gram
    n_max: int = 1
    cross_lines: bool = False
    stop_words: tuple[bytes, ...] | msgspec.UnsetType = msgspec.UNSET
    matches_str: bool | msgspec.UnsetType = msgspec.UNSET
    decoding: str | msgspec.UnsetType = msgspec.UNSET
    delimiter: bytes | msgspec.UnsetType = msgspec.UNSET
    takes_crlf: bool | msgspec.UnsetType = msgspec.UNSET
    recoding: str | msgspec.UnsetType = msgspec.UNSET
    folds_dotted_i: bool | msgspec.UnsetType = msgspec.UNSET

    def __repr__(self) -> str:
        fields = zip(self.__struct_fields__, msgspec.structs.astuple(self), strict=True)
        return f"KeyExtraction({', '.join(f'{name}={one!r}' for name, one in fields if one is not msgspec.UNSET)})"

    def __reduce__(self) -> tuple[type[KeyExtraction], tuple[object, ...]]:
        values = msgspec.structs.astuple(self)
        while values[-1] is msgspec.UNSET:
            values = values[:-1]
        return KeyExtraction, values

    @property
    def ngrams(self) -> bool:
        """Whether the keys are n-grams, not single tokens."""
        return self.n_max > 1
