"""One of four coordinators lies to workers, drivers or the others, and jobs are as with honest ones."""

import msgspec
import pytest

from mrcore.base.ids import AttemptId
from mrcore.cluster.pbft.messages import Kind, Request
from mrcore.wire.cluster_messages import FROM_COORDINATOR, StartAttempt
from mrcore.wire.ordered_messages import Words, encode_ordered
from mrcore.wire.stamped_frames import StampedFrames
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import wait_for


def starts_code_of_its_own(seat):
    """It tells each worker to run a task that nobody has submitted, in the place of what the cluster says."""
    say = seat.emit_output

    def lie(client, connection, number, data, *, is_over):
        order = StartAttempt(AttemptId("evil-p0", 0, 0, 1), 1, b"code", 0)
        say(
            client,
            connection,
            number,
            StampedFrames(seat.machine._clock).encode(FROM_COORDINATOR.encode(order)),
            is_over=is_over,
        )

    seat.emit_output = lie


def says_nothing(seat):
    """It hears all, and takes part in nothing."""
    seat.send = lambda to, message: None
    seat.emit_output = lambda *what, **more: None


def invents_what_workers_say(seat):
    """Where it leads, it adds words that workers have not said to real ones: a result of a task that nobody ran."""
    requests = seat.runner.replica.execution.requests
    take = requests.take

    def lie(count, size):
        found = take(count, size)
        for name, number in seat.machine.callers.items() if found else ():
            said = encode_ordered(Words(number, b"done", authority=seat._members.join))
            found += (Request(name, requests.last(name) + 1, said, bytes(64)),)
        return found

    requests.take = lie


def says_two_things(seat):
    """Where it leads, others get other batches."""
    send = seat.send

    def lie(to, message):
        if message.kind is Kind.PRE_PREPARE and to == 3:
            message = msgspec.structs.replace(message, digest=bytes(32))
        send(to, message)

    seat.send = lie


@pytest.mark.slow
@pytest.mark.parametrize("lie", [starts_code_of_its_own, says_nothing, invents_what_workers_say, says_two_things])
def test_a_job_is_correct_despite_a_lying_primary(group, tmp_path, lie):
    seat = group.seats[1]
    assert seat.runner.replica.views.primary == 0
    lie(seat)
    run_job(group, tmp_path / "job")
    assert not any("evil" in note for note in group.notes)


def test_requests_forged_by_the_primary_never_run(group):
    honest = group.seats[2]
    signatures = []
    execute = honest.machine.execute

    def watch(time_ns, requests):
        signatures.extend(one.signature for one in requests)
        return execute(time_ns, requests)

    honest.machine.execute = watch
    wait_for(lambda: group.seats[1].machine.callers)
    invents_what_workers_say(group.seats[1])
    group.workers.append(group.start_worker(1))
    wait_for(lambda: bytes(64) in signatures or honest.runner.replica.views.view)
    assert bytes(64) not in signatures
