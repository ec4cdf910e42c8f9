"""Detects the format of tabular files when the user does not specify one."""

from __future__ import annotations

import os
import re

from mrcore.errors import InputError, UsageError, shown
from mrcore.formats.codecs.compressed import has_compressed_suffix
from mrcore.formats.discovery.content import READABLE
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.discovery.paths import with_options_of
from mrcore.formats.discovery.skipping import table_extension
from mrcore.formats.registry import COLUMNAR, FORMATS, SUFFIXES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.discovery.inputs import Input

    StartCheck = Callable[[bytes, bytes], None]

_SUFFIXES = {**SUFFIXES, b".txt": "csv"}
_START_BYTES = 4 << 10
_JSON = rb"(\xef\xbb\xbf)?\s*(\{|\[\s*(\{|\]\s*\Z))"


def format_of(paths: tuple[str | bytes, ...], *, raw: bool, check_start: StartCheck | None = None) -> str:
    """Returns the format of files: a key of :data:`mrcore.formats.registry.FORMATS`.

    Magic bytes take precedence, then file names, then the first bytes of the text.

    Args:
        check_start: called with the path and the first bytes of each file that neither magic bytes nor its name
            identify. It may raise to reject the file.

    Raises:
        UsageError: the files have different formats.
        InputError: a path matches no file.
    """
    table_paths = with_options_of(paths, paths)
    table_paths.reader = "table"
    table_paths.is_quiet = True  # which files are skipped depends on the format
    path_by_format: dict[str, bytes] = {}
    for source in _named_or_sampled(find_inputs(table_paths, raw=raw)):
        if form := _format_of(source, check_start):
            path_by_format.setdefault(form, source.path)
    if len(path_by_format) > 1:
        names = ", ".join([shown(path) for path in path_by_format.values()])
        raise UsageError(
            f"the input has files of several formats: {names}: select one format with a pattern, such as "
            "'data/**/*.csv'; if all files have the same format despite their names, add --format"
        )
    return next(iter(path_by_format), "csv")


def _named_or_sampled(inputs: list[Input]) -> list[Input]:
    """Returns the inputs, except remote objects whose format could be detected only with an extra request."""
    sampled_paths = {source.path for source in sampled(inputs)}
    return [
        source for source in inputs if source.path in sampled_paths or source.content or _format_by_name(source.path)
    ]


def _format_by_name(path: bytes) -> str:
    """Returns the format that a file's suffix implies, ignoring a compression suffix, or empty if it is unknown."""
    return _SUFFIXES.get(table_extension(path), "")


def check_format(name: str) -> str:
    """Returns the name of a format; raises ``UsageError`` if there is no such format."""
    if name not in FORMATS:
        raise UsageError(f"unknown format {name!r}: use one of {', '.join(FORMATS)}")
    return name


def output_format(name: str | None, path: str | bytes | os.PathLike[str]) -> str:
    """Returns the output format: ``name`` if given, otherwise the format that the path implies, which may be ``tsv``.

    Raises:
        UsageError: the format is unknown, or cannot be inferred from the path.
    """
    if name is not None:
        return check_format(name)
    file = os.fsencode(path).lower() if isinstance(path, str | bytes | os.PathLike) else b""
    suffix = os.path.splitext(os.path.splitext(file)[0] if has_compressed_suffix(file) else file)[1]
    if suffix not in SUFFIXES:
        raise UsageError(f"cannot infer a format from the name {path!r}: pass format=, one of {', '.join(FORMATS)}")
    return "tsv" if suffix == b".tsv" else SUFFIXES[suffix]


def _format_of(source: Input, check_start: StartCheck | None = None) -> str:
    """Returns the format of a file, or an empty string for an empty file with an unknown suffix."""
    if source.content:
        return READABLE[source.content].name
    by_name = _format_by_name(source.path)
    if by_name in COLUMNAR and has_compressed_suffix(source.path) and source.packing:
        raise InputError(
            f"{COLUMNAR[by_name].title} inside compressed data is not supported: {shown(source.path)}: decompress it "
            "first"
        )
    if by_name or source.size == 0:
        return by_name
    from mrcore.formats.codecs.decompression import open_start
    from mrcore.formats.json.json_documents import read_up_to

    with open_start(source, _START_BYTES) as read:
        start = read_up_to(read, _START_BYTES)
    if check_start is not None:
        check_start(source.path, start)
    is_json = re.match(_JSON, start) is not None
    if is_json and b"\t" in start:  # the key of a pair may begin like JSON
        from mrcore.formats.discovery.pair_parts import are_pair_parts

        is_json = not are_pair_parts([source])
    return "jsonl" if is_json else "csv"
