"""Reads a view, from the process that runs its stream or from another process."""

from __future__ import annotations

from typing import Any, Protocol

from mrcore.errors import UsageError
from mrcore.streaming.view.view import ViewAnswer, ViewRequest
from mrcore.streaming.view.view_rows import RowText, row_text

SCAN_MAX = 100_000
"""The maximum number of rows that one scan returns."""


class ViewSource(Protocol):
    """Answers the queries of a view."""

    def ask(self, request: ViewRequest) -> ViewAnswer:
        """Returns rows as of one epoch."""


class StreamView:
    """A materialized view: the latest rows of a stream, by key. Each read sees a consistent snapshot.

    After ``count()``, a key is a word as bytes or str, and its value is a number. After ``window(...)``, a key is the
    tuple of the window's start and the columns of ``group_by``, and its value is a row; see :class:`mrcore.View`.

    Raises:
        UsageError: a key does not match the view's key columns.
        MrcoreError: the stream has failed, or it belongs to another process and has stopped.

    Example:
        >>> counts = mr.read_text("corpus/", follow=True).words().count()
        >>> stream = counts.changes().submit(mr.View("words"), state="state/")
        >>> result = stream.drain()
        >>> stream.view["the"], stream.view.get("cake", 0)
        (15, 0)
        >>> stream.view.scan("t", limit=3)
        [(b'tables', 1), (b'tells', 2), (b'that', 2)]
    """

    def __init__(self, source: ViewSource) -> None:
        self._source = source
        self._text: RowText | None = None

    def __getitem__(self, key: Any) -> Any:
        """Returns the value of a key.

        Raises:
            KeyError: the key is not in the view.
        """
        encoded_key = self._rows.key_of(key)
        for _, row in self._source.ask(ViewRequest(key=encoded_key)).rows:
            return self._rows.value_of(row)
        raise KeyError(key)

    def get(self, key: Any, default: Any = None) -> Any:
        """Returns the value of a key, or ``default`` if it has none."""
        try:
            return self[key]
        except KeyError:
            return default

    def __contains__(self, key: Any) -> bool:
        return bool(self._source.ask(ViewRequest(key=self._rows.key_of(key))).rows)

    def __len__(self) -> int:
        return self._source.ask(ViewRequest()).size

    @property
    def epoch(self) -> int:
        """The number of the last epoch (micro-batch) that had rows."""
        return self._source.ask(ViewRequest()).epoch

    def scan(self, start: Any = None, stop: Any = None, limit: int = 1000) -> list[Any]:
        """Returns a range of elements in key order, all from one consistent snapshot.

        The elements have the same form as in :meth:`mrcore.Dataset.collect`.

        Args:
            start: the first key, or the leading columns of a composite key. None starts at the first row.
            stop: the exclusive upper bound. None scans to the end.
            limit: the maximum number of elements. If it is reached, scan again from the last key.
        """
        if type(limit) is not int or not 1 <= limit <= SCAN_MAX:
            raise UsageError(f"limit={limit!r}: use a number from 1 to {SCAN_MAX:,}")
        first, last = [None if key is None else self._rows.key_of(key) for key in (start, stop)]
        return self._rows.elements(self._source.ask(ViewRequest(start=first, stop=last, limit=limit)).rows)

    @property
    def _rows(self) -> RowText:
        """The codec for the view's keys and rows, created from its schema on first use."""
        if self._text is None:
            self._text = row_text(self._source.ask(ViewRequest()).form)
        return self._text
