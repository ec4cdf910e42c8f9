"""The report of a job. It quotes the job's input, which a viewer cannot read, so it is for its owner and for admins."""

from __future__ import annotations

import contextlib
import os

import msgspec
from starlette.responses import Response

from mrcore.base.urls import is_url
from mrcore.errors import reason
from mrcore.service.job_reading import output_of, replaced_message
from mrcore.service.job_reports import PAGE, REPORT_FILES, SKIPPED, is_report_replaced, report_of
from mrcore.service.messages import Part
from mrcore.service.operations import API, BYTES, Call, Operation
from mrcore.service.ranges import Served, file_response
from mrcore.service.refusal import Refusal
from mrcore.service.routes.outputs import MANIFEST, MANIFEST_BYTES_MAX
from mrcore.service.routes.tasks import record_of
from mrcore.storage.job_history.history_reader import StoredJob
from mrcore.storage.outputs.output_stamps import stamp_of_file

HTML = "text/html"
PAGE_POLICY = "sandbox; default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; frame-ancestors 'none'"
"""The sandbox gives the page an origin of its own, without scripts or forms, whatever the file contains."""


class Report(msgspec.Struct):
    """The files of a job's report.

    Attributes:
        path: its directory or URL, or null if the job has no report.
        files: empty if the report is in a store, from which the service sends nothing.
    """

    path: str | None = None
    files: list[Part] = []


class _Manifest(msgspec.Struct):
    reports: list[Part] = []
    skipped: int = 0


async def show_report(call: Call) -> Report:
    """Lists the files of the report of a job that has succeeded: its removed documents, skipped rows and totals.

    A submitter may do this with its own jobs, and an admin with all. If a later job has replaced the report, the
    request fails with the problem ``report_replaced``.
    """
    return _report(call, _own_record(call))


async def read_report(call: Call) -> Response:
    """Sends a file of a job's report. A browser shows ``_report.html`` in a sandbox, and downloads the others."""
    record = _own_record(call)
    report = _report(call, record)
    name = call.path["file"]
    if report.path is None or all(file.file != name for file in report.files):
        raise Refusal(404, "no_part", f"no file {name[:200]} in the report of job {record.id}: list its report")
    fd = _open(call, record, report.path, name)
    try:  # check again, because another job may have replaced the report just before the file was opened
        _manifest(call, record, report.path)
    except BaseException:
        os.close(fd)
        raise
    response = file_response(call.request, Served(fd, HTML) if name == PAGE else Served(fd, BYTES, name=name))
    response.headers["Content-Security-Policy"] = PAGE_POLICY
    return response


def _own_record(call: Call) -> StoredJob:
    job = call.service.jobs.job(call.path["id"])
    call.who.check_owns(f"the report of job {job.id}", job.owner)
    return record_of(call)


def _report(call: Call, record: StoredJob) -> Report:
    """Returns the listing of a job's report. Raises Refusal if it is gone, was replaced or is not allowed."""
    if record.state != "succeeded" or (path := report_of(record)) is None:
        return Report()
    is_output = path == output_of(record)  # as in older releases; then only its manifest shows whether it has a report
    if is_output and not os.path.isdir(path):
        return Report()
    if is_url(path):
        return Report(path)
    try:
        manifest = _manifest(call, record, path)
    except Refusal:
        if is_output:  # the listing of the output says what is wrong
            return Report()
        raise
    records = {file.file: file.records for file in manifest.reports}
    files = []
    for name in REPORT_FILES:
        if name in records or (name == SKIPPED and manifest.skipped):
            with contextlib.suppress(Refusal), open(_open(call, record, path, name), "rb") as file:
                files.append(Part(name, os.fstat(file.fileno()).st_size, records.get(name)))
    return Report(path, files) if files else Report()


def _manifest(call: Call, record: StoredJob, folder: str) -> _Manifest:
    """Returns the manifest of a job's report. Raises Refusal if it is gone, or not the job's own."""
    with open(_open(call, record, folder, MANIFEST), "rb") as file:
        if not is_report_replaced(record, stamp_of_file(file.fileno())):
            with contextlib.suppress(msgspec.MsgspecError, ValueError, RecursionError):
                return msgspec.json.decode(file.read(MANIFEST_BYTES_MAX), type=_Manifest)
    raise Refusal(410, "report_replaced", replaced_message(record, folder, "report"))


def _open(call: Call, record: StoredJob, folder: str, name: str) -> int:
    """Opens a file of a report, which is in the job's record or in an allowed directory."""
    parent, folder_name = os.path.split(os.fsencode(folder))
    try:
        if parent == os.path.realpath(record.folder):
            return record.open(os.path.join(folder_name, name.encode()))
        return call.service.lines.allowed.open(os.path.join(folder, name))
    except OSError as error:
        problem = f"the report of job {record.id} is gone: {folder}: {reason(error)}"
        raise Refusal(410, "report_gone", f"{problem}: run the job again") from error


_REPORT = f"{API}/jobs/{{id}}/report"
OPERATIONS = (
    Operation("GET", _REPORT, "submitter", show_report),
    Operation("GET", f"{_REPORT}/{{file}}", "submitter", read_report, gives=(BYTES, HTML), headers=("Range",)),
)
