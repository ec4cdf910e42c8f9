"""Runs ``mrcore streaming``: builds a job from the arguments, and prints its counters as Hadoop does."""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import json
import os
from collections.abc import Mapping

import msgspec

from mrcore.base.notes import note
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.arguments.options import options_of
from mrcore.cli.jobs.graph_run import perform, report, sink_of
from mrcore.cli.printing.output import check_open, write_note
from mrcore.errors import UsageError, shown
from mrcore.plan.options import ATTEMPTS_MAX, Options
from mrcore.stages.hadoop import configuration
from mrcore.stages.hadoop.job import FRAMEWORK, LINES_PER_MAP, VARIABLES, StreamingJob
from mrcore.stages.hadoop.plan import StreamingStage, graph_of
from mrcore.stages.hadoop.properties import Properties
from mrcore.stages.hadoop.remedies import with_remedies
from mrcore.stages.hadoop.shipped_files import ShippedFiles, listed_paths
from mrcore.stages.hadoop.unshipped_code import unshipped_checksums
from mrcore.storage.inputs.attachments import Attachments, variables_of
from mrcore.storage.inputs.remote_files import dataset_of

_PHASES = ("map", "reduce")
_RECORDS = (  # in the order in which Hadoop prints them
    "Map input records", "Map output records", "Combine input records", "Combine output records", "Reduce input groups",
    "Reduce input records", "Reduce output records",
)  # fmt: skip


def run_streaming(arguments: argparse.Namespace) -> None:
    """Builds and runs a Hadoop Streaming job, then prints its counters."""
    if arguments.json or arguments.dry_run:
        check_open()
    properties = _properties_of(arguments)
    programs = configuration.Programs(arguments.mapper, arguments.combiner, arguments.reducer)
    job = configuration.job_of(programs, properties)
    if job.lines_per_map and arguments.inputformat is None:
        raise properties.error(
            configuration.INPUT_FORMAT, "Hadoop Streaming ignores this property: name the class with -inputformat"
        )
    if job.lines_per_map and arguments.split is not None:
        raise UsageError(f"NLineInputFormat splits by lines: replace --split by -D {LINES_PER_MAP}=N")
    compression = configuration.compression_of(properties)
    options = _options_of(arguments, properties)
    variables = _variables_of(arguments, properties)
    map_count = properties.number("mapreduce.job.maps", 1)
    min_split_bytes = properties.number("mapreduce.input.fileinputformat.split.minsize", 1)
    name = properties.text("mapreduce.job.name")
    if ignored := properties.ignored():
        note(
            "these properties have no effect here, other than being passed to the programs as variables: "
            f"{', '.join(ignored)}"
        )
    if properties.empty:
        note(f"properties without a value are ignored, as in Hadoop: {', '.join(properties.empty)}")
    with contextlib.ExitStack() as copies:
        job, files = _with_files(job, arguments, ShippedFiles(copies))
        if variables or files:
            options = options._replace(attachments=Attachments(variables, files))
        stage = StreamingStage(job, map_count, min_split_bytes, _digest_of(job, files, variables), name)
        paths = input_paths(arguments, is_table=False)
        graph = graph_of(stage, paths, raw=arguments.compression == "none", compression=compression)
        if dataset_of(os.fsencode(arguments.output)) is None:  # whatever its name looks like, it is a directory
            arguments.output = arguments.output.rstrip("/") + "/"
        arguments.single = False
        arguments.output_compression = compression or "none"
        sink = sink_of(arguments)
        with with_remedies(job, files):
            result = None if arguments.dry_run else perform(graph, options, arguments, sink, may_log=True)
    if result is not None and not arguments.quiet:
        write_note(show_counters(result.counters))
    report(graph, options, arguments, result)


def _properties_of(arguments: argparse.Namespace) -> Properties:
    """Returns the job's Hadoop properties: from ``-conf``, overridden by ``-D``, ``-jobconf`` and specific options."""
    timeout_ms = round(1000 * arguments.task_timeout) if 0 <= arguments.task_timeout < 1e9 else arguments.task_timeout
    option_values = {
        configuration.REDUCERS: arguments.numReduceTasks,
        configuration.PARTITIONER: arguments.partitioner,
        configuration.INPUT_FORMAT: arguments.inputformat,
        configuration.OUTPUT_FORMAT: arguments.outputformat,
        configuration.TIMEOUT: max(1, timeout_ms) if timeout_ms > 0 else None,
    }
    from_options = [f"{name}={value}" for name, value in option_values.items() if value is not None]
    from_files = []
    if arguments.conf:
        from mrcore.stages.hadoop.conf_files import assignments_in

        from_files = assignments_in(arguments.conf)
    return Properties([*from_files, *arguments.properties, *arguments.jobconf, *from_options])


def _options_of(arguments: argparse.Namespace, properties: Properties) -> Options:
    """Returns the execution options, with Hadoop's retry and speculation properties applied."""
    options = options_of(arguments)
    retries = options.retries
    names = [name for phase in _PHASES if (name := f"mapreduce.{phase}.maxattempts") in properties.values]
    attempts = [properties.number(name, 4, 1, ATTEMPTS_MAX) for name in names]
    speculates = [properties.switch(f"mapreduce.{phase}.speculative", default=True) for phase in _PHASES]
    retries = retries._replace(
        attempts_max=max(attempts, default=retries.attempts_max),
        speculate=retries.speculate and all(speculates),
        # Tasks time out their programs themselves. A negative timeout is kept, so that it is still rejected.
        timeout_s=min(0, retries.timeout_s),
    )
    # Use at least one worker: only a worker can adopt and kill a program's leftover processes, even if this process is
    # killed.
    return options._replace(retries=retries, workers=1 if options.workers == 0 else options.workers)


def _variables_of(arguments: argparse.Namespace, properties: Properties) -> dict[str, str]:
    """Returns the workers' environment variables, or {} if the user has set no property and no variable."""
    user_variables = variables_of(arguments.env)
    for assignment in arguments.cmdenv:
        name, equals, value = assignment.partition("=")
        if not equals or not name:
            raise UsageError(f"-cmdenv needs a name and a value: {shown(name)}: write -cmdenv NAME=VALUE")
        user_variables[name] = value
    by_phase = {phase: configuration.variables_of_phase(properties, phase) | user_variables for phase in _PHASES}
    # Without variables, workers are forked, which is faster. Tasks know the number of reducers anyway.
    values = {name: value for name, value in properties.values.items() if name != configuration.REDUCERS}
    if not values and not user_variables:
        return {}
    return variables_of({VARIABLES: json.dumps([values, by_phase])})


def _with_files(
    job: StreamingJob, arguments: argparse.Namespace, shipped: ShippedFiles
) -> tuple[StreamingJob, dict[str, str]]:
    """Collects the files to ship. Returns the job updated to use them, and their paths by data file name."""
    for path in arguments.file:
        shipped.add(path, may_rename=False)
    for path in listed_paths(arguments.files):
        shipped.add(path, may_rename=True)
    for path in listed_paths(arguments.archives):
        shipped.add_archive(path)
    mapper, combiner, reducer = map(shipped.for_command, (job.mapper, job.combiner, job.reducer))
    files = shipped.data_files(is_local=arguments.executor == "local")
    names = tuple([(path, name) for path, (name, _) in files.items()])
    archives = tuple(sorted(shipped.archives))
    job = msgspec.structs.replace(
        job, mapper=mapper, combiner=combiner, reducer=reducer, files=names, archives=archives
    )
    return job, dict(files.values())


def _digest_of(job: StreamingJob, files: Mapping[str, str], variables: Mapping[str, str]) -> str:
    """Returns a digest of the variables, and of the files that the programs use in place.

    A resumed job uses it to detect changes. A file that a command names by absolute path counts by its size and mtime.
    Shipped files have their own checksums.
    """
    paths = [
        word for word in (*job.mapper, *job.combiner, *job.reducer) if os.path.isabs(word) and os.path.isfile(word)
    ]
    versions = [(status.st_size, status.st_mtime_ns) for status in map(os.stat, paths)]
    checksums = unshipped_checksums(job, files, variables)
    return hashlib.sha256(json.dumps([variables, versions, *checksums]).encode()).hexdigest()


def show_counters(counters: Mapping[str, int]) -> str:
    """Formats the record counters and the programs' counters as Hadoop does. Their keys are ``GROUP,NAME``."""
    groups = {FRAMEWORK: {name: counters[key] for name in _RECORDS if (key := f"{FRAMEWORK},{name}") in counters}}
    for key, value in sorted(counters.items()):
        group, comma, name = key.partition(",")
        if comma:
            groups.setdefault(group, {})[name] = value
    lines = [f"Counters: {sum(map(len, groups.values()))}"]
    for group, values in groups.items():
        lines += [f"\t{group}", *[f"\t\t{name}={value}" for name, value in values.items()]]
    return "\n".join(lines)
