"""The names of the columns that the engine adds to rows."""

from __future__ import annotations

HIDDEN = "\0"
"""Begins the names of columns that steps hand on to each other. Nobody sees them, and no file has such columns."""

TIMES = (f"{HIDDEN}time", f"{HIDDEN}watermark")
"""The columns that a clock adds and windows take away: microseconds since 1970."""

BOUNDS = ("window_start", "window_end")
"""Those that windows add. They replace columns of the same names, as rows of earlier windows have them."""

PIECES = tuple([f"{HIDDEN}{name}" for name in ("cell", "doubt", "turn", "within", "number")])
"""The columns that :class:`mrcore.engine.operators.row_spec.Pieces` adds; see ``csrc/streaming/mr_pieces.h``.

The first three are the end of a piece's key.
"""

PIECE_KEY = PIECES[:3]

WITHIN, NUMBER = PIECES[3:]
"""The time of a row in its piece; and the number by which rows have an order, if they are not grouped in that order."""

EVENT_TIME = f"{HIDDEN}event time"
"""The time of a row that a window, a join or ``process()`` has made: microseconds since 1970."""

ORDER = f"{HIDDEN}order"
"""Begins the names of the columns that order such rows if their times are equal."""

BATCH_INDEX = f"{HIDDEN}batch index"
"""Of the row of which steps have made a result; see :mod:`mrcore.streaming.operators.sort_keys`."""
