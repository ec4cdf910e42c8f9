"""Resolves ``HOST:PATH`` and ``cluster:NAME`` inputs to files on workers' disks, before a job is planned.

Each such path opens its own connection to the coordinator, because there is no job with a connection yet.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.distributed.datasets.dataset_finder import find_parts
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.distributed.driver.question import ask
from mrcore.errors import InputError, shown, unreadable
from mrcore.plan.options import ClusterPlace
from mrcore.storage.inputs import remote_files
from mrcore.storage.inputs.remote_files import CLUSTER, FoundFile, RemoteFile
from mrcore.transfer.listed_inputs import InputList
from mrcore.transfer.part_reader import open_reader
from mrcore.wire.input_messages import FindInputs, InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.driver.driver_job import Cluster

FIND_S = 60.0
"""The timeout for a file listing. A worker lists 100,000 files in about a second."""


def use_cluster_inputs(place: ClusterPlace) -> None:
    """Makes this process resolve remote input paths through the given cluster from now on."""

    def find(host: str, path: bytes, is_raw: bool) -> list[FoundFile]:
        if host == CLUSTER and not path.startswith(b"/"):
            return find_parts(cluster_at(place), path, is_raw=is_raw)
        listing = _ask(cluster_at(place), FindInputs(1, host, path, is_raw))
        return [
            FoundFile(
                RemoteFile(
                    host, file.path, listing.addresses, listing.name, listing.key, number, file.state[2], file.state[3]
                ),
                file.state[1],
                file.packing,
            )
            for number, file in enumerate(listing.files)
        ]

    remote_files.set_finder(find)
    remote_files.set_reader(open_reader)


def use_default_cluster_inputs() -> None:
    """Resolves remote input paths through ``$MRCORE_COORDINATOR``, unless a cluster was already chosen."""
    coordinator = os.environ.get("MRCORE_COORDINATOR", "")
    if coordinator and not remote_files.has_finder():
        use_cluster_inputs(ClusterPlace(coordinator))


def _ask(cluster: Cluster, question: FindInputs) -> InputList:
    """Returns the files at a path on a worker's host. Raises InputError if they cannot be listed."""
    location = shown(b"%s:%s" % (question.host.encode(), question.path))
    timeout_error = unreadable(f"cannot read: {location}: no answer: check that a worker is running there")
    reply = ask(cluster, question, InputsFound, FIND_S, timeout_error, awaited=f"a worker to list {location}")
    if reply.error:
        raise InputError(f"{location}: {reply.error}")
    return msgspec.msgpack.decode(reply.list, type=InputList)
