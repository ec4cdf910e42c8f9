"""Validates and reads lists of stop words, and defines the built-in ``"english"`` list."""

from __future__ import annotations

import codecs
import os
from collections.abc import Iterable

from mrcore.errors import UsageError, shown

# The list is limited because every task spec includes it.
WORDS_MAX = 50_000
BYTES_MAX = 1 << 20

ENGLISH = """
    a an the this that these those each every either neither some any no all both such other another
    i me my mine myself we us our ours ourselves you your yours yourself yourselves
    he him his himself she her hers herself it its itself they them their theirs themselves
    who whom whose which what when where why how
    be am is are was were been being have has had having do does did
    can could may might must shall should will would
    about above after against among at before below between by down during for from in into of off on onto out over
    through to under until up upon with within without
    and but or nor so yet if then than because although though while as whether
    not also only very too there here
"""
"""Determiners, pronouns, auxiliary verbs, prepositions, conjunctions and a few adverbs. Results depend on the list, so
it never changes."""


def checked_words(words: object) -> tuple[bytes, ...]:
    """Validates stop words and returns them as sorted UTF-8.

    Empty words and words containing an LF are dropped, because no tokenizer produces them.

    Raises:
        UsageError: ``words`` is not a collection of strings, or is too large.
    """
    if isinstance(words, str) and words == "english":
        words = ENGLISH.split()
    if isinstance(words, str | bytes) or not isinstance(words, Iterable):
        remedy = "pass a list, such as ['the', 'a'] or open(path).read().split(), or 'english'"
        raise UsageError(f"stop_words is not a collection of words: {repr(words)[:60]}: {remedy}")
    encoded_words = set[bytes]()
    for word in words:
        if not isinstance(word, str | bytes):
            raise UsageError(f"a stop word must be str or bytes, got {repr(word)[:60]}: convert it with str()")
        try:
            # Lines read from a file end with a newline.
            encoded_words.add((word.encode() if isinstance(word, str) else bytes(word)).rstrip(b"\r\n"))
        except UnicodeEncodeError:
            raise UsageError(f"a stop word is not Unicode text: {word[:60]!r}: pass its bytes") from None
    if len(encoded_words) > WORDS_MAX or sum(map(len, encoded_words)) > BYTES_MAX:
        raise UsageError(
            f"too many stop words: {len(encoded_words):,} with {sum(map(len, encoded_words)):,} bytes, but the limit "
            f"is {WORDS_MAX:,} words and 1 MiB: read them as a dataset, and use join(stop, on='word', how='anti')"
        )
    return tuple(sorted([word for word in encoded_words if word and b"\n" not in word]))


def read_words(name: str) -> list[bytes] | str:
    """Returns the whitespace-separated words of a file. The name ``english`` is returned as is, unless it is a file.

    Raises:
        InputError: the file cannot be read.
        UsageError: it is too large, or UTF-16.
    """
    from mrcore.storage.filesystem.files import reading

    if name == "english" and not os.path.lexists(name):
        return name
    path = os.fsencode(name)
    with reading(path), open(path, "rb") as file:
        text = file.read(2 * BYTES_MAX + 1)
    if len(text) > 2 * BYTES_MAX or b"\0" in text:
        raise UsageError(f"not a list of stop words: {shown(path)}: give a text file in UTF-8, of up to 1 MiB")
    return text.removeprefix(codecs.BOM_UTF8).split()
