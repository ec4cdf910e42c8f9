"""Lets a text column stand for its times where a step needs times, in the format that its first values show.

Files are sampled when a step first asks about a column, so jobs that ask nothing read nothing more. Only the columns of
files and of partition folders are sampled, and those that have them in their lineage.

A comparison with a time always parses the column, because a single later value with another spelling would make a
comparison of texts wrong. Sorts and extremes parse it unless the sample shows one spelling that sorts as text, which
spares them a column.
"""

from __future__ import annotations

import contextlib
import itertools
import re

import msgspec

from mrcore.engine.expr.expression_types import CONCAT
from mrcore.engine.expr.expressions import (
    IS_IN,
    SHOWN_WHOLE,
    TIME_PARTS,
    Call,
    Col,
    Lit,
    compact,
    fold,
    literal_of,
    literals_of,
    set_of,
    show,
)
from mrcore.errors import InputError, StoreUnavailableError, UsageError, suppress_unless_outage
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.row_form import Columnar, Csv, JsonLines
from mrcore.formats.schemas.time_formats import ORDERS, TIMES, TimeSample, orders_of, type_option
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import read_time
from mrcore.notes import note
from mrcore.plan.message_samples import inputs_to_sample
from mrcore.plan.nodes import Table, cached_in_nodes
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Container, Generator, Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Origin

    FileForm = Csv | JsonLines | ColumnarForm

SAMPLE_BYTES, FILES_MAX = 1 << 20, 64  # of each file, as for the types of columns
SEARCH_BYTES = 64 << 20  # of all files together, while the order of day and month is open
VALUES_ENOUGH = 1000  # say whether a column has times
FIRST_VALUES = 8  # among which one must be a time
FIRST_BYTES = 16 << 10  # in which they are looked for
SPELLING_FILES_MAX = 8  # whose whole samples are searched for different spellings
_FULL_DATE = r"\d{4}(?:[-/.]\d\d?[-/.]\d|\d{4}T\d)"
_DIGITS_AS_ZEROS = str.maketrans("123456789", "0" * 9)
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
    """Returns the times by which a text column is sorted, if it has only times and these do not sort as text.

    If they stay text all the same, a note says so. They do in a stream, which must keep the steps that it began with.
    """
    sample = _sample_of_times(rows, name)
    if sample is None:
        return None
    if sample.is_iso and _are_uniform(_spellings(rows, name) - {""}):
        return None
    if not _has_order(sample, name):
        return None
    if (sample.others and not sample.is_iso) or not rows.is_bounded:
        remedy = f"{sample.option(sample.kind)} reads them"
        if sample.others:
            conversion = f"col({name!r}).{sample.kind}()"
            remedy = f"it also has {sample.other!r}: name that with --null (nulls=), or write {conversion}"
        _tell(sample, f"column {name!r} has times such as {sample.first!r}, which are compared as text: {remedy}")
        return None
    return _parsed(sample, name)


def sortable_text(rows: Node, name: str) -> Expression | None:
    """Returns texts that sort as the times of a column in ISO 8601 do, and end with its own; None if it sorts rightly.

    The extremes of such a column are texts, whatever its spellings are. A value that is no time gives null.
    """
    sample = _sample_of_times(rows, name) if rows.is_bounded else None
    if sample is None or not sample.is_iso or _are_uniform(_spellings(rows, name)):
        return None
    prefix = Call(CONCAT, (Call("to_text", (_parsed(sample, name),)), Lit("\t")))
    return Call(CONCAT, (prefix, Col(name)))


def original_text(name: str) -> Expression:
    """Returns the texts of which :func:`sortable_text` has made a column."""
    return Call("split_part", (Col(name), Lit("\t"), Lit(2)))


def _sample_of_times(rows: Node, name: str) -> _Sample | None:
    """Returns the sample of a text column whose type the user has not stated, if most of its values are times."""
    origins = _origins(rows, name)
    if not origins or not all(column.guessed for _, column in origins):
        return None
    first = first_text_in(*origins[0])
    if first is not None and not _is_time(first):
        return None
    sample = _sample(origins)
    if sample.common + sample.numeric <= sample.others:
        return None
    # Seasons such as 2011-12, and codes such as 1234-056, may happen to be times. Any other value rules that out.
    return None if sample.is_iso and sample.others and not re.match(_FULL_DATE, sample.first) else sample


def _has_order(sample: _Sample, name: str) -> bool:
    """Whether the order of day and month is known, or not needed. If it is open, a note says so."""
    if sample.numeric and not sample.order:
        _tell(sample, f"times are compared as text: {sample.question(name, sample.option(sample.kind, 'ORDER'))}")
        return False
    return True


def _parsed(sample: _Sample, name: str) -> Call:
    """Returns the times of a column. A note tells of them, unless they are in ISO 8601."""
    if sample.is_iso:  # a time of day may follow after the sample
        return time_of_text(Col(name), "timestamp", "")
    how = f", with the {ORDERS[sample.order]} first as in {sample.shown[-1]!r}" if sample.order else ""
    _tell(sample, f"column {name!r} is compared as {sample.kind}s{how}: {sample.option('string')} compares text")
    return time_of_text(Col(name), sample.kind, sample.order)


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
        elif call.operation == IS_IN and isinstance(first, Col) and is_text(first):
            made = _looked_up(rows, first, arguments[1])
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
    is_typed = _is_typed_time(rows, other)
    if isinstance(other, Lit) and not other.kind and isinstance(other.value, str):
        times = _times_for_literals(rows, column.name, [other.value], is_equality=operation == "equal")
        if times is None:
            return None
        other = _time_literal(other.value, column.name, times, is_stream=not rows.is_bounded)
    else:
        sample = _sample_of_times(rows, column.name) if is_typed or all(are_texts) else None
        if sample is None or (isinstance(other, Col) and not is_typed and _are_alike(rows, operation, column, other)):
            return None
        if not _has_order(sample, column.name):
            return None
        times = _parsed(sample, column.name)
        if isinstance(other, Col) and not is_typed:
            other = time_of_text(other, "timestamp", detected_format(rows, other.name))
    compared = Call(operation, (times, other) if are_texts[0] else (other, times))
    return Call("and", (compared, _is_time_or_null(times))) if operation == "equal" and not is_typed else compared


def _looked_up(rows: Node, column: Col, values: Expression) -> Call | None:
    """Does the same for ``is_in``."""
    if _sample_of_times(rows, column.name) is None and rows.is_bounded:  # so a long list need not be decoded
        return None
    literals = literals_of(values)
    texts = [literal.value for literal in literals if isinstance(literal.value, str) and not literal.kind]
    are_times = all(literal.kind in TIMES or literal.value is None for literal in literals)
    if len(texts) < len(literals) and not are_times:
        return None
    times = _times_for_literals(rows, column.name, texts, is_equality=True)
    if times is None:
        return None
    if any(read_time("timestamp", text.encode(errors="replace"), b"") is None for text in texts):
        if not rows.is_bounded:  # see as_compared_before()
            return None
        literals = [_read_literal(text, column.name, times) for text in texts]
        values = set_of([[literal.value, literal.kind] for literal in literals])
    return Call("and", (Call(IS_IN, (times, values)), _is_time_or_null(times)))


def _is_typed_time(rows: Node, value: Expression) -> bool:
    if isinstance(value, Call):
        return value.operation.partition("_")[2] in TIMES or value.operation in _TO_TIME
    if isinstance(value, Lit):
        return value.kind in TIMES
    column = _column_of(rows, value.name)
    return column is not None and column.type in TIMES


def _are_alike(rows: Node, operation: str, times: Col, other: Col) -> bool:
    """Whether a text column of times and another text column are compared as they are."""
    if _sample_of_times(rows, other.name) is None:
        return True
    spellings = (_spellings(rows, times.name) | _spellings(rows, other.name)) - {""}
    return operation == "equal" and _are_uniform(spellings)


def _times_for_literals(rows: Node, name: str, texts: Sequence[str], *, is_equality: bool) -> Call | None:
    """Returns the times of a text column that is compared with some texts; None if it is compared as text."""
    if not all(map(_is_time, texts)):
        return None
    sample = _sample_of_times(rows, name)
    origins = _origins(rows, name)
    if sample is None:
        # A stream must have the same steps at each start, also if its input is empty then.
        is_inferred = bool(origins) and all(column.guessed for _, column in origins)
        are_iso = all(re.match(_FULL_DATE, text) for text in texts)
        if is_inferred and are_iso and not first_text(rows, name) and not _sample(origins).others:
            return time_of_text(Col(name), "timestamp", "")
        return None
    if sample.is_iso:
        # All names of folders are known, and a store lists fewer objects for a comparison of texts.
        is_known = all(column.in_path for _, column in origins) or not re.match(_FULL_DATE, sample.first)
        spellings = _spellings(rows, name) if is_known else set()
        if spellings and _are_uniform(spellings | set(map(_spelling_of, texts))):
            return None
    elif is_equality and sample.numeric and not sample.order and not any(map(_sorts_as_text, texts)):
        return None  # equal texts are equal times in any order
    if not _has_order(sample, name):
        return None
    if _offset_of(sample.first).strip("+-0") and not all(map(_offset_of, texts)):
        _tell(
            sample,
            f"column {name!r} has times with an offset, such as {sample.first!r}, and a time without one counts as "
            f"UTC: add the offset to it, or compare text with {sample.option('string')}",
        )
    return _parsed(sample, name)


def _time_literal(text: str, name: str, times: Call, *, is_stream: bool) -> Expression:
    """Returns what a text becomes in a comparison with the times of a column. A stream's step keeps the text."""
    literal = _read_literal(text, name, times)
    if not is_stream:
        return literal
    if read_time("timestamp", text.encode(), b"") is not None:
        return Lit(text)  # which typing converts
    return time_of_text(Lit(text), literal.kind, _order_of_literal(text, times))


def _read_literal(text: str, name: str, times: Call) -> Lit:
    data = text.encode(errors="replace")
    order = _order_of_literal(text, times).encode()
    time = read_time("date", data, order) or read_time("timestamp", data, order)
    if time is None or (literal := literal_of(time)) is None:
        raise UsageError(f"cannot compare {text!r} with column {name!r}: use a time such as '2026-01-31'")
    return literal


def _order_of_literal(text: str, times: Call) -> str:
    """Returns the order of day and month that the column has, or else the only one that fits the text."""
    for argument in times.arguments[1:]:
        if isinstance(argument, Lit):
            return str(argument.value)
    orders = orders_of(text)
    return orders[0] if len(orders) == 1 else ""


def _is_time_or_null(times: Call) -> Call:
    """Returns a condition that makes an equality false, and not null, for a text that is no time."""
    return Call("or", (Call("not", (Call("is_null", (times,)),)), Call("is_null", times.arguments[:1])))


def as_compared_before(expression: Expression, steps: str) -> Expression:
    """Returns an expression that compares texts where the steps of a stream did, which an earlier release began."""

    def text_of(value: Expression) -> Expression:
        is_parsed = isinstance(value, Call) and value.operation.partition("_")[2] in TIMES
        return value.arguments[0] if isinstance(value, Call) and is_parsed else value

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        rebuilt = Call(call.operation, tuple(arguments))
        plain: Expression = rebuilt
        if call.operation in ("less", "equal", IS_IN):
            plain = Call(call.operation, tuple(map(text_of, arguments)))
        elif call.operation == "and" and isinstance(test := call.arguments[0], Call):
            guards = [_is_time_or_null(side) for side in test.arguments if isinstance(side, Call)]
            if call.arguments[1] in guards:
                plain = arguments[0]
        if plain != rebuilt and show(rebuilt, SHOWN_WHOLE) not in steps and show(plain, SHOWN_WHOLE) in steps:
            return plain
        return rebuilt

    return compact(fold(expression, lambda leaf: leaf, of_call))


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
    """A sample of some columns of files, and the notes that were printed about it.

    Attributes:
        spellings: see :func:`_spellings`; None until a step asks for them.
    """

    def __init__(self, origins: Sequence[tuple[Table, Column]] = ()) -> None:
        super().__init__()
        self.told: list[str] = []
        self.spellings: set[str] | None = None
        self._name = origins[0][1].name if origins else ""
        self._is_columnar = any(isinstance(table.form, Columnar) and not column.in_path for table, column in origins)
        self._count = 0

    @property
    def is_iso(self) -> bool:
        """Whether the times begin with their year, and have only numbers."""
        return not self.numeric and _sorts_as_text(self.first)

    @property
    def kind(self) -> str:
        """The type of the times."""
        return "timestamp" if self.has_clock else "date"

    def option(self, kind: str, order: str = "") -> str:
        """Returns how the user gives the column a type. The text of Parquet and Arrow takes only an expression."""
        if not self._is_columnar:
            return type_option(self._name, kind, order)
        if kind == "string":
            return "stating its type in --schema (schema=)"
        arguments = f"format={order!r}" if order else ""
        return f"col({self._name!r}).{kind}({arguments})"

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
        known[key] = sample = _Sample(origins)
        with suppress_unless_outage(InputError):  # the job says so, or the files are there by then
            for batches in _files(origins, sample):
                for (texts,) in batches:
                    sample.take(texts)
                    if not sample.orders or (sample.is_enough and not sample.numeric):
                        return sample
                    if sample.is_enough and not sample.is_open:
                        break  # another file may still have another order
    return known[key]


def _spellings(rows: Node, name: str) -> set[str]:
    """Returns the :func:`_spelling_of` each sampled value of a text column; an empty one for markers such as ``NA``."""
    origins = _origins(rows, name)
    sample = _sample(origins)
    if sample.spellings is None:
        masked = set[str]()
        with suppress_unless_outage(InputError):
            for batches in itertools.islice(_files(origins, _Sample()), SPELLING_FILES_MAX):
                for (texts,) in batches:
                    masked.update(_spelling_of("\n".join(texts)).split("\n") if texts else ())
        sample.spellings = {spelling if _is_value(spelling) else "" for spelling in masked}
    return sample.spellings


def _spelling_of(text: str) -> str:
    """Returns a time with a zero for each digit."""
    return text.translate(_DIGITS_AS_ZEROS)


def _are_uniform(spellings: Collection[str]) -> bool:
    """Whether times in ISO 8601 sort as their texts do. Those with offsets may not, even with one spelling."""
    return len(spellings) < 2 and all(text.endswith("Z") or not _offset_of(text) for text in sorted(spellings))


def first_texts_of_files(table: Table, column: Column) -> Iterator[str]:
    """Yields the first values of a text column in each of the first files, without markers of missing ones."""
    with suppress_unless_outage(InputError):
        for batches in _files([(table, column)], _Sample()):
            for (texts,) in itertools.islice(batches, 1):
                yield from filter(_is_value, map(str.strip, dict.fromkeys(texts)))


def _files(origins: Sequence[tuple[Table, Column]], sample: _Sample) -> Iterator[Iterator[list[list[str]]]]:
    """Yields the values at the beginning of each file, and then more of each while the order is open."""
    for table, column in origins:
        if column.in_path:
            yield iter([[_folder_texts(table, column.name)]])
    files = [(*file, [column]) for table, column in origins if not column.in_path for file in _files_of(table)]
    for file in files[:FILES_MAX]:
        yield _texts_of(*file, SAMPLE_BYTES)
    left = SEARCH_BYTES
    for source, form, columns in files:
        if sample.is_open and left > 0 and not source.is_stream:
            yield _texts_of(source, form, columns, left)
            left -= max(source.bytes, SEARCH_BYTES // 4096)


def _texts_of(source: Input, form: FileForm, columns: Sequence[Column], most: int) -> Generator[list[list[str]]]:
    if isinstance(form, Csv | JsonLines):
        from mrcore.formats.schemas import column_sample

        return column_sample.texts_of(source, form, columns, most)
    from mrcore.plan import columnar_samples

    return columnar_samples.texts_of(source, form, columns, most)


def _files_of(table: Table) -> list[tuple[Input, FileForm]]:
    """Returns the files of a table that can be sampled, by name. They may grow meanwhile."""
    if not isinstance(table.form, Csv | JsonLines | Columnar):
        return []
    inputs = sampled(inputs_to_sample(table), from_start=True)
    if not isinstance(table.form, Columnar):
        inputs = without_incomplete_lines(inputs)
    return [(source._replace(state=None), table.form) for source in sorted(inputs, key=lambda source: source.path)]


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
    if column.in_path:
        return next(filter(_is_value, map(str.strip, _folder_texts(table, column.name))), None)
    if not isinstance(table.form, Columnar):
        return _first_texts(table).get(column.name)
    known = _first_columnar_texts(table)
    if column.name not in known:
        known[column.name] = _first_columnar_text(table, column)
    return known[column.name]


@cached_in_nodes(lambda node: ())
def _first_columnar_texts(table: Node) -> dict[str, str | None]:
    """Returns the results of :func:`_first_columnar_text` so far."""
    return {}


def _first_columnar_text(table: Table, column: Column) -> str | None:
    """The statistics of Parquet rule out most columns, so that planning reads no page of them."""
    from mrcore.plan.columnar_samples import extremes_of

    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            assert isinstance(form, Columnar)
            texts = extremes_of(source, form, column)
            if not any(map(_is_time, texts)) and not (texts and _is_value(texts[0].strip())):
                with contextlib.closing(_texts_of(source, form, [column], FIRST_BYTES)) as batches:
                    (texts,) = next(batches, [[]])
            return _likely_time(texts)
    return None


def _likely_time(texts: Iterable[str]) -> str | None:
    """Returns the first time among the first values, or else the first value."""
    values = list(itertools.islice(filter(_is_value, map(str.strip, texts)), FIRST_VALUES))
    return next(filter(_is_time, values), values[0]) if values else None


@cached_in_nodes(lambda node: ())
def _first_texts(table: Node) -> dict[str, str]:
    """Returns a first value of each text column, a time if it can. One look rules out most columns, however many."""
    assert isinstance(table, Table)
    columns = [column for column in (*table.columns, *table.inner) if column.type == "string" and not column.in_path]
    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            for batch in _texts_of(source, form, columns, 1):
                firsts = zip(columns, map(_likely_time, batch), strict=True)
                return {column.name: first for column, first in firsts if first is not None}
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
