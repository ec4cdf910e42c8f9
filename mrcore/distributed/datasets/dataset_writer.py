"""Writes a dataset: claims its name, has workers take the parts, and commits it when all are there."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from mrcore.distributed.datasets.part_sender import send_part
from mrcore.distributed.driver.question import ask
from mrcore.errors import MrcoreError, OutputExistsError, UsageError
from mrcore.net.thread_pool import ThreadPool
from mrcore.wire.cluster_fields import Name
from mrcore.wire.dataset_messages import (
    REPLICAS_MAX,
    ClaimDataset,
    CommitDataset,
    DatasetClaimed,
    DatasetProgress,
    DatasetRemoved,
    PartFacts,
    RemoveDataset,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.driver.driver_job import Cluster

ANSWER_S = 30.0
CLAIM_AGAIN_S = 10.0
LAST_S = 3.0
PAUSE_S = 0.5
WORKERS_S = 15.0
"""How long a driver waits for the first worker."""
STUCK_S = 60.0
"""After this time without a further copy, it is an error if workers say that they cannot make any."""
SENDERS = 4  # parts that are sent at a time
ROUNDS_MAX = 5
"""How often parts are sent that were lost before they had enough copies."""


class PartSource(NamedTuple):
    """A part that is to be written.

    Attributes:
        name: in the dataset.
        path: of a file with it, when ``bring`` was called.
        packing: the format in which it is compressed, if it is.
        facts: of an output that a worker holds, and that is the part; None: the file has to be sent.
        bring: sees to it that the file is there.
    """

    name: str
    path: bytes
    packing: str = ""
    facts: PartFacts | None = None
    bring: Callable[[], None] = bool  # type: ignore[assignment]  # does nothing


class DatasetWriter:
    """See the module. A context manager: the name is claimed while the body runs.

    Args:
        cluster: where.
        name: of the dataset.
        replicas: on how many hosts each part is to be.
        note: takes a line for the user.
        replaces: a dataset of this name goes when this one is there.

    Raises:
        UsageError: there can be no dataset of this name.
        OutputExistsError: there is one, or somebody else writes it.
    """

    def __init__(
        self, cluster: Cluster, name: str, replicas: int, note: Callable[[str], None], *, replaces: bool = False
    ) -> None:
        self._cluster = cluster
        self._name = name
        self._replicas = replicas
        self._note = note
        self._dataset = os.urandom(16).hex()
        check_name(name)
        if not 1 <= replicas <= REPLICAS_MAX:
            raise UsageError(f"{replicas} copies of a dataset: name a number from 1 to {REPLICAS_MAX}")
        self._facts: list[PartFacts | None] = []  # of the parts that were sent, and of those that workers made
        self._is_over = threading.Event()
        self._claim = ClaimDataset(name, self._dataset, replaces)
        self._is_written = False
        self._claimed = self._ask_for_name()

    def _ask_for_name(self) -> DatasetClaimed:
        claimed = ask(self._cluster, self._claim, DatasetClaimed, ANSWER_S)
        if claimed.error:
            raise OutputExistsError(claimed.error)
        return claimed

    def __enter__(self) -> DatasetWriter:
        threading.Thread(target=self._keep_claim, name="dataset-claim", daemon=True).start()
        return self

    def __exit__(self, *error: object) -> None:
        self._is_over.set()
        if not self._is_written:  # the coordinator would keep the name for half a minute
            self._say(msgspec.structs.replace(self._claim, is_over=True), DatasetClaimed)

    def take_back(self) -> None:
        """Removes the dataset if it was written, and gives the name back."""
        if self._is_written:
            self._say(RemoveDataset(self._name, self._dataset), DatasetRemoved)
        self.__exit__()

    def _say(self, message: ClaimDataset | RemoveDataset, answer: type) -> None:
        """Says what the coordinator finds out by itself if it cannot be reached now. So nobody waits for long."""

        def say() -> None:
            with contextlib.suppress(MrcoreError):
                ask(self._cluster, message, answer, LAST_S)

        saying = threading.Thread(target=say, name="dataset-end", daemon=True)
        saying.start()
        saying.join(LAST_S)

    def _keep_claim(self) -> None:
        while not self._is_over.wait(CLAIM_AGAIN_S):
            with contextlib.suppress(MrcoreError):  # the commit will say what is wrong
                self._claimed = self._ask_for_name()

    def write(self, parts: Sequence[PartSource], *, is_trial: bool = False) -> int:
        """Writes and commits the dataset; returns its bytes.

        Args:
            is_trial: do all but the commit, for which another call with the same parts is needed.

        Raises:
            OutputExistsError: somebody else has written a dataset of this name.
            MrcoreError: workers cannot take the parts.
        """
        facts = self._facts or [part.facts for part in parts]
        self._facts = facts
        wanted = [number for number, known in enumerate(facts) if known is None]
        for _ in range(ROUNDS_MAX):
            for number in wanted:
                parts[number].bring()
            with ThreadPool(SENDERS, "mrcore-send") as threads:
                try:
                    sent = threads.map(lambda number: self._send(number, parts[number]), wanted)
                    for number, one in zip(wanted, sent, strict=True):
                        facts[number] = one
                except BaseException:
                    self._is_over.set()  # so that nobody sends a large part to its end
                    raise
            found = tuple([one for one in facts if one is not None])
            wanted = self._commit(found, is_trial=is_trial)
            if not wanted:
                return sum(one.size_bytes for one in found)
        raise MrcoreError(f"workers repeatedly lost parts of the dataset {self._name}: see their logs")

    def _send(self, number: int, part: PartSource) -> PartFacts:
        give_up = time.monotonic() + WORKERS_S
        while not self._claimed.holders:  # the coordinator may have been started just now
            if time.monotonic() >= give_up:
                raise MrcoreError("no worker is available to store a dataset: start one with 'mrcore worker'")
            time.sleep(PAUSE_S)
            self._claimed = self._ask_for_name()
        sent = send_part(self._claimed.holders, self._dataset, self._claimed.key, number, part.path, self._is_over)
        return PartFacts(part.name, sent.size, sent.check, part.packing)

    def _commit(self, parts: tuple[PartFacts, ...], *, is_trial: bool) -> list[int]:
        """Waits until the dataset is written; returns numbers of parts that have to be sent before that."""
        message = CommitDataset(self._name, self._dataset, self._replicas, parts, self._claim.replaces, is_trial)
        left = -1
        since = 0.0
        while True:
            answer = self._ask_for_commit(message)
            if answer.error:
                raise OutputExistsError(answer.error)
            if answer.missing:
                return list(answer.missing)
            if is_trial and not answer.left:
                return []
            if answer.is_written:
                self._is_written = True
                if answer.hosts < self._replicas:
                    few = f"{answer.hosts} host{'s' if answer.hosts != 1 else ''}"
                    self._note(f"dataset {self._name}: workers run on only {few}, so it is under-replicated for now")
                return []
            if answer.left != left or not answer.reason:
                left = answer.left
                since = time.monotonic()
            elif time.monotonic() - since >= STUCK_S:
                raise MrcoreError(f"cannot replicate {left} parts of the dataset {self._name}: {answer.reason}")

    def _ask_for_commit(self, message: CommitDataset) -> DatasetProgress:
        try:
            msgspec.msgpack.decode(msgspec.msgpack.encode(message), type=CommitDataset)
        except msgspec.ValidationError as error:
            raise UsageError(f"invalid parts for a dataset: {error}: name other files, or fewer") from error
        return ask(self._cluster, message, DatasetProgress, ANSWER_S)


def check_name(name: str) -> None:
    """Refuses what cannot be the name of a dataset.

    Raises:
        UsageError: it cannot.
    """
    try:
        msgspec.convert(name, Name)
    except msgspec.ValidationError:
        how = "use letters, digits, dots, dashes and underscores, and begin with a letter or digit"
        raise UsageError(f"invalid dataset name: {name!r}: {how}") from None
