"""What the programs of ``kafka_source.py`` share. Each is run as PROGRAM CASE INPUT FOLDER, and writes FOLDER/out."""

from __future__ import annotations

import json
from pathlib import Path
from typing import NamedTuple

WINDOW_MS = 60_000
TOTAL_DIVISOR = 100
"""A running total is emitted when it is a multiple of this."""
AVRO_SCHEMA = {
    "type": "record",
    "name": "Purchase",
    "fields": [{"name": "ts", "type": "long"}, {"name": "user", "type": "string"}, {"name": "amount", "type": "int"}],
}


class Topic(NamedTuple):
    """The input, as a file in the folder INPUT describes it."""

    brokers: str
    name: str
    partition_count: int
    message_count: int
    registry: str

    def write(self, folder: Path) -> None:
        (folder / "topic.json").write_text(json.dumps(self))

    @classmethod
    def read(cls, folder: str) -> Topic:
        return cls(*json.loads(Path(folder, "topic.json").read_text()))


def output_file(folder: str) -> Path:
    """Returns a new, empty file for a program's JSON lines."""
    path = Path(folder, "out", "part-0")
    path.parent.mkdir()
    path.touch()
    return path
