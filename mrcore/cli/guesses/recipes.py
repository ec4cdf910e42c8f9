"""Fills in recipes (command templates) with the files, columns and conditions of the command that the user tried."""

from __future__ import annotations

import os
import re

from mrcore.base.shell import quote, quote_command
from mrcore.cli.guesses.equivalents import DESCENDING, EXAMPLES, GROUPING, LIMITS, RENAMED, SPLIT_PROGRAM
from mrcore.cli.guesses.omissions import omitted
from mrcore.cli.guesses.translations import aggregates_of, assignment_of, condition_of, program_of, renaming_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cli.guesses.equivalents import Recipe

COMMAND_LENGTH_MAX = 400  # characters; a longer command, such as one with many files, would obscure the advice
_COMPRESSION_SUFFIX = r"(\.(gz|bz2|xz|zst|lz4))?"
_TABLE = rf"(?i).*\.(csv|tsv|jsonl?|ndjson|parquet|arrow|feather){_COMPRESSION_SUFFIX}"
_TEXT = rf"(?i).*\.(txt|log|py){_COMPRESSION_SUFFIX}"
_NAMES = r"[^\W\d][\w.]*(,[^\W\d][\w.]*)*"
_SORT_KEYS = ("-f", "-r", "-n", "-nf", "-nr")  # in Miller, each is followed by columns
_INVERTING = ("-v", "-x", "-C", "--complement", "--invert-match", "--not-columns")
_AMBIGUOUS_FORMAT_FLAGS = ("--csv", "--tsv", "--jsonl", "--parquet")  # may state the format of the input as well
_OUTPUTS = ("-o", "--output", "--out")
_READ_ROWS = ("convert", "head", "aggregate", "describe")
_PRESERVED_OPTIONS = {
    "--where": _READ_ROWS,
    "--type": _READ_ROWS,
    "--null": _READ_ROWS,
    "--delimiter": _READ_ROWS,
    "--no-header": _READ_ROWS,
    "--select": ("convert", "head", "describe"),
    "--unique": ("convert", "head"),
    "--sort": ("convert", "head"),
}
"""The mrcore options that a suggestion must preserve to give the same result, and the commands that accept them."""
_WITHOUT_VALUE = ("--no-header", "--unique")
_HADOOP_FLAGS = ("-input", "-output", "-mapper", "-reducer", "-file", "-files", "-D", "-numReduceTasks")


def is_table(word: str) -> bool:
    """Whether a word has the file extension of a table format."""
    return re.fullmatch(_TABLE, word) is not None


def is_file(word: str) -> bool:
    """Whether a word is an existing path, or looks like a file name or a URL."""
    looks_like_path = " " not in word and (is_table(word) or re.fullmatch(_TEXT, word) is not None or "://" in word)
    return not word.startswith("-") and (looks_like_path or os.path.exists(word))


def is_names(word: str) -> bool:
    """Whether a word looks like a comma-separated list of column names."""
    return re.fullmatch(_NAMES, word) is not None and not is_file(word)


def is_inverted(words: Sequence[str]) -> bool:
    """Whether the words include an option that inverts a selection, such as ``-v`` or ``--complement``."""
    return any(word in _INVERTING for word in words)


def lines_per_file(words: Sequence[str]) -> int:
    """Returns the number of lines that an option of ``split`` asks for, such as ``-l 500``; 0 if none does."""
    match = re.search(r"(?<!\S)(?:-l ?|--lines[ =]|-)([0-9]{1,18})(?!\S)", " ".join(words))
    return int(match[1]) if match else 0


def output_format(words: Sequence[str]) -> str:
    """Returns the format that an option asks for, as a value of ``--to``; empty if none does."""
    for before, word in _pairs_in(words):
        if before == "--to" and word in ("csv", "tsv", "jsonl"):
            return word
        for _, flags, replacement in RENAMED:
            if re.fullmatch(r"--to \w+", replacement) and word in flags.split() and word not in _AMBIGUOUS_FORMAT_FLAGS:
                return replacement.removeprefix("--to ")
    return ""


def format_advice(recipes: Sequence[Recipe], words: Sequence[str]) -> str:
    """Returns advice such as ``to count rows, run: mrcore aggregate --agg count a.csv``.

    A command uses the user's arguments if they fill all of its placeholders, and the advice then lists any arguments
    that it leaves out. Otherwise the command uses example values throughout.

    Args:
        recipes: the alternatives to suggest. If the user named files, recipes for the other kind of file (table or
            text) are left out.
        words: the user's arguments after the command name.
    """
    values = _values_in(words)
    kind = "table" if "table" in values else "text"
    matching = [recipe for recipe in recipes if kind in values and f"{kind}}}" in recipe.command]
    return "; ".join([_sentence(recipe, values, words) for recipe in matching or recipes])


def _sentence(recipe: Recipe, values: dict[str, str], words: Sequence[str]) -> str:
    """Returns a sentence that suggests a command, such as ``to count rows, run: ...``.

    The recipe's command template is filled in with ``values``, taken from the user's arguments ``words``. Example
    values are used instead if a value is missing or the result is too long.
    """
    if all(name in values for name in re.findall(r"\{(\w+)\}", recipe.command)):
        command = _with_options(recipe.command, values).format_map(values)
        if len(command) <= COMMAND_LENGTH_MAX:
            missing = quote_command(omitted(_pairs_in(words), recipe, command))
            if len(missing) <= COMMAND_LENGTH_MAX:
                caveat = f" (this leaves out {missing})" if missing else ""
                return f"to {recipe.purpose}{caveat}, run: {command}"
    return f"to {recipe.purpose}, follow this example: {recipe.command.format_map(EXAMPLES)}"


def _with_options(command: str, values: dict[str, str]) -> str:
    """Returns a command template, extended with the user's options that the command accepts but the template lacks."""
    program, verb, *rest = command.split(" ")
    if verb == "head" and values.get("format", "csv") != "csv":  # head prints only CSV
        verb = "convert"
        rest = [*rest[2:], "|", "head", "-n", str(int(values["count"]) + (values["format"] == "tsv"))]
    if "limit" in values and "{count}" not in command and "|" not in rest:
        if verb == "convert" and values.get("format", "csv") == "csv" and not {"--to", "-o"} & {*rest}:
            verb = "head"
            rest = ["-n", "{limit}", *rest]
        elif verb == "aggregate" and "--sort" in rest:
            rest = ["--top", "{limit}", *rest]
    options = [
        f"{{{flag}}}"
        for flag, verbs in _PRESERVED_OPTIONS.items()
        if flag in values and verb in verbs and flag not in rest
    ]
    if "format" in values and verb in ("convert", "aggregate") and "--to" not in rest and "-o" not in rest:
        options.append("--to {format}")
    if "seed" in values and (verb == "shuffle" or "--sample" in rest):
        options.append("--seed {seed}")
    return " ".join([program, verb, *options, *rest])


def _pairs_in(words: Sequence[str]) -> list[tuple[str, str]]:
    """Returns a (previous word, word) pair for each word. ``--name=value`` counts as two words."""
    parts = [part for word in words for part in (word.split("=", 1) if word.startswith("--") else [word])]
    return list(zip(["", *parts], parts, strict=False))


def _kept_options(pairs: Sequence[tuple[str, str]]) -> dict[str, str]:
    """Maps each :data:`_PRESERVED_OPTIONS` option that the user passed to its shell-quoted text, with its values."""
    words_by_flag = {word: [word] for _, word in pairs if word in _WITHOUT_VALUE}
    for flag, value in pairs:
        if (
            flag in _PRESERVED_OPTIONS
            and flag not in _WITHOUT_VALUE
            and not value.startswith("--")
            and not is_file(value)
        ):
            words_by_flag.setdefault(flag, []).extend([f"{flag}={value}"] if value.startswith("-") else [flag, value])
    return {flag: quote_command(words) for flag, words in words_by_flag.items()}


def _values_in(words: Sequence[str]) -> dict[str, str]:
    """Extracts files, columns and conditions from the user's arguments, to fill in a suggested command.

    Returns a dict from placeholder name, such as ``table`` or ``key``, to shell-quoted text. Ambiguous values are left
    out.
    """
    pairs = _pairs_in(words)
    non_input_flags = (*_OUTPUTS, "--seed", "--to", "--type", "--null", "--delimiter", "--agg")
    inputs = [word for previous, word in pairs if previous not in non_input_flags]
    files = [word for word in inputs if is_file(word)]
    operands = [word for word in inputs if not word.startswith("-") and word not in files]
    if is_inverted(words):
        operands = []
    values = {"count": EXAMPLES["count"]} | _kept_options(pairs)
    # Input files.
    if files and files[0].endswith(".py"):
        values["job"] = quote_command(files)
    elif files:
        values["text"] = quote_command(files)
        if len(files) == 2:
            values["first_text"] = quote(files[0])
            values["second_text"] = quote(files[1])
        if len(files) == 1 and (lines := lines_per_file(words)):
            values["split_text"] = quote(SPLIT_PROGRAM.format(path=files[0], lines=lines))
        if all(map(is_table, files)):
            values["table"] = values["text"]
            values |= {"two_tables": values["text"]} if len(files) == 2 else {}
    # Column names.
    if len(names := list(dict.fromkeys(filter(is_names, operands)))) == 1:
        values["columns"] = quote(names[0])
        values["key"] = quote(names[0])
        direction = ":desc" if any(word in DESCENDING for word in words) else ""
        values["order"] = quote(",".join([name + direction for name in names[0].split(",")]))
        values |= {} if "," in names[0] else {"value": values["key"]}
    if len(groups := [word for previous, word in pairs if previous in GROUPING and word in names]) == 1:
        values["group"] = quote(groups[0])
        if len(others := [name for name in names if name != groups[0]]) == 1 and "," not in others[0]:
            values["aggregated"] = quote(others[0])
    # The seed, the output format and the row count.
    if seeds := [word for previous, word in pairs if previous == "--seed" and word.isdecimal()]:
        values["seed"] = seeds[-1]
    if form := output_format(words):
        values["format"] = form
    if len(counts := [match[1] for word in inputs if (match := re.fullmatch(r"(?:-n?)?([1-9][0-9]{0,8})", word))]) == 1:
        values["count"] = counts[0]
    # A single operand may be a condition, a search pattern, an assignment or a list of renames.
    if len(operands) == 1:
        if condition := condition_of(operands[0]):
            values["condition"] = quote(condition)
        else:
            values["pattern"] = quote(operands[0])
        for name, call in (("put", assignment_of(operands[0])), ("rename", renaming_of(operands[0]))):
            if len(files) == 1 and (program := program_of(files[0], call)):
                values[name] = quote(program)
    if limits := [word for previous, word in pairs if previous in LIMITS and word == values["count"]]:
        values["limit"] = limits[0]
    # Several sort keys in Miller's syntax, such as `-f a -nr b`.
    keys = [(previous, word) for previous, word in pairs if word in names]
    if len(keys) > 1 and all(flag in _SORT_KEYS for flag, _ in keys):
        terms = [name + (":desc" if flag in DESCENDING else "") for flag, word in keys for name in word.split(",")]
        values["order"] = quote(",".join(terms))
    values |= _aggregation_in(pairs)
    if "--where" in values and "table" in values:
        values["condition"] = " --where ".join([quote(word) for previous, word in pairs if previous == "--where"])
    if "-input" in words and "-output" in words:
        values["streaming"] = quote_command(words[min(words.index(flag) for flag in _HADOOP_FLAGS if flag in words) :])
    return values


def _aggregation_in(pairs: Sequence[tuple[str, str]]) -> dict[str, str]:
    """Returns placeholder values for an aggregation, from ``--agg`` (default: count) or Miller's ``-a -f -g``."""
    value_by_flag = dict(pairs)
    if "-a" not in value_by_flag:
        aggregates = aggregates_of(",".join([word for before, word in pairs if before == "--agg"]))
        return {"aggregates": quote(aggregates or "count")}
    if not is_names(value_by_flag.get("-f", "")) or not (
        aggregates := aggregates_of(value_by_flag["-a"], value_by_flag["-f"])
    ):
        return {}
    groups = {"key": quote(value_by_flag["-g"])} if is_names(value_by_flag.get("-g", "")) else {}
    return {"aggregates": quote(aggregates), **groups}
