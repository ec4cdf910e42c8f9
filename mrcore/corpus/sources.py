"""Builds the source and the final step of a corpus plan from the user's paths. Neither needs schema inference."""

from __future__ import annotations

import itertools
import os
import re
from typing import Any

from mrcore.base.notes import note
from mrcore.base.urls import is_url, without_secrets
from mrcore.corpus.steps import Extract, Write, name_of
from mrcore.corpus.warc import WARC_HEAD_BYTES, is_arc, is_warc
from mrcore.errors import InputError, UsageError, plain_text, shown, suppress_unless_outage
from mrcore.formats.codecs.decompression import open_start
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import INTERMEDIATE, copied_paths, options_of, table_paths, text_paths
from mrcore.formats.json.json_documents import read_up_to
from mrcore.formats.json.json_schema import may_have_json_documents
from mrcore.formats.row_form import JsonLines, columnar_form
from mrcore.formats.table_formats import format_of
from mrcore.plan.nodes import Curate, Node, Scan, Table, walk
from mrcore.plan.options import check_reducers
from mrcore.storage.inputs.mapped import STDIN, shown_name
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.names import Target
    from mrcore.runtime.sinks.spelling import Spelling

_WARC_NAME = rb"(?i)\.(warc|wet)(\.\w+)?\Z"
_TEXT_FILES = (
    "the .txt files are read as lines of text, each a document: if each file is one document, add --whole-files or "
    "call mr.read_documents()"
)


def extracted(
    user_paths: Sequence[str | bytes],
    kind: str,
    *,
    all_files: bool = False,
    raw: bool = False,
    is_verbatim: bool = False,
    keep_html: bool = False,
    headers: str | Sequence[str] = (),
) -> Curate:
    """Returns the plan node that extracts documents from WARC files or whole files; see :class:`Extract`."""
    from mrcore.corpus.job import READERS
    from mrcore.corpus.planning import curated
    from mrcore.plan.explain import show_paths

    step = Extract(kind, is_verbatim, bool(keep_html), _header_names(headers))
    paths = copied_paths(user_paths, all_files=all_files)
    paths.listing = []
    paths.reader_call = f"{'read_whole_files' if is_verbatim else READERS[kind]}({show_paths(paths)})"
    return curated(Table(paths, JsonLines(), (), raw), step, None)


def _has_warc_name(user_paths: Sequence[str | bytes], *, all_files: bool) -> bool:
    """Whether a path, or a file that it matches, is named as a WARC or WET file, whatever its content is."""
    if any(re.search(_WARC_NAME, os.fsencode(path)) for path in user_paths):
        return True
    paths = copied_paths(user_paths, all_files=all_files)
    paths.reader = "copy"
    paths.is_quiet = True
    with suppress_unless_outage(InputError):
        return any(re.search(_WARC_NAME, source.path) for source in find_inputs(paths, raw=True))
    return False


def _header_names(headers: object) -> tuple[str, ...]:
    """Validates the ``headers`` option and returns its distinct names."""
    names: Sequence[Any] = headers if isinstance(headers, list | tuple) else [headers]
    for name in names:
        if not isinstance(name, str) or not re.fullmatch(r"[\w-]+", name, re.ASCII):
            raise UsageError(f"invalid header name: {name!r}: write a list such as ['Server', 'WARC-Truncated']")
        if name in ("id", "url", "date", "text", "extraction"):
            raise UsageError(f"the header {name!r} has the name of another column: write {name.title()!r}")
    return tuple(dict.fromkeys(names))


def documents_in(
    user_paths: Sequence[str | bytes],
    form: str | None,
    field: object,
    *,
    all_files: bool = False,
    raw: bool = False,
    keeps_last: bool = False,
) -> Scan | Table | Curate:
    """Returns the plan node that reads documents in the format ``form``, which is detected if it is None.

    Args:
        field: the name of the text field, if the user gave one.

    Raises:
        UsageError: the files are CSV, or lines of text although a field is named.
    """
    if not user_paths:
        raise UsageError("no reference documents were given: pass the paths of their files")
    if form in ("warc", "files"):
        return extracted(user_paths, form, all_files=all_files, raw=raw)
    paths = table_paths(user_paths, all_files=all_files)
    paths.is_quiet = True
    paths.listing = []
    unrecognized_path = b""
    has_explicit_format = form is not None
    try:
        form = form or format_of(paths, raw=raw)
    except InputError:
        if not _has_warc_name(user_paths, all_files=all_files):
            raise
        return extracted(user_paths, "warc", all_files=all_files, raw=raw)  # this reader can skip a failed download
    if form == "csv":  # or any other text
        inputs = find_inputs(paths, raw=raw)
        unknown = [source for source in inputs if source.size != 0 and b".txt" not in source.path.lower()]
        for source in (unknown or inputs)[:1]:
            with open_start(source, WARC_HEAD_BYTES) as read:
                head = read_up_to(read, WARC_HEAD_BYTES)
            if is_warc(head) or is_arc(head):  # the WARC reader explains how to convert ARC files
                return extracted(user_paths, "warc", all_files=all_files, raw=raw)
        unrecognized_path = unknown[0].path if unknown else b""
        for source in inputs:
            if re.search(rb"(?i)\.[ct]sv(\.\w+)?$", source.path):
                remedy = "convert it with mrcore convert --to jsonl, or take each line as a document with --format text"
                raise UsageError(f"the records of CSV cannot be passed through: {shown(source.path)}: {remedy}")
    paths.is_quiet = False
    if form == "jsonl":
        return Table(
            paths, JsonLines(keeps_last=keeps_last, has_documents=may_have_json_documents(paths, raw=raw)), (), raw
        )
    if form not in ("csv", "text"):
        return Table(paths, columnar_form(form), ())
    if field is not None and any(source.size != 0 for source in find_inputs(paths, raw=raw)):
        problem = f"lines of text have no column {field!r}: {shown(os.fsencode(user_paths[0]))}"
        raise UsageError(f"{problem}: omit the field, or add --format jsonl if they are JSON")
    if unrecognized_path:
        name = "standard input" if shown_name(unrecognized_path) == STDIN else shown(unrecognized_path)
        note(f"{name} is read as lines of text, each a document: --format states the format")
    lines = text_paths(paths, all_files=all_files)
    if has_explicit_format or unrecognized_path:  # suppress the note: the user already knows
        lines.told.append(_TEXT_FILES)
    return Scan(lines, raw=raw)


def note_text_files(paths: Sequence[str | bytes], inputs: Sequence[Input]) -> None:
    """Prints a note that each line is a document, if the paths expand to a collection of ``.txt`` files.

    Such a collection often has one document per file. A single file that the user names directly gets no note.
    """
    files = [source.path for source in inputs if re.search(rb"(?i)\.txt(\.\w+)?$", source.path)]
    files = [path for path in files if not path.startswith(INTERMEDIATE)]  # these hold the lines of an earlier step
    if len(files) > 1 or (files and files[0] not in map(os.fsencode, paths)):
        options_of(paths).note_once(_TEXT_FILES)


def report_sink(path: bytes, target: Target, spelling: Spelling, *, overwrite: bool, resume: bool) -> Sink:
    """Returns the sink for the report directory that the user has named, of a job that writes to ``target``.

    ``spelling.output`` is the name of the report option, for error messages.

    Raises:
        UsageError: the path cannot be a directory.
    """
    from mrcore.runtime.sinks.names import parts_sink
    from mrcore.runtime.sinks.report import ReportSink

    if path in (b"", b"-") or dataset_of(path) is not None:
        remedy = f"name a directory or a URL with {spelling.output}"
        raise UsageError(f"the reports are several files, which cannot go to {shown(path)!r}: {remedy}")
    sink = (parts_sink if is_url(path) else ReportSink)(path, overwrite=overwrite, resume=resume, spelling=spelling)
    sink.is_report = True
    # A job that writes one file or pipe cannot be resumed, so it must not leave its work among the reports.
    sink.is_resumable = bool(target.path) and not target.single
    return sink


def write_step(
    target: Target,
    compression: str,
    by: str | None,
    *,
    mark: str | None = None,
    reducers: int | None = None,
    partition_by: str | None = None,
    has_report_folder: bool = False,
    html: bool = False,
    tokenizer: object = None,
) -> Write:
    """Returns the final step for the arguments of :meth:`mrcore.Dataset.write_like`, or raises ``UsageError``."""
    check_reducers(reducers)
    target.check_name("")
    single = target.single or not target.path
    if partition_by is not None and single:
        raise UsageError("partitions are subdirectories: write to a directory, or omit --partition-by (partition_by=)")
    if tokenizer is not None and not html:
        raise UsageError("the tokenizer is used only for the HTML report: add --html (html=True), or omit it")
    resolved_tokenizer = ""
    tokenizer_bytes = 0
    if tokenizer is not None:
        from mrcore.formats.text.token_counts import tokenizer_name
        from mrcore.formats.text.token_ids import vocabulary_of

        resolved_tokenizer = tokenizer_name(tokenizer)
        tokenizer_bytes = vocabulary_of(resolved_tokenizer).memory
    return Write(
        name_of("mark", mark, is_optional=True),
        name_of("by", by, is_optional=True),
        reducers,
        single,
        target.compression if single or compression != "auto" else None,
        named_format=target.format,
        has_report_folder=has_report_folder,
        partition_by=name_of("partition_by", partition_by, is_optional=True),
        html=bool(html),
        tokenizer=resolved_tokenizer,
        tokenizer_bytes=tokenizer_bytes,
    )


def source_name(plan: Node) -> str:
    """Returns the display name of a mix's source: the last component of its first path before any wildcard."""
    paths = next((node.paths for node in walk(plan) if isinstance(node, Scan | Table)), ())
    if not paths or options_of(paths).origin:
        return "objects"
    names = without_secrets(os.fsdecode(paths[0])).partition("?")[0].split("/")
    fixed = itertools.takewhile(lambda name: not re.search(r"[*\[]", name), names)
    return plain_text(next(filter(None, reversed(list(fixed))), names[-1]))
