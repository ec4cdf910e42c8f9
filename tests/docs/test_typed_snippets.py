"""The Python blocks of README and guide pass a strict type checker, and elements keep their types through steps."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
NOT_STRICT = ["--allow-untyped-defs", "--allow-untyped-calls", "--allow-incomplete-defs", "--allow-any-generics"]
"""What readers leave out: annotations of their own functions."""

TYPES = """
from collections.abc import Iterable
from typing import assert_type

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

pairs = mr.from_items([("a", 1.5), ("b", 2.5)])
assert_type(pairs.reduce_by_key(mr.Sum()), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(mr.Count()), mr.Dataset[tuple[str, int]])
assert_type(pairs.reduce_by_key(mr.Mean()).top(1), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(mr.TopK(2)), mr.Dataset[tuple[str, list[float]]])
assert_type(pairs.reduce_by_key(lambda a, b: a * b), mr.Dataset[tuple[str, float]])
assert_type(pairs.reduce_by_key(max), mr.Dataset[tuple[str, float]])
assert_type(pairs.group_by_key(), mr.Dataset[tuple[str, Iterable[float]]])
assert_type(dict(pairs.write_tsv("out").read()), dict[str, float])

lines.reduce_by_key(mr.Sum())  # type: ignore[misc]
text.group_by_key()  # type: ignore[misc]


def send_until_it_arrives(state: Lattice) -> None: ...


send_until_it_arrives(GCounter())
send_until_it_arrives(mr.Sum())  # type: ignore[arg-type]
assert_type(ORMap(ORSet()).update("key", ORSet.add, Replica(1, "a"), "x"), ORMap[ORSet])
"""


def snippets() -> dict[str, str]:
    """The blocks that are whole programs, as files; the guide's own module is what its programs import."""
    found = {}
    guides = [f"docs/guides/{name}.md" for name in ("datasets", "functions", "malformed-rows")]
    for page in ("README.md", "docs/getting-started.md", "docs/internals/architecture.md", *guides):
        for match in re.finditer(r"^```python\n(import .*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL):
            name = "visits" if "class PageSeconds" in match[1] else f"{Path(page).stem.lower()}_{match.start()}"
            found[f"{name}.py"] = match[1]
    return found


def test_snippets_and_types_pass_a_strict_checker(tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    files = snippets()
    assert len(files) > 8 and "visits.py" in files
    for name, source in {**files, "types_of_steps.py": TYPES}.items():
        (tmp_path / name).write_text(source)
    command = [sys.executable, "-P", "-m", "mypy", "--strict", *NOT_STRICT, "--follow-imports=silent"]
    done = subprocess.run(
        [*command, "--config-file=", f"--cache-dir={ROOT / '.mypy_cache' / 'snippets'}", "."],
        cwd=tmp_path,
        env={"MYPYPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
