"""Finds the words of a guessed command that the advised command does not reflect, so that the advice can name them.

A word counts as omitted unless it is known to be reflected. So an option of another tool that nobody has thought of is
reported, at the price of reporting some that make no difference.
"""

from __future__ import annotations

import re
import shlex

from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.translations import aggregates_of, assignment_of, condition_of, renaming_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_BEFORE_COUNT = ("-n", "-k", "--rows", "--top", "--head-count", *known.LIMITS)
_BEFORE_COLUMNS = (
    "-f",
    "-c",
    "-k",
    "-s",
    "-j",
    "-n",
    "-nf",
    "-a",
    "--on",
    "--select",
    "--field",
    *known.GROUPING,
    *known.COLUMNS.split(),
    *known.ORDERS.split(),
)
_INPUT_FORMATS = ("--icsv", "--itsv", "--ijson", "--ijsonl")  # mrcore detects them


def omitted(pairs: Sequence[tuple[str, str]], recipe: known.Recipe, command: str) -> list[str]:
    """Returns the words that a command, which was written from a recipe, does not reflect.

    Args:
        pairs: each of the user's words behind the one before it.
    """
    if recipe == known.STREAMING:  # it takes over all options
        return []
    advised = shlex.split(command)[1:]
    words = [word for _, word in pairs]
    missing = []
    for at, (before, word) in enumerate(pairs):
        value = words[at + 1] if at + 1 < len(words) else ""
        if word.startswith("-") and not re.fullmatch(r"-n?\d+", word):
            is_kept = _has_option(advised, recipe, word, value)
        else:
            is_kept = _has_value(advised, word) or (before == "-a" and _has_functions(advised, word))
        if not is_kept:
            missing.append(word)
    return missing


def _has_option(advised: Sequence[str], recipe: known.Recipe, flag: str, value: str) -> bool:
    if flag in _INPUT_FORMATS or flag in known.IMPLIED.get(recipe, "").split():
        return True
    if flag in known.DESCENDING:
        return "-r" in advised or any(":desc" in word for word in advised)
    for _, flags, replacement in known.RENAMED:
        if re.fullmatch(r"--to \w+", replacement) and flag in flags.split():
            form = replacement.removeprefix("--to ")
            return form in advised or any(f".{form}" in word for word in advised if form == "csv" or flag[2:] == form)
    has_value = _has_value(advised, value)
    if flag.startswith("--") and any(word.partition("=")[0] == flag for word in advised):
        return flag != "--agg" or has_value
    if value.isdecimal() and flag in _BEFORE_COUNT:
        return has_value
    if any(flag in flags.split() and recipe in recipes for flags, recipes in known.OPTIONS.items()):
        return flag not in _BEFORE_COUNT
    if flag == "-a" and _has_functions(advised, value):
        return True
    is_path = value in advised[-2:] and "." in value
    if "{two_tables}" in recipe.command and flag == "-f":  # Miller's left file
        return has_value
    return "{text}" not in recipe.command and flag in _BEFORE_COLUMNS and has_value and not is_path


def _has_value(advised: Sequence[str], word: str) -> bool:
    if word in advised or re.sub(r"^-n?(?=\d)", "", word) in advised:
        return True
    if word.isdecimal() and "tsv" in advised:  # the header is one more line
        return str(int(word) + 1) in advised
    parts = [part for argument in advised for part in re.split("[,:=]", argument)]
    if all(name in parts for name in word.split(",")):
        return True
    translations = (condition_of(word), aggregates_of(word), assignment_of(word), renaming_of(word), repr(word))
    return any(text in argument for text in translations if text for argument in advised)


def _has_functions(advised: Sequence[str], word: str) -> bool:
    """Whether a command computes all aggregates of Miller's ``-a``, whose columns are in another option."""
    functions = aggregates_of(word, "column").replace(":column", "")
    return bool(functions) and _has_value(advised, functions)
