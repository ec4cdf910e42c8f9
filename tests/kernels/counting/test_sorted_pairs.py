"""The bigrams and postings of a shared table, against those of plain Python."""

import pytest
from shared_tables import check_random_text, expected_lines, fill, text_of

from mrcore.kernels.counting.shared_table import SharedTable
from mrcore.stages.text.thread_reduce import TableReduce
from mrcore.stages.text.thread_team import ThreadTeam


@pytest.mark.parametrize("mode", ["bigrams", "documents", "occurrences"])
@pytest.mark.parametrize("seed", range(6))
def test_lines_are_those_of_plain_counts(monkeypatch, mode, seed):
    check_random_text(monkeypatch, mode, seed)


def test_a_word_of_many_documents_is_listed_for_each():
    """A thread remembers only the low byte of the last document that had a word."""
    documents = [b"all rare" if number % 255 in (0, 1) else b"all" for number in range(800)]
    team = ThreadTeam(1, lambda: None)
    table = SharedTable("documents", 1, 1 << 28, 1 << 20, 0)
    fill(team, table, documents, 100)
    reduce = TableReduce(team, table, 1)
    reduce.group_pairs([b"d%d" % number for number in range(len(documents))])
    assert text_of(reduce, has_counts=False) == b"".join(line for _, line in expected_lines("documents", documents, 1))
