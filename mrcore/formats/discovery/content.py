"""Recognizes non-text and misnamed input by its first bytes, and builds errors that suggest a remedy.

Compression and byte order marks are detected in :mod:`mrcore.formats.codecs.compressed`. With the compression ``none``,
these checks are skipped.
"""

from __future__ import annotations

import os
import re

from mrcore.errors import InputError, UsageError
from mrcore.formats.codecs.compressed import RAW_BYTES_OPTION, has_compressed_suffix, lacks_expected_magic, packing_of
from mrcore.formats.discovery.skipping import is_auxiliary_name, summarize_paths
from mrcore.formats.registry import COLUMNAR, SUFFIXES
from mrcore.storage.inputs.mapped import STDIN, show_input, shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.discovery.paths import Paths, Reader

READABLE = {entry.title: entry for entry in COLUMNAR.values()}
"""The binary content types that mrcore reads as rows, each with its format."""
TABLES = (*READABLE, "ORC", "Avro", "SequenceFile")

_PARQUET = COLUMNAR["parquet"]
_BLANK = rb"(?:\xef\xbb\xbf)?\s*(?:<!--.*?-->\s*)?"
_SIGNATURES = {
    "ORC": rb"ORC.{0,64}?[\0-\x08]",
    "Avro": rb"Obj\x01",
    "SequenceFile": rb"SEQ[\x01-\x06]",
    "SQLite": rb"SQLite format 3\0",
    "PDF": rb"%PDF-[12]\.",
    "Office": rb"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1|PK\x03\x04.{26}(?:\[Content_Types\]|_rels/|docProps/|xl/|mimetypeap)",
    "image": rb"\x89PNG\r\n|\xff\xd8\xff[\xdb\xe0-\xef]|GIF8[79]a.{0,8}\0",
    "HTML": _BLANK + rb"(?i:<!doctype html|<html(?:\s|>(?![,;\t|])))",
    "XML": _BLANK + rb"(?:<\?xml\s|<Error>\s*<Code>)",
    "Git LFS": rb"version https://git-lfs\.github\.com/spec/",
    **{
        entry.title: b"|".join(map(re.escape, entry.magic)).replace(b"\\?", b".")
        for entry in COLUMNAR.values()
        if entry.magic
    },
}
_PATTERN = b"|".join([b"(%s)" % mark for mark in _SIGNATURES.values()])
_SIGNATURE_FIRST_BYTES = {
    *b"POS%G<v\xff\xd0\x89\xef \t\r\n",
    *[magic[0] for entry in COLUMNAR.values() for magic in entry.magic],
}
"""The first byte of each signature. Checking it avoids compiling the pattern for most input."""
# UTF-16 without a byte order mark. It is checked only for text, because CSV readers have an option for it.
_UTF16_WITHOUT_BOM = rb"((?:[\t\n\r -~]\0){12})|(?:\0[\t\n\r -~]){12}"
# Binary formats that only text readers need to know, to skip them in a directory. No text begins like any of them.
_OTHER_BINARY = rb"""(?sx)
      \x7fELF | MZ[\x90\x50\x78]\0 | [\xce\xcf]\xfa\xed\xfe | \xca\xfe\xba\xbe | \0asm  # programs
    | .[\x0c-\x0f]\r\n[\0-\x03]\0\0\0 | \x03\xf3\r\n | !<arch>\n  # Python bytecode, static libraries
    | II\*\0 | MM\0\* | BM....\0\0\0\0 | \0\0\x01\0[\x01-\x20]\0 | 8BPS\0  # images
    | RIFF....(?:WEBP|WAVE|AVI\ ) | OggS\0 | fLaC[\0\x80] | ID3[\x02-\x04]\0 | \0\0\0.ftyp | \x1aE\xdf\xa3  # media
    | wOF[F2](?:\0\x01|OTTO) | OTTO\0 | \0\x01\0\0\0.{7}[A-Z]  # fonts
    | \x93NUMPY | \x89HDF\r\n | GGUF[\x01-\x03]\0  # arrays and models
    | PACK\0\0\0[\x02\x03] | \xde\x12\x04\x95 | b0(?:VIM|nano)\ [0-9]  # Git's packs, gettext's catalogs, swap files
"""
# Files of the other formats always have a NUL among their first bytes.
_STARTS_WITHOUT_NUL = (b"%PDF-", b"\x89PNG", b"\xff\xd8\xff", b"\x7fELF", b"PAR1", b"Obj\x01", b"SEQ", b"b0VIM")
_SWAP_FILES = rb"(?s).*\.swp|\..*\.(?:sw[a-o]|kate-swp)|#.*#"  # of Vim, nano, Kate and Emacs
_NOT_BINARY = ("", "HTML", "XML", "Git LFS", "UTF-16LE", "UTF-16BE", "unknown")
BINARY = "binary"
"""The content type of a binary file that is read as bytes if it is named, such as an image or a program."""
SKIPPED_BINARY = "skipped as not text"
NAME_THE_FIELD = "name the field that holds the text with --field"
_ZIPS = (b".xlsx", b".xlsm", b".docx", b".pptx", b".ods", b".odt", b".epub", b".jar", b".whl", b".egg", b".npz")
_BINARY = (
    *[suffix for entry in COLUMNAR.values() for suffix in entry.suffixes],
    b".orc",
    b".avro",
    b".seq",
    b".sqlite",
    b".sqlite3",
    b".db",
    b".pdf",
    b".xls",
    b".doc",
    *_ZIPS,
)

_CONVERT = "convert it to Parquet, CSV or JSON lines first"
_DOWNLOAD_AGAIN = "if a download has failed, fetch the file again"
_DESCRIPTIONS = {  # for each content type: its description, and a remedy
    "ORC": ("an ORC file", _CONVERT),
    "Avro": ("an Avro file", _CONVERT),
    "SequenceFile": ("a Hadoop SequenceFile", "convert it to text with hadoop fs -text"),
    "SQLite": ("an SQLite database", "export a table with sqlite3 -csv -header"),
    "PDF": ("a PDF document", "extract its text with pdftotext"),
    "Office": ("an Excel workbook or another Office document", "save it as CSV or as text"),
    "zip": ("a zip archive", "extract it with unzip"),
    "unknown": ("binary data without the magic bytes of the compression in its name", "copy the file again"),
    BINARY: ("a binary file", "select the text files with a pattern, such as 'data/*.txt'"),
    "image": ("an image", "select the data files with a pattern, such as 'data/*.csv'"),
    "UTF-16LE": ("UTF-16 without a byte order mark", "pipe it through iconv -f utf-16le -t utf-8"),
    "UTF-16BE": ("UTF-16 without a byte order mark", "pipe it through iconv -f utf-16be -t utf-8"),
    "HTML": ("an HTML page", _DOWNLOAD_AGAIN),
    "XML": ("an XML document", _DOWNLOAD_AGAIN),
    "Git LFS": ("a Git LFS pointer", "fetch the file itself with git lfs pull"),
    **{
        title: (
            f"{'an' if title[0] in 'AEIOU' else 'a'} {title} file",
            f"read it with --format {entry.name}, in Python mr.read_{entry.method or 'files'}()",
        )
        for title, entry in READABLE.items()
    },
}


def content_of(path: bytes, head: bytes, *, is_text: bool = False) -> str:
    """Returns the content type that a file's first bytes reveal, such as ``PDF``, or an empty string for plain data.

    Args:
        is_text: the file is read as text. Images then count as plain data; see :func:`is_binary`. So do HTML and XML,
            unless the name suggests a tabular or compressed file.
    """
    if is_text and 0 in head[:2] and (utf16_match := re.match(_UTF16_WITHOUT_BOM, head)):
        return "UTF-16LE" if utf16_match[1] else "UTF-16BE"
    if head.startswith(_PARQUET.magic):  # the common case, which avoids compiling the pattern
        return _PARQUET.title
    match = re.match(_PATTERN, head, re.DOTALL) if head and head[0] in _SIGNATURE_FIRST_BYTES else None
    if match is None:
        is_zip = head.startswith(b"PK\3\4") and path.lower().endswith(_ZIPS)
        return "zip" if is_zip else "unknown" if lacks_expected_magic(path, head) else ""
    content = list(_SIGNATURES)[(match.lastindex or 0) - 1]
    if is_text and (content == "image" or (content in ("HTML", "XML") and not _has_data_name(path))):
        return ""
    return content


def is_binary(path: bytes, head: bytes) -> bool:
    """Whether a file's first bytes are the signature of a known binary format. NUL bytes alone are none."""
    # Tasks ask this of every small file, so most text must be recognized without a pattern.
    if 0 not in head and not head.startswith(_STARTS_WITHOUT_NUL):
        return False
    if has_compressed_suffix(path):  # Hadoop's codecs begin with a length, which may look like anything
        return False
    return is_binary_content(content_of(path, head)) or re.match(_OTHER_BINARY, head) is not None


def is_binary_content(content: str) -> bool:
    """Whether a content type has a binary signature."""
    return content not in _NOT_BINARY


def is_json_object(line: bytes, *, is_whole: bool) -> bool:
    """Whether a line is a JSON object or, if its end is missing, begins like one."""
    line = line.removeprefix(b"\xef\xbb\xbf").strip()
    if not line.startswith(b"{") or re.match(rb'\{\s*"(?:[^"\\]|\\.)*"\s*:', line) is None:
        return False
    return not is_whole or line.endswith(b"}")


def swap_files_among(paths: Iterable[bytes]) -> list[bytes]:
    """Returns the paths of editors' swap files."""
    candidates = [path for path in paths if path.endswith((b"#", b"-swp")) or path.startswith(b".sw", len(path) - 4)]
    return [path for path in candidates if re.fullmatch(_SWAP_FILES, os.path.basename(path))]


def has_binary_name(path: bytes) -> bool:
    """Whether a file name has the suffix of a binary format that :func:`content_of` recognizes."""
    return path.lower().endswith(_BINARY)


def _has_data_name(path: bytes) -> bool:
    """Whether a file name suggests tabular, binary or compressed data, so that HTML or XML in it is unexpected."""
    if has_compressed_suffix(path):  # a browser may have decompressed it
        return not os.path.splitext(path)[0].lower().endswith((b".html", b".htm", b".xml", b".svg"))
    return path.lower().endswith((*SUFFIXES, *_BINARY))


def not_text_error(path: bytes, content: str) -> InputError:
    """Returns the error for a file that is read as text but has another content type."""
    description, remedy = _DESCRIPTIONS[content]
    if content in READABLE:
        reader = READABLE[content].method or "files"
        remedy = f"name the column that holds the text with --field, in Python use mr.read_{reader}()"
        remedy = f"save it as a file, and {remedy}" if shown_name(path) == STDIN else remedy
    description += "" if content.startswith("UTF") else ", not text"
    return InputError(
        f"the input is {description}: {show_input(path)}: {remedy}; or read its raw bytes: {RAW_BYTES_OPTION}"
    )


def json_as_text_error(path: bytes, remedy: str) -> UsageError:
    """Returns the error for JSON that a counting command cannot take the text from by itself."""
    return UsageError(
        f"the input has JSON, whose keys and punctuation are not words: {show_input(path)}: {remedy}, or count the raw "
        "text with --format text"
    )


def not_rows_error(path: bytes, content: str) -> InputError:
    """Returns the error for a file that is read as rows but has the wrong content type."""
    description, remedy = _DESCRIPTIONS[content]
    if content in ("HTML", "XML"):
        remedy += f"; if it is CSV after all, add --format csv and {RAW_BYTES_OPTION}"
    expected = "CSV or JSON" if content in READABLE else "a supported row format"
    return InputError(f"the input is {description}, not {expected}: {show_input(path)}: {remedy}")


def check_content(path: bytes, content: str, reader: Reader, *, is_named: bool) -> None:
    """Raises ``InputError`` if a file's content type is wrong for the reader, regardless of the other inputs.

    Args:
        is_named: the user named the file itself, not a directory or a pattern.
    """
    if reader == "table" and content not in ("", *READABLE):
        raise not_rows_error(path, content)
    if reader == "text" and content not in ("", BINARY) and (is_named or has_compressed_suffix(path)):
        raise not_text_error(path, content)


def check_mostly_text(inputs: Sequence[Input], paths: Paths, *, skips_binary: bool) -> None:
    """Raises ``InputError`` if text input is mostly tables, or if none of the files that are read is text.

    Otherwise notes the files that are neither text nor skipped.
    """
    text_files = [
        source for source in inputs if not source.content and not is_auxiliary_name(os.path.basename(source.path))
    ]
    tables = [source for source in inputs if source.content in TABLES]
    others = [
        source for source in inputs if source.content and not (skips_binary and is_binary_content(source.content))
    ]
    if len(tables) > len(text_files) or len(others) == len(inputs):
        first = (tables or others)[0]
        raise not_text_error(first.path, first.content)
    if others:
        paths.note_once(
            f"some files are not text, and are read as bytes: {summarize_paths([source.path for source in others])}: a "
            "pattern such as 'src/**/*.py' excludes such files"
        )


def check_rows_are_text(inputs: Iterable[Input]) -> None:
    """Refuses Parquet and Arrow files that were given to a reader of CSV or JSON."""
    for source in inputs:
        if source.content:
            raise not_rows_error(source.path, source.content)


def packing_of_rows(path: bytes, head: bytes) -> str:
    """Detects the compression or UTF-16/32 encoding of piped CSV or JSON. Returns an empty string for plain text.

    Raises:
        InputError: its content is neither CSV nor JSON.
    """
    if (content := content_of(path, head)) in READABLE:
        raise InputError(f"{content} cannot be read through a pipe: {show_input(path)}: save it as a file")
    if content:
        raise not_rows_error(path, content)
    return packing_of(path, head)
