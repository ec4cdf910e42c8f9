"""Messages become events and actions become messages: names of outputs, records, and limits of the wire."""

from __future__ import annotations

import pytest
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.base.ids import STEP_NAME_MAX, AttemptId, FailureClass, LossReason
from mrcore.errors import ProtocolError, UsageError
from mrcore.executors.coordinator import wire_adapter as translation
from mrcore.executors.coordinator.wire_adapter import event_of, parse_output_name
from mrcore.scheduler import actions, events
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_messages import FROM_COORDINATOR

ID = AttemptId("job-1", 0, 7, 1)
NAME = AttemptId("job-1", 0, 7, 1)
CHECK = bytes(range(8))
LARGEST = AttemptId("j" * STEP_NAME_MAX, *[(1 << 31) - 1] * 3)

index = st.integers(0, (1 << 31) - 1)


@given(st.builds(AttemptId, st.from_regex(r"\A[A-Za-z0-9][A-Za-z0-9_-]{0,89}\Z"), index, index, index))
def test_an_output_name_identifies_its_owner(attempt):
    assert parse_output_name(str(attempt)) == attempt


def test_the_longest_name_of_an_output_fits_the_wire():
    message = wire.OutputLost(1, str(LARGEST), LossReason.MISSING)
    assert wire.FROM_WORKER.decode(wire.FROM_WORKER.encode(message)) == message
    assert parse_output_name(str(LARGEST)) == LARGEST


@each(
    "name",
    [
        "",
        "job",
        "job.1.2",
        "job.1.2.3.4",
        "job.01.2.3",
        "job.1.2.-3",
        "job.1.2.3\n",
        "job.1.2.\u0663",
        ".1.2.3",
        "job.1.2.2147483648",
        "j" * 91 + ".1.2.3",
    ],
)
def test_an_invalid_output_name_is_refused(name):
    with pytest.raises(ProtocolError, match="not the name of an output"):
        parse_output_name(name)


@given(st.binary(max_size=50), st.integers(0, (1 << 63) - 1))
def test_a_record_has_one_name(path, offset):
    position = fields.RecordPosition(path, offset)
    assert translation.record_position(translation.record_name(position)) == position


SAID = [
    (
        wire.Register("w", 3, 2, 100, "h", ("h:1",), (fields.RunningAttempt(ID, 5),), "a build"),
        events.WorkerRegistered("w", 2, 100, 2000, "h", True, "a build", 3, ((NAME, 5),)),
    ),
    (wire.Register("w", 0, 1, 0, "h", ()), events.WorkerRegistered("w", 1, 0, 1000, "h", keeps_outputs=False)),
    (
        wire.Heartbeat(3, 1, (fields.RunningAttempt(ID, 5),), 1),
        events.HeartbeatReceived("w", 3, ((NAME, 5),)),
    ),
    (
        wire.AttemptFinished(ID, 3, "job-1.0.7.1", 12, CHECK, {"n": 1}, b"r"),
        events.AttemptFinished("w", 3, NAME, 12, 0x0001020304050607, {"n": 1}, b"r"),
    ),
    (
        wire.AttemptFailed(ID, 3, FailureClass.USER_CODE, "E", "it raised", "theirs", "ours"),
        events.AttemptFailed("w", 3, NAME, FailureClass.USER_CODE, "it raised\ntheirs"),
    ),
    (
        wire.AttemptFailed(ID, 3, FailureClass.DEFECT, "E", "", "", "ours", fields.RecordPosition(b"p", 258)),
        events.AttemptFailed("w", 3, NAME, FailureClass.DEFECT, "ours", b"\0\0\0\0\0\0\1\2p"),
    ),
    (
        wire.OutputLost(3, "job-1.0.7.1", LossReason.CORRUPT, "w2"),
        events.FetchFailed("w", 3, NAME, LossReason.CORRUPT),
    ),
    (wire.Drain(3, 1), events.WorkerDrained("w", 3)),
    (wire.Goodbye(3), events.WorkerEnded("w", 3, events.EndCause.GOODBYE)),
]


@each(("message", "event"), SAID)
def test_a_message_means_an_event_under_the_generation_that_it_bears(message, event):
    assert event_of(message, "w") == event


@each(
    "message",
    [
        wire.Register("other", 0, 1, 0, "h", ()),
        wire.AttemptFinished(ID, 3, "job-1.0.7.2", 12, CHECK, {}),
        wire.OutputLost(3, "passwd", LossReason.MISSING),
    ],
)
def test_a_message_naming_something_its_sender_does_not_own_is_refused(message):
    with pytest.raises(ProtocolError):
        event_of(message, "w")


def test_inputs_beyond_the_limit_of_a_message_follow_in_more(monkeypatch):
    monkeypatch.setattr(fields, "INPUTS_MAX", 2)
    inputs = [fields.InputFile(str(AttemptId("j", 0, task, 0)), 1, CHECK, ()) for task in range(5)]
    action = actions.StartAttempt("w", 3, NAME, 10, True, inputs_total=6)
    first, *more = translation.start_messages(action, b"spec", inputs)
    assert (first.inputs, first.inputs_total, first.is_speculative) == (tuple(inputs[:2]), 6, True)
    assert [message.inputs for message in more] == [tuple(inputs[2:4]), tuple(inputs[4:])]


def test_records_to_skip_are_sent_up_to_the_message_size_limit():
    names = [translation.record_name(fields.RecordPosition(b"p", offset)) for offset in range(fields.SKIPS_MAX + 1)]
    (message,) = translation.start_messages(actions.StartAttempt("w", 3, NAME, 0, skip=tuple(names)), b"", [])
    assert FROM_COORDINATOR.decode(FROM_COORDINATOR.encode(message)).skip[-1].offset == fields.SKIPS_MAX - 1


@each(
    ("job", "stages"),
    [
        ("", (StageSpec(1),)),
        ("a.b", (StageSpec(1),)),
        ("../x", (StageSpec(1),)),
        ("j" * 91, (StageSpec(1),)),
        ("j", ()),
        ("j", (StageSpec(1, memory_bytes=-1),)),
        ("j", (*[StageSpec(1 << 24)] * 65, StageSpec(1, tuple(range(65))))),
    ],
)
def test_a_job_that_cannot_be_run_is_refused_where_it_is_submitted(job, stages):
    with pytest.raises(UsageError):
        translation.check_submission(job, stages, JobOptions())


def test_a_job_that_can_be_run_is_taken():
    translation.check_submission("j" * 90, (StageSpec(1), StageSpec(0, (0,))), JobOptions())
