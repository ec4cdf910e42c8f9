"""Prints results on standard output and notes on standard error.

Failing to write a result is an error, unless the reader closed the pipe, as ``head`` does. A note that cannot be
written is dropped.
"""

from __future__ import annotations

import sys

from mrcore.base.terminal import discard_output, escape_controls, escape_pieces, needs_escapes
from mrcore.errors import OutputExistsError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


def write_out(*lines: str, is_raw: bool = False) -> None:
    """Prints lines to standard output and flushes it. On a terminal, escapes control codes unless ``is_raw``.

    Raises:
        BrokenPipeError: the reader has closed the pipe.
        OutputExistsError, DiskFullError: standard output is closed or full.
    """
    check_open()
    escapes = not is_raw and needs_escapes(1)
    try:
        for line in lines:
            _print(escape_controls(line) if escapes else line)
        sys.stdout.flush()
    except OSError as error:
        raise _handle_write_error(error) from error


def _print(line: str) -> None:
    """Prints a line, escaping characters that the locale's encoding lacks, as Python does on standard error."""
    try:
        print(line)
    except UnicodeEncodeError:
        print(line.encode(sys.stdout.encoding, "backslashreplace").decode(sys.stdout.encoding))


def write_pieces(pieces: Iterable[bytes], *, is_raw: bool = False) -> None:
    """Writes bytes to standard output, regardless of the locale.

    On a terminal, escapes control codes unless ``is_raw``. Raises the same errors as :func:`write_out`.
    """
    write_out()
    if not is_raw and needs_escapes(1):
        pieces = escape_pieces(pieces)
    for piece in pieces:
        try:
            sys.stdout.buffer.write(piece)
            sys.stdout.buffer.flush()
        except OSError as error:
            raise _handle_write_error(error) from error


def _handle_write_error(error: OSError) -> Exception:
    """Discards further standard output after a failed write, and returns the exception to raise."""
    discard_output(1)
    if isinstance(error, BrokenPipeError):
        return BrokenPipeError(*error.args)
    from mrcore.storage.filesystem.files import write_error

    return write_error(b"standard output", error)


def write_note(text: str) -> None:
    """Prints a line to standard error, ignoring write errors."""
    try:
        print(escape_controls(text) if needs_escapes(2) else text, file=sys.stderr, flush=True)
    except OSError:
        discard_output(2)


def check_open() -> None:
    """Raises OutputExistsError if standard output was closed before the command started."""
    if sys.stdout is None:
        raise OutputExistsError("cannot write: standard output: it is closed")
