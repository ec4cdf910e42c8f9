"""Makes the program of a batch job out of that of a stream: over what the stream had read when an epoch ended."""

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
    """Returns a plan that reads files up to a cut, in the place of those that grow.

    It has the names that they had then. Each run looks for those that they have by now.
    """

    def change(node: Node) -> Node:
        if isinstance(node, FollowedTable | FollowedScan):
            own = cut.of_source(node.paths)
            paths = tuple([position.path for position in own.files if position.offset])
            data = own.encode()
            headers = {position.header for position in own.files if position.header}
        if isinstance(node, FollowedTable) and messages_of(node.paths) is not None:
            return Table(node.paths, node.form, node.columns, node.raw, node.inner, node.steps, cut=data)
        if isinstance(node, FollowedTable):
            form = node.form
            if isinstance(form, Csv) and len(headers) == 1:  # with several, nobody knows which one a file lacks
                form = replace(form, implied_header=min(headers))
            return Table(paths, form, node.columns, node.raw, node.inner, node.steps, cut=data)
        if isinstance(node, FollowedScan):
            read = copied_paths(paths, all_files=True)
            read.decoding = options_of(node.paths).decoding
            return Scan(read if read.decoding else paths, node.encoding, node.raw, cut=data)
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
    """Returns a clock for which the same rows are future-dated as for the stream, whenever the job runs.

    The horizon at the cut tells them from the others, except in files with rows that it has reached since.
    """
    if cut.time is None or clock.max_ahead < 0:
        return clock
    horizon = cut.time + clock.max_ahead
    runs = dict[int, list["FutureRows"]]()
    horizons = []
    for one in cut.future:
        runs.setdefault(one.file[0], []).append(one)
    for inode, found in runs.items():
        if any(one.least <= horizon for one in found):
            counts = itertools.accumulate([one.rows for one in found], initial=0)
            horizons.append((inode, tuple(zip(counts, [*[one.horizon for one in found], horizon], strict=True))))
    return replace(clock, horizon=horizon, horizons=tuple(horizons))
