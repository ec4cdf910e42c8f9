"""Refuses keys of text that do not exist, such as those of an unknown tokenizer, before anything is read."""

from __future__ import annotations

from mrcore.engine.spec import REGEX
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction

TOKENIZERS = ("whitespace", "ascii", "unicode")  # that a user may name, besides regex:PATTERN


def check_keys(keys: KeyExtraction) -> None:
    """Refuses tokenizers and n-grams that do not exist.

    Raises:
        UsageError: the message names the value and what to write instead.
    """
    try:
        keys.tokenizer.encode()
    except UnicodeEncodeError:
        raise UsageError(f"not UTF-8: {keys.tokenizer!r}: write other bytes of a pattern as \\xff") from None
    if keys.tokenizer.startswith(REGEX):
        from mrcore.engine.text.regex import compile_tokens

        compile_tokens(keys.tokenizer.removeprefix(REGEX))
    elif keys.tokenizer != "lines":
        check_words(keys.tokenizer)
    if type(keys.n_min) is type(keys.n_max) is int and keys.n_min == keys.n_max == 1:
        return
    from mrcore.kernels.ngrams import NGRAMS_MAX

    if type(keys.n_min) is not int or type(keys.n_max) is not int or not 1 <= keys.n_min <= keys.n_max <= NGRAMS_MAX:
        raise UsageError(f"n-grams out of range: {keys.n_min} to {keys.n_max}: write 1 to {NGRAMS_MAX}, as in 2 or 1-3")
    if keys.ngrams and keys.tokenizer == "lines":
        raise UsageError("n-grams need words, not lines: choose a word tokenizer")


def check_words(tokenizer: str) -> None:
    """Refuses a value that names no tokenizer of words."""
    if not isinstance(tokenizer, str):
        raise UsageError(f"a tokenizer name must be a str, got {type(tokenizer).__name__}: use one such as 'ascii'")
    if tokenizer not in TOKENIZERS and not tokenizer.startswith(REGEX):
        known = ", ".join(TOKENIZERS)
        nearest = did_you_mean(tokenizer, TOKENIZERS)
        raise UsageError(f"unknown tokenizer: {tokenizer}{nearest or f': choose one of {known}, or regex:PATTERN'}")
