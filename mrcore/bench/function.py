"""Benchmarks a Python function that runs a job. Each run is a new interpreter, which gets the function as a pickle."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

import cloudpickle
import msgspec

from mrcore.base.notes import note
from mrcore.bench.corpus import Corpus
from mrcore.bench.options import checked_options
from mrcore.bench.report import Setting
from mrcore.bench.sweep import Benchmark
from mrcore.bench.trial import Job
from mrcore.errors import SerializationError, shown
from mrcore.formats.discovery.paths import copied_paths
from mrcore.kernels.system.process import memfd_create

if TYPE_CHECKING:
    from mrcore.runtime.results import JobResult

_PROGRAM = """\
import json, os, pickle, sys
report = os.dup(1)
os.dup2(2, 1)
path, arguments, sys.path[:] = json.loads(sys.argv[1])
try:
    with open(path, "rb") as file:
        job = pickle.load(file)
    result = job(*arguments)
except Exception as error:
    sys.exit(f"mrcore: {type(error).__name__}: {error}")
used = {"threads": result.plan.threads, "tmp": {"peak": result.used["tmp_peak"]}}
with open(report, "w") as file:
    json.dump({"counters": result.counters, "seconds": result.seconds, **used}, file)
"""


def bench_function(
    job: Callable[[str, int, int | None], JobResult],
    inputs: Iterable[str | bytes],
    path: str | os.PathLike[str],
    *,
    name: str = "dataset",
    workers: int | Iterable[int] = (),
    memory: int | str | Iterable[int | str] = (),
    cache: str | Iterable[str] = "warm",
    repeat: int = 5,
    peers: Mapping[str, str] | None = None,
    baseline: str | os.PathLike[str] | None = None,
    overwrite: bool = False,
    tolerance: str | None = None,
    require_same_output: bool = False,
) -> dict[str, Any]:
    """Times ``job(output_dir, workers, memory)``, and writes the reports into the directory ``path``.

    The job reads ``inputs``, and gets its budget in bytes, or None. The options are those of ``mrcore bench``.

    Returns:
        The content of ``bench.json``. Its ``warnings`` and ``failures`` are also printed.

    Raises:
        SerializationError: the job cannot be pickled.
        MrcoreError: the input changed, an argument is unusable, or a run failed. A failed run is raised after the
            other settings have been measured and saved.
    """
    options = checked_options(
        _as_list(workers),
        _as_list(memory),
        (),
        _as_list(cache),
        repeat,
        tolerance=tolerance,
        require_same_output=require_same_output,
    )
    with open(memfd_create("mrcore-bench"), "wb") as pickled:
        try:
            cloudpickle.dump(job, pickled)
        except Exception as error:  # user classes can raise any exception while being pickled
            raise SerializationError(f"the job cannot be pickled: {error}: use 'mrcore bench -- run JOB.py'") from error
        pickled.flush()

        def command(paths: list[str], output: str, setting: Setting) -> list[str]:
            request = f"/proc/{os.getpid()}/fd/{pickled.fileno()}", (output, setting.workers, setting.memory), sys.path
            return [sys.executable, "-P", "-c", _PROGRAM, json.dumps(request, default=str)]

        benchmark = Benchmark(
            [Job(shown(name), command)],
            peers or {},
            Corpus(copied_paths(inputs)),
            options,
            output=os.fsdecode(path),
            overwrite=overwrite,
            baseline=None if baseline is None else os.fsdecode(baseline),
            tmp=None,
            progress=note,
        )
        benchmark.run()
    report = benchmark.report()
    for text in (*report.warnings, *benchmark.failed_checks()):
        note(text)
    if benchmark.errors:
        raise benchmark.errors[0]
    return dict(msgspec.to_builtins(report))


def _as_list(value: object) -> list[Any]:
    return list(value) if isinstance(value, Iterable) and not isinstance(value, str) else [value]
