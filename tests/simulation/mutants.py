"""Mutants: defects that a simulator has to find within so many seeds, by a law that each of them names.

    python -m tests.simulation.mutants [--write] [NAME ...]

``mutants.txt`` has those of the scheduler, ``checked_mutants.txt`` those that concern checked results, and
``tests/streaming/epochs/mutants.txt`` those of the ledger of streams: a name and what is wrong, the law, the seed where
it is known to be found, the file, and the lines that change, as in a patch. The command plays seeds from the first one
on with each of them, or with those that are named, until a law is broken, and prints which and where; ``--write`` takes
the seeds down, so that the tests need not search. Exit status 1 when one lives, or another law than the named one has
found it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from mrcore.testing.checkers import laws
from tests.simulation.planted import planted

TEXT = Path(__file__).with_name("mutants.txt")
CHECKED = Path(__file__).with_name("checked_mutants.txt")
STREAMS = Path(__file__).parents[1] / "streaming" / "epochs" / "mutants.txt"
SEEDS = 300


class Mutant(NamedTuple):
    """A defect.

    Attributes:
        name, about: what is wrong, in a word and in a sentence.
        law: that finds it.
        seed: that finds it, as far as is known.
        file: of mrcore.
        old, new: what stands there, and what is planted.
    """

    name: str
    about: str
    law: str
    seed: int
    file: str
    old: str
    new: str


class Found(NamedTuple):
    """How a mutant was found: the law that was broken, or an empty word, the seed, and what the law said."""

    law: str
    seed: int
    text: str = ""


def mutants(text: Path = TEXT) -> list[Mutant]:
    """All of a file, in its order."""
    return [_read(block) for block in text.read_text().rstrip("\n").split("\n\n")]


def _read(block: str) -> Mutant:
    head, law, file, *lines = block.split("\n")
    name, _, about = head.partition(": ")
    law, _, seed = law.partition(", seed ")
    old = "\n".join(line[1:] for line in lines if line[0] != "+")
    new = "\n".join(line[1:] for line in lines if line[0] != "-")
    return Mutant(name, about, law, int(seed or 0), file, old, new)


def hunt(mutant: Mutant, seeds: range = range(SEEDS), play: Callable[[int], object] = laws.try_seed) -> Found:
    """Plays stories with a mutant until a law is broken.

    Raises:
        ValueError: the mutant does not fit the code any more.
    """
    with planted(mutant.file, mutant.old, mutant.new):
        for seed in seeds:
            try:
                play(seed)
            except laws.BrokenLawError as error:
                return Found(error.law, seed, error.text)
    return Found("", seeds.stop)


def main() -> int:
    """Hunts those that are named, or all; 1 if one lives or is found by another law."""
    sys.path.append(str(Path(__file__).parents[1] / "support"))  # as pytest does
    import checked_world
    import epoch_world

    return (
        _hunt_all(TEXT, range(SEEDS), laws.try_seed)
        | _hunt_all(CHECKED, range(SEEDS), checked_world.try_seed)
        | _hunt_all(STREAMS, range(10 * SEEDS), epoch_world.try_seed)
    )


def _hunt_all(path: Path, seeds: range, play: Callable[[int], object]) -> int:
    names = [word for word in sys.argv[1:] if word != "--write"]
    text = path.read_text()
    wrong = 0
    for mutant in mutants(path):
        if names and mutant.name not in names:
            continue
        found = hunt(mutant, seeds, play)
        wrong += found.law != mutant.law
        said = f"{found.law}, seed {found.seed}" if found.law else "LIVES"
        other = "" if found.law == mutant.law else f"  (not {mutant.law}): {found.text}"
        print(f"{mutant.name:45} {said}{other}", flush=True)
        head = f"{mutant.name}: {mutant.about}\n{mutant.law}"
        for known in (head + "\n", f"{head}, seed {mutant.seed}\n"):
            text = text.replace(known, f"{head}, seed {found.seed}\n", 1)
    if "--write" in sys.argv:
        path.write_text(text)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
