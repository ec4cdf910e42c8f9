"""A proxy for a followed dataset whose columns depend on the stream's state, which is not known until the sink.

A reader returns the proxy instead of a dataset if the files alone might give the wrong columns; see
:mod:`mrcore.dataflow.readers.followed_tables`. It records method calls, and replays them once the state is known.
"""

from __future__ import annotations

import functools
import os
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import path_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

STEPS = frozenset({
    "agg", "cast", "changes", "count", "distinct", "drop", "drop_nulls", "explode", "extract", "field", "fill_null",
    "filter", "first", "flat_map", "group_by", "join", "join_asof", "key_by", "last", "late", "lazy", "len", "lines",
    "map", "map_batches", "max", "mean", "median", "min", "n_unique", "named", "ngrams", "process", "reduce_by_key",
    "rename", "select", "sum", "union", "unique", "unnest", "where", "window", "with_columns", "with_time", "words",
    "flat_map_values", "keys", "map_values", "values",
})  # fmt: skip
"""The transformations that a stream may have between its reader and its sink. ``ENDS`` lists the sink methods."""
ENDS = frozenset({
    "submit", "write_csv", "write_files", "write_ipc", "write_jsonl", "write_kafka", "write_parquet", "write_postgres",
    "write_tsv",
})  # fmt: skip


class _Call(NamedTuple):
    """A recorded method call."""

    method: str
    arguments: tuple[Any, ...]
    keywords: Mapping[str, Any]


class Deferred:
    """A proxy for a dataset, a grouped dataset or a sink that is not planned yet.

    Calls of the methods in ``STEPS`` and ``ENDS`` are recorded. Running a sink, or any other use, plans it.

    Args:
        read: returns the reader's dataset, given the path of a state. For None, it uses the previous state, or else its
            best guess.
    """

    def __init__(self, read: Callable[[bytes | None], Any], calls: tuple[_Call, ...] = ()) -> None:
        self._read = read
        self._calls = calls

    def resolve(self, state: object = None) -> Any:
        """Replays the recorded calls with the schema saved in ``state``, and returns the result of the last one."""
        if state is None and self._calls:
            state = self._calls[-1].keywords.get("state")  # the last call may be a sink, such as one with run=False
        result = self._read(None if state is None else os.fsencode(path_of(state, may_be_url=True)))  # type: ignore[arg-type]
        for call in self._calls:
            arguments = [resolved(argument, state) for argument in call.arguments]
            result = getattr(result, call.method)(*arguments, **call.keywords)
        return result

    @staticmethod
    def defer_call(dataset: Any, method: str, arguments: tuple[Any, ...], keywords: Mapping[str, Any]) -> Deferred:
        """Returns a proxy for a call on an ordinary dataset that has a deferred dataset among its arguments."""
        return Deferred(lambda state: dataset, (_Call(method, arguments, keywords),))

    def __getattr__(self, name: str) -> Any:
        if name in STEPS or name in ENDS:
            return functools.partial(self._call, name)
        if name.startswith("__") or name in ("_read", "_calls"):  # pickle and copy probe for these
            raise AttributeError(name)
        return getattr(self.resolve(), name)

    def _call(self, method: str, /, *arguments: Any, **keywords: Any) -> Any:
        """Records a method call and returns a new proxy. For a sink that should run now, it replays all calls."""
        extended = Deferred(self._read, (*self._calls, _Call(method, arguments, keywords)))
        return extended.resolve() if method in ENDS and keywords.get("run", True) else extended

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Makes ``isinstance`` treat the proxy as a ``Sink`` or a ``Dataset``."""
        if self._calls and self._calls[-1].method in ENDS:
            from mrcore.dataflow.sink import Sink

            return Sink
        from mrcore.dataflow.dataset import Dataset

        return Dataset

    def __repr__(self) -> str:
        return repr(self.resolve())


def resolved(value: Any, state: object = None) -> Any:
    """Plans and returns a deferred dataset or sink. Other values are returned unchanged."""
    return value.resolve(state) if type(value) is Deferred else value
