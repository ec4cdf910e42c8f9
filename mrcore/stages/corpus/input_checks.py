"""Refuses a corpus stage that cannot finish, before it starts or once a pass has found a fault in its input."""

from __future__ import annotations

import collections
import os

import msgspec

from mrcore import resources
from mrcore.base import config
from mrcore.corpus.steps import Classify, Dedup, Mix, Score, Write
from mrcore.errors import BudgetError, DiskFullError, InputError, UsageError, shown
from mrcore.formats.row_form import Columnar
from mrcore.plan.options import ClusterPlace
from mrcore.plan.physical.describe import describe_inputs
from mrcore.runtime.skipped import AllSkipped, skipped_of
from mrcore.stages.corpus.shuffle_estimate import tmp_bytes
from mrcore.storage.inputs.remote_files import is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.task import Results
    from mrcore.stages.corpus.passes import Passes

FILES_MAX = 256  # maximum number of input files that a shuffle task keeps open


def check_before_start(passes: Passes) -> None:
    """Fails early if there is no input, an option is unsupported, or the disk space will not suffice."""
    job = passes.job
    splits = passes.corpus.splits
    options = passes.steps.options
    if not splits.inputs and splits.places is None:
        raise InputError(f"no input files: {show_paths(passes, 0)}: name the files of the corpus")
    if isinstance(options.cluster, ClusterPlace) and options.cluster.verify_tasks:
        raise UsageError("the tasks of corpus jobs cannot be verified: remove --verify-tasks")
    if passes.steps.execution.is_resumed or options.cluster is not None or splits.places is not None:
        return
    # The size is an estimate, so only a fraction of it counts: a job that might fit must not be refused.
    tmp_bytes_min = tmp_bytes(job, splits, job.steps[:1]) // (4 if passes.compresses else 2)
    # The records of passages depend on the texts, which may be a small part of the input, or repeat themselves.
    if isinstance(job.steps[0], Dedup) and job.steps[0].finds_passages:
        tmp_bytes_min = 0
    # A shuffle alone needs little space if it can send references to lines instead of the lines.
    if not job.filters and can_read_again(passes):
        tmp_bytes_min = 0
    if options.tmp_limit is not None and tmp_bytes_min > options.tmp_limit:
        sizes = map(config.show_size, (tmp_bytes(job, splits, job.steps), options.tmp_limit))
        raise BudgetError(
            "intermediate files would take about {}, but the limit is {}: raise --tmp-limit".format(*sizes)
        )
    # The output size is predictable only if every document is written once, in the input's compression.
    keeps_all = type(job.end) is Write and (job.mark or not job.filters) and job.end.compression is None
    keeps_all = keeps_all and not isinstance(job.shuffle, Mix)
    output_bytes = sum(file.size or 0 for file in splits.inputs) if keeps_all and not options.uploads else 0
    disk = os.statvfs(passes.steps.execution.work.path)
    if disk.f_blocks and tmp_bytes_min + output_bytes > (free_bytes := disk.f_bavail * disk.f_frsize):
        needed_bytes = tmp_bytes(job, splits, job.steps) + output_bytes
        problem = f"the job needs about {config.show_size(needed_bytes)}, and {config.show_size(free_bytes)}"
        raise DiskFullError(
            f"not enough space: {shown(passes.steps.execution.work.path)}: {problem} are free: write to another disk"
        )


def can_read_again(passes: Passes) -> bool:
    """Returns whether tasks can cheaply reread any input line, so that a shuffle needs only references to lines.

    This requires a few uncompressed local text files that stay in the page cache.
    """
    inputs = passes.corpus.splits.inputs
    if passes.corpus.splits.places is not None:  # a task gets only the intermediate files that it scans
        return False
    is_plain = not (
        isinstance(passes.job.form, Columnar) or any(file.packing or is_remote(file.path) for file in inputs)
    )
    return is_plain and not passes.compresses and len(inputs) <= min(FILES_MAX, resources.descriptors() // 4)


def show_paths(passes: Passes, source: int) -> str:
    """Returns the input paths of a source, formatted for an error message."""
    files = passes.sources[source]
    if not source and passes.job.extracted and not passes.job.extracts:  # the stage reads intermediate files
        return shown(files.names[0]) + (", ..." if len(files.names) > 1 else "")
    return shown(", ".join(describe_inputs(files.reads)))


def check_scan(passes: Passes, source: int, results: Results, columns: Sequence[str], *, is_first: bool) -> None:
    """Raises an error if a pass skipped too many rows, found no text, or never saw one of ``columns``."""
    # check_skipped() computes the rows read as records_in + skipped. For a repeated pass, make that sum 0, so that
    # no row counts twice.
    passes.scanned += [
        result if is_first else msgspec.structs.replace(result, records_in=-result.skipped) for result in results
    ]
    passes.steps.check_skipped(passes.scanned)
    if not any(result.records_in for result in results):
        option = "--against-field (against_field=)" if source else "--field (field=)"
        if any(result.skipped for result in results):
            _refuse_all_skipped(passes, source, results, option)
        if passes.job.extracts == "warc" and any(result.bytes_in for result in results):
            remedy = "name WET files, or WARC files with responses; WAT files have only metadata"
            raise InputError(f"no record has a text or a web page: {show_paths(passes, source)}: {remedy}")
        if source:
            raise InputError(f"no document has a text: {show_paths(passes, source)}: check the path and {option}")
        return
    for name in columns:
        if name and not any(name in result.types for result in results):
            is_text = source and name in passes.job.filters[passes.step].against_field  # type: ignore[union-attr]
            subject = "--against-field (against_field=)" if is_text else "the name"
            remedy = f"correct {subject}; mrcore schema lists the columns"
            if passes.job.extracted and not source:
                added_columns = [column for step in passes.job.filters for column, _ in step.new_columns]
                remedy = f"correct {subject}; the columns are {', '.join(added_columns)}"
            if any(isinstance(step, Classify | Score) and not step.column for step in passes.job.filters):
                remedy += "; to add a model's result as a column, pass --column (column=)"
            raise InputError(f"no document has the column {name!r}: {show_paths(passes, source)}: {remedy}")


def _refuse_all_skipped(passes: Passes, source: int, results: Results, option: str) -> None:
    """Raises an InputError for input whose records were all skipped as malformed, with the most common reason."""
    options = passes.steps.options
    skipped = skipped_of(passes.steps.counters.left_out, sum(result.skipped for result in results))
    problem = f"no document has a text, because all records were skipped ({skipped.total:,})"
    for reason, _ in collections.Counter([row["reason"] for row in skipped.rows]).most_common(1):
        problem += f", most often as {reason}"
    remedy = "--skipped FILE (skipped=) lists them" if options.skipped is None else f"see {shown(options.skipped)}"
    if not passes.job.extracts:
        remedy = f"check the path and {option}; {remedy}"
    raise InputError(f"{problem}: {show_paths(passes, source)}: {remedy}") from AllSkipped(skipped)
