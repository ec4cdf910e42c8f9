"""Prints notes where text is ordered or matched as text, although it may hold numbers or times."""

from __future__ import annotations

import re

from mrcore.base.shell import quote, quote_option
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import NUMBERS, JsonLines
from mrcore.formats.schemas.time_formats import type_option
from mrcore.plan.logical_types import literal_in
from mrcore.plan.nodes import first_source
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.text_numbers import check_order, name_of, note_once, numbers_of, why_text_in
from mrcore.plan.text_samples import (
    first_text,
    first_texts_of_files,
    offset_of,
    sample_of,
    sources_of,
    spelling_of,
    spellings_in,
)
from mrcore.plan.text_times import times_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node

_NUMBER = r"-?(0|[1-9]\d{0,14})(\.\d+)?"
_TIME_OF_DAY = r"(?i)\d\d?:\d\d(:\d\d)?(\.\d+)?( ?[AP]M)?"


def note_text_order(rows: Node, value: Value) -> None:
    """Prints a note if a column is, or may be, ordered as text although its file contains numbers or times of day.

    Raises:
        UsageError: the column was numeric in the sample, and only a later value turned it into text.
    """
    check_order(rows, value)
    if value.type not in ("string", ""):
        return
    name = name_of(value)
    for table, source in sources_of(value):
        if source.name in options_of(table.paths).former_numbers:
            raise UsageError(
                f"column {name!r} has text among its numbers: state its type, or mark that text as missing with --null"
            )
    text = value.logical.text
    sources = [column for _, column in text.sources] if text else []
    first_column = (schema_of(first_source(rows)) or NO_COLUMNS).get(name)
    if reason := why_text_in(rows, value):
        note_once(rows, f"column {name!r} is compared as text, because {reason}")
    elif re.fullmatch(_NUMBER, first_value := first_text(value, JsonLines)):
        note_once(
            rows,
            f"column {name!r} has numbers in quotes, such as {first_value!r}, which are compared as text: "
            f"{quote_option('--type', f'{name}=float')} reads them as numbers; add --null for missing-value markers "
            "such as NA",
        )
    elif sources and all(column.numbers for column in sources):
        note_once(
            rows,
            f"column {name!r} has numbers, but is compared as text because it is the result of an earlier step: "
            "add cast(float)",
        )
    elif not sources_of(value) and first_column is not None and first_column.numbers and first_column.markers:
        marker = first_column.markers[0]
        note_once(
            rows,
            f"column {name!r} has {marker!r} among its numbers, and is compared as text after a conversion to text: "
            f"--null={quote(marker)} (nulls={[marker]}) reads the column as numbers",
        )
    else:
        note_times_of_day(rows, [value])


def note_times_of_day(rows: Node, operands: Sequence[Value]) -> None:
    """Prints a note if the operands hold times of day whose text is not in chronological order, such as 9:05."""
    for value in operands:
        if (time := re.fullmatch(_TIME_OF_DAY, first_text(value))) is None:
            continue
        literals = [text for text in map(literal_in, operands) if isinstance(text, str)]
        spellings = set(map(spelling_of, literals)).union(*map(spellings_in, operands)) - {""}
        if time[3] or len({spelling.find(":") for spelling in sorted(spellings)}) > 1:
            seconds = (":%S" if time[1] else "") + (".%f" if time[2] else "")
            form = f"%I:%M{seconds}{time[3][:-2]}%p" if time[3] else f"%H:%M{seconds}"
            note_once(
                rows,
                f"column {name_of(value)!r} has times of day such as {time[0]!r}, which are compared as text: "
                f"{sample_of(sources_of(value)).option('timestamp', form)} reads them as times",
            )
        return


def note_key_spellings(rows: Node, keys: Sequence[Value]) -> None:
    """Prints a note if two text keys of a join hold numbers or times that are, or may be, spelled differently."""
    left, right = [sources_of(key) for key in keys]
    if not left or not right or left == right:
        return
    kind = _kind_of_unlike_numbers(rows, keys) or _kind_of_unlike_times(rows, keys)
    if not kind:
        return
    names = dict.fromkeys([left[0][1].name, right[0][1].name])
    options = " and ".join([type_option(name, kind, "") for name in names])
    if kind in NUMBERS:
        problem = "numbers in two spellings, such as 1.0 and 1,"
        options += ", and --null for markers such as NA"
    else:
        problem = f"times in two spellings, such as {first_text(keys[0])!r} and {first_text(keys[1])!r},"
    note_once(
        rows,
        f"keys of {' and '.join(map(repr, names))} are joined by their text, so equal {problem} do not match: read "
        f"both inputs with {options}",
    )


def _kind_of_unlike_numbers(rows: Node, keys: Sequence[Value]) -> str:
    """Returns the common type of two keys of numeric text whose spellings may differ, otherwise ""."""
    left, right = [numbers_of(rows, key) for key in keys]
    if left is None or right is None:  # numbers with leading zeros are plain text
        has_zeros = any(re.fullmatch(r"0\d+", marker) for key in keys for marker in sources_of(key)[0][1].markers)
        return numbers.type if has_zeros and (numbers := left or right) else ""
    are_codes = [numbers.output_type == "string" for numbers in (left, right)]
    paddings = [_padding_of(key, numbers.type) for key, numbers in zip(keys, (left, right), strict=True)]
    if left.separators == right.separators and are_codes[0] == are_codes[1] and paddings[0] == paddings[1]:
        return ""
    return "int" if left.type == right.type == "int" else "float"


def _padding_of(numbers: Value, kind: str) -> set[int]:
    """Returns the decimal places of the first numbers that end in a needless zero, such as 1.0 and 2.50."""
    if kind == "int":
        return set()
    texts = list(first_texts_of_files(*sources_of(numbers)[0])) or ["1.0"]  # late numbers may be padded
    return {len(match[1]) for text in texts if (match := re.search(r"[.,](\d*0)$", text))}


def _kind_of_unlike_times(rows: Node, keys: Sequence[Value]) -> str:
    """Returns the common type of two keys of times whose samples are spelled differently, otherwise ""."""
    left = times_of(rows, keys[0])
    right = left and times_of(rows, keys[1])
    if left is None or right is None:
        return ""
    # The names of months and weekdays are no part of the spelling.
    spellings = [{re.sub(r"[A-Za-z]{3,}", "a", text) for text in sorted(spellings_in(key)) if text} for key in keys]
    have_one_spelling = spellings[0] == spellings[1] if left.is_iso else not spellings[0].isdisjoint(spellings[1])
    have_one_order = left.order == right.order or not (left.order and right.order)
    if have_one_spelling and have_one_order and offset_of(left.first) == offset_of(right.first):
        return ""
    return "timestamp" if left.has_clock or right.has_clock else "date"
