"""What a worker does with what drivers send for their tasks: whatever that is, only the attempt fails that needs it."""

import os

import msgspec
import pytest

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.distributed.blob_puller import BlobPuller, piece_of
from mrcore.distributed.sent_tasks import SentTask, StepContext
from mrcore.distributed.worker import worker_job
from mrcore.distributed.worker.place import Place
from mrcore.distributed.worker.step_contexts import StepContextCache
from mrcore.distributed.worker.worker_job import JobHere
from mrcore.engine.spec import CountKeys, PartWrite, RunSource, Span, TaskSpec, encode_spec
from mrcore.storage.inputs.blobs import BlobStore, name_of_bytes
from mrcore.testing.executor_work import MEMORY, counting
from mrcore.transfer.fetcher import Fetched
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import InputFile

ATTEMPT = AttemptId("j1-p0", 0, 0, 1)
PATH = b"/no/such/file"


class Machine:
    """A worker's folder, and a coordinator that has some blobs."""

    def __init__(self, folder, loop=None, make_attempts=None, disk=None):
        self.folder = folder
        self.said = []
        self.asked = []
        self.notes = []
        for name in ("here", "there", "job"):
            os.mkdir(folder / name)
        self.there = BlobStore(os.fsencode(folder / "there"), 1 << 30)
        blobs = BlobStore(os.fsencode(folder / "here"), 1 << 30)
        self.puller = BlobPuller(blobs, self.asked.append)
        place = Place(blobs, StepContextCache(blobs), self.puller, disk, 1 << 20, loop, None, self.notes.append)
        self.job = JobHere(os.fsencode(folder / "job"), place, make_attempts, self.said.append)

    def start(self, task, attempt=ATTEMPT, inputs=()):
        self.job.start(wire.StartAttempt(attempt, 1, task, 0, inputs, len(inputs)))
        while self.asked:
            self.puller.receive_piece(piece_of(self.there, self.asked.pop(0)))


def task_with(context, spec):
    return msgspec.msgpack.encode(SentTask(context, spec))


def context_with(**fields):
    return msgspec.msgpack.encode(msgspec.to_builtins(StepContext("j1", "host"), builtin_types=(bytes,)) | fields)


@pytest.mark.parametrize(
    "context",
    [
        b"\xc1",
        context_with(inputs=7),
        context_with(inputs=[(PATH, PATH, 5, 5, "../../escaped")]),
        context_with(inputs=[(PATH, PATH, -5, 5, "a" * 64)]),
        context_with(inputs=[(PATH, PATH, 5, 5, name_of_bytes(b"bundle"), b"", None, (2, 6))]),
    ],
    ids=["no msgpack", "other types", "a blob elsewhere", "a size below 0", "a file beyond its bundle"],
)
def test_an_invalid_context_fails_its_attempt(tmp_path, context):
    machine = Machine(tmp_path)
    machine.there.put(name_of_bytes(b"bundle"), b"bundle")
    machine.there.put(name := name_of_bytes(context), context)
    machine.start(task_with((name, len(context)), encode_spec(counting(0, Span(PATH, 0, 5, 5)))))
    (end,) = machine.said
    assert end.attempt == ATTEMPT and end.failure in (FailureClass.DEFECT, FailureClass.BAD_INPUT)
    assert machine.job.running() == [] and os.listdir(tmp_path / "job") == []


@pytest.mark.parametrize(
    "task", [b"", b"\xc1", task_with((name_of_bytes(context_with()), len(context_with())), b"\x90")]
)
def test_an_invalid_task_fails_its_attempt(tmp_path, task):
    machine = Machine(tmp_path)
    machine.there.put(name_of_bytes(context_with()), context_with())
    machine.start(task)
    assert [end.failure for end in machine.said] == [FailureClass.DEFECT]


class Here:
    """Stands for what runs on the machine: the loop, the processes of attempts, and a fetcher that has all at once."""

    def __init__(self):
        self.started = []
        self.fetched = []
        self.forgotten = []

    def soon(self, work):
        work()

    def start(self, start, environment):
        self.started.append(start.attempt)

    def running(self):
        return ()

    def fetcher(self, folder, step, key, tell, **how):
        self.folder = folder
        self.tell = tell
        return self

    def add(self, inputs):
        for one in inputs:
            path = os.path.join(self.folder, f"{one.name}@{one.partition}".encode())
            with open(path, "xb"):
                self.fetched.append(one.name)
            self.tell(Fetched(one, path, 0))

    def forget(self, fetched):
        self.forgotten += [one.input.name for one in fetched]


def test_an_attempt_takes_slices_that_an_earlier_one_had_even_if_their_output_was_made_again(tmp_path, monkeypatch):
    here = Here()
    context = context_with()
    monkeypatch.setattr(worker_job, "Fetcher", here.fetcher)
    machine = Machine(tmp_path, here, lambda say: here)
    machine.there.put(name := name_of_bytes(context), context)
    spec = TaskSpec(1, RunSource(names=(b"j1-p0.0.7",)), (CountKeys(),), PartWrite(), MEMORY)
    for number in range(3):
        if number == 2:
            os.unlink(tmp_path / "job" / "j1-p0.0.7.0@1")
        output = InputFile(f"j1-p0.0.7.{number}", 9, bytes(8), ("w:1",))
        machine.start(task_with((name, len(context)), encode_spec(spec)), AttemptId("j1-p1", 0, 1, number), (output,))
    assert [attempt.attempt for attempt in here.started] == [0, 1, 2]
    assert (here.fetched, here.forgotten) == (["j1-p0.0.7.0", "j1-p0.0.7.2"], ["j1-p0.0.7.0"])
