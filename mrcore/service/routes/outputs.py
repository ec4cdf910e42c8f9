"""The files of a job: its output, its logs and its trace."""

from __future__ import annotations

import os
import tempfile
from typing import Annotated, Literal

import msgspec
from starlette.responses import Response

from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url
from mrcore.errors import reason
from mrcore.service import store_probe
from mrcore.service.job_reading import is_output_replaced, output_of, replaced_message
from mrcore.service.messages import Output, Part
from mrcore.service.operations import API, BYTES, JSON, TEXT, Call, Operation
from mrcore.service.ranges import RANGE_HEADERS, Served, file_of, file_response
from mrcore.service.refusal import Refusal, bad_request
from mrcore.service.routes.tasks import record_of, table_of
from mrcore.service.task_messages import AttemptFilter
from mrcore.storage.job_history.history_files import LOGS, log_name
from mrcore.storage.job_history.history_reader import StoredJob
from mrcore.storage.job_history.history_served import RESULT
from mrcore.storage.outputs.output_stamps import Stamp, stamp_of_file

MANIFEST = "_manifest.json"
MANIFEST_BYTES_MAX = 64 << 20
METADATA_FILES = (MANIFEST, "_receipt.json")
ATTEMPT_LOG_BYTES_MAX = 8 << 20
STORE_S = 10.0
_Name = Annotated[str, msgspec.Meta(max_length=200)]
_TRACES = {"chrome": (JSON, "json"), "otlp": (JSON, "otlp.json"), "perfetto": (BYTES, "pftrace")}


class _Manifest(msgspec.Struct):
    format: Literal["mrcore-output"]
    parts: list[Part]


class LogChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which log to send; by default, everything that ``mrcore jobs logs`` prints.

    Attributes:
        worker: this worker's log, which can be followed with ``Range``. ``driver`` selects the job's standard error.
        attempt: the log of this attempt, such as ``p0.0.17.2``; at most the last 8 MiB.
        task: the output of all attempts of this task, such as ``map/3``.
        failed: include only attempts that failed or were lost.
    """

    worker: _Name | None = None
    attempt: _Name | None = None
    task: Annotated[str, msgspec.Meta(pattern="^[ -~]{1,200}$")] | None = None
    failed: bool = False


class TraceChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The format of a trace. Perfetto opens Chrome's JSON and its own protobuf, and OTLP is for collectors."""

    format: Literal["chrome", "perfetto", "otlp"] = "chrome"


async def show_output(call: Call) -> Output:
    """Lists the files of a job that has succeeded, from the manifest in its output.

    If the output has since been replaced or changed, the request fails with the problem ``output_replaced``.
    """
    return (await _output(call))[1]


async def read_output(call: Call) -> Response:
    """Sends a file of a job's output: a part, or its ``_manifest.json``."""
    (record, output) = await _output(call)
    name = call.path["file"]
    part = next((candidate for candidate in output.parts if candidate.file == name), None)
    if part is None and not (output.has_manifest and name in METADATA_FILES):
        raise Refusal(404, "no_part", f"no file {name[:200]} in the output of job {record.id}: list its output")
    fd = _open(call, record, output.path, name if output.has_manifest else "")
    try:  # check again, because another job may have replaced the output just before the file was opened
        if output.has_manifest:
            os.close(_open_manifest(call, record, str(output.path)))
        elif output.path is not None:
            _check_not_replaced(record, output.path, stamp_of_file(fd))
    except BaseException:
        os.close(fd)
        raise
    stat = os.fstat(fd)
    has_checksum = part is not None and part.xxh3 and part.xxh3.isalnum() and part.bytes == stat.st_size
    tag = f"xxh3:{part.xxh3}" if part and has_checksum else f"{stat.st_ino:x}-{stat.st_mtime_ns:x}-{stat.st_size:x}"
    return file_response(call.request, Served(fd, BYTES, tag, os.path.basename(name)))


async def _output(call: Call) -> tuple[StoredJob, Output]:
    """Returns the requested job's record and output listing. Raises Refusal if the output cannot be served."""
    job = call.service.jobs.detail(call.path["id"])
    record = record_of(call)
    if job.state != "succeeded":
        raise Refusal(409, "no_output", f"no output: job {job.id} is {job.state}: only a job that succeeded has output")
    path = output_of(record)
    if path is not None and path.startswith("cluster:"):
        raise Refusal(409, "on_cluster", f"the output is on the disks of workers: {path}: submit a job that reads it")
    if server_kind(path):
        raise Refusal(409, "in_store", f"the output is in a topic or a database: {path}: read it there")
    if path is not None and is_url(path):
        await _check_object(call, record, path)
        remedy = "read it there with your own credentials, or submit a job that reads it"
        raise Refusal(409, "in_store", f"the output is in a remote store: {path}: {remedy}")
    if path is None or not os.path.isdir(call.service.lines.allowed.resolve(path)):
        with open(_open(call, record, path, ""), "rb") as file:
            if path is not None:
                _check_not_replaced(record, path, stamp_of_file(file.fileno()))
            return record, Output(path, [Part(os.path.basename(path or RESULT), os.fstat(file.fileno()).st_size)])
    with open(_open_manifest(call, record, path), "rb") as file:
        try:
            parts = msgspec.json.decode(file.read(MANIFEST_BYTES_MAX), type=_Manifest).parts
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            raise Refusal(
                410, "output_gone", f"the manifest is damaged: {path}/{MANIFEST}: {error}: run the job again"
            ) from error
    is_listed = _is_inside if job.verb in call.service.settings.grammar.corpus_verbs else _is_part
    return record, Output(path, [part for part in parts if is_listed(part.file)], has_manifest=True)


def _open_manifest(call: Call, record: StoredJob, folder: str) -> int:
    """Returns a descriptor of the manifest in a job's output. Raises Refusal if it is gone, or not the job's own."""
    with open(_open(call, record, folder, MANIFEST), "rb") as file:
        _check_not_replaced(record, folder, stamp_of_file(file.fileno()))
        return os.dup(file.fileno())


async def _check_object(call: Call, record: StoredJob, url: str) -> None:
    """Raises Refusal if the store shows that an output was replaced, so that nobody is sent there to read it."""
    try:
        allowed_url = call.service.lines.allowed.resolve(url)
        answer = await call.service.commands.text(allowed_url, seconds=STORE_S, module=store_probe.__name__)
    except Refusal:  # the service may not use this store, or cannot reach it
        return
    if (stamp := msgspec.json.decode(answer, type=Stamp | None)) is not None:
        _check_not_replaced(record, url, stamp)


def _check_not_replaced(record: StoredJob, path: str, current: Stamp) -> None:
    if is_output_replaced(record, current):
        raise Refusal(410, "output_replaced", replaced_message(record, path))


def _is_inside(name: str) -> bool:
    """Returns whether a path stays inside the output. Used for corpus jobs, which name files after their inputs."""
    return "\0" not in name and not any(word in ("", ".", "..") for word in name.split("/"))


def _is_part(name: str) -> bool:
    """Returns whether a path names a part file. This keeps a forged manifest from exposing other files."""
    *folders, last = name.split("/")
    return last.startswith("part-") and all("=" in folder for folder in folders)


def _open(call: Call, record: StoredJob, path: str | None, name: str) -> int:
    """Opens an output file, or the job's captured output if ``path`` is None, and returns its descriptor."""
    try:
        if path is None:
            return record.open(RESULT.encode())
        return call.service.lines.allowed.open(os.path.join(path, name) if name else path)
    except OSError as error:
        where = "the job's standard output" if path is None else os.path.join(path, name)
        raise Refusal(410, "output_gone", f"the output is gone: {where}: {reason(error)}: run the job again") from error


async def read_logs(call: Call, query: LogChoice) -> Response:
    """Sends what a job has printed."""
    record = record_of(call)
    if sum([query.worker is not None, query.attempt is not None, query.task is not None or query.failed]) > 1:
        raise bad_request("cannot send several logs at once: select a worker, an attempt, or tasks ('task', 'failed')")
    if query.attempt is not None:
        fd = file_of(await _log_of_attempt(call, record, query.attempt))
    elif query.worker is not None or not record.id:
        try:
            fd = record.open(os.path.join(LOGS.encode(), log_name(query.worker or "")))
        except OSError:  # it has printed nothing
            fd = file_of(b"")
    else:
        words = [*([f"--task={query.task}"] if query.task else []), *(["--failed"] if query.failed else [])]
        fd = await call.service.commands.ask("jobs", "logs", record.id, *words, with_notes=True)
    return file_response(call.request, Served(fd, TEXT))


async def _log_of_attempt(call: Call, record: StoredJob, attempt: str) -> bytes:
    """Returns an attempt's range of its worker's log, followed by the notes that it emitted."""
    from mrcore.service.attempt_queries import find_rows, notes_of

    table = await table_of(call)
    rows, _, _ = find_rows(table, AttemptFilter(task=attempt.rpartition(".")[0], limit=1000), tasks=False)
    lines = table.tail.lines_at([table.offset[row] for row in rows])
    row, line = next((pair for pair in zip(rows, lines, strict=True) if pair[1].attempt == attempt), (0, None))
    if line is None:
        raise Refusal(404, "no_attempt", f"no attempt {attempt} in job {call.path['id']}: list its attempts")
    start, stop = line.log or (0, 0)
    printed = b"".join(record.read_log(line.worker, max(start, stop - ATTEMPT_LOG_BYTES_MAX), stop))
    notes = [note.text if note.kind == "printed" else f"{note.kind}: {note.text}\n" for note in notes_of(table, row)]
    return printed + "".join(notes).encode()


async def read_trace(call: Call, query: TraceChoice) -> Response:
    """Sends the trace of a job, as ``mrcore trace`` writes it."""
    record = record_of(call)
    (media_type, ending) = _TRACES[query.format]
    if not record.id:
        raise Refusal(409, "not_begun", f"job {call.path['id']} has not started: try again when it is running")
    with tempfile.TemporaryDirectory(prefix="mrcore-trace-") as folder:
        path = os.path.join(folder, "trace")
        await call.service.commands.text("trace", record.id, "--format", query.format, "-o", path)
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    return file_response(call.request, Served(fd, media_type, name=f"{record.id}.{ending}"))


_JOB = f"{API}/jobs/{{id}}"
OPERATIONS = (
    Operation("GET", f"{_JOB}/output", "viewer", show_output),
    Operation("GET", f"{_JOB}/output/{{file:path}}", "viewer", read_output, gives=(BYTES,), headers=RANGE_HEADERS),
    Operation("GET", f"{_JOB}/logs", "viewer", read_logs, gives=(TEXT,), headers=("Range",)),
    Operation("GET", f"{_JOB}/trace", "viewer", read_trace, gives=(JSON, BYTES)),
)
