"""Which generation of a worker is believed, and what becomes of its attempts when its connection breaks."""

from __future__ import annotations

from mrcore.executors.coordinator.dispatch import AnswerHeartbeat
from mrcore.scheduler.records import AttemptCharged, AttemptCommitted
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire

CHECK = bytes(8)


def test_a_connection_that_breaks_during_a_send_is_closed(room):
    ann = room.peer("ann")
    bob = room.peer("bob")
    ann.register()
    bob.register()
    ann.line.is_broken = True
    room.submit()
    assert ann.line.closed and not bob.line.closed
    assert bob.hear() == [], "ann may have heard of the attempt, and come back with it"
    room.coordinator.process_ended(ann.session, "it died", b"", room.now_ns)
    room.pass_time(2)
    assert [type(message) for message in bob.hear()] == [wire.StartAttempt]
    assert len(room.heard(AttemptCharged)) == 1


def test_a_worker_whose_connection_breaks_continues_its_attempts(room):
    room.submit()
    old = room.peer("ann")
    (start,) = old.register()
    room.coordinator.close(old.session, room.now_ns, is_broken=True)
    new = room.peer("ann")
    running = (fields.RunningAttempt(start.attempt, 7),)
    new.say(wire.Register("ann", old.generation, 1, 1 << 30, "host", (), running))
    room.flush()
    (granted,) = new.hear()
    assert granted.generation > old.generation
    new.finish(start, granted.generation)
    assert room.log[-1] == ("end", "j", "succeeded", "")


def test_a_registration_that_comes_late_on_an_old_connection_ends_nothing(room):
    room.submit()
    old = room.peer("ann")
    new = room.peer("ann")
    (start,) = new.register()
    old.say(wire.Register("ann", 0, 1, 1 << 30, "host", ()))
    room.flush()
    assert old.line.closed and old.hear() == []
    new.finish(start)
    assert room.log[-1] == ("end", "j", "succeeded", "")


def test_a_heartbeat_is_answered_once_earlier_messages_are_durable(room):
    room.submit()
    ann = room.peer("ann")
    (start,) = ann.register()
    name = str(start.attempt)
    ann.say(
        wire.AttemptFinished(start.attempt, start.generation, name, 9, CHECK, {}),
        wire.Heartbeat(start.generation, 4, (), 0),
        wire.Heartbeat(start.generation - 1, 5, (), 0),
    )
    assert ann.hear() == []
    room.log.clear()
    room.flush()
    assert ann.hear() == [wire.Heard(start.generation, 4), wire.LeaseLost(start.generation - 1)]
    kinds = [type(each) for each in room.log]
    assert kinds.index(AttemptCommitted) < kinds.index(AnswerHeartbeat)


def test_a_second_registration_on_a_connection_begins_anew(room):
    room.submit()
    ann = room.peer("ann")
    (start,) = ann.register()
    (again,) = ann.register()
    assert again.generation == ann.generation > start.generation
    ann.finish(start)
    assert ann.hear() == [wire.LeaseLost(start.generation)]
    assert room.heard(AttemptCommitted) == []
    ann.finish(again)
    assert len(room.heard(AttemptCommitted)) == 1


def test_a_zombie_on_an_old_connection_learns_that_its_lease_expired(room):
    room.submit()
    old = room.peer("ann")
    new = room.peer("ann")
    (start,) = old.register()
    (again,) = new.register()
    old.say(wire.Heartbeat(old.generation, 1, (), 0))
    room.flush()
    assert old.hear() == [wire.LeaseLost(start.generation)] and new.hear() == []
    room.coordinator.close(old.session, room.now_ns)
    new.finish(again)
    assert room.log[-1] == ("end", "j", "succeeded", "")


def test_a_zombie_on_a_new_connection_learns_that_its_lease_expired(room):
    old = room.peer("ann")
    old.register()
    room.coordinator.close(old.session, room.now_ns)
    new = room.peer("ann")
    new.say(wire.Heartbeat(old.generation, 1, (), 0))
    room.flush()
    assert new.hear() == [wire.LeaseLost(old.generation)]
