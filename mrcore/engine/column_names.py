"""The names of the columns that the engine adds to rows."""

from __future__ import annotations

HIDDEN = "\0"
"""The name prefix of internal columns that are passed between steps. They never appear to users or in files."""

TIMES = (f"{HIDDEN}time", f"{HIDDEN}watermark")
"""The event time and watermark columns, in microseconds since 1970. A clock step adds them, and windows drop them."""

BOUNDS = ("window_start", "window_end")
"""The columns that windows add. They replace any columns with these names, such as those of an earlier window."""

PIECES = tuple([f"{HIDDEN}{name}" for name in ("cell", "doubt", "turn", "within", "number")])
"""The columns that :class:`mrcore.engine.operators.row_spec.Pieces` adds; see ``csrc/streaming/mr_pieces.h``.

A piece is a partial session. The first three columns are the suffix of its key.
"""

PIECE_KEY = PIECES[:3]

WITHIN, NUMBER = PIECES[3:]
"""A row's time relative to its piece's bucket, and its sequence number, which orders rows grouped out of order."""

EVENT_TIME = f"{HIDDEN}event time"
"""The event time of a row produced by a window, a join or ``process()``, in microseconds since 1970."""

ORDER = f"{HIDDEN}order"
"""The name prefix of the columns that break ties between produced rows with equal event times."""

BATCH_INDEX = f"{HIDDEN}batch index"
"""The index of the input row that a result row came from; see :mod:`mrcore.streaming.operators.sort_keys`."""
