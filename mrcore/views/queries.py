"""Questions as text and answers as JSON, which the command and the service share, and the views that folders have."""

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
from mrcore.views.keys import behind
from mrcore.views.kinds import MISSING
from mrcore.views.moment import SCAN_MAX, TOP_MAX, checked
from mrcore.views.values import as_json, value_of_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.views.moment import Moment

FILES_SHOWN = 100
_KEYS_SAMPLED = 100
_TYPES = {int: "int", float: "float", bool: "bool"}


class ViewQuestion(NamedTuple):
    """What somebody wants of a view. With a whole key alone, that is one row; else rows in the order of their keys.

    Attributes:
        key: the values of the first columns of the key.
        prefix: what the next column begins with.
        top: so many rows with the largest values instead.
        by: the column of these values.
        limit: most rows.
        after: ``next`` of the last answer.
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
        version: of the view; each switch makes a new one.
        cut: the batch part has the input up to the end of this epoch; null: the view has no batch part or no stream.
        epoch: the answer has the input up to the end of this one; null: the view has no stream.
        watermark: windows up to this time had closed; ``end``: the stream was drained; null: none had closed.
    """

    version: int
    cut: int | None
    epoch: int | None
    watermark: str | None


class ViewRows(msgspec.Struct, frozen=True):
    """Rows of a view, all from one snapshot.

    Attributes:
        rows: of counts and other pairs, each has ``key`` and ``value``.
        next: the ``after`` value that requests the next page; null: there is none.
    """

    name: str
    as_of: ViewAsOf
    rows: list[dict[str, Any]]
    next: str | None = None


class ViewParts(msgspec.Struct, frozen=True):
    """Files of a view. A key counts once for each file that has it."""

    files: int
    keys: int
    bytes: int


class ViewFacts(msgspec.Struct, frozen=True):
    """The description of a view.

    Attributes:
        switched: when this version became the current one.
        kind: see ``docs/reference/formats/view.md``.
        columns: their types, by name.
        key: the columns that name a row.
        batch, live: its two parts; null: it has no such part.
        stream: whether its stream runs; null: it has none.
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


def folders_in(places: Iterable[bytes]) -> list[bytes]:
    """Returns the folders of views. Each place is one, or has some as its own folders; links in it are not followed."""
    found = []
    for place in map(os.path.realpath, places):
        inside = [place]
        if not os.path.lexists(os.path.join(place, CURRENT)):
            with contextlib.suppress(OSError):  # it may come later
                inside = [os.path.join(place, name) for name in sorted(os.listdir(place))]
        found += [one for one in inside if not os.path.islink(one) and os.path.lexists(os.path.join(one, CURRENT))]
    return list(dict.fromkeys(found))


def folders_by_name(places: Iterable[bytes]) -> dict[str, list[bytes]]:
    """Returns the same by the names of the views. One that cannot be read goes by the name of its folder."""
    found: dict[str, list[bytes]] = {}
    for folder in folders_in(places):
        current = None
        with contextlib.suppress(MrcoreError):  # whoever opens the view learns why
            current = read_document(os.path.join(folder, CURRENT), Current)
        found.setdefault(shown(os.path.basename(folder)) if current is None else current.name, []).append(folder)
    return found


def answer(moment: Moment, question: ViewQuestion) -> ViewRows:
    """Returns the rows that somebody asks for.

    Raises:
        UsageError: the question makes no sense for this view.
    """
    if question.by is not None and question.top is None:
        raise UsageError(f"by={shown(question.by)} requires top: set top to a row count, or remove by")
    start, is_whole = _beginning(moment, question)
    stop = behind(start)
    if question.key and question.prefix is None:  # no column begins with FF, but a text may go on with 00 FF
        stop = start + (b"\0" if is_whole else b"\xff")
    last = None
    if question.top is not None:
        if question.after:
            raise UsageError("after cannot be used with top, which returns one page: use a larger top")
        elements = moment.top_between(checked("top", question.top, TOP_MAX), question.by, start, stop)
    elif is_whole and not question.after:
        elements = [one for one in [moment.element_of(start)] if one is not MISSING]
    else:
        limit = checked("limit", question.limit, SCAN_MAX)
        found = list(itertools.islice(moment.between(max(start, _behind_cursor(question.after)), stop), limit + 1))
        elements = [one for _, one in found[:limit]]
        last = f"k{found[-2][0].hex()}" if len(found) > limit else None
    rows = [as_json(one if type(one) is dict else {"key": one[0], "value": one[1]}) for one in elements]
    return ViewRows(moment.version.current.name, _as_of(moment), rows, last)


def is_for_one_key(moment: Moment, question: ViewQuestion) -> bool:
    """Whether an answer needs one look-up at most, and so takes microseconds however large the view is."""
    form = moment.version.current.form
    if question.top is not None or question.prefix is not None or question.after or not question.key:
        return False
    return len(question.key) >= len(form.key) and form.kind != "pairs"  # how long keys of pairs are, a scan finds out


def facts_of(moment: Moment) -> ViewFacts:
    """Returns what a view is."""
    current = moment.version.current
    form = current.form
    batch = current.batch
    stream = current.stream
    live = ViewParts(len(moment.parts), sum(one.records for one in moment.parts), sum(one.size for one in moment.parts))
    is_running = stream is not None and is_stream_running(os.fsencode(stream.state))
    files = current.cut.files[:FILES_SHOWN] if current.cut else ()
    pair = {"key": "binary", "value": "int"} if form.kind == "counts" else {"key": "json", "value": "json"}
    switched = datetime.datetime.fromtimestamp(current.made // 1_000_000, datetime.UTC).isoformat()
    return ViewFacts(
        current.name,
        _as_of(moment),
        switched,
        form.kind,
        dict(form.columns) or pair,
        list(form.key) if form.columns else ["key"],
        None if batch is None else ViewParts(1, batch.records, batch.size),
        None if stream is None else live,
        None if stream is None else "running" if is_running else "stopped",
        {plain_text(path): size for path, size in files},
    )


def _as_of(moment: Moment) -> ViewAsOf:
    version, cut, epoch, watermark = moment.as_of
    return ViewAsOf(version, cut, epoch, "end" if watermark == datetime.datetime.max else as_json(watermark))


def _beginning(moment: Moment, question: ViewQuestion) -> tuple[bytes, bool]:
    """Returns what the bytes of all wanted keys begin with, and whether that is a whole key."""
    form = moment.version.current.form
    keys = moment.version.keys
    texts = [*question.key, *([] if question.prefix is None else [question.prefix])]
    if not texts:
        return b"", False
    types = _types_of_key(moment, len(texts))
    if len(texts) > len(types):
        names = ", ".join(form.key) if form.columns else f"{len(types)} in this view"
        raise UsageError(f"key has {len(texts)} values: the key columns are {names or 'none'}: give no more than these")
    if question.prefix is not None and (kind := types[len(texts) - 1]) not in ("string", "binary"):
        raise UsageError(f"prefix needs a text column, got type {kind}: give the value as key")
    values = tuple([value_of_text(kind, text) for kind, text in zip(types, texts, strict=False)])
    key = values[0] if form.kind == "counts" else values
    if question.prefix is not None:
        return keys.prefix(key), False
    return keys.bound(key), len(values) == len(types)


def _types_of_key(moment: Moment, given: int) -> list[str]:
    form = moment.version.current.form
    if form.kind != "pairs":
        return [dict(form.columns)[name] for name in form.key] if form.columns else ["binary"]
    # All keys of a job have the same types, but some may be shorter, or have None.
    types: list[str] = []
    for key, _ in itertools.islice(moment.elements(), _KEYS_SAMPLED):
        types = [known or found for known, found in itertools.zip_longest(types, _types_in(key), fillvalue="")]
        if all(types) and len(types) >= given:
            break
    return [kind or "binary" for kind in types] or ["binary"] * given


def _types_in(key: Any) -> list[str]:
    if isinstance(key, tuple):
        return [kind for one in key for kind in _types_in(one)]
    if isinstance(key, datetime.datetime):  # also with a zone
        return ["timestamp"]
    return ["" if key is None else _TYPES.get(type(key)) or (counted(key) or ("binary",))[0]]


def _behind_cursor(after: str) -> bytes:
    try:
        if after and not after.startswith("k"):
            raise ValueError(after)
        return bytes.fromhex(after[1:]) + b"\0" if after else b""
    except ValueError:
        raise UsageError(f"after={shown(after[:100])}: pass the next value of the previous response") from None
