"""Finds out in which format files hold their rows, for the verbs that are not told."""

from __future__ import annotations

import os
import re

from mrcore.errors import InputError, UsageError, shown
from mrcore.formats.codecs.compressed import has_packed_name
from mrcore.formats.discovery.content import READABLE
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.discovery.paths import like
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

    Magic bytes decide, then the names, and then the first bytes of the text.

    Args:
        check_start: gets the path and the first bytes of each file that only these can tell, and may refuse it.

    Raises:
        UsageError: there are files of several formats.
        InputError: a path leads to no file.
    """
    listed = like(paths, paths)
    listed.reader = "table"
    found: dict[str, bytes] = {}
    for source in _named_or_sampled(find_inputs(listed, raw=raw)):
        if form := _format_of(source, check_start):
            found.setdefault(form, source.path)
    if len(found) > 1:
        names = ", ".join([shown(path) for path in found.values()])
        raise UsageError(
            f"files of several formats: {names}: select one format with a pattern, such as 'data/**/*.csv'; if only "
            "their names differ, add --format"
        )
    return next(iter(found), "csv")


def _named_or_sampled(inputs: list[Input]) -> list[Input]:
    """Returns the inputs without the objects whose format only a further request could tell."""
    chosen = {source.path for source in sampled(inputs)}
    return [one for one in inputs if one.path in chosen or one.content or _format_by_name(one.path)]


def _format_by_name(path: bytes) -> str:
    name = os.path.splitext(path)[0] if has_packed_name(path) else path
    return _SUFFIXES.get(os.path.splitext(name)[1].lower(), "")


def check_format(name: str) -> str:
    """Returns the name of a format; raises ``UsageError`` if there is no such format."""
    if name not in FORMATS:
        raise UsageError(f"unknown format {name!r}: use one of {', '.join(FORMATS)}")
    return name


def output_format(name: str | None, path: str | bytes | os.PathLike[str]) -> str:
    """Returns the format that is stated for an output, or else the one that its name tells, which may be ``tsv``.

    Raises:
        UsageError: there is no such format, or the name does not tell.
    """
    if name is not None:
        return check_format(name)
    file = os.fsencode(path).lower() if isinstance(path, str | bytes | os.PathLike) else b""
    suffix = os.path.splitext(os.path.splitext(file)[0] if has_packed_name(file) else file)[1]
    if suffix not in SUFFIXES:
        raise UsageError(f"the name {path!r} does not tell a format: pass format=, one of {', '.join(FORMATS)}")
    return "tsv" if suffix == b".tsv" else SUFFIXES[suffix]


def _format_of(source: Input, check_start: StartCheck | None = None) -> str:
    """Returns the format of a file; empty if it is empty and its name does not tell."""
    if source.content:
        return READABLE[source.content].name
    known = _format_by_name(source.path)
    if known in COLUMNAR and has_packed_name(source.path) and source.packing:
        raise InputError(f"{COLUMNAR[known].title} inside compressed data: {shown(source.path)}: decompress it first")
    if known or source.size == 0:
        return known
    from mrcore.formats.codecs.decompression import open_start
    from mrcore.formats.json.json_documents import read_up_to

    with open_start(source, _START_BYTES) as read:
        start = read_up_to(read, _START_BYTES)
    if check_start is not None:
        check_start(source.path, start)
    return "jsonl" if re.match(_JSON, start) else "csv"
