"""Names the input and output files of a corpus by their paths relative to the user's arguments."""

from __future__ import annotations

import os
import re

from mrcore.base.urls import is_url
from mrcore.errors import OutputExistsError, shown
from mrcore.formats.codecs.compressed import READABLE, has_compressed_suffix, kind_of
from mrcore.formats.codecs.compression import ENDINGS
from mrcore.formats.discovery.folders import columns_in
from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS
from mrcore.formats.discovery.paths import PIPE_COPY
from mrcore.formats.row_form import TextLines, file_format
from mrcore.storage.inputs.mapped import STDIN, shown_name
from mrcore.storage.outputs.manifest import is_relative

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import RowForm


def part_name(number: int, form: RowForm, compression: str) -> str:
    """Returns a numbered name, such as ``part-00000.jsonl.gz``, for a file that has no input name to reuse."""
    suffix = "txt" if isinstance(form, TextLines) else file_format(form).name
    return f"part-{number:05d}.{suffix}{ENDINGS.get(compression, '')}"


def relative_names(paths: Iterable[str | bytes], inputs: Sequence[Input], form: RowForm) -> list[str]:
    """Returns each input's path relative to the directory, or the pattern's fixed directories, that the user gave.

    Other inputs get their base name, and unnamed inputs such as pipes get a numbered name.
    """
    arguments = [os.fsencode(path) for path in paths]
    roots = {path.rstrip(b"/") + b"/" for path in arguments}
    patterns = filter(
        None, [re.match(rb"([^*?\[]*/|)[^/]*[*?\[]", path) for path in sorted({*arguments} - {s.path for s in inputs})]
    )
    roots |= {match[1] for match in patterns}
    names = []
    for number, source in enumerate(inputs):
        path = (
            source.path.partition(b"?")[0] if source.path.startswith(b"http") and is_url(source.path) else source.path
        )
        relative_paths = [
            path[end:] for end in (0, *[match.end() for match in re.finditer(b"/", path)]) if path[:end] in roots
        ]
        name = next(
            filter(is_relative, map(os.path.normpath, map(os.fsdecode, relative_paths))),
            os.fsdecode(os.path.basename(path)),
        )
        is_unnamed = shown_name(path) == STDIN or path.endswith(PIPE_COPY) or not is_relative(name)
        names.append(part_name(number, form, kind_of(source.packing)) if is_unnamed else name)
    return names


def with_compression(name: str, source: Input, compression: str) -> str:
    """Returns an input's name with its compression suffix changed to match the output's codec."""
    if compression == (kind if (kind := kind_of(source.packing)) in READABLE else ""):
        return name
    return (os.path.splitext(name)[0] if has_compressed_suffix(os.fsencode(name)) else name) + ENDINGS.get(
        compression, ""
    )


def extracted_name(name: str, compression: str) -> str:
    """Returns the name of the JSON lines file extracted from a file, such as ``a.jsonl.gz`` for ``a.warc.wet.gz``."""
    stem = os.path.splitext(name)[0] if has_compressed_suffix(os.fsencode(name)) else name
    stem = re.sub(r"(?i)(?<=[^/])(\.warc|\.wet|\.warc\.wet|\.jsonl)$", "", stem)
    return f"{stem}.jsonl{ENDINGS.get(compression, '')}"


def with_numbered_partitions(names: Sequence[str], column: str) -> list[str]:
    """Returns the names with ``column-00000/`` and so on in place of each Hive partition ``column=value/``.

    Merely omitting the directories would give equal names to the files of different partitions.
    """
    numbers: dict[str, int] = {}

    def renamed(folder: str) -> str:
        if not _is_partition_of(column, folder):
            return folder
        return f"{folder.partition('=')[0]}-{numbers.setdefault(folder, len(numbers)):05d}"

    return ["/".join([*map(renamed, name.split("/")[:-1]), name.rpartition("/")[2]]) for name in names]


def _is_partition_of(column: str, folder: str) -> bool:
    return column in columns_in([os.fsencode(folder)])


def stored_name(number: int, source: Input, form: RowForm, outdated_column: str) -> str:
    """Returns an intermediate file's name, which sorts by number and keeps the input's valid Hive partitions."""
    folders = [folder for folder in os.fsdecode(source.path).split("/")[:-1] if "=" in folder]
    folders = [folder for folder in folders if not _is_partition_of(outdated_column, folder)]
    return "/".join([f"{number:09d}", *folders, part_name(number, form, "")])


def check_distinct(names: Sequence[str], inputs: Sequence[Input]) -> None:
    """Raises ``OutputExistsError`` if two output names collide, or a name is reserved for mrcore's own files."""
    owners = dict(zip(names, inputs, strict=True))
    for name, source in zip(names, inputs, strict=True):
        if os.fsencode(name.partition("/")[0]) in OUTPUT_EXTRAS:
            raise OutputExistsError(
                "the name of this input is reserved for a file that mrcore writes to the output: "
                f"{shown(source.path)}: rename the input"
            )
        while name:
            if owners.get(name, source) is not source:
                raise OutputExistsError(
                    f"two inputs would both be written to {shown(name)}: {shown(source.path)} and "
                    f"{shown(owners[name].path)}: pass their common parent directory or a quoted pattern, or rename "
                    "one input"
                )
            name = os.path.dirname(name)
