"""What the benchmarks conclude from: whether two answers are equal."""

from __future__ import annotations

import math
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import xxhash

ROOT = Path(__file__).resolve().parents[2]
PEERS = ROOT / "benchmarks" / "peers"
MIB = 1 << 20


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder with the compiled helpers."""
    compiler = os.environ.get("CC", "cc")
    if shutil.which(compiler) is None:
        pytest.skip("needs a C compiler")
    folder = tmp_path_factory.mktemp("programs")
    flags = ["-std=gnu23", "-D_GNU_SOURCE", "-O2", "-I", ROOT / "csrc"]
    for sources in (
        [PEERS / "answer_checks" / "sum_lines.c", ROOT / "csrc" / "base" / "mr_hash.c"],
        [PEERS / "answer_checks" / "check_groups.c"],
        [ROOT / "benchmarks" / "corpora" / "rows.c"],
    ):
        subprocess.run([compiler, *flags, "-o", folder / sources[0].stem, *sources], check=True)
    return folder


@pytest.fixture(scope="module")
def sum_lines(programs: Path) -> Path:
    return programs / "sum_lines"


def run(*command: str | Path) -> list[str]:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()


def hash_sum(lines: list[bytes]) -> str:
    return f"{sum(map(xxhash.xxh3_64_intdigest, lines)) % 2**64:016x}"


@pytest.mark.slow
def test_counts_are_the_same_in_any_order_and_in_any_number_of_files(sum_lines: Path, tmp_path: Path) -> None:
    lines = [b"a\t1", b"two words\t20", b"tab\tinside\t300", b"x" * 5000 + b"\t18446744073709551615", b"\t7"]
    whole, one, two, empty = (tmp_path / name for name in ("whole", "one", "two", "empty"))
    whole.write_bytes(b"".join(line + b"\n" for line in lines))
    one.write_bytes(b"".join(line + b"\n" for line in lines[:1:-1]))
    two.write_bytes(b"\n".join(lines[:2]))  # a last line without a newline
    empty.write_bytes(b"")
    total = (1 + 20 + 300 + 2**64 - 1 + 7) % 2**64
    assert run(sum_lines, "counts", whole) == ["5", hash_sum(lines), str(total)]
    assert run(sum_lines, "counts", one, empty, two) == run(sum_lines, "counts", whole)
    assert run(sum_lines, "counts", empty) == ["0", "0" * 16, "0"]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("line", [b"no count", b"a\t", b"a\t1x", b"12", b"", b"a 5"])
def test_a_line_that_is_not_a_count_is_refused(sum_lines: Path, tmp_path: Path, line: bytes) -> None:
    (tmp_path / "answer").write_bytes(b"a\t1\n" + line + b"\n")
    done = subprocess.run([sum_lines, "counts", tmp_path / "answer"], capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "")
    assert "decimal number" in done.stderr


def test_index_paths_are_compared_relative_to_the_input_folder(sum_lines: Path, tmp_path: Path) -> None:
    forms = {
        "absolute": b"word\t/some/where/tree/a.c,/some/where/tree/sub/b.c\nother\t/some/where/tree/tre/c.c\n",
        "from the folder": b"other\ttree/tre/c.c\nword\ttree/a.c,tree/sub/b.c\n",
        "inside": b"word\ta.c,sub/b.c\nother\ttre/c.c\n",
    }
    expected = ["2", hash_sum([b"word\ta.c,sub/b.c", b"other\ttre/c.c"]), "3"]
    for name, text in forms.items():
        (tmp_path / name).write_bytes(text)
        assert run(sum_lines, "index", "tree", tmp_path / name) == expected, name
    (tmp_path / "wrong").write_bytes(b"word\tsub/b.c,a.c\nother\ttre/c.c\n")
    assert run(sum_lines, "index", "tree", tmp_path / "wrong") != expected


@pytest.fixture(scope="module")
def rows(programs: Path) -> Path:
    path = programs / "rows.csv"
    with path.open("wb") as out:
        subprocess.run([programs / "rows", "csv", "200000", "1"], stdout=out, check=True)
    return path


@pytest.fixture(scope="module")
def groups(rows: Path) -> list[str]:
    """The right answer by means of Python: its sums of floats are exact until they are rounded."""
    columns: dict[int, tuple[list[float], list[int]]] = {}
    for line in rows.read_text().splitlines()[1:]:
        k, v, n = line.split(",")
        fractions, numbers = columns.setdefault(int(k), ([], []))
        fractions.append(float(v))
        numbers.append(int(n))
    sums = {k: (len(n), sum(n), math.fsum(v)) for k, (v, n) in columns.items()}
    return [f"{k},{count},{n},{v!r},{v / count!r}\n" for k, (count, n, v) in sums.items()]


@pytest.mark.slow
def test_groups_of_rows_are_compared_with_exact_sums(
    programs: Path, rows: Path, groups: list[str], tmp_path: Path
) -> None:
    answer = tmp_path / "answer"
    for text in ("k,n,s,t,m\n" + "".join(groups), "".join(reversed(groups))):
        answer.write_text(text)
        assert run(programs / "check_groups", rows, answer) == [str(len(groups)), "200000", "0.0e+00"]


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("column", "change", "said"),
    [
        (0, 1, "a key, a count"),
        (1, 1, "a key, a count"),
        (2, -1, "a key, a count"),
        (3, 1e-9, "fractions is wrong"),
        (4, math.nan, "fractions is wrong"),
    ],
)
def test_wrong_groups_are_refused(
    programs: Path, rows: Path, groups: list[str], tmp_path: Path, column: int, change: float, said: str
) -> None:
    cells = groups[-1].rstrip("\n").split(",")
    cells[column] = str((float if column > 2 else int)(cells[column]) + change)
    (tmp_path / "answer").write_text("".join(groups[:-1]) + ",".join(cells) + "\n")
    done = subprocess.run([programs / "check_groups", rows, tmp_path / "answer"], capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "")
    assert said in done.stderr


def test_a_text_key_must_keep_its_text(programs, groups, tmp_path):
    users = tmp_path / "users.csv"
    answer = tmp_path / "answer"
    users.write_text("\n".join(run(programs / "rows", "users", "200000", "1")) + "\n")
    answer.write_text("".join(f"user_{group}" for group in groups))
    assert run(programs / "check_groups", users, answer) == [str(len(groups)), "200000", "0.0e+00"]
    answer.write_text("".join(groups))
    done = subprocess.run([programs / "check_groups", users, answer], capture_output=True, text=True)
    assert "a key has lost its text" in done.stderr


def test_a_missing_group_is_found(programs: Path, rows: Path, groups: list[str], tmp_path: Path) -> None:
    (tmp_path / "answer").write_text("".join(groups[1:]))
    done = subprocess.run([programs / "check_groups", rows, tmp_path / "answer"], capture_output=True, text=True)
    assert "a key is missing" in done.stderr


def test_without_peers_nothing_is_timed_and_install_advice_is_printed(tmp_path: Path) -> None:
    (tmp_path / "python").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "python").chmod(0o755)
    wanted = ["--corpora", tmp_path, "--peers", "chdb,polars", "--peer-python", tmp_path / "python"]
    command = [sys.executable, PEERS / "compare.py", "zipf-1g", "--mrcore", "true", *wanted]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert "chdb (pip install '.[bench]' in the clone); polars (pip install '.[bench]' in the clone)" in done.stderr
    assert "--alone" in done.stderr
    assert os.listdir(tmp_path) == ["python"]


@pytest.mark.slow
def test_scaling_reports_the_tasks_and_the_share_of_the_driver(tmp_path: Path) -> None:
    script = ROOT / "benchmarks" / "jobs" / "bench_scaling.py"
    command = [sys.executable, script, "distinct", "--mib", "24", "--workers", "2", "--runs", "1"]
    done = subprocess.run([*command, "--work", tmp_path], capture_output=True, text=True, check=True)
    name, mib, workers, phases, _, cpu_s, driver_cpu_s, *_ = done.stdout.splitlines()[-1].strip("| ").split(" | ")
    assert (name, mib, workers) == ("distinct", "24", "2")
    assert [phase.split()[0] for phase in phases.split(", ")][:2] == ["map", "reduce"]
    assert 0 < float(driver_cpu_s) < float(cpu_s), "the total includes the workers"
    assert os.listdir(tmp_path) == []
