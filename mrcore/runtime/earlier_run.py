"""Finds the unfinished run that a job is asked to resume, before the job is planned and its output is locked.

The job must be planned for the same slots and splits as that run. An interrupted run is resumed, or the job is refused.

A failed run has a cause to correct, so the job may also start over: if an input file, a data file or the program was
edited, no command could reuse the work. Any other difference may be a slip in the command. The job is then refused, and
the work stays for the right command.
"""

from __future__ import annotations

import os

from msgspec.structs import replace

from mrcore.base.config import show_size
from mrcore.base.notes import note
from mrcore.base.shell import quote
from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError, StoreUnavailableError, shown
from mrcore.runtime.identity import (
    STREAM,
    changed_inputs,
    changed_partitions,
    decode_identity,
    difference_of_unfinished,
    read_identity,
)
from mrcore.runtime.job_scope import IDENTITY
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.filesystem.sealed import HEAD_SIZE
from mrcore.storage.inputs.mapped import STDIN
from mrcore.storage.intermediate.workdir import default_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.group import SinkGroup


class EarlierRun(NamedTuple):
    """What an unfinished run has left in a job's main sink."""

    sink: ResumableSink
    identity: Identity | None  # None if it is missing or cannot be read
    has_failed: bool  # False if the run was interrupted

    def with_its_split(self, options: Options) -> Options:
        """Returns the options with this run's split size, unless they give one. The size only divides the work."""
        if self.identity is None or options.split is not None:
            return options
        return options._replace(split=self.identity.job.get("split"))

    def decide_after_failure(self, sinks: SinkGroup, identity: Callable[[], Identity], graph: StageGraph) -> bool:
        """Returns whether the job resumes the failed run. If not, notes why, and lets the sinks discard the work.

        Raises:
            OutputExistsError: this run cannot reuse the work, but another one could.
        """
        for sink in sinks.resumable_sinks:
            if sink.has_failed_work() and (obstacle := sink.obstacle_to_resuming()):
                raise self._refusal(obstacle, "correct that")
        reason = "its record of the job cannot be read"
        if (old := self.identity) is not None:
            new = identity()
            if (change := difference_of_unfinished(old, new)) is None:
                if any(source.sides for stage in graph.stages for source in stage.sources):
                    self._check_memory(old, new)
                return True
            reason = _edited_input(old, new) or self._edited_program(old, new, graph, change)
        note(f"{shown(self.sink.path)}: the job starts over, without the work of the failed run: {reason}")
        for sink in sinks.resumable_sinks:
            sink.discards_work = True
        return False

    def _check_memory(self, old: Identity, new: Identity) -> None:
        """Refuses a job that may broadcast an input only because the earlier run's memory limit was left out."""
        assert new.invocation is not None
        memory = None if old.invocation is None else old.invocation.memory
        if memory is None or new.invocation.memory is not None or old.stages == new.stages:
            return
        size = show_size(memory)
        option = f"--memory {size}" if self.sink.spelling == COMMAND else f"memory={size!r}"
        raise self._refusal("the plan has changed, and the memory limit is not given", f"add {option} again")

    def _edited_program(self, old: Identity, new: Identity, graph: StageGraph, change: str) -> str:
        """Returns ``change`` if an edit of the user's program or data files explains it, and else refuses the job."""
        is_command = self.sink.spelling == COMMAND
        options = {"split", "reducers", "name"} if is_command else {"split", "reducers"}
        if old.job.get("skip_bad"):
            options.add("skip_bad")
        if old.job.get("files", {}).keys() - new.job.get("files", {}).keys():
            options.add("files")
        if is_command and not any(stage.kind.may_run_python for stage in graph.stages):  # there is no program
            options |= (old.job.keys() | new.job.keys()) - {"files"}
        slip = difference_of_unfinished(_with_only(options, old), _with_only(options, new))
        if slip is None:
            return change
        stdin_path = old.invocation and old.invocation.stdin_path
        if stdin_path and new.invocation is not None and new.invocation.stdin_path != stdin_path:
            raise self._refusal(slip, f"repeat the failed command with < {quote(stdin_path)}")
        if old.invocation is not None and _has_moved(old, new):
            raise self._refusal(slip, f"repeat the failed run in the directory {shown(old.invocation.directory)}")
        raise self._refusal(slip, "undo the change")

    def _refusal(self, problem: str, remedy: str) -> OutputExistsError:
        spelling = self.sink.spelling
        return OutputExistsError(
            f"cannot resume: {shown(self.sink.path)}: {problem}: the work of the failed run is kept: {remedy}, or "
            f"start over with {spelling.overwrite} instead of {spelling.resume}"
        )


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
    except CorruptionError:  # for an interrupted run, it is reported once the job has locked the work directory
        identity = None
    except MrcoreError:  # likewise for any run, because the file may become readable again
        return EarlierRun(sink, None, has_failed=False)
    return EarlierRun(sink, identity, sink.has_failed_work())


def _with_only(options: set[str], identity: Identity) -> Identity:
    return replace(identity, job={name: value for name, value in identity.job.items() if name in options})


def _edited_input(old: Identity, new: Identity) -> str | None:
    """Describes an input of the earlier run that was edited or deleted, as opposed to named differently or left out."""
    if any(state.size == STREAM for state in new.inputs):
        return None
    new_states = {state.path: state for state in new.inputs if _means_same_file(state.path, old, new)}
    # A path that is gone proves little by itself: its whole directory may have been renamed, or not be mounted.
    has_other_inputs = any(state.path in new_states for state in old.inputs)
    for state in old.inputs:
        if state.path in new_states:
            if new_states[state.path] != state:
                return changed_inputs((state,), (new_states[state.path],))
        elif has_other_inputs and _means_same_file(state.path, old, new) and not _exists(state.path):
            return changed_inputs((state,), ())
    new_partitions = {partition.url: partition for partition in new.partitions}
    for partition in old.partitions:
        current = new_partitions.get(partition.url, partition)
        if (current.log_id, current.end) != (partition.log_id, partition.end):
            return changed_partitions((partition,), (current,))
    return None


def _means_same_file(path: bytes, old: Identity, new: Identity) -> bool:
    """Whether an input's name leads to the same place in both runs."""
    if old.invocation is None or new.invocation is None or os.path.isabs(path) or is_url(path):
        return True
    if path == STDIN:
        return old.invocation.stdin_path == new.invocation.stdin_path
    return old.invocation.directory == new.invocation.directory


def _has_moved(old: Identity, new: Identity) -> bool:
    """Whether the earlier run has an input with a relative path, and another working directory."""
    return any(state.path != STDIN and not _means_same_file(state.path, old, new) for state in old.inputs)


def _exists(path: bytes) -> bool:
    """Whether a file or an object exists. If that cannot be found out, it is taken to exist."""
    try:
        if is_url(path):
            from mrcore.storage.stores import access

            return access.head(path.decode()) is not None
        os.stat(path)
    except FileNotFoundError:
        return False
    except OSError, MrcoreError:
        pass
    return True
