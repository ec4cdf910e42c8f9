"""What second requests gain and cost, in a network whose time is that of the test."""

import heapq
import itertools
import random

import pytest
from data_ports import is_unsettled

from mrcore.base.ids import LossReason
from mrcore.transfer.fetch_events import (
    Ask,
    BytesWritten,
    Close,
    Connect,
    Connected,
    FileBegan,
    FileRefused,
    FileStored,
    Input,
    InputsAdded,
    Place,
    TimePassed,
)
from mrcore.transfer.fetch_hedges import Hedges
from mrcore.transfer.fetching import FetchPolicy

MS = 1_000_000
SLOW_NS = 300 * MS
FAST_NS = MS


class Network:
    """Holders that answer after a while, each request of a connection when the one before it is over.

    Args:
        delay_ns: returns how long a message and its answer take, of a holder.
        holders: how many; the next one has each file, too.
        lacking: holders that do not have the copies that they should have.
    """

    def __init__(self, delay_ns, holders, hedges, *, lacking=()):
        self.delay_ns = delay_ns
        self.count = holders
        self.lacking = lacking
        self.hedges = hedges
        self.core = FetchPolicy(hedges=hedges)
        self.now_ns = 0
        # (time, number, connection, event)
        self.number = itertools.count()
        self.coming = []
        # by connection; the latter: when its last answer is over
        self.holders = {}
        self.free_ns = {}
        self.wanted_ns = {}
        self.first_byte_ns = {}
        self.asked = 0

    def want(self, wave):
        """Wants a file of each holder."""
        told = []
        for holder in range(self.count):
            places = [Place(f"h{one}", (f"h{one}",)) for one in (holder, (holder + 1) % self.count)]
            told.append(Input(f"p0.0.{wave * self.count + holder}.1", 0, tuple(places)))
            self.wanted_ns[told[-1].name] = self.now_ns
        self.tell(InputsAdded(tuple(told)))

    def tell(self, event):
        for action in self.core.handle(event, self.now_ns):
            match action:
                case Connect(number, address):
                    self.holders[number] = address
                    self.free_ns[number] = 0
                    self.send(number, self.now_ns + 3 * self.delay_ns(address), Connected(number))
                case Ask(number):
                    self.asked += len(action.inputs)
                    self.answer(number, action)
                case Close(number):
                    del self.holders[number]

    def answer(self, number, ask):
        holder = self.holders[number]
        at_ns = max(self.now_ns + self.delay_ns(holder), self.free_ns[number])
        self.free_ns[number] = at_ns
        for one in ask.inputs:
            if holder in self.lacking and int(one.name.split(".")[2]) % self.count != int(holder[1:]):
                self.send(number, at_ns, FileRefused(number, LossReason.MISSING))
                continue
            self.send(number, at_ns, FileBegan(number, 100), one.name)
            self.send(number, at_ns, BytesWritten(number, 100))
            self.send(number, at_ns, FileStored(number))

    def send(self, number, at_ns, event, name=""):
        heapq.heappush(self.coming, (at_ns, next(self.number), number, event, name))

    def run(self, until_ns=1 << 62):
        while until_ns < 1 << 62 or is_unsettled(self.core):  # the second looks at every file
            next_ns = self.coming[0][0] if self.coming else 1 << 62
            due_ns = min(next_ns, self.core.deadline_ns or 1 << 62)
            if due_ns >= until_ns:
                self.now_ns = until_ns
                return
            self.now_ns = max(self.now_ns, due_ns)
            if due_ns < next_ns:
                self.tell(TimePassed())
                continue
            _, _, number, event, name = heapq.heappop(self.coming)
            if number in self.holders:
                if name:
                    assert name not in self.first_byte_ns
                    self.first_byte_ns[name] = self.now_ns - self.wanted_ns[name]
                self.tell(event)

    def fetch(self, waves=1000):
        """Has files wanted every 20 ms; returns the time until the first byte which one of a thousand exceeds."""
        for wave in range(waves):
            self.want(wave)
            self.run((wave + 1) * 20 * MS)
        self.run()
        times = sorted(self.first_byte_ns.values())
        assert len(times) == waves * self.count
        return times[len(times) * 999 // 1000]


def one_is_slow(holder):
    return SLOW_NS if holder == "h3" else FAST_NS


def all_are_slow_sometimes():
    rng = random.Random(1)
    return lambda holder: SLOW_NS if rng.random() < 0.01 else FAST_NS


@pytest.mark.slow
@pytest.mark.parametrize(("slow", "holders"), [(lambda: one_is_slow, 10), (all_are_slow_sometimes, 8)])
def test_hedges_take_away_four_fifths_of_the_tail_for_a_twentieth_more_requests(slow, holders):
    without, hedged = (Network(slow(), holders, Hedges(is_on=is_on)) for is_on in (False, True))
    assert without.fetch() >= SLOW_NS
    assert hedged.fetch() <= SLOW_NS // 5
    assert len(hedged.first_byte_ns) <= hedged.asked <= 1.05 * len(hedged.first_byte_ns)


def test_a_holder_without_the_copy_that_it_should_have_leaves_the_answer_to_the_first_one():
    network = Network(all_are_slow_sometimes(), 8, Hedges(), lacking=[f"h{number}" for number in range(8)])
    network.fetch(200)
    assert network.hedges.sent > network.hedges.won


def test_the_budget_for_hedges_comes_from_other_requests():
    hedges = Hedges()
    assert [hedges.take() for _ in range(3)] == [True, True, False]
    for _ in range(20):
        hedges.note_request()
    assert [hedges.take() for _ in range(2)] == [True, False]
