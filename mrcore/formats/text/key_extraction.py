"""Describes how text is split into keys: words, n-grams or lines. Used in plans, expressions and task specs."""

from __future__ import annotations

import msgspec

REGEX = "regex:"  # the prefix of a regex tokenizer
UNICODE_REGEX = "regex:(?u"  # the prefix of a pattern that is matched against str even if the text is bytes


class KeyExtraction(msgspec.Struct, frozen=True):
    """The options for splitting text into keys.

    ``UNSET`` fields are omitted from stored forms and fingerprints, so that those from earlier releases stay valid.

    Attributes:
        stop_words: tokens that are dropped before n-grams are formed. ``lower`` folds them like the text.
        matches_str: the regular expression is matched against the decoded text, so it uses Unicode character classes.
        decoding: how to transcode the text to UTF-8 first; see :mod:`mrcore.engine.text.lenient_text`.
        delimiter: ends a line in place of LF; see :mod:`mrcore.engine.text.delimited`. Only Python reads such lines.
        takes_crlf: the LFs of the delimiter also match CR LF.
        recoding: like ``decoding``, but each file is decoded from its start, as a compressed file is.
        folds_dotted_i: ``lower`` maps U+0130 to ``i``, which it did not up to mrcore 0.11.0.
    """

    tokenizer: str = "whitespace"  # whitespace, ascii, unicode, lines, or regex:PATTERN
    lower: bool = False
    n_min: int = 1  # the minimum number of tokens in an n-gram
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
        return (
            f"KeyExtraction({', '.join(f'{name}={value!r}' for name, value in fields if value is not msgspec.UNSET)})"
        )

    def __reduce__(self) -> tuple[type[KeyExtraction], tuple[object, ...]]:
        values = msgspec.structs.astuple(self)
        while values[-1] is msgspec.UNSET:
            values = values[:-1]
        return KeyExtraction, values

    @property
    def ngrams(self) -> bool:
        """Whether the keys are n-grams, not single tokens."""
        return self.n_max > 1
