"""Derives medians, ratios, warnings and failures from the runs of a benchmark, which may be unfinished."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from mrcore.bench.baseline import compare_with_baseline
from mrcore.bench.comparison import Outputs
from mrcore.bench.report import Report, Result, Setting, Spread

_METRICS = (
    "seconds", "cpu_s", "memory_bytes", "tmp_bytes", "mb_per_s", "uncompressed_mb_per_s", "documents_per_s",
    "records_out", "output_bytes",
)  # fmt: skip
# Warn if other work uses more than this share of the cores' time. Even on an idle machine, the kernel needs some time
# to write the output.
_BUSY_SHARE = 0.15


def concluded(measured: Report, outputs: Outputs, baselines: Mapping[Setting, Result] | None) -> Report:
    """Returns a report with summaries, warnings and failures, from one that has only the runs so far.

    The failures begin with one for each setting whose program has failed.

    Args:
        baselines: the earlier result for each setting that has one, or None without an earlier report. In that case,
            the options that set a tolerance or require the same output take the first job as the baseline.
    """
    results = [replace(result, summary={}) for result in measured.results]
    report = replace(measured, results=results, warnings=[*measured.warnings], failures=[])
    report.failures = [*_failed_programs(results), *measured.failures]
    is_first_job_baseline = baselines is None and report.options.has_checks()
    for result in results:
        if not result.runs:
            continue
        reference = _reference_of(report, result)
        if reference is not None and reference.runs:
            _compare_with_reference(report, result, reference, outputs)
        for name in _METRICS:
            if None not in (values := [getattr(run, name) for run in result.runs]):
                result.summary[name] = Spread.of(values)
        earlier = reference if is_first_job_baseline else (baselines or {}).get(result.setting)
        if earlier is not None and earlier.runs and not result.setting.peer:
            compare_with_baseline(report, result, earlier, is_first_job=is_first_job_baseline)
    _check_determinism(report)
    _check_load(report)
    if not report.is_finished():
        report.warnings.append(f"the benchmark is unfinished: it has measured {report.count_runs()}")
    # Readers of version 1 expect one job for each table, and a run of every setting in every round.
    report.version = 1 if report.is_complete() and not report.has_named_jobs() else 2
    return report


def _failed_programs(results: list[Result]) -> list[str]:
    return [
        f"{'peer ' if result.setting.peer else ''}{result.setting} {result.failure}"
        for result in results
        if result.failure
    ]


def _reference_of(report: Report, result: Result) -> Result | None:
    """Returns the first job's result with which a peer or a further job is compared, or None for any other job.

    A job is compared at the same point of the sweep. A peer is compared at the same input and cache state, the largest
    memory budget, and the peer's worker count (or the highest count, if the peer's command takes none).
    """
    theirs = result.setting
    first = report.results[0].setting
    if not theirs.peer and theirs.name == first.name:
        return None
    *_, reference = [
        candidate
        for candidate in report.results
        if (ours := candidate.setting).peer is None
        and (ours.name, ours.fraction, ours.cache) == (first.name, theirs.fraction, theirs.cache)
        and theirs.workers in (None, ours.workers)
        and theirs.memory in (None, ours.memory)
    ]
    return reference


def _compare_with_reference(report: Report, result: Result, reference: Result, outputs: Outputs) -> None:
    """Adds the time ratios and the comparison of outputs to the result of a peer or a further job."""
    # Runs with the same index belong to the same round, because a program that has failed does not run again.
    pairs = list(zip(result.runs, reference.runs, strict=False))
    result.summary["ratio"] = Spread.of(theirs.seconds / ours.seconds for theirs, ours in pairs)
    result.summary["cpu_ratio"] = Spread.of(theirs.cpu_s / ours.cpu_s for theirs, ours in pairs)
    result.comparison = outputs.compare(reference, result)
    if result.setting.peer:
        for run in result.runs:
            run.documents = reference.runs[0].documents
            run.documents_per_s = run.documents and run.documents / run.seconds
        if any(ours.output_bytes and not theirs.output_bytes for theirs, ours in pairs):
            report.warnings.append(f"a peer wrote no output: {result.setting}: check its command")
            return
    if result.comparison is not None and result.comparison.verdict in ("differs", "unknown"):
        kind = "peer" if result.setting.peer else "job"
        report.warnings.append(f"the output of the {kind} {result.setting}: {result.comparison}")


def _check_determinism(report: Report) -> None:
    """Adds a failure for each result whose output differs from the first run of the same job on the same input."""
    first_results: dict[tuple[str, str | None, float], Result] = {}
    for result in report.results:
        setting = result.setting
        if setting.peer or not result.runs:
            continue
        first = first_results.setdefault((setting.job, setting.name, setting.fraction), result)
        if other_digests := {run.digest for run in result.runs} - {first.runs[0].digest}:
            report.failures.append(
                f"outputs differ: {setting} gave {min(other_digests)}, but the first run "
                f"({first.setting.flags()}) gave {first.runs[0].digest}: check that the job is deterministic"
            )


def _check_load(report: Report) -> None:
    """Adds a warning if other work took much of the cores' time."""
    runs = [run for result in report.results for run in result.runs]
    other_cores = sum(run.other_cpu_s for run in runs) / sum(run.seconds for run in runs) if runs else 0
    if other_cores > _BUSY_SHARE * report.machine.cores:
        busy = f"other work used {other_cores:.1f} of {report.machine.cores} cores"
        report.warnings.append(f"the machine was busy: {busy}: compare CPU time, or repeat when it is idle")
