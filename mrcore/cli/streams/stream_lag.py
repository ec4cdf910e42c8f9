"""How far a running stream is behind its topics, for ``mrcore stream list``, which asks no stream."""

from __future__ import annotations

import os

import msgspec

from mrcore.cli.streams.stream_lines import counted
from mrcore.storage.job_history.stream_records import RUNNING, StreamRecord, read_status


class Lag(msgspec.Struct, frozen=True):
    """See :class:`mrcore.streaming.runner.status.StreamStatus`."""

    lag_messages: int | None = None
    outages: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """Empty if the stream reads no messages, and waits for no server."""
        parts = [] if self.lag_messages is None else [counted(self.lag_messages, "message")]
        parts += [f"waiting for {counted(len(self.outages), 'server')}"] if self.outages else []
        return ", ".join(parts)


class _Published(Lag, frozen=True):
    pid: int = 0


def lag_of(record: StreamRecord) -> Lag:
    """Returns what a stream has last published, if it still runs."""
    status = read_status(os.fsencode(record.state), _Published) if record.status == RUNNING else None
    return Lag(status.lag_messages, status.outages) if status is not None and status.pid == record.pid else Lag()
