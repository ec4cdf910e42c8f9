"""Rewrites Kafka and PostgreSQL connector messages for the command line: ``create=True`` becomes ``--create``."""

from __future__ import annotations

import argparse
import contextlib
import re

from mrcore.base.notes import rewritten_notes
from mrcore.base.shell import QUOTED_PATTERN, quote_option
from mrcore.errors import MrcoreError, UserCodeError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_STRING = r"""(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")"""  # as repr() writes it
_MASK = "\udc00"  # no decoder produces this surrogate, so no message has it
_WRITER_REWRITES = {
    r"write_(?:kafka|postgres)\(\) has no column": "the result has no column",
    r"write_kafka\(format='text'\)": "the format text",
    r": select\(\) it$": ": choose another format",
    r"\bkey=\[([^]]*)\](?![,)])": lambda match: quote_option("--output-key", ",".join(_strings_in(match[1]))),
    r"(?<![\w(])key=(?![\w'\[])": "--output-key",
    r"(?<!\S)create=True": "--create",
    r"(?<!\S)invalid_text='(\w+)'": r"--invalid-text \1",
    r"(?<!\S)delivery='(\w+)'(?!\))": lambda match: "--delivery " + match[1].replace("_", "-"),
    r"(?<!\S)config=(?!\S)": "--kafka-config",
    r"\bcheck the user and password$": "check the user, and the password in PGPASSWORD or ~/.pgpass",
    r"\bUSER:PASSWORD@(HOST:PORT/DATABASE, with special characters percent-encoded), or '.*'$": r"USER@\1",
    r", or \('schema', 'table'\) if a name has a dot": "",
}
_READER_REWRITES = {
    r"schema=\{'ts': int, 'user': str\}": "--schema 'ts int, user string'",
    r"(--type .+?)(?: \(types=\{[^{}]*\}\)|, or types=\{[^{}]*\})": r"\1",  # the flag is there already
    rf"types=\{{{_STRING}: {_STRING}\}}": lambda match: quote_option("--type", "=".join(_strings_in(match[0]))),
    rf"\bpass registry={_STRING}": lambda match: f"add {_option('--registry', match[0])}",
    r"metadata='(\w+)'": r"--metadata-prefix \1",
    r"(?<!\S)metadata=True": "--metadata",
    rf"\breader_schema={_STRING}?": lambda match: _option("--avro-schema", match[0]),
    r"(?<!\S)follow=True": "--follow",
    r"(?<!\S)upgrade=True": "--upgrade",
    r"(?<!\S)require_fields=True": "--require-fields",
    r"(?<=--skip-bad N) \(skip_bad=N\)": "",
    r",? or pass a function as decode=": "",
    r"\. If the reader has a schema=, state the type there": "",
    r"\bthe reader's format\b": "--format",
    r"(?<!\S)types=(?=[,:]?(?:\s|$))": "--type",
    rf"(?<!\S)(format|schema|start|partitions|registry|group|delimiter)=(?:{_STRING}|(?=[,:]?(?:\s|$)))": (
        lambda match: _option(f"--{match[1]}", match[0])
    ),
}


def as_flags(text: str, *, of_inputs: bool = True) -> str:
    """Replaces Python arguments in a message with command-line flags: ``create=True`` becomes ``--create``.

    The arguments of readers, such as ``follow=True``, are replaced only with ``of_inputs``.
    """
    # Set aside the values that are quoted for a shell: a rewrite inside one could end its quotes.
    quoted_values: list[str] = []

    def masked(option: re.Match[str]) -> str:
        quoted_values.append(option[2])
        return f"{option[1]}{_MASK}{len(quoted_values) - 1}{_MASK}"

    for pattern, flag in (_WRITER_REWRITES | _READER_REWRITES if of_inputs else _WRITER_REWRITES).items():
        text = re.sub(rf"((?<!\S)--[\w-]+[ =])({QUOTED_PATTERN})", masked, text)
        text = re.sub(pattern, flag, text)  # type: ignore[call-overload]
    return re.sub(rf"{_MASK}(\d+){_MASK}", lambda mask: quoted_values[int(mask[1])], text)


def _option(flag: str, argument: str) -> str:
    """Returns a flag with the value of a keyword argument, if the message gives one."""
    values = _strings_in(argument)
    return quote_option(flag, values[0]) if values else flag


def _strings_in(arguments: str) -> list[str]:
    """Returns the values of the string literals in a piece of Python code."""
    literals = [literal[1:-1].encode("latin-1", "backslashreplace") for literal in re.findall(_STRING, arguments)]
    return [literal.decode("unicode_escape", "replace") for literal in literals]


@contextlib.contextmanager
def naming_flags(arguments: argparse.Namespace) -> Iterator[None]:
    """Rewrites the notes and errors of the enclosed block to name command-line flags instead of Python arguments.

    For a user's Python job, reader arguments are left alone, because the user's code passes them.
    """

    def rewrite(text: str) -> str:
        return as_flags(text, of_inputs="job_arguments" not in arguments)

    try:
        with rewritten_notes(rewrite):
            yield
    except MrcoreError as error:
        if error.args and isinstance(error.args[0], str) and not isinstance(error, UserCodeError):
            error.args = (rewrite(error.args[0]), *error.args[1:])
        raise
