"""Lists the data files of an output for Hugging Face's ``load_dataset``, which would otherwise load the manifest too.

The list is the ``configs`` key of a dataset card, in a file whose keys replace those of ``README.md``. It disables the
library's own file discovery, so it reproduces the dataset splits that the library would find (Datasets, "Structure your
repository"). The library would omit files that belong to no split; here they form the split ``other``.

The library keys its cache by the last name of the directory and by this config, and not by the files' content. So the
config's ``description`` has a digest of the files' checksums. Otherwise it would serve an earlier output's documents.
"""

from __future__ import annotations

import glob
import re

from xxhash import xxh3_128_hexdigest

from mrcore.formats.discovery.folders import NULL
from mrcore.storage.outputs.manifest import DATASET_CONFIG

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.storage.outputs.part_list import FolderPart

_CARD = "README.md"
_CARD_BYTES_MAX = 16 << 20  # cards with a config for each of thousands of languages have about 1 MB
_FRONT_MATTER = r"(?s)\s*---\r?\n(.*?)\n---[ \t]*(?:\r?\n|$)"
_YAML_KEY = r"""(?m)(?:^[- \t]*|[{{,]\s*)["']?(?:{})["']?[ \t]*:"""  # in block style or in flow style
_SHARD = r"data/(\w+(?:\.\w+)*)-\d{5}-of-\d{5}[^/]*"
_PARTITION_FOLDER = r"(?<![^/])[^/=]*=[^/]*/"  # ignored, so that topic=web_dev is not a validation split
_KEYWORDS = {
    "train": "train|training",
    "validation": "validation|valid|dev|val",
    "test": "test|testing|eval|evaluation",
}
_IN_FOLDER_NAME = r"(?:^|[-._ 0-9/])(?:{})(?:[-._ 0-9][^/]*)?/"
_IN_FILE_NAME = r"(?:^|[-._ 0-9/])(?:{})[-._ 0-9][^/]*$"


def has_users_config(read_foreign: Callable[[Sequence[str], int], Mapping[str, bytes]]) -> bool:
    """Whether the user has told the library which files of an output to load, so that no list may be written.

    Args:
        read_foreign: the sink's method that reads files which mrcore has not written.
    """
    files = read_foreign([DATASET_CONFIG, _CARD], _CARD_BYTES_MAX)
    if DATASET_CONFIG in files:
        return True
    front_matter = re.match(_FRONT_MATTER, files.get(_CARD, b"").decode(errors="replace"))
    metadata = re.sub(r"(?m)(?:^|\s)#.*", "", front_matter[1]) if front_matter else ""  # without comments
    # With configs that name no files, the library would search for them itself, and find the manifest.
    return all(re.search(_YAML_KEY.format(keys), metadata) for keys in ("configs", "data_files|data_dir"))


def dataset_config(parts: Mapping[str, FolderPart]) -> bytes:
    """Returns the dataset card YAML for an output, given its files by name."""
    splits = _splits_of(sorted(parts, key=lambda name: (_is_null_partition(name), name)))
    # The library fails on an empty split and on an empty Parquet file. If all are empty, it is right to fail.
    nonempty = {split: [name for name in names if parts[name].records] for split, names in splits.items()}
    if any(nonempty.values()):
        splits = {split: names for split, names in nonempty.items() if names}
    splits = dict(sorted(splits.items(), key=lambda split: _is_null_partition(split[1][0])))
    checksums = " ".join([parts[name].check for names in splits.values() for name in names])
    description = f"mrcore output {xxh3_128_hexdigest(checksums.encode())}"
    lines = ["configs:", "- config_name: default", f"  description: {_quoted(description)}", "  data_files:"]
    for split, names in splits.items():
        paths = ", ".join([_quoted(_pattern_for(name)) for name in names])
        lines += [f"  - split: {_quoted(split)}", f"    path: [{paths}]"]
    return "\n".join([*lines, ""]).encode()


def _is_null_partition(name: str) -> bool:
    """Whether a file is in a partition of nulls. These go last, because the first file decides the columns' types."""
    return f"={NULL}/" in name


def _pattern_for(name: str) -> str:
    """Returns the pattern that matches only this file. The library would take ``T10:00.jsonl`` alone for a URL."""
    may_have_scheme = ":" in name.partition("/")[0]
    return f"./{glob.escape(name)}" if may_have_scheme else glob.escape(name)


def _splits_of(names: Sequence[str]) -> dict[str, list[str]]:
    """Groups files into dataset splits as Hugging Face does: by shard name, else by directory, else by file name."""
    splits: dict[str, list[str]] = {}
    for name in names:
        if shard := re.fullmatch(_SHARD, name):
            splits.setdefault(shard[1], []).append(name)
    for template in _IN_FOLDER_NAME, _IN_FILE_NAME:
        if splits:
            break
        for split, keywords in _KEYWORDS.items():
            pattern = re.compile(template.format(keywords))
            if matching := [name for name in names if pattern.search(re.sub(_PARTITION_FOLDER, "", name))]:
                splits[split] = matching
    listed = {name for files in splits.values() for name in files}
    if others := [name for name in names if name not in listed]:
        splits.setdefault("other" if splits else "train", []).extend(others)
    return splits


def _quoted(text: str) -> str:
    """Returns a quoted ASCII string for YAML. JSON quoting would use surrogate pairs, which YAML does not combine."""
    escaped = re.sub(r'[^ -~]|["\\]', lambda character: f"\\U{ord(character[0]):08x}", text)
    return f'"{escaped}"'
