"""The worker's side of datasets: stores and serves parts, and creates or deletes them on the coordinator's orders.

The I/O never runs on the thread that talks to the coordinator, because a part may be many GiB.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from mrcore.base.ids import job_of_step
from mrcore.distributed.contained import describe_exception
from mrcore.distributed.datasets.part_port import PartPort
from mrcore.distributed.datasets.part_scrubber import PartScrubber
from mrcore.distributed.datasets.part_store import PartStore
from mrcore.errors import InputError, MrcoreError
from mrcore.storage.inputs.remote_files import CLUSTER, RemoteFile, find_remote
from mrcore.transfer.part_reader import PartReader
from mrcore.transfer.served_file import is_output
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.dataset_messages import (
    HELD_MAX,
    CopyPart,
    DropParts,
    HeldPart,
    LinkPart,
    PartGone,
    PartsHeld,
    TakeParts,
    list_name,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.transfer.segment_server import SegmentServer
    from mrcore.wire.dataset_messages import DatasetNews, DatasetOrder

THREADS = 4  # parts created concurrently
PIECE_BYTES = 1 << 20
HOUSEKEEPING_INTERVAL_S = 5.0
CLAIMED_S = 600.0
"""Uploads to a dataset are refused this long after its last claim. If it has no parts here, it is forgotten."""


class PartAgent:
    """Executes the coordinator's dataset orders on a thread pool. Used only on the worker's thread.

    Args:
        folder: the worker's directory.
        addresses: the addresses of the worker's data port.
        server: the server on that port.
        disk: the disk budget for all of the worker's files.
        report: sends a report to the coordinator, preserving order. It must be thread-safe and must not block.
        note: writes a line to the log.
        scrub_s: see :class:`mrcore.distributed.datasets.part_scrubber.PartScrubber`.
    """

    def __init__(
        self,
        folder: bytes,
        addresses: tuple[str, ...],
        server: SegmentServer,
        disk: DiskBudget,
        report: Callable[[DatasetNews], None],
        note: Callable[[str], None],
        scrub_s: float | None = None,
    ) -> None:
        self._jobs = os.path.join(folder, b"jobs")
        self._addresses = addresses
        self._report = report
        self._store = PartStore(
            os.path.join(folder, b"datasets"),
            disk,
            lambda part: report(PartsHeld(False, (part,))),
            lambda dataset, part, reason: report(PartGone(dataset, part, clipped(reason, TEXT_MAX))),
            note,
        )
        self._port = PartPort(self._store, server)
        for dataset, key in self._store.keys().items():
            self._port.serve(dataset, key)
        self._scrubber = PartScrubber(self._store, scrub_s)
        self._threads = ThreadPoolExecutor(THREADS, "mrcore-parts")
        self._in_progress: dict[tuple[str, int], None] = {}
        self._claimed: dict[str, float] = {}  # the time of the last claim of each dataset being written
        self._next_housekeeping = 0.0
        self._is_over = threading.Event()

    @property
    def held_bytes(self) -> int | None:
        """The total size of the stored parts in bytes, or None while any part is being written."""
        return None if self._in_progress else self._store.held_bytes

    def report_all_parts(self) -> None:
        """Reports all stored parts to a coordinator that does not know of them yet."""
        self._threads.submit(self._store.with_all_parts, self._send_part_list)

    def _send_part_list(self, parts: Sequence[HeldPart]) -> None:
        """Sends the full list of parts in one or more messages, of which the first resets the coordinator's list."""
        for start in range(0, max(1, len(parts)), HELD_MAX):
            self._report(PartsHeld(not start, tuple(parts[start : start + HELD_MAX])))

    def handle_order(self, order: DatasetOrder) -> None:
        """Schedules an order from the coordinator. Ignores an order for a part that is already being created."""
        if isinstance(order, LinkPart | CopyPart):
            if (order.dataset, order.part) in self._in_progress:
                return
            self._in_progress[order.dataset, order.part] = None
        if isinstance(order, TakeParts) and order.is_written:
            self._port.refuse_uploads(order.dataset)
            if not self._store.has_any(order.dataset):
                return
        elif isinstance(order, TakeParts):
            self._claimed[order.dataset] = time.monotonic()
            self._port.open(order.dataset)
        self._threads.submit(self._execute_order, order)

    def run_housekeeping(self) -> None:
        """Cleans up abandoned uploads and expired claims, and starts the scrubber. Cheap to call often."""
        if time.monotonic() >= self._next_housekeeping:
            self._next_housekeeping = time.monotonic() + HOUSEKEEPING_INTERVAL_S
            self._threads.submit(self._port.discard_idle_uploads)
            if self._store.keys():
                self._scrubber.start()
            expired = [
                dataset for dataset, claimed_at in self._claimed.items() if time.monotonic() - claimed_at >= CLAIMED_S
            ]
            for dataset in expired:
                del self._claimed[dataset]
                self._port.refuse_uploads(dataset)
                if not self._store.has_any(dataset):
                    self._threads.submit(self._execute_order, DropParts(dataset))

    def close(self) -> None:
        """Stops all background work and discards incomplete parts. Stored parts are kept."""
        self._is_over.set()
        self._scrubber.close()
        self._threads.shutdown(cancel_futures=True)
        self._port.discard_idle_uploads(0.0)

    def prefer_local_replica(self, reference: bytes) -> bytes:
        """Returns a remote file reference that prefers this worker's replica, if the file is a part stored here."""
        file = find_remote(reference)
        if file is None or not file.hosts:
            return reference
        dataset = file.list.removeprefix(list_name(""))
        if not self._store.has(dataset, file.number):
            return reference
        other_addresses = [address for address in file.addresses if address not in self._addresses]
        local_path = self._store.path(dataset, file.number)
        return file._replace(addresses=(*self._addresses, *other_addresses), stored=local_path).reference()

    # ---- on the thread pool --------------------------------------------------------------------

    def _execute_order(self, order: DatasetOrder) -> None:
        """Deletes parts, stores a key, or links or copies a part. Reports a failure to create a part."""
        if isinstance(order, DropParts):
            if not order.parts:
                self._port.forget(order.dataset)
            self._store.drop(order.dataset, order.parts)
            return
        part = -1 if isinstance(order, TakeParts) else order.part
        try:
            self._port.serve(order.dataset, order.key)
            self._store.keep_key(order.dataset, order.key)
            if not isinstance(order, TakeParts):
                facts = HeldPart(order.dataset, part, order.size_bytes, order.check)
                self._link(order, facts) if isinstance(order, LinkPart) else self._copy(order, facts)
        except Exception as error:  # whatever the cause, another worker must create the part
            if part >= 0:
                self._report(PartGone(order.dataset, part, clipped(describe_exception(error), TEXT_MAX)))
                self._store.report_part(order.dataset, part)  # after a failed repair, the corrupt replica is still here
        finally:
            self._in_progress.pop((order.dataset, part), None)

    def _link(self, order: LinkPart, facts: HeldPart) -> None:
        """Hard-links a task's output into the store as a part."""
        if not is_output(order.output):
            raise MrcoreError(f"invalid output name: {order.output}")
        job = job_of_step(order.output.partition(".")[0])
        self._store.link(os.path.join(self._jobs, job.encode(), order.output.encode()), facts)

    def _copy(self, order: CopyPart, facts: HeldPart) -> None:
        """Downloads a part from its holders, unless the local replica already has the right bytes."""
        if self._store.repair_in_place(facts):
            return
        if not order.sources:
            raise InputError("no worker serves the part")
        file_list = list_name(order.dataset)
        file = RemoteFile(
            CLUSTER,
            file_list.encode(),
            order.sources,
            file_list,
            order.key,
            order.part,
            order.size_bytes,
            0,
            ("others",),
        )
        writer = self._store.begin(order.dataset, order.part, "copy")
        offset = 0
        try:
            with contextlib.closing(PartReader(file, b"%s/%d" % (file_list.encode(), order.part))) as source:
                buffer = memoryview(bytearray(min(PIECE_BYTES, max(1, order.size_bytes))))
                while count := source.read(buffer, offset):
                    if self._is_over.is_set():
                        raise MrcoreError("the worker was stopped")
                    writer.write(buffer[:count])
                    offset += count
        except BaseException:
            self._store.abandon(order.dataset, writer)
            raise
        self._store.end(writer, facts)
