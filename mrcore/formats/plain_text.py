"""Tells logs and prose from CSV, for files whose names do not say that they are CSV.

Almost any text parses as CSV with a lenient dialect, and writing those rows back adds quotes and a header. So ``head``
and ``convert`` ask this module first. If the first lines show neither, the file counts as CSV.
"""

from __future__ import annotations

import csv
import os
import re

from mrcore.errors import UsageError
from mrcore.formats.codecs.decompression import open_start
from mrcore.formats.discovery.skipping import table_extension
from mrcore.formats.json.json_documents import read_up_to
from mrcore.formats.registry import SUFFIXES
from mrcore.storage.inputs.mapped import show_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input

_START_BYTES = 4 << 10
_REGULAR_SHARE = 0.9  # a table may have a few malformed rows
_LOG_NAME = rb"(?i)(?:[._-]log|^syslog|^messages|^dmesg|\.out|\.err)(?:[.-][0-9.-]+)?(?:\.(?:gz|bz2|xz|zst|lz4))?$"
_LEVEL = rb"(?i:trace|debug|info|notice|warn|warning|error|critical|fatal|log)"
_LOG_LINE = rb"""(?x)
      [^\s,;]+\ \S+\ \S+\ \[\d\d/\w{3}/\d{4}:  # a web server's Common Log Format
    | (?:<\d+>)?[A-Z][a-z]{2}\ [\ \d]\d\ \d\d:\d\d:\d\d\ [\w.-]+\ \S+:\   # syslog
    | \[?\d+[-/]\d\d[-/]\d+[T\ ]\d\d:\d\d:\d\d(?:[.,]\d+)?[\w:+-]*\]?  # a time,
      (?:\ +[^\s,;]+){0,3}?\ +\[?%b\b  # and soon after it a level
    | %b:[\w.]+:  # Python's default
    | \w+=(?:"[^"]*"|[^\s,;"]*)\ \w+=  # logfmt
""" % (_LEVEL, _LEVEL)
# An entry, and not a header: it begins with a time, or has a level among its first fields.
_DELIMITED_LOG_LINE = rb"""(?x)
      \[?[\d./T\ -]*\d\d:\d\d[\d.,:Z+-]*\]?\ *[\t|;]
    | (?:[^\t|;]*[\t|;]\ *){0,3}(?:DEBUG|INFO|WARN|WARNING|ERROR)\ *[\t|;]
"""
_DELIMITER = rb"[,;\t|^\x01]"
_STRAY_QUOTE = rb'^[^"]*?[^,;\t|^\x01" ] *"'  # the first quote of a line does not begin a field
_PHRASE = rb"\S +[^\s,;|]+ +\S"


class PlainTextError(UsageError):
    """The input of a command that copies rows is plain text."""


def check_not_plain_text(inputs: Sequence[Input]) -> None:
    """Raises :class:`PlainTextError` if the first non-empty input is a log or prose."""
    source = next((source for source in inputs if source.size != 0), None)
    if source is None or table_extension(source.path) in SUFFIXES or os.path.basename(source.path).startswith(b"part-"):
        return
    with open_start(source, _START_BYTES) as read:
        start = read_up_to(read, _START_BYTES)
    lines = [line for line in start.removeprefix(b"\xef\xbb\xbf").splitlines() if line.strip()]
    if len(start) == _START_BYTES and len(lines) > 1:
        del lines[-1]  # it may be incomplete
    if lines and _is_plain_text(os.path.basename(source.path), lines):
        raise PlainTextError(
            f"the input is plain text, not a table: {show_input(source.path)}: mrcore grep and mrcore sort take plain "
            "lines; to make each line a row, add --header line --delimiter '\\x01' --quote ''; if it is CSV, add "
            "--format csv"
        )


def _is_plain_text(name: bytes, lines: Sequence[bytes]) -> bool:
    """Whether a file's name and first lines are those of a log or of prose."""

    def share(pattern: bytes) -> float:
        return sum(re.search(pattern, line) is not None for line in lines) / len(lines)

    first = lines[0]
    if re.match(_LOG_LINE, first):
        return True
    has_log_name = re.search(_LOG_NAME, name) is not None
    if has_log_name and (re.match(_DELIMITED_LOG_LINE, first) or not _has_columns(lines)):
        return True
    if not re.search(_DELIMITER, first) and share(_DELIMITER) < 0.5:  # one column, and not a title above a table
        is_sentence = len(first.split()) > 3 and (table_extension(name) == b".txt" or bool(re.search(rb"\d", first)))
        return is_sentence or share(_STRAY_QUOTE) > 0
    if re.search(_STRAY_QUOTE, first) and share(_STRAY_QUOTE) > 0.5:
        return True
    return has_log_name and bool(re.search(_PHRASE, first)) and (share(_STRAY_QUOTE) > 0 or share(rb"\w, \w") > 0.5)


def _has_columns(lines: Sequence[bytes]) -> bool:
    """Whether a delimiter divides nearly all lines into as many fields as the first, and into more than one."""
    texts = [line.decode("latin-1") for line in lines]
    for delimiter in ",;\t|^\x01":
        widths = [len(row) for row in csv.reader(texts, delimiter=delimiter)]
        if widths[0] > 1 and widths.count(widths[0]) >= _REGULAR_SHARE * len(widths):
            return True
    return False
