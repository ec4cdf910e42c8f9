"""Finds out what a failed command was probably meant to do, and returns an error message that says how to do that.

The functions get the words behind ``mrcore``, and return None if they know nothing better than the error. This module
is imported only after an error.
"""

from __future__ import annotations

import contextlib
import re
import shlex

from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.recipes import (
    COMMAND_LENGTH_MAX,
    is_file,
    is_inverted,
    is_names,
    is_table,
    output_format,
    written,
)
from mrcore.cli.overview import COMMANDS
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from mrcore.cli.guesses.equivalents import Recipe

_READ_ROWS_OR_TEXT = (*COMMANDS["text"], *COMMANDS["tables"], "stats", "dedup", "shuffle")
_NO_DOCUMENTS = r"the records of CSV|no column of text|a text that is missing .*, line 1,|not an mrcore|a Parquet file,"
"""Begins the errors of commands that have found a table where they expected something else."""


def for_unknown_command(words: Sequence[str]) -> str | None:
    """Returns the message for words whose first operand is no command."""
    at = next((at for at, word in enumerate(words) if not word.startswith("-")), None)
    if at is None:
        return None
    given = words[at]
    name = given.lower().replace("_", "-")
    rest = [*words[:at], *words[at + 1 :]]  # Miller has its formats before the command
    commands = known.COMMANDS
    if name in known.TOOLS:
        commands = commands | known.SUBCOMMANDS
        inner = next((word for word in rest if not word.startswith("-")), "")
        if _looked_up(commands, inner):
            name = inner
        if inner and not is_file(inner):
            rest.remove(inner)
    recipes = _looked_up(commands, name)
    if recipes and "then" in rest:  # Miller's chain of commands
        recipes = (*[recipe for recipe in recipes if recipe in (known.PUT, known.RENAME)], known.CHAIN)
    elif name == "stats1" and "-g" not in rest:
        recipes = (known.TOTALS,)
    elif name == "uniq" and ("-c" in rest or "--count" in rest):
        recipes = (known.FREQUENCIES, known.LINE_FREQUENCIES)
    elif any(word.partition("=")[0] in known.GROUPING for word in rest):
        recipes = _looked_up(known.GROUPED, name) or recipes
    elif recipes == (known.SELECT,) and is_inverted(rest):
        recipes = (known.DROP,)
    elif re.match(r"(select|from|with)\s", name):
        recipes = (known.QUERY,)
    elif not recipes and "." in name and is_file(given):
        recipes = (known.RUN,) if name.endswith(".py") else (known.HEAD, known.HEAD_LINES)
        rest.insert(0, given)
    return f"bad usage: unknown command {given!r}: {written(recipes, rest)}" if recipes else None


def for_bad_usage(
    words: Sequence[str], message: str, flags: Collection[str], parse: Callable[[Sequence[str]], object]
) -> str | None:
    """Returns the message for a command whose options or operands do not parse.

    Args:
        message: that of the parser.
        flags: the options that the command has.
        parse: raises UsageError for words that are no valid command.
    """
    verb, *rest = words
    unknown = re.match(r"bad usage: (?:unknown option (-[^\s:]+)|ambiguous option '(-[^']+)')", message)
    flag = (unknown[1] or unknown[2]) if unknown else ""
    problem = f"bad usage: unknown option {flag}" if flag else re.sub(r"(: see| See) '[^']*'$", "", message)
    if verb in ("run", "stream") and ("-mapper" in rest or "--mapper" in rest):
        return f"bad usage: '{verb}' is for jobs written in Python: {written([known.STREAMING], rest)}"
    if verb == "join" and ("-1" in rest or "-2" in rest or "argument -j" in message):  # as in coreutils
        return f"{problem}: {written([known.JOIN], rest)}"
    if verb == "head" and flag and output_format(rest):
        return f"{problem}: {written([known.HEAD], rest)}"
    if "argument --sort: expected one" in message:
        return f"{problem}: name a column, such as --sort amount, or --sort amount:desc for descending order"
    if flag and (advice := _renamed(words, flag, flags, parse)):
        return f"{problem}: {advice}"
    recipes: Sequence[Recipe] = ()
    if verb == "top" and ("argument K" in message or flag in ("-n", "-k", "--top", "--limit", "--by")):
        problem = problem if flag else "bad usage: top counts words, and needs their number first"
        recipes = (known.TOP_WORDS, *known.WITH_TABLE[verb])
    elif verb == "view" and "unknown command" in message and any(map(is_table, rest)):
        recipes = known.WITH_TABLE[verb]
    elif verb in _READ_ROWS_OR_TEXT:
        recipes = _looked_up(known.OPTIONS_OF.get(verb, {}), flag) or _looked_up(known.OPTIONS, flag)
    return f"{problem}: {written(recipes, rest)}" if recipes else None


def for_failure(words: Sequence[str], message: str) -> str | None:
    """Returns the message for a valid command that could not use its input."""
    verb, *rest = words or [""]
    has_table = any(map(is_table, rest))
    missing = re.match(r"cannot read: (.*): no such file|invalid number at field start: .* of '(.*)': ", message)
    operand = (missing[1] or missing[2] or "") if missing else ""
    recipes: Sequence[Recipe] = ()
    if verb == "head" and operand.isdecimal():
        recipes = (known.HEAD, known.HEAD_LINES)
    elif verb == "head" and not has_table and "--skip-bad" in message and "://" not in message:  # text is no CSV
        recipes = (known.HEAD_LINES,)
    elif verb == "top" and message.startswith("top out of range: -"):
        recipes = (known.TOP_WORDS,)
    elif verb == "run" and operand.endswith(".jar"):
        recipes = (known.STREAMING,)
    elif verb == "sort" and has_table and message.startswith("extra operand"):  # csvsort names columns with -c
        recipes = (known.SORT,)
    elif has_table and is_names(operand):
        recipes = known.WITH_COLUMN.get(verb, ())
        if verb == "convert" and "--unique" in rest:
            recipes = (known.VALUES,)
    elif has_table and re.match(_NO_DOCUMENTS, message):
        recipes = known.WITH_TABLE.get(verb, ())
    return f"{message}; {written(recipes, rest)}" if recipes else None


def _looked_up(table: Mapping[str, tuple[Recipe, ...]], name: str) -> tuple[Recipe, ...]:
    return next((recipes for names, recipes in table.items() if name in names.split()), ())


def _renamed(
    words: Sequence[str], flag: str, flags: Collection[str], parse: Callable[[Sequence[str]], object]
) -> str | None:
    """Returns what replaces an option, and the whole command with all such options replaced if that is valid."""
    verb = words[0]
    replacement = _replacement_of(verb, flag if flag.startswith("--") else flag[:2], flags)
    if replacement is None:
        return None
    advice = "name the input without an option" if replacement == "{}" else f"write {replacement.format('VALUE')}"
    advice = advice.removesuffix(" VALUE").replace(":VALUE", ":COLUMN")
    corrected = [verb]
    left = iter(words[1:])
    for word in left:
        name, _, value = word.partition("=") if word.startswith("--") else (word[:2], "", word[2:])
        replacement = _replacement_of(verb, name, flags)
        if replacement is None:
            corrected.append(word)
        elif "{}" in replacement and not (value := value or next(left, "")):
            return advice
        else:
            corrected += [part.format(value) for part in replacement.split()]
    command = shlex.join(["mrcore", *corrected])
    # Without a file, the option has probably taken that for its value.
    keeps_files = all(word in corrected for word in words[1:] if is_file(word))
    if keeps_files and len(command) <= COMMAND_LENGTH_MAX and "-h" not in words and "--help" not in words:
        with contextlib.suppress(UsageError):
            parse(corrected)
            return f"{advice}, as in: {command}"
    return advice


def _replacement_of(verb: str, flag: str, flags: Collection[str]) -> str | None:
    if flag in flags:
        return None
    for verbs, names, replacement in known.RENAMED:
        if flag in names.split() and (not verbs or verb in verbs.split()):
            needed = replacement.split()[0]
            if needed in flags or (needed == "{}" and verb in _READ_ROWS_OR_TEXT):
                return replacement
    return None
