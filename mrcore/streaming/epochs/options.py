"""The stream options that the ledger needs."""

from typing import NamedTuple


class TimedSource(NamedTuple):
    """A source whose rows have event times.

    Attributes:
        idle_us: the time without rows after which the source stops holding back the watermark; None for never.
    """

    number: int
    idle_us: int | None = None


class Options(NamedTuple):
    """The options that control the timing of epochs, checkpoints and watermarks.

    Attributes:
        early_us: the interval at which changed open windows emit rows; None for never.
        epoch_us: the minimum length of an epoch, unless no input is waiting and a window has ended.
        snapshot_us: the time from the end of one checkpoint to the start of the next.
        idle_us: the time without rows after which event time advances with the wall clock; None for never.
        is_paced: every epoch lasts ``epoch_us``, unless a stop or a request for offsets ends it.
        sources: the sources that have event times; empty unless the stream has several sources.
        rests: output is due nearly all the time, so epochs are ``epoch_us`` apart even if no input is waiting.
        cuts_when_full: an epoch ends early to avoid spilling buffered rows. This requires sinks that commit quickly.
        exclude_idle_us: the longest ``exclude_idle=`` of any source, or None if no source sets it.
    """

    early_us: int | None = None
    epoch_us: int = 100_000
    snapshot_us: int = 10_000_000
    idle_us: int | None = None
    is_paced: bool = False
    sources: tuple[TimedSource, ...] = ()
    rests: bool = False
    cuts_when_full: bool = False
    exclude_idle_us: int | None = None
