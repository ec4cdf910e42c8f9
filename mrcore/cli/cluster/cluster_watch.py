"""``mrcore cluster watch``: periodically prints the state of a cluster as one line of JSON.

Each line has ``at`` (Unix time in seconds), and either ``error`` or the output of ``show --json``. In the second case
it also has ``members``, ``ring`` and ``datasets``; ``missing`` gives the reason for any that is absent. Background
threads poll these three at a lower rate, because a ring with dead members is slow to respond.
"""

from __future__ import annotations

import collections
import threading
import time
from typing import Any, NoReturn, TypeVar

from msgspec.structs import asdict

from mrcore.cli.cluster.cluster_members import RING_REPLY_TIMEOUT_S, json_of_members, json_of_view
from mrcore.cli.printing.json_output import write_json
from mrcore.distributed.driver.question import ask
from mrcore.errors import MrcoreError
from mrcore.wire.dataset_messages import DatasetFound, DatasetsSeen, FindDataset, ListDatasets, SeenDataset
from mrcore.wire.member_views import AskMembers, AskRing, MembersView, RingView
from mrcore.wire.view_messages import AskView, View

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.driver.driver_job import Cluster
    from mrcore.wire.driver_messages import FromDriver

T = TypeVar("T")
COORDINATOR_TIMEOUT_S = 3.0
"""The timeout for connecting to the coordinator, and again for its reply."""
BACKGROUND_POLL_FACTOR = 5
"""Members, ring and datasets are polled at this multiple of the output interval."""
HOLDERS_MAX = 50
HOLDERS_CACHE_S = 60.0
"""Hosts are listed for the newest ``HOLDERS_MAX`` datasets, and cached this long unless the replicas change."""


class _BackgroundPoller:
    """Polls one section of the output in a background thread, and keeps the latest (value, error message) pair."""

    def __init__(self, name: str, find: Callable[[], object], every_s: float) -> None:
        self.name = name
        self._find = find
        self._every_s = every_s
        self.latest: tuple[object, str] = None, "it has not answered yet"
        self.has_result = threading.Event()
        self.is_wanted = threading.Event()
        threading.Thread(target=self._run, name=f"mrcore-{name}", daemon=True).start()

    def _run(self) -> None:
        """Polls whenever a value is requested, at most once per interval, and stores the result in ``latest``."""
        while self.is_wanted.wait():  # set only while the coordinator responds
            try:
                self.latest = self._find(), ""
            except MrcoreError as error:
                self.latest = None, str(error)
            self.has_result.set()
            time.sleep(self._every_s)
            self.is_wanted.clear()


class ClusterWatch:
    """Polls a cluster and prints its state as JSON Lines."""

    def __init__(self, cluster: Cluster, every_s: float) -> None:
        self._cluster = cluster
        self._every_s = every_s
        self._holders: dict[SeenDataset, tuple[float, list[dict[str, object]]]] = {}

    def run(self) -> NoReturn:
        """Prints one line per interval, until a signal arrives or the output pipe is closed."""
        fetchers: dict[str, Callable[[], object]] = {
            "members": lambda: json_of_members(self._ask(AskMembers(), MembersView))["members"],
            "ring": lambda: json_of_members(self._ask(AskRing(), RingView)),
            "datasets": self._datasets,
        }
        pollers = [
            _BackgroundPoller(name, fetch, BACKGROUND_POLL_FACTOR * self._every_s) for name, fetch in fetchers.items()
        ]
        while True:
            try:
                line = self._collect_state(pollers)
            except MrcoreError as error:
                line = {"error": str(error)}
            write_json({"at": time.time()} | line)
            time.sleep(self._every_s)

    def _collect_state(self, pollers: list[_BackgroundPoller]) -> dict[str, Any]:
        """Returns the cluster's current state, waiting up to a second for the pollers' first results."""
        line = json_of_view(ask(self._cluster, AskView(), View, COORDINATOR_TIMEOUT_S, connect_s=COORDINATOR_TIMEOUT_S))
        line["missing"] = {}
        for poller in pollers:
            poller.is_wanted.set()
        deadline_s = time.monotonic() + 1
        for poller in pollers:
            poller.has_result.wait(max(0.0, deadline_s - time.monotonic()))
            value, error = poller.latest
            if error:
                line["missing"][poller.name] = error
            else:
                line[poller.name] = value
        return line

    def _ask(self, request: FromDriver, reply_type: type[T]) -> T:
        return ask(self._cluster, request, reply_type, RING_REPLY_TIMEOUT_S, connect_s=COORDINATOR_TIMEOUT_S)

    def _datasets(self) -> list[dict[str, object]]:
        """Returns all datasets as dicts. For the newest ones, ``holders`` lists the hosts that store them."""
        datasets = self._ask(ListDatasets(), DatasetsSeen).datasets
        now_s = time.monotonic()
        unexpired = {dataset: entry for dataset, entry in self._holders.items() if now_s - entry[0] < HOLDERS_CACHE_S}
        newest = sorted(datasets, key=lambda dataset: dataset.written_ms)[-HOLDERS_MAX:]
        self._holders = {
            dataset: unexpired.get(dataset) or (now_s, self._holders_of(dataset.name)) for dataset in newest
        }
        return [asdict(dataset) | {"holders": self._holders.get(dataset, (0, None))[1]} for dataset in datasets]

    def _holders_of(self, name: str) -> list[dict[str, object]]:
        """Returns how many parts and bytes of a dataset each host stores."""
        dataset = self._ask(FindDataset(name), DatasetFound)
        sizes = collections.defaultdict[str, list[int]](list)
        for part, holder_indexes in zip(dataset.parts, dataset.places, strict=False):
            for host in dict.fromkeys([dataset.holders[index].host for index in holder_indexes]):
                sizes[host].append(part.size_bytes)
        return [
            {"host": host, "parts": len(part_sizes), "bytes": sum(part_sizes)}
            for host, part_sizes in sorted(sizes.items())
        ]
