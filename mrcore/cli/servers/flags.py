"""Rewrites Kafka and PostgreSQL connector messages for the command line: ``create=True`` becomes ``--create``."""

from __future__ import annotations

import argparse
import contextlib
import re

from mrcore.base.notes import rewritten_notes
from mrcore.errors import MrcoreError, UserCodeError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_WRITER_REWRITES = {
    r"write_(?:kafka|postgres)\(\) has no column": "the result has no column",
    r"write_kafka\(format='text'\)": "the format text",
    r": select\(\) it$": ": choose another format",
    r"\bkey=\[([^]]*)\](?![,)])": lambda match: "--output-key " + re.sub(r"['\s]", "", match[1]),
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
    r"types=\{'([^']*)': '([^']*)'\}": r"--type \1=\2",
    r"\bpass registry='([^']*)'": r"add --registry \1",
    r"metadata='(\w+)'": r"--metadata-prefix \1",
    r"(?<!\S)metadata=True": "--metadata",
    r"\breader_schema=('[^']*')?": lambda match: f"--avro-schema {match[1] or ''}".rstrip(),
    r"(?<!\S)follow=True": "--follow",
    r"(?<!\S)upgrade=True": "--upgrade",
    r"(?<!\S)require_fields=True": "--require-fields",
    r"(?<=--skip-bad N) \(skip_bad=N\)": "",
    r",? or pass a function as decode=": "",
    r"\. If the reader has a schema=, state the type there": "",
    r"\bthe reader's format\b": "--format",
    r"(?<!\S)types=(?=[,:]?(?:\s|$))": "--type",
    r"(?<!\S)(format|schema|start|partitions|registry|group|delimiter)=(?:'([^']*)'|(?=[,:]?(?:\s|$)))": (
        lambda match: f"--{match[1]} {match[2] or ''}".rstrip()
    ),
}


def as_flags(text: str, *, of_inputs: bool = True) -> str:
    """Replaces Python arguments in a message with command-line flags: ``create=True`` becomes ``--create``.

    The arguments of readers, such as ``follow=True``, are replaced only with ``of_inputs``.
    """
    for pattern, flag in (_WRITER_REWRITES | _READER_REWRITES if of_inputs else _WRITER_REWRITES).items():
        text = re.sub(pattern, flag, text)  # type: ignore[call-overload]
    return text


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
