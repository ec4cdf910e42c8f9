"""``mr.listen``: a streaming source for lines that other programs send over a socket or standard input."""

from __future__ import annotations

import os
from typing import Any

from mrcore.dataflow.arguments import path_of, types_of, whole_number
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.listen.listener import Listener
    from mrcore.dataflow.arguments import Path
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.readers.sources import Schema
    from mrcore.plan.nodes import Node
    from mrcore.windowing.times import Timedelta

_FILE_EXTENSIONS = {"jsonl": "jsonl", "csv": "csv", "text": "txt"}


def listen(
    address: str,
    *,
    spool: Path | None = None,
    keep: Path | None = None,
    format: str = "jsonl",  # noqa: A002 - the name that users expect
    schema: Schema | None = None,
    anyone: bool = False,
    line: int | str = "1MiB",
    connections: int = 100,
    rate: int | str = "64MiB",
    silence: str | Timedelta = "1h",
    backlog: int | str = "1GiB",
) -> Dataset[Any]:
    """Returns an unbounded dataset of the lines that other programs send, like ``read_*`` with ``follow=True``.

    While the stream runs, it appends incoming data to files in a directory, the *spool*. A line that has reached the
    spool is processed exactly once, despite stops and crashes. One stream at a time can use a spool.

    A sender connects and writes lines. To resume after a disconnect, a sender starts with the line
    ``mrcore-resume NAME``, and the stream replies with the number of lines that it has stored from that sender. See
    docs/reference/formats/spool.md for the protocol.

    Malformed lines are skipped, and so is a connection's last line if it has no line end. Both are counted in the
    ``counters`` of the stream's result.

    The lines of all senders are merged into one input with one watermark. Set ``disorder`` in ``with_time()`` to cover
    how far one sender's event times can lag behind another's.

    Senders are blocked while the disk is full, or while the unread data exceeds ``backlog``.

    Args:
        address: where to listen: ``tcp:127.0.0.1:7000``, ``unix:events.sock``, or ``-`` for standard input. With port
            0, the system chooses a port, which is printed to standard error. When standard input ends, the stream
            closes all windows and ends permanently.
        spool: the directory in which received lines are buffered. Data that the stream no longer needs is deleted.
        keep: a directory to use instead of ``spool``, which keeps all received lines so that other jobs can read them
            with ``read_*``. Each file becomes visible to those jobs when it reaches 64 MiB, after an hour, or when the
            stream stops.
        format: the format of the lines: ``jsonl``, ``csv`` or ``text``. With ``csv``, each line is one row, and senders
            send no header.
        schema: the columns of ``jsonl`` and ``csv``, as for :func:`mrcore.read_csv`.
        anyone: also accept connections from other machines or users. By default, TCP is limited to this machine, and a
            Unix socket to this user.
        line: the maximum line size; longer lines are skipped.
        connections: the maximum number of concurrent connections.
        rate: the rate limit per connection, in bytes per second.
        silence: the idle timeout, after which a connection is closed.
        backlog: the amount of unread spool data at which senders are blocked (backpressure).

    Raises:
        UsageError: an argument is invalid.

    Example:
        This waits for other programs to send lines to port 7000, and runs until it is interrupted.

        >>> clicks = mr.listen("tcp:127.0.0.1:7000", spool="spool/", schema="ts string, user string")  # doctest: +SKIP
        >>> counts = clicks.with_time("ts").window(mr.Tumbling("1m")).len()  # doctest: +SKIP
        >>> counts.write_csv("counts/", state="state/")  # doctest: +SKIP
    """
    from mrcore.connectors.listen.listener import Listener
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import parse_bytes
    from mrcore.windowing.times import parse_duration

    if (spool is None) == (keep is None):
        raise UsageError(
            "listen() needs exactly one directory for incoming data: spool=DIR, or keep=DIR to retain everything"
        )
    if format not in _FILE_EXTENSIONS:
        raise UsageError(f"format={format!r}: write 'jsonl', 'csv' or 'text'")
    scheme, _, endpoint = str(address).partition(":")
    if address != "-" and (scheme not in ("tcp", "unix") or not endpoint):
        raise UsageError(f"not an address: {address!r}: write 'tcp:127.0.0.1:7000', 'unix:events.sock' or '-'")
    sizes = {"line": line, "rate": rate, "backlog": backlog}
    line_bytes, rate_bytes, unread_bytes = [whole_number(parse_bytes(size), 1, name) for name, size in sizes.items()]
    path = os.path.abspath(os.fsencode(path_of(keep if spool is None else spool)))  # type: ignore[arg-type]
    listener = Listener(
        address,
        path,
        _FILE_EXTENSIONS[format],
        keeps=keep is not None,
        anyone=anyone,
        line_bytes=line_bytes,
        connections=whole_number(connections, 1, "connections"),
        rate=rate_bytes,
        silence_s=parse_duration(silence, "silence", least=1) / 1e6,
        unread_bytes=unread_bytes,
    )
    return Dataset(_node(listener, format, schema))


def _node(listener: Listener, form: str, schema: Schema | None) -> Node:
    """Returns the plan node that follows the directory in which a listener stores its lines, in the format ``form``."""
    import msgspec

    from mrcore.formats.csv.csv_dialect import CsvOptions
    from mrcore.formats.csv.csv_header import encode_row
    from mrcore.plan.nodes import FollowedScan, FollowedTable
    from mrcore.plan.tables import csv_table, json_table

    paths = (listener.spool,)
    if form == "text":
        if schema is not None:
            raise UsageError("format='text' has no columns: remove schema=, or use another format")
        return FollowedScan(paths, None, True, listener=listener)
    if schema is None:
        raise UsageError("listen() cannot infer columns: give a schema, such as schema={'ts': int, 'user': str}")
    declared_schema: Any = types_of(schema) if isinstance(schema, dict) else schema
    if form == "csv":
        table = csv_table(paths, CsvOptions(delimiter=",", detect=False), {}, True, declared_schema, may_grow=True)
        head = encode_row([column.name for column in table.columns])
        listener = msgspec.structs.replace(listener, head=head, quoting=(b",", b'"'))
    else:
        table = json_table(paths, {}, True, declared_schema, may_grow=True)
    return FollowedTable(table.paths, table.form, table.columns, table.raw, table.inner, listener=listener)
