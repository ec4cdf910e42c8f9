"""Finds the unfinished run that a job is asked to resume, before the job is planned and its output is locked.

The job must be planned for the same number of slots as that run. An interrupted run is resumed, or the job is refused.
The work of a failed run is never a reason to refuse: if it cannot be reused, the job starts over.
"""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import MrcoreError, StoreUnavailableError, shown
from mrcore.runtime.identity import decode_identity, difference_of_unfinished, read_identity
from mrcore.runtime.job_scope import IDENTITY
from mrcore.storage.filesystem.sealed import HEAD_SIZE
from mrcore.storage.intermediate.workdir import default_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.options import Options
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.group import SinkGroup


class EarlierRun(NamedTuple):
    """What an unfinished run has left in a job's main sink."""

    sink: ResumableSink
    identity: Identity | None  # None if it is missing or cannot be read
    has_failed: bool  # False if the run was interrupted

    def decide_after_failure(self, sinks: SinkGroup, identity: Callable[[], Identity]) -> bool:
        """Returns whether the job resumes the failed run. If not, notes why, and lets the sinks discard the work."""
        obstacles = [sink.obstacle_to_resuming() for sink in sinks.resumable_sinks if sink.has_failed_work()]
        reason = next(filter(None, obstacles), None)
        if self.identity is None:
            reason = reason or "its record of the job cannot be read"
        else:
            reason = reason or difference_of_unfinished(self.identity, identity())
        if reason is None:
            return True
        note(f"{shown(self.sink.path)}: the job starts over, without the work of the failed run: {reason}")
        for sink in sinks.resumable_sinks:
            sink.discards_work = True
        return False


def find_earlier_run(sink: ResumableSink, options: Options) -> EarlierRun:
    """Returns what an unfinished run has left in a sink. If there was no such run, it has no identity."""
    try:
        identity = None
        if (sealed := sink.stored_identity()) is not None:
            identity = decode_identity(sealed[HEAD_SIZE:], sink.path)
        identity = identity or read_identity(
            os.path.join(sink.work_path(options.tmp or default_tmp()), IDENTITY.encode())
        )
    except StoreUnavailableError:  # going on would replan for this machine's cores and discard the finished tasks
        raise
    except MrcoreError:  # reported later, once the job has locked the work directory
        identity = None
    return EarlierRun(sink, identity, sink.has_failed_work())
