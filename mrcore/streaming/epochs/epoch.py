"""An epoch is a micro-batch of a stream: all the rows that arrived since the previous epoch.

Workers read input until the coordinator ends the epoch by asking how far they have read. These source offsets are
called the *cut*. The workers then *stage* the epoch's output, in files that readers cannot see yet. They wait until the
output is published, or is in flight to the sink's server.

Only one epoch can be in flight to a sink at a time, so a slow sink slows down the reading of input (backpressure).

If a worker dies, all workers restart from the last checkpoint and replay the epochs after it. A replayed epoch goes
through the same states as any other.
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TABLE = Table(
    "epoch",
    "reading",
    ("ended",),
    [
        Row("reading", "due", "cutting", "output or a checkpoint is due, so the workers pause between two rows"),
        Row("cutting", "cut", "closing", "all workers reported how far they read; closed windows emit their rows"),
        Row("closing", "staged", "published", "the output is written, journaled, and published or being sent"),
        Row("closing", "blocked", "queued", "the output is written, but the previous epoch is still being sent"),
        Row("queued", "staged", "published", "the previous epoch has been published, so this epoch follows"),
        Row("published", "passed", "reading", "the next epoch starts; a checkpoint may be written meanwhile"),
        Row("published", "held", "sealing", "workers wait for a checkpoint, to stop the stream or rebalance keys"),
        Row("published", "stopped", "ended", "the stream was drained, which ends it permanently"),
        Row("sealing", "sealed", "reading", "the checkpoint is complete: the journal is reset, and reading resumes"),
        Row("sealing", "stopped", "ended", "the stream stops, and can later resume from this checkpoint"),
        Row("reading", "lost", "reading", "a worker died, so all workers restart from the last checkpoint"),
        Row("cutting", "lost", "reading", "a worker died; unless journaled, the epoch may end at other offsets"),
        Row("closing", "lost", "reading", "a worker died; readers never see the epoch's unpublished output"),
        Row("sealing", "lost", "reading", "a worker died; the epoch is in the journal, so it is replayed exactly"),
    ],
)
READING, CUTTING, CLOSING, PUBLISHED, SEALING, ENDED = map(
    TABLE.state, ("reading", "cutting", "closing", "published", "sealing", "ended")
)
DUE, CUT, STAGED, BLOCKED, PASSED, HELD, SEALED, STOPPED, LOST = map(
    TABLE.event, ("due", "cut", "staged", "blocked", "passed", "held", "sealed", "stopped", "lost")
)
