"""``mr.capture_counters``: the counters of actions that return no result object, such as ``collect()``."""

from __future__ import annotations

import contextlib
from collections import Counter
from contextvars import ContextVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_CAPTURING = ContextVar[tuple[Counter[str], ...]]("capturing", default=())


@contextlib.contextmanager
def capture_counters() -> Iterator[Counter[str]]:
    """Returns a context manager that collects the counters of the jobs that this thread starts inside it.

    Its value is a ``collections.Counter``, so a counter that was never incremented is 0. It holds your counters (see
    :func:`mrcore.context`) and the built-in ones, summed over all batch jobs that have succeeded so far. For a single
    job, you can also read ``counters`` on the result of a write or of :meth:`mrcore.Dataset.run`.

    Example:
        >>> def count_long(line):
        ...     mr.context().counter("long lines").add(int(len(line) > 50))
        ...     return line
        ...
        >>> with mr.capture_counters() as counters:
        ...     lines = mr.read_text("book.txt").map(count_long).collect()
        ...
        >>> counters["long lines"], counters["records_in"]
        (1, 3)
    """
    counters: Counter[str] = Counter()
    token = _CAPTURING.set((*_CAPTURING.get(), counters))
    try:
        yield counters
    finally:
        _CAPTURING.reset(token)


def active_counter_captures() -> tuple[Counter[str], ...]:
    """Returns the totals of the active :func:`capture_counters` blocks. A job that starts now adds to each of them."""
    return _CAPTURING.get()
