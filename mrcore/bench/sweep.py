"""Runs a benchmark: every job and peer at every point of the sweep, interleaved."""

from __future__ import annotations

import os
import platform
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path

from mrcore import resources
from mrcore.base.urls import refuse_url
from mrcore.bench import machine
from mrcore.bench.baseline import baselines_of
from mrcore.bench.comparison import Outputs
from mrcore.bench.conclusions import concluded
from mrcore.bench.corpus import Content, Corpus, content_of
from mrcore.bench.measure import interleaved, prepare
from mrcore.bench.peer import placeholders
from mrcore.bench.report import CorpusFacts, Options, Report, Result, Setting, read_report
from mrcore.bench.report_files import NAMES, ReportFiles
from mrcore.bench.trial import FailedRunError, Job, Trial
from mrcore.bench.uncompressed import contains
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.formats.discovery.inputs import check_unchanged
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.intermediate import workdir
from mrcore.version import __version__


class Benchmark:
    """A benchmark whose measurements so far can be read at any time, also after :meth:`run` has raised.

    Args:
        jobs: if any has a name, the others and the peers are compared with the first.
        peers: shell commands by name.
        output: the directory in which the report is saved after every run.
        baseline: the path of an earlier report.
        warnings: warnings about the jobs, to include in the report.

    Attributes:
        errors: those of the jobs and peers that have failed, in the order of their failures.

    Raises:
        MrcoreError: an argument is unusable.
    """

    def __init__(
        self,
        jobs: Sequence[Job],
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
    ) -> None:
        self._compares_jobs = len(jobs) > 1 and any(job.name for job in jobs)
        if options.has_checks() and baseline is None and not self._compares_jobs:
            raise UsageError(
                "a tolerance or a required output needs a baseline to compare with: add --baseline FILE (baseline=)"
            )
        self._tmp = tmp or tempfile.gettempdir()
        _check_folder("the temporary directory", self._tmp, corpus)
        self._files = None
        if output is not None:
            _check_folder("the report directory", output, corpus)
            self._files = ReportFiles(output, overwrite=overwrite, baseline=baseline)
        self._baseline = None if baseline is None else (read_report(baseline), baseline)
        self._jobs = jobs
        self._peers = peers
        self._corpus = corpus
        self._progress = progress
        progress("reading the corpus")
        self._content = content_of(corpus.files)
        self._measured = _empty_report(corpus, self._content, options)
        self._measured.warnings += warnings
        self._outputs = Outputs()
        self._baselines: dict[Setting, Result] | None = None
        self.errors: list[FailedRunError] = []

    def run(self) -> None:
        """Measures every setting in every round. A setting whose program fails is left out of the later rounds.

        Raises:
            MrcoreError: the input changed, an argument is unusable, or the report cannot be saved.
        """
        tmp = os.fsencode(self._tmp)
        with writing(tmp), workdir.temporary(tmp) as work:  # after kill -9, the next job removes it
            work_dir = Path(os.fsdecode(work.path)).absolute()
            trials = self._plan(work_dir)
            repeat = self._measured.options.repeat
            for count, index in enumerate(interleaved(range(len(trials)), repeat), 1):
                result = self._measured.results[index]
                if result.failure is None:
                    self._progress(f"run {count} of {len(trials) * repeat}: {result.setting}")
                    self._run_trial(trials[index], result, work_dir)

    def report(self) -> Report:
        """Returns the report of the runs so far."""
        return concluded(self._measured, self._outputs, self._baselines)

    def failed_checks(self) -> list[str]:
        """Returns the report's failures, without those that :attr:`errors` describes."""
        return self.report().failures[len(self.errors) :]

    def saved_paths(self) -> list[str]:
        """Returns the paths of the report's JSON file and page, or an empty list if none has been written."""
        return [] if self._files is None else self._files.saved

    def _plan(self, work_dir: Path) -> list[Trial]:
        """Returns the trials of one round, and gives each an empty result. Raises UsageError if one cannot run."""
        report = self._measured
        inputs = _fractions(self._corpus, self._content, report.options.fraction, work_dir)
        trials = list(_trials(self._jobs, self._peers, inputs, report.options))
        for trial in trials:
            trial.command(work_dir)  # refuses a bad command before the first run
        if self._baseline is not None:
            jobs = {trial.setting: trial.program for trial in trials if isinstance(trial.program, Job)}
            self._baselines = baselines_of(report, jobs, *self._baseline)
        cold_files = [trial.corpus.files[0] for trial in trials if trial.setting.cache == "cold" and trial.corpus.files]
        if any(resources.file_system_type(str(path)) in ("tmpfs", "ramfs") for path in cold_files):
            report.warnings.append(
                "the cold-cache runs were not cold, because their input is on an in-memory file system: put the "
                "input on a disk"
            )
        report.results = [
            Result(trial.setting, trial.content.size, [], {}, trial.uncompressed_bytes) for trial in trials
        ]
        return trials

    def _run_trial(self, trial: Trial, result: Result, work_dir: Path) -> None:
        """Runs a trial once, adds the run or the failure to its result, and saves the report."""
        prepare(trial.corpus.files, self._measured.options.touch_bytes, is_cold=trial.setting.cache == "cold")
        run_dir = work_dir / "run"
        run_dir.mkdir()
        try:
            run = trial.run(run_dir)
        except FailedRunError as error:
            check_unchanged(trial.corpus.inputs)
            result.failure = error.failure
            self.errors.append(error)
            self._progress(f"{trial.setting} {error.failure.outcome()}, and is not run again")
        else:
            check_unchanged(trial.corpus.inputs)
            files = trial.output_files(run_dir)
            if trial.setting.fraction < 1 and not result.runs:
                result.output_names_copy = any(contains(path, os.fsencode(work_dir.name)) for path in files)
            result.runs.append(run)
            if self._peers or self._compares_jobs:
                self._save()  # because fingerprinting a large output takes minutes
                self._outputs.add(trial.setting, run, files)
        finally:
            # First, because a job that has filled the disk would leave no room for the report.
            remove_tree(str(run_dir))
            self._save()

    def _save(self) -> None:
        if self._files is not None:
            self._files.save(self.report())


def _check_folder(description: str, folder: str, corpus: Corpus) -> None:
    """Raises an error unless a directory is local, writable and outside the corpus."""
    refuse_url(folder, description)
    real_path = Path(os.path.realpath(folder))
    for path in corpus.paths:
        if any((real_path / name).is_relative_to(os.path.realpath(path)) for name in NAMES):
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
    jobs: Sequence[Job], peers: Mapping[str, str], inputs: Mapping[float, tuple[Corpus, Content]], options: Options
) -> Iterator[Trial]:
    """Yields the trials of one benchmark round: each program at each combination of the swept options.

    Programs that are compared with each other follow each other, so that they meet the same state of the machine.
    """
    uncompressed = {share: inputs[share][0].uncompressed_bytes() for share in options.fraction}
    groups = [jobs] if any(job.name for job in jobs) else [[job] for job in jobs]
    for group, cache, share, workers in product(groups, options.cache, options.fraction, options.workers):
        source = (*inputs[share], uncompressed[share])
        for memory, job in product(options.memory, group):
            yield Trial(Setting(job.title, None, workers, memory, share, cache, job.name), job, *source)
        for name, template in peers.items():
            peer_workers = workers if "workers" in placeholders(template) else None
            if peer_workers or workers == options.workers[-1]:
                yield Trial(Setting(group[0].title, shown(name), peer_workers, None, share, cache), template, *source)
