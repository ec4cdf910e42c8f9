"""Input paths together with what the user said about them, so that every listing of them finds the same files.

A plan carries its paths from the reader to the running job, a resumed job and a stream. They are a tuple wherever they
go; :func:`mrcore.formats.discovery.inputs.find_inputs` and followed folders read the attributes. A plain tuple or list
stands for all files, unchecked.
"""

from __future__ import annotations

from typing import Any, Literal

from mrcore.base.notes import note
from mrcore.base.urls import is_url, refuse_url
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable
    from typing import Self

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.discovery.object_listing import ObjectListing

Reader = Literal["text", "table", "copy"]
"""What is done with the files. A copy skips what text skips, and takes any content."""

FRAME_NAME = b"frame.arrow"  # of the temporary copy of a data frame
HELD = b"/mrcore-held-"
"""In the path of a file of :mod:`mrcore.formats.discovery.held_files`, what follows this is the same in each run."""
PIPE_COPY = b"mrcore-pipe"
"""The name of a file with the text of a pipe, which corpus steps read more than once."""
INTERMEDIATE = b"intermediate file "
"""Begins the made-up path of a file that a stage leaves for others; see :mod:`mrcore.plan.physical.subplans`."""
INFER_ALL = "or infer the columns from all rows with --infer-all (infer_schema_length=None)"
"""Ends an error that a larger sample may mend."""


class KnownFiles(dict[bytes, "Input"]):
    """By path, the files whose first bytes were looked at. Other processes get none of it."""

    def __reduce__(self) -> tuple[type[KnownFiles], tuple[()]]:
        return KnownFiles, ()


class Paths(tuple[str | bytes, ...]):
    """Paths of files, folders and patterns. Files that are not data are skipped
    (:mod:`mrcore.formats.discovery.skipping`).

    Attributes:
        hive_partitioning: see :func:`mrcore.read_csv`.
        is_followed: a stream reads them.
        is_from_shell: several of them may be what a shell has made of a pattern.
        skips_hidden: names that begin with ``.`` or ``_`` are no data, as in Hadoop, although the files are no table.
        is_quiet: no notes are printed, because a later listing prints them.
        told: the notes about them so far.
        logs: by URL, the first names in each folder of a store that might be the log of a table.
        known: the files of a table. Its reader looks at them for the columns, and each job lists them again.
        listing: a list for the listing of their URLs, if all later looks are to use the first one.
        partition_filter: returns the folders of objects that the plan's filters may need; the others are left out
            (:mod:`mrcore.plan.partition_filter`). The digest of a plan covers it.
        schemas: the :func:`mrcore.formats.schemas.schema_check.digest_of_names` of each set of columns in a sample of
            their objects, if tasks have to check the others.
        infers_all: the columns of CSV and JSON are inferred from all rows, not from the first MiB of each file.
        is_widened: ``infers_all`` was set for the second run of a job; see :mod:`mrcore.plan.widening`.
        former_numbers: of such a second run, the columns that had numbers in the sample, and are plain text now.
        is_sampled: their columns were inferred, and from only a part of the rows.
        unites_columns: the table has the columns of all files, which may differ.
        copies: of the pipes among them, which have to live as long as these paths.
        decoding: how text is made UTF-8 before it is cut into keys; see
            :func:`mrcore.formats.text.encodings.decoding_of`.
        origin: the call that has copied a frame into the file, which plans show instead of the path.
        reader_call: the call that plans show for files of which a corpus step makes JSON lines.
    """

    reader: Reader = "text"
    all_files = False
    hive_partitioning: bool | None = None
    is_followed = False
    is_from_shell = False
    skips_hidden = False
    is_quiet = False
    known: KnownFiles | None = None  # pickles of earlier releases have none
    listing: list[ObjectListing] | None = None
    partition_filter: Callable[[Iterable[bytes]], Container[bytes]] | None = None
    schemas: tuple[int, ...] = ()
    infers_all = False
    is_widened = False
    former_numbers: Container[str] = ()
    is_sampled = False
    unites_columns = False
    copies: tuple[Paths, ...] = ()
    decoding = ""
    origin = ""
    reader_call = ""

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return super().__new__(cls, [_accepted(path) if is_url(path) else path for path in paths])

    def __init__(self, paths: Iterable[str | bytes] = ()) -> None:
        self.told: list[str] = []
        self.logs: dict[str, list[bytes]] = {}
        self.known = KnownFiles()

    def tell(self, text: str) -> None:
        """Prints a note about these paths once, however often they are listed."""
        if text not in self.told and not self.is_quiet:
            self.told.append(text)
            note(text)


def _accepted(url: str | bytes) -> str:
    from mrcore.storage.stores.settings import accepted_url

    return accepted_url(url, "input")


class AllFiles(Paths):
    """Paths of which nothing is skipped but mrcore's own bookkeeping. The digest of a plan covers the class."""

    all_files = True


class Operands(AllFiles):
    """Names of files as ``mrcore sort`` takes them, like other Unix tools.

    They are not patterns or directories, and a file is read as often as it is named. Its bytes are decompressed, but
    neither recoded nor refused, and a last line without a newline is a line even while the file is being written.
    """

    reader = "copy"

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return super().__new__(cls, _data_among(paths))


class MessagePaths(Paths):
    """The URLs that name the inputs of a source of messages, such as ``kafka://clicks``. No store has them.

    Attributes:
        messages: its :class:`mrcore.connectors.messages.message_input.MessageInput`. The digest of a plan covers it.
    """

    messages: Any

    def __new__(cls, paths: Iterable[str | bytes] = ()) -> Self:
        return tuple.__new__(cls, paths)


def messages_of(paths: Iterable[str | bytes]) -> Any:
    """Returns ``messages`` of :class:`MessagePaths`; None for the paths of files."""
    return paths.messages if isinstance(paths, MessagePaths) else None


def _data_among(paths: Iterable[str | bytes]) -> list[str | bytes]:
    """Returns paths without the reports that are named beside the data files of an output."""
    given = list(paths)
    if len(given) < 2:  # most jobs, which need not load the module
        return given
    from mrcore.formats.discovery.report_files import without_reports

    return without_reports(Paths(given))


def text_paths(paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Returns the paths of a reader of text."""
    return AllFiles(paths) if all_files else Paths(_data_among(paths))


def table_paths(
    paths: Iterable[str | bytes],
    *,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    follow: bool = False,
) -> Paths:
    """Returns the paths of a reader of tables; the arguments are those of :func:`mrcore.read_csv`.

    Raises:
        UsageError: ``hive_partitioning`` is neither a bool nor None.
    """
    if hive_partitioning is not None and not isinstance(hive_partitioning, bool):
        raise UsageError(f"hive_partitioning must be True, False or None, got {hive_partitioning!r}")
    made = text_paths(paths, all_files=all_files)
    made.reader = "table"
    made.hive_partitioning = hive_partitioning
    made.is_followed = follow
    return _local(made) if follow else made


def like(model: Iterable[str | bytes], paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Returns other paths with the options of ``model``, and with ``all_files`` if that is set here or there."""
    given = options_of(model)
    made = text_paths(paths, all_files=all_files or given.all_files)
    vars(made).update(vars(given))
    return made


def inferring_all(model: Paths) -> Paths:
    """Returns the same paths for a second look, at all of their rows."""
    paths = type(model)(model)
    vars(paths).update(vars(model), infers_all=True, is_widened=True, is_sampled=False, schemas=())
    return paths


def followed_paths(model: Iterable[str | bytes], paths: Iterable[str | bytes]) -> Paths:
    """Does what :func:`like` does, for a stream. That skips what is unfinished even if the model is a plain tuple."""
    made = like(model, paths) if isinstance(model, Paths) else copied_paths(paths)
    made.is_followed = True
    return _local(made)


def _local(paths: Paths) -> Paths:
    for path in paths:
        refuse_url(path, "the input of a stream")
    return paths


def copied_paths(paths: Iterable[str | bytes], *, all_files: bool = False) -> Paths:
    """Returns the paths of files that are taken whatever their content is."""
    made = text_paths(paths, all_files=all_files)
    made.reader = "copy"
    return made


def options_of(paths: Iterable[str | bytes]) -> Paths:
    """Returns what has the options of any paths."""
    return paths if isinstance(paths, Paths) else copied_paths((), all_files=True)
