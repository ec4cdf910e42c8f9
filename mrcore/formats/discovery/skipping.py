"""Decides by name which files in a directory or a glob are not data.

- Every reader skips the metadata files of other programs, and the staging directories with their uncommitted output.
- Table readers also skip hidden names and documentation. A name that begins with ``_`` is data if it has the reader's
  extension or that of the other files, and is not a known bookkeeping name. A directory with such a name, other than
  ``name=value``, stops the job if it holds data files: Hadoop and pyarrow skip it, but Polars and DuckDB read it.
- Streams skip all names that begin with ``.`` or ``_``, and temporary files, because another process may still be
  writing such a file and will rename it later.
- Files that Databricks marks as uncommitted (:mod:`mrcore.formats.discovery.commit_markers`) are skipped, and refused
  if they are named. A stream reads them, with a note.
- A dangling symlink may stand for a disk that is not mounted, so it stops a table reader. Trees of source code and
  documentation often have such links, so other readers skip it.

A file that the user names is never skipped. No option includes the metadata of mrcore's own outputs
(:mod:`mrcore.formats.discovery.inputs`), or deleted files that are still open
(:mod:`mrcore.storage.filesystem.removal`).
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re

from mrcore.errors import InputError, shown, suppress_unless_outage
from mrcore.formats.codecs.compressed import has_compressed_suffix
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
EXAMPLES = 3  # the number of paths that a note lists

_FOLDERS = (b".git", b".hg", b".svn", b".ipynb_checkpoints", b"_temporary", b"_spark_metadata", b"__MACOSX")
# These patterns are compiled on first use, because every job loads this module.
_FILES = rb"(?s)_SUCCESS|\.git|\.DS_Store|\._.*|_(committed|started)_(vacuum)?[0-9]+|_tmp\.[0-9]+_[0-9]+.*"
_STAGING_FOLDERS = rb"""(?sx)
      \.hive-staging.* | _(task_)?tmp\..+ | _(SCRATCH|DYN)[0-9].*  # Hive and HCatalog
    | _impala_insert_staging
    | \.spark-staging-.* | \.sparkStaging | \.emrfs_staging_.*
    | __magic(_job-.*)?  # S3A, whose .pending and .pendingset files are all in there
"""
_AUXILIARY_FILES = rb"""(?sx)
      (?i: readme([-_. ].*)? | (licen[cs]e|copying)(\.txt)? | .*\.(md|markdown|rst) )
    | (LICEN[CS]E|COPYING|NOTICE|CITATION|CHANGELOG|AUTHORS)([-.].*)?
    | (dataset_infos?|dataset_dict|dataset-metadata|datapackage)\.json
    | .*~ | .*_\$folder\$ | Thumbs\.db | desktop\.ini
"""
_BOOKKEEPING_TABLES = rb"""(?sx)  # names that are not data although they have the extension of a table
      (dataset_infos?|dataset_dict|dataset-metadata|datapackage)\.json
    | _(SUCCESS|meta|metadata|common_metadata|manifest|schema|stats)\.json
    | _(receipt|report)\.json | _(removed|skipped|contaminated|unchecked)\.jsonl  # mrcore's, copied without _SUCCESS
"""
_PART_FILES = rb"part-|[0-9]{6}_[0-9]"  # Hadoop and Hive write data files without an extension
# Hugging Face's save_to_disk() writes both
_DESCRIPTION = b"dataset_info.json"
_STATE = b"state.json"
_UNFINISHED = (b".tmp", b".part")
_SKIPPED = "skipped as not data"
_UNCOMMITTED = "files that Databricks marks as uncommitted or removed"
_MARKER = rb"_(committed|started)_(vacuum)?[0-9]+"
_MARKER_BYTES = 64 << 10  # prefetched in parallel from each commit marker in an object store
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
    """Applies a reader's skip rules to the names in one listing, and records the skipped paths."""

    def __init__(self, paths: Paths) -> None:
        self._paths = paths
        self._is_table = paths.reader == "table"
        self.follows_links = paths.follows_links
        self.skipped: dict[bytes, None] = {}
        self.reports: list[bytes] = []  # the report directories that were left out
        self.links: list[bytes] = []  # the symlinks to directories, and the dangling ones, that a walk has met
        # What select() has yet to decide, because it depends on the other files of the listing.
        self._undecided_files: set[bytes] = set()
        self._undecided_folders: set[bytes] = set()
        self._dangling: list[bytes] = []
        self._unread: dict[bytes, list[bytes]] = {}  # the data files in each directory such as _old
        self._named: list[bytes] = []
        self.extras: set[bytes] = set()  # metadata files of an mrcore output that a pattern matched
        # Caches the last directory checked, the pattern's components, and whether the directory is skipped.
        self._last: tuple[bytes, Sequence[bytes], bool] = b"", (), False
        self._names_in: Callable[[bytes], Iterable[bytes]] = os.listdir
        self._markers_in: Callable[[bytes], Iterable[bytes]] = os.listdir
        self._markers: dict[bytes, CommitMarkers | None] = {}  # by directory, with a trailing slash
        self._uncommitted: dict[bytes, None] = {}  # uncommitted files that were skipped
        self._uncommitted_but_read: list[bytes] = []

    @contextlib.contextmanager
    def using_listers(
        self, names_in: Callable[[bytes], Iterable[bytes]], markers_in: Callable[[bytes], Iterable[bytes]]
    ) -> Iterator[None]:
        """Temporarily lists directories with the given functions instead of ``os.listdir``, for remote paths.

        Args:
            markers_in: returns at least the names that begin with ``_``, and makes those files openable here.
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
        """The number of files and directories skipped so far."""
        return len(self.skipped) + len(self._uncommitted)

    def no_match_hint(self, count_before: int) -> str:
        """Returns the end of the error for a pattern without matches, given :attr:`count` before it was expanded.

        Raises:
            InputError: the pattern matches data files only in a directory such as ``_old``.
        """
        self.check_unread(())
        if self.count > count_before:
            return f" except those skipped as not data: add {INCLUDE}"
        if self.reports:
            return f" outside the report {shown(min(self.reports))}: to read a report, name one of its files"
        return ""

    def enter(self, folder: bytes, names: Iterable[bytes]) -> None:
        """Loads a directory's commit markers from its listing, to avoid listing it again.

        ``folder`` ends in a slash.
        """
        self._markers[folder] = None if self._paths.all_files else _read_markers(folder, names)

    def _is_uncommitted(self, path: bytes) -> bool:
        """Whether Databricks' commit markers show that a file is uncommitted or removed."""
        name = path.rpartition(b"/")[2]
        folder = path.removesuffix(name)
        if folder not in self._markers:
            self.enter(folder, _names(folder or b".", self._markers_in))
        markers = self._markers[folder]
        try:
            return markers is not None and markers.excludes(name)
        except InputError:
            if self._paths.is_followed:  # the marker may be half written, and a stream will poll again
                return False
            raise

    def add_named(self, path: bytes) -> None:
        """Records an explicitly named file for :meth:`check_named`.

        Commit markers cost a listing, so they are loaded only for a directory with a Databricks-style name.
        """
        if self._paths.all_files:
            return
        self._named.append(path)
        if b"tid-" in path:
            with suppress_unless_outage(InputError):
                self._is_uncommitted(path)

    def check_named(self) -> None:
        """Raises ``InputError`` if explicitly named files are uncommitted. A stream only gets a note."""
        uncommitted = []
        for path in self._named if any(self._markers.values()) else ():
            with suppress_unless_outage(InputError):  # naming the files is the remedy for a damaged marker
                if path[: path.rfind(b"/") + 1] in self._markers and self._is_uncommitted(path):
                    uncommitted.append(path)
        self._named = []
        if self._paths.is_followed:
            self._uncommitted_but_read += uncommitted
        elif uncommitted:
            raise InputError(
                f"the input has {_UNCOMMITTED}: {summarize_paths(set(uncommitted))}: name their directory or quote the "
                f"pattern to leave them out; to read them, add {INCLUDE}"
            )

    def add_dangling(self, link: bytes) -> None:
        """Records a symlink whose target does not exist. A stream ignores it, because it may get a target later."""
        if self._paths.is_followed:
            self.links.append(link)
        elif self.follows_links and not self.skips(link, is_folder=False):
            self._dangling.append(link)

    def skips(self, path: bytes, *, is_folder: bool) -> bool:
        """Returns whether to skip a listed file or directory, and records it for the note on skipped paths.

        For a table, the caller passes the files that remain to :meth:`select`.

        Raises:
            InputError: the directory is the log of a versioned table, whose data files may hold deleted rows.
        """
        folder, _, name = path.rpartition(b"/")
        if name.startswith(b".") and is_leftover(name):
            return True
        if self._paths.all_files:
            return False
        if is_folder and self._is_table and (kind := format_by_log(path, self._names_in)):
            raise versioned_table_error(kind, folder or b".")
        is_skipped = _is_bookkeeping_folder(name) if is_folder else _is_bookkeeping(name)
        is_skipped |= name == b"_work" and os.path.lexists(path + b"/lock")  # left by an unfinished mrcore job
        is_skipped |= self._paths.skips_hidden and name.startswith((b".", b"_"))
        if self._is_table and not is_skipped:
            is_skipped = is_auxiliary_name(name, is_folder=is_folder)
            if is_skipped and not self._paths.is_followed and _may_be_data(name, is_folder=is_folder):
                (self._undecided_folders if is_folder else self._undecided_files).add(path)
                is_skipped = False
            is_skipped |= name == _STATE and _DESCRIPTION in _names(path.removesuffix(name) or b".", self._names_in)
        if self._paths.is_followed and not is_skipped and not (is_folder and b"=" in name):
            is_skipped = name.endswith(_UNFINISHED) or (name.startswith((b".", b"_")) and not name.startswith(b"__"))
        if is_skipped and name != b"_SUCCESS":
            self.skipped[path] = None
        return is_skipped or (not is_folder and self._skips_uncommitted(path))

    def select(self, listed: Iterable[bytes]) -> list[bytes]:
        """Returns the data files among those of one directory or pattern that :meth:`skips` has let pass.

        Raises:
            InputError: a table has a dangling symlink.
        """
        files = list(listed)
        # Parents sort before their subdirectories.
        folders = tuple([folder + b"/" for folder in sorted(self._undecided_folders)])
        self._skip_dangling([link for link in self._dangling if not link.startswith(folders)])
        if folders or self._undecided_files:
            files = self._decide(files, folders)
        self._undecided_files = set()
        self._undecided_folders = set()
        self._dangling = []
        self._last = b"", (), False
        return files

    def _decide(self, files: Sequence[bytes], folders: tuple[bytes, ...]) -> list[bytes]:
        """Returns the files without those in ``folders``, and without the undecided ones that are not data."""
        outside = [path for path in files if not path.startswith(folders)]
        extensions = {table_extension(path) for path in outside if path not in self._undecided_files}
        if self._paths.format:
            formats = {self._paths.format}
        else:
            formats = {SUFFIXES[extension] for extension in extensions or SUFFIXES if extension in SUFFIXES}

        def is_data(path: bytes) -> bool:
            if extension := table_extension(path):
                return extension in extensions or SUFFIXES.get(extension) in formats
            return re.match(_PART_FILES, os.path.basename(path)) is not None

        for path in files:
            if path.startswith(folders) and is_data(path):
                self._unread.setdefault(next(filter(path.startswith, folders)), []).append(path)
        not_data = {path for path in sorted(self._undecided_files) if not is_data(path)}
        skipped = [*self.skipped, *not_data, *[folder[:-1] for folder in folders if folder not in self._unread]]
        self.skipped = {path: None for path in skipped if not path.startswith(folders)}
        return [path for path in outside if path not in not_data]

    def _skip_dangling(self, links: Sequence[bytes]) -> None:
        """Prints a note on dangling symlinks, or raises ``InputError`` for a table."""
        if not links:
            return
        from mrcore.storage.inputs.confinement import check_target

        for link in sorted(links):
            check_target(link)  # what exists outside the allowed directories must not show
        if self._is_table:
            raise InputError(
                f"the target of a symbolic link does not exist: {summarize_paths(set(links))}: restore the target, "
                "remove the link, or select the files with a pattern"
            )
        self._paths.note_once(f"skipped symbolic links whose target does not exist: {summarize_paths(set(links))}")

    def check_unread(self, inputs: Iterable[bytes]) -> None:
        """Raises ``InputError`` for a directory such as ``_old`` that holds data files, unless another path reads some.

        Args:
            inputs: the files of all paths.
        """
        real_paths = set(map(os.path.realpath, inputs)) if self._unread else set()
        for folder, files in sorted(self._unread.items()):
            if real_paths.isdisjoint(map(os.path.realpath, files)):
                raise InputError(
                    f"a directory whose name begins with _ holds data files: {shown(folder[:-1])}, such as "
                    f"{shown(min(files))}: to read them, name that directory as a further input; to leave them out, "
                    "begin its name with a dot, or use a pattern that does not match it, such as 'data/[!_]*'"
                )

    def _skips_uncommitted(self, path: bytes) -> bool:
        """Returns whether to skip a file because Databricks has not committed it, and records it for a note."""
        if not self._is_uncommitted(path):
            return False
        # A stream picks up a file when it appears, and would miss it if it were committed later.
        if self._paths.is_followed:
            self._uncommitted_but_read.append(path)
            return False
        self._uncommitted[path] = None
        return True

    def skips_match(self, match: bytes, pattern_parts: Sequence[bytes], *, is_folder: bool) -> bool:
        """Whether to skip a glob match because of a path component that the pattern does not explicitly request.

        Args:
            pattern_parts: the components of the user's pattern. ``_*`` explicitly requests names that begin with ``_``.
        """
        match = match.rstrip(b"/")
        folder = match.rpartition(b"/")[0]
        if self._last[:2] != (folder, pattern_parts):  # consecutive matches usually share a directory
            ancestors = itertools.accumulate(folder.split(b"/"), lambda path, name: path + b"/" + name)
            is_skipped = any(
                not _is_explicitly_requested(ancestor, pattern_parts) and self.skips(ancestor, is_folder=True)
                for ancestor in ancestors
            )
            self._last = folder, pattern_parts, is_skipped
        if self._last[2] or not _is_explicitly_requested(match, pattern_parts):
            return self._last[2] or self.skips(match, is_folder=is_folder)
        self.add_named(match)
        return False

    def report_skipped(self) -> None:
        """Prints one note that lists the skipped paths. A stream prints it only once."""
        was_reported = self._paths.is_followed and any(text.startswith(_SKIPPED) for text in self._paths.told)
        if self.skipped and not was_reported:
            self._paths.note_once(f"{_SKIPPED}: {summarize_paths(self.skipped)}: to read everything, add {INCLUDE}")
        self.report_uncommitted()

    def report_uncommitted(self) -> None:
        """Prints notes on the uncommitted files that were skipped or read. A stream prints its note only once."""
        if self._uncommitted:
            self._paths.note_once(
                f"skipped {_UNCOMMITTED}: {summarize_paths(self._uncommitted)}: to read them, name them and add "
                f"{INCLUDE}"
            )
        self.check_named()
        prefix = f"reading {_UNCOMMITTED}"
        if self._uncommitted_but_read and not any(text.startswith(prefix) for text in self._paths.told):
            remedy = "only a batch job that is given their directory, or a quoted pattern, skips them"
            self._paths.note_once(f"{prefix}: {summarize_paths(set(self._uncommitted_but_read))}: {remedy}")


def _read_markers(folder: bytes, names: Iterable[bytes]) -> CommitMarkers | None:
    """Reads the Databricks commit markers in a directory. Returns None if there are none."""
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


def _is_explicitly_requested(path: bytes, pattern_parts: Sequence[bytes]) -> bool:
    """Whether a glob explicitly requests a path's last component, literally or by its leading ``.``, ``_`` or ``~``."""
    name = path.rpartition(b"/")[2]
    if not name or name in pattern_parts:
        return True
    if name[0] not in b"._~" or is_leftover(name):
        return False
    import fnmatch

    return any(part[:1] == name[:1] and fnmatch.fnmatchcase(name, part) for part in pattern_parts)


def _is_bookkeeping_folder(name: bytes) -> bool:
    """Whether a directory holds the metadata or staged output of a program such as Git, Hive or Spark."""
    return name in _FOLDERS or (name.startswith((b".", b"_")) and re.fullmatch(_STAGING_FOLDERS, name) is not None)


def _is_bookkeeping(name: bytes) -> bool:
    """Whether a file is a checksum, marker or temporary file of a program such as Hadoop or Spark."""
    return name.endswith(b".crc") or (name.startswith((b".", b"_")) and re.fullmatch(_FILES, name) is not None)


def is_auxiliary_name(name: bytes, *, is_folder: bool = False) -> bool:
    """Whether a name denotes a hidden file, documentation, a dataset description, a lock file or a backup."""
    if name.startswith((b".", b"_", b"~$")):
        return not (is_folder and b"=" in name)
    if is_folder or re.fullmatch(_AUXILIARY_FILES, name) is None:
        return False
    extension = table_extension(name)
    return extension not in SUFFIXES or extension == b".json"  # dataset descriptions also use .json


def _may_be_data(name: bytes, *, is_folder: bool) -> bool:
    """Whether an auxiliary name (:func:`is_auxiliary_name`) denotes data if its extension fits the reader."""
    if is_folder:
        return name.startswith(b"_")
    if name.startswith((b".", b"~$")) or re.fullmatch(_BOOKKEEPING_TABLES, name):
        return False
    return table_extension(name) in SUFFIXES or re.fullmatch(_AUXILIARY_FILES, name) is None


def table_extension(path: bytes) -> bytes:
    """Returns a file's extension in lower case, ignoring that of a compression: ``.csv`` for ``a.CSV.gz``."""
    plain = os.path.splitext(path)[0] if has_compressed_suffix(path) else path
    return os.path.splitext(plain)[1].lower()


def summarize_paths(paths: Iterable[bytes]) -> str:
    """Formats the first few paths for a message, followed by the count of the rest."""
    sorted_paths = sorted(paths)
    more = f" and {len(sorted_paths) - EXAMPLES:,} more" if len(sorted_paths) > EXAMPLES else ""
    return ", ".join([shown(path) for path in sorted_paths[:EXAMPLES]]) + more


def check_unversioned(files: Iterable[bytes]) -> None:
    """Raises ``InputError`` for files in a Delta Lake, Iceberg or Hudi table, also behind a link to a directory.

    Costs four system calls for each directory that contains the files, directly or indirectly.
    """
    seen = {b"/"}
    pending = [os.path.abspath(parent) for parent in dict.fromkeys([os.path.dirname(file) for file in files])]
    for folder in pending:
        while folder not in seen and os.path.basename(folder) not in _LOGS:  # a log itself may be read
            seen.add(folder)
            logs = [os.path.join(folder, name) for name in TABLE_LOGS]
            if kind := next(filter(None, map(format_by_log, filter(os.path.isdir, logs))), ""):
                raise versioned_table_error(kind, folder)
            if os.path.islink(folder):
                pending.append(os.path.realpath(folder))  # the loop visits it too
            folder = os.path.dirname(folder)


def format_by_log(folder: bytes, names_in: Callable[[bytes], Iterable[bytes]] = os.listdir) -> str:
    """Returns ``Delta Lake``, ``Hudi`` or ``Iceberg`` if a directory is such a table's log, otherwise empty."""
    name = os.path.basename(folder)
    if name != _ICEBERG:
        return _LOGS.get(name, "")
    return "Iceberg" if any(b".metadata.json" in file for file in _names(folder, names_in)) else ""


def _names(folder: bytes, names_in: Callable[[bytes], Iterable[bytes]]) -> Iterable[bytes]:
    """Lists a directory with ``names_in``, treating an unreadable directory as empty."""
    try:
        return names_in(folder)
    except OSError:
        return ()


def versioned_table_error(kind: str, folder: bytes) -> InputError:
    """Returns the error for an attempt to read a Delta Lake, Iceberg or Hudi table as plain files.

    Naming only the current files is no remedy: rows may be deleted inside them, and only the log has the partitions.
    """
    problem = f"the input is a {kind} table, whose files also hold deleted and replaced rows: {shown(folder)}"
    remedy = f"{_RECIPES.get(kind, '')}export its current rows with a program that reads its log, {_EXPORTS[kind]}"
    return InputError(f"{problem}: to read data files as they are, name them and add {INCLUDE}; otherwise {remedy}")
