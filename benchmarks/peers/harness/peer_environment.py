"""An environment of the benchmarks' own, so that peers never become a part of mrcore's."""

import subprocess
import sys
import venv
from pathlib import Path

PACKAGES = ("duckdb", "polars", "pyarrow", "numpy", "tpchgen-cli")


def python_in(corpora: Path) -> Path:
    """Returns the Python of the environment, which need not be there."""
    return corpora / "peers" / "bin" / "python"


def install(corpora: Path) -> None:
    """Makes the environment beside the corpora, with the newest releases.

    Raises:
        subprocess.CalledProcessError: a package could not be installed.
    """
    python = python_in(corpora)
    print(f"installing {', '.join(PACKAGES)} into {python.parents[1]}", file=sys.stderr)
    if not python.exists():
        venv.create(python.parents[1], with_pip=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--upgrade", *PACKAGES], check=True)
