"""What the programs of ``window_counts.py`` share. Each is run as PROGRAM CASE INPUT FOLDER, and writes FOLDER/out."""

from pathlib import Path

COLUMNS = ("ts", "key", "value")
WINDOW_S = 10
DISORDER_S = 5


def events_in(folder: str | Path, case: str) -> Path:
    """Returns the input file of a case. CSV has no header."""
    return Path(folder, "events.parquet" if case == "parquet" else "events.csv")
