"""Detects that a resumed job's output is already complete, so that nothing has to run.

The output must come from the same job, as recorded in the sealed ``_identity`` file next to ``_SUCCESS``
(``docs/reference/formats/identity.md``). The check runs no task, and inspects only the names and sizes of the part
files.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import OutputExistsError, shown
from mrcore.formats.discovery.inputs import OUTPUT_IDENTITY
from mrcore.plan.physical.scans import Documents
from mrcore.runtime.sinks.group import resumable
from mrcore.storage.inputs.remote_files import local_copy
from mrcore.storage.intermediate.workdir import default_tmp
from mrcore.storage.outputs.manifest import REPORTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.group import SinkGroup
    from mrcore.storage.outputs.manifest import Part


class Finished(NamedTuple):
    """The complete output that an earlier run wrote to one sink."""

    path: bytes
    parts: list[Part]
    counters: dict[str, int]  # the counters of that run
    outdated: str = ""  # the mrcore or Python version that wrote it, if the current version may give different output


def find_finished(
    sinks: SinkGroup, identity: Callable[[], Identity], tmp: bytes | None, graph: StageGraph
) -> list[Finished | None] | None:
    """Returns the output that an earlier run of the same job wrote to each sink, or None if the job must run.

    The job must run if the earlier run did not finish, or if an upgrade may change the result. The sinks then replace
    the existing output. A different split size does not make it a different job.

    An entry of the list is None for a result that goes to the caller or into a single file, since these leave no
    record.

    Raises:
        OutputExistsError: the output comes from another job or was modified, or one of several outputs is missing.
        CorruptionError: the ``_identity`` file is corrupt.
    """
    main = None if sinks.main is None else _find_finished_output(sinks.main, identity, graph)
    if sinks.main is None or main is None:  # the main sink commits last, so the job is unfinished without it
        return None
    outputs = list[Finished | None]()
    for sink in sinks.sinks:
        output: Finished | None
        if sink is sinks.main:
            output = main
        elif sink is None:
            output = None
        else:
            output = _find_finished_output(sink, identity, graph)
        if output is None and sink is not None and sink.is_resumable:
            raise cannot_resume(
                sinks.main.path or b"",
                "it is complete, but another output of the job is missing",
                sinks.main.spelling.overwrite,
            )
        if sink is not None and sink.is_external:
            raise OutputExistsError(
                f"cannot resume: {shown(main.path)}: it is complete, but another sink of the job may or may not have "
                "received its rows: check that sink's destination, and if the rows are missing, run the job with "
                "only that sink"
            )
        outputs.append(output)
    outdated = next((finished for finished in outputs if finished is not None and finished.outdated), None)
    if outdated is None:
        for resumable_sink in filter(None, map(resumable, sinks.sinks)):
            resumable_sink.remove_leftovers(tmp or default_tmp())
        return outputs
    reason = "because the upgrade may change the result"
    note(f"{shown(outdated.path)}: the output was written with {outdated.outdated}: it is recomputed, {reason}")
    for resumable_sink in filter(None, map(resumable, sinks.sinks)):
        resumable_sink.replace_finished()
    return None


def _find_finished_output(sink: Sink, identity: Callable[[], Identity], graph: StageGraph) -> Finished | None:
    """Returns a sink's complete output from an earlier run of this job, or None if it has no complete output.

    Raises:
        OutputExistsError: the output's recorded identity is missing or does not match this job.
    """
    parts = sink.find_finished()
    if sink.path is None or parts is None:
        return None
    from mrcore.runtime.concealed_paths import with_revealed_paths
    from mrcore.runtime.identity import (
        changed_code,
        check_not_narrower,
        difference,
        kept_stages,
        read_identity,
        upgraded_from,
    )

    with local_copy(os.path.join(sink.path, OUTPUT_IDENTITY)) as path:
        recorded = read_identity(path, own=False)
    if recorded is None:
        raise cannot_resume(sink.path, "it is complete, but has no record of its inputs", sink.spelling.overwrite)
    check_not_narrower(recorded, graph, sink.path)
    current = _without_split_size(identity())
    recorded = with_revealed_paths(_without_split_size(recorded), current, graph)
    old_version = upgraded_from(recorded, current)
    # After an upgrade the output may be replaced, so everything must match except the code and input files that are now
    # skipped.
    if old_version:
        paths = {state.path for state in current.inputs}
        inputs = tuple([state for state in recorded.inputs if state.path in paths])
        job = {name: recorded.job.get(name, value) for name, value in current.job.items()}
        mismatch = difference(msgspec.structs.replace(current, job=job, inputs=inputs), current)
    else:
        mismatch = difference(recorded, current) or changed_code(recorded, current)
        begins_to_skip = recorded.job.get("skip_bad") == 0 and bool(current.job.get("skip_bad"))
        if mismatch is None and begins_to_skip and _takes_any_bytes(graph):
            mismatch = "it was written without skip_bad, and may hold lines that this job skips"
    if mismatch is not None:
        raise cannot_resume(sink.path, mismatch, sink.spelling.overwrite)
    is_outdated = old_version and len(kept_stages(recorded, current)) < len(current.stages)
    parts = [part for part in parts if part.file not in REPORTS]
    return Finished(sink.path, parts, recorded.counters, old_version if is_outdated else "")


def _takes_any_bytes(graph: StageGraph) -> bool:
    """Whether a job keeps invalid lines without ``skip_bad``, so that the option may change its result."""
    reads = [source.read for stage in graph.stages for source in stage.sources]
    return any(isinstance(read, Documents) and read.takes_any_bytes for read in reads)


def _without_split_size(identity: Identity) -> Identity:
    """Returns the identity without the size of splits, because mrcore writes the same bytes for any size."""
    job = {name: value for name, value in identity.job.items() if name != "split"}
    return msgspec.structs.replace(identity, job=job)


def cannot_resume(path: bytes, changed: str, overwrite: str) -> OutputExistsError:
    """Returns the error for a directory that holds the output or the work of another job."""
    return OutputExistsError(
        f"cannot resume: {shown(path)}: {changed}: undo the change, or start over with {overwrite}"
    )
