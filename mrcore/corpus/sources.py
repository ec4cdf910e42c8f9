"""The two ends of a corpus plan, from the paths that a user names. No schema is inferred, because none is needed."""

from __future__ import annotations

import os
import re

from mrcore.corpus.steps import Write, name_of
from mrcore.errors import UsageError, shown
from mrcore.formats.inputs import find_inputs
from mrcore.formats.json_schema import names_documents
from mrcore.formats.paths import table_paths, text_paths
from mrcore.formats.row_form import JsonLines, columnar_form
from mrcore.formats.table_formats import format_of
from mrcore.notes import note
from mrcore.plan.nodes import Scan, Table
from mrcore.plan.options import check_reducers
from mrcore.storage.mapped import STDIN, shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.runtime.sinks.names import Target


def documents_in(
    given: Sequence[str | bytes], form: str | None, field: object, *, all_files: bool = False, raw: bool = False,
    keeps_last: bool = False,
) -> Scan | Table:  # fmt: skip
    """Returns the node that reads files of a format, which is detected if it is None.

    Args:
        field: the text's, if the user has named one.

    Raises:
        UsageError: the files are CSV, or lines of text although a field is named.
    """
    if not given:
        raise UsageError("no reference documents: name their files")
    paths = table_paths(given, all_files=all_files)
    paths.is_quiet, paths.listing = True, []
    doubtful = b""
    if (form := form or format_of(paths, raw=raw)) == "csv":  # or any other text
        for source in find_inputs(paths, raw=raw):
            doubtful = doubtful or source.path * (source.size != 0 and b".txt" not in source.path.lower())
            if re.search(rb"(?i)\.[ct]sv(\.\w+)?$", source.path):
                how = "convert it with mrcore convert --to jsonl, or take each line as a document with --format text"
                raise UsageError(f"the records of CSV cannot be passed through: {shown(source.path)}: {how}")
    paths.is_quiet = False
    if form == "jsonl":
        return Table(paths, JsonLines(keeps_last=keeps_last, has_documents=names_documents(paths, raw=raw)), (), raw)
    if form not in ("csv", "text"):
        return Table(paths, columnar_form(form), ())
    if field is not None and any(source.size != 0 for source in find_inputs(paths, raw=raw)):
        what = f"lines of text have no column {field!r}: {shown(os.fsencode(given[0]))}"
        raise UsageError(f"{what}: omit the field, or add --format jsonl if they are JSON")
    if doubtful:
        name = "standard input" if shown_name(doubtful) == STDIN else shown(doubtful)
        note(f"{name} is read as lines of text, each a document: --format states the format")
    return Scan(text_paths(given, all_files=all_files), raw=raw)


def write_step(target: Target, compression: str, mark: str | None, by: str | None, reducers: int | None) -> Write:
    """Returns the end for the arguments of :meth:`mrcore.Dataset.write_like`, or raises ``UsageError``."""
    check_reducers(reducers)
    single = target.single or not target.path
    return Write(
        name_of("mark", mark, is_optional=True), name_of("by", by, is_optional=True), reducers, single,
        target.compression if single or compression != "auto" else None, named_format=target.format,
    )  # fmt: skip
