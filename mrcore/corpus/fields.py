"""Makes the text of a document whose field is no string: of a chat, of several fields, or of an integer key."""

from __future__ import annotations

import re
from typing import Any

import msgspec

from mrcore.corpus.values import utf8_of, value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_INTEGER = re.compile(rb"-?\d+")
_CONTENT_KEYS = ("content", "value")  # of a message, as OpenAI's and ShareGPT's formats have it
_TEXT_KEYS = (*_CONTENT_KEYS, "text", "parts")  # the others count only beside a role, as in OpenAssistant and Gemini


def parts_of(field: str) -> list[str]:
    """Returns the columns that a field joins, unless a column has its whole name; none if it has no comma."""
    return [name for name in field.split(",") if name] if "," in field else []


def single_text(written: bytes, *, is_key: bool, may_be_empty: bool) -> bytes | None:
    """Returns the text of a value in JSON that is a chat, or an integer if ``is_key``; None for any other.

    Args:
        may_be_empty: an empty list is a chat without messages.
    """
    if written.startswith(b"["):
        messages = _decoded(written)
        is_chat = isinstance(messages, list) and all(map(_is_message, messages))
        return utf8_of("\n".join(_texts_in(messages))) if is_chat and (messages or may_be_empty) else None
    return written if is_key and _INTEGER.fullmatch(written) else None


def joined_text(values: Sequence[bytes]) -> bytes | None:
    """Returns the texts of several values in JSON, with LF between them; None if all are absent or null."""
    present = [_decoded(written) for written in values if written not in (b"", b"null")]
    return utf8_of("\n".join(_texts_in(present))) if present else None


def _decoded(written: bytes) -> Any:
    try:
        return msgspec.json.decode(written)
    except (ValueError, RecursionError):  # such as half a surrogate pair
        return value_of(written)


def _is_message(value: Any) -> bool:
    return isinstance(value, dict) and ("role" in value or any(key in value for key in _CONTENT_KEYS))


def _texts_in(value: Any) -> list[str]:
    """Returns the strings and numbers in a value. Of a message only the content counts, and of that only text."""
    if isinstance(value, list):
        return [text for element in value for text in _texts_in(element)]
    if not isinstance(value, dict):
        return [] if value is None else [str(value)]
    if _is_message(value):
        # A message of another format must not count as empty, so there all that is no role is the content.
        keys = [key for key in _TEXT_KEYS if key in value] or [key for key in value if key != "role"]
        return _texts_in([value[key] for key in keys])
    return _texts_in(value.get("text") if "type" in value else list(value.values()))
