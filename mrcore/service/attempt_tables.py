"""Keeps the tables of the jobs that were asked for last, and brings them up to date between other requests."""

from __future__ import annotations

import asyncio
import time

from mrcore.service.attempt_table import AttemptTable
from mrcore.storage.job_history.history_reader import RUNNING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.job_history.history_reader import StoredJob

TABLES_MAX = 32
ROWS_MAX = 1_200_000
"""The table that is asked for stays, however large it is."""
WAIT_S = 1.0
"""A request waits so long for events that are not read yet. Then it answers with what is there."""


class AttemptTables:
    """See the module. All calls are made on the event loop."""

    def __init__(self) -> None:
        self._tables: dict[str, AttemptTable] = {}  # the last one was asked for last
        self._readers: dict[str, asyncio.Task[None]] = {}

    async def of(self, record: StoredJob) -> AttemptTable:
        """Returns the table of a job. The caller uses it before it awaits anything."""
        table = self._tables.pop(record.id, None)
        table = AttemptTable(record) if table is None else table
        self._tables[record.id] = table
        is_running = record.state == RUNNING  # asked first: a job writes its last events before it ends
        if record.id not in self._readers:
            table.read_more()
            if not table.tail.is_at_end:
                self._readers[record.id] = asyncio.create_task(self._read(record.id, table))
        if (reader := self._readers.get(record.id)) is not None:
            await asyncio.wait([reader], timeout=WAIT_S)
        self._make_room()
        table.settle(record.elapsed_s(RUNNING) if is_running or record.id in self._readers else None)
        return table

    async def _read(self, identity: str, table: AttemptTable) -> None:
        looked = time.monotonic()
        try:
            while not table.tail.is_at_end and self._tables.get(identity) is table:
                table.read_more()
                await asyncio.sleep(0)
                if time.monotonic() > looked + 0.1:
                    self._make_room()
                    looked = time.monotonic()
        finally:
            del self._readers[identity]

    def _make_room(self) -> None:
        tables = self._tables
        while len(tables) > TABLES_MAX or (len(tables) > 1 and sum(map(len, tables.values())) > ROWS_MAX):
            del tables[next(iter(tables))]
