"""Finds the earlier result of each setting in a baseline report, and compares the output and the costs with it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from mrcore.base.shell import split_command
from mrcore.bench.report import (
    CPU,
    MEASURES,
    WALL,
    BaselineComparison,
    Comparison,
    Measure,
    Report,
    Result,
    Setting,
    Spread,
)
from mrcore.bench.trial import Job
from mrcore.errors import UsageError, shown

# A measure without a tolerance gets a warning if it grows by more than this share.
_WARNING_TOLERANCE = 0.5


def baselines_of(report: Report, jobs: Mapping[Setting, Job], baseline: Report, path: str) -> dict[Setting, Result]:
    """Returns the baseline's result for each planned setting that it has.

    Each setting that the baseline lacks adds a warning to the report, or a failure if the user has asked for checks. A
    baseline that is incomplete or comes from another machine adds a warning too.

    Raises:
        UsageError: the baseline used a different corpus, or has none of the settings.
    """
    if baseline.corpus.digest != report.corpus.digest:
        digests = f"its digest is {shown(baseline.corpus.digest)}, not {report.corpus.digest}"
        raise UsageError(f"the baseline was measured on another corpus: {shown(path)}: {digests}: use the same input")
    measured = [result for result in baseline.results if not result.setting.peer and result.runs]
    baselines = {}
    for setting, job in jobs.items():
        candidates = [result for result in baseline.results if _is_same_point(result.setting, setting)]
        if (earlier := _result_of_job(job, candidates)) is not None and earlier.runs:
            baselines[setting] = earlier
    missing = [setting for setting in jobs if setting not in baselines]
    if not baselines:
        example = f" (it has {shown(str(measured[0].setting))})" if measured else ""
        raise UsageError(
            f"the baseline has no result for {missing[0]}{example}: {shown(path)}: use the same job and options as the "
            "baseline"
        )
    if report.options.has_checks():
        remedy = "it cannot be checked: measure the baseline again, with this job and these options"
        report.failures += [f"not in the baseline: {setting}: {remedy}" for setting in missing]
    else:
        report.warnings += [f"not in the baseline: {setting}" for setting in missing]
    if any(len(earlier.runs) < baseline.options.repeat for earlier in baselines.values()):
        report.warnings.append(f"the baseline is incomplete: it has {baseline.count_runs()}")
    if (baseline.machine.cpu, baseline.machine.cores) != (report.machine.cpu, report.machine.cores):
        report.warnings.append(f"the baseline is from another machine: {shown(str(baseline.machine))}")
    return baselines


def _is_same_point(earlier: Setting, setting: Setting) -> bool:
    return not earlier.peer and earlier.point() == setting.point()


def _result_of_job(job: Job, results: Sequence[Result]) -> Result | None:
    """Returns the result with the job's name, or else with its command, or else with its command but another file."""
    matches = (
        [result for result in results if job.name and result.setting.name == job.name]
        or [result for result in results if result.setting.job == job.title]
        or [result for result in results if _differs_only_in_file(job, result.setting.job)]
        or [result for result in results if _without_projections(result.setting.job) == _without_projections(job.title)]
    )
    return matches[0] if matches else None


def _without_projections(title: str) -> str:
    """Returns the title of a dataset without its projections, some of which mrcore inserts in only some releases."""
    return re.sub(r"\.(select|with_columns)\b", "", title) if re.fullmatch(r"[\w.]+", title) else title


def _differs_only_in_file(job: Job, title: str) -> bool:
    """Returns whether a command is the job's with another Python file. A class that both name must be the same."""
    try:
        ours = split_command(job.title)
        theirs = split_command(title)
    except ValueError:  # the title of a dataset is not a command line
        return False
    if job.file_index is None or len(ours) != len(theirs):
        return False
    classes = {_class_in(ours.pop(job.file_index)), _class_in(theirs.pop(job.file_index))}
    return ours == theirs and len(classes - {""}) <= 1


def _class_in(job_word: str) -> str:
    """Returns the NAME in ``JOB.py:NAME``, or an empty string."""
    path, _, name = job_word.rpartition(":")
    return name if path and name.isidentifier() else ""


def compare_with_baseline(report: Report, result: Result, earlier: Result, *, is_first_job: bool) -> None:
    """Adds the baseline's values and the verdicts to a result, and its warnings and failures to the report.

    Args:
        is_first_job: the baseline is the first job of this benchmark, not a result in an earlier report.
    """
    summary = result.summary
    for key, baseline_key in (
        *[(measure.key, measure.baseline_key) for measure in MEASURES],
        ("records_out", "baseline_records_out"),
        ("output_bytes", "baseline_output_bytes"),
    ):
        if None not in (earlier_values := [getattr(run, key) for run in earlier.runs]):
            summary[baseline_key] = Spread.of(earlier_values)
    summary["baseline_ratio"] = _unpaired_ratio(summary[WALL.baseline_key], summary[WALL.key])
    summary["baseline_cpu_ratio"] = _unpaired_ratio(summary[CPU.baseline_key], summary[CPU.key])

    baseline_name = earlier.setting.program() if is_first_job else "the baseline"
    output = _compare_output(result, earlier, is_same_copy=is_first_job)
    failures = {}
    if output.verdict == "differs":
        message = f"the output differs from {baseline_name}'s: {result.setting}: {output.detail}"
        if report.options.require_same_output:
            failures["output"] = message
        elif not is_first_job:  # jobs side by side have their own warning
            report.warnings.append(message)
    elif output.verdict == "unknown":
        message = f"the output was not compared with the baseline's: {result.setting}: {output.detail}"
        if report.options.require_same_output and 1 not in report.options.fraction:
            failures["output"] = message
        else:
            report.warnings.append(message)

    for measure in MEASURES:
        before = summary[measure.baseline_key]
        now = summary[measure.key]
        growth = f"more {measure.title} than {baseline_name}: {result.setting}"
        values = f"{measure.show(now)}, against {measure.show(before)}"
        if (tolerance := report.options.tolerance.get(measure.name)) is not None:
            if _exceeds(measure, now, before, tolerance):
                failures[measure.name] = f"{growth}: {values}, which exceeds the tolerance of {tolerance * 100:g}%"
        elif measure is WALL and not is_first_job:
            if now.min > before.max:
                failures[measure.name] = f"slower than the baseline: {result.setting}: {values}"
        elif _exceeds(measure, now, before, _WARNING_TOLERANCE):
            report.warnings.append(f"{growth}: {values}")
    report.failures += failures.values()
    result.baseline = BaselineComparison(output, [*failures])


def _exceeds(measure: Measure, now: Spread, before: Spread, tolerance: float) -> bool:
    """Returns whether the median of a measure has grown by more than a share of its earlier value."""
    # The fastest run is no steadier: a shared machine also has short phases in which it is faster than usual.
    return now.median > max(before.median * (1 + tolerance), before.median + measure.resolution)


def _compare_output(result: Result, earlier: Result, *, is_same_copy: bool) -> Comparison:
    """Compares the bytes of two results' outputs by their digests.

    Args:
        is_same_copy: if the input is a fraction, both read the same temporary copy of it.
    """
    earlier_digests = {run.digest for run in earlier.runs}
    changed = [run for run in result.runs if run.digest not in earlier_digests]
    if not changed:
        return Comparison("same", "")
    now = changed[0]
    before = earlier.runs[0]
    has_same_count = None in (now.records_out, before.records_out) or now.records_out == before.records_out
    if has_same_count and result.output_names_copy and not is_same_copy:
        return Comparison("unknown", "it contains the path of the input's temporary copy: add the fraction 1")
    size = output_size(now.records_out, now.output_bytes)
    if has_same_count and now.output_bytes == before.output_bytes:
        return Comparison("differs", f"{size} each, with other content or in another order")
    return Comparison("differs", f"{size}, against {output_size(before.records_out, before.output_bytes)}")


def output_size(records: float | None, size: float) -> str:
    """Formats the size of an output, as in ``3 records in 20 bytes``."""
    if records is None:
        return f"{size:,.0f} bytes"
    return f"{records:,.0f} {'record' if records == 1 else 'records'} in {size:,.0f} bytes"


def _unpaired_ratio(before: Spread, now: Spread) -> Spread:
    """Returns ``before / now``: the ratio of the medians, and the lowest and highest ratio of any two runs."""
    return Spread(before.median / now.median, before.min / now.max, before.max / now.min)
