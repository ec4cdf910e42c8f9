"""Gives the result of a batch job to a :class:`mrcore.StreamSink`, as the only epoch of a new stream ID."""

from __future__ import annotations

import contextlib
import os
import secrets
import threading

from mrcore.base.urls import stop_checks
from mrcore.connectors.epoch_rows import EpochRows, StagedFile
from mrcore.connectors.outages import BATCH_S, FIRST_CONTACT_S, Outages
from mrcore.connectors.sink_connection import SinkConnection
from mrcore.connectors.sinks import SinkContext
from mrcore.engine.interruption import interruptible
from mrcore.errors import MrcoreError, Unavailable
from mrcore.formats.csv.csv_header import head_of
from mrcore.runtime.sinks.base import Unresumed
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.storage.filesystem.files import writing
from mrcore.storage.intermediate.workdir import temporary
from mrcore.storage.outputs.partfile import copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from mrcore.connectors.sinks import StreamSink
    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import Column
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.intermediate.workdir import WorkDir

EPOCH = 1


class ExternalSink(Unresumed):
    """Keeps the parts on disk until the job is complete, and then commits them; see :mod:`mrcore.runtime.sinks.base`.

    Args:
        form, columns: of the parts.
    """

    ordered = True
    durable = False
    is_final = True
    is_external = True
    path = None
    spelling = PYTHON

    def __init__(self, sink: StreamSink, form: str, columns: tuple[Column, ...]) -> None:
        self._sink = sink
        self._form = form
        self._columns = columns
        self._awaits_header = bool(head_of(form, columns))
        self._files: list[StagedFile] = []
        self._checksum = secrets.token_hex(8)  # no other run has this stream ID, so any text identifies the rows
        self._folder: WorkDir | None = None
        self._connection: SinkConnection | None = None
        self._check_stop: Callable[[], None] | None = None

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Checks that the sink can be opened, and makes a work directory."""
        context = SinkContext(self._columns, is_batch=True, should_give_up=self._is_cancelled)
        self._connection = SinkConnection(self._sink, f"job-{secrets.token_hex(8)}", context)
        self._check_stop = stop_checks.get(threading.get_ident())
        with interruptible():
            Outages(FIRST_CONTACT_S).retry(self._sink.name, self._connection.open)
            self._connection.close()  # the job may take longer than a server keeps an idle connection
        self._folder = temporary(tmp)
        return temporary(tmp)

    def _is_cancelled(self) -> bool:
        try:
            if self._check_stop is not None:
                self._check_stop()
        except MrcoreError:
            return True
        return False

    def _next_path(self) -> bytes:
        assert self._folder is not None
        return self._folder.file(f"part-{len(self._files)}")

    def take(self, part: TaskResult) -> None:
        """Keeps a part."""
        path = self._next_path()
        try:
            os.link(part.output, path)
        except OSError:  # the file system has no links, or the job works on another one
            copy_part(part.output, path)
        self._files.append(StagedFile(path, part.records_out, has_header=False))

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Keeps text, but for the header, which comes first and alone."""
        if self._awaits_header:
            self._awaits_header = False
            return sum(map(len, blocks))
        path = self._next_path()
        with writing(path), open(path, "xb") as file:
            size = sum(map(file.write, blocks))
        self._files.append(StagedFile(path, records, has_header=False))
        return size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Commits all rows, even if there are none.

        Raises:
            Unavailable: an outage has lasted too long.
        """
        assert self._connection is not None
        connection = self._connection
        is_in_doubt = False

        def attempt() -> None:
            nonlocal is_in_doubt
            cursor = connection.open()
            is_in_doubt = cursor is not None
            stored = 0 if cursor is None else cursor.epoch
            if cursor is None or stored < EPOCH or cursor.rows is not None:
                start = 0 if cursor is None else cursor.rows or 0
                rows = EpochRows(self._files, self._form, self._columns, self._checksum, start)
                is_in_doubt = True
                connection.call("commit()", lambda: self._sink.commit(EPOCH, stored, rows))

        self._check_stop = stop_checks.get(threading.get_ident())
        try:
            try:
                attempt()
            except Unavailable:  # the time of the first attempt, which may be long, is no part of the outage
                Outages(BATCH_S).retry(self._sink.name, attempt)
        except Unavailable as error:
            if is_in_doubt:
                raise Unavailable(f"{error}; the commit may have happened: check before you rerun the job") from error
            raise
        with contextlib.suppress(MrcoreError):  # the job has succeeded, whatever becomes of its cursor
            connection.call("remove_cursor()", self._sink.remove_cursor)
        self.abandon()
        return ()

    def abandon(self) -> None:
        """Closes the sink, and removes the parts."""
        if self._connection is not None:
            self._connection.abandon()
        if self._folder is not None:
            self._folder.remove()
            self._folder = None
