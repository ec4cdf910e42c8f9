"""One attempt in words: what it wrote, or why it failed and whether another one may do better."""

import os

import msgspec
import pytest
import task_specs
from each import each
from task_programs import write_program
from task_specs import python_map_spec, reduce_spec

from mrcore import errors
from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.engine.operators.program import Program
from mrcore.engine.spec import RunSource, Span, TaskResult, encode_spec
from mrcore.engine.task import run_task
from mrcore.executors.attempt_runner import Runner, classify_failure
from mrcore.storage.intermediate.work_files import remove_output
from mrcore.storage.outputs.partfile import file_check
from mrcore.wire.cluster_fields import TEXT_MAX, InputFile, RecordPosition
from mrcore.wire.cluster_messages import StartAttempt

MEMORY = 16 << 20


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "in").write_bytes(b"a b a\nc\n" * 100)
    (tmp_path / "out").mkdir()
    return os.fsencode(tmp_path)


def start_of(folder, spec, attempt=0, inputs=(), skip=()):
    stage = int(isinstance(spec.source, RunSource))
    told = encode_spec(spec)
    return StartAttempt(
        AttemptId("p0", stage, spec.task, attempt), 1, told, MEMORY, tuple(inputs), len(inputs), False, tuple(skip)
    )


def map_spec(folder, name=b"in"):
    path = os.path.join(folder, name)
    return task_specs.map_spec((Span(path, 0, 800, 800),), partitions=2, memory=MEMORY)


def python_spec(folder, mapper):
    code = write_program(os.path.join(folder, b"code"), Program((("map_record", mapper),)))
    span = Span(os.path.join(folder, b"in"), 0, 800, 800)
    return python_map_spec(code, (span,), memory=MEMORY)


def run(folder, start, notes=None):
    notes = [] if notes is None else notes
    runner = Runner(None, os.path.join(folder, b"out"))
    return runner.run(start, lambda count: None, lambda kind, text: notes.append((kind, text)))


def run_maps(folder, count):
    """As many times the same map task, under other numbers."""
    specs = [msgspec.structs.replace(map_spec(folder), task=task) for task in range(count)]
    return [run(folder, start_of(folder, spec)) for spec in specs]


def input_of(folder, outcome):
    return InputFile(outcome.output, outcome.output_bytes, outcome.output_check, ())


def test_an_outcome_has_the_size_and_checksum_of_its_output(folder):
    outcome = run(folder, start_of(folder, map_spec(folder), 3))
    assert outcome.failure is None
    assert outcome.output == "p0.0.0.3"
    path = os.path.join(folder, b"out", b"p0.0.0.3")
    assert file_check(path) == (outcome.output_bytes, outcome.output_check.hex())
    result = msgspec.msgpack.decode(outcome.result, type=TaskResult)
    assert (result.task, result.bytes_in, result.tokens, result.output) == (0, 800, 400, b"")


def test_attempts_of_a_task_describe_the_same_bytes(folder):
    first, second = (run(folder, start_of(folder, map_spec(folder), attempt)) for attempt in (0, 1))
    assert first.output_check == second.output_check
    assert sorted(os.listdir(os.path.join(folder, b"out"))) == [b"p0.0.0.0", b"p0.0.0.1"]


def test_inputs_are_read_in_task_order_whatever_order_they_arrive_in(folder):
    outcomes = run_maps(folder, 12)
    files = [input_of(folder, outcome) for outcome in outcomes]
    merged = [
        run(folder, start_of(folder, reduce_spec(memory=MEMORY), attempt, inputs))
        for attempt, inputs in enumerate((files, files[::-1]))
    ]
    assert merged[0].failure is merged[1].failure is None
    assert merged[0].output_check == merged[1].output_check


def test_user_counters_are_reported_with_the_result(folder):
    def counts(record, ctx):
        ctx.counter("lines").add()
        yield record, 1

    outcome = run(folder, start_of(folder, python_spec(folder, counts)))
    assert outcome.counters == {"lines": 200}
    assert msgspec.msgpack.decode(outcome.result, type=TaskResult).counters == ()


def test_records_marked_to_skip_are_skipped(folder):
    def picky(record, ctx):
        if record == b"c":
            raise ValueError(record)
        yield record, 1

    spec = python_spec(folder, picky)
    failed = run(folder, start_of(folder, spec))
    assert (failed.failure, failed.error) == (FailureClass.USER_CODE, "UserCodeError")
    assert failed.record == RecordPosition(os.path.join(folder, b"in"), 6)
    assert failed.user_traceback.endswith("ValueError: b'c'")
    assert "ValueError: b'c'" in failed.text
    skip = [RecordPosition(os.path.join(folder, b"in"), 6 + 8 * index) for index in range(100)]
    outcome = run(folder, start_of(folder, spec, skip=skip))
    assert outcome.failure is None
    assert msgspec.msgpack.decode(outcome.result, type=TaskResult).skipped == 100
    assert os.listdir(os.path.join(folder, b"out")) == [b"p0.0.0.0"]


def test_a_missing_file_is_classified_as_bad_input(folder):
    outcome = run(folder, start_of(folder, map_spec(folder, b"missing")))
    assert (outcome.failure, outcome.error) == (FailureClass.BAD_INPUT, "InputError:unreadable")
    assert outcome.text.endswith("missing: no such file or directory")
    assert os.listdir(os.path.join(folder, b"out")) == []


def damage(path):
    with open(path, "r+b") as file:
        file.seek(os.path.getsize(path) // 2)
        byte = file.read(1)
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte[0] ^ 1]))


@pytest.mark.parametrize(
    ("harm", "why"),
    [
        (os.unlink, LossReason.MISSING),
        (lambda path: os.truncate(path, 50), LossReason.CORRUPT),
        (damage, LossReason.CORRUPT),
    ],
)
def test_an_input_that_is_lost_is_named_and_only_that(folder, harm, why):
    outcomes = run_maps(folder, 3)
    harm(os.path.join(folder, b"out", b"p0.0.1.0"))
    files = [input_of(folder, outcome) for outcome in outcomes]
    results = [run(folder, start_of(folder, reduce_spec(task, MEMORY), 0, files)) for task in range(2)]
    lost = [result for result in results if result.failure is not None]
    assert lost
    for result in lost:
        assert (result.failure, result.error) == (FailureClass.CORRUPT_INPUT, "CorruptionError")
        assert result.lost_inputs == (("p0.0.1.0", why),)


def test_an_input_that_vanishes_when_the_task_has_begun_is_lost_and_ends_no_job(folder, monkeypatch):
    def vanish(spec, env):
        os.unlink(env.runs[0])
        return run_task(spec, env)

    files = [input_of(folder, outcome) for outcome in run_maps(folder, 1)]
    monkeypatch.setattr("mrcore.executors.attempt_runner.run_task", vanish)
    result = run(folder, start_of(folder, reduce_spec(0, MEMORY), 0, files))
    assert (result.failure, result.lost_inputs) == (FailureClass.CORRUPT_INPUT, (("p0.0.0.0", LossReason.MISSING),))


def test_a_defect_of_ours_is_reported_with_its_traceback(folder, monkeypatch):
    monkeypatch.setattr("mrcore.executors.attempt_runner.run_task", lambda spec, env: 1 / 0)
    outcome = run(folder, start_of(folder, map_spec(folder)))
    assert (outcome.failure, outcome.error) == (FailureClass.DEFECT, "")
    assert outcome.text == "ZeroDivisionError: division by zero"
    assert "run_task" in outcome.traceback


def test_texts_fit_into_a_message(folder, monkeypatch):
    def fail(spec, env):
        raise errors.UserCodeError("é\udcff" * TEXT_MAX)

    monkeypatch.setattr("mrcore.executors.attempt_runner.run_task", fail)
    outcome = run(folder, start_of(folder, map_spec(folder)))
    assert len(outcome.text) <= TEXT_MAX


def test_a_stopped_attempt_leaves_no_file(folder):
    start = start_of(folder, map_spec(folder))
    for name in (b"p0.0.0.0", b"p0.0.0.0.merge-1", b"p0.0.0.1", b"p0.0.0.01"):
        open(os.path.join(folder, b"out", name), "wb").close()
    assert Runner(None, os.path.join(folder, b"out")).stopped(start).failure is FailureClass.CANCELLED
    assert sorted(os.listdir(os.path.join(folder, b"out"))) == [b"p0.0.0.01", b"p0.0.0.1"]


def test_removal_returns_the_number_of_bytes_freed(folder):
    path = os.path.join(folder, b"out", b"p0.0.0.0")
    assert remove_output(path) == 0
    for name, size in ((path, 7), (path + b".merge-0", 5)):
        with open(name, "wb") as file:
            file.write(bytes(size))
    assert remove_output(path) == 12
    assert remove_output(os.path.join(folder, b"no such", b"place")) == 0


def caused(error, cause):
    error.__cause__ = cause
    return error


def of_record(error):
    error.record = (b"/in", 3)
    return error


@each(
    ("error", "kind"),
    [
        (errors.UserCodeError(""), FailureClass.USER_CODE),
        (of_record(errors.BadRecordError("")), FailureClass.USER_CODE),
        (errors.BadRecordError(""), FailureClass.BAD_INPUT),
        (errors.InputError(""), FailureClass.BAD_INPUT),
        (errors.SerializationError(""), FailureClass.BAD_INPUT),
        (errors.UsageError(""), FailureClass.BAD_INPUT),
        (errors.BudgetError(""), FailureClass.BAD_INPUT),
        (caused(errors.BudgetError(""), MemoryError()), FailureClass.OUT_OF_MEMORY),
        (errors.DiskFullError(""), FailureClass.DISK_FULL),
        (errors.CorruptionError(""), FailureClass.DEFECT),
        (errors.MrcoreError(""), FailureClass.DEFECT),
    ],
)
def test_the_class_of_an_error_says_whether_to_try_again(error, kind):
    assert classify_failure(error) is kind
