"""mypy and pyright accept the programs of the manual, and elements keep their types through steps."""

from __future__ import annotations

import doctest
import importlib.util
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.test_pages import CONTEXT, PAGES

ROOT = Path(__file__).parents[2]
NOT_STRICT = ["--allow-untyped-defs", "--allow-untyped-calls", "--allow-incomplete-defs", "--allow-any-generics"]
"""What readers leave out: annotations of their own functions."""

TYPES = """
from collections.abc import Iterable
from typing import Any, assert_type

import mrcore as mr
from mrcore.cluster import GCounter, ORMap, ORSet, Replica
from mrcore.cluster.crdt.lattice import Lattice

lines, text = mr.read_text("a"), mr.read_text("a", encoding="utf-8")
assert_type(lines, mr.Dataset[bytes])
assert_type(lines.words(lower=True).count().collect(), list[tuple[bytes, int]])
assert_type(text.ngrams(2).top(3).collect(), list[tuple[str, int]])
assert_type(text.words().count().filter(lambda pair: pair[1] > 1).map(lambda pair: pair[0]), mr.Dataset[str])
assert_type(text.map(len).distinct().take(3), list[int])
assert_type(lines.words().index(), mr.Dataset[tuple[bytes, list[bytes]]])
assert_type(lines.words().index(counts=True), mr.Dataset[tuple[bytes, list[tuple[bytes, int]]]])
assert_type(lines.size(), int)
assert_type(lines.where(mr.col("line") != ""), mr.Dataset[dict[str, Any]])
assert_type(lines.sample(n=3), mr.Dataset[dict[str, Any]])
assert_type(lines.sort_by("line"), mr.Dataset[dict[str, Any]])
assert_type(lines.top_k(3, by="line"), mr.Dataset[dict[str, Any]])
assert_type(lines.where(bool).sample(0.5).sort_by(len).top_k(3, by=len), mr.Dataset[bytes])
assert_type(list(lines.tail(3).write_text("out").read()), list[Any])

pairs = mr.from_items([("a", 1.5), ("b", 2.5)])
assert_type(pairs.reduce_by_key(mr.Sum()), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(mr.Count()), mr.Dataset[tuple[str, int]])
assert_type(pairs.reduce_by_key(mr.Mean()).top(1), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(mr.TopK(2)), mr.Dataset[tuple[str, list[float]]])
assert_type(pairs.reduce_by_key(lambda a, b: a * b), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(max), mr.Dataset[tuple[str, float]])
assert_type(pairs.group_by_key(), mr.Dataset[tuple[str, Iterable[float]]])
assert_type(dict(pairs.write_tsv("out").read()), dict[str, float])
assert_type(mr.sum("v").abs().name.suffix("_total"), mr.Expr)
assert_type(1 - mr.corr("a", "b") ** 2, mr.Expr)

lines.reduce_by_key(mr.Sum())  # type: ignore[misc]
text.group_by_key()  # type: ignore[misc]


def send_until_it_arrives(state: Lattice) -> None: ...


send_until_it_arrives(GCounter())
send_until_it_arrives(mr.Sum())  # type: ignore[arg-type]
assert_type(ORMap(ORSet()).update("key", ORSet.add, Replica(1, "a"), "x"), ORMap[ORSet])
"""

OVERRIDES = """
from collections.abc import Iterator

import mrcore as mr


class OwnNames(mr.MapReduce):
    def setup(self, context): ...

    def teardown(self, context):
        yield "end", 1

    def map(self, line, ctx):
        yield line, 1

    def combine(self, word, counts, context):
        yield word, sum(counts)

    reduce = combine

    def partition(self, word, n):
        return 0


class Annotated(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def setup(self, c: mr.Context) -> None:
        super().setup(c)

    def map(self, line: str, context: mr.Context) -> Iterator[tuple[str, int]]:
        yield line, 1

    def reduce(self, word: str, counts: Iterator[int], context: mr.Context) -> tuple[str, int]:
        return word, next(counts)


class Keyed(mr.KeyedProcess):
    def on_row(self, user, click, context): ...

    def on_timer(self, user, timer, context): ...


class WithoutContext(mr.MapReduce):
    def map(self, line: bytes) -> Iterator[tuple[bytes, int]]:  # type: ignore[override]
        yield line, 1


mr.run(Annotated, "a", "out", workers=2, memory="1GiB")
mr.read_csv("a").sink_csv("out", workers=2, memory="1GiB")
mr.read_csv("a").flatMap  # type: ignore[attr-defined]
"""

OF_THE_READER = ("Journal", "Ledger", "MyStore")
"""Classes that examples of the reference leave to the reader."""
BEFORE_FRAGMENT = "import dask_jobqueue.slurm as dask_jobqueue\nimport mrcore as mr\nrows = mr.read_csv('a')\n"
"""dask-jobqueue documents ``dask_jobqueue.SLURMCluster``, but exports it to type checkers only from its submodule."""


def programs() -> dict[str, str]:
    """Returns the manual's Python blocks, the examples of its reference, and the example files, by a file name."""
    sources = {"types_of_steps.py": TYPES, "overrides.py": OVERRIDES}
    sources |= {path.name: path.read_text() for path in (ROOT / "docs/examples").glob("*.py")}
    for page in [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]:
        page_name = str(page.relative_to(ROOT))
        text = page.read_text()
        for block in re.finditer(r"^```(python|pycon)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
            language, source = block.groups()
            line = text.count("\n", 0, block.start()) + 1
            name = re.sub(r"\W", "_", f"{page_name}_{line}") + ".py"
            for start, how in PAGES.get(page_name, {}).items():  # other blocks import these
                if how.action in ("save", "append") and source.replace("\n", "\\n").startswith(start):
                    name = how.what
                    source = (sources[name] if how.action == "append" else CONTEXT.get(name, "")) + source
            if language == "pycon":
                examples = doctest.DocTestParser().get_examples(source)
                source = "import mrcore as mr\n" + "".join([example.source for example in examples])
                source = (
                    "".join(
                        [
                            f"from own import {own}\n"
                            for own in OF_THE_READER
                            if f" {own}(" in source and f"class {own}" not in source
                        ]
                    )
                    + source
                )
            elif source.startswith("cluster = dask_jobqueue"):
                source = BEFORE_FRAGMENT + source
            elif "ProtobufDeserializer(" in source:  # pyright does not see the constructor, which that class assigns
                source = f"# pyright: reportCallIssue=false\n{source}"
            sources[name] = source
    return sources


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    sources = programs()
    assert len(sources) > 400 and "visits.py" in sources
    for name, source in sources.items():
        (tmp_path / name).write_text(source)
    return tmp_path


def check(folder: Path, checker: str, *arguments: str) -> None:
    pytest.importorskip(checker)
    command = [sys.executable, "-P", "-m", checker, *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow
def test_mypy_accepts_the_manual(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MYPYPATH", str(ROOT))
    # Other libraries, such as pandas, need not be installed.
    imports = ["--follow-imports=silent", "--ignore-missing-imports"]
    cache = ROOT / ".mypy_cache" / "snippets"
    check(folder, "mypy", "--strict", *NOT_STRICT, *imports, "--config-file=", f"--cache-dir={cache}", ".")


@pytest.mark.soak
def test_pyright_accepts_the_manual(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYRIGHT_PYTHON_IGNORE_WARNINGS", "1")  # or it asks PyPI for its newest version
    if importlib.util.find_spec("ray") is None:  # pyright ignores a decorator that it cannot import
        (folder / "kafka_on_ray.py").unlink()
    settings = {
        "extraPaths": [str(ROOT)],
        "reportMissingImports": False,
        "reportUnusedExpression": False,  # an interactive session prints it
        "reportUnnecessaryTypeIgnoreComment": True,
    }
    (folder / "pyrightconfig.json").write_text(json.dumps(settings))
    check(folder, "pyright", "--pythonpath", sys.executable)
