"""What all jobs share: the session with its settings, the corpora, and the tables that are printed."""

import argparse
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.peers import job_commands
from benchmarks.peers.harness.paired_runs import Laboratory, Run

Comparison = dict[str, Any]  # see benchmarks/published/results.py


@dataclass(frozen=True, slots=True)
class Corpus:
    name: str
    digest: str
    size_bytes: int
    path: Path


@dataclass(slots=True)
class Bench:
    """The settings, the programs that are installed, and whether anything failed so far."""

    options: argparse.Namespace
    laboratory: Laboratory
    versions: dict[str, str]
    failed: bool = False

    def peers(self) -> list[job_commands.Peer]:
        return [peer for peer in job_commands.PEERS if peer.name in self.versions]


@dataclass(frozen=True, slots=True)
class Job:
    """What compare.py knows by a name. Without a corpus, it gets a text of a kilobyte."""

    about: str
    corpus: str | None
    play: Callable[[Bench, Corpus], list[Comparison]]


def comparison(case: str, ours: Sequence[Run], peer: str | None = None, theirs: Sequence[Run] = ()) -> Comparison:
    """Returns runs as ``--json`` has them. compare.py puts the name of the job before the case."""

    def costs(runs: Sequence[Run]) -> list[dict[str, float]]:
        return [{"seconds": run.seconds, "cpu_s": run.cpu_s, "memory_bytes": run.memory_bytes} for run in runs]

    title = peer and job_commands.PEER_TITLES.get(peer, peer)
    return {"case": case, "peer": title, "ours": costs(ours), "theirs": costs(theirs)}


def print_header(*titles: str) -> None:
    print_row(*titles)
    print_row(*["---"] * len(titles))


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f}-{max(values):.2f})"
