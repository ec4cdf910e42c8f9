"""An epoch: a micro-batch of all rows that arrived since the previous one.

Workers read until the coordinator asks for their source offsets (the *cut*). They then wait until the epoch's output is
published, or in flight to a server. Only one epoch is in flight, so a slow sink causes backpressure. An epoch that is
replayed after a failure takes the same transitions.
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TABLE = Table(
    "epoch",
    "reading",
    ("ended",),
    [
        Row("reading", "due", "cutting", "output or a checkpoint is due: workers pause between two rows"),
        Row("cutting", "cut", "closing", "all workers reported their source offsets: closed windows emit their rows"),
        Row("closing", "staged", "published", "the rows are staged, journaled, and published or in flight"),
        Row("closing", "blocked", "queued", "the rows are staged, but the previous epoch is still in flight"),
        Row("queued", "staged", "published", "that epoch is published, so this one follows"),
        Row("published", "passed", "reading", "the next epoch starts; a checkpoint may be written meanwhile"),
        Row("published", "held", "sealing", "the stream is stopping or rebalancing keys: all wait for a checkpoint"),
        Row("published", "stopped", "ended", "the stream was drained"),
        Row("sealing", "sealed", "reading", "the journal is reset; the next epoch starts"),
        Row("sealing", "stopped", "ended", "the stream can resume from here later"),
        Row("reading", "lost", "reading", "a worker died: all workers restart from the last checkpoint"),
        Row("cutting", "lost", "reading", "the same; an epoch that is not in the journal gets new source offsets"),
        Row("closing", "lost", "reading", "the same; staged output is never visible"),
        Row("sealing", "lost", "reading", "the same; the epoch is in the journal, so it is replayed exactly"),
    ],
)
READING, CUTTING, CLOSING, PUBLISHED, SEALING, ENDED = map(
    TABLE.state, ("reading", "cutting", "closing", "published", "sealing", "ended")
)
DUE, CUT, STAGED, BLOCKED, PASSED, HELD, SEALED, STOPPED, LOST = map(
    TABLE.event, ("due", "cut", "staged", "blocked", "passed", "held", "sealed", "stopped", "lost")
)
