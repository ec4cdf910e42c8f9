"""Counts the tokens of language models with the library ``tokenizers``, which is an extra."""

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
        raise UsageError(f"tokens need the library tokenizers: {install_advice('tokens')} ({error})") from error
    if tokenizers.__version__.startswith("0."):
        remedy = install_advice("tokens")
        raise UsageError(f"tokens need tokenizers 1.0 or later, not {tokenizers.__version__}: {remedy}")
    return tokenizers.Tokenizer


def tokenizer_name(given: object) -> str:
    """Returns the absolute path of a ``tokenizer.json``, given it or its folder; else the name of a model."""
    if not isinstance(given, str | os.PathLike) or not (name := os.fsdecode(given)):
        raise UsageError(f"a tokenizer is a tokenizer.json or a name such as 'openai-community/gpt2', got {given!r}")
    name = os.path.join(name, "tokenizer.json") if os.path.isdir(name) else name
    return os.path.abspath(name) if os.path.exists(name) or name.endswith(".json") else name


def definition_of(name: str) -> bytes:
    """Returns the JSON of a tokenizer. A model's is downloaded from the Hugging Face Hub, or taken from its cache."""
    kind = _tokenizer_class()
    try:
        tokenizer = kind.from_file(name) if os.path.isabs(name) else kind.from_pretrained(name)
        return str(tokenizer.to_str()).encode()
    except Exception as error:  # the library and its HTTP client have no common class
        why = str(error).strip().partition("\n")[0]
        how = "name a tokenizer.json, or a model such as openai-community/gpt2"
        raise InputError(f"cannot load the tokenizer: {shown(name)}: {shown(why)}: {how}") from error


def compiled_tokenizer(definition: bytes) -> Any:
    """Returns the library's object that encodes texts."""
    try:
        return _tokenizer_class().from_str(definition.decode()).compile()
    except ValueError as error:
        raise InputError(f"cannot use the tokenizer: {error}: upgrade tokenizers, or name another") from error


@functools.lru_cache(maxsize=1)
def counter_of(definition: bytes) -> Callable[[str], int]:
    """Returns what counts the tokens of a text, without truncation, padding or added special tokens."""
    encode = compiled_tokenizer(definition).encode
    return lambda text: len(encode(text, add_special_tokens=False, padding=None, truncation=None))


@functools.lru_cache(maxsize=4)
def named_counter(name: str, digest: str) -> Callable[[str], int]:
    """Returns the counter of a tokenizer, which must have this :func:`digest_of` on every machine."""
    if digest_of(definition := definition_of(name)) != digest:
        raise InputError(f"the tokenizer has changed since tokens() was called: {shown(name)}: call it again")
    return counter_of(definition)


def digest_of(definition: bytes) -> str:
    """Returns what identifies a tokenizer."""
    import msgspec
    from xxhash import xxh3_64_hexdigest

    return xxh3_64_hexdigest(msgspec.json.encode(msgspec.json.decode(definition), order="sorted"))
