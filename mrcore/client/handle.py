"""The handle of a job that runs in a service. It has no background thread: it queries the service on demand."""

from __future__ import annotations

import contextlib
import os
import uuid
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from mrcore import errors
from mrcore.base.ids import parse_attempt
from mrcore.base.urls import is_url
from mrcore.client.links import public_url
from mrcore.errors import CorruptionError, InputError, JobCancelledError, MrcoreError, UsageError, UserCodeError, shown
from mrcore.executors import job_events
from mrcore.runtime.handle import JobHandle
from mrcore.runtime.progress.meter import Progress
from mrcore.service.messages import LIVE, EventPage, Job, JobDetail, Output, Part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.client.requests import Requests

_NUMBERS = ("bytes_in", "bytes_out", "records_in", "records_out", "memory", "spills")
_COUNTING = ("wordcount", "top", "ngrams")


@dataclass(frozen=True, slots=True, repr=False)
class ServedResult:
    """The result of a job that ran in a service; it has the main attributes of :class:`mrcore.JobResult`."""

    _outputs: tuple[str, ...] | InputError
    counters: dict[str, int]
    seconds: dict[str, float]
    id: str
    handle: ServedHandle

    @property
    def outputs(self) -> tuple[str, ...]:
        """The paths of the files on the service's machine, or the URL of an output in an object store.

        Raises:
            InputError: the output had been replaced or removed when ``wait()`` returned.
        """
        if isinstance(self._outputs, InputError):
            raise self._outputs
        return self._outputs

    def read(self) -> Iterator[Any]:
        """Downloads the output and yields its elements.

        The elements are typed pairs for the part files of a Python job, ``(word, count)`` for counting commands such as
        ``wordcount``, and otherwise lines as bytes, without their LF.

        Raises:
            InputError: the output was replaced or removed, or a value is a pickle, which could run code from the
                service on this machine.
            UsageError: the output is in a store or on a cluster, so the service does not send it.
        """
        from mrcore.formats.typed_text import PICKLE_MARK, parse_line

        is_counting_verb = self.handle.detail().verb in _COUNTING
        for part in self.handle.parts():
            for line in _lines(self.handle.read_part(part)):
                if part.types and any(text.startswith(PICKLE_MARK) for text in line.split(b"\t")):
                    raise InputError(
                        f"the output contains a pickle, which can run code when read: {shown(part.file)}: download() "
                        "it first"
                    )
                if part.types:
                    yield parse_line(line, tuple(part.types))
                else:
                    word, _, count = line.rpartition(b"\t")
                    yield (word, int(count)) if is_counting_verb else line

    def __repr__(self) -> str:
        return f"<ServedResult: {self.counters.get('records_out', 0):,} records, {self.seconds['total']:.3f} s>"


class ServedHandle(JobHandle[Any]):
    """A :class:`mrcore.JobHandle` for a job that runs in a service.

    The job survives an exit or interruption of the program, and ``status`` can also be ``queued`` or ``crashed``.
    All methods raise MrcoreError if the service is unreachable for a minute, and UsageError if the job was deleted.

    Example:
        This needs a running service.

        >>> handle = mr.Client().submit("wordcount", "book.txt", "counts/")  # doctest: +SKIP
        >>> result = handle.wait(timeout=60)  # doctest: +SKIP
        >>> handle.download("copy/")  # doctest: +SKIP
    """

    # Does not call the base initializer, which prepares a job to run locally.
    def __init__(self, requests: Requests, identity: str) -> None:
        self._requests = requests
        self._id = identity
        self._path = f"jobs/{quote(identity, safe='')}"

    @property
    def id(self) -> str:
        """The job's ID in the service."""
        return self._id

    @property
    def url(self) -> str:
        """The URL of the job's page in the dashboard."""
        return f"{public_url(self._requests.url)}#/jobs/{self._id}"

    def detail(self) -> JobDetail:
        """Returns the service's full description of the job."""
        return self._requests.get(self._path, JobDetail)

    @property
    def status(self) -> str:  # type: ignore[override]
        """The job's current state."""
        return self.detail().state

    @property
    def progress(self) -> Progress:
        """The job's current progress."""
        return progress_of(self.detail())

    @property
    def outputs(self) -> tuple[str, ...]:
        """The output's file paths on the service's machine, or its URL; empty until the job has succeeded.

        Raises:
            InputError: the files were replaced or removed.
        """
        job = self.detail()
        if job.state != "succeeded" or job.output is None or job.output.startswith("cluster:") or is_url(job.output):
            return (job.output,) if job.state == "succeeded" and job.output else ()
        output = self._requests.get(f"{self._path}/output", Output)
        return tuple(
            [f"{output.path}/{part.file}" if output.has_manifest else str(output.path) for part in output.parts]
        )

    @property
    def counters(self) -> Mapping[str, int]:
        """The job's counters; empty until it has succeeded."""
        return self.detail().counters

    @property
    def history(self) -> list[job_events.JobEvent]:  # type: ignore[override]
        """The job's events so far."""
        job = self.detail()
        return [*self._events_from([0]), *([] if job.state in LIVE else [_end_of(job)])]

    def start(self) -> ServedHandle:
        """Does nothing: the service starts the job."""
        return self

    def states(self, timeout: float | None = None) -> Iterator[Job]:
        """Yields the job's current state, and then each change, until the job ends or the timeout expires."""
        with contextlib.closing(self._requests.events(f"stream?jobs={quote(self._id)}", timeout)) as events:  # type: ignore[type-var]
            for kind, data in events:
                if kind == "deleted":
                    raise UsageError(f"no job {shown(self._id)}: deleted or unknown: see 'mrcore jobs list'")
                if kind == "job":
                    yield (job := self._requests.decode(data, Job))
                    if job.state not in LIVE:
                        return

    def wait(self, timeout: float | None = None) -> ServedResult:
        """Waits for the job to finish, and returns its result. Ctrl-C stops waiting, but not the job.

        Raises:
            TimeoutError: the job is still queued or running.
            JobCancelledError: the job was cancelled.
            MrcoreError: the job failed; the error has the same class as in a local run.
        """
        for _ in self.states(timeout):
            pass
        job = self.detail()
        if job.state in LIVE:
            raise TimeoutError(f"job {self._id} is still {job.state} after {timeout} seconds")
        if job.state != "succeeded":
            raise error_of(job)
        outputs: tuple[str, ...] | InputError
        try:
            outputs = self.outputs
        except InputError as error:  # the job has succeeded, even if a later one has already replaced its output
            outputs = error
        return ServedResult(outputs, job.counters, {"total": job.seconds}, self._id, self)

    def cancel(self, *, keep: bool = False) -> None:
        """Cancels the job without waiting, and removes its output. Does nothing if the job has ended.

        Args:
            keep: interrupt it instead, so that :meth:`resume` runs only what is missing.
        """
        try:
            self._requests.send("POST", f"{self._path}/cancel?keep={str(keep).lower()}", Job)
        except UsageError:
            if self.status in LIVE:
                raise

    def resume(self) -> ServedHandle:
        """Returns the handle of a new job, which resumes this one."""
        job = self._requests.send("POST", f"{self._path}/resume", Job, None, {"Idempotency-Key": str(uuid.uuid4())})
        return ServedHandle(self._requests, job.id)

    def events(self) -> Iterator[job_events.JobEvent]:
        """Yields the job's events: those so far, then new ones until the job ends."""
        after = [0]
        for _ in self.states():
            yield from self._events_from(after)
        yield _end_of(self.detail())

    def _events_from(self, after: list[int]) -> Iterator[job_events.JobEvent]:
        """Yields the recorded events from the cursor ``after[0]`` on, and advances the cursor in place."""
        while True:
            page = self._requests.get(f"{self._path}/events", EventPage, after=after[0])
            after[0] = page.next
            yield from filter(None, map(_event_of, page.events))
            if not page.more:
                return

    def parts(self) -> list[Part]:
        """Returns the files of the output.

        Raises:
            InputError: the output was replaced or removed.
        """
        return self._requests.get(f"{self._path}/output", Output).parts

    def read_part(self, part: Part) -> Iterator[bytes]:
        """Yields the bytes of one output file.

        Raises:
            CorruptionError: after the last chunk, if the bytes do not match the manifest.
        """
        from xxhash import xxh3_64

        digest = xxh3_64()
        for piece in self._requests.pieces(f"{self._path}/output/{quote(part.file)}"):
            digest.update(piece)
            yield piece
        if part.xxh3 not in (None, digest.hexdigest()):
            raise CorruptionError(f"checksum mismatch: {shown(part.file)} of job {self._id}: run the job again")

    def download(self, folder: str | os.PathLike[str]) -> list[str]:
        """Copies the output atomically into a new or empty directory, and returns the paths of its parts.

        Raises:
            InputError: the output was replaced or removed.
            OutputExistsError: the directory has files, or cannot be written.
        """
        from mrcore.storage.outputs.copied_folder import copy_files

        output = self._requests.get(f"{self._path}/output", Output)
        parts = [*output.parts, *([Part("_manifest.json", 0)] if output.has_manifest else [])]
        files = [(part.file, self.read_part(part)) for part in parts]
        copy_files(os.fsencode(folder), [*files, *([("_SUCCESS", iter(()))] if output.has_manifest else [])])
        return [os.path.join(folder, part.file) for part in output.parts]

    def logs(self, task: str | None = None, *, failed: bool = False) -> Iterator[bytes]:
        """Yields the job's logs in chunks, as ``mrcore jobs logs`` prints them."""
        task_query = "" if task is None else f"&task={quote(task)}"
        return self._requests.pieces(f"{self._path}/logs?failed={str(failed).lower()}{task_query}")

    def warnings(self) -> list[str]:
        """Returns the job's warnings so far, such as a library version mismatch."""
        from mrcore.engine.python.libraries import WARNING

        lines = _lines(self._requests.pieces(f"{self._path}/logs?worker=driver"))
        return [line.decode(errors="replace").rstrip("\n") for line in lines if line.startswith(WARNING.encode())]

    def trace(self, form: str = "chrome") -> Iterator[bytes]:
        """Yields the bytes of the job's trace, in the format ``chrome``, ``perfetto`` or ``otlp``."""
        return self._requests.pieces(f"{self._path}/trace?format={quote(form)}")


def progress_of(job: Job) -> Progress:
    """Converts the service's summary of a job to the ``Progress`` that a handle returns."""
    phase = next((candidate for candidate in job.phases if candidate.name == job.phase), None)
    share, done, tasks = (0.0, 0, 0) if phase is None else (phase.percent / 100, phase.done, phase.tasks)
    return Progress(
        job.phase,
        job.stage,
        job.stages,
        share,
        done,
        tasks,
        job.bytes_in,
        job.input_bytes,
        job.seconds,
        job.workers,
        job.failed_attempts,
        job.pending_reason or job.status,
        operators=job.operators,
    )


def error_of(job: JobDetail) -> MrcoreError:
    """Returns the error of a job that has not succeeded."""
    kind = JobCancelledError if job.state == "cancelled" else getattr(errors, job.error_type, None)
    text = job.error or f"job {job.id} was {job.state}: resume it"
    error = kind(text) if isinstance(kind, type) and issubclass(kind, MrcoreError) else MrcoreError(text)
    if isinstance(error, UserCodeError) and job.traceback:
        error.user_traceback = "\n".join(map(shown, job.traceback.splitlines()))
        error.add_note(error.user_traceback)
    return error


def _end_of(job: JobDetail) -> job_events.Ended:
    return job_events.Ended(job.state, job.error or "", job.traceback)


def _event_of(line: dict[str, Any]) -> job_events.JobEvent | None:
    """Converts a line of the job's event log to an event, or returns None if it is unknown or malformed."""
    with contextlib.suppress(KeyError, ValueError, TypeError):
        match line["event"]:
            case "phase":
                plan_fields = 0, line.get("operators", ""), line.get("plan_stage")
                return job_events.StageBegan(line["name"], line["step"], line["stage"], line["tasks"], *plan_fields)
            case "worker":
                return job_events.WorkerBegan(line["worker"], line["pid"])
            case "worker_ended":
                return job_events.WorkerEnded(line["worker"], line["how"])
            case "start":
                return job_events.AttemptBegan(parse_attempt(line["attempt"]), line["worker"], line["speculative"])
            case "end":
                attempt = parse_attempt(line["attempt"])
                numbers = {name: line[name] for name in _NUMBERS if name in line}
                return job_events.AttemptEnded(attempt, line["worker"], line["outcome"], line.get("error", ""), numbers)
            case "note":
                return job_events.Noted(line["kind"], line["text"], parse_attempt(line["attempt"]), line.get("at", 0))
    return None


def _lines(pieces: Iterator[bytes]) -> Iterator[bytes]:
    rest = b""
    for piece in pieces:
        *lines, rest = (rest + piece).split(b"\n")
        yield from lines
    if rest:
        yield rest
