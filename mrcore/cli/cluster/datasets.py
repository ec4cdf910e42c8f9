"""``mrcore cluster put``, ``ls``, ``get``, ``check`` and ``rm``: manage the datasets stored on workers."""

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

REPLY_TIMEOUT_S = 30.0
_CHECK = """\
Each worker verifies the replicas (copies of a dataset's files) that it stores. If a damaged replica is the last copy of
a file, it is kept. The exit status is 0 if every file has all its replicas after the repair, and 1 if not.

Even without this command, workers verify their stored files in the background, reading at most 32 MiB/s. A worker that
stores 1 GiB checks it about once an hour. More data is checked less often, but at least weekly if the read limit
allows. To set the interval, use 'mrcore worker --scrub-interval'.
"""


def add_actions(actions: Commands) -> None:
    """Registers the dataset subcommands of ``mrcore cluster``."""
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
    listing = add_command(
        actions, "ls [options] [NAME]", "list datasets, or the files of one dataset", "mrcore cluster ls"
    )
    listing.set_defaults(run=run_ls)
    listing.add_argument("name", nargs="?", metavar="NAME", help="dataset name")
    listing.add_argument("--json", action="store_true", help="print JSON")
    get = add_command(actions, "get [options] NAME DIR", "download a dataset", "mrcore cluster get books copy/")
    get.set_defaults(run=run_get)
    get.add_argument("name", metavar="NAME", help="dataset name")
    get.add_argument("folder", metavar="DIR", help="directory to create")
    summary = "verify stored datasets, and repair damaged copies"
    check = add_command(actions, "check [options] [NAME ...]", summary, "mrcore cluster check books", _CHECK)
    check.set_defaults(run=run_check)
    check.add_argument("names", nargs="*", metavar="NAME", help="dataset name (default: all)")
    check.add_argument("--json", action="store_true", help="print JSON")
    summary = "delete a dataset; jobs that read it fail"
    remove = add_command(actions, "rm [options] NAME", summary, "mrcore cluster rm books")
    remove.set_defaults(run=run_rm)
    remove.add_argument("name", metavar="NAME", help="dataset name")


def _parse_dataset_name(argument: str) -> str:
    """Returns the dataset name in an argument of the form ``NAME`` or ``cluster:NAME``.

    Raises:
        UsageError: the name is not a valid dataset name.
    """
    from mrcore.distributed.datasets.dataset_writer import check_name

    name = argument.removeprefix("cluster:").rstrip("/")
    check_name(name)
    return name


def _cluster(arguments: argparse.Namespace) -> Cluster:
    from mrcore.cli.arguments.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at

    return cluster_at(place_of(arguments))


def run_put(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Uploads files to the workers as a new dataset."""
    from mrcore.distributed.datasets.dataset_writer import DatasetWriter

    name = _parse_dataset_name(arguments.name)
    parts = _parts(arguments.paths, all_files=arguments.all_files)
    with DatasetWriter(_cluster(arguments), name, arguments.replicas, write_note) as writer:
        size = writer.write(parts)
    write_out(f"cluster:{name}: {_format_part_count(len(parts))}, {size:,} bytes")
    return 0


def _parts(paths: Sequence[str], *, all_files: bool) -> list[PartSource]:
    """Expands ``paths`` into the parts of a new dataset. Files in a directory are named by their relative path."""
    from mrcore.base.urls import is_url
    from mrcore.distributed.datasets.dataset_writer import PartSource
    from mrcore.formats.codecs.compressed import HEAD_BYTES, compression_of
    from mrcore.formats.discovery.inputs import find_inputs, without_extras
    from mrcore.formats.discovery.paths import copied_paths
    from mrcore.storage.inputs.mapped import sample

    parts: dict[str, PartSource] = {}
    for path in paths if all_files else map(os.fsdecode, without_extras([*map(os.fsencode, copied_paths(paths))])):
        input_paths = copied_paths([path], all_files=all_files)
        root = os.path.join(os.fsencode(input_paths[0]), b"")
        for source in find_inputs(input_paths, look=True):
            if source.is_stream:
                raise InputError(f"a stream cannot be stored in a dataset: {path}: save it as a file first")
            is_in_directory = source.path.startswith(root) if is_url(root) else os.path.isdir(path)
            name = os.fsdecode(os.path.relpath(source.path, root) if is_in_directory else os.path.basename(source.path))
            if name in parts:
                raise UsageError(
                    f"duplicate file name {name}: pass the common parent directory of both files, or rename one file"
                )
            if not name.isprintable():  # also catches invalid UTF-8
                raise UsageError(f"file name is not printable: {shown(source.path)}: rename the file")
            compression = source.packing
            if is_url(source.path) and not compression:  # a listing inspects only a sample of the objects
                compression = compression_of(source.path, sample(source.path, 0, HEAD_BYTES))
            parts[name] = PartSource(name, source.path, compression)
    for name in parts:
        if directory := next((parent for parent in _parent_directories(name) if parent in parts), None):
            raise UsageError(f"{directory} is both a file and the directory of {name}: rename one of them")
    if not parts:
        raise InputError(f"no files in {', '.join(paths)}: a dataset needs at least one file")
    return list(parts.values())


def _parent_directories(name: str) -> list[str]:
    """Returns all parent directories of a relative path: ``a`` and ``a/b`` for ``a/b/c``."""
    return [name[:index] for index, character in enumerate(name) if character == "/"]


def _format_part_count(parts: int) -> str:
    return f"{parts:,} part{'s' if parts != 1 else ''}"


def run_ls(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the datasets, or the parts of one."""
    if arguments.name is not None:
        return _list_parts(arguments)
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetsSeen, ListDatasets

    datasets = ask(_cluster(arguments), ListDatasets(), DatasetsSeen, REPLY_TIMEOUT_S).datasets
    if arguments.json:
        from msgspec.structs import asdict

        from mrcore.cli.printing.json_output import write_json

        write_json({"datasets": list(map(asdict, datasets))})
        return 0
    from mrcore.cli.printing.tables import table

    rows = [
        [
            dataset.name,
            f"{dataset.parts:,}",
            f"{dataset.size_bytes:,}",
            f"{dataset.least} of {dataset.replicas}",
            _format_local_time(dataset.written_ms),
        ]
        for dataset in datasets
    ]
    write_out("\n".join(table(["dataset", "parts", "bytes", "copies", "written"], rows) if rows else ["no dataset"]))
    return 0


def _format_local_time(ms: int) -> str:
    import time

    return time.strftime("%Y-%m-%d %H:%M", time.localtime(ms / 1000))


def _list_parts(arguments: argparse.Namespace) -> int:
    """Prints the size and the hosts of each part of a dataset."""
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetFound, FindDataset

    name = _parse_dataset_name(arguments.name)
    dataset = ask(_cluster(arguments), FindDataset(name), DatasetFound, REPLY_TIMEOUT_S)
    if dataset.error:
        raise InputError(dataset.error)
    hosts = [sorted({dataset.holders[index].host for index in holder_indexes}) for holder_indexes in dataset.places]
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        parts = [
            {"name": part.name, "size_bytes": part.size_bytes, "xxh3": part.check.hex(), "hosts": part_hosts}
            for part, part_hosts in zip(dataset.parts, hosts, strict=True)
        ]
        write_json({"name": name, "written_ms": dataset.written_ms, "parts": parts})
        return 0
    from mrcore.cli.printing.tables import table

    rows = [
        [part.name, f"{part.size_bytes:,}", ", ".join(part_hosts) or "unavailable"]
        for part, part_hosts in zip(dataset.parts, hosts, strict=True)
    ]
    write_out("\n".join(table(["part", "bytes", "hosts"], rows) if rows else ["no part"]))
    return 0


def run_get(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Copies a dataset into a directory."""
    from mrcore.distributed.datasets.dataset_finder import copy_dataset

    size = copy_dataset(_cluster(arguments), _parse_dataset_name(arguments.name), os.fsencode(arguments.folder))
    write_out(f"{arguments.folder}: {size:,} bytes")
    return 0


def run_check(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Verifies and repairs datasets, and prints the problems found. Returns 1 if any remains, otherwise 0."""
    from mrcore.distributed.datasets.dataset_check import check_dataset
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetsSeen, ListDatasets

    cluster = _cluster(arguments)
    datasets = ask(cluster, ListDatasets(), DatasetsSeen, REPLY_TIMEOUT_S).datasets
    wanted_replicas = {dataset.name: dataset.replicas for dataset in datasets}
    results = []
    for name in [_parse_dataset_name(argument) for argument in arguments.names] or wanted_replicas:
        results.append(check_dataset(cluster, name, wanted_replicas.get(name, 1)))
        if not arguments.json:
            write_out("\n".join(_check_lines(results[-1], wanted_replicas.get(name, 1))))
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        json_results = [
            dataset._asdict() | {"findings": [finding._asdict() for finding in dataset.findings]} for dataset in results
        ]
        write_json({"datasets": json_results})
    elif not results:
        write_out("no dataset")
    return int(any(not finding.is_repaired for dataset in results for finding in dataset.findings))


def _check_lines(dataset: CheckedDataset, wanted_replicas: int) -> list[str]:
    """Returns the report for one checked dataset: a line per problem, then a summary."""
    repaired = sum(finding.is_repaired for finding in dataset.findings)
    faulty = len(dataset.findings) - repaired
    outcome = ", ".join(
        f"{count:,} {state}" for count, state in ((repaired, "repaired"), (faulty, "not intact")) if count
    )
    verified = f"{dataset.replicas:,} replica{'s' if dataset.replicas != 1 else ''} verified"
    return [
        *[
            f"cluster:{dataset.name}/{finding.part}: {_describe_finding(finding, wanted_replicas)}"
            for finding in dataset.findings
        ],
        f"cluster:{dataset.name}: {_format_part_count(dataset.parts)}, {verified}: {outcome or 'all intact'}",
    ]


def _describe_finding(finding: Finding, wanted_replicas: int) -> str:
    """Returns what is wrong with a part's replicas, followed by "repaired" or by a remedy."""
    faults = [f"damaged on {', '.join(finding.damaged_on)}"] if finding.damaged_on else []
    if finding.unreachable_on:
        faults.append(f"no answer from {', '.join(finding.unreachable_on)}")
    if finding.is_repaired:
        return f"{', '.join(faults)}: repaired"
    faults.append(f"{finding.intact} of {wanted_replicas} replicas are intact")
    if finding.unreachable_on or not finding.damaged_on:
        remedy = "start the workers that held this part, or add workers on other hosts, and check again"
    else:
        remedy = "see the workers' logs, and check again" if finding.intact else "write the dataset again"
    return f"{', '.join(faults)}: {remedy}"


def run_rm(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Removes a dataset."""
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.dataset_messages import DatasetRemoved, RemoveDataset

    name = _parse_dataset_name(arguments.name)
    removed = ask(_cluster(arguments), RemoveDataset(name), DatasetRemoved, REPLY_TIMEOUT_S)
    if removed.error:
        raise UsageError(removed.error)
    write_out(f"dataset {name}: removed")
    return 0
