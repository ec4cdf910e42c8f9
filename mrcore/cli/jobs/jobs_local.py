"""``mrcore jobs watch`` and ``mrcore jobs output`` for the jobs of this machine, without a service."""

from __future__ import annotations

import itertools
import os
import time

from mrcore.base.urls import is_url
from mrcore.cli.arguments.store_urls import object_at, pieces_of
from mrcore.cli.jobs.jobs_served import show_states
from mrcore.cli.printing.output import write_out, write_pieces
from mrcore.client.handle import error_of
from mrcore.errors import InputError, UsageError, shown
from mrcore.service.job_reading import detail_of, is_output_replaced, job_of, output_of, replaced_message
from mrcore.storage.job_history.history_reader import RUNNING, StoredJob
from mrcore.storage.job_history.history_served import RESULT
from mrcore.storage.outputs.manifest import BYTES_MAX, REPORTS, Part, parse_parts, read_parts
from mrcore.storage.outputs.output_stamps import stamp_of_output
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.service.messages import Job

POLL_INTERVAL_S = 0.2


def watch(record: StoredJob) -> None:
    """Shows a job's progress until it ends. Raises the job's error unless it succeeded."""

    def states() -> Iterator[Job]:
        while (job := job_of(StoredJob(record.id, record.folder))).state == RUNNING:
            yield job
            time.sleep(POLL_INTERVAL_S)

    show_states(states(), shows=True)
    if (job := detail_of(record)).state != "succeeded":
        raise error_of(job)
    write_out(f"job {job.id}: succeeded")


def print_output(record: StoredJob) -> None:
    """Prints the parts of a job's output, one after the other. Raises InputError if it is gone or was replaced."""
    if (state := record.state) != "succeeded":
        raise UsageError(f"no output: job {record.id} is {state}: only a successful job has output")
    output_path = output_of(record)
    path = os.path.join(record.folder, RESULT.encode()) if output_path is None else os.fsencode(output_path)
    if output_path is None and not os.path.exists(path):
        raise UsageError(f"no output was kept: job {record.id} wrote to standard output: run it again with -o")
    if output_path is not None:
        _check_not_replaced(record, path)
    for pieces in _objects_of(path) if is_url(path) else _files_of(path):
        first_piece = next(pieces, b"")
        if output_path is not None:  # check again, because another job may have replaced it before the part was opened
            _check_not_replaced(record, path, must_exist=True)
        write_pieces(itertools.chain([first_piece], pieces))


def _check_not_replaced(record: StoredJob, path: bytes, *, must_exist: bool = False) -> None:
    stamp = stamp_of_output(path)
    if must_exist if stamp is None else is_output_replaced(record, stamp):
        raise InputError(replaced_message(record, shown(path)))


def _files_of(path: bytes) -> Iterator[Iterator[bytes]]:
    """Yields the contents of each file of a local output: the parts in its manifest, or else the file at ``path``."""
    parts = read_parts(os.path.join(path, b"_manifest.json"))
    if parts is None and not os.path.isfile(path):
        raise InputError(f"the output is gone: {shown(path)}: run the job again")
    yield from map(pieces_of_part, _data_paths(path, parts))


def _objects_of(url: bytes) -> Iterator[Iterator[bytes]]:
    """Yields the contents of each object of an output: the parts in its manifest, or else the object at ``url``."""
    from mrcore.storage.stores.access import read_small

    manifest = object_at(os.path.join(url, b"_manifest.json"))
    parts = None if manifest is None else parse_parts(read_small(manifest, BYTES_MAX))
    for file in _data_paths(url, parts):
        if (stored_object := object_at(file)) is None:
            raise InputError(
                f"the output is gone: {shown(file)}: pass the --store settings that the job used, or run the job again"
            )
        yield pieces_of(stored_object)


def _data_paths(output: bytes, parts: list[Part] | None) -> list[bytes]:
    if parts is None:
        return [output]
    return [os.path.join(output, part.file.encode()) for part in parts if part.file not in REPORTS]
