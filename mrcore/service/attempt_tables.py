"""Caches the attempt tables of recently requested jobs, and loads their events in the background."""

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
"""The limit on rows in all cached tables. The most recently requested table is kept whatever its size."""
WAIT_S = 1.0
"""How long a request waits for unread events before it uses the partly loaded table."""


class AttemptTables:
    """An LRU cache of attempt tables by job. Must be used on the event loop."""

    def __init__(self) -> None:
        self._tables: dict[str, AttemptTable] = {}  # least recently used first
        self._readers: dict[str, asyncio.Task[None]] = {}

    async def of(self, record: StoredJob) -> AttemptTable:
        """Returns the updated table of a job. The caller must finish using it before its next ``await``."""
        table = self._tables.pop(record.id, None)
        table = AttemptTable(record) if table is None else table
        self._tables[record.id] = table
        is_running = record.state == RUNNING  # check first: a job writes its last events before it ends
        if record.id not in self._readers:
            table.read_more()
            if not table.tail.is_at_end:
                self._readers[record.id] = asyncio.create_task(self._read(record.id, table))
        if (reader := self._readers.get(record.id)) is not None:
            await asyncio.wait([reader], timeout=WAIT_S)
        self._evict()
        table.update_open_attempts(record.elapsed_s(RUNNING) if is_running or record.id in self._readers else None)
        return table

    async def _read(self, job_id: str, table: AttemptTable) -> None:
        """Loads the remaining events, yielding to the event loop between chunks. Stops if the table is evicted."""
        last_eviction_s = time.monotonic()
        try:
            while not table.tail.is_at_end and self._tables.get(job_id) is table:
                table.read_more()
                await asyncio.sleep(0)
                if time.monotonic() > last_eviction_s + 0.1:
                    self._evict()
                    last_eviction_s = time.monotonic()
        finally:
            del self._readers[job_id]

    def _evict(self) -> None:
        tables = self._tables
        while len(tables) > TABLES_MAX or (len(tables) > 1 and sum(map(len, tables.values())) > ROWS_MAX):
            del tables[next(iter(tables))]
