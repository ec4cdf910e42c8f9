"""Where the batches of the native Parquet scan end."""

import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import each

from mrcore.engine.operators.row_spec import Sampling
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.spec import RowSource, Span
from mrcore.formats.row_form import Column, Parquet
from mrcore.kernels.formats.parquet_scan import BATCH_BYTES


@each(
    ("width", "sample", "options"),
    [
        (1, None, {}),
        (1, Sampling(0.3, 1), {}),
        (150, None, {}),
        (150, Sampling(0.6, 1), {"compression": "none"}),
        (1, None, {"use_dictionary": False, "column_encoding": "DELTA_BYTE_ARRAY"}),
    ],
)
def test_batches_for_a_function_end_where_those_of_pyarrow_do(tmp_path, monkeypatch, width, sample, options):
    """The function sees where they end, so its result could depend on the reader."""
    monkeypatch.setattr("mrcore.formats.parquet.parquet_footer.RECORD_BATCH_BYTES", 2_000_000)
    texts = [None if row % 9 == 0 else f"{row:05}" * width for row in range(7000)]
    path = tmp_path / f"{width}{len(options)}{sample}"
    pages = {"data_page_size": 1000, "write_batch_size": 300, "dictionary_pagesize_limit": 5000}
    pq.write_table(pa.table({"text": texts}), path, 5000, **pages, **options)
    span = Span(os.fsencode(path), 0, path.stat().st_size, path.stat().st_size)
    source = RowSource((span,), Parquet(), (Column("text", "string"),), sample=sample, as_batches=True)
    found = [columns.values(0) for columns in ParquetReader(source, 1 << 30).batches(span)]
    with monkeypatch.context() as patch:
        patch.setattr("mrcore.engine.scan.parquet_rows.leaves_of", lambda *_: "a test")
        assert found == [columns.values(0) for columns in ParquetReader(source, 1 << 30).batches(span)]


def test_batches_of_long_dictionary_strings_are_small(tmp_path):
    """DuckDB does not record the size that a chunk has when it is decoded."""
    path = tmp_path / "x"
    texts = [letter * 100_000 for letter in "abc"] * 400
    database = pytest.importorskip("duckdb").connect()
    database.register("texts", pa.table({"text": texts}))
    database.execute(f"copy texts to '{path}' (format parquet, string_dictionary_page_size_limit 1000000)")
    assert pq.read_metadata(path).row_group(0).column(0).has_dictionary_page
    span = Span(os.fsencode(path), 0, path.stat().st_size, path.stat().st_size)
    reader = ParquetReader(RowSource((span,), Parquet(), (Column("text", "string"),)), 1 << 30)
    found = [[text[0] for text in columns.values(0)] for columns in reader.batches(span)]
    assert "".join(map("".join, found)) == "abc" * 400
    assert max(map(len, found)) == BATCH_BYTES // 100_004
