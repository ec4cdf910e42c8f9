"""Describes the work that a job has kept after a failure, and removes it when the job is cancelled."""

from __future__ import annotations

import contextlib
import os

from mrcore.base.config import show_size
from mrcore.base.shell import quote, quote_command
from mrcore.base.urls import is_url, without_secrets
from mrcore.errors import shown
from mrcore.plan.options import ClusterPlace
from mrcore.runtime.identity import redirected_file
from mrcore.runtime.sinks.spelling import COMMAND

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import EnginePlace
    from mrcore.runtime.job_scope import JobScope
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.group import SinkGroup
    from mrcore.runtime.sinks.spelling import Spelling

COMMAND_CHARS_MAX = 1000  # a longer command, such as one with an expanded glob pattern, would bury the error

KEPT_WORK_START = "the finished tasks are kept"


def describe_kept(
    scope: JobScope, sinks: SinkGroup, cluster: ClusterPlace | EnginePlace | None, tasks: int, inputs: Sequence[Input]
) -> str:
    """Returns the suffix of an error: the size of the kept work, and how to resume or remove it.

    The shell command for the removal comes last, so that it is easy to copy.

    Args:
        tasks: the number of finished tasks that this run knows of.
    """
    assert sinks.main is not None
    directories = [sink.work_path(scope.tmp) for sink in sinks.resumable_sinks]
    directories = [os.path.realpath(directory) for directory in directories if os.path.lexists(directory)]
    sizes = [f"{show_size(sum(map(_bytes_in, directories)))} on this machine"]
    if tasks:
        sizes.insert(0, f"{tasks:,} task{'s' if tasks != 1 else ''}")
    command = quote_command(["rm", "-r", *directories])
    if isinstance(cluster, ClusterPlace):
        from mrcore.distributed.driver.job_runs import name_in

        cancel_args = ["mrcore", "cluster", "cancel", name_in(scope.work.path), "--coordinator", cluster.coordinator]
        if cluster.token_file is not None:
            cancel_args += ["--token-file", os.path.realpath(os.fsdecode(cluster.token_file))]
        if cluster.pin:
            cancel_args += ["--pin", cluster.pin]
        command = f"{quote_command(cancel_args)}; {command}"
    if cluster is not None:
        retention = "" if isinstance(cluster, ClusterPlace) else " for ten minutes"
        sizes.append(f"up to {show_size(scope.written_bytes)} on the workers{retention}")
    removal = "remove them with"
    if sinks.stores:
        sizes.append(f"{show_size(scope.uploaded_bytes)} in the store")
        removal = f"delete {', '.join([f'{shown(sink.path)}/_work/' for sink in sinks.stores])} and run"
    summary = f"{KEPT_WORK_START} ({', '.join(sizes)})"
    if obstacle := next(filter(None, [sink.obstacle_to_resuming() for sink in sinks.resumable_sinks]), ""):
        summary += f", but cannot be reused while {obstacle}"
    how_to_resume = _how_to_resume(scope, sinks.main.spelling, redirected_file(inputs))
    return f"{summary}: continue with {how_to_resume}, or {removal}: {command}"


def history_fields(scope: JobScope, sinks: SinkGroup, cluster: ClusterPlace | EnginePlace | None) -> dict[str, object]:
    """Returns the entries of a failed job's status from which ``mrcore jobs cancel`` finds the kept work."""
    outputs = [os.fsdecode(path if is_url(path) else os.path.realpath(path)) for path in sinks.folders]
    fields: dict[str, object] = {"kept_outputs": outputs, "tmp": os.fsdecode(os.path.realpath(scope.tmp))}
    if isinstance(cluster, ClusterPlace):
        from mrcore.distributed.driver.job_runs import name_in
        from mrcore.runtime.progress.history_writer import cluster_fields

        fields |= cluster_fields(cluster, name_in(scope.work.path))
    return fields


def sinks_with_work_of(job_id: str, outputs: Sequence[str]) -> list[ResumableSink]:
    """Returns a sink for each output that still holds a failed job's work, which no later run has taken over."""
    from mrcore.runtime.sinks.directory import DirectorySink
    from mrcore.runtime.sinks.report import ReportSink
    from mrcore.runtime.sinks.store import StoreSink

    def sink_of(output: str) -> ResumableSink:
        if is_url(output):
            return StoreSink(output, overwrite=True, resume=False, spelling=COMMAND)
        report = ReportSink(os.fsencode(output), overwrite=True)
        return report if report.holds_report() else DirectorySink(report.path, overwrite=True)

    return [sink for sink in map(sink_of, outputs) if sink.failed_job() == job_id]


def remove_kept(sink: ResumableSink, tmp: bytes) -> None:
    """Removes the work in a sink. Opening the sink discards the work, and only a commit would replace the output."""
    with sink.open(tmp):
        sink.undo()


def _how_to_resume(scope: JobScope, spelling: Spelling, stdin_path: bytes) -> str:
    """Returns the command that resumes the job, or else the option that does.

    Args:
        stdin_path: the file that the job reads on standard input, if any.
    """
    if scope.control.record is not None:
        return f"`mrcore jobs resume {scope.id}`"
    words = list(scope.control.command)
    end = words.index("--") if "--" in words else len(words)  # what follows are paths or the job's own arguments
    options = [word for word in words[2:end] if word not in (spelling.overwrite, spelling.resume)]
    command = quote_command([*words[:2], spelling.resume, *options, *words[end:]])
    if stdin_path:
        command += f" < {quote(stdin_path)}"
    # The command cannot repeat the redirection of another descriptor, or of a file that has no name any more.
    is_complete = not any("/fd/" in word for word in words) and (not stdin_path or os.path.exists(stdin_path))
    # The value of a variable for Hadoop Streaming may be a secret, and the error goes to logs.
    has_secrets = any(word.lstrip("-").startswith("cmdenv") or without_secrets(word) != word for word in words)
    is_showable = is_complete and "`" not in command and len(command) <= COMMAND_CHARS_MAX
    if words and spelling.resume == COMMAND.resume and is_showable and not has_secrets:
        return f"`{command}`"
    return f"{spelling.resume} (and no {spelling.overwrite})"


def _bytes_in(directory: bytes) -> int:
    """Returns the total size in bytes of all files under a directory."""
    size = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(OSError):  # a worker may be removing its file
                size += os.lstat(os.path.join(parent, name)).st_size
    return size
