"""Guesses what a failed command was meant to do, and builds an error message that suggests the right command.

The functions take the arguments after ``mrcore``, and return None if they cannot improve on the original error. This
module is imported only after an error.
"""

from __future__ import annotations

import contextlib
import re

from mrcore.base.shell import quote_command
from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.recipes import (
    COMMAND_LENGTH_MAX,
    format_advice,
    is_file,
    is_inverted,
    is_names,
    is_table,
    lines_per_file,
    output_format,
)
from mrcore.cli.overview import COMMANDS
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from mrcore.cli.guesses.equivalents import Recipe

_READ_ROWS_OR_TEXT = (*COMMANDS["text"], *COMMANDS["tables"], "stats", "dedup", "shuffle")
_NO_DOCUMENTS = (
    r"the records of CSV|no column of text|a text that is missing .*, line 1,|not an mrcore"
    r"|the input is a Parquet file,"
)
"""Matches the start of the errors that commands raise when they get a table but expect another kind of input."""


def for_unknown_command(words: Sequence[str]) -> str | None:
    """Returns an error message with the mrcore equivalent of an unknown command, or None if there is none."""
    index = next((index for index, word in enumerate(words) if not word.startswith("-")), None)
    if index is None:
        return None
    typed_name = words[index]
    name = typed_name.lower().replace("_", "-")
    rest = [*words[:index], *words[index + 1 :]]  # Miller users put format options before the command
    commands = known.COMMANDS
    if name in known.TOOLS:
        commands = commands | known.SUBCOMMANDS
        subcommand = next((word for word in rest if not word.startswith("-")), "")
        if _find_recipes(commands, subcommand):
            name = subcommand
        if subcommand and not is_file(subcommand):
            rest.remove(subcommand)
    recipes = _find_recipes(commands, name)
    if recipes and "then" in rest:  # Miller's chain of commands
        recipes = (*[recipe for recipe in recipes if recipe in (known.PUT, known.RENAME)], known.CHAIN)
    elif name == "stats1" and "-g" not in rest:
        recipes = (known.TOTALS,)
    elif name == "uniq" and any(word == "--count" or re.fullmatch("-[a-z]*c[a-z]*", word) for word in rest):
        recipes = (known.FREQUENCIES, known.LINE_FREQUENCIES)
    elif name == "uniq" and len(rest) == 2 and not any(word.startswith("-") for word in rest):
        rest = rest[:1]  # the second operand of uniq is its output
    elif name == "split" and lines_per_file(rest):
        recipes = (known.SPLIT_LINES,)
    elif any(word.partition("=")[0] in known.GROUPING for word in rest):
        recipes = _find_recipes(known.GROUPED, name) or recipes
    elif recipes == (known.SELECT,) and is_inverted(rest):
        recipes = (known.DROP,)
    elif re.match(r"(select|from|with)\s", name):
        recipes = (known.QUERY,)
    elif not recipes and "." in name and is_file(typed_name):
        recipes = (known.RUN,) if name.endswith(".py") else (known.HEAD, known.HEAD_LINES)
        rest.insert(0, typed_name)
    if not recipes:
        return None
    caveat = f"{known.CAVEATS[typed_name]}; " if typed_name in known.CAVEATS else ""
    return f"bad usage: unknown command {typed_name!r}: {caveat}{format_advice(recipes, rest)}"


def for_bad_usage(
    words: Sequence[str], message: str, flags: Collection[str], parse: Callable[[Sequence[str]], object]
) -> str | None:
    """Returns an error message that suggests how to fix invalid options or operands, or None without a suggestion.

    Args:
        message: the parser's error message.
        flags: the options that the command accepts.
        parse: raises UsageError if its words are not a valid command line.
    """
    verb, *rest = words
    unknown = re.match(r"bad usage: (?:unknown option (-[^\s:]+)|ambiguous option '(-[^']+)')", message)
    flag = (unknown[1] or unknown[2]) if unknown else ""
    problem = f"bad usage: unknown option {flag}" if flag else re.sub(r"(: see| See) '[^']*'$", "", message)
    if verb in ("run", "stream") and ("-mapper" in rest or "--mapper" in rest):
        return f"bad usage: '{verb}' is for jobs written in Python: {format_advice([known.STREAMING], rest)}"
    if verb == "join" and ("-1" in rest or "-2" in rest or "argument -j" in message):  # as in coreutils
        return f"{problem}: {format_advice([known.JOIN], rest)}"
    if verb == "head" and flag and output_format(rest):
        return f"{problem}: {format_advice([known.HEAD], rest)}"
    if "argument --sort: expected one" in message:
        return f"{problem}: name a column, such as --sort amount, or --sort amount:desc for descending order"
    if flag and (advice := _suggest_option(words, flag, flags, parse)):
        return f"{problem}: {advice}"
    recipes: Sequence[Recipe] = ()
    if verb == "top" and ("argument K" in message or flag in ("-n", "-k", "--top", "--limit", "--by")):
        problem = (
            problem
            if flag
            else ("bad usage: top counts words, and its first argument must be the number of words to print")
        )
        recipes = (known.TOP_WORDS, *known.WITH_TABLE[verb])
    elif verb == "view" and "unknown command" in message and any(map(is_table, rest)):
        recipes = known.WITH_TABLE[verb]
    elif verb in _READ_ROWS_OR_TEXT:
        recipes = _find_recipes(known.OPTIONS_OF.get(verb, {}), flag) or _find_recipes(known.OPTIONS, flag)
    return f"{problem}: {format_advice(recipes, rest)}" if recipes else None


def for_failure(words: Sequence[str], message: str) -> str | None:
    """Returns ``message`` plus a suggested command, for a valid command that failed on its input, or None."""
    verb, *rest = words or [""]
    has_table = any(map(is_table, rest))
    missing = re.match(r"cannot read: (.*): no such file|invalid number at field start: .* of '(.*)': ", message)
    operand = (missing[1] or missing[2] or "") if missing else ""
    recipes: Sequence[Recipe] = ()
    if verb == "head" and operand.isdecimal():
        recipes = (known.HEAD, known.HEAD_LINES)
    # Plain text that failed to parse as CSV.
    elif verb == "head" and not has_table and "--skip-bad" in message and "://" not in message:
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
    return f"{message}; {format_advice(recipes, rest)}" if recipes else None


def _find_recipes(table: Mapping[str, tuple[Recipe, ...]], name: str) -> tuple[Recipe, ...]:
    """Returns the recipes (command templates) for ``name``, or an empty tuple.

    Each key of ``table`` is a space-separated list of names.
    """
    return next((recipes for names, recipes in table.items() if name in names.split()), ())


def _suggest_option(
    words: Sequence[str], flag: str, flags: Collection[str], parse: Callable[[Sequence[str]], object]
) -> str | None:
    """Returns advice with the mrcore equivalent of the unknown option ``flag``, or None if there is none.

    If replacing all such options gives a valid command line, the advice includes that command line.
    """
    verb = words[0]
    replacement = _replacement_of(verb, flag if flag.startswith("--") else flag[:2], flags)
    if replacement is None:
        return None
    advice = "name the input without an option" if replacement == "{}" else f"write {replacement.format('VALUE')}"
    advice = advice.removesuffix(" VALUE").replace(":VALUE", ":COLUMN")
    corrected = [verb]
    remaining_words = iter(words[1:])
    for word in remaining_words:
        name, _, value = word.partition("=") if word.startswith("--") else (word[:2], "", word[2:])
        replacement = _replacement_of(verb, name, flags)
        if replacement is None:
            corrected.append(word)
        elif "{}" in replacement and not (value := value or next(remaining_words, "")):
            return advice
        else:
            corrected += [part.format(value) for part in replacement.split()]
    command = quote_command(["mrcore", *corrected])
    # If a file has disappeared from the command, an option probably consumed it as its value.
    keeps_files = all(word in corrected for word in words[1:] if is_file(word))
    if keeps_files and len(command) <= COMMAND_LENGTH_MAX and "-h" not in words and "--help" not in words:
        with contextlib.suppress(UsageError):
            parse(corrected)
            return f"{advice}, as in: {command}"
    return advice


def _replacement_of(verb: str, flag: str, flags: Collection[str]) -> str | None:
    """Returns the template that replaces another tool's option, such as ``--select {}``, or None.

    ``flags`` are the options that the command accepts. They are never replaced.
    """
    if flag in flags:
        return None
    for verbs, names, replacement in known.RENAMED:
        if flag in names.split() and (not verbs or verb in verbs.split()):
            needed = replacement.split()[0]
            if needed in flags or (needed == "{}" and verb in _READ_ROWS_OR_TEXT):
                return replacement
    return None
