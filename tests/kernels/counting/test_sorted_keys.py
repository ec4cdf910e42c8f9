"""The sorted keys of a shared table, against counts in plain Python."""

import pytest
from shared_tables import check_random_text, fill, text_of

from mrcore.kernels.counting.shared_table import SharedTable
from mrcore.stages.text.thread_reduce import TableReduce
from mrcore.stages.text.thread_team import ThreadTeam


@pytest.mark.parametrize("mode", ["keys", "counts"])
@pytest.mark.parametrize("seed", range(6))
def test_lines_are_those_of_plain_counts(monkeypatch, mode, seed):
    check_random_text(monkeypatch, mode, seed)


@pytest.mark.soak
def test_a_count_may_be_too_high_to_be_stored_beside_its_key():
    text = b"a " * (1 << 24)
    team = ThreadTeam(2, lambda: None)
    table = SharedTable("counts", team.size, 1 << 28, 1 << 20, 0)
    fill(team, table, [*[text] * 64, b"a b"], 1 << 20)
    reduce = TableReduce(team, table, 1)
    reduce.group_keys()
    assert text_of(reduce, has_counts=True) == b"a\t1073741825\nb\t1\n"
