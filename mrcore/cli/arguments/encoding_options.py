"""The options that select the encoding of text and CSV input."""

from __future__ import annotations

import argparse


def add_encoding(group: argparse._ActionsContainer, default: str | None = None) -> None:
    """Adds ``--encoding`` and ``--errors``."""
    encoding_help = "input encoding, such as cp1252, shift_jis or utf-16 (default: utf-8); the output is UTF-8"
    errors_help = (
        "replace undecodable bytes with U+FFFD, or drop them (ignore). By default they are an error, except in "
        "UTF-8 text, where they are kept as they are"
    )
    group.add_argument("--encoding", default=default, metavar="NAME", help=encoding_help)
    group.add_argument("--errors", choices=("strict", "replace", "ignore"), default="strict", help=errors_help)


def decoding_in(arguments: argparse.Namespace) -> str:
    """Returns ``ENCODING:ERRORS`` for transcoding the input to UTF-8, or "" if its bytes are read unchanged.

    Raises:
        UsageError: the encoding is unknown.
    """
    encoding = "utf-8"
    if arguments.encoding not in (None, encoding):
        from mrcore.formats.text.encodings import codec_name  # imported late: it loads the decompressors

        encoding = codec_name(arguments.encoding)
    return "" if (encoding, arguments.errors) == ("utf-8", "strict") else f"{encoding}:{arguments.errors}"
