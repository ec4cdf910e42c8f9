"""Mutants: small defects, each with the one test that must fail of it. ``make mutants`` runs them.

    python -m tests.mutants.mutants [NAME ...]

A suite that is cut down could lose its power without anybody seeing it: coverage says what runs, not what is
checked. So ``table.toml`` holds defects of engine, kernels, storage and runtime as old and new text of a file, and
the test that sees it, which is never a slow one. Each is planted in a copy of mrcore, which is built, and its test is
run there and must fail; before that, all the tests must pass on a copy without any. It needs what builds mrcore, in
this environment.

Exit status 1 when one lives. Costs about five seconds each.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
STORE = "build/units"
BUILT_FROM = ("build_native.py", "setup.py", "pyproject.toml", "README.md", "LICENSE")
TEST_FAILED = 1  # pytest's status; others say that it could not run


class Mutant(NamedTuple):
    """A defect.

    Attributes:
        name: of its kind.
        file: that it is in, from the root of the repository.
        old: text that occurs there once.
        new: the same, with the defect.
        test: node id of the test that fails of it.
    """

    name: str
    file: str
    old: str
    new: str
    test: str

    @property
    def is_compiled(self) -> bool:
        """It is in what the kernels are built from."""
        return not self.file.endswith(".py")


def mutants() -> list[Mutant]:
    """All of them."""
    with open(HERE / "table.toml", "rb") as file:
        return [Mutant(**entry) for entry in tomllib.load(file)["mutant"]]


def plant(mutant: Mutant, text: str) -> str:
    """The file's text with the defect.

    Raises:
        ValueError: the old text is not there once: the code has changed, and the table is to follow.
    """
    if text.count(mutant.old) != 1:
        raise ValueError(f"{mutant.name}: its old text occurs {text.count(mutant.old)} times in {mutant.file}")
    return text.replace(mutant.old, mutant.new)


def copy_tree(folder: Path) -> None:
    """What is compiled and run, and the products that are there: linked, for a build replaces and never writes them."""
    junk = shutil.ignore_patterns("__pycache__")
    for name in ("mrcore", "csrc"):
        shutil.copytree(ROOT / name, folder / name, ignore=junk)
    for name in BUILT_FROM:
        shutil.copyfile(ROOT / name, folder / name)
    shutil.copytree(ROOT / STORE, folder / STORE, copy_function=os.link, ignore=shutil.ignore_patterns("new-*"))


def run_tests(folder: Path, tests: list[str]) -> subprocess.CompletedProcess[str]:
    """Runs tests of this repository on the mrcore of a folder."""
    words = [sys.executable, "-P", "-m", "pytest", "-x", "-q", "-n", "0", "-p", "no:cacheprovider", *tests]
    env = os.environ | {"PYTHONPATH": str(folder), "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.run(words, cwd=ROOT, env=env, capture_output=True, text=True, check=False)


def build(folder: Path) -> None:
    """Builds the kernels of a copy: what has no defect is taken from its store, see ``build_native.py``.

    Raises:
        CalledProcessError: it does not compile.
    """
    words = [sys.executable, "-P", "setup.py", "--quiet", "build_ext", "--inplace"]
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        print(done.stdout, done.stderr)
        done.check_returncode()


def hunt(mutant: Mutant) -> str:
    """What is wrong; empty: the test has found it."""
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as name:
        folder = Path(name)
        copy_tree(folder)
        path = folder / mutant.file
        path.write_text(plant(mutant, path.read_text()))
        if mutant.is_compiled:
            build(folder)
        done = run_tests(folder, [mutant.test])
    if done.returncode == TEST_FAILED:
        return ""
    return "LIVES" if done.returncode == 0 else f"the test did not run:\n{done.stdout}{done.stderr}"


def main() -> int:
    """Hunts those that are named, or all; 1 if one lives."""
    chosen = [mutant for mutant in mutants() if mutant.name in sys.argv[1:] or not sys.argv[1:]]
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as sound:
        copy_tree(Path(sound))
        build(Path(sound))
        done = run_tests(Path(sound), sorted({mutant.test for mutant in chosen}))
    if done.returncode:
        print(f"without any defect:\n{done.stdout}{done.stderr}")
        return 1
    living = 0
    for mutant in chosen:
        said = hunt(mutant)
        living += bool(said)
        print(f"{mutant.name:50} {said or 'found'}", flush=True)
    print(f"{len(chosen)} defects, {living} not found")
    return 1 if living or not chosen else 0


if __name__ == "__main__":
    sys.exit(main())
