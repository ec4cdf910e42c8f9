"""The base class of functions that keep state for each key."""

from __future__ import annotations

from typing import Any

from mrcore.base.callbacks import callback

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.kernels.streaming.keyed_process import ProcessContext


class KeyedProcess:
    """A function with state and timers for each key. Subclass it, and pass an instance to :meth:`Grouped.process`.

    :meth:`on_row` and :meth:`on_timer` both receive the key, which may be null, and is a tuple if you group by several
    columns. They also receive a context, ``ctx``:

    - ``ctx.state`` is the key's state: any object that can be pickled, at first None. Assign to it or change it in
      place. Assigning None frees it. Attributes of ``self`` are not checkpointed, and each worker has its own.
    - ``ctx.time`` is the event time of the row or the timer, a datetime in UTC without a zone.
    - ``ctx.set_timer(name, time)`` schedules :meth:`on_timer` for an event time, after the rows of that time. It
      replaces the key's timer of the same name. A timer in the past fires right after the current call, with the same
      ``ctx.time``.
    - ``ctx.cancel_timer(name)`` removes a timer, if there is one.

    ``on_row`` and ``on_timer`` may yield rows, return a row or a list of rows, or return None. Each output row gets
    ``ctx.time`` as its event time.

    When a stream is drained or a batch job ends, mrcore drops any timers that ``on_timer`` has set for times after the
    last input event. Otherwise a periodic timer would keep the job running forever.

    Example:
        This reports a user's clicks once the user has been quiet for a minute.

        >>> import datetime
        >>> class Visits(mr.KeyedProcess):
        ...     def on_row(self, key, row, ctx):
        ...         ctx.state = (ctx.state or 0) + 1
        ...         ctx.set_timer("quiet", ctx.time + datetime.timedelta(minutes=1))
        ...
        ...     def on_timer(self, key, name, ctx):
        ...         yield {"user": key, "clicks": ctx.state, "end": ctx.time}
        ...         ctx.state = None
        ...
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.group_by("user").process(Visits(), schema="user string, clicks int, end timestamp").show()
        user    clicks  end
        string  int     timestamp
        bob     1       2026-03-02 10:01:20
        ann     3       2026-03-02 10:02:10
        bob     1       2026-03-02 10:03:30
    """

    @callback
    def on_row(self, key: Any, row: dict[str, Any], ctx: ProcessContext) -> Iterable[Any] | None:
        """Called for each row. The rows of a key arrive in the order of their event times."""
        raise NotImplementedError(f"{type(self).__name__} must define on_row(self, key, row, ctx)")

    @callback
    def on_timer(self, key: Any, name: str, ctx: ProcessContext) -> Iterable[Any] | None:
        """Called when the watermark has reached the time of a timer."""
        raise NotImplementedError(
            f"{type(self).__name__} sets a timer, so it must define on_timer(self, key, name, ctx)"
        )
