"""Counts language model tokens with the optional library ``tokenizers``."""

from __future__ import annotations

import functools
import os
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.errors import InputError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


def _tokenizer_class() -> Any:
    try:
        import tokenizers
    except ImportError as error:
        raise UsageError(f"tokenizing needs the library 'tokenizers': {install_advice('tokens')} ({error})") from error
    if tokenizers.__version__.startswith("0."):
        remedy = install_advice("tokens")
        raise UsageError(f"tokenizing needs tokenizers 1.0 or later, not {tokenizers.__version__}: {remedy}")
    return tokenizers.Tokenizer


def tokenizer_name(tokenizer: object) -> str:
    """Resolves a tokenizer file or directory to the absolute path of its JSON. Returns a model name unchanged."""
    if not isinstance(tokenizer, str | os.PathLike) or not (name := os.fsdecode(tokenizer)):
        raise UsageError(
            "the tokenizer must be the path of a tokenizer.json or a model name such as 'openai-community/gpt2', "
            f"got {tokenizer!r}"
        )
    name = os.path.join(name, "tokenizer.json") if os.path.isdir(name) else name
    return os.path.abspath(name) if os.path.exists(name) or name.endswith(".json") else name


def definition_of(name: str) -> bytes:
    """Returns a tokenizer's JSON definition, from a file or, for a model name, the Hugging Face Hub or its cache."""
    tokenizer_class = _tokenizer_class()
    try:
        tokenizer = tokenizer_class.from_file(name) if os.path.isabs(name) else tokenizer_class.from_pretrained(name)
        return str(tokenizer.to_str()).encode()
    except Exception as error:  # the library and its HTTP client have no common exception class
        reason = str(error).strip().partition("\n")[0]
        remedy = "name a tokenizer.json, or a model such as openai-community/gpt2"
        raise InputError(f"cannot load the tokenizer: {shown(name)}: {shown(reason)}: {remedy}") from error


def compiled_tokenizer(definition: bytes) -> Any:
    """Compiles a JSON definition into a tokenizer that can encode text. Raises ``InputError`` if it is invalid."""
    try:
        return _tokenizer_class().from_str(definition.decode()).compile()
    except ValueError as error:
        raise InputError(
            f"cannot use the tokenizer: {error}: upgrade tokenizers, or choose another tokenizer"
        ) from error


@functools.lru_cache(maxsize=1)
def counter_of(definition: bytes) -> Callable[[str], int]:
    """Returns a function that counts the tokens in a text, without truncation, padding or added special tokens."""
    encode = compiled_tokenizer(definition).encode
    return lambda text: len(encode(text, add_special_tokens=False, padding=None, truncation=None))


@functools.lru_cache(maxsize=4)
def named_counter(name: str, digest: str) -> Callable[[str], int]:
    """Loads a tokenizer and returns its token counter, after checking that it has the same digest on this machine."""
    if digest_of(definition := definition_of(name)) != digest:
        raise InputError(f"the tokenizer has changed since tokens() was called: {shown(name)}: call it again")
    return counter_of(definition)


def digest_of(definition: bytes) -> str:
    """Returns a hash of a tokenizer's JSON definition that ignores formatting and key order."""
    import msgspec
    from xxhash import xxh3_64_hexdigest

    return xxh3_64_hexdigest(msgspec.json.encode(msgspec.json.decode(definition), order="sorted"))
