"""Random patterns and texts over few characters, so that most patterns match some of the texts."""

from __future__ import annotations

import random

import pytest

from mrcore.engine.regex import search
from mrcore.engine.regex.search import Search
from mrcore.formats.arrow import arrow_regex

CHARACTERS = 'aaabbkKsS011  _-."\n\té\u00c9\u0301\u00df\u017f\u212a\u0663\u00bd\u00a0\x1c\u4e2d\U0001f600'
_LEAVES = [
    *'aaabbks01 _-"é\u4e2d',
    ".",
    ".",
    r"\.",
    r"\n",
    r"\d",
    r"\d",
    r"\w",
    r"\w",
    r"\s",
    r"\S",
    r"\S",
    r"\W",
    r"\D",
    "[ab]",
    "[^a]",
    "[^ ]",
    '[^"]',
    "[a-z]",
    r"[^\W\d]",
    r"[\d.-]",
    "[]a]",
    r"\x61",
    r"\u00e9",
]
_ANCHORS = ["^", "$", r"\b", r"\b", r"\B", r"\A"]
_OF_POLARS = [r"\pL", r"\p{Lu}", r"\P{Ll}", r"\p{Han}", "[[:alpha:]]", r"[\w&&[^a]]", r"[\w--\d]", r"\x{1F600}", "(?i)"]
_REPEATS = ["*", "*", "+", "+", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{2,}", "{0,2}?"]


def random_pattern(rng: random.Random, *, is_python: bool) -> str:
    leaves = _LEAVES if is_python else _LEAVES + _OF_POLARS

    def sequence(depth: int) -> str:
        parts = []
        for _ in range(rng.choice((0, 1, 1, 2, 2, 3, 4) if depth else (1, 2, 2, 3, 4))):
            kind = rng.random()
            if kind < 0.1:
                parts.append(rng.choice([*_ANCHORS, r"\Z" if is_python else r"\z"]))
                continue
            if kind < 0.4 and depth < 2:
                inner = "|".join([sequence(depth + 1) for _ in range(rng.choice((1, 1, 2, 3)))])
                part = f"({rng.choice(['', '', '', '?:', '?i:', '?s:', '?m:', '?-i:'])}{inner})"
            else:
                part = rng.choice(leaves)
            parts.append(part + (rng.choice(_REPEATS) if rng.random() < 0.5 and part != "(?i)" else ""))
        return "".join(parts)

    flags = rng.choice(["(?i)", "(?m)", "(?s)", "(?a)" if is_python else "(?U)", *[""] * 8])
    return flags + "|".join([sequence(0) for _ in range(rng.choice((1, 1, 1, 2)))])


def random_texts(rng: random.Random, count: int) -> list[str]:
    """Characters come in runs, which the prefilter shortens. Texts are short, because ``re`` may backtrack."""
    some = [rng.sample(CHARACTERS, rng.choice((3, 6, len(CHARACTERS)))) for _ in range(count)]
    runs = [[rng.choice(one) * rng.choice((1, 1, 1, 2, 4)) for _ in range(rng.randrange(9))] for one in some]
    return ["".join(parts)[:11] for parts in runs]


def use_library(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """Gives all shapes to ``RE2`` that it can match, or all to ``re``; or all texts to ``backtracking`` first."""
    monkeypatch.setattr(search, "MISSES_MAX", 0 if name == "backtracking" else 2**62)
    if name == "re":
        monkeypatch.setattr(arrow_regex, "is_installed", lambda: False)
    else:
        monkeypatch.setattr(Search, "_is_cheap", lambda self, size: False)
