"""Checks and reads lists of stop words, and has the one that ``"english"`` names."""

from __future__ import annotations

import codecs
import os
from collections.abc import Iterable

from mrcore.errors import UsageError, shown

# every task spec has the list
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


def checked_words(given: object) -> tuple[bytes, ...]:
    """Returns stop words as sorted UTF-8, without those that no tokenizer gives: empty ones, or ones with an LF inside.

    Raises:
        UsageError: they are no collection of text, or too many.
    """
    if isinstance(given, str) and given == "english":
        given = ENGLISH.split()
    if isinstance(given, str | bytes) or not isinstance(given, Iterable):
        remedy = "pass a list, such as ['the', 'a'] or open(path).read().split(), or 'english'"
        raise UsageError(f"stop_words is no collection of words: {repr(given)[:60]}: {remedy}")
    found = set[bytes]()
    for word in given:
        if not isinstance(word, str | bytes):
            raise UsageError(f"a stop word must be str or bytes, got {repr(word)[:60]}: convert it with str()")
        try:
            found.add((word.encode() if isinstance(word, str) else bytes(word)).rstrip(b"\r\n"))  # as a file yields it
        except UnicodeEncodeError:
            raise UsageError(f"a stop word is not Unicode text: {word[:60]!r}: pass its bytes") from None
    if len(found) > WORDS_MAX or sum(map(len, found)) > BYTES_MAX:
        raise UsageError(
            f"too many stop words: {len(found):,} with {sum(map(len, found)):,} bytes, of at most {WORDS_MAX:,} with 1 "
            "MiB: read them as a dataset, and use join(stop, on='word', how='anti')"
        )
    return tuple(sorted([word for word in found if word and b"\n" not in word]))


def read_words(name: str) -> list[bytes] | str:
    """Returns the words of a file, between white space; ``english`` stays as it is unless it is a file.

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
