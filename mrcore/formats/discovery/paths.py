"""Input paths bundled with the user's options, so that every listing of them finds the same files.

A plan carries its paths from the reader to the running job, a resumed job and a stream. Most code treats them as a
tuple; :func:`mrcore.formats.discovery.inputs.find_inputs` and followed directories read the attributes. A plain tuple
or list means all files, without checks.
"""

from __future__ import annotations

from typing import Any, Literal

from mrcore.base.notes import note
from mrcore.base.urls import is_url, refuse_url
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable
    from typing import Self

    from mrcore.formats.discovery.inputs import Found, Input
    from mrcore.formats.discovery.object_listing import ObjectListing
    from mrcore.storage.intermediate.owned_folder import OwnedFolder

Reader = Literal["text", "table", "copy"]
"""How the files are used. ``copy`` skips the same files as ``text``, but accepts any content."""

FRAME_NAME = b"frame.arrow"  # the name of the temporary copy of a data frame
HELD = b"/mrcore-held-"
"""Marks the path of a temporary input (:mod:`mrcore.formats.discovery.held_files`). The rest is equal in every run."""
PIPE_COPY = b"mrcore-pipe"
"""The name of the temporary copy of a pipe, for corpus steps that read their input more than once."""
INTERMEDIATE = b"intermediate file "
"""The prefix of the placeholder path of a stage's intermediate output; see :mod:`mrcore.plan.physical.subplans`."""
INFER_ALL = "or infer the columns from all rows with --infer-all (infer_schema_length=None)"
"""The remedy appended to an error that a larger sample may fix."""
FLAG_LIKE_NAMES: set[str] = set()
"""The names of the user's files and folders that contain a word such as ``--fill``, as messages show them."""


def remember_flag_like_names(path: bytes) -> None:
    """Keeps :mod:`mrcore.plan.reader_flags` from translating words of a path in a message."""
    if b"--" in path:
        for name in shown(path).split("/"):
            if " --" in name:
                FLAG_LIKE_NAMES.add(name)
            elif name.startswith("--"):  # only its position in a message distinguishes it from the flag
                FLAG_LIKE_NAMES.add(f": {name}")


class KnownFiles(dict[bytes, "Input"]):
    """A cache, by path, of the inputs whose first bytes were inspected. It is pickled as empty."""

    def __reduce__(self) -> tuple[type[KnownFiles], tuple[()]]:
        return KnownFiles, ()


class LastListing(list["Found"]):
    """Holds at most one listing. It is pickled as empty."""

    def __reduce__(self) -> tuple[type[LastListing], tuple[()]]:
        return LastListing, ()


class Paths(tuple[str | bytes, ...]):
    """A tuple of file, directory and pattern paths, with the options for listing them.

    Files that are not data are skipped (:mod:`mrcore.formats.discovery.skipping`).

    Attributes:
        format: the name of the table format that the files are read as, or empty while it is being detected.
        hive_partitioning: see :func:`mrcore.read_csv`.
        follows_links: symlinks to directories are followed.
        is_followed: a stream reads the files.
        is_from_shell: the paths may come from a shell's expansion of a pattern.
        skips_hidden: skip names that begin with ``.`` or ``_``, as Hadoop does, even if the input is not a table.
        is_quiet: no notes are printed, because a later listing prints them.
        told: the notes printed so far.
        logs: by URL, the first names in each store directory that might be the log of a versioned table.
        known: the table files that the reader inspected for their columns, cached because each job lists them again.
        found: holds a listing that a command has just made, which planning takes instead of listing the files again.
        refuses_json: a pipe with JSON lines is an error, because the user has not stated that it is text.
        listing: a list that receives the first object listing, if all later listings must reuse it.
        partition_filter: returns the object directories that the plan's filters may need; the others are pruned
            (:mod:`mrcore.plan.partition_filter`). It is part of the plan's fingerprint.
        schemas: the :func:`mrcore.formats.schemas.schema_check.digest_of_names` of each set of columns in the sampled
            objects, if tasks must check the other objects.
        infers_all: the columns of CSV and JSON are inferred from all rows, not from a sample.
        is_widened: ``infers_all`` was set for the second run of a job; see :mod:`mrcore.plan.widening`.
        former_numbers: in such a second run, the columns that were numeric in the sample and are now plain text.
        is_sampled: the columns were inferred from only some of the rows.
        unites_columns: the table has the columns of all files, which may differ.
        only_column: the name of the only column that the job reads, as text. Inference may omit the others.
        copies: the temporary copies of pipes, which must live as long as these paths.
        folder: the directory of a temporary copy of in-memory input, which must live as long as these paths.
        is_frame: this process has written that copy as uncompressed Arrow, in small record batches.
        decoding: how text is transcoded to UTF-8 before it is split into keys; see
            :func:`mrcore.formats.text.encodings.decoding_of`.
        decoding_remedy: how the user can have invalid bytes replaced, if not with an argument of ``read_text()``.
        origin: the call that copied a data frame to the file. Plans show it instead of the path.
        reader_call: the call that plans show for files that a corpus step converts to JSON lines.
    """

    reader: Reader = "text"
    all_files = False
    format = ""
    hive_partitioning: bool | None = None
    follows_links = True
    is_followed = False
    is_from_shell = False
    skips_hidden = False
    is_quiet = False
    known: KnownFiles | None = None  # pickles of earlier releases have none
    found: LastListing | None = None
    refuses_json = False
    listing: list[ObjectListing] | None = None
    partition_filter: Callable[[Iterable[bytes]], Container[bytes]] | None = None
    schemas: tuple[int, ...] = ()
    infers_all = False
    is_widened = False
    former_numbers: Container[str] = ()
    is_sampled = False
    unites_columns = False
    only_column = ""
    copies: tuple[Paths, ...] = ()
    folder: OwnedFolder | None = None
    is_frame = False
    decoding = ""
    decoding_remedy = ""
    origin = ""
    reader_call = ""

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return super().__new__(cls, [_accepted(path) if is_url(path) else path for path in paths])

    def __init__(self, paths: Iterable[str | bytes] = ()) -> None:
        self.told: list[str] = []
        self.logs: dict[str, list[bytes]] = {}
        self.known = KnownFiles()

    def note_once(self, text: str) -> None:
        """Prints a note about these paths once, however often they are listed."""
        if text not in self.told and not self.is_quiet:
            self.told.append(text)
            note(text)


def _accepted(url: str | bytes) -> str:
    """Validates an input URL, and returns its name for use in plans and messages, without any HTTP query."""
    from mrcore.storage.stores.settings import accepted_url

    return accepted_url(url, "input")


class AllFiles(Paths):
    """Paths for which only mrcore's own metadata files are skipped. The class is part of a plan's fingerprint."""

    all_files = True


class Operands(AllFiles):
    """Names of files as ``mrcore sort`` takes them, like other Unix tools.

    They are not patterns or directories, and a file is read as often as it is named. Its bytes are decompressed, but
    neither transcoded nor rejected. A last line without a newline is read even while the file is being written.
    """

    reader = "copy"

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return super().__new__(cls, _data_among(paths))


class MessagePaths(Paths):
    """The URLs of a message source, such as ``kafka://clicks``. They do not refer to an object store.

    Attributes:
        messages: the source's :class:`mrcore.connectors.messages.message_input.MessageInput`. It is part of the plan's
            fingerprint.
    """

    messages: Any

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return tuple.__new__(cls, paths)


def messages_of(paths: Iterable[str | bytes]) -> Any:
    """Returns the message source behind :class:`MessagePaths`, or None for file paths."""
    return paths.messages if isinstance(paths, MessagePaths) else None


def _data_among(paths: Iterable[str | bytes]) -> list[str | bytes]:
    """Returns the paths without job reports that are listed together with data files."""
    path_list = list(paths)
    if len(path_list) < 2 or type(paths) is Paths:  # a single path avoids the import, and Paths are checked already
        return path_list
    from mrcore.formats.discovery.report_files import without_reports
    from mrcore.formats.discovery.report_folders import without_report_folders

    return without_reports(without_report_folders(Paths(path_list)))


def text_paths(paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Wraps paths with the listing options of a text reader."""
    return AllFiles(paths) if all_files else Paths(_data_among(paths))


def table_paths(
    paths: Iterable[str | bytes],
    *,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    follow: bool = False,
) -> Paths:
    """Wraps paths with the listing options of a table reader. The arguments are as in :func:`mrcore.read_csv`.

    Raises:
        UsageError: ``hive_partitioning`` is neither a bool nor None.
    """
    if hive_partitioning is not None and not isinstance(hive_partitioning, bool):
        raise UsageError(f"hive_partitioning must be True, False or None, got {hive_partitioning!r}")
    result = text_paths(paths, all_files=all_files)
    result.reader = "table"
    result.hive_partitioning = hive_partitioning
    result.is_followed = follow
    return _require_local(result) if follow else result


def with_options_of(model: Iterable[str | bytes], paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Returns ``paths`` with the listing options of ``model``. ``all_files`` applies if set here or in ``model``."""
    options = options_of(model)
    result = text_paths(paths, all_files=all_files or options.all_files)
    vars(result).update(vars(options))
    return result


def inferring_all(model: Paths) -> Paths:
    """Returns a copy of the paths for a second run that infers the schema from all rows."""
    paths = type(model)(model)
    vars(paths).update(vars(model), infers_all=True, is_widened=True, is_sampled=False, schemas=())
    return paths


def with_decoding(model: Iterable[str | bytes], decoding: str, remedy: str) -> Paths:
    """Returns a copy of the paths with another ``decoding`` and ``decoding_remedy``; other plans may share them."""
    options = options_of(model)
    paths = type(options)(model)
    vars(paths).update(vars(options), decoding=decoding, decoding_remedy=remedy)
    return paths


def followed_paths(model: Iterable[str | bytes], paths: Iterable[str | bytes]) -> Paths:
    """Returns ``paths`` for a stream to follow, with the listing options of ``model``.

    A stream skips unfinished files even if ``model`` is a plain tuple.
    """
    result = with_options_of(model, paths) if isinstance(model, Paths) else copied_paths(paths)
    result.is_followed = True
    return _require_local(result)


def _require_local(paths: Paths) -> Paths:
    """Returns the paths unchanged, or raises an error if one is a URL, which a stream cannot follow."""
    for path in paths:
        refuse_url(path, "the input of a stream")
    return paths


def copied_paths(paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Wraps paths with the listing options for copying, which accept files with any content."""
    result = text_paths(paths, all_files=all_files)
    result.reader = "copy"
    return result


def options_of(paths: Iterable[str | bytes]) -> Paths:
    """Returns the object that holds the listing options of ``paths``. A plain sequence means all files, unchecked."""
    return paths if isinstance(paths, Paths) else copied_paths((), all_files=True)
