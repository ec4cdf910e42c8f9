"""Runs text queries against views, builds JSON responses, and finds views on disk, for the CLI and the service."""

from __future__ import annotations

import contextlib
import datetime
import itertools
import os
from typing import Any, Literal, NamedTuple

import msgspec

from mrcore.errors import MrcoreError, UsageError, plain_text, shown
from mrcore.kernels.values.value import counted
from mrcore.storage.job_history.stream_records import is_stream_running
from mrcore.views.documents import CURRENT, Current, read_document
from mrcore.views.keys import prefix_upper_bound
from mrcore.views.kinds import MISSING
from mrcore.views.moment import SCAN_MAX, TOP_MAX, checked_row_count
from mrcore.views.values import as_json, value_of_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.views.moment import Moment

FILES_SHOWN = 100
_KEYS_SAMPLED = 100
_TYPES = {int: "int", float: "float", bool: "bool"}


class ViewQuestion(NamedTuple):
    """A query against a view.

    A complete key with no other option selects one row. Other queries return rows in key order, unless ``top`` is set.

    Attributes:
        key: the values of the leading key columns.
        prefix: a prefix of the next key column.
        top: if set, the query returns this many rows with the largest values.
        by: the column that ``top`` ranks by.
        limit: the maximum number of rows.
        after: the ``next`` value of the previous response.
    """

    key: Sequence[bytes] = ()
    prefix: bytes | None = None
    top: int | None = None
    by: str | None = None
    limit: int = 100
    after: str = ""


class ViewAsOf(msgspec.Struct, frozen=True):
    """The snapshot that a response was read from.

    Attributes:
        version: the version of the view; each switch creates a new version.
        cut: the last epoch that the batch part covers, or null if the view has no batch part or no stream.
        epoch: the last epoch that the response covers, or null if the view has no stream.
        watermark: windows up to this time had closed. It is ``end`` if the stream was drained, and null if no window
            had closed.
    """

    version: int
    cut: int | None
    epoch: int | None
    watermark: str | None


class ViewRows(msgspec.Struct, frozen=True):
    """Rows of a view, all from one snapshot.

    Attributes:
        rows: the rows. For counts and other key-value pairs, each row has ``key`` and ``value``.
        next: the ``after`` value that requests the next page, or null on the last page.
    """

    name: str
    as_of: ViewAsOf
    rows: list[dict[str, Any]]
    next: str | None = None


class ViewParts(msgspec.Struct, frozen=True):
    """Totals over the files of one part of a view. A key counts once for each file that contains it."""

    files: int
    keys: int
    bytes: int


class ViewFacts(msgspec.Struct, frozen=True):
    """The description of a view.

    Attributes:
        switched: when this version became the current one.
        kind: see ``docs/reference/formats/view.md``.
        columns: the type of each column, by name.
        key: the columns that identify a row.
        batch, live: the totals for this part of the view, or null if the view has no such part.
        stream: whether the view's stream is running, or null if it has no stream.
        cut_files: for the first 100 input files, the bytes that the batch part has read.
    """

    name: str
    as_of: ViewAsOf
    switched: str
    kind: Literal["counts", "groups", "rows", "pairs"]
    columns: dict[str, str]
    key: list[str]
    batch: ViewParts | None
    live: ViewParts | None
    stream: Literal["running", "stopped"] | None
    cut_files: dict[str, int]


def folders_in(roots: Iterable[bytes]) -> list[bytes]:
    """Returns the view directories among the given paths and their direct subdirectories.

    Symbolic links inside a given directory are not followed.
    """
    view_dirs = []
    for root in map(os.path.realpath, roots):
        candidates = [root]
        if not os.path.lexists(os.path.join(root, CURRENT)):
            with contextlib.suppress(OSError):  # the directory may be created later
                candidates = [os.path.join(root, name) for name in sorted(os.listdir(root))]
        view_dirs += [
            path for path in candidates if not os.path.islink(path) and os.path.lexists(os.path.join(path, CURRENT))
        ]
    return list(dict.fromkeys(view_dirs))


def folders_by_name(roots: Iterable[bytes]) -> dict[str, list[bytes]]:
    """Returns the view directories at or directly below the given paths, grouped by view name.

    A view that cannot be read is listed under the name of its directory.
    """
    dirs_by_name: dict[str, list[bytes]] = {}
    for folder in folders_in(roots):
        current = None
        with contextlib.suppress(MrcoreError):  # the error is reported when the view is opened
            current = read_document(os.path.join(folder, CURRENT), Current)
        dirs_by_name.setdefault(shown(os.path.basename(folder)) if current is None else current.name, []).append(folder)
    return dirs_by_name


def answer(moment: Moment, question: ViewQuestion) -> ViewRows:
    """Runs a query against a snapshot of a view, and returns the matching rows.

    Raises:
        UsageError: the query is invalid for this view.
    """
    if question.by is not None and question.top is None:
        raise UsageError(f"by={shown(question.by)} requires top: set top to a row count, or remove by")
    start, is_complete_key = _encoded_key_prefix(moment, question)
    stop = prefix_upper_bound(start)
    # No encoded column starts with FF, but a longer string may continue with 00 FF.
    if question.key and question.prefix is None:
        stop = start + (b"\0" if is_complete_key else b"\xff")
    next_cursor = None
    if question.top is not None:
        if question.after:
            raise UsageError("after cannot be used with top, which returns one page: use a larger top")
        elements = moment.top_between(checked_row_count("top", question.top, TOP_MAX), question.by, start, stop)
    elif is_complete_key and not question.after:
        elements = [element for element in [moment.element_of(start)] if element is not MISSING]
    else:
        limit = checked_row_count("limit", question.limit, SCAN_MAX)
        entries = list(
            itertools.islice(moment.between(max(start, _first_key_after_cursor(question.after)), stop), limit + 1)
        )
        elements = [element for _, element in entries[:limit]]
        next_cursor = f"k{entries[-2][0].hex()}" if len(entries) > limit else None
    rows = [
        as_json(element if type(element) is dict else {"key": element[0], "value": element[1]}) for element in elements
    ]
    return ViewRows(moment.version.current.name, _as_of(moment), rows, next_cursor)


def is_for_one_key(moment: Moment, question: ViewQuestion) -> bool:
    """Whether a query needs at most one key lookup, and so takes microseconds however large the view is."""
    form = moment.version.current.form
    if question.top is not None or question.prefix is not None or question.after or not question.key:
        return False
    # For pairs, finding the number of key columns needs a scan.
    return len(question.key) >= len(form.key) and form.kind != "pairs"


def facts_of(moment: Moment) -> ViewFacts:
    """Returns the description of a view: its schema, file sizes and stream status."""
    current = moment.version.current
    form = current.form
    batch = current.batch
    stream = current.stream
    live = ViewParts(
        len(moment.parts), sum(part.records for part in moment.parts), sum(part.size for part in moment.parts)
    )
    is_running = stream is not None and is_stream_running(os.fsencode(stream.state))
    files = current.cut.files[:FILES_SHOWN] if current.cut else ()
    pair_columns = {"key": "binary", "value": "int"} if form.kind == "counts" else {"key": "json", "value": "json"}
    switched = datetime.datetime.fromtimestamp(current.made // 1_000_000, datetime.UTC).isoformat()
    return ViewFacts(
        current.name,
        _as_of(moment),
        switched,
        form.kind,
        dict(form.columns) or pair_columns,
        list(form.key) if form.columns else ["key"],
        None if batch is None else ViewParts(1, batch.records, batch.size),
        None if stream is None else live,
        None if stream is None else "running" if is_running else "stopped",
        {plain_text(path): size for path, size in files},
    )


def _as_of(moment: Moment) -> ViewAsOf:
    """Returns the version, cut, epoch and watermark of a snapshot in their JSON form."""
    version, cut, epoch, watermark = moment.as_of
    return ViewAsOf(version, cut, epoch, "end" if watermark == datetime.datetime.max else as_json(watermark))


def _encoded_key_prefix(moment: Moment, question: ViewQuestion) -> tuple[bytes, bool]:
    """Returns the encoded prefix of all keys that a query selects, and whether that prefix is a complete key."""
    form = moment.version.current.form
    keys = moment.version.keys
    texts = [*question.key, *([] if question.prefix is None else [question.prefix])]
    if not texts:
        return b"", False
    types = _types_of_key(moment, len(texts))
    if len(texts) > len(types):
        names = ", ".join(form.key) if form.columns else f"{len(types)} in this view"
        raise UsageError(
            f"key has {len(texts)} values, which is too many: the key columns are {names or 'none'}: give at most "
            "one value for each"
        )
    if question.prefix is not None and (kind := types[len(texts) - 1]) not in ("string", "binary"):
        raise UsageError(f"prefix needs a text column, got type {kind}: give the value as key")
    values = tuple([value_of_text(kind, text) for kind, text in zip(types, texts, strict=False)])
    key = values[0] if form.kind == "counts" else values
    if question.prefix is not None:
        return keys.prefix(key), False
    return keys.bound(key), len(values) == len(types)


def _types_of_key(moment: Moment, value_count: int) -> list[str]:
    """Returns the type names of a view's key columns, for a query that has ``value_count`` key values."""
    form = moment.version.current.form
    if form.kind != "pairs":
        return [dict(form.columns)[name] for name in form.key] if form.columns else ["binary"]
    # Pairs have no schema, so sample the keys. All keys of a job have the same types, but some may be shorter or
    # contain None.
    types: list[str] = []
    for key, _ in itertools.islice(moment.elements(), _KEYS_SAMPLED):
        types = [
            inferred or sampled for inferred, sampled in itertools.zip_longest(types, _types_in(key), fillvalue="")
        ]
        if all(types) and len(types) >= value_count:
            break
    return [kind or "binary" for kind in types] or ["binary"] * value_count


def _types_in(key: Any) -> list[str]:
    """Returns the type name of each value in a key, with nested tuples flattened and ``""`` for None."""
    if isinstance(key, tuple):
        return [kind for value in key for kind in _types_in(value)]
    if isinstance(key, datetime.datetime):  # with or without a time zone
        return ["timestamp"]
    return ["" if key is None else _TYPES.get(type(key)) or (counted(key) or ("binary",))[0]]


def _first_key_after_cursor(after: str) -> bytes:
    """Returns the smallest encoded key after a pagination cursor, or ``b""`` if the cursor is empty."""
    try:
        if after and not after.startswith("k"):
            raise ValueError(after)
        return bytes.fromhex(after[1:]) + b"\0" if after else b""
    except ValueError:
        raise UsageError(
            f"after={shown(after[:100])} is not a valid page cursor: pass the 'next' value of the previous response"
        ) from None
