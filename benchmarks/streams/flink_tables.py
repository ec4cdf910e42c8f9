"""How all jobs in Flink SQL are set up. Python only submits them: all rows stay in Java.

As mrcore does, a job takes an exactly-once checkpoint to files every ten seconds. The other settings favour Flink:
state is on the heap and not in RocksDB, memory is not limited to mrcore's budget, objects are reused, and Java has its
collector for throughput.
"""

import os
from pathlib import Path

from pyflink.table import EnvironmentSettings, TableEnvironment

JAVA_OPTIONS = "-XX:+UseParallelGC -Xms2g -Xmx4g"
SETTINGS = {
    "parallelism.default": "1",
    "table.local-time-zone": "UTC",
    "execution.checkpointing.interval": "10 s",
    "execution.checkpointing.mode": "EXACTLY_ONCE",
    "execution.checkpointing.storage": "filesystem",
    "state.backend.type": "hashmap",
    "pipeline.object-reuse": "true",
    "taskmanager.memory.managed.size": "512m",  # Windows buffer their rows there.
    "restart-strategy.type": "none",  # With checkpoints, a failing job would restart for ever.
    "rest.bind-address": "127.0.0.1",
    "jobmanager.bind-host": "127.0.0.1",
    "taskmanager.bind-host": "127.0.0.1",
}
SOURCE = "CREATE TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = '{format}')"
SINK = """
    CREATE TABLE answer WITH (
        'connector' = 'filesystem', 'path' = '{path}', 'format' = 'json',
        'json.timestamp-format.standard' = 'ISO-8601', 'json.encode.decimal-as-plain-number' = 'true')
    AS {query}
"""


class FlinkJob:
    """A job in streaming mode that keeps its files in a folder."""

    def __init__(self, folder: Path) -> None:
        # Java ignores TMPDIR.
        os.environ["JVM_ARGS"] = f"{JAVA_OPTIONS} -Djava.io.tmpdir={folder.resolve()}"
        self._folder = folder.resolve()
        self._tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
        checkpoints = {"execution.checkpointing.dir": (self._folder / "checkpoints").as_uri()}
        for key, value in (SETTINGS | checkpoints).items():
            self._tables.get_config().set(key, value)

    def add_source(self, table: str, columns: list[str], path: Path, file_format: str) -> None:
        uri = path.resolve().as_uri()
        self._tables.execute_sql(SOURCE.format(table=table, columns=", ".join(columns), path=uri, format=file_format))

    def run(self, query: str) -> None:
        """Writes the rows of a query to ``out`` as JSON lines, until its input ends."""
        self._tables.execute_sql(SINK.format(path=(self._folder / "out").as_uri(), query=query)).wait()


def event_time(column: str, disorder_s: int) -> str:
    """Returns the definition of the column ``happened`` and its watermark, from a column of milliseconds."""
    watermark = f"WATERMARK FOR happened AS happened - INTERVAL '{disorder_s}' SECOND"
    return f"happened AS TO_TIMESTAMP_LTZ({column}, 3), {watermark}"
