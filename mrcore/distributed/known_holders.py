"""Who has something, as the coordinator knows it: the output of a task, or the parts of a dataset."""

from __future__ import annotations

from typing import Protocol

from mrcore.ids import parse_task

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.datasets.dataset_catalog import DatasetCatalog
    from mrcore.executors.coordinator.coordinator import Coordinator

DATASET = "cluster:"


class Knowing(Protocol):
    """The coordinator's process."""

    coordinator: Coordinator
    datasets: DatasetCatalog


def known_holders(server: Knowing, key: str) -> dict[str, tuple[str, ...]]:
    """Returns workers by what they have: outputs by their names, parts of datasets by their numbers.

    Args:
        key: ``cluster:NAME``, or the name of an output, with or without the attempt.
    """
    if key.startswith(DATASET):
        return server.datasets.holders(key.removeprefix(DATASET))
    try:
        found = server.coordinator.scheduler.committed(parse_task(key))
    except ValueError:
        return {}
    if found is None or not found.holder:
        return {}
    return {str(found.attempt): (found.holder, *server.coordinator.copies_of(found.attempt, found.holder))}
