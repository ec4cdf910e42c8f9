"""Lets a text column stand for its times where a step needs times, in the format that its first values show.

Files are sampled when a step first asks about a column, so jobs that ask nothing read nothing more. Only the columns of
CSV and JSON files and of partition folders are sampled, and those that have them in their lineage.
"""

from __future__ import annotations

import itertools
import re

import msgspec

from mrcore.engine.expr.expressions import TIME_PARTS, Call, Col, Lit, compact, fold, literal_of
from mrcore.errors import InputError, StoreUnavailableError, UsageError, suppress_unless_outage
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.row_form import Csv, JsonLines
from mrcore.formats.schemas.time_formats import ORDERS, TIMES, TimeSample, type_option
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import read_time
from mrcore.notes import note
from mrcore.plan.message_samples import inputs_to_sample
from mrcore.plan.nodes import Table, cached_in_nodes
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Origin

SAMPLE_BYTES, FILES_MAX = 1 << 20, 64  # of each file, as for the types of columns
SEARCH_BYTES = 64 << 20  # of all files together, while the order of day and month is open
VALUES_ENOUGH = 1000  # say whether a column has times
_OF_TIME = ("to_date", "to_timestamp", *TIME_PARTS)
_TO_TIME = (
    "dt.to_datetime", "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.from_epoch"
)  # fmt: skip


def with_formats(table: Table, formats: Mapping[str, str], stated: Sequence[Column] = ()) -> Table:
    """Returns a table whose form has the formats of its dates and timestamps: the stated ones, else the detected ones.

    Args:
        stated: the columns of a schema, which may have formats, too.

    Raises:
        UsageError: the values leave the order of day and month open, or a folder has the column.
    """
    found = {**formats, **{column.name: column.format for column in stated if column.format}}
    for column in (*table.columns, *table.inner):
        if column.in_path and column.name in found:
            raise UsageError(f"partition column {column.name!r} takes no format: remove it, and use date(format=)")
        if column.type in TIMES and column.name not in found:
            sample = _sample(((table, column),))
            found[column.name] = _order(column.name, sample, type_option(column.name, column.type, "ORDER"))
    assert isinstance(table.form, Csv | JsonLines)
    form = msgspec.structs.replace(table.form, formats=tuple([pair for pair in found.items() if pair[1]]))
    return msgspec.structs.replace(table, form=form)


def detected_format(rows: Node, name: str) -> str:
    """Returns the order of day and month in a text column; empty if its times need none, or nobody knows.

    Raises:
        UsageError: the values leave it open.
    """
    return _order(name, _sample(_origins(rows, name)), "format='ORDER'")


def time_of_text(value: Expression, kind: str, form: str) -> Call:
    """Returns the ``date`` or ``timestamp`` in a text of a format, which may be empty."""
    return Call(f"parse_{kind}", (value, Lit(form))) if form else Call(f"to_{kind}", (value,))


def as_time(rows: Node, name: str) -> Call | None:
    """Returns the times of a text column, if it has only times and these do not sort as text; else None.

    If they stay text all the same, a note says so. They do in a stream, which must keep the steps that it began with.
    """
    origins = _origins(rows, name)
    if not origins or not all(column.guessed for _, column in origins):
        return None
    first = first_text_in(*origins[0])
    if first is not None and (not _is_time(first) or (_sorts_as_text(first) and not _offset_of(first))):
        return None
    sample = _sample(origins)
    is_iso = not sample.numeric and _sorts_as_text(sample.first)
    if sample.common + sample.numeric <= sample.others or (is_iso and len(sample.offsets) < 2):
        return None
    kind, in_file = "timestamp" if sample.has_clock else "date", origins[0][1].name
    if sample.numeric and not sample.order:
        _tell(sample, f"times are compared as text: {sample.question(name, type_option(in_file, kind, 'ORDER'))}")
        return None
    if sample.others or is_iso or not rows.is_bounded:
        found = f"column {name!r} has times such as {sample.first!r}{', with different offsets' * is_iso}"
        remedy = f"{type_option(in_file, kind, '')} reads them"
        if sample.others:
            remedy = f"it also has {sample.other!r}: name that with --null (nulls=), or write col({name!r}).{kind}()"
        _tell(sample, f"{found}, which are compared as text: {remedy}")
        return None
    how = f", with the {ORDERS[sample.order]} first as in {sample.shown[-1]!r}" if sample.order else ""
    _tell(sample, f"column {name!r} is compared as {kind}s{how}: {type_option(in_file, 'string', '')} compares text")
    return time_of_text(Col(name), kind, sample.order)


def first_text(rows: Node, name: str, form: type = object) -> str:
    """Returns a first value of a text column whose type was guessed from files of a form; empty if there is none."""
    table, column = next(iter(_origins(rows, name)), (None, None))
    if table is None or column is None or not column.guessed or not isinstance(table.form, form):
        return ""
    if column.in_path and form is not object:  # the files have no such column
        return ""
    return first_text_in(table, column) or ""


def begins_with_time(rows: Node, name: str) -> bool:
    """Whether the :func:`first_text` of a column is a date or a timestamp."""
    first = first_text(rows, name)
    return bool(first) and _is_time(first)


def fit_times(rows: Node, expression: Expression, strings: Container[str]) -> Expression:
    """Returns an expression in which text columns are read by their formats, where it converts or compares times.

    Args:
        strings: the names of its text columns.

    Raises:
        UsageError: as of :func:`detected_format`.
    """
    changed: list[Call] = []

    def is_text(one: Expression) -> bool:
        return isinstance(one, Col) and one.name in strings

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        first, made = arguments[0], None
        if call.operation in _OF_TIME and isinstance(first, Col) and is_text(first):
            if form := detected_format(rows, first.name):
                made = time_of_text(first, "date" if call.operation == "to_date" else "timestamp", form)
                made = Call(call.operation, (made,)) if call.operation in TIME_PARTS else made
        elif call.operation.startswith("dt.") and isinstance(first, Col) and is_text(first):
            made = _with_order(rows, call.operation, first, arguments[1:])
        elif call.operation in ("less", "equal") and any(map(is_text, arguments)):
            made = _compared(rows, call.operation, arguments, [is_text(one) for one in arguments])
        if made is not None:
            changed.append(made)
        return made or Call(call.operation, tuple(arguments))

    made = fold(expression, lambda leaf: leaf, of_call)
    return compact(made) if changed else expression


def _with_order(rows: Node, operation: str, text: Col, options: Sequence[Expression]) -> Call | None:
    """Returns an operation of ``dt`` that reads a text column in its order of day and month; None if it needs none."""
    parses = operation in ("dt.to_datetime", "dt.to_date")
    if operation in ("dt.from_epoch", "dt.of_digits") or (parses and options[0] != Lit("")):
        return None
    if not (form := detected_format(rows, text.name)):
        return None
    if parses:
        return Call(operation, (text, Lit(form), *options[1:]))
    return Call(operation, (time_of_text(text, "timestamp", form), *options))


def _compared(rows: Node, operation: str, sides: Sequence[Expression], are_texts: Sequence[bool]) -> Call | None:
    """Returns a comparison of times in place of one with a text column; None if that is right as it is."""
    column, other = sides if are_texts[0] else sides[::-1]
    assert isinstance(column, Col)
    text = other.value if isinstance(other, Lit) and not other.kind and isinstance(other.value, str) else None
    if text is not None and not _is_time(text):
        return None
    beside = _column_of(rows, other.name) if isinstance(other, Col) else None
    is_time = (beside.type if beside else other.kind if isinstance(other, Lit) else "") in TIMES
    is_time |= isinstance(other, Call) and (other.operation.partition("_")[2] in TIMES or other.operation in _TO_TIME)
    if operation == "equal" and not is_time and (text is None or not _sorts_as_text(text)):
        return None  # equal texts are equal times
    if not (is_time or text is not None or all(are_texts)) or (times := as_time(rows, column.name)) is None:
        return None
    if text is not None:
        form = "".join([str(one.value) for one in times.arguments[1:] if isinstance(one, Lit)]).encode()
        data = text.encode(errors="replace")
        found = read_time("date", data, form) or read_time("timestamp", data, form)
        if found is None or (literal := literal_of(found)) is None:
            raise UsageError(f"cannot compare {text!r} with column {column.name!r}: use a time such as '2026-01-31'")
        other = literal
    elif isinstance(other, Col) and not is_time:
        other = as_time(rows, other.name) or time_of_text(other, "timestamp", detected_format(rows, other.name))
    return Call(operation, (times, other) if are_texts[0] else (other, times))


def _column_of(rows: Node, name: str) -> Column | None:
    schema = schema_of(rows)
    return None if schema is None else schema.get(name)


def _order(name: str, sample: _Sample, option: str) -> str:
    if sample.is_open:
        raise UsageError(sample.question(name, option))
    if sample.order:
        text = f"column {name!r} is read with the {ORDERS[sample.order]} first ({sample.order})"
        _tell(sample, f"{text}, as {sample.shown[-1]!r} shows")
    return sample.order


def _tell(sample: _Sample, text: str) -> None:
    if text not in sample.told:
        sample.told.append(text)
        note(text)


def _origins(rows: Node, name: str) -> list[tuple[Table, Column]]:
    """Returns the columns of files whose texts a column has."""
    schema = schema_of(rows)
    if schema is None or name not in schema or schema[name].type != "string":
        return []
    return text_columns(schema.field(name).lineage.origins)


def text_columns(origins: Iterable[Origin]) -> list[tuple[Table, Column]]:
    """Returns those origins that are text columns of files, with their tables."""
    texts = [origin for origin in origins if origin.column.type == "string" and not origin.list_depth]
    return [(origin.source, origin.column) for origin in texts if isinstance(origin.source, Table)]


class _Sample(TimeSample):
    """A sample, and the notes that were printed about it."""

    def __init__(self) -> None:
        super().__init__()
        self.told: list[str] = []
        self.offsets = set[str]()  # from UTC, of times in ISO 8601
        self._count = 0

    @property
    def is_enough(self) -> bool:
        """Whether so many values were taken that only new dates can say more."""
        return self._count >= VALUES_ENOUGH

    def take(self, texts: list[str]) -> None:
        """Looks at the different ones of some values."""
        size = len("25/12/2025") if self.is_enough else None
        self._count += len(texts)
        different = {text[:size]: text for text in texts}.values()
        self.add(filter(_is_value, map(str.strip, different)))
        if _offset_of(self.first):
            self.offsets.update(filter(None, map(_offset_of, different)))


@cached_in_nodes(lambda node: ())
def _samples_of(table: Node) -> dict[object, _Sample]:
    """Returns the samples that were taken of a table so far."""
    return {}


def _sample(origins: Sequence[tuple[Table, Column]]) -> _Sample:
    """Returns what the first values of some columns show, and further ones while the order of day and month is open."""
    if not origins:
        return _Sample()
    known, key = _samples_of(origins[0][0]), tuple([(table.digest, column.name) for table, column in origins])
    if key not in known:
        known[key] = sample = _Sample()
        with suppress_unless_outage(InputError):  # the job says so, or the files are there by then
            for batches in _files(origins, sample):
                for (texts,) in batches:
                    sample.take(texts)
                    if not sample.orders or (sample.is_enough and not sample.numeric):
                        return sample
                    if sample.is_enough and not sample.is_open:
                        break  # another file may still have another order
    return known[key]


def first_texts_of_files(table: Table, column: Column) -> Iterator[str]:
    """Yields the first values of a text column in each of the first files, without markers of missing ones."""
    with suppress_unless_outage(InputError):
        for batches in _files([(table, column)], _Sample()):
            for (texts,) in itertools.islice(batches, 1):
                yield from filter(_is_value, map(str.strip, dict.fromkeys(texts)))


def _files(origins: Sequence[tuple[Table, Column]], sample: _Sample) -> Iterator[Iterator[list[list[str]]]]:
    """Yields the values at the beginning of each file, and then more of each while the order is open."""
    from mrcore.formats.schemas.column_sample import texts_of

    for table, column in origins:
        if column.in_path:
            yield iter([[_folder_texts(table, column.name)]])
    files = [(*file, [column]) for table, column in origins if not column.in_path for file in _files_of(table)]
    for file in files[:FILES_MAX]:
        yield texts_of(*file, SAMPLE_BYTES)
    left = SEARCH_BYTES
    for source, form, columns in files:
        if sample.is_open and left > 0 and not source.is_stream:
            yield texts_of(source, form, columns, left)
            left -= max(source.bytes, SEARCH_BYTES // 4096)


def _files_of(table: Table) -> list[tuple[Input, Csv | JsonLines]]:
    """Returns the files of a table that can be sampled, by name. They may grow meanwhile."""
    if not isinstance(table.form, Csv | JsonLines):
        return []
    inputs = without_incomplete_lines(sampled(inputs_to_sample(table), from_start=True))
    inputs.sort(key=lambda source: source.path)
    return [(source._replace(state=None), table.form) for source in inputs]


def _folder_texts(table: Table, name: str) -> list[str]:
    """Returns all different texts of a partition column."""
    from mrcore.plan.folder_columns import folder_texts

    known = _folder_texts_of(table)
    if name not in known:
        try:
            known[name] = folder_texts(find_inputs(table.paths, raw=True), name)
        except StoreUnavailableError:
            raise
        except InputError:  # the job says so, or the files are there by then
            known[name] = []
    return known[name]


@cached_in_nodes(lambda node: ())
def _folder_texts_of(table: Node) -> dict[str, list[str]]:
    """Returns the texts of those partition columns of a table for which they were looked up so far."""
    return {}


def first_text_in(table: Table, column: Column) -> str | None:
    """Returns a first value of a text column of files, a time if it can; None if the sample has none."""
    if not column.in_path:
        return _first_texts(table).get(column.name)
    return next(filter(_is_value, map(str.strip, _folder_texts(table, column.name))), None)


@cached_in_nodes(lambda node: ())
def _first_texts(table: Node) -> dict[str, str]:
    """Returns a first value of each text column, a time if it can. One look rules out most columns, however many."""
    from mrcore.formats.schemas.column_sample import texts_of

    assert isinstance(table, Table)
    columns = [column for column in (*table.columns, *table.inner) if column.type == "string" and not column.in_path]
    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            for batch in texts_of(source, form, columns, 1):
                firsts = [[*dict.fromkeys(filter(_is_value, map(str.strip, texts[:8])))] for texts in batch]
                pairs = zip(columns, firsts, strict=True)
                return {column.name: next(filter(_is_time, texts), texts[0]) for column, texts in pairs if texts}
    return {}


def _is_value(text: str) -> bool:
    return bool(text) and not is_missing(text.encode())


def _is_time(text: str) -> bool:
    return any(read_time("day", text.encode(errors="replace"), order.encode()) for order in ORDERS)


def _offset_of(text: str) -> str:
    found = re.search(r":\d\d[\d.,]* ?(Z|[-+][\d:]+)$", text)
    return "" if found is None else found[1].replace(":", "").replace("Z", "+00").ljust(5, "0")


def _sorts_as_text(text: str) -> bool:
    """Whether a time begins with its year, and has only numbers."""
    return re.match(r"\d{4}[-/.]?\d\d[-/.]?\d\d|\d+$|\d{4}-(W\d\d|\d\d\d|\d\d$)", text) is not None
