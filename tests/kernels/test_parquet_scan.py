"""Where the batches of the native Parquet scan end."""

import os

import pyarrow as pa
import pyarrow.parquet as pq
from each import each

from mrcore.engine.row_spec import Sampling
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.spec import RowSource, Span
from mrcore.formats.row_form import Column, Parquet


@each(("width", "sample", "options"), [
    (1, None, {}), (1, Sampling(0.3, 1), {}), (150, None, {}), (150, Sampling(0.6, 1), {"compression": "none"}),
    (1, None, {"use_dictionary": False, "column_encoding": "DELTA_BYTE_ARRAY"}),
])  # fmt: skip
def test_batches_for_a_table_end_where_those_of_pyarrow_do(tmp_path, monkeypatch, width, sample, options):
    """The pages of Parquet output end with batches, so its bytes would depend on the reader."""
    monkeypatch.setattr("mrcore.formats.parquet_footer.RECORD_BATCH_BYTES", 2_000_000)
    texts = [None if row % 9 == 0 else f"{row:05}" * width for row in range(7000)]
    path = tmp_path / f"{width}{len(options)}{sample}"
    pages = {"data_page_size": 1000, "write_batch_size": 300, "dictionary_pagesize_limit": 5000}
    pq.write_table(pa.table({"text": texts}), path, 5000, **pages, **options)
    span = Span(os.fsencode(path), 0, path.stat().st_size, path.stat().st_size)
    source = RowSource((span,), Parquet(), (Column("text", "string"),), sample=sample, to_table=True)
    found = [columns.values(0) for columns in ParquetReader(source, 1 << 30).batches(span)]
    with monkeypatch.context() as patch:
        patch.setattr("mrcore.engine.scan.parquet_rows.leaves_of", lambda *_: "a test")
        assert found == [columns.values(0) for columns in ParquetReader(source, 1 << 30).batches(span)]
