"""Jobs whose output must not depend on who runs them: the same on one machine, on a cluster, and on other engines."""

from __future__ import annotations

import hashlib
from pathlib import Path

PYTHON = """\
import os, time
import mrcore as mr

def last(row):
    while os.path.exists("hold"):
        open("ran", "a").close()
        time.sleep(0.01)
    return row["n"], row["k"]

def pipeline(inputs):
    rows = mr.read_csv(inputs)
    joined = rows.join(rows.group_by("v").agg(n=mr.count()), on="v")
    sums = joined.map(last).reduce_by_key(mr.Sum())
    return sums.map(lambda pair: (pair[1] % 5, pair[0])).reduce_by_key(mr.Sum())
"""
PIPELINE = "run", "job.py:pipeline", "in.csv"
JOBS = {"words": ("wordcount", "in"), "index": ("index", "in"), "two shuffles and a join": PIPELINE}
"""Arguments of the command, by what they do."""


def write_jobs(folder: Path) -> None:
    """Writes what :data:`JOBS` read into the folder where they run.

    The functions of :data:`PIPELINE` wait as long as there is a file ``hold`` where they run, and make a file ``ran``.
    """
    (folder / "job.py").write_text(PYTHON)
    (folder / "in").write_text("\n".join(f"{number % 97} {number % 89} {number}" for number in range(20_000)))
    rows = [f"{number},{number % 30}" for number in range(300)]
    (folder / "in.csv").write_text("\n".join(["k,v", *rows, ""]))


def digests(path: Path) -> dict[str, str]:
    """Digest of a file, or of every file of an output folder but ``_identity``, which says how the job was run."""
    files = [path] if path.is_file() else [file for file in path.iterdir() if file.name != "_identity"]
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in files}
