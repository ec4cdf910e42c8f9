"""Start-up is a figure: what ``import mrcore``, the command and a native job load."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

HEAVY = {
    "numpy", "asyncio", "cloudpickle", "rich", "pyarrow", "fsspec", "dask", "distributed", "ray", "starlette",
    "fastapi", "uvicorn", "http", "opentelemetry", "multiprocessing", "concurrent", "ssl", "unittest",
}  # fmt: skip
VERBS = ("wordcount", "ngrams", "distinct", "top", "index", "inspect", "doctor", "jobs", "trace", "token")
EVERY_DEPENDENCY = HEAVY | {"msgspec", "lz4", "xxhash", "socket", "subprocess"}


def loaded_by(code: str, tmp_path: Path) -> set[str]:
    """Names in ``sys.modules`` after ``code`` ran in a new process, from which exits are taken as ends."""
    report = tmp_path / "modules"
    write = f"import sys\nopen({str(report)!r}, 'w').write(' '.join(sys.modules))"
    script = f"try:\n    {code}\nexcept SystemExit:\n    pass\n{write}"
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "COV"))}
    subprocess.run([sys.executable, "-P", "-c", script], check=True, capture_output=True, env=environment, cwd=tmp_path)
    return set(report.read_text().split())


def tops(modules: set[str]) -> set[str]:
    return {module.split(".")[0] for module in modules}


def test_import_mrcore_loads_no_submodule_and_no_dependency(tmp_path: Path) -> None:
    modules = loaded_by("import mrcore", tmp_path)
    assert {module for module in modules if module.startswith("mrcore")} == {"mrcore"}
    assert tops(modules) & EVERY_DEPENDENCY == set()


def test_the_first_help_page_loads_no_parser(tmp_path: Path) -> None:
    modules = loaded_by("from mrcore.cli.main import main; main(['--help'])", tmp_path) - loaded_by("pass", tmp_path)
    assert len(modules) <= 40
    assert not {"argparse", "re", "typing"} & modules


def test_parsing_a_command_loads_no_colours(tmp_path: Path) -> None:
    modules = loaded_by("from mrcore.cli.parsing import parse; parse(['wordcount', 'in'])", tmp_path)
    assert not {"_colorize", "dataclasses", "inspect"} & modules


def test_help_loads_no_dependency_and_no_engine(tmp_path: Path) -> None:
    """Of every verb, one after the other in one process."""
    calls = [["--help"], ["--version"], *([verb, "--help"] for verb in VERBS)]
    ask = (
        "import contextlib; from mrcore.cli.main import main\n"
        f"    for words in {calls!r}:\n"
        "        with contextlib.suppress(SystemExit):\n"
        "            main(words)"
    )
    modules = loaded_by(ask, tmp_path)
    assert tops(modules) & EVERY_DEPENDENCY == set()
    planner = "mrcore.streaming.planner"
    modules -= {"mrcore.streaming", planner, f"{planner}.stream_options", "mrcore.base.skip_limit"}  # for flags
    modules -= {"mrcore.formats", "mrcore.formats.registry"}  # for the choices of --format and --to
    packages = {module.split(".")[1] for module in modules if module.startswith("mrcore.")}
    assert packages <= {"base", "cli", "errors", "version"}
    of_base = {module.split(".")[2] for module in modules if module.startswith("mrcore.base.")}
    assert of_base <= {"config", "notes", "shell", "terminal", "tuples", "urls"}


JOBS = ["wordcount", "distinct", "ngrams", "distinct --approx", "top 3", "index"]


@pytest.mark.parametrize(
    ("job", "workers"),
    [  # each job always in one way, in the other by `make soak`
        pytest.param(job, workers, marks=[] if (number + workers) % 2 == 0 else pytest.mark.soak)
        for number, job in enumerate(JOBS)
        for workers in (0, 1)
    ],
)
def test_a_native_job_loads_nothing_heavy(job: str, workers: int, tmp_path: Path) -> None:
    (tmp_path / "text").write_bytes(b"to be or not to be")
    arguments = [*job.split(), f"-j{workers}", "text"]
    modules = loaded_by(f"from mrcore.cli.main import main; main({arguments!r})", tmp_path)
    assert tops(modules) & HEAVY == set()
    assert "mrcore.engine.spec" in modules
    assert "mrcore.engine.text.regex" not in modules, "only who asks for it pays for it"
    assert ("mrcore.kernels.aggregates.hyperloglog" in modules) == (job == "distinct --approx")


NO_SMALL_JOB = (
    "client", "cluster", "connectors", "corpus", "distributed", "engine.udf", "net", "scheduler", "service",
    "storage.stores", "streaming.operators", "streaming.runner", "transfer", "views", "windowing.windows", "wire",
)  # fmt: skip


def within(modules: set[str], *names: str) -> set[str]:
    """Those of the modules that have one of the names below ``mrcore``, or are in a package that has."""
    return {module for module in modules if f"{module}.".startswith(tuple(f"mrcore.{name}." for name in names))}


def test_a_small_word_count_loads_nothing_of_other_jobs(tmp_path: Path) -> None:
    (tmp_path / "text").write_bytes(b"to be or not to be")
    modules = loaded_by("from mrcore.cli.main import main; main(['wordcount', 'text'])", tmp_path)
    assert within(modules, "engine.text")
    assert within(modules, *NO_SMALL_JOB, "formats.parquet.pyarrow_reader") == set()


def test_a_small_parquet_query_loads_nothing_of_other_jobs(tmp_path: Path) -> None:
    pyarrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    parquet.write_table(pyarrow.table({"k": ["a", "b", "a"], "v": [1, 2, 3]}), tmp_path / "rows.parquet")
    query = "mr.read_parquet('rows.parquet').filter(mr.col('v') > 1).group_by('k').agg(total=mr.sum('v')).collect()"
    modules = loaded_by(f"import mrcore as mr; {query}", tmp_path)
    assert within(modules, "engine.scan.parquet_rows")
    assert tops(modules) & HEAVY == set()
    other_input = ("engine.text", "engine.scan.csv_rows", "engine.scan.json_rows", "formats.codecs.decompression")
    assert within(modules, *NO_SMALL_JOB, *other_input) == set()


def test_a_native_dataset_loads_nothing_heavy(tmp_path: Path) -> None:
    (tmp_path / "text").write_bytes(b"to be or not to be")
    ask = "import mrcore as mr; mr.read_text('text').words().count().top(1).collect(mr.Inline())"
    modules = loaded_by(ask, tmp_path)
    assert tops(modules) & HEAVY == set()
    assert not {"mrcore.runtime.stages.plan_files", "mrcore.plan.explain", "mrcore.plan.physical.fusion"} & modules


def test_a_worker_loads_nothing_heavy(tmp_path: Path) -> None:
    modules = loaded_by("import mrcore.executors.worker", tmp_path)
    assert tops(modules) & HEAVY == set()
