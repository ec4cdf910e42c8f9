"""Turns texts into the packed token ids of a language model, with the library ``tokenizers``.

Text that spells a special token stays text, so a document cannot forge the boundary between two documents.
"""

from __future__ import annotations

import functools
import os
import re
from typing import Annotated, Any

import msgspec

from mrcore.base.config import MIB
from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, shown, unreadable
from mrcore.formats.text.token_counts import compiled_tokenizer, definition_of, digest_of
from mrcore.kernels.corpus.token_ids import TokenPacker

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

CONFIG = "tokenizer_config.json"
DOCUMENT_BYTES = 64 * MIB  # the part of a tokenizer's memory that is reserved for the document being encoded
# Estimates of memory use: per vocabulary entry, and per byte of text, each of which may become a token.
_BYTES_PER_ENTRY = 1700
_BYTES_PER_BYTE = 20
_BYTES_PER_WORD_BYTE = 48  # extra, per byte of the longest word, which a model may have to segment as a whole
_LONG_WORD = re.compile(rb"(?:^| )([^ ]{4096,})")
_BYTE_TOKEN = re.compile(r"<0x[0-9A-F]{2}>")  # stands for a byte of ordinary text, even if it is flagged as special
_Id = Annotated[int, msgspec.Meta(ge=0, lt=1 << 31)]
_UNSPELLABLE = "\uffff\ufffe"  # noncharacters


class Vocabulary(NamedTuple):
    """The driver's description of a tokenizer.

    Attributes:
        definition: the tokenizer's JSON.
        ids: the id of each token, including the added tokens.
    """

    definition: bytes
    digest: str
    ids: dict[str, int]

    @property
    def entries(self) -> int:
        """The highest id plus one."""
        return max(self.ids.values(), default=0) + 1

    @property
    def memory(self) -> int:
        """The bytes of memory needed to load and use the tokenizer, as measured with BPE and Unigram models."""
        return DOCUMENT_BYTES + _BYTES_PER_ENTRY * len(self.ids)


def vocabulary_of(name: str) -> Vocabulary:
    """Loads a tokenizer by its :func:`mrcore.formats.text.token_counts.tokenizer_name`.

    Raises:
        InputError: it cannot be loaded.
        UsageError: the library is missing.
    """
    status = os.stat(name) if os.path.isabs(name) and os.path.exists(name) else None
    return _vocabulary(name, None if status is None else (status.st_size, status.st_ctime_ns, status.st_ino))


@functools.lru_cache(maxsize=1)  # a job needs it when it is planned, and when it runs
def _vocabulary(name: str, state: object) -> Vocabulary:
    """Loads a tokenizer and validates its ids. ``state`` only invalidates the cache when the file changes."""
    definition = definition_of(name)
    try:  # the library checks the ids only when a worker compiles the tokenizer
        ids = msgspec.convert(_ids_in(msgspec.json.decode(definition)), dict[str, _Id])
    except (AttributeError, KeyError, TypeError, ValueError, msgspec.ValidationError) as error:
        problem = f"cannot use the tokenizer: {shown(name)}: its vocabulary is damaged ({shown(str(error))})"
        raise InputError(f"{problem}: download it again, or choose another tokenizer") from error
    return Vocabulary(definition, digest_of(definition), ids)


def _ids_in(parsed: dict[str, Any]) -> dict[str, int]:
    """Returns the id of each token in a parsed ``tokenizer.json``, including the added tokens."""
    vocabulary = parsed["model"]["vocab"]
    if isinstance(vocabulary, list):  # a Unigram model lists (token, score) pairs
        vocabulary = {token: number for number, (token, _) in enumerate(vocabulary)}
    return {**vocabulary, **{token["content"]: token["id"] for token in parsed.get("added_tokens") or ()}}


def configured_token(name: str, key: str) -> str | None:
    """Returns a token such as ``eos_token`` from a tokenizer's ``tokenizer_config.json``, or None if it is not set.

    Raises:
        InputError: the configuration cannot be read.
    """
    path: str | None = os.path.join(os.path.dirname(name), CONFIG)
    if not os.path.isabs(name):
        from mrcore.storage.stores.hub_models import download_file

        path = download_file(name, CONFIG)
    if path is None or not os.path.exists(path):
        return None
    try:
        with open(path, "rb") as file:
            import json  # accepts the Infinity that transformers writes

            token = json.load(file).get(key)
    except (OSError, ValueError, AttributeError) as error:
        raise unreadable(
            f"cannot read: {shown(path)}: {error}: fix the file, or name the end-of-text token with --eos (eos=)"
        ) from error
    token = token.get("content") if isinstance(token, dict) else token
    return token if isinstance(token, str) else None


def may_exceed(characters: int, available: int) -> bool:
    """Whether a text of this length may take more memory to encode than is available."""
    return 4 * characters * (_BYTES_PER_BYTE + _BYTES_PER_WORD_BYTE) > available


def excess_memory(text: str, available: int) -> int:
    """Returns the estimated bytes needed to tokenize a text if they exceed ``available``, otherwise 0."""
    if not may_exceed(len(text), available):
        return 0
    encoded = text.encode()
    longest = max([word.end(1) - word.start(1) for word in _LONG_WORD.finditer(encoded)], default=0)
    needed = _BYTES_PER_BYTE * len(encoded) + _BYTES_PER_WORD_BYTE * longest
    return needed if needed > available else 0


@functools.lru_cache(maxsize=1)
def id_counter_of(definition: bytes) -> Callable[[str], int]:
    """Returns a function that counts the ids that :class:`TokenEncoder` produces for a text."""
    encode = TokenEncoder(definition, 4).encode
    return lambda text: len(encode(text)) // 4


class TokenEncoder:
    """Encodes texts as little-endian integers of ``width`` bytes, without truncation, padding or added tokens."""

    def __init__(self, definition: bytes, width: int) -> None:
        self._definition = definition
        self._width = width
        self._encode = compiled_tokenizer(definition).encode
        parsed = msgspec.json.decode(definition)
        self._entries = max(_ids_in(parsed).values(), default=0) + 1
        model = parsed["model"]
        self._special = {
            token["content"]: token["id"]
            for token in parsed.get("added_tokens") or ()
            if token.get("special") and len(token["content"]) > 1 and not _BYTE_TOKEN.fullmatch(token["content"])
            if token["content"] != model.get("unk_token") and token["id"] != model.get("unk_id")
        }
        self._pack = TokenPacker(width, self._entries, self._special.values()).pack

    def encode(self, text: str) -> bytes:
        """Returns the packed token ids of a text. Text that spells a special token is encoded as ordinary text."""
        encoding = self._encode(
            text, add_special_tokens=False, padding=None, truncation=None, encode_special_tokens=True
        )
        packed = self._pack(encoding.ids_dlpack)
        if packed is None:
            encode = self._without_special_tokens.encode
            encoding = encode(text, add_special_tokens=False, padding=None, truncation=None)
            packed = TokenPacker(self._width, self._entries, ()).pack(encoding.ids_dlpack)
            assert packed is not None
        return packed

    @functools.cached_property
    def _without_special_tokens(self) -> Any:
        """A fallback tokenizer for texts in which the model itself finds a special token, as T5 finds ``</s>``.

        Special tokens keep their ids, but are renamed to strings that do not occur in text.
        """
        parsed = msgspec.json.decode(self._definition)
        renamed = {token: f"{_UNSPELLABLE}{number}" for token, number in self._special.items()}
        model = parsed["model"]
        if isinstance(model["vocab"], list):
            model["vocab"] = [[renamed.get(token, token), score] for token, score in model["vocab"]]
        else:
            model["vocab"] = {renamed.get(token, token): number for token, number in model["vocab"].items()}
        if "merges" in model:
            pairs = [merge.split(" ") if isinstance(merge, str) else merge for merge in model["merges"]]
            model["merges"] = [pair for pair in pairs if renamed.keys().isdisjoint([*pair, "".join(pair)])]
        for token in parsed["added_tokens"]:
            token["content"] = renamed.get(token["content"], token["content"])
        parsed["post_processor"] = None  # it names special tokens
        parsed["padding"] = None
        return compiled_tokenizer(msgspec.json.encode(parsed))
