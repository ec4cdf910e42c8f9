"""Rejects corpus jobs whose steps are incompatible with each other, with the input format or with the output."""

from __future__ import annotations

from mrcore.corpus import steps
from mrcore.errors import UsageError
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Columnar, TextLines, file_format

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.job import CorpusJob


def check_job(job: CorpusJob) -> None:
    """Raises ``UsageError`` for a job that cannot run."""
    if job.mark:
        _check_mark(job)
    if isinstance(job.end, steps.Write):
        _check_output(job, job.end)
    _check_rewrites(job)
    _check_new_columns(job)
    if isinstance(job.form, TextLines) and any(isinstance(step, steps.Block) for step in job.filters):
        raise UsageError("block() needs a column of URLs, but lines of text have no columns: use JSON lines")


def _check_mark(job: CorpusJob) -> None:
    """Raises UsageError if the job cannot mark rejected records in a column instead of removing them."""
    if job.shuffle or job.partition_by:
        cause = f"{'a shuffle' if job.shuffle else 'partitioning'} writes only kept records"
    elif isinstance(job.form, TextLines):
        cause = "lines of text have no columns"
    elif any(isinstance(step, steps.Mask) for step in job.filters):
        cause = "marked records keep their original texts, so no address would be masked"
    elif any(isinstance(step, steps.Rewrite) for step in job.filters):
        cause = "marked records keep their old texts, so rewrite() would have no effect"
    else:
        return
    raise UsageError(
        f"cannot mark rejected records in column {job.mark!r}, because {cause}: omit the mark option, and find the "
        "rejected records in _removed.jsonl"
    )


def _check_output(job: CorpusJob, end: steps.Write) -> None:
    """Raises UsageError if the output options do not fit the job's steps or input format."""
    if end.reducers is not None and job.shuffle is None:
        raise UsageError(
            "reducers= has no effect without shuffle(), because there is an output file for each input file: omit "
            "reducers=, or call shuffle() last"
        )
    if end.has_report_folder and not job.has_reports:
        raise UsageError("a shuffle alone removes nothing, and has no reports: omit report=")
    if end.html and not job.has_reports:
        raise UsageError("a shuffle alone removes nothing, and has no reports: omit html=")
    if end.partition_by and job.shuffle:
        problem = "a shuffle writes numbered parts, which cannot be partitioned"
        raise UsageError(f"{problem}: partition first, and shuffle each folder in a job of its own")
    if isinstance(end, steps.Tokenize):
        return
    output_format = end.named_format
    input_format = file_format(job.form)
    if output_format not in ("", input_format.name) and (
        output_format in COLUMNAR or not isinstance(job.form, TextLines)
    ):
        problem = f"the output keeps the input's format, {input_format.title}, but its name implies {output_format}"
        raise UsageError(f"{problem}: rename the output, and convert it afterwards with mrcore convert")
    if end.compression and isinstance(job.form, Columnar):
        raise UsageError(
            f"columnar files keep their own compression, and cannot be compressed with {end.compression}: omit the "
            "compression"
        )


def _check_rewrites(job: CorpusJob) -> None:
    """Raises UsageError if a step changes a text field, and a later step cannot work with the changed records.

    A batch holds one decoded text field at a time, and edited records are written from it. So all later steps must read
    the changed text, except for an end that writes no records.
    """
    rewritten = ""
    for number, step in enumerate(job.steps):
        field = "" if isinstance(step, steps.Stats | steps.Tokenize) else getattr(step, "field", "")
        reads = step.reads if isinstance(step, steps.Where) else ()
        # A condition gets the changed text, but only as a string.
        needs_other_type = any(column.name == rewritten and column.type not in ("string", "json") for column in reads)
        if rewritten and (field not in ("", rewritten) or needs_other_type):
            problem = f"{step.name}() of {field or rewritten!r} cannot follow a step that changes {rewritten!r}"
            if step.rewrites and field != rewritten:  # the other order would fail, too
                raise UsageError(f"{problem}: call it in a second job, on the output of write_like()")
            raise UsageError(f"{problem}: call it before that step, or on the output of write_like()")
        if step.rewrites:
            rewritten = field
        if isinstance(step, steps.Rewrite):
            _check_stale_columns(field, job.steps[number + 1 :])


def _check_stale_columns(rewritten: str, later_steps: tuple[steps.Step, ...]) -> None:
    """Raises UsageError if a later condition would read an object that contains the rewritten field from the input."""
    for name in [column.name for step in later_steps if isinstance(step, steps.Where) for column in step.reads]:
        if rewritten.startswith(f"{name}."):
            remedy = "do that in a second job, on the output of write_like()"
            raise UsageError(f"cannot use the column {name!r} after rewrite() has changed {rewritten!r}: {remedy}")


def _check_new_columns(job: CorpusJob) -> None:
    """Raises UsageError if a column that a step adds is a duplicate, or cannot be used or written."""
    used_names = {job.mark}
    for step in job.filters:
        for name, _ in step.new_columns:
            if name in used_names:
                raise UsageError(f"{step.name}() adds the column {name!r}, as another step does: name another column")
            used_names.add(name)
        if isinstance(step, steps.Classify) and step.label and step.column and step.column == job.partition_by:
            remedy = "omit --label (label=), so that each document gets its best label"
            raise UsageError(f"all documents get the label {step.label!r}, so there would be one partition: {remedy}")
        is_used = any(name in (job.end.by, job.partition_by) for name, _ in step.new_columns)
        if step.new_columns and isinstance(job.form, TextLines) and not is_used:
            remedy = "filter by the scores, or partition the output by the column"
            raise UsageError(f"lines of text have no columns, so {step.new_columns[0][0]!r} cannot be added: {remedy}")
