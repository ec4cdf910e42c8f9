"""Finds the user's arguments that a suggested command does not cover, so that the suggestion can list them.

An argument counts as omitted unless it is known to be covered. An unanticipated option of another tool is therefore
reported, at the price of also reporting some that make no difference.
"""

from __future__ import annotations

import re

from mrcore.base.shell import split_command
from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.translations import aggregates_of, assignment_of, condition_of, renaming_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_COUNT_FLAGS = ("-n", "-k", "--rows", "--top", "--head-count", *known.LIMITS)
_COLUMN_FLAGS = (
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
    """Returns the user's arguments that ``command``, the suggestion built from ``recipe``, does not cover.

    Args:
        pairs: a (previous word, word) pair for each of the user's arguments.
    """
    if recipe == known.STREAMING:  # this recipe passes on all options
        return []
    suggested = split_command(command)[1:]
    words = [word for _, word in pairs]
    if recipe == known.SPLIT_LINES:  # its program contains the file and the number of lines
        numbers = [re.fullmatch(r"(?:-l?)?0*(\d+)", word) for word in words]
        suggested += [number[0] for number in numbers if number and f"// {number[1]})" in command]
    missing = []
    for index, (previous, word) in enumerate(pairs):
        value = words[index + 1] if index + 1 < len(words) else ""
        if word.startswith("-") and not re.fullmatch(r"-[nl]?\d+", word):
            is_covered = _has_option(suggested, recipe, word, value)
        else:
            is_covered = _has_value(suggested, word) or (previous == "-a" and _has_functions(suggested, word))
        if not is_covered:
            missing.append(word)
    return missing


def _has_option(suggested: Sequence[str], recipe: known.Recipe, flag: str, value: str) -> bool:
    """Whether the suggested command covers the user's option ``flag``, which was followed by ``value``."""
    if flag in _INPUT_FORMATS or flag in known.IMPLIED.get(recipe, "").split():
        return True
    if flag in known.DESCENDING:
        return "-r" in suggested or any(":desc" in word for word in suggested)
    for _, flags, replacement in known.RENAMED:
        if re.fullmatch(r"--to \w+", replacement) and flag in flags.split():
            form = replacement.removeprefix("--to ")
            return form in suggested or any(
                f".{form}" in word for word in suggested if form == "csv" or flag[2:] == form
            )
    has_value = _has_value(suggested, value)
    if flag.startswith("--") and any(word.partition("=")[0] == flag for word in suggested):
        return flag != "--agg" or has_value
    if value.isdecimal() and flag in _COUNT_FLAGS:
        return has_value
    if any(flag in flags.split() and recipe in recipes for flags, recipes in known.OPTIONS.items()):
        return flag not in _COUNT_FLAGS
    if flag == "-a" and _has_functions(suggested, value):
        return True
    is_path = value in suggested[-2:] and "." in value
    if "{two_tables}" in recipe.command and flag == "-f":  # Miller's left file
        return has_value
    return "{text}" not in recipe.command and flag in _COLUMN_FLAGS and has_value and not is_path


def _has_value(suggested: Sequence[str], word: str) -> bool:
    """Whether the suggested command contains the user's argument ``word``, literally or in translated form."""
    if word in suggested or re.sub(r"^-n?(?=\d)", "", word) in suggested:
        return True
    if word.isdecimal() and "tsv" in suggested:  # the header is one more line
        return str(int(word) + 1) in suggested
    parts = [part for argument in suggested for part in re.split("[,:=]", argument)]
    if all(name in parts for name in word.split(",")):
        return True
    translations = (condition_of(word), aggregates_of(word), assignment_of(word), renaming_of(word), repr(word))
    return any(text in argument for text in translations if text for argument in suggested)


def _has_functions(suggested: Sequence[str], word: str) -> bool:
    """Whether a command computes all aggregates of Miller's ``-a``, whose columns are in another option."""
    functions = aggregates_of(word, "column").replace(":column", "")
    return bool(functions) and _has_value(suggested, functions)
