"""An attempt as a simulated worker runs it: it fetches and checks its inputs, takes some time, and writes an output.

An attempt's faults are chosen at random when it starts: it may fail, hang, hit a bad record, or be forgotten by its
worker. It ends exactly once: it finishes, fails, or is cancelled by its process.
"""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING

import xxhash

from mrcore.base.ids import FailureClass
from mrcore.executors.coordinator.wire_adapter import encode_check, parse_output_name, record_name
from mrcore.testing.stories.computation import SPEC, compute
from mrcore.testing.stories.fetching import Fetch
from mrcore.testing.stories.scenario import number_at, position_of
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.testing.stories.computation import Key
    from mrcore.testing.stories.worker_process import WorkerProcess
    from mrcore.testing.world.clock import Timer
    from mrcore.testing.world.connection import End

S = 1_000_000_000
VARYING = "attempt "
"""The prefix of the names of counters that vary between attempts of the same task."""

_FETCH_NS = 20_000_000


class SimulatedAttempt:
    """One attempt running in a simulated worker process.

    Attributes:
        attempt: the attempt's ID, as sent on the wire.
        generation: the worker generation under which the attempt reports.
        end: the worker's end of the connection on which the attempt was started.
        name: the name of the attempt's output.
    """

    __slots__ = (
        "_failure",
        "_fetched_inputs",
        "_fetches",
        "_forgets",
        "_hangs",
        "_input_files",
        "_inputs_total",
        "_is_over",
        "_process",
        "_skip",
        "_spec",
        "_started_ns",
        "_timer",
        "_work_ns",
        "attempt",
        "end",
        "generation",
        "name",
    )  # fmt: skip

    def __init__(self, process: WorkerProcess, message: wire.StartAttempt, name: str, end: End) -> None:
        plan = process.plan
        rng = process.rng
        self._process = process
        self._inputs_total = message.inputs_total
        self.attempt = message.attempt
        self.generation = message.generation
        self.name = name
        self.end = end
        self._spec = SPEC.decode(message.spec)
        self._skip = [number_at(position) for position in message.skip]
        self._input_files: dict[Key, fields.InputFile] = {}
        self._fetches: dict[Key, Fetch] = {}  # the inputs that are still being fetched
        self._fetched_inputs: dict[Key, bytes] = {}
        self._work_ns = self._spec.duration_ns * plan.slowness
        self._started_ns = -1  # when all inputs had arrived; -1 until then
        roll = rng.random()
        self._failure = rng.choice(plan.failures) if roll < plan.fails else None
        self._hangs = plan.fails <= roll < plan.fails + plan.hangs
        self._forgets = rng.random() < plan.forgets
        self._timer: Timer | None = None
        self._is_over = False
        self.add_inputs(message.inputs)
        if not self._inputs_total:
            self._work()

    def add_inputs(self, inputs: Iterable[fields.InputFile]) -> None:
        """Starts fetching the given inputs. A later location of a task's output replaces an earlier one."""
        process = self._process
        for file in inputs:
            job, stage, task, _ = parse_output_name(file.name)
            key: Key = (stage, task) if job == self.attempt.job else (job, stage, task)
            self._input_files[key] = file
            if key in self._fetches:
                self._fetches[key].move(file)
            elif key not in self._fetched_inputs:
                secret = process.files.key(job)
                coverage = process.world.coverage
                self._fetches[key] = Fetch(process.context.outputs, coverage, process.name, secret, file)
        if self._started_ns < 0 and self._fetches and not self._is_over:
            if self._timer is not None:
                self._timer.cancel()
            self._after(_FETCH_NS, self._fetch)

    def stop(self) -> None:
        """Stops the attempt and cancels its pending timer."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._is_over = True

    def progress_bytes(self, now_ns: int) -> int:
        """Returns the progress to report: half is for fetching and half for computing, unless the worker lies."""
        if self._process.plan.false_progress:
            self._process.count("false_progress")
            return self._process.rng.choice((0, 1, self._spec.input_bytes, fields.INT64_MAX))
        if self._started_ns < 0:
            return self._spec.input_bytes * len(self._fetched_inputs) // (2 * self._inputs_total)
        if self._hangs:
            return self._spec.input_bytes // 2
        done_ns = self._work_ns + min(self._work_ns, now_ns - self._started_ns)
        return self._spec.input_bytes * done_ns // (2 * self._work_ns)

    def bad_record(self) -> bytes:
        """Returns the scheduler's name for the record that this attempt will fail on, or empty bytes."""
        bad = [number for number in self._spec.bad if number not in self._skip]
        return record_name(position_of(bad[0])) if bad else b""

    def _after(self, delay_ns: int, callback: Callable[[], None]) -> None:
        """Schedules the attempt's next step after a delay."""
        self._timer = self._process.after(delay_ns, self._run_unless_stopped, callback)

    def _run_unless_stopped(self, callback: Callable[[], None]) -> None:
        if not self._is_over:  # it may have been stopped while its process was stalled
            self._timer = None
            callback()

    def _fetch(self) -> None:
        """Advances all input fetches, reports those that fail, and starts computing once all are complete."""
        process = self._process
        now_ns = self._process.world.clock.now_ns
        failed = False
        for key, fetch in list(self._fetches.items()):
            result = fetch.step(now_ns)
            if isinstance(result, bytes):
                self._fetched_inputs[key] = result
                del self._fetches[key]
            elif result is not None:
                failed = True
                process.count(f"fetch_{result.value}")
                file = fetch.file
                holder = file.addresses[0].partition(":")[0] if file.addresses else None
                process.send(wire.OutputLost(self.generation, file.name, result, holder), self.end)
        if len(self._fetched_inputs) == self._inputs_total:
            self._work()
        elif failed and process.rng.random() < 0.1:
            self._fail(FailureClass.CORRUPT_INPUT)
        elif self._fetches:
            next_ns = min(fetch.next_ns for fetch in self._fetches.values())
            self._after(max(1, next_ns - now_ns), self._fetch)

    def _work(self) -> None:
        """Starts the compute phase by scheduling the attempt's completion or its injected fault."""
        process = self._process
        work_ns = self._work_ns
        self._started_ns = process.world.clock.now_ns
        if self._forgets:
            process.count("forget")
            process.finished(self)
        elif self._hangs:
            process.count("hang")
        elif self._failure is not None:
            self._after(process.rng.randrange(work_ns), self._inject_failure)
        elif bad := [number for number in self._spec.bad if number not in self._skip]:
            self._after(work_ns * bad[0] // self._spec.records, self._fail_on_bad_record)
        else:
            self._after(work_ns, self._finish)

    def _inject_failure(self) -> None:
        assert self._failure is not None
        self._fail(self._failure)

    def _fail_on_bad_record(self) -> None:
        bad = next(number for number in self._spec.bad if number not in self._skip)
        self._process.count("bad_record")
        self._fail(FailureClass.USER_CODE, position_of(bad))

    def _finish(self) -> None:
        """Computes and writes the output, then reports success or a disk error to the coordinator."""
        process = self._process
        data, counters = compute(self._spec, self._fetched_inputs, self._skip)
        number = self.attempt.attempt
        counters[f"{VARYING}{number % 3}"] = 1 + number % 5
        try:
            process.files.write(self.name, data, self._spec.is_final)
        except OSError as error:
            process.count("disk_full" if error.errno == errno.ENOSPC else "disk_error")
            is_full = error.errno == errno.ENOSPC
            self._fail(FailureClass.DISK_FULL if is_full else FailureClass.LOST_WORKER)
            return
        if not process.alive:
            return  # the machine lost power during the write
        checksum = encode_check(xxhash.xxh3_64_intdigest(data))
        if self._input_files and process.rng.random() < process.plan.false_losses:
            victim = process.rng.choice(list(self._input_files.values()))
            process.after(process.rng.randint(1, 8 * S), process.report_false_loss, victim.name, self.generation)
        process.finished(self)
        message = wire.AttemptFinished(self.attempt, self.generation, self.name, len(data), checksum, counters)
        process.send(message, self.end)

    def _fail(self, failure: FailureClass, record: fields.RecordPosition | None = None) -> None:
        """Ends the attempt and reports its failure to the coordinator."""
        process = self._process
        process.count(f"fail_{failure.value}")
        process.finished(self)
        text = f"simulated: {failure.value}"
        process.send(wire.AttemptFailed(self.attempt, self.generation, failure, "", text, record=record), self.end)
