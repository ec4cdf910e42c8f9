"""Says when a holder's answer is late, and whether another holder may be asked for the same files, too: a hedge.

The first answer wins, so one slow holder does not make a reader slow (Dean and Barroso, "The Tail at Scale",
Communications of the ACM 56(2), 2013). Two things keep hedges from becoming a load of their own:

- An answer is late when it has not begun after the time that 95 % of the last 256 took, and never before 10 ms. If many
  were slow, four times the median counts instead. The same holds for connections, with 50 ms.
- Each request pays for a twentieth of a hedge, and at most ten are saved up. Two may come before anything is paid, so
  that small jobs have them, too.

:mod:`mrcore.transfer.fetch_asking` asks this module, and sends the requests.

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
"""How long files that others have, too, are not asked of a holder that was late twice in a row."""
NEVER = 1 << 62

_TIMES = 256  # that count
_MEDIANS = 4
_PRICE = 20  # requests that pay for a hedge
_CREDIT = 2 * _PRICE
_CREDIT_MAX = 10 * _PRICE


class _Times:
    """How long something took the last times, and so from when on it is late."""

    def __init__(self, least_ns: int) -> None:
        self._least_ns = least_ns
        self._took = deque([CONNECT_LATE_NS_MIN], _TIMES)  # a guess, which counts until there are 20 others

    def note(self, took_ns: int) -> None:
        self._took.append(took_ns)

    def late_ns(self) -> int:
        took = sorted(self._took)
        return max(self._least_ns, min(took[(len(took) * 95 - 1) // 100], _MEDIANS * took[len(took) // 2]))


class Hedges:
    """See the module.

    Args:
        is_on: whether any holder is ever late.
        counts: of the worker, if this is one.

    Attributes:
        sent: how many hedges were sent.
        won: how many of them were answered first.
    """

    def __init__(self, *, is_on: bool = True, counts: TransferCounts | None = None) -> None:
        self._is_on = is_on
        self._credit = _CREDIT
        self._counts = counts
        self._connects = _Times(CONNECT_LATE_NS_MIN)
        self._answers = _Times(LATE_NS_MIN)
        self.sent = 0
        self.won = 0

    def connection_late_ns(self, now_ns: int) -> int:
        """Returns when a connection that is begun now is late."""
        return now_ns + self._connects.late_ns() if self._is_on else NEVER

    def answer_late_ns(self, now_ns: int) -> int:
        """Returns when an answer that is expected from now on is late."""
        return now_ns + self._answers.late_ns() if self._is_on else NEVER

    def note_connection(self, took_ns: int) -> None:
        """Notes how long it took to connect to a holder."""
        self._connects.note(took_ns)

    def note_request(self) -> None:
        """Notes that a request was sent that is no hedge."""
        self._credit = min(self._credit + 1, _CREDIT_MAX)

    def note_answer(self, request: Request, connection: Connection, now_ns: int) -> None:
        """Notes which connection was the first to answer a request, and how long the reader has waited for it."""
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
        """Whether a hedge may be sent. If so, it is paid."""
        if self._credit < _PRICE:
            return False
        self._credit -= _PRICE
        self.sent += 1
        if self._counts is not None:
            self._counts.add("hedged")
        return True
