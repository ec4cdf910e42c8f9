"""Record batches of the native scan, against pyarrow."""

from __future__ import annotations

import pytest

from mrcore.corpus.native_batches import NativeBatches
from mrcore.corpus.tables import open_table
from mrcore.formats.row_form import Parquet

arrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")


@pytest.mark.parametrize(("codec", "odd_text"), [("snappy", b""), ("snappy", b"\xff"), ("brotli", b"")])
def test_each_row_comes_once_also_if_pyarrow_takes_over(tmp_path, codec, odd_text):
    texts = [b"%d " % row * 250 if row % 9 else None for row in range(5000)]
    texts[3900] = odd_text
    ids = [row or None for row in range(len(texts))]
    path = tmp_path / "a.parquet"
    table = arrow.table({"id": ids, "text": arrow.array(texts).view(arrow.string())})
    parquet.write_table(table, path, compression=codec, row_group_size=4000)
    with path.open("rb") as stored:
        file, _ = open_table(stored.fileno(), bytes(path), Parquet())
        native = NativeBatches(file, stored.fileno(), bytes(path), Parquet(), ["id", "text"], bytes(tmp_path))
        batches = [batch for group in file.row_groups for batch in native.batches(group)]
    assert (len(batches) > 2) == (codec == "snappy")  # pyarrow makes one of each row group
    assert [value for batch in batches for value in batch["id"].to_pylist()] == ids
    assert [value for batch in batches for value in batch["text"].view(arrow.binary()).to_pylist()] == texts
