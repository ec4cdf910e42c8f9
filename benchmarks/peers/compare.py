#!/usr/bin/env python3
"""Times mrcore against its peers by one protocol, and prints a markdown table a job.

    compare.py JOB... [--corpora DIR] [--mrcore PATH] [--peer-python PATH] [--json FILE]      compare.py --list

A ratio says how many times as long as ours the peer took. The exit status is 1 when answers differed or a program
failed; a peer that is not installed is skipped with a line saying what installs it, and where none is left nothing is
timed, unless --alone says so. job_catalog.py lists the jobs, and ../README.md describes the folders.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.peers.harness import peer_environment
from benchmarks.peers.harness.paired_runs import SubjectError, laboratory
from benchmarks.peers.harness.session import Bench, Comparison, Corpus, Job
from benchmarks.peers.job_catalog import JOBS
from benchmarks.peers.job_commands import PEERS
from benchmarks.peers.startup_and_memory import python_of
from mrcore.bench import machine
from mrcore.bench.measure import touchable

ROOT = Path(__file__).resolve().parents[2]
MAKE_CORPUS = ROOT / "benchmarks" / "corpora" / "make.py"
SMALL_TEXT_BYTES = 1024


def main() -> int:
    options = parse_options()
    if options.list:
        for name, job in JOBS.items():
            print(f"{name:20} {job.about}")
        return 0
    here = machine.describe()
    touch_mib = touchable(int(options.touch * 2**30)) >> 20
    settings = {
        "pairs": options.pairs,
        "touch_mib": touch_mib,
        "pair_below": options.pair_below,
        "timeout_s": options.timeout,
    }
    versions, missing = find_versions(options)
    if len(versions) == 1 and not options.alone:
        print(f"compare.py: none of these peers is installed: {'; '.join(missing)}", file=sys.stderr)
        print(
            "compare.py: install one, name others with --peers, or time mrcore by itself with --alone", file=sys.stderr
        )
        return 2
    print(f"- machine: {here}")
    print(f"- settings: {', '.join(f'{key} {value:g}' for key, value in settings.items())}; A B B A, input in the page")
    print("  cache, whole process, two workers or threads unless said otherwise, no fsync asked of anyone")
    for peer in missing:
        print(f"- skipped: {peer}")
    print(f"- versions: {'; '.join(versions.values())}")
    with laboratory(options.work, touch_mib, options.timeout) as room:
        bench = Bench(options, room, versions)
        comparisons = [comparison for name in options.jobs for comparison in play(bench, name, JOBS[name])]
    if options.json:
        options.json.write_text(json.dumps(comparisons))
    return int(bench.failed)


def parse_options() -> argparse.Namespace:
    names = [peer.name for peer in PEERS]
    parser = argparse.ArgumentParser(description="Time mrcore against what its users would pick instead.")
    add = parser.add_argument
    add("jobs", nargs="*", metavar="JOB", help="what to time, see --list")
    add("--list", action="store_true", help="say what jobs there are, and stop")
    add("--corpora", type=Path, metavar="DIR", default=ROOT / "corpora", help="made here when missing (%(default)s)")
    add("--work", type=Path, metavar="DIR", help="where outputs and temporary files go (the system's place for them)")
    add("--mrcore", metavar="PATH", default=default_mrcore(), help="the program (%(default)s)")
    add("--install", action="store_true", help="first make an environment with DuckDB and Polars beside the corpora")
    add("--peer-python", metavar="PATH", help="the Python that has the peers (that of --install, else this one)")
    add("--peers", metavar="LIST", default=",".join(names), help="each NAME or NAME:FORMULATION (%(default)s)")
    add("--questions", metavar="LIST", help="of suites, such as q1,q5 (all)")
    add("--alone", action="store_true", help="time mrcore by itself where no peer is installed")
    add("--pairs", type=int, metavar="N", default=5, help="timed pairs a comparison (%(default)s)")
    add("--started", type=int, metavar="N", default=0, help="of suites, also time N answers in a started process")
    add("--touch", type=float, metavar="GIB", default=4, help="memory touched before every run (%(default)s)")
    add("--pair-below", type=float, metavar="X", default=3, help="pair peers within X times the best (%(default)s)")
    add("--timeout", type=float, metavar="S", default=600, help="seconds that a run may take (%(default)s)")
    add("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    options = parser.parse_args()
    if options.list:
        return options
    options.peers = dict(peer.partition(":")[::2] for peer in options.peers.split(","))  # name -> formulation, or ""
    options.questions = options.questions.split(",") if options.questions else []
    if unknown := sorted({*options.jobs} - {*JOBS} | {*options.peers} - {*names}):
        parser.error(f"no job or peer is called {', '.join(unknown)}")
    if not options.jobs:
        parser.error("name at least one JOB (or --list)")
    if options.pairs < 1:
        parser.error("--pairs must be 1 or more")
    if options.install:
        peer_environment.install(options.corpora)
    installed = peer_environment.python_in(options.corpora)
    options.peer_python = options.peer_python or str(installed if installed.exists() else sys.executable)
    for program in ("mrcore", "peer_python"):
        if (found := shutil.which(getattr(options, program))) is None:
            parser.error(f"{getattr(options, program)} is not a program: --{program.replace('_', '-')} PATH names it")
        setattr(options, program, os.path.abspath(found))  # runs have a working directory of their own
    options.mrcore_python = python_of(options.mrcore)
    return options


def default_mrcore() -> str:
    beside = Path(sys.executable).with_name("mrcore")
    return str(beside) if beside.exists() else "mrcore"


def find_versions(options: argparse.Namespace) -> tuple[dict[str, str], list[str]]:
    """Of mrcore and of every wanted peer that can be run; and of each other one, what installs it.

    Asking also leaves their libraries in the page cache.
    """
    done = subprocess.run([options.mrcore, "--version"], capture_output=True, text=True)
    versions = {"mrcore": done.stdout.strip() or "mrcore, unknown version"}
    missing = []
    for peer in PEERS:
        if peer.name not in options.peers:
            continue
        if version := peer.version(options.peer_python):
            versions[peer.name] = version
        else:
            missing.append(f"{peer.name} ({peer.install or 'it cannot be run here'})")
    return versions, missing


def play(bench: Bench, name: str, job: Job) -> list[Comparison]:
    """Runs a job, and returns its comparisons. Their cases are called JOB, or JOB/CASE."""
    print(f"\n### {name}: {job.about}\n", flush=True)
    try:
        corpus = find_corpus(bench.options.corpora, job.corpus) if job.corpus else small_text(bench.laboratory.work)
        if job.corpus:
            print(f"Corpus {corpus.name}, {corpus.size_bytes:,} bytes, XXH3 {corpus.digest}.\n", flush=True)
        comparisons = job.play(bench, corpus)
    except (SubjectError, subprocess.CalledProcessError) as error:
        bench.failed = True
        print(f"\n**{error}**", flush=True)
        return []
    return [comparison | {"case": f"{name}/{comparison['case']}".rstrip("/")} for comparison in comparisons]


def find_corpus(folder: Path, wanted: str) -> Corpus:
    command = [sys.executable, str(MAKE_CORPUS), wanted, "--into", str(folder)]
    line = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    name, digest, size_bytes, path = line.rstrip("\n").split("\t")
    return Corpus(name, digest, int(size_bytes), Path(path).resolve())


def small_text(work: Path) -> Corpus:
    path = work / "small.txt"
    path.write_bytes((b"the quick brown fox jumps over the lazy dog\n" * SMALL_TEXT_BYTES)[:SMALL_TEXT_BYTES])
    return Corpus("small text", "not pinned", SMALL_TEXT_BYTES, path)


if __name__ == "__main__":
    sys.exit(main())
