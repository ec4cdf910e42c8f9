"""``mrcore cluster put``, ``ls``, ``get``, ``check`` and ``rm``: named files on the disks of workers."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.arguments.input_options import add_all_files, add_store
from mrcore.cli.parser import Commands, add_command
from mrcore.cli.printing.output import write_note, write_out
from mrcore.errors import InputError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.distributed.datasets.dataset_check import CheckedDataset, Finding
    from mrcore.distributed.datasets.dataset_writer import PartSource
    from mrcore.distributed.driver.driver_job import Cluster

ANSWER_S = 30.0
_CHECK = """\
Each worker reads its own replicas. The exit status is 0 if every part has all its replicas in the end, and else 1.
The last replica of a part is kept even if it is damaged.

Workers also verify their replicas in the background, at up to 32 MiB/s: a GiB about once an hour, and any amount at
least weekly if that rate allows. See --scrub-interval of 'mrcore worker'.
"""


def add_actions(actions: Commands) -> None:
    """Adds the subcommands."""
    put = add_command(
        actions,
        "put [options] NAME FILE ...",
        "store files on the workers as a dataset",
        "mrcore cluster put books corpus/\nmrcore wordcount --executor cluster cluster:books",
    )
    put.set_defaults(run=run_put)
    put.add_argument("name", metavar="NAME", help="name of the new dataset; jobs read it as cluster:NAME")
    put.add_argument("paths", nargs="+", metavar="FILE", help="a file, a directory, a pattern or a URL")
    put.add_argument("--replicas", type=int, default=1, metavar="N", help="hosts that store each file (default: 1)")
    add_all_files(put)
    add_store(put)
    listing = add_command(actions, "ls [options] [NAME]", "list datasets, or the parts of one", "mrcore cluster ls")
    listing.set_defaults(run=run_ls)
    listing.add_argument("name", nargs="?", metavar="NAME", help="dataset name")
    listing.add_argument("--json", action="store_true", help="print JSON")
    get = add_command(actions, "get [options] NAME DIR", "download a dataset", "mrcore cluster get books copy/")
    get.set_defaults(run=run_get)
    get.add_argument("name", metavar="NAME", help="dataset name")
    get.add_argument("folder", metavar="DIR", help="directory to create")
    summary = "verify all replicas, and repair damaged ones"
    check = add_command(actions, "check [options] [NAME ...]", summary, "mrcore cluster check books", _CHECK)
    check.set_defaults(run=run_check)
    check.add_argument("names", nargs="*", metavar="NAME", help="dataset name (default: all)")
    check.add_argument("--json", action="store_true", help="print JSON")
    summary = "delete a dataset; jobs that read it fail"
    remove = add_command(actions, "rm [options] NAME", summary, "mrcore cluster rm books")
    remove.set_defaults(run=run_rm)
    remove.add_argument("name", metavar="NAME", help="dataset name")


def _name(given: str) -> str:
    """Returns the name of a dataset that a user has given, perhaps as jobs have it: ``cluster:NAME``.

    Raises:
        UsageError: there can be none.
    """
    from mrcore.distributed.datasets.dataset_writer import check_name

    name = given.removeprefix("cluster:").rstrip("/")
    check_name(name)
    return name


def _cluster(arguments: argparse.Namespace) -> Cluster:
    from mrcore.cli.arguments.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at

    return cluster_at(place_of(arguments))


def run_put(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes a dataset."""
    from mrcore.distributed.datasets.dataset_writer import DatasetWriter

    name = _name(arguments.name)
    parts = _parts(arguments.paths, all_files=arguments.all_files)
    with DatasetWriter(_cluster(arguments), name, arguments.replicas, write_note) as writer:
        size = writer.write(parts)
    write_out(f"cluster:{name}: {_count(len(parts))}, {size:,} bytes")
    return 0


def _parts(paths: Sequence[str], *, all_files: bool) -> list[PartSource]:
    """Returns the files that paths stand for. In a folder, they keep the names that they have there."""
    from mrcore.base.urls import is_url
    from mrcore.distributed.datasets.dataset_writer import PartSource
    from mrcore.formats.codecs.compressed import HEAD_BYTES, compression_of
    from mrcore.formats.discovery.inputs import find_inputs, without_extras
    from mrcore.formats.discovery.paths import copied_paths
    from mrcore.storage.inputs.mapped import sample

    found: dict[str, PartSource] = {}
    for given in paths if all_files else map(os.fsdecode, without_extras([*map(os.fsencode, copied_paths(paths))])):
        named = copied_paths([given], all_files=all_files)
        top = os.path.join(os.fsencode(named[0]), b"")
        for one in find_inputs(named, look=True):
            if one.is_stream:
                raise InputError(f"a stream cannot be stored in a dataset: {given}: save it as a file first")
            inside = one.path.startswith(top) if is_url(top) else os.path.isdir(given)
            name = os.fsdecode(os.path.relpath(one.path, top) if inside else os.path.basename(one.path))
            if name in found:
                raise UsageError(f"duplicate file name {name}: pass their parent directory, or rename one")
            if not name.isprintable():  # also with bytes that are no UTF-8
                raise UsageError(f"file name is not printable: {shown(one.path)}: rename the file")
            packing = one.packing
            if is_url(one.path) and not packing:  # a listing looks only at a sample of the objects
                packing = compression_of(one.path, sample(one.path, 0, HEAD_BYTES))
            found[name] = PartSource(name, one.path, packing)
    for name in found:
        if folder := next((one for one in _folders_of(name) if one in found), None):
            raise UsageError(f"{folder} is both a file and the directory of {name}: rename one of them")
    if not found:
        raise InputError(f"no files in {', '.join(paths)}: a dataset needs at least one")
    return list(found.values())


def _folders_of(name: str) -> list[str]:
    """Returns all folders that a file is in, as its relative name has them."""
    return [name[:at] for at, character in enumerate(name) if character == "/"]


def _count(parts: int) -> str:
    return f"{parts:,} part{'s' if parts != 1 else ''}"


def run_ls(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the datasets, or the parts of one."""
    if arguments.name is not None:
        return _list_parts(arguments)
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetsSeen, ListDatasets

    seen = ask(_cluster(arguments), ListDatasets(), DatasetsSeen, ANSWER_S).datasets
    if arguments.json:
        from msgspec.structs import asdict

        from mrcore.cli.printing.json_output import write_json

        write_json({"datasets": list(map(asdict, seen))})
        return 0
    from mrcore.cli.printing.tables import table

    rows = [
        [one.name, f"{one.parts:,}", f"{one.size_bytes:,}", f"{one.least} of {one.replicas}", _time(one.written_ms)]
        for one in seen
    ]
    write_out("\n".join(table(["dataset", "parts", "bytes", "copies", "written"], rows) if rows else ["no dataset"]))
    return 0


def _time(ms: int) -> str:
    import time

    return time.strftime("%Y-%m-%d %H:%M", time.localtime(ms / 1000))


def _list_parts(arguments: argparse.Namespace) -> int:
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetFound, FindDataset

    name = _name(arguments.name)
    found = ask(_cluster(arguments), FindDataset(name), DatasetFound, ANSWER_S)
    if found.error:
        raise InputError(found.error)
    hosts = [sorted({found.holders[at].host for at in places}) for places in found.places]
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        parts = [
            {"name": part.name, "size_bytes": part.size_bytes, "xxh3": part.check.hex(), "hosts": some}
            for part, some in zip(found.parts, hosts, strict=True)
        ]
        write_json({"name": name, "written_ms": found.written_ms, "parts": parts})
        return 0
    from mrcore.cli.printing.tables import table

    rows = [
        [part.name, f"{part.size_bytes:,}", ", ".join(some) or "unavailable"]
        for part, some in zip(found.parts, hosts, strict=True)
    ]
    write_out("\n".join(table(["part", "bytes", "hosts"], rows) if rows else ["no part"]))
    return 0


def run_get(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Copies a dataset into a directory."""
    from mrcore.distributed.datasets.dataset_finder import copy_dataset

    size = copy_dataset(_cluster(arguments), _name(arguments.name), os.fsencode(arguments.folder))
    write_out(f"{arguments.folder}: {size:,} bytes")
    return 0


def run_check(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Verifies datasets, and prints what was wrong with them."""
    from mrcore.distributed.datasets.dataset_check import check_dataset
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetsSeen, ListDatasets

    cluster = _cluster(arguments)
    listed = ask(cluster, ListDatasets(), DatasetsSeen, ANSWER_S).datasets
    wanted = {dataset.name: dataset.replicas for dataset in listed}
    checked = []
    for name in [_name(given) for given in arguments.names] or wanted:
        checked.append(check_dataset(cluster, name, wanted.get(name, 1)))
        if not arguments.json:
            write_out("\n".join(_check_lines(checked[-1], wanted.get(name, 1))))
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        described = [
            dataset._asdict() | {"findings": [finding._asdict() for finding in dataset.findings]} for dataset in checked
        ]
        write_json({"datasets": described})
    elif not checked:
        write_out("no dataset")
    return int(any(not finding.is_repaired for dataset in checked for finding in dataset.findings))


def _check_lines(dataset: CheckedDataset, wanted_replicas: int) -> list[str]:
    repaired = sum(finding.is_repaired for finding in dataset.findings)
    faulty = len(dataset.findings) - repaired
    outcome = ", ".join(
        f"{count:,} {state}" for count, state in ((repaired, "repaired"), (faulty, "not intact")) if count
    )
    verified = f"{dataset.replicas:,} replica{'s' if dataset.replicas != 1 else ''} verified"
    return [
        *[f"cluster:{dataset.name}/{one.part}: {_told_finding(one, wanted_replicas)}" for one in dataset.findings],
        f"cluster:{dataset.name}: {_count(dataset.parts)}, {verified}: {outcome or 'all intact'}",
    ]


def _told_finding(finding: Finding, wanted_replicas: int) -> str:
    faults = [f"damaged on {', '.join(finding.damaged_on)}"] if finding.damaged_on else []
    if finding.unreachable_on:
        faults.append(f"no answer from {', '.join(finding.unreachable_on)}")
    if finding.is_repaired:
        return f"{', '.join(faults)}: repaired"
    faults.append(f"{finding.intact} of {wanted_replicas} replicas are intact")
    if finding.unreachable_on or not finding.damaged_on:
        how = "start the workers that held it, or some on further hosts, and check again"
    else:
        how = "see the workers' logs, and check again" if finding.intact else "write the dataset again"
    return f"{', '.join(faults)}: {how}"


def run_rm(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Removes a dataset."""
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetRemoved, RemoveDataset

    name = _name(arguments.name)
    removed = ask(_cluster(arguments), RemoveDataset(name), DatasetRemoved, ANSWER_S)
    if removed.error:
        raise UsageError(removed.error)
    write_out(f"dataset {name}: removed")
    return 0
