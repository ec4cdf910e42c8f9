"""What drives a replica."""

import time
from types import SimpleNamespace

import pytest

from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import Batch, Kind, Request
from mrcore.cluster.pbft.outbox import Outbox
from mrcore.distributed.pbft.clients import name_of_coordinator
from mrcore.distributed.pbft.pbft_runner import Identity, PbftRunner
from mrcore.distributed.pbft.step_loop import StepLoop
from mrcore.wire.ordered_messages import decode_ordered


@pytest.fixture
def runner():
    """That of coordinator 2, which has nobody to speak with."""
    disk = SimpleNamespace(kept={}, write=lambda writes: None, close=lambda: None)
    me = Identity(1, lambda data: b"", lambda who, data, signature: True)
    owner = SimpleNamespace(send=lambda to, message: None)
    machine = SimpleNamespace(pause_ns=1, admits=lambda request: request.data != b"old")
    runner = PbftRunner(StepLoop(), me, PbftConfig(), disk, machine, owner)
    yield runner
    runner.close()


def test_a_coordinator_still_proposes_ticks_after_its_clock_is_set_back(runner):
    name = name_of_coordinator(1)
    later = time.time_ns() + 3600 * 10**9
    requests = runner.replica.execution.requests
    requests.replies[name] = later, b"", time.time_ns()  # it has said so before the clock was set
    runner.work(time.monotonic_ns() + 10**9)
    assert requests.waiting[name].sequence == later + 1


def test_a_client_that_is_gone_is_named_once(runner):
    """A coordinator may be cut off for weeks, and notices every half a minute that its clients are gone."""
    for _ in range(3):
        runner.report_lost_client("a", 1, is_broken=True)
        runner.report_lost_client("b", 1, is_broken=False)
    runner.work(time.monotonic_ns() + 10**9)
    data = runner.replica.execution.requests.waiting[name_of_coordinator(1)].data
    assert decode_ordered(data).gone == (("a", 1, True), ("b", 1, False))


@pytest.mark.parametrize("data", [b"old", b"new"])
def test_only_requests_that_the_state_machine_admits_are_ordered(runner, data):
    """Whether a client asks for it, another coordinator passes it on, or the one that leads proposes it."""
    replica = runner.replica
    primary = Outbox(0, [1, 2, 3], lambda data: b"")
    now_ns = replica.now_ns
    replica.request(Request("a", 1, data, b""), now_ns)
    replica.receive(primary.make(Kind.REQUEST, 0, 0, Request("b", 1, data, b"")), now_ns)
    batch = Batch(now_ns + replica.offset_ns, (Request("c", 1, data, b""),))
    replica.receive(primary.make(Kind.PRE_PREPARE, 0, 1, batch), now_ns)
    taken = [*replica.execution.requests.waiting, *(["c"] if replica.slots.get(1).digest_in(0) is not None else [])]
    assert taken == (["a", "b", "c"] if data == b"new" else [])
