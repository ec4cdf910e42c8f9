"""Finds "did you mean" suggestions: known names of which a name is a typo, an abbreviation or an inflection.

The similarity ratio of ``difflib`` is too loose: it matches ``filter`` with ``cluster``, and ``--sum`` with
``--resume``. It is better to suggest nothing than an unrelated name.
"""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_LENGTH_MAX = 100  # longer names get no suggestion, because the edit distance takes quadratic time
_SHORT = 4  # up to this length, one edit often gives a different word, as with `stop` and `top`
_TWO_EDITS_MIN = 6  # two edits count as a typo only if the differing words have this many letters
# From this length on, two edits count as a typo if the first letters agree.
_LONG = 8


def likely_meant(name: str, known: Iterable[str]) -> str | None:
    """Returns the known name that the user most likely meant by ``name``, or None. The first candidate wins a tie.

    Case, leading dashes and the kind of separator between words are ignored.
    """
    if len(name) > _LENGTH_MAX:
        return None
    words = _words_of(name)
    costs = {candidate: cost for candidate in known if (cost := _cost(words, candidate)) is not None}
    return min(costs, key=costs.__getitem__, default=None)


def _words_of(name: str) -> list[str]:
    return [word for word in re.split(r"[-_.\s]", name.casefold()) if word]


def _cost(words: list[str], candidate: str) -> tuple[int, int] | None:
    """Ranks ``candidate`` as a correction of the typed ``words``: smaller is better, and None means unrelated.

    Typos rank first, then abbreviations and inflections, then names that end with the typed words.
    """
    candidate_words = _words_of(candidate)
    typed = "".join(words)
    meant = "".join(candidate_words)
    if not typed or not meant:
        return None
    length_difference = abs(len(typed) - len(meant))
    if length_difference <= 2 and _is_typo(words, candidate_words, edits := _edit_distance(typed, meant)):
        return edits, abs(len(words) - len(candidate_words))
    if words[:-1] == candidate_words[:-1] and _is_other_form(words[-1], candidate_words[-1]):
        return 3, length_difference
    # Suggest `time_unit` for `unit`. For options, the last word is too weak a hint: --limit is not --tmp-limit.
    if "-" not in candidate and len(typed) >= _SHORT and candidate_words[-len(words) :] == words:
        return 4, length_difference
    return None


def _is_typo(words: list[str], other_words: list[str], edits: int) -> bool:
    """Whether two names, given as lists of words and ``edits`` edits apart, plausibly differ only by a typo."""
    typed = "".join(words)
    meant = "".join(other_words)
    if edits <= 1:
        is_short = max(len(typed), len(meant)) <= _SHORT
        return not is_short or typed[0] == meant[0] or sorted(typed) == sorted(meant)
    # Ignore the words that both names share: write_orc is not a typo of write_ipc.
    typed = "".join([word for word in words if word not in other_words])
    meant = "".join([word for word in other_words if word not in words])
    length = max(len(typed), len(meant))
    if edits > 2 or length < _TWO_EDITS_MIN or typed[:1] != meant[:1]:
        return False
    is_other_word = len(typed) == len(meant) and sorted(typed) != sorted(meant)  # such as `rename` and `resume`
    return length >= _LONG or (typed[-1:] == meant[-1:] and not is_other_word)


def _is_other_form(typed: str, meant: str) -> bool:
    """Whether ``typed`` is at least the first half of ``meant``, or is ``meant`` plus a short suffix like "ed"."""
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
