"""``mrcore simulate``: simulates cluster failures from a seed, and reports any violated scheduler invariant."""

from __future__ import annotations

import argparse
import time

from mrcore.cli.parser import Commands, add_command
from mrcore.cli.printing.output import write_note, write_out
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.testing.stories.story import Story

SEEDS_MAX = 1 << 32


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore simulate``."""
    parser = add_command(
        verbs,
        "simulate (--seed N | --seeds A:B) [options]",
        "test the scheduler in a deterministic simulation",
        "mrcore simulate --seeds 0:20\nmrcore simulate --seed 7 --verbose",
        "The simulation runs mrcore's real scheduler, journal and protocol code with faulty networks and disks, and "
        "with workers that are slow, crash or lie. The same seed always gives the same run. The exit status is 1 if "
        "an invariant is violated.",
    )
    seeds = parser.add_mutually_exclusive_group(required=True)
    seeds.add_argument("--seed", metavar="N", type=_seed, help="run one simulation")
    seeds.add_argument("--seeds", metavar="A:B", type=_seeds, help="run seeds A to B - 1; stop at the first violation")
    parser.add_argument("--verbose", action="store_true", help="print the full trace (with --seed)")
    parser.add_argument("--coverage", action="store_true", help="print how often each kind of event happened")
    parser.set_defaults(run=run)


def _seed(text: str) -> int:
    if not text.isdecimal() or int(text) >= SEEDS_MAX:
        raise argparse.ArgumentTypeError(f"not a seed: {text!r}: write a number from 0 to {SEEDS_MAX - 1}")
    return int(text)


def _seeds(text: str) -> range:
    first, colon, last = text.partition(":")
    if not colon:
        raise argparse.ArgumentTypeError(f"not a range of seeds: {text!r}: write FIRST:END, as in 0:300")
    return range(_seed(first), _seed(last))


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs one simulation per seed. Returns 1 at the first violated invariant, and otherwise 0."""
    from mrcore.testing.checkers.law import BrokenLawError
    from mrcore.testing.checkers.laws import declared, try_seed
    from mrcore.testing.world.trace import Trace

    if arguments.verbose and arguments.seed is None:
        raise UsageError("--verbose prints a single run: use --seed N")
    seeds = [arguments.seed] if arguments.seed is not None else arguments.seeds
    if not seeds:
        raise UsageError("the range of seeds is empty: write --seeds A:B with A below B")
    coverage = declared()
    started = time.monotonic()
    simulated_ns = 0
    story = None
    for seed in seeds:
        trace = Trace(0, _print_trace) if arguments.verbose else Trace()
        try:
            story = try_seed(seed, trace)
        except BrokenLawError as error:
            trace.flush()
            if not arguments.verbose:
                write_note(trace.text().rstrip("\n"))
            write_note(f"seed {seed} violates the invariant {error.law}: {error.text}")
            write_note(f"mrcore simulate --seed {seed} --verbose")
            return 1
        coverage.merge(story.coverage)
        simulated_ns += story.ended_ns
    if arguments.coverage:
        write_out(coverage.table().rstrip("\n"))
    if arguments.seed is not None and story is not None:
        write_out(_summary_line(story))
    else:
        seconds = time.monotonic() - started
        write_out(
            f"{len(seeds)} runs, {simulated_ns / 3.6e12:.1f} simulated hours in {seconds:.1f} s: no invariant violated"
        )
    return 0


def _print_trace(lines: str) -> None:
    write_out(lines.rstrip("\n"))


def _summary_line(story: Story) -> str:
    """Returns a one-line summary of a simulation: its duration, trace length, job outcomes and trace digest."""
    outcomes = ", ".join(f"{job} {outcome}" for job, outcome in story.outcomes.items())
    lines = f"{len(story.trace):,} lines"
    digest = story.trace.digest()
    return f"seed {story.seed}: {story.ended_ns / 1e9:.1f} s, {lines}, {outcomes}; digest {digest}"
