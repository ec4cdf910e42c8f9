"""Validates the date and timestamp formats that users declare, and infers formats from a column's values.

There are three kinds of format, all parsed by ``csrc/values/mr_time.h``:

* A ``strptime`` format.
* The empty format, which accepts the common unambiguous spellings.
* One of the :data:`ORDERS`, which also accepts numeric dates such as ``25/12/2025`` with the fields in that order.
"""

from __future__ import annotations

import re

from mrcore.base.shell import quote_option
from mrcore.errors import UsageError
from mrcore.kernels.values.value import read_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.formats.row_form import Column, RowForm

TIMES = ("date", "timestamp")
ORDERS = {"DMY": "day", "MDY": "month", "YMD": "year"}
"""The possible orders of day, month and year, each with the field that comes first."""
FORMAT_BYTES = 255  # MR_FORMAT_BYTES

_DIRECTIVES = "YmdHMSfzZbBaAyIpjGVuwUWs%"
_SHORT_FOR = {
    "F": "%Y-%m-%d", "T": "%H:%M:%S", "R": "%H:%M", "D": "%m/%d/%y", "x": "%m/%d/%y", "X": "%H:%M:%S",
    "c": "%a %b %d %H:%M:%S %Y", "e": "%d", "h": "%b", "k": "%H", "l": "%I", ":z": "%z",
}  # fmt: skip
_NUMERIC_DATE = r"\[?(\d{1,2}([-/.])(?:\d{1,2}|[A-Za-z]{3})\2(?:\d{4}|\d\d))(?![\d.])"


def checked_format(time_format: object) -> str:
    """Validates a user's time format, and returns it with shorthands such as ``%F`` expanded for native code.

    Raises:
        UsageError: the format is invalid.
    """
    remedy = "write a strptime format, such as '%d/%m/%Y %H:%M', or DMY or MDY for the order of day and month"
    if isinstance(time_format, str) and time_format.upper() in ORDERS:
        return time_format.upper()
    if not isinstance(time_format, str) or "%" not in time_format or "\0" in time_format:
        raise UsageError(f"invalid time format: {time_format!r}: {remedy}")
    expanded = re.sub(
        r"%-?(:z|.?)", lambda match: _SHORT_FOR.get(match[1], f"%{match[1]}"), time_format, flags=re.DOTALL
    )
    letters = re.findall(r"%(.?)", expanded, re.DOTALL)
    for letter in letters:
        if not letter or letter not in _DIRECTIVES:
            raise UsageError(f"the format {time_format!r} has the unknown directive %{letter}: {remedy}")
        if letter != "%" and letters.count(letter) > 1:
            raise UsageError(f"the format {time_format!r} has %{letter} twice: %m is the month, and %M the minute")
    if {*"GV"} & {*letters} and not ({*"GV"} <= {*letters} and {*"aAuw"} & {*letters}):
        raise UsageError(f"the format {time_format!r} has an incomplete week date: write all of it, as in '%G-W%V-%u'")
    if len(expanded.encode(errors="replace")) > FORMAT_BYTES:
        raise UsageError(
            f"a time format of more than {FORMAT_BYTES} bytes is not supported: {time_format[:40]!r}...: extract the "
            "time first"
        )
    return expanded


def split_type(kind: str) -> tuple[str, str]:
    """Splits ``timestamp(FORMAT)`` or ``date(FORMAT)`` into type and format. Other types get an empty format.

    Raises:
        UsageError: the format is invalid.
    """
    name, _, rest = kind.partition("(") if isinstance(kind, str) else (kind, "", "")
    return (name, checked_format(rest[:-1])) if name in TIMES and rest.endswith(")") else (kind, "")


def split_types(types: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
    """Splits declared column types into two dicts by name: the bare types, and any time formats."""
    parts = {name: split_type(kind) for name, kind in types.items()}
    return {name: kind for name, (kind, _) in parts.items()}, {
        name: time_format for name, (_, time_format) in parts.items() if time_format
    }


def formats_of(columns: Iterable[Column], form: RowForm) -> list[str]:
    """Returns each column's time format from the read options, or an empty list if they specify no formats."""
    formats = dict(getattr(form, "formats", ()))
    return [formats.get(column.name, "") for column in columns] if formats else []


def joined_type(kind: str, form: str) -> str:
    """Joins a type and its optional time format, as in ``date(%d/%m/%Y)``."""
    return f"{kind}({form})" if form else kind


def type_option(name: str, kind: str, form: str) -> str:
    """Returns the command-line option and the Python argument that declare a column's type, for messages."""
    full_type = joined_type(kind, form)
    return f"{quote_option('--type', f'{name}={full_type}')} (types={{{name!r}: {full_type!r}}})"


def orders_of(text: str) -> list[str]:
    """Returns the field orders, such as ``DMY``, in which the numeric date at the start of a text is valid.

    The list is empty if the text does not start with such a date, or can be parsed without an order.
    """
    match = re.match(_NUMERIC_DATE, text, re.ASCII)
    if match is None or read_time("day", text.encode(errors="replace"), b"") is not None:
        return []
    date = match[1].encode()
    if match[2] == "." and len(date) < len("25.12.25"):  # more likely a version
        return []
    return [order for order in ORDERS if read_time("date", date, order.encode()) is not None]


def strptime_of(text: str, order: str) -> str:
    """Returns the ``strptime`` format, such as ``%d/%m/%Y``, of the date at the start of a text in this order."""
    match = re.match(_NUMERIC_DATE, text, re.ASCII)
    assert match is not None
    _, middle, last = match[1].split(match[2])
    parts = {"D": "%d", "M": "%m" if middle.isdigit() else "%b", "Y": "%Y" if len(last) == 4 else "%y"}
    return match[2].join([parts[letter] for letter in order])


def choice_of_orders(text: str, orders: Iterable[str], option: str) -> str:
    """Returns advice on the option for each possible order of a date. ``option`` has the placeholder ``ORDER``."""
    return ", or ".join(
        [
            f"{option.replace('ORDER', order)} if the {ORDERS[order]} comes first ({strptime_of(text, order)})"
            for order in orders
        ]
    )


def remedy_for_time(name: str, kind: str, text: str) -> str:
    """Suggests the option that would let a date or timestamp column parse a value that it rejected."""
    data = text.encode(errors="replace")
    if orders := orders_of(text):
        kind = kind if read_time(kind, data, orders[0].encode()) else "timestamp"
        if read_time(kind, data, orders[0].encode()):
            return choice_of_orders(text, orders, type_option(name, kind, "ORDER"))
    if read_time("timestamp", data, b"") is not None:
        return type_option(name, kind if read_time(kind, data, b"") else "timestamp", "")
    if re.fullmatch(r"\d{9,10}", text):
        return f"{type_option(name, kind, '%s')} if it counts seconds since 1970"
    return f"its strptime format, as in {type_option(name, kind, '%d/%m/%Y' + (' %H:%M' if kind != 'date' else ''))}"


class TimeSample:
    """Infers from sampled values whether a text column holds times, and in which order of day and month.

    Attributes:
        orders: the orders in which all numeric dates are valid. Empty if the dates contradict each other.
        shown: examples for messages: the first numeric date, and each date that ruled out an order.
        first, other: the first value that is a time, and the first that is not.
        common, numeric, others: how many values have a common spelling, are numeric dates, and are neither.
        has_clock: some value has a time of day.
    """

    def __init__(self) -> None:
        self.orders = list(ORDERS)
        self.shown = list[str]()
        self.first = ""
        self.other = ""
        self.common = 0
        self.numeric = 0
        self.others = 0
        self.has_clock = False
        self._orders_of: dict[str, list[str]] = {}  # a cache, keyed by the date part of a value

    def add(self, texts: Iterable[str]) -> None:
        """Classifies more values, and narrows down the possible orders of day and month."""
        for text in texts:
            data = text.encode(errors="replace")
            if read_time("day", data, b"") is not None:
                self.common = self.common + 1
                self.first = self.first or text
                self.has_clock = self.has_clock or read_time("date", data, b"") is None
                continue
            orders = self._orders_of.get(head := text[: len("[25/Dec/2025 ")].partition(" ")[0])
            if orders is None:
                orders = orders_of(head)
                self._orders_of[head] = orders
            if not orders or read_time("day", data, orders[0].encode()) is None:
                self.others = self.others + 1
                self.other = self.other or text
                continue
            self.numeric = self.numeric + 1
            self.first = self.first or text
            self.has_clock = self.has_clock or read_time("date", data, orders[0].encode()) is None
            remaining = [order for order in self.orders if order in orders]
            if not self.shown or remaining != self.orders:
                self.orders = remaining
                self.shown.append(text)

    @property
    def order(self) -> str:
        """The only order that fits all dates, or empty if none or several do."""
        return self.orders[0] if len(self.orders) == 1 else ""

    @property
    def is_order_unresolved(self) -> bool:
        """Whether most times are numeric dates, and the values do not determine the order of day and month."""
        return self.numeric > self.common and not self.order

    def explain_unresolved_order(self, name: str, option: str) -> str:
        """Explains why the date order is unresolved, and how to declare it.

        ``option`` has the placeholder ``ORDER``.
        """
        text = self.shown[-1]
        if self.orders:
            return (
                f"column {name!r} has dates such as {text!r}, whose day and month order is ambiguous: write "
                + choice_of_orders(text, self.orders, option)
            )
        orders = dict.fromkeys([*orders_of(self.shown[-2]), *orders_of(text)])
        return (
            f"column {name!r} has dates in different orders, such as {self.shown[-2]!r} and {text!r}: write "
            f"{choice_of_orders(text, orders, option)}; dates in any other order are then invalid"
        )
