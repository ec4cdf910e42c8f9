"""Detects compressed input by its magic bytes or, for formats that have none, by the file name.

mrcore decompresses some formats itself (:mod:`mrcore.formats.codecs.decompression`). For the others, the error names a
program that can. With the compression ``none``, mrcore reads the raw bytes.

The *packing* of an input names the codec that turns its bytes into UTF-8 text. It is a compression format; a
compression format with an unusually large window in MiB, as in ``zstd:2048``; or ``utf-16`` or ``utf-32`` for
uncompressed text with a byte order mark.
"""

from __future__ import annotations

import codecs
import re

from mrcore.base.shell import quote_path
from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.inputs.mapped import HEAD_BYTES as HEAD_BYTES
from mrcore.storage.inputs.mapped import STDIN, shown_name

COMPRESSIONS = ("auto", "none")
RAW_BYTES_OPTION = "--compression none, in Python compression='none'"
READABLE = ("gzip", "bzip2", "xz", "lzma", "zstd", "lz4", "deflate", "hadoop-snappy", "hadoop-lz4")
UNICODE = ("utf-16", "utf-32")
RECODED = "text"
"""The packing of an uncompressed file that tasks must transcode to UTF-8."""
WINDOWS = {"zstd": 8 << 20, "xz": 64 << 20, "lzma": 64 << 20}
"""For each format, the largest window that its standard tool uses when given only a compression level."""

_KINDS = {  # for each format: its file suffixes, and a command that decompresses to standard output
    "gzip": ((b".gz", b".tgz", b".bgz"), "zcat"),
    "compress": ((b".Z",), "zcat"),
    "bzip2": ((b".bz2", b".tbz2"), "bzcat"),
    "xz": ((b".xz", b".txz"), "xzcat"),
    "lzma": ((b".lzma",), "xzcat"),
    "zstd": ((b".zst", b".zstd", b".tzst"), "zstdcat"),
    "lz4": ((b".lz4",), "lz4 -dc"),
    "lz4 -l": ((), "lz4 -dc"),
    "lzop": ((b".lzo",), "lzop -dc"),
    "deflate": ((b".deflate",), "hadoop fs -text"),
    "Hadoop LZO": ((b".lzo_deflate",), "hadoop fs -text"),
    "brotli": ((b".br",), "brotli -dc"),
    "snappy": ((b".snappy", b".sz"), "snzip -dc"),
    "zip": ((b".zip",), "unzip -p"),
    "7z": ((b".7z",), "7z x -so"),
    "tar": ((b".tar",), "tar -xOf"),
}
_GZIP = b"\x1f\x8b"
_ZSTD = b"\x28\xb5\x2f\xfd"
_MAGIC = (  # format, first bytes, and optionally the bytes after a one-byte gap; no text starts like this
    ("gzip", _GZIP),
    ("compress", b"\x1f\x9d"),
    ("bzip2", b"BZh", b"1AY&SY"),
    ("bzip2", b"BZh", b"\x17rE8P\x90"),
    ("xz", b"\xfd7zXZ\0"),
    ("zstd", _ZSTD),
    ("lz4", b"\x04\x22\x4d\x18"),
    ("lz4 -l", b"\x02\x21\x4c\x18"),
    ("lzop", b"\x89LZO\0\r\n\x1a\n"),
    ("snappy", b"\xff\x06\0\0sNaPpY"),
    ("zip", b"PK\3\4"),
    ("zip", b"PK\5\6"),
    ("7z", b"7z\xbc\xaf\x27\x1c"),
    ("lzma", b"\x5d\0\0"),
    ("snappy", b"\x82SNAPPY\0"),
)
_MAGIC_BYTES_MAX = 10  # the length of the longest magic sequence
# The UTF-32 LE mark is covered too, because it starts with the UTF-16 LE mark.
_BOMS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)
_FIRST_BYTES = (*[first for _, first, *_ in _MAGIC], *_BOMS, b"\0")
_ZLIB = (b"\x78\x01", b"\x78\x5e", b"\x78\x9c", b"\x78\xda")
_CONTROL = rb"[\0-\x08\x0e-\x19]"  # control bytes that do not occur in text
_SKIPPABLE = b"\x2a\x4d\x18"  # the magic of skippable zstd and lz4 frames, after a byte from 0x50 to 0x5F
_UNMARKED = ("brotli", "tar")  # these do not start with magic bytes, so they are detected by name
_TAR = rb"(?i)\.(tar(\.\w+)?|tgz|tbz2|txz|tzst)$"
_SUFFIXES = {suffix: kind for kind, (suffixes, _) in _KINDS.items() for suffix in suffixes}


class CompressedError(InputError):
    """Input turned out to be compressed after the job was planned. ``packing`` names the format, a readable one."""

    def __init__(self, text: str, packing: str) -> None:
        super().__init__(text)
        self.packing = packing


def is_raw(compression: str) -> bool:
    """Whether the ``compression`` option asks for the raw bytes, without decompression.

    Raises:
        UsageError: the compression is neither ``auto`` nor ``none``.
    """
    if compression not in COMPRESSIONS:
        raise UsageError(f"compression must be 'auto' or 'none', got {compression!r}")
    return compression == "none"


def has_compressed_suffix(path: bytes) -> bool:
    """Whether a file name has the suffix of a compression format. Magic bytes are more reliable."""
    return _format_by_suffix(path) is not None


def packing_by_name(path: bytes) -> str:
    """Returns the compression or archive format that a file name implies, even if unsupported, or an empty string."""
    return "tar" if _has_tar_name(path) else _format_by_suffix(path) or ""


def packing_of(path: bytes, head: bytes) -> str:
    """Detects the compression or UTF-16/32 encoding of an input, and returns its name, or empty for plain text.

    Args:
        head: the first :data:`HEAD_BYTES` bytes, or all bytes if there are fewer.

    Raises:
        InputError: the format is unsupported, or the input is an archive. The error names a command to extract it.
    """
    if head.startswith(_GZIP) and not _has_tar_name(path):  # fast path: there may be very many gzip files
        return "gzip"
    if encoding := unicode_of(head):
        return encoding
    suffix_format = _format_by_suffix(path)
    evidence = "by its first bytes"
    kind = _format_by_magic(head) or _detect_hadoop_codec(
        head, "deflate" if shown_name(path) == STDIN else suffix_format
    )
    if not kind:
        if (
            not suffix_format
            or not head
            or suffix_format in READABLE
            or (suffix_format not in _UNMARKED and not _is_binary(head))
        ):
            return ""  # plain text; a browser may have decompressed it and kept the name
        kind = suffix_format
        evidence = "by its name"
    if kind not in READABLE or _has_tar_name(shown_name(path)):
        raise _unsupported_format_error(path, kind, evidence)
    window = window_of(kind, head)
    return f"{kind}:{-(-window >> 20)}" if window > WINDOWS.get(kind, 0) else kind


def compression_of(path: bytes, head: bytes) -> str:
    """Returns the compression of a binary input, or empty unless it is clearly compressed in a supported format.

    This is a conservative :func:`packing_of` for input that may contain arbitrary bytes.
    """
    try:
        packing = packing_of(path, head)
    except InputError:
        return ""
    # The magic bytes of lzma are too common in binary records, so its suffix is required too.
    if kind_of(packing) == "lzma" and _format_by_suffix(path) != "lzma":
        return ""
    return "" if packing in UNICODE or (packing == "gzip" and head[2:3] != b"\x08") else packing


def has_no_magic(head: bytes) -> bool:
    """Whether ``head`` starts with neither compression magic nor a byte order mark. A fast test for plain files."""
    return not head.startswith(_FIRST_BYTES) and head[1:4] != _SKIPPABLE


def lacks_expected_magic(path: bytes, head: bytes) -> bool:
    """Whether a file has the suffix of a supported compression, but starts with neither magic bytes nor text."""
    if head.startswith((_GZIP, _ZSTD)):
        return False
    return _format_by_suffix(path) in READABLE and _is_binary(head) and not packing_of(path, head)


def _is_binary(head: bytes) -> bool:
    """Whether the first bytes of a file contain control bytes that text would not. False for very short files."""
    return len(head) >= _MAGIC_BYTES_MAX and re.search(_CONTROL, head) is not None


def kind_of(packing: str) -> str:
    """Returns a codec name without its window size, for example ``zstd`` for ``zstd:2048``."""
    return packing.partition(":")[0]


def large_window(packing: str) -> int:
    """Returns the window size in bytes from a codec name such as ``zstd:2048``, or 0 if the name has none."""
    return int(packing.partition(":")[2] or 0) << 20


def window_of(kind: str, head: bytes) -> int:
    """Returns the window size in bytes that a frame header declares, or 0 if the window is small or unknown.

    The sources are RFC 8878, section 3.1.1.1, and sections 3.1 and 5.3.1 of The .xz File Format.
    """
    while kind == "zstd" and head[1:4] == _SKIPPABLE:
        head = head[8 + int.from_bytes(head[4:8], "little") :]
    if kind == "zstd" and len(head) > 5:
        if not head[4] & 0x20:
            return (8 + (head[5] & 7)) << 7 + (head[5] >> 3)
        start = 5 + (0, 1, 2, 4)[head[4] & 3]  # a single segment: the window is all of the text
        return int.from_bytes(head[start : start + (1 << (head[4] >> 6))], "little")
    if kind == "xz" and len(head) > 12 and head[12]:
        header = head[14 : 12 + 4 * head[12]].rstrip(b"\0")  # the first block's header; its last filter is LZMA2
        return (2 + (header[-1] & 1)) << header[-1] // 2 + 11 if header[-3:-1] == b"\x21\x01" else 0
    return int.from_bytes(head[1:5], "little") if kind == "lzma" else 0


def unicode_of(head: bytes) -> str:
    """Returns ``utf-16`` or ``utf-32`` for text that begins with such a byte order mark; else an empty string.

    Input may contain arbitrary bytes, so the mark alone is not enough: the rest must look like text in that encoding.
    """
    if not head.startswith(_BOMS):
        return ""
    encoding = "utf-32" if head.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)) else "utf-16"
    try:
        text = codecs.getincrementaldecoder(encoding)().decode(head)
    except UnicodeError:
        return ""
    if re.search(_CONTROL, text.encode()):
        return ""
    if re.search(r"[\t\n\r ]|[!-~]{2}", text):  # other data rarely has zero bytes in exactly these positions
        return encoding
    is_doubtful = len(head) < 16 or head[2:].isascii()  # too little evidence for, say, Chinese text without a newline
    is_single_byte_text = head.endswith(b"\n") or (is_doubtful and (b" " in head or b"\n" in head))
    return encoding if text.replace("\u3000", "").isprintable() and not is_single_byte_text else ""


def _detect_hadoop_codec(head: bytes, suffix_format: str | None) -> str:
    """Returns the Hadoop codec that wrote these bytes, or an empty string.

    These codecs have no magic bytes, so only Snappy can be recognized without the file's suffix.
    """
    if head.startswith(_ZLIB) and suffix_format == "deflate":
        return "deflate" if not head.isascii() or re.search(_CONTROL, head) else ""
    if not head.startswith(b"\0"):
        return ""
    from mrcore.formats.codecs.hadoop_blocks import CHUNK_MAX, snappy_size

    block = int.from_bytes(head[:4], "big")
    chunk = int.from_bytes(head[4:8], "big")
    if suffix_format in ("snappy", "lz4") and chunk <= CHUNK_MAX:
        return f"hadoop-{suffix_format}"
    is_snappy = 0 < chunk <= 32 + block * 7 // 6 and block == snappy_size(head[8:])
    return "hadoop-snappy" if is_snappy and block >= 128 else ""  # a smaller size is one byte, too little evidence


def check_head(path: bytes, head: bytes) -> None:
    """Raises an error if ``head``, the first bytes of a file, shows that the file is compressed.

    Raises:
        CompressedError: it is compressed in a format that mrcore reads.
        InputError: it is compressed in another format.
    """
    if not has_no_magic(head):  # a cheap test first: there may be a hundred thousand files
        packing = packing_of(path, head)
        if packing:
            raise CompressedError(
                f"unexpected {packing} data: {shown(shown_name(path))}: this small file was split as if it were "
                "plain text: raise --split, or give the file its format's extension",
                packing,
            )


def _format_by_magic(head: bytes) -> str:
    """Returns the compression format whose magic bytes start ``head``, or an empty string."""
    if has_no_magic(head):
        return ""
    for kind, first, *rest in _MAGIC:
        if head.startswith(first) and (not rest or head[len(first) + 1 : _MAGIC_BYTES_MAX] == rest[0]):
            return kind
    return "zstd" if head[1:4] == _SKIPPABLE and 0x50 <= head[0] <= 0x5F else ""


def _has_tar_name(path: bytes) -> bool:
    return b".t" in path.lower() and re.search(_TAR, path) is not None  # most jobs need not compile the pattern


def _format_by_suffix(path: bytes) -> str | None:
    """Returns the compression format that a file's suffix implies, or None."""
    dot = path.rfind(b".")  # runs for every file, and os.path.splitext takes ten times as long
    suffix = path[dot:] if dot > 0 and path[dot - 1 : dot] != b"/" else b""
    return _SUFFIXES.get(suffix if suffix == b".Z" else suffix.lower())


def _unsupported_format_error(path: bytes, kind: str, evidence: str) -> InputError:
    """Returns the error for an archive or an unsupported compression, naming a command that extracts the data."""
    name = shown_name(path)
    is_archive = _has_tar_name(name)  # a decompressor would only produce a tar file
    command = _KINDS["tar" if is_archive else kind][1]
    if name == b"-":
        where = "standard input"
        remedy = f"pipe it through {command}"
    else:
        where = shown(name)
        remedy = f"decompress it: {command} {quote_path(name)} | mrcore ..."
    # Corpus extraction writes the text before the first colon to its output, as the reason for skipping the file.
    return InputError(f"{kind} data, {evidence}: {where}: {remedy}; or read its raw bytes: {RAW_BYTES_OPTION}")
