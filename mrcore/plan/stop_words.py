"""Checks lists of stop words, and has the one that ``"english"`` names."""

from __future__ import annotations

from collections.abc import Iterable

from mrcore.errors import UsageError

WORDS_MAX, BYTES_MAX = 50_000, 1 << 20  # every task spec has the list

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
