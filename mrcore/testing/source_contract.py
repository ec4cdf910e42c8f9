"""Conformance tests that every :class:`mrcore.StreamSource` must pass.

Run them with pytest. For more detailed assertion failures, call
``pytest.register_assert_rewrite("mrcore.testing.source_contract")``.
"""

from __future__ import annotations

import contextlib
import json
import time
from typing import Any

from mrcore.connectors.messages.enumerator import list_partitions
from mrcore.connectors.messages.partition import checked_messages
from mrcore.connectors.source_reader import ReadStatus
from mrcore.dataflow.executors import Local
from mrcore.dataflow.readers.messages import read_source
from mrcore.dataflow.unbounded.stream_ends import ForEachEpoch
from mrcore.engine.udf.pickling import dump_program, load_program
from mrcore.errors import Unavailable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from mrcore.connectors.source_reader import SourcePartition, SourceReader
    from mrcore.connectors.sources import StreamSource

    Append = Callable[[int, Sequence[bytes]], None]
    Read = list[tuple[int, bytes | None]]

MEMORY = 16 << 20


class SourceContract:
    """A pytest suite for your :class:`mrcore.StreamSource`.

    Subclass it, and define the fixtures ``source`` and ``append``. Both must refer to the same two partitions, which
    are empty at the start of each test.

    ``append(partition, values)`` adds messages to partition 0 or 1, in the order of ``source.partitions()``, and
    returns when a reader could get them.

    Attributes:
        odd_values: unusual messages that the source must deliver unchanged.
        many: the number of messages in a long partition; it must be more than a single read returns.
        patience_s: how many seconds a reader may keep returning ``PENDING`` before the test fails.

    Example:
        ``Journal`` is your source, and ``server`` your fixture. pytest runs the inherited tests.

        >>> import pytest
        >>> class TestJournal(mr.testing.SourceContract):
        ...     @pytest.fixture
        ...     def source(self, server):
        ...         return Journal(server.address)
        ...
        ...     @pytest.fixture
        ...     def append(self, server):
        ...         return lambda partition, values: server.add(partition, values)
        ...
    """

    odd_values: Sequence[bytes] = (b"", b" ", b"a\nb", b"\r\n", b"\0", b"\xff\xfe", "é€".encode(), b"x" * 100_000)
    many: int = 20_000
    patience_s: float = 60.0

    def _partitions(self, source: StreamSource) -> list[SourcePartition]:
        with contextlib.closing(source):
            partitions = list(list_partitions(source).values())
        assert len(partitions) == 2, "the fixture must have two partitions"
        return partitions

    @contextlib.contextmanager
    def _reader(self, source: StreamSource) -> Iterator[SourceReader]:
        with contextlib.closing(source.open_reader(MEMORY)) as reader:
            yield reader

    def _read(self, reader: SourceReader, name: str, offset: int, end: int) -> tuple[Read, int]:
        """Reads as a stream does, until the partition is at its end. Returns the messages and the next offset.

        Args:
            end: an offset that the partition is known to reach.
        """
        messages: Read = []
        deadline_s = time.monotonic() + self.patience_s
        began_s = time.monotonic()
        while True:
            assert time.monotonic() < deadline_s, f"timed out: partition {name} stays pending at offset {offset}"
            try:
                result = reader.read(name)
            except Unavailable:
                result = ReadStatus.PENDING
            assert result is not ReadStatus.OUT_OF_RANGE, (
                f"read() returned OUT_OF_RANGE, but offset {offset} of partition {name} is valid"
            )
            if result is ReadStatus.AT_END and time.monotonic() - reader.confirmation_age(name) >= began_s:
                assert offset >= end, (
                    f"read() returned AT_END at offset {offset} of {end}: return PENDING, or messages up to the end"
                )
                return messages, offset
            if isinstance(result, ReadStatus):
                time.sleep(0.002)
                continue
            offset = checked_messages(reader, result, offset).next_offset
            messages += zip(result.offsets, result.values, strict=True)

    def _read_all(self, source: StreamSource, number: int) -> Read:
        """Returns (offset, value) for every message of partition ``number``, using a new reader."""
        partition = self._partitions(source)[number]
        with self._reader(source) as reader:
            reader.assign(partition.name, partition.first)
            return self._read(reader, partition.name, partition.first, partition.end)[0]

    def test_an_empty_partition_is_at_its_end(self, source: StreamSource) -> None:
        """A reader reports the end of an empty partition, which otherwise would never become idle."""
        assert [partition.end - partition.first for partition in self._partitions(source)] == [0, 0]
        assert self._read_all(source, 0) == []

    def test_partitions_keep_their_names_and_ids_as_they_grow(self, source: StreamSource, append: Append) -> None:
        """Appending messages changes only the end offset of their partition."""
        before = self._partitions(source)
        append(1, [b"a", b"b"])
        after = self._partitions(source)
        assert [(partition.name, partition.log_id, partition.first) for partition in after] == [
            (partition.name, partition.log_id, partition.first) for partition in before
        ]
        assert after[0].end == before[0].end
        assert after[1].end >= before[1].end + 2

    def test_messages_come_whole_and_in_order(self, source: StreamSource, append: Append) -> None:
        """Messages arrive unchanged and in order, and the end is not reported while messages remain."""
        values = [*self.odd_values, *[b"%d" % number for number in range(self.many)]]
        append(0, values)
        messages = self._read_all(source, 0)
        assert [value for _, value in messages] == values
        offsets = [offset for offset, _ in messages]
        assert offsets == sorted(set(offsets))

    def test_a_reader_goes_on_when_a_partition_grows(self, source: StreamSource, append: Append) -> None:
        """A reader that has reported the end of a partition still delivers messages appended later."""
        name, first = self._partitions(source)[0][:2]
        with self._reader(source) as reader:
            reader.assign(name, first)
            offset = self._read(reader, name, first, first)[1]
            append(0, [b"late"])
            messages = self._read(reader, name, offset, self._partitions(source)[0].end)[0]
        assert [value for _, value in messages] == [b"late"]

    def test_reading_begins_at_any_offset_and_gives_the_same_messages(
        self, source: StreamSource, append: Append
    ) -> None:
        """A reader can seek to any offset, as replay requires, and drops what it prefetched before ``assign``."""
        append(0, [b"%d" % number for number in range(self.many)])
        all_messages = self._read_all(source, 0)
        partition = self._partitions(source)[0]
        with self._reader(source) as reader:
            for index in (self.many // 2, 1, self.many - 1):
                offset = all_messages[index][0]
                reader.assign(partition.name, all_messages[0][0])
                with contextlib.suppress(Unavailable):
                    reader.read(partition.name)
                reader.assign(partition.name, offset)
                assert self._read(reader, partition.name, offset, partition.end)[0] == all_messages[index:]

    def test_one_partition_is_read_while_another_waits(self, source: StreamSource, append: Append) -> None:
        """One partition can be read to its end regardless of the backlog of the others, as replay requires."""
        values = [[b"%d %d" % (partition, number) + bytes(500) for number in range(self.many)] for partition in (0, 1)]
        append(0, values[0])
        append(1, values[1])
        partitions = self._partitions(source)
        with self._reader(source) as reader:
            for partition in partitions:
                reader.assign(partition.name, partition.first)
            for partition, expected in zip(partitions[::-1], values[::-1], strict=True):
                messages = self._read(reader, partition.name, partition.first, partition.end)[0]
                assert [value for _, value in messages] == expected

    def test_a_copy_is_the_same_source(self, source: StreamSource, append: Append) -> None:
        """The source can be pickled for workers after listing its partitions, and the copy reads the same data."""
        append(0, [b"a"])
        partitions = list(source.partitions())
        copy = load_program(dump_program(source))
        assert (copy.name, self._partitions(copy)) == (source.name, partitions)
        assert self._read_all(copy, 0) == self._read_all(source, 0)

    def test_a_stream_has_each_message_once(self, source: StreamSource, append: Append, tmp_path: Path) -> None:
        """Each message arrives exactly once when the stream is stopped and then resumed with two workers."""
        rows: list[Any] = []
        dataset = read_source(source, schema={"n": int}, follow=True, metadata=bool(source.metadata_columns))
        sink = ForEachEpoch(lambda epoch, found: rows.extend(found))
        for run in (0, 1):
            for partition in (0, 1):
                first = 100 * (2 * run + partition)
                append(partition, [json.dumps({"n": number}).encode() for number in range(first, first + 100)])
            stream: Any = dataset.submit(sink, state=tmp_path / "state", executor=Local(workers=1 + run))
            while not run and not rows:
                with contextlib.suppress(TimeoutError):
                    stream.wait(0.01)
            (stream.drain if run else stream.stop)()
        assert sorted([row["n"] for row in rows]) == list(range(400))
