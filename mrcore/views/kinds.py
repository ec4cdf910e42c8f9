"""For each form of a view: how the records of one key in several files become one, and what that says.

Records are those of ``csrc/shuffle/mr_record.h``. Files are always given with the newest first.
"""

from __future__ import annotations

import functools
import itertools
import threading
from typing import Any, Protocol

from mrcore.errors import CorruptionError, MrcoreError, UsageError, did_you_mean
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge, decode
from mrcore.kernels.streaming.key_index import decode_bytes, encode_bytes, find_bytes, find_sum, first_of_keys
from mrcore.views.values import unpack

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.kernels.streaming.key_index import KeyIndex
    from mrcore.kernels.values.columns import Columns
    from mrcore.views.form import Form

MISSING: Any = object()
"""The value of a key that a view does not have."""
VALUE = "value"
"""What the second half of a pair is called where a column is wanted."""


class Kind(Protocol):
    """Reads the records of a form. Any thread may use it."""

    def find(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        """Returns the value of a key, or :data:`MISSING`."""

    def elements(self, records: bytes) -> Iterable[tuple[bytes, Any]]:
        """Returns the keys and elements of merged records."""

    def element(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        """Returns the element of a key, or :data:`MISSING`."""

    def scores(self, records: bytes, by: str, floor: Any) -> Iterable[tuple[bytes, Any]]:
        """Returns keys of merged records with their values of a column: at least those above a floor, if any."""


def kind_of(form: Form) -> Kind:
    """Returns what reads the records of a form."""
    return _Counts(form) if form.kind == "counts" else _Groups(form) if form.kind == "groups" else _Newest(form)


def merge(form: Form, runs: Iterable[Iterable[Buffer]], room: int = 1 << 20) -> Iterator[Buffer]:
    """Yields pieces with one record for each key, given pieces of sorted records. Each is valid until the next one."""
    if form.kind == "counts":
        yield from Merge(runs, "records", room=room)
    elif form.kind == "groups":
        yield from Merge(runs, "records", room=room, kind="states", states=_states(form))
    else:
        last = None
        for piece in Merge(runs, "records", room=room, kind="values"):
            newest, last = first_of_keys(piece, last)
            yield newest


def ranking_column(form: Form, by: str | None) -> str:
    """Returns the column by which the top of a view is chosen; without a name, the only one beside the key.

    Raises:
        UsageError: there is no such column, or it has no order.
    """
    names = [name for name, kind in form.columns if kind != "json"] if form.columns else [VALUE]
    others = [name for name in names if name not in (*form.key, "window_end")]
    if by is None and len(others) == 1:
        return others[0]
    if by is None or by not in names:
        remedy = f"set by= to one of {', '.join(others or names)}"
        if by is None:
            raise UsageError(f"top of rows with several value columns: {remedy}")
        raise UsageError(f"top by {by!r}{did_you_mean(by, names, remedy)}")
    return by


def _states(form: Form) -> States:
    """Returns the states of a form anew, because each has memory that a merge writes to."""
    return States([(kind, of, 0, 0, limit) for kind, of, limit in form.states])


class _Counts:
    """Words and their numbers."""

    def __init__(self, form: Form) -> None:
        self._least = form.least

    def find(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        found = find_sum(files, key)
        return MISSING if found is None or found < self._least else found

    def element(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        found = self.find(files, key)
        return found if found is MISSING else (key, found)

    def elements(self, records: bytes) -> Iterable[tuple[bytes, Any]]:
        return [(pair[0], pair) for pair in decode(records) if pair[1] >= self._least]

    def scores(self, records: bytes, by: str, floor: Any) -> Iterable[tuple[bytes, Any]]:
        least = self._least if floor is None else min(floor + 1, (1 << 63) - 1)
        return [pair for piece in Merge([[records]], "records", least, room=len(records)) for pair in decode(piece)]


class _Groups:
    """States of aggregates, which native code merges and finishes as it does in a reduce task."""

    def __init__(self, form: Form) -> None:
        self._form = form
        self._names = tuple([name for name, _ in form.columns])
        self._lock = threading.Lock()  # of the readers, whose memory each call writes to
        self._readers: dict[tuple[str, ...], GroupReader] = {}
        reader = self._reader(self._names)
        self._plain = None if reader.is_gathered else reader  # each call of which stands alone

    def find(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        states = find_bytes(files, key, False)
        if states is None:
            return MISSING
        record = encode_bytes([(key, states)])
        names = self._names
        if (reader := self._plain) is not None:  # the same as below, with fewer calls
            with self._lock:
                try:
                    return next(reader.read(record)).dicts(names)[0]
                except OverflowError:
                    pass
        return self._rows(record)[0]

    element = find

    def elements(self, records: bytes) -> Iterable[tuple[bytes, Any]]:
        return zip([key for key, _ in decode_bytes(records)], self._rows(records), strict=True)

    def scores(self, records: bytes, by: str, floor: Any) -> Iterable[tuple[bytes, Any]]:
        values = self._read(records, (by,), lambda columns: columns.values(0))
        if floor is not None and not any(value is not None and value > floor for value in values):
            return ()
        return zip([key for key, _ in decode_bytes(records)], values, strict=True)

    def _rows(self, records: bytes) -> list[Any]:
        return self._read(records, self._names, lambda columns: columns.dicts(self._names))

    def _read(self, records: bytes, names: tuple[str, ...], take: Callable[[Columns], list[Any]]) -> list[Any]:
        found: list[Any] = []
        with self._lock:
            reader = self._readers.pop(names, None) or self._reader(names)  # after an error it may be inside a group
            try:
                for columns in itertools.chain(reader.read(records), reader.finish() if reader.is_gathered else ()):
                    found += take(columns)
            except OverflowError as error:
                name = names[error.args[0]] if isinstance(error.args[0], int) else error.args[0]
                raise MrcoreError(f"view value out of range: {name}: read its column as floats") from error
            self._readers[names] = reader
        return found

    def _reader(self, names: tuple[str, ...]) -> GroupReader:
        form = self._form
        types = dict(self._form.columns)
        results = [(*form.results[self._names.index(name)], "int", 0, 1) for name in names]
        return GroupReader([types[name] for name in form.key], _states(form), results, names=True)


class _Newest:
    """Rows or pairs as lists of values. A record without a value says that its key has gone."""

    def __init__(self, form: Form) -> None:
        self._is_pair = form.kind == "pairs"
        self._names = ("key", VALUE) if self._is_pair else tuple([name for name, _ in form.columns])
        self._make: Callable[[list[Any]], Any] = tuple if self._is_pair else functools.partial(_row, self._names)

    def find(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        found = self.element(files, key)
        return found[1] if self._is_pair and found is not MISSING else found

    def element(self, files: tuple[KeyIndex, ...], key: bytes) -> Any:
        value = find_bytes(files, key, True)
        return self._make(self._values(value)) if value else MISSING

    def elements(self, records: bytes) -> Iterator[tuple[bytes, Any]]:
        return ((key, self._make(self._values(value))) for key, value in decode_bytes(records) if value)

    def scores(self, records: bytes, by: str, floor: Any) -> Iterable[tuple[bytes, Any]]:
        at = self._names.index(by)
        return [(key, self._values(value)[at]) for key, value in decode_bytes(records) if value]

    def _values(self, data: bytes) -> list[Any]:
        values = unpack(data)
        if type(values) is not list or len(values) != len(self._names):
            raise CorruptionError("a row does not have the columns of its view: write the view again")
        return values


def _row(names: tuple[str, ...], values: list[Any]) -> dict[str, Any]:
    return dict(zip(names, values, strict=True))
