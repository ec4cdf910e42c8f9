"""``mrcore cluster watch``: prints all that is known of a cluster as a line of JSON, again and again.

A line has ``at``, in seconds since 1970, and either ``error`` or what ``show --json`` prints. Then it also has
``members``, ``ring`` and ``datasets``, or says in ``missing`` why not. Threads ask for these three, and less often,
because a ring with dead members takes long to answer.
"""

from __future__ import annotations

import collections
import threading
import time
from typing import Any, NoReturn, TypeVar

from msgspec.structs import asdict

from mrcore.cli.cluster.cluster_members import ANSWER_S, json_of_members, json_of_view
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
PATIENCE_S = 3.0
"""For the coordinator to be reached, and as long for its answer."""
SLOW_BY = 5
"""Members, ring and datasets are asked for so many times less often."""
HOLDERS_MAX = 50
HOLDERS_S = 60.0
"""Of how many datasets it says who has them, and for how long that holds while their copies do not change."""


class _Part:
    """Something that a thread asks for."""

    def __init__(self, name: str, find: Callable[[], object], every_s: float) -> None:
        self.name = name
        self._find = find
        self._every_s = every_s
        self.found: tuple[object, str] = None, "it has not answered yet"
        self.is_known = threading.Event()
        self.is_wanted = threading.Event()
        threading.Thread(target=self._run, name=f"mrcore-{name}", daemon=True).start()

    def _run(self) -> None:
        while self.is_wanted.wait():  # only while the coordinator answers
            try:
                self.found = self._find(), ""
            except MrcoreError as error:
                self.found = None, str(error)
            self.is_known.set()
            time.sleep(self._every_s)
            self.is_wanted.clear()


class ClusterWatch:
    """See the module."""

    def __init__(self, cluster: Cluster, every_s: float) -> None:
        self._cluster = cluster
        self._every_s = every_s
        self._holders: dict[SeenDataset, tuple[float, list[dict[str, object]]]] = {}

    def run(self) -> NoReturn:
        """Prints lines until a signal comes, or nobody reads them."""
        finders: dict[str, Callable[[], object]] = {
            "members": lambda: json_of_members(self._ask(AskMembers(), MembersView))["members"],
            "ring": lambda: json_of_members(self._ask(AskRing(), RingView)),
            "datasets": self._datasets,
        }
        parts = [_Part(name, find, SLOW_BY * self._every_s) for name, find in finders.items()]
        while True:
            try:
                line = self._look(parts)
            except MrcoreError as error:
                line = {"error": str(error)}
            write_json({"at": time.time()} | line)
            time.sleep(self._every_s)

    def _look(self, parts: list[_Part]) -> dict[str, Any]:
        line = json_of_view(ask(self._cluster, AskView(), View, PATIENCE_S, connect_s=PATIENCE_S))
        line["missing"] = {}
        for part in parts:
            part.is_wanted.set()
        until_s = time.monotonic() + 1
        for part in parts:
            part.is_known.wait(max(0.0, until_s - time.monotonic()))
            found, why = part.found
            line |= {} if why else {part.name: found}
            line["missing"] |= {part.name: why} if why else {}
        return line

    def _ask(self, question: FromDriver, kind: type[T]) -> T:
        return ask(self._cluster, question, kind, ANSWER_S, connect_s=PATIENCE_S)

    def _datasets(self) -> list[dict[str, object]]:
        seen = self._ask(ListDatasets(), DatasetsSeen).datasets
        now_s = time.monotonic()
        known = {one: found for one, found in self._holders.items() if now_s - found[0] < HOLDERS_S}
        newest = sorted(seen, key=lambda one: one.written_ms)[-HOLDERS_MAX:]
        self._holders = {one: known.get(one) or (now_s, self._holders_of(one.name)) for one in newest}
        return [asdict(one) | {"holders": self._holders.get(one, (0, None))[1]} for one in seen]

    def _holders_of(self, name: str) -> list[dict[str, object]]:
        found = self._ask(FindDataset(name), DatasetFound)
        sizes = collections.defaultdict[str, list[int]](list)
        for part, places in zip(found.parts, found.places, strict=False):
            for host in dict.fromkeys([found.holders[at].host for at in places]):
                sizes[host].append(part.size_bytes)
        return [{"host": host, "parts": len(its), "bytes": sum(its)} for host, its in sorted(sizes.items())]
