"""The options that say in which encoding text and CSV are read."""

from __future__ import annotations

import argparse


def add_encoding(group: argparse._ActionsContainer, default: str | None = None) -> None:
    """Adds the options."""
    about_encoding = "of the input, such as cp1252, shift_jis or utf-16 (default: utf-8); the output is UTF-8"
    about_errors = "replace undecodable bytes with U+FFFD, or ignore them (default: fail, but text in UTF-8 keeps them)"
    group.add_argument("--encoding", default=default, metavar="NAME", help=about_encoding)
    group.add_argument("--errors", choices=("strict", "replace", "ignore"), default="strict", help=about_errors)


def decoding_in(arguments: argparse.Namespace) -> str:
    """Returns ``ENCODING:ERRORS``, by which text is made UTF-8; empty if its bytes are read as they are.

    Raises:
        UsageError: the encoding is unknown.
    """
    encoding = "utf-8"
    if arguments.encoding not in (None, encoding):
        from mrcore.formats.text.encodings import codec_name  # which loads the decompressors

        encoding = codec_name(arguments.encoding)
    return "" if (encoding, arguments.errors) == ("utf-8", "strict") else f"{encoding}:{arguments.errors}"
