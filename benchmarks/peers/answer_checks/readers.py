"""Whether two answers are the same, whatever the order of their lines and the number of their files.

paired_runs.py asks this after every run. Equal answers have equal numbers of lines, sums of the lines' XXH3-64, and
sums of the counts. A compiled helper, sum_lines.c, reads the long ones. Order counts only in a top list and in sorted
lines. Sums of fractions depend on the order of adding: they are compared by value, with exact ones that check_groups.c
makes of the input.
"""

import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import xxhash

READ_BYTES = 1 << 20


class AnswerError(Exception):
    """An output is not in the form that its job has."""


@dataclass(frozen=True, slots=True)
class Answer:
    lines: int
    hash_sum: str  # of XXH3-64 of every line without its newline, mod 2^64; or what was found by other means
    total: int  # of the counts, or of the files in the lists
    units: tuple[str, str]  # of the lines and of the total
    error: str = field(default="", compare=False)  # of the fractions, relative, at most

    def __str__(self) -> str:
        found = f"{self.lines:,} {self.units[0]}, {self.total:,} {self.units[1]}, {self.hash_sum}"
        return f"{found}, fractions off by {self.error} at most" if self.error else found


# Arguments are the sum_lines program, the output (a file, or a directory of part files), and the job's input.
Reader = Callable[[Path, Path, Path], Answer]


def read_counts(sum_lines: Path, output: Path, _: Path) -> Answer:
    """``word TAB count``, one a line."""
    return sum_up(("words", "tokens"), [sum_lines, "counts", *parts(output)])


def read_bigrams(sum_lines: Path, output: Path, _: Path) -> Answer:
    """``word word TAB count``."""
    return sum_up(("bigrams", "places"), [sum_lines, "counts", *parts(output)])


def read_index(sum_lines: Path, output: Path, source: Path) -> Answer:
    """``word TAB path,path,...``, absolute or from the folder on: what leads to the folder, and it, do not count."""
    return sum_up(("words", "postings"), [sum_lines, "index", source.name, *parts(output)])


def read_index_of_lists(sum_lines: Path, output: Path, source: Path) -> Answer:
    """``word TAB ['path', 'path', ...]``, compared as ``word TAB path,path,...``, which an output may have as well."""
    with parts(output)[0].open("rb") as first:
        if b"\t['" not in first.readline():
            return read_index(sum_lines, output, source)
    made = sum_lines.with_name("joined")
    with made.open("wb") as joined:
        for part in parts(output):
            for line in part.open("rb"):
                word, _, names = line.rpartition(b"\t")
                if not (names.startswith(b"['") and names.endswith(b"']\n")) or b'"' in names:
                    raise AnswerError(f"not a list of plain names: {line[:80]!r}")
                joined.write(word + b"\t" + names[2:-3].replace(b"', '", b",") + b"\n")
    return read_index(sum_lines, made, source)


def read_groups(sum_lines: Path, output: Path, _: Path) -> Answer:
    """``key TAB [number of values, ...]``; of the number the total is made."""
    return sum_up(("keys", "values"), [sum_lines, "groups", *parts(output)])


def read_groups_of_rows(sum_lines: Path, output: Path, source: Path) -> Answer:
    """``key,count,sum,sum of fractions,mean of fractions``, all of which are right, or this is no answer."""
    with tempfile.TemporaryDirectory(dir=output.parent) as folder:
        plain = Path(folder) / source.stem if source.suffix == ".gz" else source
        if plain != source:
            with plain.open("wb") as text:
                subprocess.run(["gzip", "-dc", source], stdout=text, check=True)
        groups, rows, error = run_program([sum_lines.with_name("check_groups"), plain, *parts(output)])
    return Answer(int(groups), "as in the input", int(rows), ("keys", "rows"), error)


def read_top(_: Path, output: Path, __: Path) -> Answer:
    """``word TAB count``, few, and in order: the hash is that of the whole text."""
    text = output.read_bytes()
    counts = [line.rpartition(b"\t")[2] for line in text.splitlines()]
    if not all(map(bytes.isdigit, counts)):
        raise AnswerError("a line does not end in TAB and a decimal number")
    return Answer(len(counts), xxhash.xxh3_64_hexdigest(text), sum(map(int, counts)), ("words", "tokens"))


def read_bytes(_: Path, output: Path, __: Path) -> Answer:
    """Any output whose bytes must be the same, in the same order."""
    hasher = xxhash.xxh3_64()
    files = parts(output)
    for file in files:
        with file.open("rb", buffering=0) as source:
            while block := source.read(READ_BYTES):
                hasher.update(block)
    return Answer(len(files), hasher.hexdigest(), sum(file.stat().st_size for file in files), ("file(s)", "bytes"))


def parts(output: Path) -> list[Path]:
    return sorted(output.glob("part-*")) if output.is_dir() else [output]


def sum_up(units: tuple[str, str], command: list[str | Path]) -> Answer:
    lines, hash_sum, total = run_program(command)
    return Answer(int(lines), hash_sum, int(total), units)


def run_program(command: list[str | Path]) -> list[str]:
    """The words that a compiled helper prints."""
    done = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if done.returncode:
        raise AnswerError(done.stderr.strip() or f"{Path(command[0]).name} ended with {done.returncode}")
    return done.stdout.split()
