#!/usr/bin/env python3
"""Times every text verb on real text in many scripts, in four formats, beside chdb, DuckDB, Polars and GNU sort.

    benchmarks/corpora/make.py manuals --into DATA
    benchmarks/jobs/bench_text.py DATA/manuals
    benchmarks/jobs/bench_text.py DATA/manuals --cases 'sort/*' '*/gz' words/txt=polars --rounds 5
    benchmarks/jobs/bench_text.py DATA/manuals --cases '*=all' --rounds 1
    benchmarks/jobs/bench_text.py DATA/manuals --before OLD/bin/mrcore --mrcore NEW/bin/mrcore

A case is VERB/FORMAT. It runs beside the program that FASTEST names, or beside those after "=": all, a peer, or a
PEER/FORMULATION of text_peers.py. The last command shows whether FASTEST still holds for new releases of the peers.
With --before, a case runs beside another installation of mrcore instead, and both must write the same bytes. The corpus
shifted-1g has eight times the text, so that start-up does not hide the cost of each byte.
"""

from __future__ import annotations

import fnmatch
import functools
import statistics
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec
from xxhash import xxh3_64_intdigest

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.jobs.text_peers import PATTERN, TOP, command_of, formulations
from benchmarks.timing import MRCORE, Check, Report, Run, absolute, benchmark, in_turns, option_parser, timed
from mrcore.storage.outputs.partfile import file_check

FORMATS = ("txt", "gz", "zst", "parquet")
PEERS = {"chdb": "chdb", "duckdb": "DuckDB", "polars": "Polars", "gnu": "GNU tools"}
VERBS = {
    "words": ["wordcount", "-o", "out/"],
    "unicode": ["wordcount", "--tokenizer", "unicode", "--lower", "-o", "out/"],
    "pattern": ["wordcount", "--tokenizer", f"regex:{PATTERN}", "-o", "out/"],
    "bigrams": ["ngrams", "-n", "2", "-o", "out/"],
    "index": ["index", "-o", "out/"],
    "top": ["top", str(TOP), "-o", "out"],
    "distinct": ["distinct", "--of", "lines", "-o", "out"],
    "values": ["distinct", "--of", "lines", "--values", "-o", "out"],
    "sort": ["sort", "-k2,2", "-o", "out"],
    "dedup": ["dedup", "-o", "out/"],
}
# The programs that took the least CPU time in trials of chdb 4.6, DuckDB 2.0 and Polars 2.2, by verb or by case.
FASTEST = {
    "words": "chdb/plain",
    "unicode": "duckdb/late",
    "pattern": "chdb/small-blocks",
    "bigrams": "chdb/plain",
    "index": "chdb/bitmask",
    "top": "chdb/plain",
    "distinct": "polars/in-memory",
    "distinct/gz": "chdb/grouped",
    "values": "polars/in-memory",
    "values/gz": "chdb/grouped",
    "sort": "polars/in-memory",
    "sort/txt": "gnu/plain",
    "dedup": "polars/in-memory",
    "dedup/gz": "chdb/grouped",
}


def main() -> None:
    parser = option_parser(__doc__)
    parser.add_argument("corpus", type=absolute, help="a folder with a folder for each format")
    parser.add_argument("--cases", nargs="+", default=["*"], metavar="GLOB[=PEER]", help="default: all")
    parser.add_argument("--mrcore", type=absolute, metavar="PROGRAM", help="default: the one of this Python")
    parser.add_argument("--before", type=absolute, metavar="PROGRAM", help="compare with this mrcore, not with peers")
    options = parser.parse_args()
    mrcore = MRCORE if options.mrcore is None else (str(options.mrcore),)
    cases = select_cases(options.cases)
    with benchmark(options) as (scratch, report):
        timed([*mrcore, "wordcount", __file__], scratch, lambda _: None)  # compiles the modules
        for (verb, form), programs in cases.items():
            folder = options.corpus / form
            commands = {"mrcore": [*mrcore, *our_arguments(verb, folder)]}
            check: Check = SameAnswer(verb, form)
            if options.before is None:
                commands |= {program: command_of(program, verb, form, str(folder)) for program in programs}
            else:
                commands["before"] = [str(options.before), *our_arguments(verb, folder)]
                check = SameBytes()
            run = functools.partial(timed, scratch=scratch, check=check, inputs=[folder])
            runs = in_turns(
                {name: functools.partial(run, command) for name, command in commands.items()}, options.rounds
            )
            report_runs(f"{verb}/{form}", runs, report)


def select_cases(choices: Sequence[str]) -> dict[tuple[str, str], list[str]]:
    """Returns the peers' programs by verb and format. Of two choices for a case, the later one counts."""
    cases = {}
    for choice in choices:
        glob, _, peer = choice.partition("=")
        matching = [(verb, form) for verb in VERBS for form in FORMATS if fnmatch.fnmatch(f"{verb}/{form}", glob)]
        if not matching:
            raise SystemExit(f"no case matches {glob}: write {'|'.join(VERBS)}, a slash, and {'|'.join(FORMATS)}")
        for verb, form in matching:
            known = formulations(verb, form)
            wanted = peer or FASTEST.get(f"{verb}/{form}", FASTEST[verb])
            cases[verb, form] = [name for name in known if wanted in ("all", name, name.partition("/")[0])]
            if not cases[verb, form]:
                raise SystemExit(f"{verb}/{form} has no program {wanted}: choose from {', '.join(known)}")
    return cases


def report_runs(case: str, runs: dict[str, list[Run]], report: Report) -> None:
    ours = runs.pop("mrcore")
    for program, theirs in runs.items():
        report.add(case, ours, PEERS.get(program.partition("/")[0], program), theirs)
        ratio = statistics.median(other["seconds"] / own["seconds"] for own, other in zip(ours, theirs, strict=True))
        print(f"{case}: ratio {ratio:.2f} against {program}\n", flush=True)


def our_arguments(verb: str, folder: Path) -> list[str]:
    form = folder.name
    words = VERBS[verb]
    if form != "txt" and verb == "sort":
        output_format = "parquet" if form == "parquet" else "jsonl"
        words = ["convert", "--sort", "text,id", "--to", output_format, "--single", "-o", "out"]
    elif form in ("gz", "zst") and verb == "dedup":
        # Otherwise the row would mostly compare the levels at which each side compresses by default.
        words = [*words, "--output-compression", "none"]
    elif form != "txt":
        words = [*words, "--field", "text"]
    return [*words, *map(str, sorted(folder.iterdir()))]


class SameBytes:
    """Checks that every run writes the files of the first, with their list of removals and their report."""

    def __init__(self) -> None:
        self._first: dict[str, tuple[int, str]] = {}

    def __call__(self, folder: Path) -> str | None:
        out = folder / "out"
        files = [out] if out.is_file() else [*out.glob("[!_.]*"), *out.glob("_re*")]
        checks = {file.name: file_check(bytes(file)) for file in files}
        self._first = self._first or checks
        if not any(size for size, _ in checks.values()):
            return "the output is empty"
        return None if checks == self._first else "the output differs from that of the first run"


class SameAnswer:
    """Checks that every run writes the records of the first. Their order counts only for top and sort."""

    def __init__(self, verb: str, form: str) -> None:
        self._verb = verb
        self._form = form
        self._first: tuple[int, int] | None = None

    def __call__(self, folder: Path) -> str | None:
        out = folder / "out"
        hashes: list[int] = []
        for part in [out] if out.is_file() else sorted(out.glob("[!_.]*")):
            hashes += map(xxh3_64_intdigest, self._records(part))
        if not hashes:
            return "the output is empty"
        answer = (len(hashes), hash(tuple(hashes)) if self._verb in ("top", "sort") else sum(hashes))
        self._first = self._first or answer
        if answer != self._first:
            return f"its {answer[0]:,} records differ from the {self._first[0]:,} of the first run"
        return None

    def _records(self, part: Path) -> Iterator[bytes]:
        if self._form == "txt" or self._verb not in ("sort", "dedup"):
            return iter(part.read_bytes().splitlines())
        if self._form == "parquet":
            import pyarrow.parquet

            rows = pyarrow.parquet.read_table(part).to_pylist()
        else:
            rows = msgspec.json.Decoder().decode_lines(part.read_bytes())
        if self._verb == "dedup":
            return (row["text"].encode() for row in rows)
        return (f"{row['id']}\t{row['text']}".encode() for row in rows)


if __name__ == "__main__":
    main()
