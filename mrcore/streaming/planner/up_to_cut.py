"""Converts a stream's plan to a batch plan that reads the same input up to a cut (an epoch's source offsets)."""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from mrcore.formats.discovery.paths import copied_paths, messages_of, options_of
from mrcore.formats.row_form import Csv
from mrcore.plan.nodes import (
    Changes,
    Clocked,
    EventTime,
    FollowedScan,
    FollowedTable,
    InSessions,
    LateForSessions,
    Node,
    Scan,
    Table,
    rebuild,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.files.cut import Cut
    from mrcore.engine.operators.row_spec import Clock
    from mrcore.storage.epochs.epoch_records import FutureRows


def up_to_cut(plan: Node, cut: Cut) -> Node:
    """Returns a batch plan that reads a stream's files up to the offsets in ``cut`` instead of following them.

    The plan has the file names as of the cut. Each run finds the files under their current names.
    """

    def change(node: Node) -> Node:
        if isinstance(node, FollowedTable | FollowedScan):
            source_cut = cut.of_source(node.paths)
            paths = tuple([position.path for position in source_cut.files if position.offset])
            encoded_cut = source_cut.encode()
            headers = {position.header for position in source_cut.files if position.header}
        if isinstance(node, FollowedTable) and messages_of(node.paths) is not None:
            return Table(node.paths, node.form, node.columns, node.raw, node.inner, node.steps, cut=encoded_cut)
        if isinstance(node, FollowedTable):
            form = node.form
            # A file without a header can borrow that of the other files only if they all agree.
            if isinstance(form, Csv) and len(headers) == 1:
                form = replace(form, implied_header=min(headers))
            return Table(paths, form, node.columns, node.raw, node.inner, node.steps, cut=encoded_cut)
        if isinstance(node, FollowedScan):
            text_paths = copied_paths(paths, all_files=True)
            text_paths.decoding = options_of(node.paths).decoding
            return Scan(text_paths if text_paths.decoding else paths, node.encoding, node.raw, cut=encoded_cut)
        if isinstance(node, EventTime):
            return replace(node, clock=with_horizons(node.clock, cut))
        if isinstance(node, Clocked):
            return replace(node, step=with_horizons(node.step, cut))
        return node.input if isinstance(node, Changes) else node

    return with_close_delay(rebuild(plan, change), cut.close_delay)


def with_close_delay(plan: Node, close_delay: int) -> Node:
    """Returns a plan whose sessions close as those of a stream do; see :data:`mrcore.windowing.times.CLOSE_DELAY`."""

    def change(node: Node) -> Node:
        return replace(node, close_delay=close_delay) if isinstance(node, InSessions | LateForSessions) else node

    return rebuild(plan, change)


def with_horizons(clock: Clock, cut: Cut) -> Clock:
    """Returns an event-time step with which a batch job treats the same rows as future-dated as the stream did.

    A row is future-dated, and does not move the watermark, if it lies beyond the *horizon*: the wall clock plus
    ``max_ahead``. Usually one horizon suffices, that of the moment when the offsets ``cut`` were taken. But the wall
    clock may by then have caught up with a file's future-dated rows. Such a file gets the list of horizons that applied
    while it was read.
    """
    if cut.time is None or clock.max_ahead < 0:
        return clock
    horizon = cut.time + clock.max_ahead
    runs = dict[int, list["FutureRows"]]()
    horizons = []
    for run in cut.future:
        runs.setdefault(run.file[0], []).append(run)
    for inode, file_runs in runs.items():
        if any(run.least <= horizon for run in file_runs):
            counts = itertools.accumulate([run.rows for run in file_runs], initial=0)
            horizons.append((inode, tuple(zip(counts, [*[run.horizon for run in file_runs], horizon], strict=True))))
    return replace(clock, horizon=horizon, horizons=tuple(horizons))
