#!/usr/bin/env python3
"""Times ``mrcore grep`` against GNU grep and ripgrep in one large file, and against zgrep and ``rg -z`` in .gz files.

    python benchmarks/corpora/make.py linux-1g --into DATA
    python benchmarks/jobs/bench_grep.py DATA/linux-1g.txt --rg PATH

The text is the source of Linux. The .gz files are made of it once, and kept beside it. Runs take turns, each is a whole
process, and each answer must be that of the others. A ratio is the median of those in the rounds; above 1, mrcore is
faster. Output goes to a file, because GNU grep stops at the first match if it is /dev/null.
"""

import argparse
import gzip
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from mrcore.bench.measure import Usage, environment, files_in, interleaved, measure, prepare

TIMEOUT_S = 1800
CASES = {  # the options and the pattern, which mean the same to all programs
    "rare literal": ("-cF", "ETIMEDOUT"),
    "frequent literal": ("-cF", "struct"),
    "pattern, rare literal": ("-cE", "Copyright .*[0-9]{4} Nokia"),
    "pattern, common bytes": ("-cE", "([a-z]+[0-9]+){4}[A-Z]"),
    "pattern, by RE2": ("-cE", "lock.{30}[;,].*[A-Z]"),
    "lines, -n": ("-nF", "return"),
}
PEERS = {"grep": "GNU grep", "zgrep": "zgrep", "rg": "ripgrep", "rg -z": "ripgrep"}
COMPRESSED_CASES = ("rare literal", "pattern, common bytes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("text", type=Path)
    parser.add_argument("--rg", default=shutil.which("rg"), help="ripgrep (default: the one on PATH, if any)")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--files", type=int, default=100, help="how many .gz files")
    parser.add_argument("--case", action="append", choices=CASES, help="default: all")
    parser.add_argument("--input", action="append", choices=("plain", "gzip"), help="default: both")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    options = parser.parse_args()
    comparisons = []
    for kind in options.input or ("plain", "gzip"):
        files = [options.text] if kind == "plain" else compressed_copies(options.text, options.files)
        print(f"\n{kind}: {len(files)} file(s), {options.text.stat().st_size:,} bytes of text")
        print(
            "| case | program | wall s | processor s | wall / mrcore | processor / mrcore |\n|---|---|---|---|---|---|"
        )
        for case in options.case or (CASES if kind == "plain" else COMPRESSED_CASES):
            commands = commands_of(*CASES[case], options.rg, is_compressed=kind == "gzip")
            runs = time_commands(commands, files, options.rounds)
            report(case, runs)
            ours, *others = ([asdict(usage) for usage in usages] for usages in runs.values())
            for peer, theirs in zip([*runs][1:], others, strict=True):
                comparisons.append({"case": f"{kind}/{case}", "peer": PEERS[peer], "ours": ours, "theirs": theirs})
    if options.json:
        options.json.write_text(json.dumps(comparisons))


def compressed_copies(text: Path, count: int) -> list[Path]:
    """Returns the .gz files that have the lines of a text, and makes them if they are not there."""
    folder = text.with_name(f"{text.stem}-gz-{count}")
    if not folder.exists():
        unfinished = Path(tempfile.mkdtemp(prefix=folder.name, dir=text.parent))
        with text.open("rb") as file:
            for number in range(count):
                lines = file.read(-(-text.stat().st_size // count)) + file.readline()
                (unfinished / f"{number:04}.gz").write_bytes(gzip.compress(lines, 6, mtime=0))
        unfinished.rename(folder)
    return files_in(folder)


def commands_of(flags: str, pattern: str, rg: str | None, *, is_compressed: bool) -> dict[str, list[str]]:
    """Returns the command of each program, without the files. That of mrcore is first."""
    installed = Path(sys.executable).with_name("mrcore")
    mrcore = [str(installed)] if installed.exists() else [sys.executable, "-P", "-m", "mrcore"]
    gnu = "zgrep" if is_compressed else "grep"
    commands = {"mrcore": [*mrcore, "grep", flags, "-e", pattern], gnu: [gnu, "-a", flags, "-e", pattern]}
    if rg is not None:
        like_grep = ["--no-config", "--no-unicode", "-a", "--include-zero", *(["-z"] if is_compressed else [])]
        commands["rg -z" if is_compressed else "rg"] = [rg, *like_grep, flags.replace("E", ""), "-e", pattern]
    return commands


def time_commands(commands: dict[str, list[str]], files: Sequence[Path], rounds: int) -> dict[str, list[Usage]]:
    """Returns the usage of each run by program.

    Raises:
        SystemExit: a program has failed, or has given another answer than mrcore.
    """
    runs: dict[str, list[Usage]] = {name: [] for name in commands}
    expected = None
    prepare(files)
    with tempfile.TemporaryDirectory() as folder:
        out = Path(folder, "out")
        for name in ["mrcore", *interleaved(list(commands), rounds)]:
            with out.open("wb") as file:
                usage = measure(
                    [*commands[name], *files],
                    timeout_s=TIMEOUT_S,
                    env=environment(Path(folder)) | {"LC_ALL": "C"},
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                )
            # ripgrep prints several files in the order in which it finishes them.
            answer = out.read_bytes() if len(files) == 1 else b"".join(sorted(out.read_bytes().splitlines(True)))
            os.unlink(out)
            if usage.status not in (0, 1):
                raise SystemExit(f"{name} has failed with status {usage.status}: {commands[name]}")
            if expected is None:  # this first run compiles modules, and is not counted
                expected = answer
            elif answer != expected:
                raise SystemExit(f"{name} has another answer than mrcore: {commands[name]}")
            else:
                runs[name].append(usage)
    return runs


def report(case: str, runs: dict[str, list[Usage]]) -> None:
    for name, usages in runs.items():
        pairs = list(zip(usages, runs["mrcore"], strict=True))
        wall_ratios = [theirs.seconds / ours.seconds for theirs, ours in pairs]
        cells = [
            f"{statistics.median(usage.seconds for usage in usages):.3f}",
            f"{statistics.median(usage.cpu_s for usage in usages):.3f}",
            f"{statistics.median(wall_ratios):.2f} ({min(wall_ratios):.2f} to {max(wall_ratios):.2f})",
            f"{statistics.median(theirs.cpu_s / ours.cpu_s for theirs, ours in pairs):.2f}",
        ]
        print(f"| {case} | {name} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
