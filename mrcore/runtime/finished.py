"""Recognizes output that is complete already: a run that resumes its job has nothing left to do.

The output must come from the same job: the sealed file ``_identity``, beside ``_SUCCESS``, says which job made it
(``docs/reference/formats/identity.md``). The check runs no task, and looks only at the names and sizes of the parts.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import OutputExistsError, shown
from mrcore.formats.discovery.inputs import OUTPUT_IDENTITY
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
    """The output that an earlier run left in one place."""

    path: bytes
    parts: list[Part]
    counters: dict[str, int]  # what that run counted
    outdated: str = ""  # the mrcore or Python that made it, if this one may make other output


def find_finished(
    sinks: SinkGroup, identity: Callable[[], Identity], tmp: bytes | None, graph: StageGraph
) -> list[Finished | None] | None:
    """Returns what this same job left in each place, whatever the size of its splits; None if it has to run.

    It has to if it did not end, or if an upgrade may change its result. The sinks then replace what is there.

    In the list, None stands for a result that goes to the caller or into a single file, of which nothing is known.

    Raises:
        OutputExistsError: another job made the output, it was changed since, or one of several results is missing.
        CorruptionError: the file ``_identity`` is damaged.
    """
    main = None if sinks.main is None else _find(sinks.main, identity, graph)
    if sinks.main is None or main is None:  # it is committed last: without it there is work to do
        return None
    found = list[Finished | None]()
    for sink in sinks.sinks:
        known = main if sink is sinks.main else None if sink is None else _find(sink, identity, graph)
        if known is None and sink is not None and sink.is_resumable:
            raise cannot_resume(
                sinks.main.path or b"",
                "it is complete, but another output of the job is missing",
                sinks.main.spelling.overwrite,
            )
        if getattr(sink, "is_external", False):
            raise OutputExistsError(
                f"cannot resume: {shown(main.path)}: it is complete, and another sink of the job may have its rows "
                "already: check that destination, and run its sink alone if it lacks them"
            )
        found.append(known)
    outdated = next((one for one in found if one is not None and one.outdated), None)
    if outdated is None:
        for one in filter(None, map(resumable, sinks.sinks)):
            one.remove_leftovers(tmp or default_tmp())
        return found
    why = "because the upgrade may change the result"
    note(f"{shown(outdated.path)}: the output was written with {outdated.outdated}: it is recomputed, {why}")
    for one in filter(None, map(resumable, sinks.sinks)):
        one.replace_finished()
    return None


def _find(sink: Sink, identity: Callable[[], Identity], graph: StageGraph) -> Finished | None:
    parts = sink.find_finished()
    if sink.path is None or parts is None:
        return None
    from mrcore.runtime.identity import (
        changed_code,
        check_not_narrower,
        difference,
        kept_stages,
        read_identity,
        upgraded_from,
    )

    with local_copy(os.path.join(sink.path, OUTPUT_IDENTITY)) as path:
        known = read_identity(path, own=False)
    if known is None:
        raise cannot_resume(sink.path, "it is complete, but has no record of its inputs", sink.spelling.overwrite)
    check_not_narrower(known, graph, sink.path)
    known = _undivided(known)
    now = _undivided(identity())
    older = upgraded_from(known, now)
    if older:  # the output may be replaced, so all must be the same but the code, and files that are skipped now
        paths = {state.path for state in now.inputs}
        inputs = tuple([state for state in known.inputs if state.path in paths])
        job = {name: known.job.get(name, value) for name, value in now.job.items()}
        changed = difference(msgspec.structs.replace(now, job=job, inputs=inputs), now)
    else:
        changed = difference(known, now) or changed_code(known, now)
    if changed is not None:
        raise cannot_resume(sink.path, changed, sink.spelling.overwrite)
    is_outdated = older and len(kept_stages(known, now)) < len(now.stages)
    parts = [part for part in parts if part.file not in REPORTS]
    return Finished(sink.path, parts, known.counters, older if is_outdated else "")


def _undivided(identity: Identity) -> Identity:
    """Returns the identity without the size of splits, because mrcore writes the same bytes for any size."""
    job = {name: value for name, value in identity.job.items() if name != "split"}
    return msgspec.structs.replace(identity, job=job)


def cannot_resume(path: bytes, changed: str, overwrite: str) -> OutputExistsError:
    """Returns the error for a directory that holds the output or the work of another job."""
    return OutputExistsError(
        f"cannot resume: {shown(path)}: {changed}: undo the change, or start over with {overwrite}"
    )
