"""Decides by their names which files of a folder or a pattern are not data.

Every reader skips the bookkeeping of other programs, and the staging folders in which their jobs keep uncommitted
output. Readers of tables also skip names that begin with ``.`` or ``_``, as Hadoop and pyarrow do, except for folders
``name=value``, and documentation. A file that the user names is never skipped.
Streams also skip what somebody may still be writing, and rename later. The bookkeeping beside mrcore's own output is no
input with any option (:mod:`mrcore.formats.discovery.inputs`), nor are deleted files that are still open
(:mod:`mrcore.storage.filesystem.removal`). Files that Databricks marks as uncommitted
(:mod:`mrcore.formats.discovery.commit_markers`) are skipped too, except that named ones and those of streams are read
with a note.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re

from mrcore.errors import InputError, shown, suppress_unless_outage
from mrcore.formats.codecs.compressed import has_packed_name
from mrcore.formats.registry import SUFFIXES
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.removal import is_leftover
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import expect_samples, read_at, size_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.formats.discovery.commit_markers import CommitMarkers
    from mrcore.formats.discovery.paths import Paths

INCLUDE = "--all-files, in Python all_files=True"
EXAMPLES = 3  # paths in a note

_FOLDERS = (b".git", b".hg", b".svn", b".ipynb_checkpoints", b"_temporary", b"_spark_metadata", b"__MACOSX")
# The patterns are compiled when a name needs them, because every job loads this module.
_FILES = rb"(?s)_SUCCESS|\.git|\.DS_Store|\._.*|_(committed|started)_(vacuum)?[0-9]+|_tmp\.[0-9]+_[0-9]+.*"
_STAGING_FOLDERS = rb"""(?sx)
      \.hive-staging.* | _(task_)?tmp\..+ | _(SCRATCH|DYN)[0-9].*  # Hive and HCatalog
    | _impala_insert_staging
    | \.spark-staging-.* | \.sparkStaging | \.emrfs_staging_.*
    | __magic(_job-.*)?  # S3A, whose .pending and .pendingset files are all in there
"""
_BESIDE_TABLES = rb"""(?sx)
      (?i: readme([-_. ].*)? | (licen[cs]e|copying)(\.txt)? | .*\.(md|markdown|rst) )
    | (LICEN[CS]E|COPYING|NOTICE|CITATION|CHANGELOG|AUTHORS)([-.].*)?
    | (dataset_infos?|dataset_dict|dataset-metadata|datapackage)\.json
    | .*~ | .*_\$folder\$ | Thumbs\.db | desktop\.ini
"""
# Hugging Face's save_to_disk() writes both
_DESCRIPTION = b"dataset_info.json"
_STATE = b"state.json"
_UNFINISHED = (b".tmp", b".part")
_SKIPPED = "skipped as not data"
_UNCOMMITTED = "files that Databricks marks as uncommitted or removed"
_MARKER = rb"_(committed|started)_(vacuum)?[0-9]+"
_MARKER_BYTES = 64 << 10  # of each commit in a store, that are fetched in parallel
_LOGS = {b"_delta_log": "Delta Lake", b".hoodie": "Hudi"}
_ICEBERG = b"metadata"
_EXPORTS = {
    "Delta Lake": "as in Polars: pl.scan_delta(TABLE).sink_parquet('rows.parquet')",
    "Iceberg": "as in Polars: pl.scan_iceberg(CURRENT_METADATA_JSON).sink_parquet('rows.parquet')",
    "Hudi": "as in Spark: spark.read.format('hudi').load(TABLE).write.parquet('rows')",
}
_RECIPES = {"Delta Lake": "use the recipe 'Read a Delta Lake table' in docs/guides/cookbook.md, or "}
TABLE_LOGS = (*_LOGS, _ICEBERG)


class Skipping:
    """Applies the rules of a reader to the names of one listing, and keeps what it has skipped."""

    def __init__(self, paths: Paths) -> None:
        self._paths = paths
        self._is_table = paths.reader == "table"
        self.skipped: dict[bytes, None] = {}
        self.extras: set[bytes] = set()  # files beside the parts of an output that a pattern has matched
        self._last: tuple[bytes, Sequence[bytes], bool] = b"", (), False  # a folder, what was asked, and the answer
        self._names_in: Callable[[bytes], Iterable[bytes]] = os.listdir
        self._markers_in: Callable[[bytes], Iterable[bytes]] = os.listdir
        self._markers: dict[bytes, CommitMarkers | None] = {}  # by folder, with its slash
        self._uncommitted: dict[bytes, None] = {}  # that are skipped
        self._uncommitted_but_read: list[bytes] = []

    @contextlib.contextmanager
    def looking_at(
        self, names_in: Callable[[bytes], Iterable[bytes]], markers_in: Callable[[bytes], Iterable[bytes]]
    ) -> Iterator[None]:
        """Takes the names in folders from functions, as long as the paths are not local.

        Args:
            markers_in: returns at least the names that begin with ``_``, and lets this process open these files.
        """
        self._names_in = names_in
        self._markers_in = markers_in
        try:
            yield
        finally:
            self._names_in = os.listdir
            self._markers_in = self._names_in

    @property
    def count(self) -> int:
        """How many files and folders were skipped so far."""
        return len(self.skipped) + len(self._uncommitted)

    def enter(self, folder: bytes, names: Iterable[bytes]) -> None:
        """Takes the names in a folder, which has a slash at its end, so that it need not be listed again."""
        self._markers[folder] = None if self._paths.all_files else _read_markers(folder, names)

    def _is_uncommitted(self, path: bytes) -> bool:
        name = path.rpartition(b"/")[2]
        folder = path.removesuffix(name)
        if folder not in self._markers:
            self.enter(folder, _names(folder or b".", self._markers_in))
        markers = self._markers[folder]
        try:
            return markers is not None and markers.excludes(name)
        except InputError:
            if self._paths.is_followed:  # the marker may be half written, and a stream looks again
                return False
            raise

    def check_named(self, path: bytes) -> None:
        """Has a note given if a file that the user names is uncommitted. Only Databricks' names are worth a listing."""
        if b"tid-" in path and not self._paths.all_files:
            with suppress_unless_outage(InputError):  # naming the files is the remedy for a damaged marker
                if self._is_uncommitted(path):
                    self._uncommitted_but_read.append(path)

    def skips(self, path: bytes, *, is_folder: bool) -> bool:
        """Whether a file or folder that was found is skipped.

        Raises:
            InputError: it is the log of a table whose folder holds deleted rows.
        """
        folder, _, name = path.rpartition(b"/")
        if name.startswith(b".") and is_leftover(name):
            return True
        if self._paths.all_files:
            return False
        if is_folder and self._is_table and (kind := format_by_log(path, self._names_in)):
            raise _versioned(kind, folder or b".")
        is_skipped = _is_bookkeeping_folder(name) if is_folder else _is_bookkeeping(name)
        is_skipped |= name == b"_work" and os.path.lexists(path + b"/lock")  # of an unfinished job of mrcore
        is_skipped |= self._paths.skips_hidden and name.startswith((b".", b"_"))
        if self._is_table and not is_skipped:
            is_skipped = is_beside_tables(name, is_folder=is_folder)
            is_skipped |= name == _STATE and _DESCRIPTION in _names(path.removesuffix(name) or b".", self._names_in)
        if self._paths.is_followed and not is_skipped and not (is_folder and b"=" in name):
            is_skipped = name.endswith(_UNFINISHED) or (name.startswith((b".", b"_")) and not name.startswith(b"__"))
        if is_skipped and name != b"_SUCCESS":
            self.skipped[path] = None
        return is_skipped or (not is_folder and self._skips_uncommitted(path))

    def _skips_uncommitted(self, path: bytes) -> bool:
        if not self._is_uncommitted(path):
            return False
        if self._paths.is_followed:  # a stream takes a file when it appears, and would miss it if it is committed later
            self._uncommitted_but_read.append(path)
            return False
        self._uncommitted[path] = None
        return True

    def skips_match(self, match: bytes, asked: Sequence[bytes], *, is_folder: bool) -> bool:
        """Whether a path is skipped for one of its names that the user has not asked for.

        Args:
            asked: the names in what the user typed. A pattern such as ``_*`` asks for names that begin so.
        """
        match = match.rstrip(b"/")
        folder = match.rpartition(b"/")[0]
        if self._last[:2] != (folder, asked):  # most matches are in the same folder as the one before
            above = itertools.accumulate(folder.split(b"/"), lambda path, name: path + b"/" + name)
            is_skipped = any(not _is_asked(one, asked) and self.skips(one, is_folder=True) for one in above)
            self._last = folder, asked, is_skipped
        if self._last[2] or not _is_asked(match, asked):
            return self._last[2] or self.skips(match, is_folder=is_folder)
        self.check_named(match)
        return False

    def tell(self) -> None:
        """Says in one note what was skipped; of a stream, only the first time."""
        was_told = self._paths.is_followed and any(text.startswith(_SKIPPED) for text in self._paths.told)
        if self.skipped and not was_told:
            self._paths.tell(f"{_SKIPPED}: {some_of(self.skipped)}: to read everything, add {INCLUDE}")
        self.tell_uncommitted()

    def tell_uncommitted(self) -> None:
        """Says which uncommitted files were skipped, and which are read; of a stream, only the first time."""
        if self._uncommitted:
            self._paths.tell(f"skipped {_UNCOMMITTED}: {some_of(self._uncommitted)}: to read them, name them")
        begin = f"reading {_UNCOMMITTED}"
        if self._uncommitted_but_read and not any(text.startswith(begin) for text in self._paths.told):
            remedy = "only a batch job that is given their folder, or a quoted pattern, skips them"
            self._paths.tell(f"{begin}: {some_of(set(self._uncommitted_but_read))}: {remedy}")


def _read_markers(folder: bytes, names: Iterable[bytes]) -> CommitMarkers | None:
    """Returns the transactions of a folder; None if it has no markers of Databricks."""
    paths = [folder + name for name in names if name.startswith(b"_") and re.fullmatch(_MARKER, name)]
    if not paths:
        return None
    from mrcore.formats.discovery.commit_markers import CommitMarkers

    markers = dict.fromkeys(paths, b"")
    commits = [path for path in paths if path.startswith(b"_committed_", len(folder))]
    with expect_samples([(path, 0, _MARKER_BYTES) for path in commits]):
        for path in commits:
            with open_input(path) as fd, reading(path):
                markers[path] = read_at(fd, size_of(fd), 0)
    return CommitMarkers(markers, "repair or remove it, or name the data files one by one")


def _is_asked(path: bytes, asked: Sequence[bytes]) -> bool:
    name = path.rpartition(b"/")[2]
    if not name or name in asked:
        return True
    if name[0] not in b"._~" or is_leftover(name):
        return False
    import fnmatch

    return any(part[:1] == name[:1] and fnmatch.fnmatchcase(name, part) for part in asked)


def _is_bookkeeping_folder(name: bytes) -> bool:
    return name in _FOLDERS or (name.startswith((b".", b"_")) and re.fullmatch(_STAGING_FOLDERS, name) is not None)


def _is_bookkeeping(name: bytes) -> bool:
    return name.endswith(b".crc") or (name.startswith((b".", b"_")) and re.fullmatch(_FILES, name) is not None)


def is_beside_tables(name: bytes, *, is_folder: bool = False) -> bool:
    """Whether a name is hidden, or that of documentation, a description of a dataset, a lock file or a backup."""
    if name.startswith((b".", b"_", b"~$")):
        return not (is_folder and b"=" in name)
    if is_folder or re.fullmatch(_BESIDE_TABLES, name) is None:
        return False
    plain = os.path.splitext(name)[0] if has_packed_name(name) else name
    suffix = os.path.splitext(plain)[1].lower()
    return suffix not in SUFFIXES or suffix == b".json"  # which descriptions of datasets have, too


def some_of(paths: Iterable[bytes]) -> str:
    """Returns the first few paths for a message, and how many more there are."""
    found = sorted(paths)
    more = f" and {len(found) - EXAMPLES:,} more" if len(found) > EXAMPLES else ""
    return ", ".join([shown(path) for path in found[:EXAMPLES]]) + more


def check_unversioned(files: Iterable[bytes], paths: Paths, *, are_named: bool) -> None:
    """Refuses data files in a folder of Delta Lake, Iceberg or Hudi; those that the user names get a note instead.

    Cost: three system calls for each folder that has files, or is above them.
    """
    seen = {b"/"}
    for first in dict.fromkeys([os.path.dirname(file) for file in files]):
        folder = os.path.abspath(first)
        while folder not in seen and os.path.basename(folder) not in _LOGS:  # a log itself may be read
            seen.add(folder)
            logs = [os.path.join(folder, name) for name in TABLE_LOGS]
            if kind := next(filter(None, map(format_by_log, filter(os.path.isdir, logs))), ""):
                tell_versioned(kind, folder, paths, are_named=are_named)
                return
            folder = os.path.dirname(folder)


def tell_versioned(kind: str, folder: bytes, paths: Paths, *, are_named: bool) -> None:
    """Refuses the files of a table of this format, or gives a note if the user has named them."""
    if not are_named:
        raise _versioned(kind, folder)
    what = f"the files are in the {kind} table {shown(folder)}, and may hold deleted rows or lack partition columns"
    paths.tell(f"{what}: {_remedy(kind)}")


def format_by_log(folder: bytes, names_in: Callable[[bytes], Iterable[bytes]] = os.listdir) -> str:
    """Returns the table format of which a folder is the log; empty if it is none."""
    name = os.path.basename(folder)
    if name != _ICEBERG:
        return _LOGS.get(name, "")
    return "Iceberg" if any(b".metadata.json" in file for file in _names(folder, names_in)) else ""


def _names(folder: bytes, names_in: Callable[[bytes], Iterable[bytes]]) -> Iterable[bytes]:
    try:
        return names_in(folder)
    except OSError:
        return ()


def _versioned(kind: str, folder: bytes) -> InputError:
    """Naming the current files is not enough: rows may be deleted inside them, and only the log has the partitions."""
    what = f"a {kind} table, whose files also hold deleted and replaced rows: {shown(folder)}"
    return InputError(f"{what}: {_remedy(kind)}")


def _remedy(kind: str) -> str:
    return f"{_RECIPES.get(kind, '')}export its current rows with a program that reads its log, {_EXPORTS[kind]}"
