"""Tells the user what a job has kept after a full disk, and how to continue or remove it."""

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
    """Returns the end of the error. It ends with a shell command, so that this is easy to copy."""
    assert sinks.main is not None
    folders = [sink.work_path(tmp) for sink in filter(None, map(resumable, sinks.sinks))]
    folders = [os.path.abspath(folder) for folder in folders if os.path.lexists(folder)]
    sizes = [f"{show_size(sum(map(_bytes_in, folders)))} on this machine"]
    command = shlex.join(["rm", "-r", *map(os.fsdecode, folders)])
    if isinstance(cluster, ClusterPlace):
        from mrcore.distributed.driver.job_runs import name_in

        words = ["mrcore", "cluster", "cancel", name_in(work), "--coordinator", cluster.coordinator]
        if cluster.token_file is not None:
            words += ["--token-file", os.path.abspath(os.fsdecode(cluster.token_file))]
        if cluster.pin:
            words += ["--pin", cluster.pin]
        command = f"{shlex.join(words)}; {command}"
    if cluster is not None:
        how_long = "" if isinstance(cluster, ClusterPlace) else " for ten minutes"
        sizes.append(f"up to {show_size(written_bytes)} on the workers{how_long}")
    removal = "remove them with"
    if sinks.stores:
        sizes.append(f"{show_size(uploaded_bytes)} in the store")
        removal = f"delete {', '.join([f'{shown(sink.path)}/_work/' for sink in sinks.stores])} and run"
    held = f"the finished tasks are kept ({', '.join(sizes)})"
    return f"{held}: continue with {sinks.main.spelling.resume}, or {removal}: {command}"


def _bytes_in(folder: bytes) -> int:
    size = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(OSError):  # a worker may be removing its file
                size += os.lstat(os.path.join(parent, name)).st_size
    return size
