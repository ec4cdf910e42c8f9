"""Writes the result of a batch job to a :class:`mrcore.StreamSink`, as the only epoch of a new stream ID."""

from __future__ import annotations

import contextlib
import os
import secrets
import threading

import msgspec

from mrcore.base.urls import stop_checks
from mrcore.connectors.epoch_rows import EpochRows, StagedFile, count_rows
from mrcore.connectors.outages import BATCH_S, FIRST_CONTACT_S, Outages
from mrcore.connectors.refusals import RefusalLog
from mrcore.connectors.sink_connection import SinkConnection
from mrcore.connectors.sinks import SinkContext
from mrcore.engine.interruption import interruptible
from mrcore.engine.skipped_rows import REPORT_BYTES, ROW_BYTES, TEXT_BYTES
from mrcore.errors import MrcoreError, Unavailable
from mrcore.formats.csv.csv_header import head_of
from mrcore.runtime.sinks.base import NonResumableSink
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.runtime.skipped import Skipped
from mrcore.storage.filesystem.files import writing
from mrcore.storage.intermediate.workdir import temporary
from mrcore.storage.outputs.partfile import copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from mrcore.connectors.sinks import StreamSink
    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import Column
    from mrcore.plan.options import RetryPolicy
    from mrcore.runtime.sinks.base import FileId
    from mrcore.storage.intermediate.workdir import WorkDir

EPOCH = 1  # a batch job commits all its rows as one epoch with this number


class JobRefusals:
    """Applies a job's ``skip_bad`` limit to the rows that its sinks reject.

    Attributes:
        skipped: the rows skipped by the tasks and by the sinks that have committed so far.
    """

    def __init__(self, retries: RetryPolicy, skipped: Skipped) -> None:
        self._retries = retries
        self.skipped = skipped

    def objection(self, refused: int, rows: int) -> str:
        """Returns the error text if ``refused`` rejected rows out of ``rows`` exceed ``skip_bad``; else empty."""
        limit = self._retries.skip_bad
        rate = self._retries.skip_rate
        if not limit:
            return "To skip such rows, pass executor=mr.Local(skip_bad=100), or a rate such as skip_bad='1%'"
        if rate and refused > rate.allowed_among(rows):
            return f"{refused:,} of {rows:,} rows were refused, which is more than skip_bad={rate} allows: raise it"
        if (total := self.skipped.total + refused) > limit:
            return f"This is bad row {total:,} of the job, which is more than skip_bad={limit} allows: raise it"
        return ""

    def add(self, log: RefusalLog) -> None:
        """Adds the rows that a sink rejected to the skipped count, and lists as many as fit in the report."""
        rows = list(self.skipped.rows)
        size = 0
        for dead_letter in log.letters():
            text = dead_letter.text[:TEXT_BYTES]
            size += ROW_BYTES + len(dead_letter.sink) + len(dead_letter.reason) + len(text)
            if size > REPORT_BYTES:
                break
            rows.append(msgspec.structs.asdict(dead_letter) | {"text": text})
        self.skipped = Skipped(self.skipped.total + len(log), tuple(rows))


class ExternalSink(NonResumableSink):
    """Stages the parts on disk until the job is complete, and then commits them to a stream sink.

    Args:
        form, columns: the format and the columns of the parts.
    """

    ordered = True
    durable = False
    is_final = True
    is_external = True
    path = None
    spelling = PYTHON
    refusals: JobRefusals  # the driver sets it before the commit

    def __init__(self, sink: StreamSink, form: str, columns: tuple[Column, ...]) -> None:
        self._sink = sink
        self._form = form
        self._columns = columns
        self._awaits_header = bool(head_of(form, columns))
        self._files: list[StagedFile] = []
        # A random value is enough to identify the rows, because no other run has this stream ID.
        self._checksum = secrets.token_hex(8)
        self._folder: WorkDir | None = None
        self._connection: SinkConnection | None = None
        self._check_stop: Callable[[], None] | None = None

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Checks that the sink can be opened, and returns a new work directory."""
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
        """Stages a part for the commit, by hard link or copy."""
        path = self._next_path()
        try:
            os.link(part.output, path)
        except OSError:  # the file system has no hard links, or the part is on another file system
            copy_part(part.output, path)
        self._files.append(StagedFile(path, part.records_out, has_header=False))

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Stages text for the commit, and returns its size. A header arrives alone in the first call and is dropped."""
        if self._awaits_header:
            self._awaits_header = False
            return sum(map(len, blocks))
        path = self._next_path()
        with writing(path), open(path, "xb") as file:
            size = sum(map(file.write, blocks))
        self._files.append(StagedFile(path, records, has_header=False))
        return size

    def _counted_files(self) -> list[StagedFile]:
        """Returns the staged files with exact row counts, which :class:`mrcore.EpochRows` needs to skip files."""
        if all(file.rows or not os.path.getsize(file.path) for file in self._files):
            return self._files
        files = [file._replace(rows=count_rows(file.path, self._form)) for file in self._files]
        assert sum([file.rows for file in files]) == sum([file.rows for file in self._files]), (
            "the staged parts do not contain the number of rows that their tasks reported"
        )
        return files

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
        assert self._folder is not None
        files = self._counted_files()
        path = self._folder.file("refused")
        log = RefusalLog(path, self._sink.name, "the result", self.refusals.objection, lambda offset: None)

        def attempt() -> None:
            """Commits the rows after the sink's cursor, which records how much the sink has already stored."""
            nonlocal is_in_doubt
            cursor = connection.open()
            is_in_doubt = cursor is not None
            stored_epoch = 0 if cursor is None else cursor.epoch
            if cursor is None or stored_epoch < EPOCH or cursor.rows is not None:
                start = 0 if cursor is None else cursor.rows or 0
                rows = EpochRows(files, self._form, self._columns, self._checksum, start)
                is_in_doubt = True
                with log.attempt(rows):
                    connection.call("commit()", lambda: self._sink.commit(EPOCH, stored_epoch, rows))

        self._check_stop = stop_checks.get(threading.get_ident())
        try:
            try:
                attempt()
            except Unavailable:  # start the outage timeout only now, because the first attempt may take long
                Outages(BATCH_S).retry(self._sink.name, attempt)
        except Unavailable as error:
            if is_in_doubt:
                raise Unavailable(f"{error}; the commit may have happened: check before you rerun the job") from error
            raise
        self.refusals.add(log)
        with contextlib.suppress(MrcoreError):  # the job has succeeded even if its cursor cannot be removed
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
