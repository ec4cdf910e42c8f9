"""Writes a cluster dataset: claims its name, uploads the parts, and commits it once they are replicated."""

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
CLAIM_RENEWAL_S = 10.0
CLEANUP_TIMEOUT_S = 3.0
PAUSE_S = 0.5
WORKERS_S = 15.0
"""How long a driver waits for the first worker."""
STUCK_S = 60.0
"""The commit fails if replication makes no progress for this long while workers report errors."""
SENDERS = 4  # concurrent uploads
ROUNDS_MAX = 5
"""The maximum number of upload rounds. A part that is lost before it is replicated is sent again."""


class PartSource(NamedTuple):
    """The source of one part of a new dataset.

    Attributes:
        name: the part's name in the dataset.
        path: the local file with its contents, which exists after ``bring`` is called.
        packing: the compression format, if any.
        facts: describes a task output on a worker that becomes the part. If None, the file must be uploaded.
        bring: ensures that the local file exists.
    """

    name: str
    path: bytes
    packing: str = ""
    facts: PartFacts | None = None
    bring: Callable[[], None] = bool  # type: ignore[assignment]  # does nothing


class DatasetWriter:
    """Uploads and commits one dataset. As a context manager, it keeps the name claimed while the body runs.

    Args:
        cluster: the cluster that stores the dataset.
        name: the dataset's name.
        replicas: the number of hosts that should hold each part.
        note: shows the user a message.
        replaces: whether the commit replaces an existing dataset of this name.

    Raises:
        UsageError: the name or the number of replicas is invalid.
        OutputExistsError: the dataset exists, or another driver is writing it.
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
            raise UsageError(f"cannot keep {replicas} copies of a dataset: choose a number from 1 to {REPLICAS_MAX}")
        self._facts: list[PartFacts | None] = []  # metadata of the uploaded parts and of those that workers produced
        self._is_over = threading.Event()
        self._claim = ClaimDataset(name, self._dataset, replaces)
        self._is_written = False
        self._claimed = self._claim_name()

    def _claim_name(self) -> DatasetClaimed:
        """Takes or renews the claim on the dataset's name. Raises OutputExistsError if it is taken."""
        claimed = ask(self._cluster, self._claim, DatasetClaimed, ANSWER_S)
        if claimed.error:
            raise OutputExistsError(claimed.error)
        return claimed

    def __enter__(self) -> DatasetWriter:
        threading.Thread(target=self._keep_claim, name="dataset-claim", daemon=True).start()
        return self

    def __exit__(self, *error: object) -> None:
        self._is_over.set()
        # Release the claim on the name, which the coordinator would otherwise hold for half a minute.
        if not self._is_written:
            self._send_best_effort(msgspec.structs.replace(self._claim, is_over=True), DatasetClaimed)

    def take_back(self) -> None:
        """Removes the dataset if it was committed, and releases the name."""
        if self._is_written:
            self._send_best_effort(RemoveDataset(self._name, self._dataset), DatasetRemoved)
        self.__exit__()

    def _send_best_effort(self, message: ClaimDataset | RemoveDataset, answer: type) -> None:
        """Sends a cleanup message with a short timeout, and ignores errors.

        A coordinator that cannot be reached now expires the claim by itself, so the caller need not wait long.
        """

        def send() -> None:
            with contextlib.suppress(MrcoreError):
                ask(self._cluster, message, answer, CLEANUP_TIMEOUT_S)

        thread = threading.Thread(target=send, name="dataset-end", daemon=True)
        thread.start()
        thread.join(CLEANUP_TIMEOUT_S)

    def _keep_claim(self) -> None:
        while not self._is_over.wait(CLAIM_RENEWAL_S):
            with contextlib.suppress(MrcoreError):  # the commit will report the problem
                self._claimed = self._claim_name()

    def write(self, parts: Sequence[PartSource], *, is_trial: bool = False) -> int:
        """Writes and commits the dataset, and returns its size in bytes.

        Args:
            is_trial: do everything except the commit, which then needs another call with the same parts.

        Raises:
            OutputExistsError: another driver has written a dataset of this name.
            MrcoreError: the workers cannot store the parts.
        """
        facts = self._facts or [part.facts for part in parts]
        self._facts = facts
        to_upload = [number for number, part_facts in enumerate(facts) if part_facts is None]
        for _ in range(ROUNDS_MAX):
            for number in to_upload:
                parts[number].bring()
            with ThreadPool(SENDERS, "mrcore-send") as threads:
                try:
                    uploads = threads.map(lambda number: self._send(number, parts[number]), to_upload)
                    for number, part_facts in zip(to_upload, uploads, strict=True):
                        facts[number] = part_facts
                except BaseException:
                    self._is_over.set()  # abort the other uploads, which may be large
                    raise
            all_facts = tuple([part_facts for part_facts in facts if part_facts is not None])
            to_upload = self._commit(all_facts, is_trial=is_trial)
            if not to_upload:
                return sum(part_facts.size_bytes for part_facts in all_facts)
        raise MrcoreError(f"workers repeatedly lost parts of the dataset {self._name}: see their logs")

    def _send(self, number: int, part: PartSource) -> PartFacts:
        """Uploads one part, waiting for a worker if there is none yet, and returns the part's metadata."""
        deadline = time.monotonic() + WORKERS_S
        while not self._claimed.holders:  # the coordinator may have been started just now
            if time.monotonic() >= deadline:
                raise MrcoreError("no worker is available to store a dataset: start one with 'mrcore worker'")
            time.sleep(PAUSE_S)
            self._claimed = self._claim_name()
        upload = send_part(self._claimed.holders, self._dataset, self._claimed.key, number, part.path, self._is_over)
        return PartFacts(part.name, upload.size, upload.check, part.packing)

    def _commit(self, parts: tuple[PartFacts, ...], *, is_trial: bool) -> list[int]:
        """Requests the commit and waits. Returns the numbers of parts that must be uploaded first, or [] when done."""
        message = CommitDataset(self._name, self._dataset, self._replicas, parts, self._claim.replaces, is_trial)
        remaining = -1
        last_progress = 0.0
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
                    hosts_text = f"{answer.hosts} host{'s' if answer.hosts != 1 else ''}"
                    self._note(
                        f"dataset {self._name}: workers run on only {hosts_text}, so it is under-replicated for now"
                    )
                return []
            if answer.left != remaining or not answer.reason:
                remaining = answer.left
                last_progress = time.monotonic()
            elif time.monotonic() - last_progress >= STUCK_S:
                raise MrcoreError(f"cannot replicate {remaining} parts of the dataset {self._name}: {answer.reason}")

    def _ask_for_commit(self, message: CommitDataset) -> DatasetProgress:
        """Validates a commit request against the protocol's limits, sends it, and returns the reply."""
        try:
            msgspec.msgpack.decode(msgspec.msgpack.encode(message), type=CommitDataset)
        except msgspec.ValidationError as error:
            raise UsageError(f"invalid parts for a dataset: {error}: name other files, or fewer") from error
        return ask(self._cluster, message, DatasetProgress, ANSWER_S)


def check_name(name: str) -> None:
    """Validates a dataset name.

    Raises:
        UsageError: the name is invalid.
    """
    try:
        msgspec.convert(name, Name)
    except msgspec.ValidationError:
        remedy = "use letters, digits, dots, dashes and underscores, and begin with a letter or digit"
        raise UsageError(f"invalid dataset name: {name!r}: {remedy}") from None
