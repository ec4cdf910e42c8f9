"""The character classes of Polars' regular expressions, as predicates on a character."""

from __future__ import annotations

import functools
import re
import string
import unicodedata
from collections.abc import Callable

Test = Callable[[str], object]

# The highest code point that has a case mapping.
_LAST_CASED = 0x1E943
_ENCLOSED_LETTERS = re.compile("[\u24b6-\u24e9\U0001f130-\U0001f149\U0001f150-\U0001f169\U0001f170-\U0001f189]")
_CATEGORIES = re.compile("l[ultmo]?|m[nce]?|n[dlo]?|p[cdseifo]?|s[mcko]?|z[slp]?|c[cfon]?")
_LONG_NAMES = {
    "letter": "l", "uppercaseletter": "lu", "lowercaseletter": "ll", "mark": "m", "nonspacingmark": "mn", "number": "n",
    "decimalnumber": "nd", "punctuation": "p", "symbol": "s", "currencysymbol": "sc", "mathsymbol": "sm",
    "separator": "z", "control": "cc",
}  # fmt: skip


def is_word(character: str) -> bool:
    """Whether a character matches ``\\w`` per Unicode TS #18. Unlike in ``re``, marks match and fractions do not."""
    category = unicodedata.category(character)
    if category[0] in "LM" or category in ("Nd", "Nl", "Pc"):
        return True
    return character in "\u200c\u200d" or _ENCLOSED_LETTERS.match(character) is not None


PERL: dict[str, Test] = {"d": str.isdecimal, "s": re.compile(r"[^\S\x1c-\x1f]").match, "w": is_word}
POSIX: dict[str, Test] = {
    name: re.compile(f"[{members}]").match
    for name, members in {
        "alnum": "0-9A-Za-z",
        "alpha": "A-Za-z",
        "ascii": r"\0-\x7f",
        "blank": r" \t",
        "cntrl": r"\0-\x1f\x7f",
        "digit": "0-9",
        "graph": "!-~",
        "lower": "a-z",
        "print": " -~",
        "punct": re.escape(string.punctuation),
        "space": r" \t-\r",
        "upper": "A-Z",
        "word": "0-9A-Za-z_",
        "xdigit": "0-9A-Fa-f",
    }.items()
}


def of_property(name: str) -> Test | None:
    """Returns the predicate for ``\\p{name}``, a general category or a script; None if it is neither.

    Raises:
        UsageError: the name may be a script, but pyarrow, which is needed to look it up, is missing.
    """
    name = re.sub(r"(?i)^(?:gc|general_category|sc|script)[=:]", "", name)
    short = re.sub("[ _-]", "", name).lower()
    if _CATEGORIES.fullmatch(short := _LONG_NAMES.get(short, short)):
        return lambda character: unicodedata.category(character).lower().startswith(short)
    from mrcore.formats.arrow.arrow_regex import script_test

    return script_test(name.replace(" ", "_").title())


def in_any_case(test: Test) -> Test:
    """Returns a case-insensitive version of a predicate, by Unicode's simple case folding."""
    return lambda character: any(map(test, _cases_of(character)))


def _cases_of(character: str) -> str:
    """Returns the characters that equal ``character`` under case folding."""
    if character.isascii():
        return character + character.swapcase() + {"k": "\u212a", "s": "\u017f"}.get(character.lower(), "")
    folded = character.casefold()
    return _by_fold().get(folded, "") + (folded if len(folded) == 1 else "")


@functools.cache
def _by_fold() -> dict[str, str]:
    """Maps each case-folded string to the other characters that fold to it."""
    variants: dict[str, str] = {}
    for character in map(chr, range(_LAST_CASED + 1)):
        if (folded := character.casefold()) != character:
            variants[folded] = variants.get(folded, "") + character
    return variants
