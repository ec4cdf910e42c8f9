"""Decides whether a name is a slip for a known one: a typo, an abbreviation, or another form of the same word.

A share of common letters, as ``difflib`` computes it, does not tell: it takes ``filter`` for ``cluster``, and ``--sum``
for ``--resume``. No suggestion is better than an unrelated one.
"""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_LENGTH_MAX = 100  # of a name that somebody has typed; the distance takes quadratic time
_SHORT = 4  # letters; one edit turns many such words into others, as `stop` into `top`
_TWO_EDITS_MIN = 6  # letters of the words that differ
_LONG = 8


def likely_meant(name: str, known: Iterable[str]) -> str | None:
    """Returns the known name for which ``name`` is the most likely slip, the first of equals; None if there is none.

    Case, leading dashes and the kind of separator between words do not count.
    """
    if len(name) > _LENGTH_MAX:
        return None
    words = _words_of(name)
    costs = {other: cost for other in known if (cost := _cost(words, other)) is not None}
    return min(costs, key=costs.__getitem__, default=None)


def _words_of(name: str) -> list[str]:
    return [word for word in re.split(r"[-_.\s]", name.casefold()) if word]


def _cost(words: list[str], other: str) -> tuple[int, int] | None:
    """Returns a key that is smaller for a more likely slip; None if it is none."""
    other_words = _words_of(other)
    typed = "".join(words)
    meant = "".join(other_words)
    if not typed or not meant:
        return None
    surplus = abs(len(typed) - len(meant))
    if surplus <= 2 and _is_typo(words, other_words, edits := _edit_distance(typed, meant)):
        return edits, abs(len(words) - len(other_words))
    if words[:-1] == other_words[:-1] and _is_other_form(words[-1], other_words[-1]):
        return 3, surplus
    # `unit` for `time_unit`. The last word of an option says too little: --limit is not --tmp-limit.
    if "-" not in other and len(typed) >= _SHORT and other_words[-len(words) :] == words:
        return 4, surplus
    return None


def _is_typo(words: list[str], other_words: list[str], edits: int) -> bool:
    typed = "".join(words)
    meant = "".join(other_words)
    if edits <= 1:
        is_short = max(len(typed), len(meant)) <= _SHORT
        return not is_short or typed[0] == meant[0] or sorted(typed) == sorted(meant)
    # Words that both have are no evidence: write_orc is no typo of write_ipc.
    typed = "".join([word for word in words if word not in other_words])
    meant = "".join([word for word in other_words if word not in words])
    length = max(len(typed), len(meant))
    if edits > 2 or length < _TWO_EDITS_MIN or typed[:1] != meant[:1]:
        return False
    is_other_word = len(typed) == len(meant) and sorted(typed) != sorted(meant)  # as `rename` is for `resume`
    return length >= _LONG or (typed[-1:] == meant[-1:] and not is_other_word)


def _is_other_form(typed: str, meant: str) -> bool:
    """Whether a word is at least the first half of another, or the other with an ending, such as ``sorted``."""
    if meant.startswith(typed):
        return len(typed) >= 3 and 2 * len(typed) >= len(meant)
    return typed.startswith(meant) and len(meant) >= _SHORT and len(typed) - len(meant) <= 3


def _edit_distance(first: str, second: str) -> int:
    """Returns the optimal string alignment distance: insertions, deletions, substitutions and swaps of neighbours."""
    before_last: list[int] = []
    last = list(range(len(second) + 1))
    for i, letter in enumerate(first, 1):
        row = [i]
        for j, other in enumerate(second, 1):
            edits = min(last[j] + 1, row[j - 1] + 1, last[j - 1] + (letter != other))
            if i > 1 and j > 1 and letter == second[j - 2] and first[i - 2] == other:
                edits = min(edits, before_last[j - 2] + 1)
            row.append(edits)
        before_last = last
        last = row
    return last[-1]
