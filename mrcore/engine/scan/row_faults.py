"""Definitions shared by row readers and their callers: the row size limit, and the error after a guessed start."""

ROW_SHARE = 8  # a row may take an eighth of the memory


class UnverifiedRowError(Exception):
    """A row appears malformed or too long, but the cause may be a wrong guess of the span's first row."""
