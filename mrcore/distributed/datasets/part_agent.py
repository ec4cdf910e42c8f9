"""What a worker does about datasets: it has parts on its disk, gives them to others, and makes and drops some as the
coordinator wants.

Nothing of this happens on the thread that speaks with the coordinator, because a part may have many GiB.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from mrcore.base.ids import job_of_step
from mrcore.distributed.contained import told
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

THREADS = 4  # parts that are made at a time
PIECE_BYTES = 1 << 20
REST_S = 5.0
CLAIMED_S = 600.0
"""So long after the last claim, drivers can give no parts of a dataset, and it is forgotten if none is here."""


class PartAgent:
    """See the module. All calls are made on the thread of the worker.

    Args:
        folder: of the worker.
        addresses: of its data port.
        server: answers there.
        disk: the budget of all files of the worker.
        say: takes what the coordinator is to hear, in this order. Any thread may call it, and does not wait.
        note: takes lines for the log.
        scrub_s: see :class:`mrcore.distributed.datasets.part_scrubber.PartScrubber`.
    """

    def __init__(
        self,
        folder: bytes,
        addresses: tuple[str, ...],
        server: SegmentServer,
        disk: DiskBudget,
        say: Callable[[DatasetNews], None],
        note: Callable[[str], None],
        scrub_s: float | None = None,
    ) -> None:
        self._jobs = os.path.join(folder, b"jobs")
        self._addresses = addresses
        self._say = say
        self._store = PartStore(
            os.path.join(folder, b"datasets"),
            disk,
            lambda part: say(PartsHeld(False, (part,))),
            lambda dataset, part, why: say(PartGone(dataset, part, clipped(why, TEXT_MAX))),
            note,
        )
        self._port = PartPort(self._store, server)
        for dataset, key in self._store.keys().items():
            self._port.serve(dataset, key)
        self._scrubber = PartScrubber(self._store, scrub_s)
        self._threads = ThreadPoolExecutor(THREADS, "mrcore-parts")
        self._making: dict[tuple[str, int], None] = {}
        self._claimed: dict[str, float] = {}  # datasets that drivers write, and when that was said last
        self._next_rest = 0.0
        self._is_over = threading.Event()

    @property
    def held_bytes(self) -> int | None:
        """The bytes of all parts; None: some are on their way."""
        return None if self._making else self._store.held_bytes

    def tell_all(self) -> None:
        """Says which parts are here, because the coordinator knows of none."""
        self._threads.submit(self._store.tell, self._say_all)

    def _say_all(self, parts: Sequence[HeldPart]) -> None:
        for start in range(0, max(1, len(parts)), HELD_MAX):
            self._say(PartsHeld(not start, tuple(parts[start : start + HELD_MAX])))

    def take(self, order: DatasetOrder) -> None:
        """Does what the coordinator wants."""
        if isinstance(order, LinkPart | CopyPart):
            if (order.dataset, order.part) in self._making:
                return
            self._making[order.dataset, order.part] = None
        if isinstance(order, TakeParts) and order.is_written:
            self._port.shut(order.dataset)
            if not self._store.has_any(order.dataset):
                return
        elif isinstance(order, TakeParts):
            self._claimed[order.dataset] = time.monotonic()
            self._port.open(order.dataset)
        self._threads.submit(self._carry_out, order)

    def rest(self) -> None:
        """Removes what drivers have left, and has parts checked. It may be called several times a second."""
        if time.monotonic() >= self._next_rest:
            self._next_rest = time.monotonic() + REST_S
            self._threads.submit(self._port.rest)
            if self._store.keys():
                self._scrubber.start()
            old = [one for one, said in self._claimed.items() if time.monotonic() - said >= CLAIMED_S]
            for dataset in old:
                del self._claimed[dataset]
                self._port.shut(dataset)
                if not self._store.has_any(dataset):
                    self._threads.submit(self._carry_out, DropParts(dataset))

    def close(self) -> None:
        """Makes no more parts, also none that has begun to come. Those that are here stay."""
        self._is_over.set()
        self._scrubber.close()
        self._threads.shutdown(cancel_futures=True)
        self._port.rest(0.0)

    def nearer(self, reference: bytes) -> bytes:
        """Returns a reference to a remote file by which a task here reads the part on this disk, if it is one."""
        file = find_remote(reference)
        if file is None or not file.hosts:
            return reference
        dataset = file.list.removeprefix(list_name(""))
        if not self._store.has(dataset, file.number):
            return reference
        others = [one for one in file.addresses if one not in self._addresses]
        stored = self._store.path(dataset, file.number)
        return file._replace(addresses=(*self._addresses, *others), stored=stored).reference()

    # ---- on threads of their own --------------------------------------------------------------------

    def _carry_out(self, order: DatasetOrder) -> None:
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
        except Exception as error:  # whatever it is, others have to make the part
            if part >= 0:
                self._say(PartGone(order.dataset, part, clipped(told(error), TEXT_MAX)))
                self._store.say_again(order.dataset, part)  # a damaged copy that was to be mended is still here
        finally:
            self._making.pop((order.dataset, part), None)

    def _link(self, order: LinkPart, facts: HeldPart) -> None:
        if not is_output(order.output):
            raise MrcoreError(f"no output has the name {order.output}")
        job = job_of_step(order.output.partition(".")[0])
        self._store.link(os.path.join(self._jobs, job.encode(), order.output.encode()), facts)

    def _copy(self, order: CopyPart, facts: HeldPart) -> None:
        if self._store.mend(facts):
            return
        if not order.sources:
            raise InputError("no worker serves the part")
        here = list_name(order.dataset)
        file = RemoteFile(
            CLUSTER, here.encode(), order.sources, here, order.key, order.part, order.size_bytes, 0, ("others",)
        )
        writer = self._store.begin(order.dataset, order.part, "copy")
        at = 0
        try:
            with contextlib.closing(PartReader(file, b"%s/%d" % (here.encode(), order.part))) as source:
                piece = memoryview(bytearray(min(PIECE_BYTES, max(1, order.size_bytes))))
                while count := source.read(piece, at):
                    if self._is_over.is_set():
                        raise MrcoreError("the worker was stopped")
                    writer.write(piece[:count])
                    at += count
        except BaseException:
            self._store.abandon(order.dataset, writer)
            raise
        self._store.end(writer, facts)
