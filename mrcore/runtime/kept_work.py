"""Describes the work that a job has kept after a full disk, and how to resume or remove it."""

from __future__ import annotations

import contextlib
import os
import shlex

from mrcore.base.config import show_size
from mrcore.errors import shown
from mrcore.plan.options import ClusterPlace
from mrcore.runtime.sinks.group import resumable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.options import EnginePlace
    from mrcore.runtime.sinks.group import SinkGroup


def describe_kept(
    sinks: SinkGroup,
    cluster: ClusterPlace | EnginePlace | None,
    work: bytes,
    tmp: bytes,
    written_bytes: int,
    uploaded_bytes: int,
) -> str:
    """Returns the suffix of a disk-full error: the size of the kept work, and how to resume or remove it.

    The shell command for the removal comes last, so that it is easy to copy.
    """
    assert sinks.main is not None
    directories = [sink.work_path(tmp) for sink in filter(None, map(resumable, sinks.sinks))]
    directories = [os.path.abspath(directory) for directory in directories if os.path.lexists(directory)]
    sizes = [f"{show_size(sum(map(_bytes_in, directories)))} on this machine"]
    command = shlex.join(["rm", "-r", *map(os.fsdecode, directories)])
    if isinstance(cluster, ClusterPlace):
        from mrcore.distributed.driver.job_runs import name_in

        cancel_args = ["mrcore", "cluster", "cancel", name_in(work), "--coordinator", cluster.coordinator]
        if cluster.token_file is not None:
            cancel_args += ["--token-file", os.path.abspath(os.fsdecode(cluster.token_file))]
        if cluster.pin:
            cancel_args += ["--pin", cluster.pin]
        command = f"{shlex.join(cancel_args)}; {command}"
    if cluster is not None:
        retention = "" if isinstance(cluster, ClusterPlace) else " for ten minutes"
        sizes.append(f"up to {show_size(written_bytes)} on the workers{retention}")
    removal = "remove them with"
    if sinks.stores:
        sizes.append(f"{show_size(uploaded_bytes)} in the store")
        removal = f"delete {', '.join([f'{shown(sink.path)}/_work/' for sink in sinks.stores])} and run"
    summary = f"the finished tasks are kept ({', '.join(sizes)})"
    return f"{summary}: continue with {sinks.main.spelling.resume}, or {removal}: {command}"


def _bytes_in(directory: bytes) -> int:
    """Returns the total size in bytes of all files under a directory."""
    size = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(OSError):  # a worker may be removing its file
                size += os.lstat(os.path.join(parent, name)).st_size
    return size
