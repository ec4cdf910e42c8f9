"""A record filter omits exactly the listed positions, or exactly the others, in any order of records."""

from array import array

from hypothesis import given
from hypothesis import strategies as st

from mrcore.kernels.python.record_filter import RecordFilter


@given(st.sets(st.integers(0, 40)), st.lists(st.integers(0, 30)), st.integers(0, 10), st.booleans())
def test_it_admits_what_a_set_would(listed, offsets, base, runs_only_listed):
    records = RecordFilter(array("q", sorted(listed)), bool, runs_only_listed=runs_only_listed, base=base)
    admitted = [offset for offset in offsets if records.admits(offset)]
    assert admitted == [offset for offset in offsets if (base + offset in listed) == runs_only_listed]
    assert records.current == (base + admitted[-1] if admitted else -1)
