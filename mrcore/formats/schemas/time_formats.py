"""The formats of dates and timestamps in text: what users may state, and what the values of a column show.

A format is one of ``strptime``, or one of the :data:`ORDERS`, which stand for the common spellings together with dates
of three numbers in that order. An empty one stands for the common spellings alone. ``csrc/values/mr_time.h`` reads all
three.
"""

from __future__ import annotations

import re

from mrcore.errors import UsageError
from mrcore.kernels.values.value import read_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.formats.row_form import Column, RowForm

TIMES = ("date", "timestamp")
ORDERS = {"DMY": "day", "MDY": "month", "YMD": "year"}
"""The orders of day, month and year, and what comes first in each."""
FORMAT_BYTES = 255  # MR_FORMAT_BYTES

_DIRECTIVES = "YmdHMSfzZbBaAyIpjGVuwUWs%"
_SHORT_FOR = {
    "F": "%Y-%m-%d", "T": "%H:%M:%S", "R": "%H:%M", "D": "%m/%d/%y", "x": "%m/%d/%y", "X": "%H:%M:%S",
    "c": "%a %b %d %H:%M:%S %Y", "e": "%d", "h": "%b", "k": "%H", "l": "%I", ":z": "%z",
}  # fmt: skip
_NUMERIC_DATE = r"\[?(\d{1,2}([-/.])(?:\d{1,2}|[A-Za-z]{3})\2(?:\d{4}|\d\d))(?![\d.])"


def checked_format(given: object) -> str:
    """Returns a format as native code takes it.

    Raises:
        UsageError: it is none.
    """
    remedy = "write a strptime format, such as '%d/%m/%Y %H:%M', or DMY or MDY for the order of day and month"
    if isinstance(given, str) and given.upper() in ORDERS:
        return given.upper()
    if not isinstance(given, str) or "%" not in given or "\0" in given:
        raise UsageError(f"invalid time format: {given!r}: {remedy}")
    made = re.sub(r"%-?(:z|.?)", lambda found: _SHORT_FOR.get(found[1], f"%{found[1]}"), given, flags=re.DOTALL)
    letters = re.findall(r"%(.?)", made, re.DOTALL)
    for letter in letters:
        if not letter or letter not in _DIRECTIVES:
            raise UsageError(f"the format {given!r} has the unknown directive %{letter}: {remedy}")
        if letter != "%" and letters.count(letter) > 1:
            raise UsageError(f"the format {given!r} has %{letter} twice: %m is the month, and %M the minute")
    if {*"GV"} & {*letters} and not ({*"GV"} <= {*letters} and {*"aAuw"} & {*letters}):
        raise UsageError(f"the format {given!r} has an incomplete week date: write all of it, as in '%G-W%V-%u'")
    if len(made.encode(errors="replace")) > FORMAT_BYTES:
        raise UsageError(f"a format of more than {FORMAT_BYTES} bytes: {given[:40]!r}...: extract the time first")
    return made


def split_type(kind: str) -> tuple[str, str]:
    """Returns the type and the format in ``timestamp(FORMAT)`` or ``date(FORMAT)``; of other types, no format.

    Raises:
        UsageError: the format is none.
    """
    name, _, rest = kind.partition("(") if isinstance(kind, str) else (kind, "", "")
    return (name, checked_format(rest[:-1])) if name in TIMES and rest.endswith(")") else (kind, "")


def split_types(types: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the types of columns without their formats, and the formats of those that have one."""
    parts = {name: split_type(kind) for name, kind in types.items()}
    return {name: kind for name, (kind, _) in parts.items()}, {name: made for name, (_, made) in parts.items() if made}


def formats_of(columns: Iterable[Column], form: RowForm) -> list[str]:
    """Returns the format that each of some columns has in files of a form; nothing if none has one."""
    formats = dict(getattr(form, "formats", ()))
    return [formats.get(column.name, "") for column in columns] if formats else []


def joined_type(kind: str, form: str) -> str:
    """Returns a type as users state it."""
    return f"{kind}({form})" if form else kind


def type_option(name: str, kind: str, form: str) -> str:
    """Returns how the command and Python state the type of a column."""
    import shlex

    stated = joined_type(kind, form)
    return f"--type {shlex.quote(f'{name}={stated}')} (types={{{name!r}: {stated!r}}})"


def orders_of(text: str) -> list[str]:
    """Returns the orders in which a text begins with a date of three numbers; none if it begins otherwise."""
    found = re.match(_NUMERIC_DATE, text, re.ASCII)
    if found is None or read_time("day", text.encode(errors="replace"), b"") is not None:
        return []
    date = found[1].encode()
    if found[2] == "." and len(date) < len("25.12.25"):  # more likely a version
        return []
    return [order for order in ORDERS if read_time("date", date, order.encode()) is not None]


def strptime_of(text: str, order: str) -> str:
    """Returns the format of ``strptime`` for the date with which a text begins, such as ``%d/%m/%Y``."""
    found = re.match(_NUMERIC_DATE, text, re.ASCII)
    assert found is not None
    _, middle, last = found[1].split(found[2])
    parts = {"D": "%d", "M": "%m" if middle.isdigit() else "%b", "Y": "%Y" if len(last) == 4 else "%y"}
    return found[2].join([parts[letter] for letter in order])


def choice_of_orders(text: str, orders: Iterable[str], option: str) -> str:
    """Returns the advice to state one of some orders of a text's date. ``option`` has ``ORDER`` in their place."""
    return ", or ".join(
        [
            f"{option.replace('ORDER', order)} if the {ORDERS[order]} comes first ({strptime_of(text, order)})"
            for order in orders
        ]
    )


def remedy_for_time(name: str, kind: str, text: str) -> str:
    """Returns the option with which a column of dates or timestamps takes a text that it has refused."""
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
    """What some values of a text column say about the times in it.

    Attributes:
        orders: those in which all its dates of three numbers exist; empty if they contradict each other.
        shown: the first of these dates, and those that have ruled orders out; empty if there is none.
        first, other: the first time, and the first value that is none.
        common, numeric, others: how many values have a common spelling, a date of three numbers, and neither.
        has_clock: a value has a time of day.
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
        self._orders_of: dict[str, list[str]] = {}  # by the first characters of a value

    def add(self, texts: Iterable[str]) -> None:
        """Looks at more values."""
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
            left = [order for order in self.orders if order in orders]
            if not self.shown or left != self.orders:
                self.orders = left
                self.shown.append(text)

    @property
    def order(self) -> str:
        """The only order that fits; empty if there is none, or several."""
        return self.orders[0] if len(self.orders) == 1 else ""

    @property
    def is_open(self) -> bool:
        """Whether most times are dates of three numbers, whose order the values do not decide."""
        return self.numeric > self.common and not self.order

    def question(self, name: str, option: str) -> str:
        """Returns why the order is open, and how to state it; ``option`` as of :func:`choice_of_orders`."""
        text = self.shown[-1]
        if self.orders:
            return f"column {name!r} has dates such as {text!r}, whose order is ambiguous: write " + choice_of_orders(
                text, self.orders, option
            )
        orders = dict.fromkeys([*orders_of(self.shown[-2]), *orders_of(text)])
        return (
            f"column {name!r} has dates in different orders, such as {self.shown[-2]!r} and {text!r}: write "
            f"{choice_of_orders(text, orders, option)}; the others are then invalid"
        )
