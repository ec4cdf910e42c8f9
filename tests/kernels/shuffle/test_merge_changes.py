"""Merges of groups of which only those come out that have changed, against plain Python."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.errors import CorruptionError
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge, encode_bytes_record, first_key

COUNTS = States([("rows", "int", 0)])
small_groups = st.dictionaries(st.sampled_from([b"a", b"b", b"c" * 9]), st.lists(st.sampled_from([b"1", b"22"])))


def records_of(groups: dict[bytes, list[bytes]]) -> bytes:
    """Groups of a row for each value, and their series (``csrc/aggregates/mr_series.h``): how often each value
    occurs.
    """
    made = []
    for key, values in sorted(groups.items()):
        made.append(encode_bytes_record(key, bytes([1 + len(values)])))
        made += [encode_bytes_record(key + one, bytes([0, values.count(one)])) for one in sorted({*values})]
    return b"".join(made)


@given(st.lists(small_groups, min_size=2, max_size=4), st.integers(1, 3))
def test_a_merge_of_changes_emits_only_groups_in_the_latest_runs(
    runs: list[dict[bytes, list[bytes]]], first: int
) -> None:
    first = min(first, len(runs) - 1)
    wanted = {}
    for key in {key for run in runs[first:] for key in run}:
        parts = [run[key] for run in runs if key in run]
        wanted[key] = b"".join(
            [encode_bytes_record(key, bytes([sum(1 + len(part) for part in parts)]))]
            + [
                encode_bytes_record(key + one, bytes([0, sum(part.count(one) for part in parts)]))
                for one in sorted({value for part in parts for value in part})
            ]
        )
    merge = Merge([[records_of(run)] for run in runs], "records", kind="states", states=COUNTS, changed_from=first)
    assert b"".join(map(bytes, merge)) == b"".join([wanted[key] for key in sorted(wanted)])


def test_first_key_reads_a_block_and_refuses_a_corrupt_one() -> None:
    assert first_key(encode_bytes_record(b"", b"x")) == b""
    assert first_key(encode_bytes_record(b"ab", b"") + encode_bytes_record(b"c", b"")) == b"ab"
    for broken in (b"", b"\x05a"):
        with pytest.raises(CorruptionError):
            first_key(broken)
