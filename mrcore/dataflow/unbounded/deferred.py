"""Stands in for a followed dataset whose columns are in the state of its stream, which only its end names.

A reader returns it in place of a dataset if the files alone might give the wrong columns; see
:mod:`mrcore.dataflow.readers.followed_tables`. It records the steps, and takes them when the state is known.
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
"""The methods that streams have between their reader and their end."""
ENDS = frozenset({
    "submit", "write_csv", "write_files", "write_ipc", "write_jsonl", "write_kafka", "write_parquet", "write_postgres",
    "write_tsv",
})  # fmt: skip


class _Call(NamedTuple):
    method: str
    arguments: tuple[Any, ...]
    keywords: Mapping[str, Any]


class Deferred:
    """A dataset, a group of its rows or an end of it that is not planned yet. Any other use of it plans it.

    Args:
        read: returns the dataset of the reader, given the path of a state. Without one, it returns the same as for the
            last state, or else its best guess.
    """

    def __init__(self, read: Callable[[bytes | None], Any], calls: tuple[_Call, ...] = ()) -> None:
        self._read = read
        self._calls = calls

    def resolve(self, state: object = None) -> Any:
        """Returns what this stands for, in the stream that has a state."""
        if state is None and self._calls:
            state = self._calls[-1].keywords.get("state")  # of an end with run=False
        made = self._read(None if state is None else os.fsencode(path_of(state, may_be_url=True)))  # type: ignore[arg-type]
        for call in self._calls:
            arguments = [resolved(argument, state) for argument in call.arguments]
            made = getattr(made, call.method)(*arguments, **call.keywords)
        return made

    @staticmethod
    def defer_call(dataset: Any, method: str, arguments: tuple[Any, ...], keywords: Mapping[str, Any]) -> Deferred:
        """Returns what stands for a call on a planned dataset with a deferred one among its arguments."""
        return Deferred(lambda state: dataset, (_Call(method, arguments, keywords),))

    def __getattr__(self, name: str) -> Any:
        if name in STEPS or name in ENDS:
            return functools.partial(self._call, name)
        if name.startswith("__") or name in ("_read", "_calls"):  # asked for by pickle and copy
            raise AttributeError(name)
        return getattr(self.resolve(), name)

    def _call(self, method: str, /, *arguments: Any, **keywords: Any) -> Any:
        made = Deferred(self._read, (*self._calls, _Call(method, arguments, keywords)))
        return made.resolve() if method in ENDS and keywords.get("run", True) else made

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Makes ``isinstance`` answer as it does for what this stands for."""
        if self._calls and self._calls[-1].method in ENDS:
            from mrcore.dataflow.sink import Sink

            return Sink
        from mrcore.dataflow.dataset import Dataset

        return Dataset

    def __repr__(self) -> str:
        return repr(self.resolve())


def resolved(value: Any, state: object = None) -> Any:
    """Returns a dataset or an end that is planned, given one that may be deferred."""
    return value.resolve(state) if type(value) is Deferred else value
