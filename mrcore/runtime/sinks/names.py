"""Infers from an output's name whether it is a file or a directory, and its sink, compression and format.

Explicit options override the name, and nothing is inferred from the name of a directory. The rules are in
``docs/guides/writing.md``.
"""

from __future__ import annotations

import os
import stat

from mrcore.base.notes import note
from mrcore.base.shell import quote_path
from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import checked_url, is_url, refuse_url
from mrcore.errors import OutputExistsError, UsageError, did_you_mean, shown
from mrcore.formats.discovery.paths import remember_flag_like_names
from mrcore.formats.registry import COLUMNAR, FORMATS, SUFFIXES
from mrcore.formats.text.text_options import DefaultEscaping, TextOptions
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.sinks.spelling import Spelling

COMPRESSIONS = ("auto", "none", "gzip", "zstd", "bzip2", "xz", "lz4")

_FORMATS = {**SUFFIXES, b".tsv": "tabs", b".tab": "tabs"}
_COMPRESSED = {
    b".gz": "gzip", b".gzip": "gzip", b".bgz": "gzip", b".zst": "zstd", b".zstd": "zstd", b".bz2": "bzip2",
    b".xz": "xz", b".lz4": "lz4",
}  # fmt: skip
_UNWRITABLE = (
    b".7z", b".br", b".deflate", b".lz", b".lzma", b".lzo", b".rar", b".snappy", b".sz", b".tar", b".tbz2", b".tgz",
    b".txz", b".tzst", b".z", b".zip",
)  # fmt: skip
_SPREADSHEETS = (b".ods", b".xls", b".xlsb", b".xlsm", b".xlsx")
_OTHER_BINARY = (
    b".avro", b".docx", b".dta", b".duckdb", b".h5", b".hdf5", b".msgpack", b".npz", b".orc", b".pdf",
    b".pickle", b".pkl", b".rds", b".sas7bdat", b".sav", b".sqlite", b".sqlite3", b".tfrecord",
)  # fmt: skip
_BINARY_FORMATS = (*_SPREADSHEETS, *_OTHER_BINARY)
"""The formats that mrcore never writes."""
_FORMATS_WITHOUT_TABLES = (b".db", b".htm", b".html", b".md", b".npy", b".xml", b".yaml", b".yml")
"""The formats that mrcore cannot make of rows or pairs, although lines of text or token IDs may be in them."""
_FILE_ENDINGS = (
    *_FORMATS,
    *_COMPRESSED,
    *_UNWRITABLE,
    *_BINARY_FORMATS,
    *_FORMATS_WITHOUT_TABLES,
    b".log",
    b".text",
    b".txt",
)
"""The extensions that make an output a single file, unless it is an existing directory or ends in a slash."""
_EXTENSIONS = {"tabs": "tsv", "text": "txt"}  # format -> its usual extension, where they differ


class Target(NamedTuple):
    """The destination of a result, resolved from its name and the options.

    Attributes:
        path: the output path; empty for standard output.
        single: whether it is a single file rather than a directory.
        resume: whether to resume an interrupted job there.
        compression: the compression of the file or the parts; empty for none.
        extension: the extension of a single file in lower case, without that of a compression; empty for a directory.
    """

    path: bytes
    single: bool
    resume: bool
    compression: str
    extension: bytes
    spelling: Spelling

    @property
    def format(self) -> str:
        """The format that the file name states, as in :class:`mrcore.plan.nodes.Write`, or empty."""
        return _FORMATS.get(self.extension, "")

    def check_name(self, form: str, alternative: str = "") -> None:
        """Raises ``UsageError`` if the file name states another format than the one that will be written.

        Callers omit this check if the user has chosen the format with an option.

        Args:
            form: the format to write, as in :class:`mrcore.plan.nodes.Write`. Lines of text fit any format of text.
                Empty for copied records, which only have to be in a format that mrcore writes.
            alternative: another remedy than renaming, for a name that states a format that mrcore writes.
        """
        remedy = f"name it *.{_EXTENSIONS.get(form, form)}" if form else "give it the extension of the input"
        if self.extension in _BINARY_FORMATS or (
            self.extension in _FORMATS_WITHOUT_TABLES and form not in ("", "text")
        ):
            if self.extension in _SPREADSHEETS and form in ("csv", "tabs", "tsv"):
                remedy += ", which spreadsheets open"
            remedy += _directory_advice(self.spelling)
            raise UsageError(
                f"cannot write the result as a {self.extension.decode()} file: {shown(self.path)}: {remedy}"
            )
        if form == "text":
            fits = self.format not in COLUMNAR
        else:
            fits = not form or self.format in ("", "tabs" if form == "tsv" else form)
        if not fits:
            problem = f"cannot write {_title_of(form)} to a file that is named as {_title_of(self.format)}"
            if alternative:
                remedy = f"{alternative}, or {remedy}"
            raise UsageError(f"{problem}: {shown(self.path)}: {remedy}")

    def text_options(self, form: str, *, escape_formulas: bool | None = None) -> TextOptions | None:
        """Returns the compression and formula escaping for output in format ``form``, or None if neither applies.

        Args:
            escape_formulas: True for the strict rule, and False for no escaping. With None, the default rule applies
                to a single file of CSV or TSV. Pairs are such a table only if the file's name says so.

        Raises:
            UsageError: the format does not support compression or formula escaping.
        """
        if escape_formulas and form not in ("csv", "tabs", "tsv"):
            raise UsageError(
                f"cannot use {self.spelling.formulas} with {form}: it applies only to CSV and TSV: remove it"
            )
        if self.compression and form in COLUMNAR:
            remedy = f"name it *.{form}, or write it uncompressed with {self.spelling.compression.format('none')}"
            combination = f"{COLUMNAR[form].title} files compressed as a whole with {self.compression}"
            raise UsageError(f"{combination} cannot be opened by readers of that format: {remedy}")
        is_table = (self.format if form == "tsv" else form) in ("csv", "tabs")
        if escape_formulas is None and is_table and self.single and self.path:
            return DefaultEscaping(form, self.compression)
        if not escape_formulas and not self.compression:
            return None
        return TextOptions(form if escape_formulas else "", self.compression)


def _directory_advice(spelling: Spelling | None) -> str:
    """Returns the remedy for a directory whose name only looks like a file's, such as ``sales.db``, or nothing."""
    return "; for a directory, end the name with /" if spelling is not None and spelling.single else ""


def _title_of(form: str) -> str:
    """Returns the name of a format in messages."""
    if form in FORMATS:
        return FORMATS[form].title
    return {"tabs": "TSV", "tsv": "key TAB value lines", "text": "lines of text"}[form]


def target_of(
    path: bytes,
    spelling: Spelling,
    *,
    single: bool = False,
    resume: bool = False,
    compression: str = "auto",
    is_partitioned: bool = False,
    is_stream: bool = False,
) -> Target:
    """Resolves an output path and its options into a :class:`Target`, without creating anything.

    Args:
        path: the output path; empty for standard output.
        is_partitioned: whether the rows are divided among subdirectories (Hive partitioning).
        is_stream: whether this is the output of a stream, which is a directory regardless of its name.

    Raises:
        UsageError: the options contradict the name, or the compression is not supported for writing.
        OutputExistsError: the path of a partitioned output exists and is not a directory.
    """
    if b"\0" in path:
        raise UsageError(f"invalid output: {shown(path)}: a file name cannot contain NUL")
    remember_flag_like_names(path)
    if compression not in COMPRESSIONS:
        suggestion = did_you_mean(str(compression), COMPRESSIONS, f"choose from {', '.join(COMPRESSIONS)}")
        raise UsageError(f"unknown compression {compression!r}{suggestion}")
    if is_stream:
        refuse_url(path, "the output of a stream")
    infers_from_name = not single and not is_stream and dataset_of(path) is None
    if infers_from_name and is_partitioned and os.path.exists(path) and not os.path.isdir(path):
        raise OutputExistsError(f"output is not a directory: {shown(path)}: Hive partitioning needs a directory")
    if infers_from_name and names_a_file(path):
        if is_partitioned:
            raise UsageError(
                f"cannot partition a single file: {shown(path)}: for a directory, name it {quote_path(path)}/"
            )
        if resume:
            note(f"{shown(path)} is one file, which cannot be resumed: for a directory, name it {quote_path(path)}/")
        single = True
        resume = False
    if compression == "auto":
        compression = compression_of(path, spelling) if single else ""
    elif compression == "none":
        compression = ""
    if compression:
        from mrcore.formats.codecs.compression import Compressor

        Compressor(compression)  # fail before the job starts if the library is missing
    stem, extension = os.path.splitext(os.path.basename(path).lower() if single else b"")
    if extension in _COMPRESSED or extension in _UNWRITABLE:
        extension = os.path.splitext(stem)[1]
    return Target(path, single, resume, compression, extension, spelling)


def parts_sink(path: bytes, *, overwrite: bool, resume: bool, spelling: Spelling = COMMAND) -> ResumableSink:
    """Returns the sink for part files in a directory, or under a URL."""
    if is_url(path):
        from mrcore.runtime.sinks.store import StoreSink

        return StoreSink(checked_url(path, "output"), overwrite=overwrite, resume=resume, spelling=spelling)
    from mrcore.runtime.sinks.directory import DirectorySink

    return DirectorySink(path, overwrite=overwrite, resume=resume, spelling=spelling)


def single_sink(
    path: bytes, *, overwrite: bool, stdout: int = 1, inherited: bool = False, spelling: Spelling = COMMAND
) -> FileSink | DescriptorSink:
    """Returns the sink for a single output: an object if ``path`` is a URL, else a file, device or descriptor."""
    if is_url(path):
        from mrcore.runtime.sinks.store_file import ObjectSink

        return ObjectSink(checked_url(path, "output"), overwrite=overwrite, spelling=spelling)
    from mrcore.runtime.sinks.single import local_sink

    return local_sink(path, overwrite=overwrite, stdout=stdout, inherited=inherited, spelling=spelling)


def names_a_file(path: bytes) -> bool:
    """Whether a path implies a single file: it has a known extension and is not an existing directory."""
    if not path.lower().endswith(_FILE_ENDINGS):
        return False
    try:
        return not stat.S_ISDIR(os.stat(path).st_mode)
    except OSError, ValueError:
        return True


def compression_of(path: bytes, spelling: Spelling | None = None) -> str:
    """Returns the compression that a file's extension implies; empty for none.

    Args:
        spelling: how errors name the option that overrides the extension; None if there is no such option.

    Raises:
        UsageError: mrcore cannot write that compression or archive format.
    """
    stem, extension = os.path.splitext(os.path.basename(path).lower())
    if extension in _COMPRESSED and stem.endswith(b".tar"):
        extension = b".tar"
    if extension in _UNWRITABLE:
        alternative = (
            "" if spelling is None else f", or write it uncompressed with {spelling.compression.format('none')}"
        )
        remedy = f"end the name in .gz, .zst, .bz2, .xz or .lz4{alternative}{_directory_advice(spelling)}"
        raise UsageError(f"cannot write {extension.decode()} files: {shown(path)}: {remedy}")
    return _COMPRESSED.get(extension, "")
