"""An epoch: a micro-batch of all rows that arrived since the previous one.

Workers read until the coordinator asks for their source offsets (the *cut*). They then wait until the epoch's output is
published, so a slow sink causes backpressure. An epoch that is replayed after a failure takes the same transitions.
"""

from __future__ import annotations

from mrcore.states import Row, Table

TABLE = Table(
    "epoch",
    "reading",
    ("ended",),
    [
        Row("reading", "due", "cutting", "rows or a snapshot are due: workers stop between two rows"),
        Row("cutting", "cut", "closing", "all have said where: windows that have ended by then give their rows"),
        Row("closing", "staged", "published", "the rows are staged, journaled and shown"),
        Row("published", "passed", "reading", "the next epoch begins; a snapshot may be written meanwhile"),
        Row("published", "held", "sealing", "the stream is to stop, or keys are to move: all wait for a snapshot"),
        Row("published", "stopped", "ended", "the stream was drained"),
        Row("sealing", "sealed", "reading", "the journal begins anew; the next epoch begins"),
        Row("sealing", "stopped", "ended", "the stream can go on from here later"),
        Row("reading", "lost", "reading", "a worker has died: all begin anew from the last snapshot"),
        Row("cutting", "lost", "reading", "the same; an epoch that the journal does not have will be cut elsewhere"),
        Row("closing", "lost", "reading", "the same; what was staged is seen by nobody"),
        Row("sealing", "lost", "reading", "the same; the epoch is in the journal, so it will be the same one"),
    ],
)
READING, CUTTING, CLOSING, PUBLISHED, SEALING, ENDED = map(
    TABLE.state, ("reading", "cutting", "closing", "published", "sealing", "ended")
)
DUE, CUT, STAGED, PASSED, HELD, SEALED, STOPPED, LOST = map(
    TABLE.event, ("due", "cut", "staged", "passed", "held", "sealed", "stopped", "lost")
)
