"""Runs the script of a published measurement at a small size, and checks that it reports what the tables show."""

import importlib
import json
import subprocess
import sys
from pathlib import Path

import pytest

BENCHMARKS = Path(__file__).resolve().parents[2] / "benchmarks"
UNINSTALLED_PEERS = {"Flink", "Spark", "Bytewax", "Quix Streams"}

# Preparing a run calls sync(), which would wait for all that other programs on this machine write.
UNPREPARED = """
import os, runpy, sys
import mrcore.bench.measure

mrcore.bench.measure.prepare = lambda *arguments: None
del sys.argv[0]
sys.path.insert(0, os.path.dirname(sys.argv[0]))
runpy.run_path(sys.argv[0], run_name="__main__")
"""


def rehearse(name, folder, *words):
    """Runs the measurement with this name, with these words in the place of its own."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(BENCHMARKS)
        tables = importlib.import_module("published.catalog").TABLES
    rows = [row for table in tables.values() for row in table if row.measurement.name == name]
    script = BENCHMARKS / rows[0].measurement.script
    report = folder / "report.json"
    command = [sys.executable, "-P", "-c", UNPREPARED, script, *map(str, words), "--json", report]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    comparisons = json.loads(report.read_text())
    for row in rows:
        cases = [f"{row.verb}/{form}" for form in row.FORMATS] if hasattr(row, "verb") else [row.case]
        for case in cases:
            _check_row(row, case, comparisons, script)


def _check_row(row, case, comparisons, script):
    peer = getattr(row, "peer", None)
    if peer in UNINSTALLED_PEERS:
        assert f'"{peer}"' in script.read_text()
        peer = None
    shown = [entry for entry in comparisons if entry["case"] == case and peer in (None, entry["peer"])]
    assert shown, row.title
    for entry in shown:
        assert entry["ours"] and len(entry["theirs"]) == (len(entry["ours"]) if entry["peer"] else 0)
        assert all(set(row.quantities()) <= set(run) for run in entry["ours"] + entry["theirs"]), row.title
