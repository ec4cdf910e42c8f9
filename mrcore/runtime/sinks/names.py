"""What the name of an output says: one file or a directory, its sink, its compression, and the format of its rows.

Options win over the name, and the name of a directory says nothing. ``docs/guides/writing.md`` has the rules.
"""

from __future__ import annotations

import os
import stat

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import checked_url, is_url, refuse_url
from mrcore.errors import OutputExistsError, UsageError, did_you_mean, shown
from mrcore.formats.registry import COLUMNAR, SUFFIXES
from mrcore.formats.text.text_options import TextOptions
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.sinks.spelling import Spelling

FILE_ENDINGS = tuple(
    b"." + ending
    for ending in (
        b"bz2",
        b"csv",
        b"gz",
        b"html",
        b"json",
        b"jsonl",
        b"log",
        b"md",
        b"ndjson",
        b"parquet",
        b"tab",
        b"text",
        b"tsv",
        b"txt",
        b"xml",
        b"xz",
        b"zip",
        b"zst",
    )
)
"""Such a name means one file, unless it is that of a directory or ends in a slash. The list cannot grow, because
programs rely on other names being directories."""

_FORMATS = {**SUFFIXES, b".tsv": "tabs", b".tab": "tabs"}
COMPRESSIONS = ("auto", "none", "gzip", "zstd", "bzip2", "xz", "lz4")

_COMPRESSED = {
    b".gz": "gzip", b".gzip": "gzip", b".bgz": "gzip", b".zst": "zstd", b".zstd": "zstd", b".bz2": "bzip2",
    b".xz": "xz", b".lz4": "lz4",
}  # fmt: skip
_UNWRITABLE = (
    b".7z", b".br", b".deflate", b".lz", b".lzma", b".lzo", b".rar", b".snappy", b".sz", b".tar", b".tbz2", b".tgz",
    b".txz", b".tzst", b".z", b".zip",
)  # fmt: skip
_FOREIGN = {
    **dict.fromkeys((b".xlsx", b".xls", b".ods"), "name it *.csv, which spreadsheets open"),
    **dict.fromkeys((b".avro", b".db", b".duckdb", b".h5", b".orc", b".pkl", b".sqlite"), "name it *.parquet or *.csv"),
}
_WRITERS = ("csv", "tsv", "jsonl", "parquet", "ipc")
_METHODS = {"tabs": "tsv", "arrow": "ipc"}  # of write_*(), where the format has another name


class Target(NamedTuple):
    """Where a result goes, as its name and the options say together.

    Attributes:
        path: empty for standard output.
        single: it is one file, and no directory.
        resume: an interrupted job is to be continued there.
        compression: of the file, or of the parts; empty: none.
        format: that the name of the file asks for, as :class:`mrcore.plan.nodes.Write` has it; empty: it does not say.
    """

    path: bytes
    single: bool
    resume: bool
    compression: str
    format: str
    spelling: Spelling

    def text_options(self, form: str, *, escape_formulas: bool = False) -> TextOptions | None:
        """Returns what happens to the lines of a format. Tells a program if the file's name asks for another one.

        Raises:
            UsageError: the format cannot be compressed, or has no cells to escape.
        """
        if escape_formulas and form not in ("csv", "tabs", "tsv"):
            raise UsageError(f"{self.spelling.formulas} with {form}: it applies only to CSV and TSV: remove it")
        if self.compression and form in COLUMNAR:
            remedy = f"name it *.{form}, or write it uncompressed with {self.spelling.compression.format('none')}"
            what = f"{COLUMNAR[form].title} inside {self.compression}"
            raise UsageError(f"{what} cannot be opened by its readers: {remedy}")
        if self.format not in ("", form) and form not in ("tsv", "text") and self.spelling.output != COMMAND.output:
            written, named = (_METHODS.get(one, one) for one in (form, self.format))
            remedy = f"call write_{named}() for that format" if named in _WRITERS else "rename it"
            note(f"{shown(self.path)} is written as {written.upper()}, despite its name: {remedy}")
        if not escape_formulas and not self.compression:
            return None
        return TextOptions(form if escape_formulas else "", self.compression)

    def check_pairs(self, remedy: str, *, may_refuse: bool = True) -> None:
        """Says so if the name asks for a format of rows, and the file gets lines ``key TAB value``.

        Raises:
            UsageError: it asks for a columnar format.
        """
        if self.format in COLUMNAR and may_refuse:
            what = f"{COLUMNAR[self.format].title} needs columns, but the result has pairs"
            raise UsageError(f"{what}: {shown(self.path)}: {remedy}")
        if self.format not in ("", "tabs"):
            note(f"{shown(self.path)} is written as key TAB value lines, despite its name: {remedy}")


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
    """Returns what a path and the options mean. It makes nothing.

    Args:
        path: empty for standard output.
        is_partitioned: the rows are divided among folders.
        is_stream: the rows never end; they go into a directory, whatever its name is.

    Raises:
        UsageError: the options contradict the name, or the compression cannot be written.
        OutputExistsError: a file is where the folders are to be.
    """
    if compression not in COMPRESSIONS:
        known = did_you_mean(str(compression), COMPRESSIONS, f"choose from {', '.join(COMPRESSIONS)}")
        raise UsageError(f"unknown compression {compression!r}{known}")
    if is_stream:
        refuse_url(path, "the output of a stream")
    is_named = not single and not is_stream and dataset_of(path) is None
    if is_named and is_partitioned and os.path.exists(path) and not os.path.isdir(path):
        raise OutputExistsError(f"output is not a directory: {shown(path)}: Hive partitioning needs one")
    if is_named and names_a_file(path):
        if is_partitioned:
            raise UsageError(f"cannot partition a single file: {shown(path)}: for a directory, name it {shown(path)}/")
        if resume:
            note(f"{shown(path)} is one file, which cannot be resumed: for a directory, name it {shown(path)}/")
        single = True
        resume = False
    name = os.path.basename(path).lower()
    stem, ending = os.path.splitext(name)
    if not single and is_named and ending in (*_FORMATS, *_COMPRESSED, *_UNWRITABLE) and not os.path.lexists(path):
        note(f"{shown(path)} is a directory of part files: add {spelling.single} for one file")
    if ending in _FOREIGN and ending not in SUFFIXES and not os.path.isdir(path):
        kind = "file" if single else "directory of part files"
        what = f"{shown(path)} is a {kind} in another format, because mrcore writes no {ending.decode()} files"
        note(f"{what}: {_FOREIGN[ending]}")
    if compression == "auto":
        compression = compression_of(path, spelling) if single else ""
    elif compression == "none":
        compression = ""
    if compression:
        from mrcore.formats.codecs.compression import Compressor

        Compressor(compression)  # a missing library is found before the job
    if ending in _COMPRESSED or ending in _UNWRITABLE:
        ending = os.path.splitext(stem)[1]
    return Target(path, single, resume, compression, _FORMATS.get(ending, "") if single else "", spelling)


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
    """Returns the sink for one object, or what :func:`mrcore.runtime.sinks.single.local_sink` does."""
    if is_url(path):
        from mrcore.runtime.sinks.store_file import ObjectSink

        return ObjectSink(checked_url(path, "output"), overwrite=overwrite, spelling=spelling)
    from mrcore.runtime.sinks.single import local_sink

    return local_sink(path, overwrite=overwrite, stdout=stdout, inherited=inherited, spelling=spelling)


def names_a_file(path: bytes) -> bool:
    """Whether a path means one file although no option says so."""
    if not path.lower().endswith(FILE_ENDINGS):
        return False
    try:
        return not stat.S_ISDIR(os.stat(path).st_mode)
    except (OSError, ValueError):
        return True


def compression_of(path: bytes, spelling: Spelling | None = None) -> str:
    """Returns the compression that the name of a file asks for; empty: none.

    Args:
        spelling: of the option that overrides the name; None: there is none.

    Raises:
        UsageError: mrcore cannot write it.
    """
    stem, ending = os.path.splitext(os.path.basename(path).lower())
    if ending in _COMPRESSED and stem.endswith(b".tar"):
        ending = b".tar"
    if ending in _UNWRITABLE:
        plain = "" if spelling is None else f", or write it uncompressed with {spelling.compression.format('none')}"
        remedy = f"end the name in .gz, .zst, .bz2, .xz or .lz4{plain}"
        raise UsageError(f"cannot write {ending.decode()} files: {shown(path)}: {remedy}")
    return _COMPRESSED.get(ending, "")
