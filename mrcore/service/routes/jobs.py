"""Routes to submit, list, show, cancel, resume and delete jobs, upload bundles, and list verbs."""

from __future__ import annotations

import asyncio

import msgspec

from mrcore.service.access import Caller
from mrcore.service.bundles import BLOB_BYTES_MAX
from mrcore.service.job_index import JobFilter, find_jobs
from mrcore.service.messages import Blob, Job, JobDetail, JobPage, Submission
from mrcore.service.operations import API, BYTES, Call, Operation
from mrcore.service.refusal import bad_request
from mrcore.service.settings import Option

KEY = "Idempotency-Key"
TRACEPARENT = "traceparent"
KEY_MAX = 200


class Cancelling(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How to end a job.

    Attributes:
        keep: interrupt it, as Ctrl-C does: its work is kept, so that resuming runs only what is missing.
    """

    keep: bool = False


class VerbOption(msgspec.Struct):
    """An option. Its ``kind`` is ``switch``, ``value``, ``list``, ``path``, or ``paths`` for a list of paths.

    Attributes:
        choices: the allowed values, or empty to allow any.
        is_usual: a form should always have a field for it.
        is_required: a submission must have it, or else the option that ``unless`` names.
    """

    name: str
    kind: str
    help: str
    choices: tuple[str, ...]
    is_usual: bool
    is_required: bool
    unless: str


class Verbs(msgspec.Struct):
    """The verbs, options and locations that this service accepts in submissions.

    Attributes:
        verbs: the options of each job verb.
        stream_verbs: the options of each stream verb.
        roots: directories and URL prefixes in which jobs may read and write, and the brokers or topics, databases or
            tables, and schema registries (``registry+URL``) that they may use.
        takes_bundles: whether a submitter may send code, and so use the verbs ``score``, ``rewrite`` and ``streaming``.
        fields: the submission fields that each verb accepts, such as ``output`` and ``reducers``.
    """

    verbs: dict[str, list[VerbOption]]
    roots: list[str]
    takes_bundles: bool
    has_jobs_dir: bool
    has_cluster: bool
    stream_verbs: dict[str, list[VerbOption]]
    fields: dict[str, list[str]]


async def submit_job(call: Call, body: Submission) -> Job:
    """Submits a job.

    The response is sent once the job is on disk. From then on it runs exactly once, even if the service is killed.
    """
    return _with_location_header(
        call, await call.service.jobs.submit(_caller_with_traceparent(call), body, key_of(call))
    )


async def list_jobs(call: Call, query: JobFilter) -> JobPage:
    """Lists jobs, the newest first. Only an admin sees those that ran outside the service."""
    job_filter = msgspec.structs.replace(query, owner=call.who.name) if query.owner == "me" else query
    page = await call.service.database.read(lambda db: find_jobs(db, job_filter, with_outside=call.who.sees_outside))
    page.jobs = [call.service.watch.with_live_state(job) for job in page.jobs]
    return page


async def show_job(call: Call) -> JobDetail:
    """Shows a job."""
    return call.service.jobs.detail(call.path["id"])


async def cancel_job(call: Call, query: Cancelling) -> Job:
    """Cancels a job and removes its partial output.

    A submitter may do this with its own jobs, and an admin with all.
    """
    return await call.service.jobs.cancel(call.who, call.path["id"], keeps=query.keep)


async def resume_job(call: Call) -> Job:
    """Resumes a job that has failed, crashed, or was cancelled or interrupted.

    The response is a new job. It runs only the tasks that the earlier one did not complete.
    """
    return _with_location_header(
        call, await call.service.jobs.resume(_caller_with_traceparent(call), call.path["id"], key_of(call))
    )


async def delete_job(call: Call) -> None:
    """Removes a job that has ended from the history. Its output stays."""
    await call.service.jobs.delete(call.who, call.path["id"])


async def add_blob(call: Call) -> Blob:
    """Uploads a bundle of up to 64 MiB for submissions: a zip of code and its files, or one file alone."""
    call.service.lines.check_bundles()
    bundles = call.service.bundles
    with bundles.upload() as upload:
        async for piece in call.pieces(BLOB_BYTES_MAX):
            upload.write(piece)
        if not upload.size:
            raise bad_request("the body is empty: send a file, as with curl --data-binary @JOB.py")
        return Blob(await asyncio.to_thread(bundles.keep, upload), upload.size)


async def list_verbs(call: Call) -> Verbs:
    """Lists the verbs, options and directories that a submission may use."""
    settings = call.service.settings
    verbs, streams = [
        {
            verb: [_described(name, option) for name, option in options.items()]
            for verb, options in options_by_verb.items()
        }
        for options_by_verb in (settings.grammar.verbs, settings.grammar.streams)
    ]
    has_jobs_dir = bool(settings.jobs_dir)
    has_cluster = bool(settings.cluster)
    fields = {verb: list(names) for verb, names in settings.grammar.fields.items()}
    return Verbs(verbs, list(settings.roots), settings.takes_bundles, has_jobs_dir, has_cluster, streams, fields)


def _described(name: str, option: Option) -> VerbOption:
    return VerbOption(
        name, option.kind, option.help, option.choices, option.is_usual, option.is_required, option.unless
    )


def key_of(call: Call) -> str | None:
    """Returns the idempotency key of a request."""
    key = call.request.headers.get(KEY) or None
    if key is not None and len(key) > KEY_MAX:
        raise bad_request(f"the {KEY} has more than {KEY_MAX} characters: send a UUID, for instance")
    return key


def _caller_with_traceparent(call: Call) -> Caller:
    return call.who._replace(traceparent=call.request.headers.get(TRACEPARENT, "")[:KEY_MAX])


def _with_location_header(call: Call, job: Job) -> Job:
    call.headers["Location"] = call.link(f"{API}/jobs/{job.id}")
    return job


OPERATIONS = (
    Operation("POST", f"{API}/jobs", "submitter", submit_job, 202, headers=(KEY, TRACEPARENT)),
    Operation("GET", f"{API}/jobs", "viewer", list_jobs),
    Operation("GET", f"{API}/jobs/{{id}}", "viewer", show_job),
    Operation("DELETE", f"{API}/jobs/{{id}}", "submitter", delete_job, 204),
    Operation("POST", f"{API}/jobs/{{id}}/cancel", "submitter", cancel_job, 202),
    Operation("POST", f"{API}/jobs/{{id}}/resume", "submitter", resume_job, 202, headers=(KEY, TRACEPARENT)),
    Operation("POST", f"{API}/blobs", "submitter", add_blob, 201, takes=BYTES),
    Operation("GET", f"{API}/verbs", "viewer", list_verbs),
)
