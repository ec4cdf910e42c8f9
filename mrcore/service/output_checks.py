"""Refuses at submission the outputs and states that the process of the job or stream would refuse later."""

from __future__ import annotations

import os

from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError
from mrcore.service.allowed import is_under
from mrcore.service.job_reading import order_of, output_of
from mrcore.service.job_reports import report_of
from mrcore.service.refusal import Refusal
from mrcore.service.stream_folder import StreamFolder, served_ids
from mrcore.storage.job_history.history_files import served_folder, service_folder, swept_ids
from mrcore.storage.job_history.history_reader import job_by_id
from mrcore.storage.job_history.stream_records import record_by_id
from mrcore.storage.outputs.output_guard import Kind, check_streams
from mrcore.storage.outputs.output_owners import DATASET, Owners, canonical_location

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.storage.outputs.output_owners import Submitter


def check_may_write(submitter: Submitter, path: str, kind: Kind | None = None, *, replaces: bool = True) -> None:
    """Raises Refusal if a submitter may not write to a resolved path or a cluster dataset.

    Args:
        kind: the kind of data that a stream keeps there, or None for the output of a job.
        replaces: whether the submission asks to replace or resume the existing data.
    """
    location = os.fsencode(path)
    status_and_code = (403, "not_owner") if replaces else (409, "output_exists")
    try:
        service_owners().check(location, submitter)
        status_and_code = 409, "output_exists"
        if not location.startswith(DATASET):
            check_streams(location, kind)
    except OutputExistsError as error:
        raise Refusal(*status_and_code, str(error)) from error
    except MrcoreError as error:
        raise Refusal(503, "unavailable", str(error)) from error


def service_owners() -> Owners:
    """Returns this service's table of output owners."""
    return Owners(os.fsdecode(service_folder()))


def recover_owners(note: Callable[[str], None]) -> None:
    """Rebuilds the table of output owners from the records, if its file is missing or corrupt."""
    owners = service_owners()
    try:
        owners.fill_once(_recorded_places)
    except CorruptionError:
        note("the index of output owners was damaged, and is rebuilt from the records of streams and jobs")
        os.unlink(owners.path)
        owners.fill_once(_recorded_places)


def _recorded_places() -> Iterator[tuple[bytes, str]]:
    """Yields (location, owner) for streams' states and outputs, then for jobs' outputs and reports, newest first."""
    for identity in served_ids():
        order = StreamFolder(identity).order()
        record = record_by_id(identity)
        if order is not None and record is not None:
            outputs = [path for path in (record.output, *record.output.split(", ")) if os.path.isabs(path)]
            yield from [(os.fsencode(os.path.realpath(path)), order.owner) for path in (order.state, *outputs)]
    for job in map(job_by_id, sorted(swept_ids(served_folder()), reverse=True)):
        if job is None or (job_order := order_of(job)) is None or (output := output_of(job)) is None:
            continue
        if job.state == "succeeded" or ("cwd" in job.about and os.path.isdir(os.path.join(output, "_work"))):
            location = os.fsencode(output)
            yield location if location.startswith(DATASET) else canonical_location(location), job_order.owner
        report = report_of(job) if job.state == "succeeded" else None
        if report is not None and report != output and not is_under(report, os.fsdecode(os.path.realpath(job.folder))):
            yield canonical_location(os.fsencode(report)), job_order.owner
