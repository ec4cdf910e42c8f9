"""The input of a benchmark: its files, their digest, and copies of a fraction of them."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import xxhash

from mrcore.base.urls import refuse_url
from mrcore.bench.measure import BLOCK_BYTES
from mrcore.bench.uncompressed import uncompressed_blocks
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.formats.discovery.content import TABLES
from mrcore.formats.discovery.inputs import Input, find_inputs
from mrcore.formats.discovery.paths import Paths, with_options_of
from mrcore.formats.registry import SUFFIXES
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.inputs.remote_files import split_host_path

_LINE_FORMATS = ("", "csv", "jsonl")


@dataclass(frozen=True, slots=True)
class Content:
    """The total size, line count and digest of a sequence of files."""

    size: int
    lines: int
    digest: str


def content_of(files: Iterable[Path]) -> Content:
    """Returns the total size, line count and digest of the files, reading each once."""
    digest = xxhash.xxh3_64()
    size = 0
    lines = 0
    for path in files:
        has_unterminated_line = False
        with reading(bytes(path)), path.open("rb", buffering=0) as file:
            while block := file.read(BLOCK_BYTES):
                digest.update(block)
                size = size + len(block)
                lines = lines + block.count(b"\n")
                has_unterminated_line = not block.endswith(b"\n")
        lines += has_unterminated_line
    return Content(size, lines, digest.hexdigest())


class Corpus:
    """The local input files of a benchmark, discovered in the same way as the job's reader does.

    Args:
        has_roles: the paths are different inputs, like the sides of a join, so a fraction is taken of each.
        has_lines: the records of plain files end with a newline.

    Raises:
        InputError, UsageError: a path is missing, remote, or readable only once.
    """

    def __init__(self, paths: Paths, *, has_roles: bool = False, has_lines: bool = True) -> None:
        self._original_paths = paths
        self._has_roles = has_roles
        self._has_lines = has_lines
        self.paths = [os.fsdecode(path) for path in paths]
        self._inputs_by_path = {path: self._find(path) for path in self.paths}
        all_inputs = [source for path in self.paths for source in self._inputs_by_path[path]]
        self.inputs = all_inputs if has_roles else list({source.path: source for source in all_inputs}.values())
        self.files = [_path_of(source) for source in self.inputs]

    def _find(self, path: str) -> list[Input]:
        """Returns the files that a path matches. Raises UsageError if they are remote or readable only once."""
        refuse_url(path, "the input of a benchmark")
        if path != "-" and split_host_path(os.fsencode(path)) is None:
            inputs = find_inputs(with_options_of(self._original_paths, [path]), look=True)
            if not any(source.is_stream for source in inputs):
                return inputs
        name = "standard input" if path == "-" else shown(path)
        raise UsageError(f"a benchmark reads local files several times, so it cannot read {name}: name a file")

    def expanded_paths(self) -> list[str]:
        """Returns absolute paths for a peer's command, with each glob pattern replaced by its matches."""
        groups = [
            [Path(path)] if os.path.exists(path) else [*map(_path_of, self._inputs_by_path[path])]
            for path in self.paths
        ]
        return [str(path.absolute()) for group in groups for path in group]

    def is_table(self) -> bool:
        """Returns whether most bytes are in files with the suffix of a tabular format."""
        return 2 * _size_of(filter(_format_of, self.inputs)) > _size_of(self.inputs)

    def uncompressed_bytes(self) -> int | None:
        """Returns the size after decompression, or None for corrupt files and formats that compress by column."""
        if any(source.content in TABLES or _format_of(source) not in _LINE_FORMATS for source in self.inputs):
            return None
        size = _size_of(source for source in self.inputs if not source.packing)
        try:
            for source in self.inputs:
                if source.packing:
                    size += sum(map(len, uncompressed_blocks(_path_of(source))))
        except MrcoreError:  # the job will report or skip the corrupt data
            return None
        return size

    def is_plain(self, source: Input) -> bool:
        """Returns whether a file consists of uncompressed lines. ``.json`` is excluded: it may be one document."""
        is_text = not source.packing and not source.content and _format_of(source) in _LINE_FORMATS
        return self._has_lines and is_text and not source.path.endswith(b".json") and not _is_warc(source)

    def fraction(self, share: float, folder: Path) -> Corpus:
        """Copies the first ``share`` of the corpus's bytes into a directory, and returns the copy.

        Only plain files are truncated. Any other file is copied whole or skipped.
        """
        paths = []
        wanted_bytes = int(share * _size_of(self.inputs))
        copied_bytes = 0
        for index, path in enumerate(self.paths):
            inputs = self._inputs_by_path[path]
            target_dir = folder / str(index)
            if self._has_roles:
                wanted_bytes = int(share * _size_of(inputs))
                copied_bytes = 0
            literal_prefix = path if os.path.exists(path) else os.path.dirname(re.split(r"[*?[]", path)[0])
            names = [os.path.abspath(_path_of(source)) for source in inputs]
            root = Path(os.path.commonpath([os.path.abspath(literal_prefix), *names]))
            for source, name in zip(inputs, names, strict=True):
                size = source.size or 0
                is_plain = self.is_plain(source)
                if not copied_bytes or wanted_bytes - copied_bytes > (0 if is_plain else size / 2):
                    target = target_dir / root.name / Path(name).relative_to(root)
                    copied_bytes += _copy(source, target, max(1, wanted_bytes - copied_bytes) if is_plain else size)
            if target_dir.exists():
                paths.append(str(target_dir / root.name))
        return Corpus(with_options_of(self._original_paths, paths), has_lines=self._has_lines)


def _copy(source: Input, target: Path, size: int) -> int:
    """Copies ``size`` bytes plus the rest of the last record, and returns the number of bytes copied.

    A CSV record may span lines, so copying continues until the quotes are balanced.
    """
    is_csv = _format_of(source) == "csv"
    quotes = 0
    block = b""
    with reading(source.path), open(source.path, "rb") as file, writing(bytes(target)):
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb") as copy:
            while (left := size - copy.tell()) > 0 or quotes % 2 or not block.endswith(b"\n"):
                if not (block := file.read(min(left, BLOCK_BYTES)) if left > 0 else file.readline(BLOCK_BYTES)):
                    break
                copy.write(block)
                quotes += block.count(b'"') if is_csv else 0
            return copy.tell()


def _is_warc(source: Input) -> bool:
    """Returns whether this is a WARC or WET file. These look like text, but their records span lines."""
    with reading(source.path), open(source.path, "rb") as file:
        return re.match(rb"(?:\xef\xbb\xbf)?\s*WARC/\d", file.read(128)) is not None


def _path_of(source: Input) -> Path:
    return Path(os.fsdecode(source.path))


def _size_of(inputs: Iterable[Input]) -> int:
    return sum(source.size or 0 for source in inputs)


def _format_of(source: Input) -> str:
    """Returns the format that the file's suffix indicates, ignoring a compression suffix, or "" if unknown."""
    name = os.path.splitext(source.path)[0] if source.packing else source.path
    return SUFFIXES.get(os.path.splitext(name)[1].lower(), "")
