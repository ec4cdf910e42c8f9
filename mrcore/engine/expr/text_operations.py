"""The ``text`` namespace of expression operations.

``text.tokens`` lists the words or n-grams of a string, for ``words()``. ``text.token_count`` counts tokens with a
model's tokenizer.
"""

from __future__ import annotations

import functools
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Expression, Lit, Operation
from mrcore.engine.text.keys import folded_stop_words, folding_of
from mrcore.engine.text.splitter import splitter
from mrcore.errors import UsageError
from mrcore.formats.text.key_extraction import REGEX, KeyExtraction
from mrcore.formats.text.token_counts import named_counter
from mrcore.kernels.expr.text_functions import CUT_CHARACTER, Tokens
from mrcore.kernels.text.unicode import FOLD_DOTTED_I

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

TOKENS = "text.tokens"


def tokens_call(text: Expression, keys: KeyExtraction) -> Call:
    """Returns the ``text.tokens`` call that splits a string into the tokens that ``keys`` describes."""
    options: tuple[Any, ...] = keys.tokenizer, folding_of(keys), keys.n_min, keys.n_max, keys.cross_lines
    # The stop words keep their dotted I, so that the call of an mrcore 0.11.0 stream can be rebuilt from this one.
    stop_words = b"\n".join(folded_stop_words(replace(keys, folds_dotted_i=UNSET))).decode("latin-1")
    return Call(TOKENS, (text, *map(Lit, options), Lit(bool(keys.matches_str)), Lit(stop_words)))


def keys_of(*options: Any) -> KeyExtraction:
    """Returns the tokenization settings that the options of a ``text.tokens`` call encode."""
    tokenizer, lower, n_min, n_max, cross_lines, matches_str, stop_words = options
    words = tuple(stop_words.encode("latin-1").split(b"\n")) if stop_words else UNSET
    keys = KeyExtraction(tokenizer, bool(lower), n_min, n_max, cross_lines, words, matches_str or UNSET)
    return replace(keys, folds_dotted_i=True) if lower == FOLD_DOTTED_I else keys


def _bind_tokens(call: Any, types: object) -> Tokens:
    """Returns the kernel for a call of ``text.tokens``."""
    options = [option.object for option in call.arguments[1:]]
    tokenizer, lower, n_min, n_max, cross_lines, matches_str, stop_words = options
    find = None
    if tokenizer.startswith(REGEX):
        from mrcore.engine.text.regex import token_finder

        find = token_finder(tokenizer.removeprefix(REGEX), lower, n_max > 1 and not cross_lines, matches_str)
    return Tokens(tokenizer, lower, n_min, n_max, cross_lines, matches_str, stop_words, find)


@functools.lru_cache(maxsize=8)
def _splitter(*options: Any) -> Callable[[bytes], list[bytes]]:
    return splitter(keys_of(*options))


def _tokens(text: object, *options: Any) -> list[str]:
    if not isinstance(text, str):
        raise TypeError(f"words and n-grams need text, got {type(text).__name__}: convert it to str")
    try:
        return [token.decode() for token in _splitter(*options)(text.encode())]
    except UnicodeDecodeError:
        raise UsageError(CUT_CHARACTER) from None


_OPTIONS = ("string", "any", "int", "int", "bool", "bool", "string")
OPERATIONS = {
    "tokens": Operation(("string", *_OPTIONS), "json", _tokens, options=len(_OPTIONS), bind=_bind_tokens),
    "token_count": Operation(
        ("string",) * 3, "int", lambda text, *tokenizer_options: named_counter(*tokenizer_options)(text), native=False
    ),
}
