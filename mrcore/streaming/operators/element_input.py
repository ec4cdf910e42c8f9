"""Runs what partitions have through Python functions, one element after the other, as map tasks of batch jobs do.

A careful worker (:mod:`mrcore.streaming.worker.bad_rows`) goes on behind a row on which a function fails. If the
functions may make several elements of a row or line, it runs one at a time, and holds these back until all functions
have returned. A function of batches gets halves of a batch on which it has failed, down to single rows.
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
"""If functions fail on more words of a line, all of it is skipped."""
_LINE = re.compile(rb"[^\n]*\n|[^\n]+")


class Reading(NamedTuple):
    """What is read, and the functions that get it.

    Attributes:
        program: of a stage of a batch job.
        keys: of the text; None: rows are read.
        source: of the rows.
    """

    program: Program
    keys: KeyExtraction | None
    source: RowSource | None


class _Batch(NamedTuple):
    """What stands for the reader of a batch; see :meth:`mrcore.engine.python.row_batches.RowBatches.take`."""

    begin: int
    batch: None = None


class ElementInput:
    """Takes batches of text or rows.

    Args:
        sink: takes what the functions make.
        memory: bytes; an element may take a part of them.
        last: steps behind the functions that belong to the sink.

    Attributes:
        ctx: of the functions.
    """

    def __init__(self, reading: Reading, sink: Sink, memory: int, last: tuple[Step, ...] = ()) -> None:
        self.ctx = Context(0, "map", lambda kind, text: None)
        self._memory = memory
        self._reading = reading
        self._sink = sink
        self._last = last
        # the number of the element whose results go on, if they were held back
        self._name = ""
        self._passing = -1
        self._names = () if reading.source is None else tuple([column.name for column in reading.source.columns])
        self._made: list[Any] = []
        self._rest: Chain | None = None  # takes what was held back; None: nothing is
        self._retried: tuple[int, int] | None = None  # the last line that ran again without some words
        self._feed: Any
        self._keys: KeyFeed | None = None
        program = reading.program
        keys = reading.keys
        self._yields = bool(program.batches) or any(kind in ("flat_map", "map_record") for kind, _ in program.steps)
        self._has_words = keys is not None and (keys.tokenizer != "lines" or not is_plain(keys))
        self._connect(Chain((*record_steps(reading.program, self.ctx), *last), sink, self.ctx))

    def _connect(self, chain: Chain) -> None:
        """Makes what feeds a chain."""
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
        """Of the element at work in its partition: its first byte, or the number of rows before it."""
        found: int = self._feed.offset if self._passing < 0 else self._passing
        return found

    def where(self) -> str:
        """Names the element at work, for an error message."""
        return f"{self._name}, byte {self.number:,}" if self._keys else f"{self._name}, row {self.number + 1:,}"

    def take(self, batch: Any, name: str, first: int) -> None:
        """Runs a batch of a partition. A careful worker skips the rows on which functions fail, or stops before one.

        Args:
            name: of the partition.
            first: number of the first byte or row.

        Raises:
            UserCodeError: a function failed.
        """
        if name != self._name:
            self._name = name
            self.ctx.open(os.fsencode(name), lambda: self.number)
        if (bad := bad_rows.current()).is_careful or self._rest is not None:
            self._take_carefully(batch, first, bad)
            return
        with UserCode(self.where, self._memory):
            self._run(batch, first)

    def _run(self, batch: Any, first: int) -> None:
        feed = self._feed
        if self._keys is not None:
            self._keys.locate(first)
            self._keys.feed(batch, 0, len(batch), True)
        elif isinstance(feed, ElementFeed):
            feed.feed(batch.dicts(self._names), list(range(first, first + batch.rows)))
        else:
            feed.take(_Batch(first), batch)
            feed.finish()

    # ---- with care ----------------------------------------------------------------------------------

    def _hold_back(self) -> Chain:
        """Ends the chain with a list, and returns what takes the elements in it."""
        steps = record_steps(self._reading.program, self.ctx)
        hold = (lambda made: self._made.append(_copied(made))) if self._yields else self._made.append
        self._connect(Chain((*steps, ("filter", hold)), Sink(), self.ctx))
        return Chain(self._last, self._sink, self.ctx)

    def _take_carefully(self, batch: Any, first: int, bad: bad_rows.BadRows) -> None:
        rows = self._rows_of(batch)
        if not (self._rest or self._yields or self._has_words) and (rows is not None or self._keys is not None):
            self._take_around(batch if rows is None else rows, first, bad)
            return
        rest = self._rest or self._hold_back()
        self._rest = rest
        # A piece is a range of rows or lines, of which these are the places in the batch.
        places: Sequence[int] = range(batch.rows + 1) if self._keys is None else _places_of_lines(batch)
        left = self._pieces(places, first, bad.history.known)
        again = list[tuple[int, int]]()
        feed = self._feed
        made = self._made
        while True:
            try:
                with UserCode(self.where, self._memory):
                    while piece := again.pop() if again else next(left, None):
                        start = places[piece[0]]
                        stop = places[piece[1]]
                        self._passing = -1
                        made.clear()
                        if rows is None:
                            self._run_piece(batch, start, stop, first)
                        else:
                            feed.feed([rows[start]], [first + start])
                        self._passing = first + start
                        rest.push_all(made, "flat_map")
                return
            except UserCodeError as error:
                assert piece is not None
                if not self._recover(error, piece, again, first + start - bad.first, bad):
                    return

    def _take_around(self, batch: Any, first: int, bad: bad_rows.BadRows) -> None:
        """Runs a list of rows, or lines, of which each gives one element at most: a failure leaves nothing behind."""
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
                at = feed.offset - first
                start = at + 1 if self._keys is None else next(_LINE.finditer(batch, at)).end()
        feed.skip = None

    def _reason_of(self, error: UserCodeError) -> str:
        """Returns why the element at work has failed, or raises the error if that is not to blame."""
        reason = bad_rows.reason_of(error, self.where())
        if not bad_rows.is_of_row(error) or reason == str(error):  # the sink may run a function on many rows
            raise error
        return reason

    def _pieces(self, places: Sequence[int], first: int, known: frozenset[int]) -> Iterator[tuple[int, int]]:
        """Yields what to run at a time, without the rows that are known to fail."""
        count = len(places) - 1
        if self._reading.program.batches is None:
            return ((at, at + 1) for at in range(count) if not known or first + places[at] not in known)
        gaps = [-1, *[at for at in range(count if known else 0) if first + places[at] in known], count]
        return ((before + 1, stop) for before, stop in itertools.pairwise(gaps) if before + 1 < stop)

    def _rows_of(self, batch: Any) -> list[dict[str, Any]] | None:
        """Returns the rows as functions take them one by one; None if they do not, or if a value is no JSON."""
        try:
            return batch.dicts(self._names) if isinstance(self._feed, ElementFeed) else None
        except msgspec.DecodeError:
            return None

    def _run_piece(self, batch: Any, start: int, stop: int, first: int) -> None:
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
        again: list[tuple[int, int]],
        index: int,
        bad: bad_rows.BadRows,
    ) -> bool:
        """Skips the row that has failed, or adds to the pieces to run again. Returns False to stop before the piece."""
        (start, stop) = piece
        keys = self._reading.keys
        is_passed = self._passing >= 0 and len(self._made) > 1  # the sink has refused one of several elements
        reason = self._reason_of(error)
        words = self._feed.skip or set()
        if is_passed and stop - start > 1:
            raise error
        retries = self._has_words and self._passing < 0 and self._reading.program.batches is None
        failed = {*words, self._feed.offset}
        if keys is not None:
            self._connect(self._chain)  # the expanders may hold a part of the line
        if stop - start > 1:
            again += [((start + stop) // 2, stop), (start, (start + stop) // 2)]
            return True
        if piece is not self._retried and not bad.skip_failed(index, error, reason, is_partial=retries or is_passed):
            if is_passed:
                raise error
            return False
        if retries and len(failed) <= WORDS_MAX and failed != words:  # as in a batch job, the other words count
            self._feed.skip = failed
            self._retried = piece
            again.append(piece)
        return True


def _places_of_lines(text: memoryview) -> list[int]:
    """Returns where each line begins, and the end of the last one."""
    return [0, *[line.end() for line in _LINE.finditer(text)]]


def _copied(element: Any) -> Any:
    """Returns a shallow copy, because a generator may change an element after it has yielded it."""
    if type(element) is tuple:
        return tuple([one.copy() if type(one) in (dict, list) else one for one in element])
    return element.copy() if type(element) in (dict, list) else element
