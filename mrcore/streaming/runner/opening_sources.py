"""Opens the sources of a stream."""

from __future__ import annotations

import functools
import os

from msgspec.structs import replace

from mrcore.connectors.files.followed import Followed
from mrcore.connectors.files.listing import covers
from mrcore.connectors.listen.source import ListeningSource
from mrcore.errors import OutputExistsError, shown
from mrcore.formats.discovery.paths import followed_paths
from mrcore.streaming.runner.stream_sources import StreamSources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.base import Source
    from mrcore.storage.epochs.epoch_records import Snapshot
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity, StateFolder


def check_apart(plan: StreamPlan, identity: Identity) -> None:
    """Refuses a stream that would read what it writes.

    Raises:
        OutputExistsError: its state or output lies in its input.
    """
    places = [("state", os.fsdecode(plan.state)), *[("output", path) for end in plan.ends for path in end.paths]]
    if plan.settings.skipped is not None:
        places.append(("dead-letter file", os.fsdecode(plan.settings.skipped)))
    followed = [(source, identity.paths[number]) for number, source in plan.code.sources.items() if not source.listener]
    for what, place in places:
        for source, path in [(source, path) for source, paths in followed for path in paths]:
            if covers(path, os.fsencode(place), source.leaf.paths):
                lies = f"{what} is inside the input: {shown(place)} is in {shown(path)}"
                raise OutputExistsError(f"{lies}: choose a location outside it")


def source_opener(plan: StreamPlan, state: StateFolder) -> Callable[[Snapshot], StreamSources]:
    """Returns what opens the sources, from what a snapshot knew of them."""
    heard = [number for number, source in plan.code.sources.items() if source.listener is not None]
    first_looks = {number: state.keep_first_look(number) for number in state.identity.paths if number not in heard}
    return functools.partial(_open_sources, plan, state, first_looks)


def _open_sources(
    plan: StreamPlan, state: StateFolder, first_looks: dict[int, bytes], snapshot: Snapshot
) -> StreamSources:
    """Opens what the stream reads, from what the last snapshot knew of it."""
    paths = state.identity.paths
    settings = plan.settings
    is_raw = {source.number: source.raw for source in state.program.sources}

    def open_source(number: int, found: bytes) -> Source:
        code = plan.code.sources.get(number)  # the program before an upgrade may have had another source
        if code is not None and code.listener is not None:
            listener = replace(code.listener, spool=paths[number][0])
            return ListeningSource(listener, is_durable=plan.sync == "epoch", state=found)
        return Followed(
            followed_paths(() if code is None else code.leaf.paths, paths[number]), on_gap=settings.on_gap,
            is_raw=is_raw[number], state=found, memory=plan.memory // plan.workers,
            idle_s=code and code.idle_us and code.idle_us / 1e6, first_look=first_looks.get(number, b""),
            olddirs=() if settings.olddir is None else (settings.olddir,),
        )  # fmt: skip

    sources = StreamSources(open_source, paths, snapshot)
    if sources.listening is not None:
        state.spooled = sources
    return sources
