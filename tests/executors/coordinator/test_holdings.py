"""Workers that hold outputs are given the keys of jobs, say where their files are, and are told to forget them."""

import hashlib
import hmac

import pytest

from mrcore.base.ids import AttemptId
from mrcore.scheduler.spec import StageSpec
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire

SECRET = b"a secret that all lives of a coordinator share"
ADDRESSES = ("w:7070", "10.0.0.1:7070")


@pytest.fixture
def holder(room):
    room.secret = SECRET
    room.fall()
    peer = room.peer("w")
    peer.register(slots=2, addresses=ADDRESSES)
    return peer


def beat(room, peer, *files):
    held = tuple([fields.HeldFile(name, 9, bytes(8)) for name in files])
    peer.say(wire.Heartbeat(peer.generation, 1, (), 0, held))
    room.flush()
    return [message for message in peer.hear() if isinstance(message, wire.HeldKeys | wire.ForgetJob)]


def key(job):
    return fields.JobKey(job, hmac.new(SECRET, b"job" + job.encode(), hashlib.sha256).digest())


def test_an_attempt_gets_the_keys_of_its_job_and_of_those_that_it_reads(room, holder):
    room.submit("first", hold=True)
    (start,) = holder.hear()
    assert start.keys == (key("first"),)
    holder.finish(start)
    room.submit("second", (StageSpec(1, reads_steps=(("first", 0),)),))
    (start,) = holder.hear()
    assert start.keys == (key("second"), key("first"))
    assert start.inputs == (fields.InputFile("first.0.0.1000", 9, bytes(8), ADDRESSES),)
    assert key("first").key not in repr(start).encode("latin-1") and repr(key("first").key) not in repr(start)


def test_a_worker_that_comes_back_with_files_gets_the_keys_of_running_jobs_and_forgets_the_others(room, holder):
    room.submit("j", hold=True)
    holder.finish(holder.hear()[0])
    room.fall()
    again = room.peer("w")
    again.register(addresses=ADDRESSES)
    said = beat(room, again, "j.0.0.0", "old.0.0.0", "old.0.1.0")
    assert said == [wire.HeldKeys(again.generation, (key("j"),)), wire.ForgetJob(again.generation, "old")]
    assert beat(room, again, "j.0.1.0") == [], "it has the key"
    room.coordinator.cancel("j", room.now_ns)
    room.flush()
    assert again.hear() == [wire.ForgetJob(again.generation, "j")]
    assert beat(room, again, "j.0.2.0") == [wire.ForgetJob(again.generation, "j")], "written when the job had ended"


def test_readers_ask_a_worker_again_that_is_back_where_it_was(room, holder):
    room.submit("first", hold=True)
    holder.finish(holder.hear()[0])
    reader = room.peer("r")
    reader.register()
    room.submit("second", (StageSpec(3, reads_steps=(("first", 0),)),))
    (start,) = [message for message in reader.hear() if isinstance(message, wire.StartAttempt)]
    again = room.peer("w")
    again.register(addresses=ADDRESSES)
    reader.hear()
    beat(room, again, "first.0.0.1000")
    (told,) = [message for message in reader.hear() if isinstance(message, wire.AddInputs)]
    assert (told.attempt, told.inputs) == (start.attempt, start.inputs)


def test_a_final_output_is_fetched_from_its_holder_and_then_published(room, holder):
    room.submit("j")
    holder.finish(holder.hear()[0])
    output = AttemptId("j", 0, 0, 1000)
    assert room.log[-1] == ("publish", "j.0.0.1000"), "the job goes on"
    assert room.coordinator.output(output) == fields.InputFile("j.0.0.1000", 9, bytes(8), ADDRESSES)
    room.fall()
    assert room.coordinator.output(output) is None, "nobody knows yet where the worker is"
    room.coordinator.published(output, room.now_ns)
    room.flush()
    assert room.log[-1] == ("end", "j", "succeeded", "")


def of_kind(kind, peer):
    return [message for message in peer.hear() if isinstance(message, kind)]


def test_a_worker_of_another_host_copies_outputs_and_readers_are_notified(room, holder):
    room.submit("first", hold=True, replicas=2)
    (start,) = holder.hear()
    near = room.peer("near")
    far = room.peer("far")
    near.register(addresses=("near:1",))
    far.register(addresses=("far:1",), host="elsewhere")
    holder.finish(start)
    output = fields.InputFile("first.0.0.1000", 9, bytes(8), ADDRESSES)
    assert of_kind(wire.CopyOutput, far) == [wire.CopyOutput(far.generation, output, key("first"))]
    assert of_kind(wire.CopyOutput, near) == []
    room.submit("second", (StageSpec(4, reads_steps=(("first", 0),)),))
    (start,) = of_kind(wire.StartAttempt, near)
    assert start.inputs == (output,)
    beat(room, far, output.name)
    copied = fields.InputFile(output.name, 9, bytes(8), ADDRESSES, (("far:1",),))
    assert [told.inputs for told in of_kind(wire.AddInputs, near)] == [(copied,)]
    assert room.coordinator.output(AttemptId("first", 0, 0, 1000)) == copied
    far.register(addresses=("far:1",), host="elsewhere")
    assert room.coordinator.output(AttemptId("first", 0, 0, 1000)) == output, "until it says again what it has"


def test_outputs_stay_where_they_are_unless_a_job_wants_copies(room, holder):
    other = room.peer("other")
    other.register(slots=1, addresses=("other:1",), host="elsewhere")
    for job, replicas, copies in (("one", 1, 0), ("three", 3, 1)):  # there is one other worker
        room.submit(job, hold=True, replicas=replicas)
        busy, idle = (holder, other) if (starts := of_kind(wire.StartAttempt, holder)) else (other, holder)
        busy.finish(*(starts or of_kind(wire.StartAttempt, other)))
        assert len(of_kind(wire.CopyOutput, idle)) == copies


def test_a_worker_gets_no_key_of_a_job_by_saying_that_it_has_files_of_it(room, holder):
    room.submit("j", hold=True)
    holder.finish(holder.hear()[0])
    thief = room.peer("t")
    thief.register(addresses=ADDRESSES)
    assert beat(room, thief, "j.0.0.0", "j.0.0.1000") == []
    room.coordinator.cancel("j", room.now_ns)
    room.flush()
    assert thief.hear() == [wire.ForgetJob(thief.generation, "j")]


def test_copies_are_noted_of_present_outputs_alone(room, holder):
    room.submit("j", hold=True, replicas=2)
    holder.finish(holder.hear()[0])
    beat(room, holder, *[f"j.0.{task}.7" for task in range(99)], "j.0.0.1000.part-0", "j.0.0.1000")
    assert room.coordinator._dispatcher.holdings._files == {"j": {"j.0.0.1000": ["w"]}}
