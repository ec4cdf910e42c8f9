"""Translates CLI flags in messages to Python arguments: ``--type id=float`` becomes ``types={'id': 'float'}``.

Readers word their remedies for commands such as ``convert``. With ``mrcore run`` and streams, the user's own code calls
the reader, and those flags do not exist.
"""

from __future__ import annotations

import contextlib
import re

from mrcore.base.notes import rewritten_notes
from mrcore.base.shell import QUOTED_PATTERN, split_command
from mrcore.errors import MrcoreError, UserCodeError
from mrcore.formats.discovery.paths import FLAG_LIKE_NAMES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_SWITCHES = {
    "fill": "fill=True", "lazy-quotes": "lazy_quotes=True", "drop-empty-rows": "drop_empty_rows=True",
    "no-detect": "detect=False", "no-header": "header=False", "skip-spaces": "skip_spaces=True",
    "has-header": "header=True", "union-by-name": "union_by_name=True", "infer-all": "infer_schema_length=None",
}  # fmt: skip
_RENAMED = {"type": "types", "null": "nulls", "skip-lines": "skip_lines"}
_WITH_VALUE = "type|null|skip-lines|header|schema|encoding|delimiter|quote|escape|comment|decimal|thousands|duplicates"
_WITH_VALUE += "|errors|format"
# A flag's value in shell syntax. "or", "for" and "if" continue the sentence after a bare flag, so they are not values.
_VALUE = rf"""{QUOTED_PATTERN}|(?!(?:or|for|if) )[^\s'(]+?(?=[,:;]?(?:\s|$)|\. )"""
_FLAG = rf"(?<!\S)--(?:({'|'.join(_SWITCHES)})|({_WITH_VALUE})(?![\w-])(?:[ =]({_VALUE}))?)(?![\w-])"
_MASK = "\udc00"  # no decoder produces this surrogate, so no message has it
_OR_SCHEMA = ". If the reader has a schema=, state the type there"


def as_arguments(text: str) -> str:
    """Returns a message with the reader's arguments in place of flags."""
    masked = _with_masked_paths(text)
    translated = re.sub(rf"{_FLAG}(?: {_FLAG})*", _arguments, masked)
    if translated == masked:
        return text
    # Many messages give both the flag and the argument, so remove the resulting duplicate.
    return re.sub(r"(?<!\S)(\w+=.*?)(?: \(\1\)|,? or \1)", r"\1", translated).replace(_MASK, "--")


def _with_masked_paths(text: str) -> str:
    """Returns a message in which the dashes in the user's own paths cannot be taken for those of flags."""
    for name in sorted(FLAG_LIKE_NAMES, key=lambda name: (-len(name), name)):
        text = text.replace(name, name.replace("--", _MASK))
    return text


def _arguments(flags: re.Match[str]) -> str:
    """Returns the comma-separated Python arguments for a matched sequence of flags."""
    return ", ".join(map(_argument, re.finditer(_FLAG, flags[0])))


def _argument(match: re.Match[str]) -> str:
    """Returns the Python keyword argument for one match of ``_FLAG``."""
    switch, flag, word = match.groups()
    if switch:
        return _SWITCHES[switch]
    name = _RENAMED.get(flag, flag)
    if word is None:
        return f"{name}="
    text = "".join(split_command(word)) if re.fullmatch(QUOTED_PATTERN, word) else word
    column, _, kind = text.rpartition("=")
    values = {"type": {column: kind}, "null": [text], "header": text.split(",")}
    if flag == "delimiter":
        text = {"tab": "\t", "\\x01": "\x01"}.get(text, text)
    return f"{name}={text}" if flag == "skip-lines" else f"{name}={values.get(flag, text)!r}"


@contextlib.contextmanager
def naming_arguments() -> Iterator[None]:
    """Translates CLI flags to Python arguments in the notes and errors of a ``with`` block."""
    try:
        with rewritten_notes(as_arguments):
            yield
    except MrcoreError as error:
        name_arguments(error)
        raise


def name_arguments(error: MrcoreError) -> None:
    """Translates CLI flags to Python arguments in the message of an error, in place."""
    if error.args and isinstance(text := error.args[0], str) and not isinstance(error, UserCodeError):
        addition = _OR_SCHEMA if re.search(" --type[ =]", _with_masked_paths(text)) else ""
        error.args = (as_arguments(text) + addition, *error.args[1:])


def note_arguments(error: MrcoreError) -> None:
    """Adds a note to an error with the Python equivalent of each flag, unless the message already gives it."""
    text = _with_masked_paths(str(error))
    argument_by_flag = {flag[0]: _argument(flag) for flag in re.finditer(_FLAG, text)}
    argument_by_flag |= (
        {"--skip-bad": "executor=mr.Local(skip_bad=N)"} if "--skip-bad" in text and "skip_bad" not in text else {}
    )
    if missing := [f"{flag} is {argument}" for flag, argument in argument_by_flag.items() if argument not in text]:
        error.add_note(f"In Python, {'; '.join(missing)}.")
