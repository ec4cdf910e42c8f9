"""What follows from the runs of a benchmark: medians, ratios, warnings and failures."""

from __future__ import annotations

from mrcore.bench.report import Report, Result, Spread
from mrcore.errors import UsageError, shown

_METRICS = (
    "seconds", "cpu_s", "memory_bytes", "tmp_bytes", "mb_per_s", "uncompressed_mb_per_s", "documents_per_s",
    "records_out",
)  # fmt: skip
_BUSY_SHARE = 0.15  # of the cores' time; an idle machine's kernel needs some to write the output


def conclude(report: Report, baseline: Report | None) -> None:
    """Completes a report whose runs have ended."""
    for result in report.results:
        if result.setting.peer:
            _compare_peer(report, result)
        for name in _METRICS:
            if None not in (values := [getattr(run, name) for run in result.runs]):
                result.summary[name] = Spread.of(values)
    runs = [run for result in report.results for run in result.runs]
    others = sum(run.other_cpu_s for run in runs) / sum(run.seconds for run in runs)
    if others > _BUSY_SHARE * report.machine.cores:
        busy = f"other work used {others:.1f} of {report.machine.cores} cores"
        report.warnings.append(f"the machine was busy: {busy}: compare CPU time, or repeat when it is idle")
    _compare_digests(report)
    if baseline is not None:
        _compare_baseline(report, baseline)


def partner_of(report: Report, theirs: Result) -> Result:
    """Returns mrcore's result on a peer's input, with the largest budget and as many workers, or the most."""
    peer = theirs.setting
    *_, ours = [
        one
        for one in _own(report)
        if peer.workers in (None, one.setting.workers)
        and (one.setting.fraction, one.setting.cache) == (peer.fraction, peer.cache)
    ]
    return ours


def _compare_peer(report: Report, theirs: Result) -> None:
    pairs = list(zip(theirs.runs, partner_of(report, theirs).runs, strict=True))
    theirs.summary["ratio"] = Spread.of(run.seconds / own.seconds for run, own in pairs)
    theirs.summary["cpu_ratio"] = Spread.of(run.cpu_s / own.cpu_s for run, own in pairs)
    for run, own in pairs:
        run.documents = own.documents
        run.documents_per_s = own.documents and own.documents / run.seconds
    if any(own.output_bytes and not run.output_bytes for run, own in pairs):
        report.warnings.append(f"a peer wrote no output: {theirs.setting}: check its command")


def _compare_digests(report: Report) -> None:
    first: dict[tuple[str, float], Result] = {}
    for result in _own(report):
        model = first.setdefault((result.setting.job, result.setting.fraction), result)
        if others := {run.digest for run in result.runs} - {model.runs[0].digest}:
            report.failures.append(
                f"outputs differ: {result.setting} gave {min(others)}, but the first run ({model.setting.flags()}) "
                f"gave {model.runs[0].digest}: check that the job is deterministic"
            )


def check_baseline(report: Report, baseline: Report, path: str) -> None:
    """Raises UsageError if the runs to come could not be compared with the baseline, and warns if only in part."""
    if baseline.corpus.digest != report.corpus.digest:
        digests = f"its digest is {shown(baseline.corpus.digest)}, not {report.corpus.digest}"
        raise UsageError(f"the baseline is of another corpus: {shown(path)}: {digests}: use the same input")
    known = {one.setting for one in baseline.results if one.runs}
    missing = [one.setting for one in _own(report) if one.setting not in known]
    if len(missing) == len(_own(report)):
        raise UsageError(f"the baseline lacks {missing[0]}: {shown(path)}: use the same job and options")
    report.warnings += [f"not in the baseline: {setting}" for setting in missing]
    if (baseline.machine.cpu, baseline.machine.cores) != (report.machine.cpu, report.machine.cores):
        report.warnings.append(f"the baseline is from another machine: {shown(str(baseline.machine))}")


def _compare_baseline(report: Report, baseline: Report) -> None:
    earlier = {one.setting: one.runs for one in baseline.results}
    for result in _own(report):
        if runs := earlier.get(result.setting):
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
    """Runs of different benchmarks make no pairs, so the range is that of any run against any other."""
    return Spread(before.median / now.median, before.min / now.max, before.max / now.min)


def _own(report: Report) -> list[Result]:
    return [result for result in report.results if not result.setting.peer]
