"""What one coordinator that lies can do to the others themselves."""

import os
import queue
import time

import msgspec
import pytest

from mrcore.distributed.coordinator.backend import LoopListener
from mrcore.distributed.pbft.clients import name_of_coordinator, number_of_coordinator
from mrcore.distributed.pbft.key_files import WORKER
from mrcore.distributed.pbft.quorum_link import QuorumLink, party_at
from mrcore.net.event_loop import EventLoop
from mrcore.wire.blob_messages import AskPiece
from mrcore.wire.greetings import Role
from tests.distributed.pbft.small_pbft import SmallPbft


@pytest.mark.parametrize("name", ["²", "9" * 5000], ids=["no number", "too long"])
def test_a_coordinator_with_an_invalid_number_crashes_no_peer(group, name):
    liar = group.seats[1]
    other = group.seats[2]
    introduce = liar._introduction
    meet = liar.on_connected
    liar._introduction = lambda to: msgspec.structs.replace(introduce(to), name=name)

    def ask(link):
        meet(link)
        link.send(msgspec.msgpack.encode(AskPiece("0" * 64, 0)))  # the answer goes to that number

    liar.on_connected = ask
    liar.loop.soon(lambda: liar._links[1]._disconnect())
    until = time.monotonic() + 20
    while other.is_alive and not any("did not identify itself" in one for one in group.notes):
        assert time.monotonic() < until
        time.sleep(0.01)
    assert other.is_alive


def test_a_coordinator_has_one_name():
    """With another one, its word would count twice, and it could end the connections of workers alone."""
    assert [number_of_coordinator(name_of_coordinator(number)) for number in (0, 3, 12)] == [0, 3, 12]
    for name in ("coordinator-00", "coordinator-03", "coordinator-", "coordinator-x", "coordinator-100"):
        assert number_of_coordinator(name) == -1


def test_a_coordinator_cannot_answer_in_the_place_of_another_one(tmp_path):
    """It has all tokens. If it also gets the other one's address, its word must not count for two."""
    group = SmallPbft(tmp_path, workers=0)
    loop = EventLoop()
    heard = queue.Queue()
    links = []
    try:
        liar = group.seats[1]
        folder = os.fsencode(tmp_path / "state-1")
        for number in (2, 4):
            group.stop_seat(number)
        with liar.loop.holding():
            listener = LoopListener(folder, group.addresses[1:2], liar._options.tokens, liar.loop, liar._admit, print)
        party = party_at(group.addresses, group.tokens_of(WORKER), Role.WORKER, "w")
        loop.soon(lambda: links.append(QuorumLink(loop, party, heard.put, heard.put, print)))
        assert "2 of 4 coordinators answer" in str(heard.get(timeout=20))
        liar.loop.soon(listener.close)
        loop.soon(links[0].close)
    finally:
        loop.close()
        group.close()


def test_files_of_steps_that_have_ended_elsewhere_are_not_kept(group):
    """A coordinator that was away takes over a state in which they are not there any more."""
    seat = group.seats[2]
    state = queue.Queue()
    seat.loop.soon(lambda: state.put(seat.machine.snapshot()))
    before = state.get()
    seat.loop.soon(lambda: seat.pin("j-p0", ["a" * 64]))
    seat.loop.soon(lambda: seat.machine.restore(before))
    seat.loop.soon(lambda: seat._files.soon(lambda: state.put(dict(seat.blobs._pins))))
    assert state.get() == {}
