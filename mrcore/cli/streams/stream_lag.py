"""Reads a stream's consumer lag from its status file, so that ``mrcore stream list`` need not contact streams."""

from __future__ import annotations

import os

import msgspec

from mrcore.cli.streams.stream_lines import counted
from mrcore.storage.job_history.stream_records import RUNNING, StreamRecord, read_status


class Lag(msgspec.Struct, frozen=True):
    """A stream's unread message count and unreachable servers.

    The fields are a subset of :class:`mrcore.streaming.runner.status.StreamStatus`.
    """

    lag_messages: int | None = None
    outages: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The lag as text, or "" if the stream neither reads messages nor waits for a server."""
        parts = [] if self.lag_messages is None else [counted(self.lag_messages, "message")]
        parts += [f"waiting for {counted(len(self.outages), 'server')}"] if self.outages else []
        return ", ".join(parts)


class _Published(Lag, frozen=True):
    """The lag in a status file, with the ID of the process that wrote it."""

    pid: int = 0


def lag_of(record: StreamRecord) -> Lag:
    """Returns the lag that a running stream last published, or an empty Lag if it is not running."""
    status = read_status(os.fsencode(record.state), _Published) if record.status == RUNNING else None
    return Lag(status.lag_messages, status.outages) if status is not None and status.pid == record.pid else Lag()
