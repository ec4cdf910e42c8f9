"""Column files are divided among tasks by their work, whatever their number."""

import pytest

from mrcore.base.config import MIB
from mrcore.engine.spec import Span
from mrcore.runtime.stages.materialized_splits import equal_splits


@pytest.mark.parametrize(
    ("sizes", "tasks"), [([], 0), ([50] * 16, 1), ([40 * MIB], 4), ([MIB, 39 * MIB, 50], 4), ([20 * MIB] * 16, 8)]
)
def test_every_byte_is_in_one_of_equal_splits(sizes, tasks):
    files = [Span(b"%d" % number, 0, size, size) for number, size in enumerate(sizes)]
    splits = equal_splits(files, sum(sizes), 4, is_native=True)
    assert len(splits) == tasks
    read = [0] * len(files)
    spans = [span for split in splits for span in split]
    for span in spans:
        assert span.start == read[int(span.path)]
        read[int(span.path)] = span.stop
    assert read == sizes and spans == sorted(spans, key=lambda span: int(span.path))
    shares = [sum(span.stop - span.start for span in split) for split in splits]
    assert max(shares, default=0) - min(shares, default=0) <= len(splits)
