"""The policy of fetches in a world of holders that fail in every way: all files come whole, once, or are reported."""

import random
from collections import deque

import pytest
from data_ports import is_unsettled
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore.base.ids import LossReason
from mrcore.transfer.fetch_events import (
    Ask,
    BytesWritten,
    Close,
    Connect,
    Connected,
    ConnectionBroke,
    Discard,
    FileBegan,
    FileRefused,
    FilesRemoved,
    FileStored,
    HolderBusy,
    Input,
    InputsAdded,
    Place,
    ReportLost,
    StillWanted,
    TimePassed,
)
from mrcore.transfer.fetch_hedges import HEDGES_MAX
from mrcore.transfer.fetch_scheduler import CONNECTIONS_MAX, HOLDERS_MAX
from mrcore.transfer.fetch_sizes import IN_FLIGHT_MAX
from mrcore.transfer.fetching import FetchPolicy
from mrcore.wire.fetch_messages import NAMES_MAX, WHOLE, answer_body_size

SECOND = 1_000_000_000
MOODS = (
    "sound", "sound", "refuses", "dark", "stalls", "breaks", "breaks at once", "busy", "drips", "swallows", "changing",
)  # fmt: skip


class Answering:
    """A request that a holder answers: the files and what is left to be sent."""

    def __init__(self, ask):
        self.inputs = list(ask.inputs)
        self.place = 0
        self.left = ask.bytes_max
        self.began = False
        self.to_come = 0  # of the file that is due
        self.bytes_max = ask.bytes_max


class World:
    """Holders, a network and a disk; checks each action against the bounds.

    Args:
        moods: of the holders, by name.
        sizes: of all files, by name. A file that is not in it exists nowhere.
        damaged: (holder, name) of copies whose bytes do not hold.
    """

    def __init__(self, moods, sizes, damaged=(), seed=0, in_flight_max=IN_FLIGHT_MAX):
        self.moods = moods
        self.sizes = sizes
        self.damaged = frozenset(damaged)
        self.rng = random.Random(seed)
        self.in_flight_max = in_flight_max
        self.core = FetchPolicy(in_flight_max)
        self.now_ns = SECOND
        self.steps = 0
        self.connections = {}  # number -> [holder, is_open, requests, when it can speak next]
        self.written = {}
        self.stored = []
        self.lost = []
        self.stored_at = {}
        self.is_heard = {}

    def tell(self, event):
        for action in self.core.handle(event, self.now_ns):
            self.take(action)
        self.check()

    def take(self, action):
        match action:
            case Connect(number, address, in_small_packets):
                assert number not in self.connections
                holder = address.partition(":")[0]
                self.is_heard[holder] = in_small_packets or self.moods[holder] != "swallows"
                after_ns = 1.9 * SECOND if self.moods[holder] == "late" else 0
                self.connections[number] = [holder, False, deque(), self.now_ns + after_ns]
            case Ask(number, inputs, offset, _):
                _, is_open, requests, _ = self.connections[number]
                assert is_open and 0 < len(inputs) <= NAMES_MAX and len({one.partition for one in inputs}) == 1
                for place, one in enumerate(inputs):
                    before = [other for other in requests if one.key in [x.key for x in other.inputs[other.place :]]]
                    assert len(before) <= (place == 0), "asked for twice"
                    to_come = sum(other.to_come for other in before)
                    assert (0 if place else offset) == self.written.get(one.key, 0) + to_come
                    assert one.key not in self.stored
                requests.append(Answering(action))
            case Close(number):
                del self.connections[number]
            case Discard(one):
                assert self.written.pop(one.key) >= 0
            case ReportLost(one, reason, holder):
                assert one.key not in self.stored
                assert one.key not in self.written
                self.lost.append((one.name, reason, holder))

    def check(self):
        holders = [holder for holder, *_ in self.connections.values()]
        assert len(set(holders)) <= HOLDERS_MAX
        assert all(holders.count(holder) <= CONNECTIONS_MAX for holder in set(holders))
        in_flight = sum(one.left for _, _, requests, _ in self.connections.values() for one in requests)
        assert in_flight <= self.in_flight_max
        where = {}
        for number, (_, _, requests, _) in self.connections.items():
            for request in requests:
                for one in request.inputs[request.place :]:
                    where.setdefault(one.key, {})[number] = request.began or request.place > 0
        for begun in where.values():
            assert len(begun) <= 1 + (HEDGES_MAX if not any(begun.values()) else 0), (
                "others are asked for what has begun"
            )

    def run(self, until=lambda: False, steps_max=20_000):
        """Plays until all files are settled."""
        while is_unsettled(self.core) and not until():
            self.steps += 1
            assert self.steps < steps_max, "it does not end"
            ready = {number: state[3] for number, state in self.connections.items() if self.can_speak(*state[:3])}
            assert ready or self.core.deadline_ns is not None, "it waits for nothing"
            first_ns = min(ready.values(), default=1 << 62)
            if self.core.deadline_ns is None or first_ns < self.core.deadline_ns:
                self.now_ns = max(self.now_ns + 1000, first_ns)
                self.speak(self.rng.choice([number for number, at_ns in ready.items() if at_ns <= self.now_ns]))
            else:
                self.now_ns = max(self.now_ns, self.core.deadline_ns)
                self.tell(TimePassed())

    def can_speak(self, holder, is_open, requests):
        mood = self.moods[holder]
        if mood == "dark" or (mood == "stalls" and is_open and self.rng.random() < 0.7):
            return False
        return not is_open or (bool(requests) and self.is_heard[holder])

    def speak(self, number):
        holder, is_open, requests, _ = self.connections[number]
        mood = self.moods[holder]
        if mood == "changing":
            mood = self.rng.choice(MOODS[:-1])
        due = requests[0] if requests else None
        breaks = {"refuses": 1, "breaks": 0.1, "breaks at once": is_open}
        breaks["tears"] = due is not None and due.to_come > 0 and due.left < due.bytes_max
        breaks["has a bad file"] = due is not None and due.inputs[due.place].name == "p0.0.0.1"
        if self.rng.random() < breaks.get(mood, 0):
            del self.connections[number]
            return self.tell(ConnectionBroke(number))
        if not is_open:
            self.connections[number][1:] = True, requests, self.now_ns + (4.9 * SECOND if mood == "late" else 0)
            return self.tell(Connected(number))
        if mood in ("drips", "late"):
            self.connections[number][3] = self.now_ns + (4 if mood == "drips" else 4.9) * SECOND
        if mood == "busy" and not requests[0].began:
            requests.popleft()
            return self.tell(HolderBusy(number, self.rng.choice((0, SECOND // 5, 900 * SECOND))))
        return self.answer(number, holder, requests[0], 0.03 if mood == "drips" else 1)

    def answer(self, number, holder, request, part):
        one = request.inputs[request.place]
        written = self.written.get(one.key, 0)
        if not request.began:
            if one.name not in self.sizes:
                self.next(number, request)
                return self.tell(FileRefused(number, LossReason.MISSING))
            request.began = True
            size = self.sizes[one.name]
            self.written.setdefault(one.key, 0)
            request.to_come = answer_body_size(size, written, request.left)
            if request.to_come == request.left:
                del request.inputs[request.place + 1 :]
            self.tell(FileBegan(number, size))
        elif request.to_come:
            count = min(self.rng.randint(1, request.to_come), 1 + int(part * self.sizes[one.name]))
            request.to_come = request.to_come - count
            request.left = request.left - count
            self.written[one.key] = written + count
            if not request.left and written + count < self.sizes[one.name]:
                self.next(number, request)
            self.tell(BytesWritten(number, count))
        else:
            self.next(number, request)
            if (holder, one.name) in self.damaged:
                return self.tell(FileRefused(number, LossReason.CORRUPT))
            assert written == self.sizes[one.name] and one.key not in self.stored
            self.stored.append(one.key)
            self.stored_at[one.name] = self.now_ns
            self.tell(FileStored(number))
        return None

    def next(self, number, request):
        request.place = request.place + 1
        request.began = False
        if request.place == len(request.inputs) or not request.left:
            self.connections[number][2].popleft()


def place(holder):
    return Place(holder, (f"{holder}:1", f"{holder}:2"))


def wanted(name, *holders, partition=3):
    return Input(name, partition, tuple(map(place, holders)))


holders = st.integers(0, 11).map("h{}".format)
files = st.lists(
    st.tuples(
        st.lists(holders, min_size=1, max_size=3, unique=True),
        st.sampled_from((0, 1, 700, 10_000, 3 << 20, 80 << 20, None)),
        st.sampled_from((WHOLE, 3)),
        st.booleans(),
    ),
    max_size=40,
)


@settings(deadline=None)
@given(
    st.lists(st.sampled_from(MOODS), min_size=12, max_size=12),
    files,
    st.sampled_from((5000, IN_FLIGHT_MAX)),
    st.integers(0, 1 << 30),
)
def test_each_file_comes_whole_and_once_or_is_reported_once(moods, files, in_flight_max, seed):
    sizes = {f"p0.0.{at}.1": size for at, (_, size, _, _) in enumerate(files) if size is not None}
    if in_flight_max == 5000:
        sizes = {name: min(size, 50_000) for name, size in sizes.items()}
    damaged = [(names[0], f"p0.0.{at}.1") for at, (names, _, _, is_damaged) in enumerate(files) if is_damaged]
    world = World({f"h{at}": mood for at, mood in enumerate(moods)}, sizes, damaged, seed, in_flight_max)
    inputs = [wanted(f"p0.0.{at}.1", *names, partition=part) for at, (names, _, part, _) in enumerate(files)]
    while inputs:  # some are told while others are fetched
        count = world.rng.randint(1, 20)
        told = inputs[:count]
        inputs = inputs[count:]
        world.tell(InputsAdded(tuple(told)))
        steps = world.steps + world.rng.randint(0, 50)
        world.run(until=lambda steps=steps: world.steps >= steps)
    world.run()
    settled = sorted([key[0] for key in world.stored] + [name[:-2] for name, _, _ in world.lost])
    assert len(set(settled)) == len(settled)
    for name, reason, holder in world.lost:
        names, size, _, _ = files[int(name.split(".")[2])]
        assert holder in names
        assert (reason is LossReason.MISSING) <= (size is None)
        assert (reason is LossReason.CORRUPT) <= ((names[0], name) in damaged)


@settings(deadline=None)
@given(st.lists(st.sampled_from(MOODS), min_size=12, max_size=12), files, st.integers(0, 1 << 30))
def test_new_locations_may_be_announced_at_any_time(moods, files, seed):
    """Some are of another attempt, and some come after a file was lost. Each answer is still the last one or none."""
    sizes = {f"p0.0.{at}.{attempt}": one[1] or 0 for at, one in enumerate(files) for attempt in (1, 2, 3)}
    world = World({f"h{at}": mood for at, mood in enumerate(moods)}, sizes, seed=seed)
    last = {}
    lost = {}
    for _ in range(3 * len(files)):
        at = world.rng.randrange(len(files))
        attempt = max(last.get(at, 1), world.rng.randint(1, 3))
        was_stored = (f"p0.0.{at}", 3, None) in world.stored
        names = world.rng.sample([f"h{number}" for number in range(12)], 2)
        lost[at] = len(world.lost)
        told(world, wanted(f"p0.0.{at}.{attempt}", *names))
        last[at] = last[at] if was_stored else attempt
        steps = world.steps + world.rng.randint(0, 60)
        world.run(until=lambda steps=steps: world.steps >= steps)
    world.run()
    assert len(set(world.stored)) == len(world.stored)
    for at, attempt in last.items():
        name = f"p0.0.{at}.{attempt}"
        assert (name in world.stored_at) != (name in [one[0] for one in world.lost[lost[at] :]])


def told(world, *inputs):
    world.tell(InputsAdded(inputs))
    return world


def test_a_holder_that_does_not_answer_is_given_up_in_seconds():
    for mood, seconds in (("refuses", 1.7), ("dark", 4 * 2 + 1.7), ("busy", 60)):
        world = told(World({"a": mood}, {"p0.0.0.1": 5}), wanted("p0.0.0.1", "a"), wanted("p0.0.1.1", "a"))
        world.run()
        assert [lost[1:] for lost in world.lost] == [(LossReason.UNREACHABLE, "a")] * 2
        assert seconds <= world.now_ns / SECOND - 1 < seconds + 3


def test_a_holder_whose_large_packets_get_lost_is_asked_for_small_ones():
    world = told(World({"a": "swallows"}, {"p0.0.0.1": 5000}), wanted("p0.0.0.1", "a"))
    world.run()
    assert world.stored and 5 <= world.now_ns / SECOND - 1 < 6


def test_each_try_takes_the_next_address():
    core = FetchPolicy()
    number = 0
    tried = []
    actions = core.handle(InputsAdded((wanted("p0.0.0.1", "a"),)), 0)
    while is_unsettled(core):
        tried += [action.address for action in actions if isinstance(action, Connect)]
        number += any(isinstance(action, Connect) for action in actions)
        event = ConnectionBroke(number) if actions else TimePassed()
        actions = core.handle(event, core.deadline_ns)
    assert tried == ["a:1", "a:2", "a:1", "a:2"]


def test_another_holder_is_asked_as_soon_as_the_first_one_fails():
    sizes = {f"p0.0.{at}.1": 9 << 20 for at in range(20)}
    world = told(World({"a": "dark", "b": "sound"}, sizes), *[wanted(name, "a", "b") for name in sizes])
    world.run()
    assert len(world.stored) == 20 and world.now_ns < 3.1 * SECOND


def test_a_network_that_breaks_again_and_again_gives_a_file_in_the_end():
    world = told(World({"a": "tears"}, {"p0.0.0.1": 80 << 20}), wanted("p0.0.0.1", "a"))
    world.run()
    assert world.stored and next(world.core._scheduler._numbers) > 10


def test_a_file_that_breaks_each_connection_does_not_block_the_others():
    sizes = {f"p0.0.{at}.1": 9 << 20 for at in range(20)}
    world = told(World({"a": "has a bad file"}, sizes), *[wanted(name, "a") for name in sizes])
    world.run()
    assert len(world.stored) == 19 and [one[0] for one in world.lost] == ["p0.0.0.1"]


def test_holders_whose_turns_end_before_they_give_anything_are_given_up():
    sizes = {f"p0.0.{at}.1": 5 for at in range(9)}
    world = told(
        World(dict.fromkeys(map("h{}".format, range(9)), "late"), sizes),
        *[wanted(f"p0.0.{at}.1", f"h{at}") for at in range(9)],
    )
    world.run(steps_max=2000)


@pytest.mark.slow
def test_slow_holders_do_not_keep_the_others_waiting():
    moods = {f"h{at}": "drips" if at < 20 else "sound" for at in range(24)}
    sizes = {f"p0.0.{at}.1": 80 << 20 for at in range(24)}
    world = told(World(moods, sizes), *[wanted(f"p0.0.{at}.1", f"h{at}") for at in range(24)])
    world.run(until=lambda: len(world.stored_at) >= 4)
    assert sorted(world.stored_at) == [f"p0.0.{at}.1" for at in range(20, 24)]


def test_the_later_of_two_outputs_of_one_task_is_used():
    sizes = {"p0.0.0.1": 9 << 20, "p0.0.0.2": 9 << 20, "p0.0.1.1": 9 << 20}
    world = told(World({"a": "sound", "b": "sound"}, sizes), wanted("p0.0.0.1", "a"), wanted("p0.0.1.1", "a"))
    world.run(until=lambda: world.written)
    told(world, wanted("p0.0.0.2", "b")).run()
    assert set(world.stored_at) == {"p0.0.0.2", "p0.0.1.1"}
    told(world, wanted("p0.0.0.3", "b"))
    assert not is_unsettled(world.core)  # all attempts of a task write the same bytes


def test_a_file_that_its_reader_has_removed_can_be_fetched_again():
    world = told(World({"a": "sound"}, {"p0.0.0.1": 5}), wanted("p0.0.0.1", "a"))
    world.run()
    (key,) = world.stored
    world.tell(FilesRemoved((key,)))
    world.stored.clear(), world.written.clear()
    told(world, wanted("p0.0.0.1", "a")).run()
    assert world.stored == [key]


def test_outputs_are_told_apart_by_task_and_not_by_attempt():
    names = ["p0.1.7", "p0.1.7.2", "p0.1.7.3", "p0.1.7.part-2", "p0.1.7.2.part-2", "p0.1.7.2.part-3", "p0.1.2", "p0.7"]
    keys = [wanted(name, "a").key[0] for name in names]
    assert keys == ["p0.1.7"] * 3 + ["p0.1.7.part-2"] * 2 + ["p0.1.7.part-3", "p0.1.2", "p0.7"]


def test_a_lost_file_is_fetched_from_a_location_announced_later():
    world = told(World({"a": "refuses", "b": "sound"}, {"p0.0.0.1": 5}), wanted("p0.0.0.1", "a"))
    world.run()
    assert len(world.lost) == 1
    told(world, wanted("p0.0.0.1", "b")).run()
    assert world.stored_at and len(world.lost) == 1


def test_requesting_a_lost_file_again_retries_its_holder_after_a_pause():
    for mood, seconds in (("refuses", 1), ("dark", 1 + 2)):
        world = told(World({"a": mood, "b": "sound"}, {"p0.0.0.1": 5}), wanted("p0.0.0.1", "a"))
        world.run()
        since_ns = world.now_ns
        world.tell(StillWanted(wanted("p0.0.0.1", "a")))
        world.run()
        assert (len(world.lost), round((world.now_ns - since_ns) / SECOND, 1)) == (2, seconds)
        world.tell(StillWanted(wanted("p0.0.0.1", "a")))
        world.moods["a"] = "sound"
        world.run()
        assert world.stored_at and len(world.lost) == 2
        told(world, wanted("p0.0.0.2", "b"))
        world.tell(StillWanted(wanted("p0.0.0.1", "a")))
        world.run()
        assert len(world.stored) == 1, "who insists on what is there, or has changed, gets nothing new"


def test_a_damaged_file_is_fetched_once_more_and_elsewhere_if_it_can_be():
    for holders, damaged, stored in ((("a",), "a", 0), (("a", "b"), "a", 1), (("a", "b"), "ab", 0)):
        world = World({"a": "sound", "b": "sound"}, {"p0.0.0.1": 5}, [(holder, "p0.0.0.1") for holder in damaged])
        told(world, wanted("p0.0.0.1", *holders)).run()
        assert len(world.stored) == stored
        assert world.lost == ([] if stored else [("p0.0.0.1", LossReason.CORRUPT, holders[-1])])
