"""Opens the sources of a stream from its plan and its state."""

from __future__ import annotations

import os

from msgspec.structs import replace

from mrcore.base.urls import is_url
from mrcore.connectors.files.listing import covers
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.formats.discovery.paths import followed_paths
from mrcore.streaming.inputs.files import FileSource
from mrcore.streaming.runner.stream_sources import StreamSources
from mrcore.streaming.worker.worker_sources import ReadSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.epochs.epoch_records import Snapshot
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity, StateFolder


def check_outputs_outside_input(plan: StreamPlan, identity: Identity) -> None:
    """Checks that a stream would not read its own files.

    Raises:
        OutputExistsError: the state, an output or the dead-letter file is inside the input.
    """
    written_paths = [("state", os.fsdecode(plan.state)), *[("output", path) for end in plan.ends for path in end.paths]]
    if plan.settings.skipped is not None:
        written_paths.append(("dead-letter file", os.fsdecode(plan.settings.skipped)))
    sources = plan.code.sources
    followed = [(source, identity.paths[number]) for number, source in sources.items() if source.follows_files]
    for role, written_path in written_paths:
        for source, path in [(source, path) for source, paths in followed for path in paths]:
            if covers(path, os.fsencode(written_path), source.leaf.paths):
                problem = f"{role} is inside the input: {shown(written_path)} is in {shown(path)}"
                raise OutputExistsError(f"{problem}: choose a location outside it")


def source_opener(plan: StreamPlan, state: StateFolder) -> Callable[[Snapshot], StreamSources]:
    """Returns a function that opens the sources from a checkpoint. It is called again whenever a worker dies."""
    paths = state.identity.paths
    sources = {number: _source_of(plan, state, number) for number in paths}
    has_opened = False

    def open_sources(snapshot: Snapshot) -> StreamSources:
        nonlocal has_opened
        is_first_start = state.is_first_start and not has_opened
        stream_sources = StreamSources(
            sources, paths, snapshot, plan.outages, plan.settings.on_gap, is_first_start=is_first_start
        )
        has_opened = True
        state.spooled = stream_sources
        return stream_sources

    return open_sources


def _source_of(plan: StreamPlan, state: StateFolder, number: int) -> ReadSource:
    """Builds source ``number`` of the stored program: a message source, a listener or followed files."""
    paths = state.identity.paths[number]
    code = plan.code.sources.get(number)  # the program before an upgrade may have had another source
    if code is not None and code.messages is not None:
        from mrcore.streaming.runner.kept_rules import source_with_stored_rules

        return source_with_stored_rules(code.messages, state, number)
    if code is not None and code.listener is not None:
        from mrcore.streaming.inputs.listening import ListeningSource

        return ReadSource(ListeningSource(replace(code.listener, spool=paths[0]), is_durable=plan.sync == "epoch"))
    if is_url(paths[0]):
        raise UsageError(
            f"this upgrade removes {shown(paths[0])}, which the replay after a crash needs: start the old program once "
            "more, stop it, and then upgrade"
        )
    olddir = plan.settings.olddir
    return ReadSource(
        FileSource(
            followed_paths(() if code is None else code.leaf.paths, paths),
            is_raw=next(source.raw for source in state.program.sources if source.number == number),
            memory=plan.memory // plan.workers,
            idle_s=code and code.idle_us and code.idle_us / 1e6,
            first_look=state.keep_first_look(number),
            olddirs=() if olddir is None else (olddir,),
        )
    )
