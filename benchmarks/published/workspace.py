"""What measurements need before they start: environments, inputs and servers. Each is made once, in one folder."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

BENCHMARKS = Path(__file__).resolve().parents[1]
ROOT = BENCHMARKS.parent


@dataclass(frozen=True, slots=True)
class Resource:
    """A folder in the workspace. Among the words of a command, it stands for the path of ``member`` in that folder.

    Attributes:
        make: fills the folder, which exists and is empty.
        packages: those of an environment whose versions are recorded with the results.
    """

    name: str
    make: Callable[[Workspace, Path], None]
    member: str = ""
    packages: tuple[str, ...] = ()

    def __truediv__(self, member: str) -> Resource:
        return Resource(self.name, self.make, member, self.packages)

    def __str__(self) -> str:
        return str(Path("DATA", self.name, self.member))


Word = str | Path | Resource


class Workspace:
    """The folder that keeps the resources between runs.

    Args:
        python: of an existing environment, which takes the place of :data:`PYTHON`.
    """

    def __init__(self, folder: Path, python: Path | None = None) -> None:
        self.folder = folder.resolve()
        self._python = python

    def provide(self, resource: Resource) -> Path:
        """Returns the path of a resource, and makes it first if it is missing."""
        if resource == PYTHON and self._python is not None:
            return self._python
        folder = self.folder / resource.name
        # Environments cannot be renamed, so markers beside the folder say whose it is, and whether it is whole.
        started = folder.with_name(f"{folder.name}.started")
        finished = folder.with_name(f"{folder.name}.finished")
        if not (finished.exists() and folder.exists()):
            print(f"making {folder}", file=sys.stderr, flush=True)
            if started.exists():
                shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            started.touch()
            resource.make(self, folder)
            started.rename(finished)
        return folder / resource.member

    def resolve(self, words: Sequence[Word]) -> list[str]:
        """Returns a command with the path of each resource in its place."""
        return [str(self.provide(word) if isinstance(word, Resource) else word) for word in words]

    def run(self, *words: Word) -> None:
        """Runs a command that makes something.

        Raises:
            subprocess.CalledProcessError: it has failed.
        """
        subprocess.run(self.resolve(words), check=True, stdin=subprocess.DEVNULL)

    def output_of(self, *words: Word) -> str:
        """Returns what a command prints."""
        return subprocess.run(self.resolve(words), check=True, stdout=subprocess.PIPE, text=True).stdout

    def versions_in(self, python: Resource) -> dict[str, str]:
        """Returns the versions of the packages that an environment names and has."""
        installed = json.loads(self.output_of(python, "-m", "pip", "list", "--format=json"))
        versions = {package["name"].lower().replace("_", "-"): package["version"] for package in installed}
        return {name: versions[name] for name in python.packages if name in versions}


def environment(name: str, peers: Sequence[str], others: Sequence[str] = (), python: str | None = None) -> Resource:
    """Returns the Python of a virtual environment with the newest releases of some packages.

    Args:
        peers: the packages whose versions are recorded, by their names alone.
        others: further requirements.
        python: the version of Python to take from conda-forge, for peers that have no build for the running one.
    """

    def make(workspace: Workspace, folder: Path) -> None:
        if python is None:
            workspace.run(sys.executable, "-m", "venv", folder)
        else:
            folder.rmdir()  # micromamba refuses a folder that it has not made
            create = ("micromamba", "create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge")
            workspace.run(*create, "--prefix", folder, f"python={python}", "pip")
        # pip compiles fastText, whose source lacks the header cstdint. The variable replaces Python's own flags, and
        # without optimization fastText is many times slower. pip's cache may hold such a build, made for the tests.
        flags = "CXXFLAGS=-O3 -DNDEBUG -include cstdint"
        install = (folder / "bin/python", "-m", "pip", "install", "--quiet", "--no-cache-dir")
        workspace.run("env", flags, *install, *peers, *others)

    return Resource(f"environments/{name}", make, "bin/python", tuple(peers))


def made_by(name: str, *command: Word) -> Resource:
    """Returns a folder that a command fills. It gets the folder as its last argument."""
    return Resource(name, lambda workspace, folder: workspace.run(*command, folder))


_EXTRAS = "arrow,fast,tokens,html,hub,stores,kafka,postgres,service,cluster"

PYTHON = environment(
    "main",
    [
        "chdb",
        "duckdb",
        "polars",
        "dask",
        "pyspark",
        "fasttext-wheel",
        "fastwarc",
        "resiliparse",
        "pydivsufsort",
        "trafilatura",
        "tokenizers",
        "obstore",
        "confluent-kafka",
        "psycopg",
    ],
    [f"{ROOT}[{_EXTRAS}]", "dask[bag]", "numpy", "tpchgen-cli", "warcio", "matplotlib", "pytest"],
)
"""Runs the scripts. It has mrcore as users install it, and the peers that can share an environment with it."""

SERVERS = made_by("servers", ROOT / "tests/stores/install")
"""Kafka, PostgreSQL and MinIO, as the tests have them."""
