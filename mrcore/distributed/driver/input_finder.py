"""Finds input files on the disks of workers, for ``HOST:PATH`` and ``cluster:NAME``, before a job is planned.

A connection to the coordinator is made for each such path, because there is no job yet that could have one.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.distributed.datasets.dataset_finder import find_parts
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.distributed.driver.question import ask
from mrcore.errors import InputError, shown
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
"""How long the answer may take. A worker lists 100,000 files in about a second."""


def look_through(place: ClusterPlace) -> None:
    """Has this process find input files on the workers of a cluster from now on."""

    def find(host: str, path: bytes, is_raw: bool) -> list[FoundFile]:
        if host == CLUSTER and not path.startswith(b"/"):
            return find_parts(cluster_at(place), path, is_raw=is_raw)
        found = _ask(cluster_at(place), FindInputs(1, host, path, is_raw))
        return [
            FoundFile(
                RemoteFile(host, one.path, found.addresses, found.name, found.key, number, one.state[2], one.state[3]),
                one.state[1],
                one.packing,
            )
            for number, one in enumerate(found.files)
        ]

    remote_files.set_finder(find)
    remote_files.set_reader(open_reader)


def look_where_told() -> None:
    """Does the same for the cluster that the environment names, if nobody has named another one."""
    coordinator = os.environ.get("MRCORE_COORDINATOR", "")
    if coordinator and not remote_files.has_finder():
        look_through(ClusterPlace(coordinator))


def _ask(cluster: Cluster, question: FindInputs) -> InputList:
    what = shown(b"%s:%s" % (question.host.encode(), question.path))
    silence = InputError(f"cannot read: {what}: no answer: check that a worker is running there")
    found = ask(cluster, question, InputsFound, FIND_S, silence)
    if found.error:
        raise InputError(f"{what}: {found.error}")
    return msgspec.msgpack.decode(found.list, type=InputList)
