"""How a stream runs, as far as its ledger has to know."""

from typing import NamedTuple


class TimedSource(NamedTuple):
    """A source whose rows have times.

    Attributes:
        idle_us: if it has had no row for so long, it holds the other sources up no more; None: it always does.
    """

    number: int
    idle_us: int | None = None


class Options(NamedTuple):
    """How a stream runs.

    Attributes:
        early_us: how often open windows that have changed give rows; None: never.
        epoch_us: epochs are at least so long, unless no input waits to be read and a window has ended.
        snapshot_us: how long after a snapshot the next one begins.
        idle_us: if no row has come for so long, time goes on with the clock; None: never.
        is_paced: all epochs are that long, except for those that a stop or a cut ends.
        sources: those that have times, if the stream has several sources; else none.
        rests: rows are due nearly all the time, so epochs are ``epoch_us`` apart even if no input waits.
        cuts_when_full: an epoch ends early if rows would else be spilled while they wait for it. Sinks must be quick.
        exclude_idle_us: the longest ``exclude_idle=`` of a source; None: no source has one.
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
