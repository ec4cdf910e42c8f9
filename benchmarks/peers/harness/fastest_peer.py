"""Finds the fastest peer for a task in trial runs, and times it against mrcore.

Every formulation of every peer runs once, and the promising ones once more; each peer's fastest is then timed against
ours in pairs. A trial run is stopped once it is too slow to be promising. A formulation that --peers names goes
straight to the pairs. No ratio is printed when an answer differs from another.
"""

import math
import statistics
from dataclasses import dataclass, replace

from benchmarks.peers.answer_checks.readers import Answer
from benchmarks.peers.harness.paired_runs import Run, Subject, SubjectError
from benchmarks.peers.harness.session import Bench, Comparison, Corpus, comparison, print_header, print_row, spread
from benchmarks.peers.job_commands import Ours, Peer, Task

THREADS = 2  # of the peers; mrcore has as many workers in its commands
TRIAL_FACTOR_MIN = 1.5  # of the best peer's time
TRIAL_LIMIT_MIN_S = 10  # so that the small variant of a job checks the answer of every formulation


@dataclass(frozen=True, slots=True)
class Race:
    task: Task
    ours: Ours
    against: tuple[str, ...] | None = None  # these peers only

    def play(self, bench: Bench, corpus: Corpus) -> list[Comparison]:
        if not self.rivals(bench) and not bench.options.alone:
            raise SubjectError("no installed peer can do this job: see what was skipped, or time it with --alone")
        ours = self.ours(bench.options.mrcore, corpus.path)
        named = self.named(bench, corpus)
        print_header("first run, or the faster of two", "seconds", "MB/s", "CPU s", "peak MiB of a process", "answer")
        first = {ours.name: bench.laboratory.run(ours)}
        print_first(bench, ours.name, first, corpus)
        best = self.scout(bench, corpus, first)
        print(f"\nOur answer: {first[ours.name].answer}\n")

        paired = [subject for subject in best if is_promising(bench, first[subject.name], first)] + named
        times = ("A s, median (range)", "B s, median (range)", "B / A, median (range)")
        print_header("A", "B", *times, "A uses", "B uses")
        return [compare(bench, ours, theirs) for theirs in paired]

    def rivals(self, bench: Bench) -> list[Peer]:
        """The peers that are installed and can do it."""
        known = [peer for peer in bench.peers() if self.task in peer.formulations]
        return [peer for peer in known if self.against is None or peer.name in self.against]

    def named(self, bench: Bench, corpus: Corpus) -> list[Subject]:
        """The formulations that --peers names."""
        named = []
        for peer in self.rivals(bench):
            if formulation := bench.options.peers[peer.name]:
                known = peer.subjects(self.task, bench.options.peer_python, corpus.path, THREADS)
                if formulation not in known:
                    raise SubjectError(f"{peer.name} has no formulation {formulation} of this job: {', '.join(known)}")
                named.append(known[formulation])
        return named

    def scout(self, bench: Bench, corpus: Corpus, first: dict[str, Run]) -> list[Subject]:
        """Each peer's fastest formulation with the right answer, the fastest peer first; the runs go to ``first``.

        One run would let a hiccup of the machine choose a peer's slower formulation, in our favour: whatever has a
        chance gets a second.
        """
        answer = next(iter(first.values())).answer
        best = []
        for peer in self.rivals(bench):
            if bench.options.peers[peer.name]:
                continue
            right = []
            for subject in peer.subjects(self.task, bench.options.peer_python, corpus.path, THREADS).values():
                try:
                    trial = replace(bench.laboratory, timeout_s=trial_limit_s(bench, first))
                    first[subject.name] = trial.run(subject)
                    if is_promising(bench, first[subject.name], first):
                        again = bench.laboratory.run(subject)
                        first[subject.name] = min(first[subject.name], again, key=lambda run: run.seconds)
                except SubjectError as error:
                    print_row(subject.name, "", "", "", "", str(error).splitlines()[0].replace("|", "/"))
                    bench.failed |= not error.is_timeout
                    continue
                print_first(bench, subject.name, first, corpus)
                if first[subject.name].answer == answer:
                    right.append(subject)
            if right:
                best.append(min(right, key=lambda subject: first[subject.name].seconds))
        return sorted(best, key=lambda subject: first[subject.name].seconds)


def is_promising(bench: Bench, run: Run, first: dict[str, Run]) -> bool:
    """Whether a peer's run is near enough to the best peer's so far."""
    limit: float = bench.options.pair_below * best_peer_s(first)
    return run.seconds <= limit


def trial_limit_s(bench: Bench, first: dict[str, Run]) -> float:
    """When the next trial run is stopped. A longer one would not be promising, so the same peers go on to the pairs."""
    factor: float = max(bench.options.pair_below, TRIAL_FACTOR_MIN)
    return min(bench.laboratory.timeout_s, max(factor * best_peer_s(first), TRIAL_LIMIT_MIN_S))


def best_peer_s(first: dict[str, Run]) -> float:
    return min((run.seconds for name, run in first.items() if not name.startswith("mrcore")), default=math.inf)


def print_first(bench: Bench, name: str, first: dict[str, Run], corpus: Corpus) -> None:
    run = first[name]
    answer = next(iter(first.values())).answer
    bench.failed |= run.answer != answer
    print_row(
        name,
        f"{run.seconds:.2f}",
        f"{corpus.size_bytes / run.seconds / 1e6:.0f}",
        f"{run.cpu_s:.2f}",
        f"{run.rss_bytes >> 20}",
        verdict(run, answer),
    )


def verdict(run: Run, answer: Answer | None) -> str:
    """Whether a run's answer is ours; how near it is where that may differ."""
    if run.answer != answer or run.answer is None:
        return f"DIFFERS: {run.answer}"
    return f"as ours, fractions off by {run.answer.error}" if run.answer.error else "as ours"


def compare(bench: Bench, ours: Subject, theirs: Subject) -> Comparison:
    """Runs pairs, and prints a line of the table about them; no ratio when any answer differs from another."""
    pairs = bench.laboratory.pairs(ours, theirs, bench.options.pairs)
    seconds = [spread([run.seconds for run in runs]) for runs in (pairs.a, pairs.b)]
    if len(pairs.answers()) > 1:
        bench.failed = True
        print_row(ours.name, theirs.name, *seconds, "no ratio: answers differ", "", "")
    else:
        print_row(ours.name, theirs.name, *seconds, f"**{spread(pairs.ratios())}**", usage(pairs.a), usage(pairs.b))
    peer = theirs.name.partition(" ")[0]  # the formulation follows
    return comparison("", pairs.a, peer, pairs.b)


def usage(runs: list[Run]) -> str:
    """The median processor time and, of watched runs, the peak private memory of all processes together."""
    cpu = f"{statistics.median(run.cpu_s for run in runs):.2f} CPU s"
    peaks = [run.memory_bytes for run in runs if run.is_watched]
    return f"{cpu}, {max(peaks) >> 20} MiB" if peaks else cpu
