"""The coordinator's driver: what is durable, said and done, in which order, and who is heard."""

from __future__ import annotations

import pytest

from mrcore.base.ids import AttemptId, CancelReason, LossReason
from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError, UsageError
from mrcore.executors.coordinator.dispatch import Dispatcher
from mrcore.net.process_clock import ProcessClock
from mrcore.scheduler import actions
from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, JobEnded
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.storage.journals.journal import open_journal
from mrcore.testing.world.disk import SimulatedFile
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_WORKER
from mrcore.wire.frames import encode_frame
from mrcore.wire.stamped_frames import StampedFrames

S = 1_000_000_000
CHECK = bytes(8)
FRAMES = StampedFrames(ProcessClock())


def test_a_job_is_run_published_and_reported(room):
    room.submit()
    peer = room.peer("ann")
    (start,) = peer.register()
    assert (start.spec, start.inputs, start.generation) == (bytes(10), (), peer.generation)
    peer.finish(start)
    assert room.log[-6:] == [
        AttemptCommitted("j", 0, 0, start.attempt.attempt, "", 9, 0, {"records": 5}, b""),
        JobEnded("j", "succeeded"),
        actions.PublishOutput(AttemptId("j", 0, 0, start.attempt.attempt)),
        ("publish", str(start.attempt)),
        actions.EndJob("j", "succeeded"),
        ("end", "j", "succeeded", ""),
    ]
    assert room.coordinator.scheduler.ledger.jobs["j"].counters == {"records": 5}


def test_no_message_is_sent_before_the_flush(room):
    room.submit()
    peer = room.peer("ann")
    peer.say(wire.Register("ann", 0, 1, 1, "host", ()))
    assert peer.hear() == [] and room.coordinator.has_work
    room.flush()
    assert [type(message) for message in peer.hear()] == [wire.Registered, wire.StartAttempt]
    assert not room.coordinator.has_work


def test_records_are_durable_before_anything_that_follows_them(room):
    peer = room.peer("ann")
    peer.register(slots=2)
    room.submit(stages=(StageSpec(2),))
    kinds = [type(each) for each in room.log]
    assert kinds.index(JobAdmitted) < kinds.index(actions.StartAttempt)
    first, second = peer.hear()
    room.log.clear()
    peer.finish(first)
    peer.finish(second)
    assert isinstance(room.log[0], AttemptCommitted)
    assert room.log.index(("publish", str(second.attempt))) > room.log.index(room.heard(JobEnded)[0])


def test_a_failed_sync_stops_the_coordinator_before_any_message_is_sent(room, monkeypatch):
    peer = room.peer("ann")
    peer.register()

    def fail(file):
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(SimulatedFile, "sync", fail)
    with pytest.raises(OutputExistsError):
        room.submit()
    assert peer.hear() == []
    with pytest.raises(MrcoreError):
        room.submit("k")


def test_several_events_share_one_sync(room, monkeypatch):
    syncs = []
    real = SimulatedFile.sync
    monkeypatch.setattr(SimulatedFile, "sync", lambda file: (syncs.append(1), real(file)))
    for name in ("a", "b", "c"):
        room.coordinator.submit(name, (StageSpec(1),), JobOptions(), b"", room.now_ns)
    room.flush()
    room.flush()
    assert len(syncs) == 1 and len(room.heard(JobAdmitted)) == 3


def test_a_submitted_job_survives_a_power_failure(room):
    room.submit()
    peer = room.peer("ann")
    (start,) = peer.register()
    room.fall()
    peer = room.peer("ann")
    (again,) = peer.register()
    assert again.attempt != start.attempt and again.generation > start.generation
    peer.finish(again)
    room.log.clear()
    room.fall()
    assert ("publish", str(again.attempt)) in room.log, "a recovery publishes once more"
    assert room.coordinator.scheduler.ledger.jobs["j"].outcome == "succeeded"


def test_a_worker_that_disconnects_is_replaced_at_once(room):
    room.submit()
    ann = room.peer("ann")
    bob = room.peer("bob")
    (start,) = ann.register()
    assert bob.register() == []
    room.coordinator.close(ann.session, room.now_ns)
    room.coordinator.close(ann.session, room.now_ns)
    room.flush()
    (again,) = bob.hear()
    assert again.attempt.task == start.attempt.task and ann.line.closed


def test_a_worker_that_says_goodbye_is_gone(room):
    room.submit()
    ann = room.peer("ann")
    bob = room.peer("bob")
    ann.register()
    bob.register()
    ann.say(wire.Goodbye(ann.generation), wire.Heartbeat(ann.generation, 1, (), 0))
    room.flush()
    assert ann.line.closed and len(bob.hear()) == 1
    assert len(room.heard(actions.RevokeLease)) == 0, "what came behind the goodbye was not read"


@pytest.mark.parametrize(
    "data",
    [
        b"\xff" * 9,
        encode_frame(b"\xc0"),  # without a stamp
        FRAMES.encode(b"\xc0"),
        FRAMES.encode(FROM_COORDINATOR.encode(wire.LeaseLost(1))),
        FRAMES.encode(FROM_WORKER.encode(wire.Register("bob", 0, 1, 0, "h", ()))),
        FRAMES.encode(FROM_WORKER.encode(wire.OutputLost(1, "x", LossReason.MISSING))),
    ],
    ids=["garbage", "no stamp", "no message", "one of the other side", "an older register", "a false name"],
)
def test_a_mistake_of_a_peer_closes_its_connection_only(room, data):
    ann = room.peer("ann")
    bob = room.peer("bob")
    bob.register()
    ann.give(data)
    ann.give(data)
    room.flush()
    assert ann.line.closed and not bob.line.closed
    assert [worker for worker, _ in room.errors] == ["ann"]


def test_a_peer_with_a_wrong_token_is_refused(room):
    unauthenticated_peer = room.peer("eve", b"another token, as long")
    assert unauthenticated_peer.line.closed and "token" in room.errors[0][1]


def test_unauthenticated_peers_are_few_and_have_little_time(room):
    lines = [room.unauthenticated_peer() for _ in range(5)]
    assert [line.closed for line in lines] == [False] * 3 + [True] * 2
    room.pass_time(11)
    assert all(line.closed for line in lines)
    assert room.peer("ann").register() == []


def test_a_silent_worker_loses_its_lease(room):
    room.submit()
    ann = room.peer("ann")
    (start,) = ann.register()
    room.pass_time(11)
    ann.finish(start)
    assert wire.LeaseLost(start.generation) in ann.hear() and room.heard(AttemptCommitted) == []


TWO = (StageSpec(1), StageSpec(1, (0,)))


def test_a_reader_receives_the_locations_of_its_inputs(room):
    room.submit(stages=TWO)
    ann = room.peer("ann")
    (first,) = ann.register(addresses=("ann:7",))
    ann.finish(first)
    (second,) = ann.hear()
    name = f"j.0.0.{first.attempt.attempt}"
    assert (second.inputs, second.inputs_total) == ((fields.InputFile(name, 9, CHECK, ("ann:7",)),), 1)


def test_a_reader_is_notified_when_a_holder_returns_or_moves(room):
    room.submit(stages=TWO)
    ann = room.peer("ann")
    (first,) = ann.register(addresses=("ann:7",))
    ann.finish(first)
    room.fall()
    bob = room.peer("bob")
    (second,) = bob.register(addresses=("bob:7",))
    assert (second.inputs, second.inputs_total) == ((), 1), "nobody knows where the holder is"
    for address in ("ann:7", "ann:8"):
        room.peer("ann").register(addresses=(address,))
        (told,) = bob.hear()
        assert [file.addresses for file in told.inputs] == [(address,)]
    room.peer("ann").register(addresses=("ann:8",))
    assert bob.hear() == [], "that is known"


def test_a_reader_gets_new_locations_for_all_outputs_of_a_moved_holder(room):
    room.submit(stages=(StageSpec(3), StageSpec(1, (0,), fetch_from_percent=0)))
    bob = room.peer("bob")
    ann = room.peer("ann")
    maps = ann.register(slots=3, addresses=("ann:7",))
    bob.register(addresses=("bob:7",))
    for start in maps[:2]:
        ann.finish(start)
        room.pass_time(1)
    bob.hear()
    room.peer("ann").register(addresses=("ann:8",))
    (told,) = [message for message in bob.hear() if isinstance(message, wire.AddInputs)]
    assert {file.name for file in told.inputs} == {f"j.0.{start.attempt.task}.0" for start in maps[:2]}


def test_registering_a_worker_costs_nothing_for_unrelated_readers_and_inputs(room, monkeypatch):
    room.submit(stages=(StageSpec(9), StageSpec(4, (0,), fetch_from_percent=0)))
    ann = room.peer("ann")
    first = ann.register(slots=13, addresses=("ann:7",))
    for start in first[:8]:
        ann.finish(start)
        room.pass_time(1)
        ann.say(wire.Heartbeat(ann.generation, 1, (), 0))
    asked = []
    real = type(room.coordinator.scheduler).outputs
    monkeypatch.setattr(
        type(room.coordinator.scheduler), "outputs", lambda *given: asked.append(len(made := real(*given))) or made
    )
    room.peer("bob").register(addresses=("bob:7",))
    assert asked == [0], "four readers that were told of the same, of which bob holds nothing"


def test_inputs_on_the_disk_that_all_share_have_no_address(room):
    room.submit(stages=TWO)
    ann = room.peer("ann")
    (first,) = ann.register()
    ann.finish(first)
    (second,) = ann.hear()
    assert [file.addresses for file in second.inputs] == [()]


def test_an_attempt_whose_start_message_is_too_large_fails(room, monkeypatch):
    monkeypatch.setattr(FROM_COORDINATOR, "size_max", 1000)
    room.spec_bytes = 1000
    ann = room.peer("ann")
    ann.register()
    room.submit(attempts_max=1)
    assert ann.hear() == [] and not ann.line.closed
    assert room.log[-1][:3] == ("end", "j", "failed") and "cannot be started" in room.log[-1][3]


def test_a_job_that_is_cancelled_is_stopped(room):
    room.submit()
    ann = room.peer("ann")
    (start,) = ann.register()
    room.coordinator.cancel("j", room.now_ns)
    room.flush()
    assert ann.hear() == [wire.CancelAttempt(start.attempt, start.generation, CancelReason.JOB_ENDED)]
    assert room.log[-1] == ("end", "j", "cancelled", "")


def test_a_draining_worker_gets_no_more_tasks(room):
    ann = room.peer("ann")
    ann.register()
    ann.say(wire.Drain(ann.generation, S))
    room.submit()
    assert ann.hear() == [] and not ann.line.closed


def test_an_invalid_job_is_a_usage_error(room):
    with pytest.raises(UsageError):
        room.submit("no good name")
    room.submit()
    assert len(room.heard(JobAdmitted)) == 1


def test_the_journal_is_compacted_and_means_the_same(room):
    room.compact_bytes = 300
    room.fall()
    ann = room.peer("ann")
    ann.register()
    for number in range(20):
        room.submit(f"job-{number}")
        for start in ann.hear():
            ann.finish(start)
    snapshots = room.heard(bytes)
    assert 1 < len(snapshots) < 20, "not each time"
    life = room.coordinator.scheduler.ledger.life
    live = room.coordinator.scheduler.snapshot()
    room.fall()
    ledger = room.coordinator.scheduler.ledger
    assert ledger.life == life + 1
    assert [job.outcome for job in ledger.jobs.values()] == ["succeeded"] * 20
    assert len(room.coordinator.scheduler.snapshot()) == len(live)


def test_a_coordinator_that_is_stopped_closes_what_it_has(room):
    ann = room.peer("ann")
    unauthenticated_peer = room.unauthenticated_peer()
    ann.register()
    room.coordinator.stop(room.now_ns)
    assert ann.line.closed and unauthenticated_peer.closed
    room.start()
    assert room.coordinator.scheduler.ledger.life == 2


def test_an_orphaned_output_is_discarded_at_its_holder(room):
    ann = room.peer("ann")
    ann.register(addresses=("ann:7",))
    attempt = AttemptId("j", 0, 0, 3)
    out: Dispatcher = room.coordinator._dispatcher
    for holder in ("ann", "nobody", ""):
        out.carry_out(actions.DiscardOutput(attempt, holder))
    wired = AttemptId(*attempt)
    assert ann.hear() == [wire.CancelAttempt(wired, ann.generation, CancelReason.TWIN_COMMITTED)]
    assert room.log[-1] == ("discard", "j.0.0.3")


def test_messages_for_a_departed_worker_are_dropped(room):
    out: Dispatcher = room.coordinator._dispatcher
    attempt = AttemptId("j", 0, 0, 3)
    for action in (
        actions.GrantLease("ann", 1, 2, 1),
        actions.RevokeLease("ann", 1),
        actions.StartAttempt("ann", 1, attempt, 0),
        actions.AddInputs("ann", 1, attempt, ()),
        actions.CancelAttempt("ann", 1, attempt, CancelReason.MOVED),
    ):
        out.carry_out(action)
    assert out.broken == [] and out.failed == []


@pytest.mark.parametrize("record", [b"\x92\xa4news\x01", b"not ours", b""])
def test_a_journal_with_records_of_a_newer_coordinator_is_refused_by_its_name(room, record):
    room.coordinator.stop(room.now_ns)
    journal, _ = open_journal(room.disk.directory(b"/journal"), 7)
    journal.append([record])
    journal.close()
    with pytest.raises(CorruptionError, match=r"unknown log record: /journal/journal: .*: open it with"):
        room.start()
    room.disk.directory(b"/journal").lock()  # it was let go
