"""SourceContract passes a sound source, and finds the usual faults."""

import pytest
from log_source import LogReader, LogSource

from mrcore.testing import SourceContract


def two_logs(folder, kind=LogSource):
    source = kind(folder / "logs", pending_reads=2)
    source.create("0")
    source.create("1")
    return source


class TestLogSource(SourceContract):
    many = 500

    @pytest.fixture
    def source(self, tmp_path):
        return two_logs(tmp_path)

    @pytest.fixture
    def append(self, source):
        return lambda partition, values: source.append(values, str(partition))


class EndsEarly(LogReader):
    def read(self, partition):
        answer = super().read(partition)
        return self.AT_END if answer is self.PENDING else answer


class NeverEnds(LogReader):
    def read(self, partition):
        answer = super().read(partition)
        return self.PENDING if answer is self.AT_END else answer


class AssignsOnce(LogReader):
    def assign(self, partition, offset):
        super().assign(partition, max(offset, self.offsets.get(partition, 0)))


@pytest.mark.parametrize(
    ("reader", "test", "complaint"),
    [
        (EndsEarly, SourceContract.test_messages_come_whole_and_in_order, "AT_END at offset 0 of 508"),
        (NeverEnds, SourceContract.test_a_reader_goes_on_when_a_partition_grows, "stays pending"),
        (AssignsOnce, SourceContract.test_reading_begins_at_any_offset_and_gives_the_same_messages, "^"),
    ],
)
def test_a_faulty_reader_fails(tmp_path, reader, test, complaint):
    source = two_logs(tmp_path)
    source.open_reader = lambda memory: reader(source)
    contract = TestLogSource()
    contract.patience_s = 0.05 if reader is NeverEnds else contract.patience_s
    with pytest.raises(AssertionError, match=complaint):
        test(contract, source, lambda partition, values: source.append(values, str(partition)))
