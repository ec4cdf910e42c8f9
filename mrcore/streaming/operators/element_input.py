"""Runs a partition's elements through Python functions one at a time, as the map tasks of batch jobs do.

A worker in careful mode (:mod:`mrcore.streaming.worker.bad_rows`) continues after a row on which a function fails. If
the functions can produce several elements from a row or line, it runs one row at a time and buffers the elements until
all functions have returned. If a batch function fails, the batch is bisected down to single rows.
"""

from __future__ import annotations

import itertools
import os
import re
from typing import Any, NamedTuple

import msgspec

from mrcore.engine.context import Context
from mrcore.engine.operators.program import BatchFunction
from mrcore.engine.python.text_records import RecordSink, record_feed, record_steps
from mrcore.engine.python.user_code import UserCode
from mrcore.engine.text.keys import KeyFeed, is_plain
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Chain, Sink
from mrcore.kernels.python.pairs import ElementFeed
from mrcore.kernels.values.columns import Columns
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.operators import Step
    from mrcore.engine.operators.program import Program
    from mrcore.engine.spec import KeyExtraction, RowSource

WORDS_MAX = 100
"""If functions fail on more than this many words of a line, the whole line is skipped."""
_LINE = re.compile(rb"[^\n]*\n|[^\n]+")


class Reading(NamedTuple):
    """Describes a source's input and the functions that receive it.

    Attributes:
        program: the functions, as the program of a batch stage.
        keys: how text is tokenized, or None if the input consists of rows.
        source: the format and columns of the rows, if the input is not text.
    """

    program: Program
    keys: KeyExtraction | None
    source: RowSource | None


class _Batch(NamedTuple):
    """A stand-in for the reader argument of :meth:`mrcore.engine.python.row_batches.RowBatches.take`."""

    begin: int
    batch: None = None


class ElementInput:
    """Feeds batches of text or rows through a chain of Python functions.

    Args:
        sink: receives the functions' results.
        memory: the memory budget in bytes, which limits the size of an element.
        last: the sink's own steps, which run after the functions.

    Attributes:
        ctx: the context passed to the functions.
    """

    def __init__(self, reading: Reading, sink: Sink, memory: int, last: tuple[Step, ...] = ()) -> None:
        self.ctx = Context(0, "map", lambda kind, text: None)
        self._memory = memory
        self._reading = reading
        self._sink = sink
        self._last = last
        self._name = ""
        # The number of the element whose buffered results are being passed to the sink, or -1.
        self._passing = -1
        self._names = () if reading.source is None else tuple([column.name for column in reading.source.columns])
        self._buffered_results: list[Any] = []
        self._sink_chain: Chain | None = None  # receives the buffered results; None until buffering starts
        self._retried: tuple[int, int] | None = None  # the last line that was retried without its failing words
        self._feed: Any
        self._keys: KeyFeed | None = None
        program = reading.program
        keys = reading.keys
        self._yields = bool(program.batches) or any(kind in ("flat_map", "map_record") for kind, _ in program.steps)
        self._has_words = keys is not None and (keys.tokenizer != "lines" or not is_plain(keys))
        self._connect(Chain((*record_steps(reading.program, self.ctx), *last), sink, self.ctx))

    def _connect(self, chain: Chain) -> None:
        """Creates the feed that converts the input to elements and pushes them into ``chain``."""
        self._chain = chain
        (program, keys, source) = self._reading
        if keys is not None:
            self._feed = record_feed(program, keys, chain)
            self._records = RecordSink(self._feed, self._memory, not is_plain(keys))
            self._keys = KeyFeed(keys, self._records)
        elif isinstance(program.batches, BatchFunction):
            from mrcore.engine.python.row_batches import RowBatches

            self._feed = RowBatches(program.batches, chain, None, source, memoryview(bytearray(8)).cast("q"))
        else:
            self._feed = ElementFeed(chain)

    @property
    def number(self) -> int:
        """The position of the current element in its partition: its byte offset or its row index."""
        position: int = self._feed.offset if self._passing < 0 else self._passing
        return position

    def where(self) -> str:
        """Describes the location of the current element, for an error message."""
        return f"{self._name}, byte {self.number:,}" if self._keys else f"{self._name}, row {self.number + 1:,}"

    def take(self, batch: Any, name: str, first: int) -> None:
        """Runs the functions on a batch.

        If the worker is isolating bad rows (careful mode), a row on which they fail is skipped, or reading stops before
        it.

        Args:
            name: the name of the partition.
            first: the position of the batch's first byte or row.

        Raises:
            UserCodeError: a function failed.
        """
        if name != self._name:
            self._name = name
            self.ctx.open(os.fsencode(name), lambda: self.number)
        if (bad := bad_rows.current()).is_careful or self._sink_chain is not None:
            self._run_isolating_failures(batch, first, bad)
            return
        with UserCode(self.where, self._memory):
            self._run(batch, first)

    def _run(self, batch: Any, first: int) -> None:
        """Pushes a batch of text or rows through the user functions. ``first`` is its position in the partition."""
        feed = self._feed
        if self._keys is not None:
            self._keys.locate(first)
            self._keys.feed(batch, 0, len(batch), True)
        elif isinstance(feed, ElementFeed):
            feed.feed(batch.dicts(self._names), list(range(first, first + batch.rows)))
        else:
            feed.take(_Batch(first), batch)
            feed.finish()

    # ---- careful mode: isolating bad rows

    def _hold_back(self) -> Chain:
        """Redirects the functions' results to a buffer, and returns the chain that passes them on to the sink."""
        steps = record_steps(self._reading.program, self.ctx)
        hold = (
            (lambda element: self._buffered_results.append(_copied(element)))
            if self._yields
            else self._buffered_results.append
        )
        self._connect(Chain((*steps, ("filter", hold)), Sink(), self.ctx))
        return Chain(self._last, self._sink, self.ctx)

    def _run_isolating_failures(self, batch: Any, first: int, bad: bad_rows.BadRows) -> None:
        """Runs the functions on a batch so that a row on which they fail can be skipped without partial output."""
        rows = self._rows_of(batch)
        if not (self._sink_chain or self._yields or self._has_words) and (rows is not None or self._keys is not None):
            self._run_skipping_failures(batch if rows is None else rows, first, bad)
            return
        sink_chain = self._sink_chain or self._hold_back()
        self._sink_chain = sink_chain
        # A piece is a range of rows or lines. These are the offsets of the rows or lines in the batch.
        offsets: Sequence[int] = range(batch.rows + 1) if self._keys is None else _line_offsets(batch)
        pieces = self._pieces(offsets, first, bad.history.known)
        retry_stack = list[tuple[int, int]]()
        feed = self._feed
        results = self._buffered_results
        while True:
            try:
                with UserCode(self.where, self._memory):
                    while piece := retry_stack.pop() if retry_stack else next(pieces, None):
                        start = offsets[piece[0]]
                        stop = offsets[piece[1]]
                        self._passing = -1
                        results.clear()
                        if rows is None:
                            self._run_piece(batch, start, stop, first)
                        else:
                            feed.feed([rows[start]], [first + start])
                        self._passing = first + start
                        sink_chain.push_all(results, "flat_map")
                return
            except UserCodeError as error:
                assert piece is not None
                if not self._recover(error, piece, retry_stack, first + start - bad.first, bad):
                    return

    def _run_skipping_failures(self, batch: Any, first: int, bad: bad_rows.BadRows) -> None:
        """Runs a list of rows, or lines of text, resuming after each one that fails.

        Each row must produce at most one element, so that a failure leaves no partial output.
        """
        feed = self._feed
        start = 0
        feed.skip = bad.history.known or None
        while start < len(batch):
            try:
                with UserCode(self.where, self._memory):
                    if self._keys is None:
                        feed.feed(batch[start:], list(range(first + start, first + len(batch))))
                    else:
                        self._run(batch[start:], first + start)
                break
            except UserCodeError as error:
                if not bad.skip_failed(feed.offset - bad.first, error, self._reason_of(error)):
                    break
                failed_offset = feed.offset - first
                start = failed_offset + 1 if self._keys is None else next(_LINE.finditer(batch, failed_offset)).end()
        feed.skip = None

    def _reason_of(self, error: UserCodeError) -> str:
        """Returns why the current element failed, or re-raises the error if the element is not its cause."""
        reason = bad_rows.reason_of(error, self.where())
        if not bad_rows.is_row_error(error) or reason == str(error):  # the sink may run a function on many rows
            raise error
        return reason

    def _pieces(self, offsets: Sequence[int], first: int, known_bad: frozenset[int]) -> Iterator[tuple[int, int]]:
        """Returns the (start, stop) row ranges to run one at a time, omitting the rows that are known to fail."""
        count = len(offsets) - 1
        if self._reading.program.batches is None:
            return (
                (index, index + 1) for index in range(count) if not known_bad or first + offsets[index] not in known_bad
            )
        gaps = [
            -1,
            *[index for index in range(count if known_bad else 0) if first + offsets[index] in known_bad],
            count,
        ]
        return ((before + 1, stop) for before, stop in itertools.pairwise(gaps) if before + 1 < stop)

    def _rows_of(self, batch: Any) -> list[dict[str, Any]] | None:
        """Returns the rows as dicts, or None if the functions do not take single rows or a value is invalid JSON."""
        try:
            return batch.dicts(self._names) if isinstance(self._feed, ElementFeed) else None
        except msgspec.DecodeError:
            return None

    def _run_piece(self, batch: Any, start: int, stop: int, first: int) -> None:
        """Runs the functions on the rows or bytes of a batch from ``start`` to ``stop``."""
        if self._keys is not None:
            self._records.open(b"%d" % (first + start))  # so that the offsets of words depend on their line alone
            self._run(batch[start:stop], first + start)
            self._feed.skip = None
        elif isinstance(self._feed, ElementFeed):
            self._passing = first + start
            self._feed.feed(batch.dicts(self._names, start, stop), [first + start])
        else:
            part = Columns(batch.types)
            part.copy_rows(batch, start, stop)
            self._run(part, first + start)

    def _recover(
        self,
        error: UserCodeError,
        piece: tuple[int, int],
        retry_stack: list[tuple[int, int]],
        index: int,
        bad: bad_rows.BadRows,
    ) -> bool:
        """Handles a failure in a range of rows: bisects the range, or skips its single row or failing word.

        Ranges to run again are pushed onto ``retry_stack``. Returns False if reading must stop before this range.
        """
        (start, stop) = piece
        keys = self._reading.keys
        # The sink has refused one of several elements.
        sink_failed = self._passing >= 0 and len(self._buffered_results) > 1
        reason = self._reason_of(error)
        skipped_words = self._feed.skip or set()
        if sink_failed and stop - start > 1:
            raise error
        retries = self._has_words and self._passing < 0 and self._reading.program.batches is None
        failed_words = {*skipped_words, self._feed.offset}
        if keys is not None:
            self._connect(self._chain)  # the expanders may hold a part of the line
        if stop - start > 1:
            retry_stack += [((start + stop) // 2, stop), (start, (start + stop) // 2)]
            return True
        if piece is not self._retried and not bad.skip_failed(index, error, reason, is_partial=retries or sink_failed):
            if sink_failed:
                raise error
            return False
        # As in a batch job, the line's other words are kept.
        if retries and len(failed_words) <= WORDS_MAX and failed_words != skipped_words:
            self._feed.skip = failed_words
            self._retried = piece
            retry_stack.append(piece)
        return True


def _line_offsets(text: memoryview) -> list[int]:
    """Returns where each line begins, and the end of the last one."""
    return [0, *[line.end() for line in _LINE.finditer(text)]]


def _copied(element: Any) -> Any:
    """Returns a shallow copy, because a generator may change an element after it has yielded it."""
    if type(element) in (tuple, list):
        return type(element)([item.copy() if type(item) in (dict, list) else item for item in element])
    return element.copy() if type(element) is dict else element
