"""Derives medians, ratios, warnings and failures from the runs of a benchmark."""

from __future__ import annotations

from mrcore.bench.report import Report, Result, Spread
from mrcore.errors import UsageError, shown

_METRICS = (
    "seconds", "cpu_s", "memory_bytes", "tmp_bytes", "mb_per_s", "uncompressed_mb_per_s", "documents_per_s",
    "records_out",
)  # fmt: skip
# Warn if other work uses more than this share of the cores' time. Even on an idle machine, the kernel needs some time
# to write the output.
_BUSY_SHARE = 0.15


def conclude(report: Report, baseline: Report | None) -> None:
    """Adds summaries, warnings and failures to a report after its last run."""
    for result in report.results:
        if result.setting.peer:
            _compare_peer(report, result)
        for name in _METRICS:
            if None not in (values := [getattr(run, name) for run in result.runs]):
                result.summary[name] = Spread.of(values)
    runs = [run for result in report.results for run in result.runs]
    other_cores = sum(run.other_cpu_s for run in runs) / sum(run.seconds for run in runs)
    if other_cores > _BUSY_SHARE * report.machine.cores:
        busy = f"other work used {other_cores:.1f} of {report.machine.cores} cores"
        report.warnings.append(f"the machine was busy: {busy}: compare CPU time, or repeat when it is idle")
    _compare_digests(report)
    if baseline is not None:
        _compare_baseline(report, baseline)


def matching_mrcore_result(report: Report, theirs: Result) -> Result:
    """Returns the mrcore result with which the result of a peer (a competing program) is compared.

    It has the same input and cache state, the largest memory budget, and the peer's worker count (or the highest count,
    if the peer's command takes none).
    """
    peer = theirs.setting
    *_, ours = [
        result
        for result in _mrcore_results(report)
        if peer.workers in (None, result.setting.workers)
        and (result.setting.fraction, result.setting.cache) == (peer.fraction, peer.cache)
    ]
    return ours


def _compare_peer(report: Report, peer_result: Result) -> None:
    """Adds the peer's time ratios and document counts to its result, and warns if it wrote no output."""
    pairs = list(zip(peer_result.runs, matching_mrcore_result(report, peer_result).runs, strict=True))
    peer_result.summary["ratio"] = Spread.of(run.seconds / mrcore_run.seconds for run, mrcore_run in pairs)
    peer_result.summary["cpu_ratio"] = Spread.of(run.cpu_s / mrcore_run.cpu_s for run, mrcore_run in pairs)
    for run, mrcore_run in pairs:
        run.documents = mrcore_run.documents
        run.documents_per_s = mrcore_run.documents and mrcore_run.documents / run.seconds
    if any(mrcore_run.output_bytes and not run.output_bytes for run, mrcore_run in pairs):
        report.warnings.append(f"a peer wrote no output: {peer_result.setting}: check its command")


def _compare_digests(report: Report) -> None:
    """Adds a failure for each result whose output differs from the first run of the same job on the same input."""
    first_results: dict[tuple[str, float], Result] = {}
    for result in _mrcore_results(report):
        reference = first_results.setdefault((result.setting.job, result.setting.fraction), result)
        if other_digests := {run.digest for run in result.runs} - {reference.runs[0].digest}:
            report.failures.append(
                f"outputs differ: {result.setting} gave {min(other_digests)}, but the first run "
                f"({reference.setting.flags()}) gave {reference.runs[0].digest}: check that the job is deterministic"
            )


def check_baseline(report: Report, baseline: Report, path: str) -> None:
    """Checks that the planned runs can be compared with the baseline.

    Adds a warning for each setting that the baseline lacks, and if it comes from another machine.

    Raises:
        UsageError: the baseline used a different corpus, or has none of the settings.
    """
    if baseline.corpus.digest != report.corpus.digest:
        digests = f"its digest is {shown(baseline.corpus.digest)}, not {report.corpus.digest}"
        raise UsageError(f"the baseline was measured on another corpus: {shown(path)}: {digests}: use the same input")
    baseline_settings = {result.setting for result in baseline.results if result.runs}
    missing = [result.setting for result in _mrcore_results(report) if result.setting not in baseline_settings]
    if len(missing) == len(_mrcore_results(report)):
        raise UsageError(
            f"the baseline has no result for {missing[0]}: {shown(path)}: use the same job and options as the baseline"
        )
    report.warnings += [f"not in the baseline: {setting}" for setting in missing]
    if (baseline.machine.cpu, baseline.machine.cores) != (report.machine.cpu, report.machine.cores):
        report.warnings.append(f"the baseline is from another machine: {shown(str(baseline.machine))}")


def _compare_baseline(report: Report, baseline: Report) -> None:
    """Adds baseline ratios to each result, and a failure if all its runs are slower than every baseline run."""
    baseline_runs = {result.setting: result.runs for result in baseline.results}
    for result in _mrcore_results(report):
        if runs := baseline_runs.get(result.setting):
            before = Spread.of(run.seconds for run in runs)
            result.summary["baseline_s"] = before
            now = result.summary["seconds"]
            cpu_before = Spread.of(run.cpu_s for run in runs)
            result.summary["baseline_cpu_s"] = cpu_before
            result.summary["baseline_ratio"] = _unpaired_ratio(before, now)
            result.summary["baseline_cpu_ratio"] = _unpaired_ratio(cpu_before, result.summary["cpu_s"])
            if now.min > before.max:
                report.failures.append(f"slower than the baseline: {result.setting}: {now} s, against {before} s")


def _unpaired_ratio(before: Spread, now: Spread) -> Spread:
    """Returns ``before / now``: the ratio of the medians, and the lowest and highest ratio of any two runs."""
    return Spread(before.median / now.median, before.min / now.max, before.max / now.min)


def _mrcore_results(report: Report) -> list[Result]:
    return [result for result in report.results if not result.setting.peer]
