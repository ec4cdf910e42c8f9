"""What the planner and the runner of a stream need to know about a sink before they open it."""

from __future__ import annotations

from typing import NamedTuple


class EndTraits(NamedTuple):
    """The properties of a :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`. The defaults are those of files.

    Attributes:
        is_ordered: the sink's content depends on the order of the rows of different workers.
        is_external: another system commits the rows, so the stream syncs every epoch, and uses longer epochs.
        pauses_stream: the stream must not run while the sink publishes an epoch.
        commit_group: see :class:`mrcore.StreamSink`.
    """

    is_ordered: bool = False
    is_external: bool = False
    pauses_stream: bool = False
    commit_group: str = ""
