"""The shared table grows within its limits, and survives bad input."""

import mmap

import pytest
from shared_tables import expected_lines, fill, text_of

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.counting.shared_table import SharedTable, TableFeed, TableUnfit
from mrcore.stages.text.thread_reduce import TableReduce
from mrcore.stages.text.thread_team import ThreadTeam


def test_several_threads_rehash_a_large_table():
    words = [b"%d" % number * (1 + number % 3) for number in range(300_000)]
    documents = [b" ".join(words)] * 4
    team = ThreadTeam(4, lambda: None)
    table = SharedTable("counts", team.size, 1 << 28, 1 << 20, 0)
    fill(team, table, documents, 1 << 16)
    reduce = TableReduce(team, table, 1)
    reduce.group_keys()
    assert text_of(reduce, has_counts=True) == b"".join(line for _, line in expected_lines("counts", documents, 1))


@pytest.mark.parametrize(
    ("text", "reason"),
    [(b" ".join(b"%d" % number for number in range(30_000)), "do not fit"), (b"x" * 6000, "too long")],
    ids=["many keys", "long key"],
)
def test_a_table_refuses_what_exceeds_its_limits(text, reason):
    table = SharedTable("counts", 1, 1 << 20, 1 << 20, 0)
    with pytest.raises(TableUnfit, match=f"{reason}|too many keys"):
        TableFeed(table, "whitespace", False, 5000).feed(text, 0, len(text), True)
    assert table.memory_bytes <= 1 << 20


def test_a_file_that_shrinks_raises_an_error_and_releases_the_lock(tmp_path):
    table = SharedTable("counts", 2, 1 << 26, 1 << 20, 0)
    with open(tmp_path / "text", "w+b") as file:
        file.write(b"word " * 100_000)
        file.flush()
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            file.truncate(8192)
            with pytest.raises(TruncatedError):
                TableFeed(table, "whitespace", False, 100).feed(mapped, 0, len(mapped), True)
    text = b" ".join(b"%d" % number for number in range(5000))  # the table must grow for it
    assert TableFeed(table, "whitespace", False, 100).feed(text, 0, len(text), True) == len(text)
