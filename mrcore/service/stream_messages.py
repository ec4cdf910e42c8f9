"""API request and response types for streams; see :mod:`mrcore.service.messages`.

``GET streams`` returns a :class:`StreamList`, ``GET streams/ID`` a :class:`StreamDetail`, and ``streams/ID/log`` text.
``POST streams`` takes a :class:`NewStream`. It returns a :class:`Stream`, as do ``POST streams/ID/start``, ``stop`` and
``drain``. A running stream reports its progress about once a second.
"""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct

from mrcore.service.messages import Path, Resources, Text, Value

StreamState = Literal[
    "starting",
    "running",
    "stopping",
    "draining",
    "stopped",
    "drained",
    "failed",
    "interrupted",
    "crashed",
    "restarting",
]
ALIVE = ("starting", "running", "stopping", "draining")


class NewStream(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A stream to be started.

    Attributes:
        state: a directory or a URL under an allowed root. If it holds a stream's state, that stream resumes.
        verb: ``run`` for ``mrcore stream run``, or ``wordcount`` or ``convert`` for that command with ``--follow``.
        inputs: files, directories or patterns under an allowed root, or allowed topics: ``kafka://HOST:PORT/TOPIC``.
        output: a directory for the rows, an allowed topic, or ``postgresql://HOST:PORT/DATABASE`` with the option
            ``table``. Omit it if the function defines its own sink.
        options: long options of the verb without their dashes, as in ``{"snapshot": "30s"}``.
        file: for ``run``, ``JOB.py`` or ``JOB.py:NAME``, in the bundle or else under ``--jobs-dir``.
        bundle: a blob with a zip of this file and its modules, or with the file alone.
        arguments: passed to the function, after the inputs.
        resources: by default one worker and 256 MiB. A stream never waits for them.
        name: a display name; by default the file or the verb.
        max_restarts: the limit on consecutive restarts after a crash or a failure; 0 disables restarts. The default is
            the service's ``--max-restarts``.
    """

    state: Path
    verb: Literal["run", "wordcount", "convert"] = "run"
    inputs: Annotated[list[Path], Meta(max_length=1000)] = []
    output: Path | None = None
    options: Annotated[dict[Text, Value], Meta(max_length=100)] = {}
    file: Path | None = None
    bundle: Annotated[str, Meta(pattern="^blob:[0-9a-f]{64}$")] | None = None
    arguments: Annotated[list[Text], Meta(max_length=1000)] = []
    resources: Resources = Resources()
    name: Annotated[str, Meta(max_length=200)] = ""
    max_restarts: Annotated[int, Meta(ge=0, le=1_000_000)] | None = None


class Checkpoint(Struct, frozen=True):
    """A snapshot of the state. It became durable at ``at``, ``seconds`` after the end of its epoch."""

    epoch: int
    at: str
    seconds: float


class StreamOperator(Struct, frozen=True):
    """An operator of a stream as of the last epoch, or the table of a join.

    Attributes:
        kind: ``source``, ``table``, ``window``, ``changes``, ``process``, ``join``, ``join_asof``, ``sort``,
            ``aggregate`` or ``sink``.
        inputs: the names of its upstream operators.
        watermark: the event time up to which it has received all rows, formatted like the stream's watermark.
        state_bytes: the current state size of a ``process`` or a join by time; for other operators, the size of their
            files in the last checkpoint. Null if it is stateless or there is no checkpoint yet.
        rows_in: rows received since the stream was started, the period that ``rows_out`` also covers. Null for a table.
        rows_in_per_s: the input rate over the last ten seconds, or the last epoch if that was longer.
            ``rows_out_per_s`` covers the same period. Null for a table, or if the stream is not running.
        silent_s: for how long this source has been silent, if it holds back the watermark of other sources.
    """

    name: str
    kind: str
    inputs: list[str]
    watermark: str
    state_bytes: int | None
    rows_in: int | None
    rows_out: int | None
    rows_in_per_s: float | None
    rows_out_per_s: float | None
    silent_s: float | None


class Stream(Struct, kw_only=True):
    """A summary of a stream.

    Attributes:
        id: a hash of ``state_path``, so it stays the same when the stream is started again.
        owner: the name of the token that started it, or empty if it was started directly on the service's machine.
        can_start: whether it has ended, and the service knows how to start it again.
        started: when it was last started.
        updated: when it last reported the statistics below, or null if it never has.
        error: a one-line error message.
        rows_per_s: the input rate over the last ten seconds. ``bytes_per_s`` and ``rows_out_per_s`` cover the same
            period.
        lag_bytes: the unread bytes of its current files. Null if unknown, or if it reads messages.
        lag_messages: the unread offsets of its topics. Null if it reads no topic, or is not running.
        outages: the error from each unavailable server that it is waiting for.
        watermark: event time up to which windows have closed, without a zone; empty at first, ``end`` once drained.
        watermark_lag_s: how far the watermark trailed the clock, assuming that event time is UTC.
        late_rows: rows that arrived after their window had closed, since the state was created.
        state_bytes: the size of its state on disk.
        checkpoint: the latest checkpoint.
        busy: the utilization of its busiest process, from 0 to 1.
        bottleneck: the operator that takes the most time, if any process is more than 80 % busy.
        restarts: automatic restarts since the last manual start.
        restart_at: when the service will restart it, if it is ``restarting``.
        last_error: what caused the last restart.
        counters: totals since the state began, such as ``rows_late``, ``rows_untimed`` and ``records_skipped``.
        graph: its operators, each after its inputs.
    """

    id: str
    state: StreamState
    name: str
    state_path: str
    output: str = ""
    owner: str = ""
    can_start: bool = False
    started: str | None = None
    updated: str | None = None
    error: str | None = None
    epoch: int = 0
    rows_per_s: float = 0.0
    bytes_per_s: float = 0.0
    rows_out_per_s: float = 0.0
    lag_bytes: int | None = None
    watermark: str = ""
    watermark_lag_s: float | None = None
    late_rows: int = 0
    state_bytes: int = 0
    checkpoint: Checkpoint | None = None
    busy: float = 0.0
    bottleneck: str | None = None
    restarts: int = 0
    restart_at: str | None = None
    last_error: str | None = None
    counters: dict[str, int] = {}
    graph: list[StreamOperator] = []
    lag_messages: int | None = None
    outages: list[str] = []


class StreamSample(Struct, frozen=True):
    """A stream's rates and lag over about one second, ending at the time ``at``."""

    at: str
    rows_per_s: float
    bytes_per_s: float
    rows_out_per_s: float
    lag_bytes: int | None
    lag_messages: int | None = None


class OperatorLoad(Struct, frozen=True):
    """A stage's shares of the last ten seconds, from 0 to 1; each is the maximum over all processes.

    Attributes:
        name: ``source``, ``operator``, ``exchange`` (with several workers), ``sink``, ``journal`` or ``snapshot``.
        busy: the share of time in which it was working.
        backpressure: the share of time in which it waited, because downstream operators were working or its worker was
            blocked.
    """

    name: str
    busy: float
    backpressure: float


class ProcessLoad(Struct, frozen=True):
    """How a process spent the last ten seconds.

    Attributes:
        name: ``stream``, or with several workers ``coordinator``, ``worker 0`` and so on.
        shares: by operator, and ``blocked`` (it waited for the end of an epoch) and ``idle``. Their sum is 1.
    """

    name: str
    shares: dict[str, float]


class StreamPartition(Struct, frozen=True):
    """How far a followed file or a partition of a topic was read. ``path`` differs from ``name`` after a rotation.

    Attributes:
        offset: the bytes of a file that were read, or the offset of the next message.
        source: the name of the operator that reads it.
        lag_messages: the number of unread offsets. Null for a file, or if the stream is not running.
    """

    name: str
    state: str
    rows: int
    watermark: str
    path: str
    offset: int
    lag_bytes: int | None
    source: str = "source"
    lag_messages: int | None = None


class StreamDetail(Stream, kw_only=True):
    """The full description of a stream.

    Attributes:
        traceback: the traceback of the user function that failed.
        rows_in: rows read since it was started. ``bytes_in`` and ``rows_out`` cover the same period.
        series: samples of the last two minutes, the oldest first.
        partitions: as of the last epoch; up to 100 of ``partition_count``, those that hold back the watermark first.
    """

    command: list[str] = []
    submission: NewStream | None = None
    traceback: str = ""
    pid: int | None = None
    rows_in: int = 0
    bytes_in: int = 0
    rows_out: int = 0
    series: list[StreamSample] = []
    operators: list[OperatorLoad] = []
    processes: list[ProcessLoad] = []
    partitions: list[StreamPartition] = []
    partition_count: int = 0


class StreamList(Struct):
    """All streams, running ones first, then newest first. The service runs at most ``running_max`` at a time."""

    streams: list[Stream]
    running_max: int
