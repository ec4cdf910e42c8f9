"""Builds and validates the settings that extract keys (words, n-grams) from text, before any input is read."""

from __future__ import annotations

import codecs

import msgspec

from mrcore.engine.spec import REGEX, UNICODE_REGEX, KeyExtraction
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

TOKENIZERS = ("whitespace", "ascii", "unicode")  # the names that a user may pass, in addition to regex:PATTERN
KEEP_DOTTED_I = "keep-dotted-i"  # a value of `lower` that folds as mrcore 0.11.0 did


def word_keys(
    tokenizer: str, lower: object, stop_words: Iterable[str | bytes] | str | None = None, *, is_bytes: bool
) -> KeyExtraction:
    """Returns the key extraction settings for the arguments of ``words()``.

    Args:
        is_bytes: the text is known to have no encoding.

    Raises:
        UsageError: the tokenizer or the stop words are invalid.
    """
    check_words(tokenizer)
    keys = KeyExtraction(tokenizer, bool(lower))
    if stop_words is not None:
        from mrcore.plan.stop_words import checked_words

        keys = msgspec.structs.replace(keys, stop_words=checked_words(stop_words) or msgspec.UNSET)
    if tokenizer.startswith(UNICODE_REGEX if is_bytes else REGEX):
        from mrcore.engine.text.regex import differs_on_str

        keys = msgspec.structs.replace(keys, matches_str=differs_on_str(tokenizer.removeprefix(REGEX)) or msgspec.UNSET)
    if lower and lower != KEEP_DOTTED_I and (tokenizer == "unicode" or keys.matches_str):
        keys = msgspec.structs.replace(keys, folds_dotted_i=True)
    return keys


def check_across_lines(keys: KeyExtraction, encoding: str | None) -> None:
    """Raises UsageError if n-grams span lines but the files must be decoded line by line."""
    if keys.cross_lines and needs_recoding(keys, encoding):
        raise UsageError(
            f"cross_lines=True needs UTF-8 for stop words and Unicode tokenizers, got {encoding}: convert the files"
        )


def needs_recoding(keys: KeyExtraction, encoding: str | None) -> bool:
    """Whether files must be decoded line by line first, because these key settings assume UTF-8."""
    name = "utf-8" if encoding is None else codecs.lookup(encoding).name
    if name == "utf-8-sig":  # its byte order mark would hide a stop word
        return bool(keys.stop_words or keys.matches_str) and not keys.cross_lines
    return name not in ("utf-8", "ascii") and bool(keys.stop_words or keys.matches_str or keys.tokenizer == "unicode")


def check_keys(keys: KeyExtraction) -> None:
    """Validates the tokenizer and the n-gram range.

    Raises:
        UsageError: the message names the value and what to write instead.
    """
    try:
        keys.tokenizer.encode()
    except UnicodeEncodeError:
        raise UsageError(
            f"the tokenizer is not UTF-8: {keys.tokenizer!r}: write other bytes of a pattern as \\xff"
        ) from None
    if keys.tokenizer.startswith(REGEX):
        from mrcore.engine.text.regex import compile_tokens

        compile_tokens(keys.tokenizer.removeprefix(REGEX), bool(keys.matches_str))
    elif keys.tokenizer != "lines":
        check_words(keys.tokenizer)
    if type(keys.n_min) is type(keys.n_max) is int and keys.n_min == keys.n_max == 1:
        return
    from mrcore.kernels.text.ngrams import NGRAMS_MAX

    if type(keys.n_min) is not int or type(keys.n_max) is not int or not 1 <= keys.n_min <= keys.n_max <= NGRAMS_MAX:
        raise UsageError(f"n-grams out of range: {keys.n_min} to {keys.n_max}: write 1 to {NGRAMS_MAX}, as in 2 or 1-3")
    if keys.ngrams and keys.tokenizer == "lines":
        raise UsageError("n-grams need words, not lines: choose a word tokenizer")


def check_words(tokenizer: str) -> None:
    """Raises UsageError unless ``tokenizer`` names a word tokenizer."""
    if not isinstance(tokenizer, str):
        raise UsageError(f"a tokenizer name must be a str, got {type(tokenizer).__name__}: use one such as 'ascii'")
    if tokenizer not in TOKENIZERS and not tokenizer.startswith(REGEX):
        choices = ", ".join(TOKENIZERS)
        suggestion = did_you_mean(tokenizer, TOKENIZERS)
        raise UsageError(
            f"unknown tokenizer: {tokenizer}{suggestion or f': choose one of {choices}, or regex:PATTERN'}"
        )
