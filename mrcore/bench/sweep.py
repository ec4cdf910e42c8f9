"""Runs a benchmark: every job and peer at every point of the sweep, interleaved. Writes its reports."""

from __future__ import annotations

import os
import platform
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path

import msgspec

from mrcore import resources
from mrcore.base.config import parse_size
from mrcore.base.urls import refuse_url
from mrcore.bench import machine
from mrcore.bench.comparison import Outputs
from mrcore.bench.conclusions import check_baseline, conclude
from mrcore.bench.corpus import Content, Corpus, content_of
from mrcore.bench.measure import interleaved, prepare, touchable
from mrcore.bench.page import page_of
from mrcore.bench.peer import placeholders
from mrcore.bench.report import CorpusFacts, Options, Report, Result, Setting, read_report
from mrcore.bench.trial import Job, Trial
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.formats.discovery.inputs import check_unchanged
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.filesystem.small_files import replace_file
from mrcore.version import __version__

_FILES = ("bench.json", "bench.html")


def checked_options(
    workers: Sequence[int],
    memory: Sequence[int | str],
    fraction: Sequence[float],
    cache: Sequence[str],
    repeat: int,
    touch: str = "0",
) -> Options:
    """Validates and returns the options, with each sweep sorted and defaults for empty ones. Raises UsageError."""
    budgets = sorted({parse_size(str(size)) for size in memory})
    for name, invalid_values, remedy in (
        (
            "workers",
            [count for count in workers if not isinstance(count, int) or count < 1],
            "whole numbers of 1 or more",
        ),
        ("memory", [budget for budget in budgets if not budget], "sizes such as 256MiB"),
        ("fraction", [share for share in fraction if not 0 < share <= 1], "numbers above 0 and up to 1"),
        ("cache", [mode for mode in cache if mode not in ("warm", "cold")], "warm or cold"),
        ("repeat", [repeat] if not isinstance(repeat, int) or repeat < 1 else [], "a whole number of 1 or more"),
    ):
        if invalid_values:
            raise UsageError(f"invalid {name}: {invalid_values[0]!r}: write {remedy}")
    return Options(
        sorted({*workers}) or [resources.cores()],
        [*budgets] or [None],
        sorted({*fraction}) or [1.0],
        sorted({*cache}) or ["warm"],
        repeat,
        touchable(parse_size(touch)),
    )


def run_sweep(
    jobs: Mapping[str, Job],
    peers: Mapping[str, str],
    corpus: Corpus,
    options: Options,
    *,
    output: str | None,
    overwrite: bool,
    baseline: str | None,
    tmp: str | None,
    progress: Callable[[str], None],
    warnings: Sequence[str] = (),
) -> Report:
    """Runs the benchmark and returns its report, which is also written to the directory ``output``.

    Args:
        jobs, peers: by name. Peers are shell commands, and need a single job.
        baseline: the path of an earlier report.
        warnings: warnings about the jobs, to include in the report.

    Raises:
        MrcoreError: a run failed, the input changed, or an argument is unusable.
    """
    tmp = tmp or tempfile.gettempdir()
    _check_folder("the temporary directory", tmp, corpus)
    if output is not None:
        _check_folder("the report directory", output, corpus)
        if not overwrite and any(os.path.lexists(Path(output, name)) for name in _FILES):
            raise OutputExistsError(f"a report exists: {shown(output)}: name another directory, or set --overwrite")
    baseline_report = None if baseline is None else read_report(baseline)
    progress("reading the corpus")
    content = content_of(corpus.files)
    report = _empty_report(corpus, content, options)
    report.warnings += warnings
    with writing(os.fsencode(tmp)), tempfile.TemporaryDirectory(prefix="mrcore-bench-", dir=tmp) as name:
        work_dir = Path(name).absolute()
        trials = list(_trials(jobs, peers, _fractions(corpus, content, options.fraction, work_dir), options))
        for trial in trials:
            trial.command(work_dir)  # refuses a bad command before the first run
            report.results.append(Result(trial.setting, trial.content.size, [], {}, trial.uncompressed_bytes))
        if baseline_report is not None:
            check_baseline(report, baseline_report, str(baseline))
        cold_files = [trial.corpus.files[0] for trial in trials if trial.setting.cache == "cold" and trial.corpus.files]
        if any(resources.file_system_type(str(path)) in ("tmpfs", "ramfs") for path in cold_files):
            report.warnings.append(
                "the cold-cache runs were not cold, because their input is on an in-memory file system: put the "
                "input on a disk"
            )
        outputs = Outputs()
        for count, index in enumerate(interleaved(range(len(trials)), options.repeat), 1):
            trial = trials[index]
            progress(f"run {count} of {len(trials) * options.repeat}: {trial.setting}")
            prepare(trial.corpus.files, options.touch_bytes, is_cold=trial.setting.cache == "cold")
            (work_dir / "run").mkdir()
            run = trial.run(work_dir / "run")
            report.results[index].runs.append(run)
            if peers:
                outputs.add(trial.setting, run, trial.output_files(work_dir / "run"))
            remove_tree(str(work_dir / "run"))
            check_unchanged(trial.corpus.inputs)
    outputs.compare(report)
    conclude(report, baseline_report)
    if output is not None:
        _write(report, output)
    return report


def _check_folder(description: str, folder: str, corpus: Corpus) -> None:
    """Raises an error unless a directory is local, writable and outside the corpus."""
    refuse_url(folder, description)
    real_path = Path(os.path.realpath(folder))
    for path in corpus.paths:
        if any((real_path / name).is_relative_to(os.path.realpath(path)) for name in _FILES):
            raise UsageError(
                f"{description} {shown(folder)} would change the input {shown(path)}: name a directory outside the "
                "input"
            )
    nearest = next(ancestor for ancestor in (real_path, *real_path.parents) if os.path.lexists(ancestor))
    if not nearest.is_dir() or not os.access(nearest, os.W_OK | os.X_OK):
        raise OutputExistsError(
            f"cannot write: {shown(str(nearest))} is not a writable directory: change {description}"
        )


def _empty_report(corpus: Corpus, content: Content, options: Options) -> Report:
    return Report(
        "mrcore-bench",
        1,
        time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        machine.describe(),
        {"mrcore": __version__, "python": platform.python_version()},
        options,
        CorpusFacts([*map(shown, corpus.paths)], len(corpus.files), content.size, content.digest),
        [],
        [],
        [],
    )


def _fractions(corpus: Corpus, whole: Content, shares: list[float], work: Path) -> dict[float, tuple[Corpus, Content]]:
    """Copies each fraction of the corpus under ``work``, and returns the copies with their content by fraction."""
    by_share = {1.0: (corpus, whole)}
    by_size = {whole.size: 1.0}
    for share in [share for share in shares if share < 1]:
        part = corpus.fraction(share, work / f"fraction-{share}")
        by_share[share] = part, (content := content_of(part.files))
        if (other_share := by_size.setdefault(content.size, share)) != share:
            hint = "only uncompressed text files can be used in part: use more files, or other fractions"
            raise UsageError(
                f"the fractions {share:g} and {other_share:g} select the same {content.size:,} bytes of input: {hint}"
            )
    return by_share


def _trials(
    jobs: Mapping[str, Job], peers: Mapping[str, str], inputs: Mapping[float, tuple[Corpus, Content]], options: Options
) -> Iterator[Trial]:
    """Yields the trials of one benchmark round: each program at each combination of the swept options.

    A peer (a competing program) follows the mrcore trial with which it is compared.
    """
    uncompressed = {share: inputs[share][0].uncompressed_bytes() for share in options.fraction}
    for job, cache, share, workers in product(jobs, options.cache, options.fraction, options.workers):
        source = (*inputs[share], uncompressed[share])
        for memory in options.memory:
            yield Trial(Setting(job, None, workers, memory, share, cache), jobs[job], *source)
        for name, template in peers.items():
            peer_workers = workers if "workers" in placeholders(template) else None
            if peer_workers or workers == options.workers[-1]:
                yield Trial(Setting(job, shown(name), peer_workers, None, share, cache), template, *source)


def _write(report: Report, folder: str) -> None:
    """Writes the report as ``bench.json`` and ``bench.html``, creating the directory if needed."""
    texts = msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n", page_of(report).encode()
    with writing(os.fsencode(folder)):
        Path(folder).mkdir(parents=True, exist_ok=True)
    for name, text in zip(_FILES, texts, strict=True):
        replace_file(bytes(Path(folder, name)), text)
