"""Decides when an answer is late, and whether to hedge: to request the same files from another holder as well.

The first answer wins, so one slow holder does not slow down a reader (Dean and Barroso, "The Tail at Scale",
Communications of the ACM 56(2), 2013). Two rules limit the extra load:

- An answer is late if it has not begun within the 95th percentile of the last 256 answers, or four times their median
  if that is less, but never before 10 ms. The same applies to connecting, with a minimum of 50 ms.
- Each request earns a twentieth of a hedge, and at most ten hedges can be saved up. The budget starts at two, so that
  small jobs can hedge too.

:mod:`mrcore.transfer.fetch_scheduler` consults this module, and sends the requests.

The slower connection is closed, because draining it would delay other files. Tied requests would not help: requests
rarely queue, so both holders would answer.
"""

from __future__ import annotations

from collections import deque

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.fetch_ledger import Connection, Request
    from mrcore.transfer.transfer_counts import TransferCounts

HEDGES_MAX = 2  # for one request
LATE_NS_MIN = 10_000_000
CONNECT_LATE_NS_MIN = 50_000_000  # TLS takes a few round trips, and some processor time on both sides
AVOID_NS = 2_000_000_000
"""How long a holder that was late twice in a row is avoided for files that have other holders."""
NEVER = 1 << 62

_WINDOW_SIZE = 256  # the number of recent latencies kept
_MEDIAN_FACTOR = 4
_PRICE = 20  # requests needed to earn one hedge
_CREDIT = 2 * _PRICE
_CREDIT_MAX = 10 * _PRICE


class _LatencyWindow:
    """A window of recent latencies, from which the threshold for hedging is derived."""

    def __init__(self, least_ns: int) -> None:
        self._least_ns = least_ns
        # An initial guess, which matters until there are about 20 samples.
        self._latencies_ns = deque([CONNECT_LATE_NS_MIN], _WINDOW_SIZE)

    def note(self, took_ns: int) -> None:
        self._latencies_ns.append(took_ns)

    def late_ns(self) -> int:
        """Returns the 95th percentile, capped at a multiple of the median, and no less than the minimum."""
        latencies = sorted(self._latencies_ns)
        return max(
            self._least_ns,
            min(latencies[(len(latencies) * 95 - 1) // 100], _MEDIAN_FACTOR * latencies[len(latencies) // 2]),
        )


class Hedges:
    """Tracks the latency thresholds and the budget for hedged requests.

    Args:
        is_on: whether hedging is enabled.
        counts: the worker's transfer counters, or None outside a worker.

    Attributes:
        sent: how many hedges were sent.
        won: how many of them were answered first.
    """

    def __init__(self, *, is_on: bool = True, counts: TransferCounts | None = None) -> None:
        self._is_on = is_on
        self._credit = _CREDIT
        self._counts = counts
        self._connects = _LatencyWindow(CONNECT_LATE_NS_MIN)
        self._answers = _LatencyWindow(LATE_NS_MIN)
        self.sent = 0
        self.won = 0

    def connection_late_ns(self, now_ns: int) -> int:
        """Returns the time at which a connection attempt that starts now becomes late."""
        return now_ns + self._connects.late_ns() if self._is_on else NEVER

    def answer_late_ns(self, now_ns: int) -> int:
        """Returns the time at which an answer that is awaited from now on becomes late."""
        return now_ns + self._answers.late_ns() if self._is_on else NEVER

    def note_connection(self, took_ns: int) -> None:
        """Records how long it took to connect to a holder."""
        self._connects.note(took_ns)

    def note_request(self) -> None:
        """Adds the credit that an ordinary request earns to the hedge budget."""
        self._credit = min(self._credit + 1, _CREDIT_MAX)

    def note_answer(self, request: Request, connection: Connection, now_ns: int) -> None:
        """Records the latency of a request's first answer, and whether a hedged duplicate beat the original."""
        if request.since_ns is not None:
            self._answers.note(now_ns - request.since_ns)
            if self._counts is not None:
                self._counts.add_answer(now_ns - request.since_ns)
        if connection.late_ns != NEVER and not connection.is_late:
            connection.holder.late = 0
        if connection is not request.rivals[0]:
            self.won += 1
            if self._counts is not None:
                self._counts.add("hedge_won")

    def take(self) -> bool:
        """Takes one hedge from the budget. Returns False if the budget is exhausted."""
        if self._credit < _PRICE:
            return False
        self._credit -= _PRICE
        self.sent += 1
        if self._counts is not None:
            self._counts.add("hedged")
        return True
