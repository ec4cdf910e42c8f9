"""The native Parquet scan gives the right rows, however a file is written and divided."""

import datetime
import itertools
import os
import random
import subprocess
import sys
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import each

import mrcore as mr
from mrcore.engine.operators.row_spec import Sampling
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.spec import RowSource, Span
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.parquet.parquet_footer import open_footer
from mrcore.formats.parquet.pyarrow_reader import ParquetFile
from mrcore.formats.row_form import Column, Parquet
from mrcore.formats.schemas.table_columns import find_table_columns
from mrcore.kernels.values.columns import BATCH

EPOCH = datetime.datetime(1970, 1, 1)
MAKERS = [
    (pa.bool_(), lambda n: n % 3 == 0),
    (pa.int8(), lambda n: n % 256 - 128),
    (pa.uint16(), lambda n: n % 65536),
    (pa.int32(), lambda n: n - 2**30),
    (pa.uint32(), lambda n: 2 * n),
    (pa.int64(), lambda n: n * 2**31 - 2**62),
    (pa.uint64(), lambda n: n << 31),
    (pa.float32(), lambda n: n % 999 / 8),
    (pa.float64(), lambda n: n / 7),
    (pa.string(), lambda n: f"é{n}" * (n % 4)),
    (pa.binary(), lambda n: n.to_bytes(5) * (n % 3)),
    (pa.date32(), lambda n: EPOCH.date() + datetime.timedelta(n % 60000 - 30000)),
    *[(pa.timestamp(unit, "UTC"), lambda n: EPOCH + datetime.timedelta(seconds=n - 2**30)) for unit in ("ms", "ns")],
    *[(pa.decimal128(digits, 2), lambda n: Decimal(n % 10**8 - 10**7).scaleb(-2)) for digits in (9, 18, 38)],
]
NULLS = [
    lambda dice, row: False,
    lambda dice, row: dice.random() < 0.01,
    lambda dice, row: dice.random() < 0.9,
    lambda dice, row: row // 700 % 2 == 0,
    lambda dice, row: True,
]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def random_table(dice, rows):
    """Each type, with a random number of different values and a random pattern of nulls."""
    fields = []
    arrays = []
    for number, (kind, make) in enumerate(MAKERS):
        numbers = [dice.randrange(2**31) for _ in range(dice.choice([1, 5, 300, rows]))]
        values = dice.choices([make(one) for one in numbers], k=rows)
        is_null = dice.choice(NULLS)
        arrays.append(pa.array([None if is_null(dice, row) else values[row] for row in range(rows)], kind))
        fields.append(pa.field(f"c{number}", kind, bool(arrays[-1].null_count) or dice.random() < 0.5))
    return pa.table(arrays, pa.schema(fields))


def by_pyarrow(table, path, dice):
    def encoding(kind):
        if kind in (pa.string(), pa.binary()):
            return dice.choice(["PLAIN", "DELTA_LENGTH_BYTE_ARRAY", "DELTA_BYTE_ARRAY"])
        if pa.types.is_integer(kind) or pa.types.is_date(kind):
            return dice.choice(["PLAIN", "DELTA_BINARY_PACKED", "BYTE_STREAM_SPLIT"])
        other = "RLE" if kind == pa.bool_() else "PLAIN" if pa.types.is_timestamp(kind) else "BYTE_STREAM_SPLIT"
        return dice.choice(["PLAIN", other])

    encodings = {field.name: encoding(field.type) for field in table.schema if dice.random() < 0.5}
    pq.write_table(
        table,
        path,
        dice.choice([None, 1500]),
        use_dictionary=sorted({*table.column_names} - {*encodings}),
        column_encoding=encodings,
        compression=dice.choice(["none", "snappy", "gzip", "lz4", "zstd"]),
        data_page_version=dice.choice(["1.0", "2.0"]),
        data_page_size=dice.choice([500, None]),
        write_batch_size=333,
        dictionary_pagesize_limit=dice.choice([2000, None]),
        write_page_checksum=dice.random() < 0.5,
        store_decimal_as_integer=dice.random() < 0.5,
        use_deprecated_int96_timestamps=dice.random() < 0.3,
        write_page_index=dice.random() < 0.5,
    )


def by_duckdb(table, path, dice):
    codec = dice.choice(["uncompressed", "snappy", "gzip", "lz4_raw", "zstd"])
    version = dice.choice(["v1", "v2"])
    rows = dice.choice([2048, 10**6])
    options = f"compression {codec}, parquet_version {version}, row_group_size {rows}"
    with pytest.importorskip("duckdb").connect() as connection:
        connection.register("given", table)
        connection.execute(f"copy given to '{path}' (format parquet, {options})")


def by_polars(table, path, dice):
    polars = pytest.importorskip("polars")
    frame = polars.from_arrow(table)
    frame.with_columns(category=frame["c9"].cast(polars.Categorical)).write_parquet(
        path,
        compression=dice.choice(["uncompressed", "snappy", "gzip", "lz4", "zstd"]),
        row_group_size=dice.choice([None, 1500]),
        data_page_size=dice.choice([500, None]),
    )


def spans_of(path, count):
    size = os.path.getsize(path)
    ends = [size * number // count for number in range(count + 1)]
    return [Span(os.fsencode(path), *pair, size, balanced_bytes=size // count) for pair in itertools.pairwise(ends)]


def scanned(span, columns, limit=1 << 30, **more):
    """The rows of a span with their numbers, and the reader."""
    reader = ParquetReader(RowSource((span,), Parquet(), tuple(columns), **more), limit, folder=b".")
    found = []
    for _ in reader.batches(span):
        rows, numbers = reader.rows_at()
        found += zip(numbers, rows, strict=True)
    return found, reader


def without_pyarrow(monkeypatch):
    monkeypatch.setattr(
        ParquetReader, "_open_with_pyarrow", lambda *arguments: pytest.fail(f"pyarrow reads {arguments}")
    )


SOAK = [pytest.param(one, 150, marks=pytest.mark.soak) for one in (by_pyarrow, by_duckdb, by_polars)]


@pytest.mark.parametrize(("write", "files"), [(by_pyarrow, 3), *SOAK])
def test_random_files_give_the_columns_of_pyarrow_and_the_rows_that_were_written(monkeypatch, write, files):
    without_pyarrow(monkeypatch)
    for seed in range(files):
        dice = random.Random(seed)
        path = f"{seed}.parquet"
        table = random_table(dice, dice.choice([2100, 3500] if seed < 3 else [1, 1024, 5000]))
        write(table, path, dice)
        columns = find_table_columns(find_inputs((path,)), open_footer)
        assert columns == find_table_columns(find_inputs((path,)), ParquetFile), seed
        table = table.append_column("category", table["c9"]) if write is by_polars else table
        naive = [pa.timestamp("us") if pa.types.is_timestamp(kind) else kind for kind in table.schema.types]
        expected = table.cast(pa.schema(zip(table.column_names, naive, strict=True))).to_pylist()
        limit = dice.choice([0, 1 << 30])  # without memory, all pages are in temporary files
        found = [row for span in spans_of(path, dice.randint(1, 4)) for row in scanned(span, columns, limit)[0]]
        assert found == list(enumerate(expected)), seed


N = Column("n", "int")
ROWS = 20 * BATCH


@pytest.mark.slow
@each(("group_rows", "compression"), [(ROWS, "snappy"), (3000, "snappy"), (ROWS, "brotli")])
def test_balanced_spans_have_each_row_once_and_about_as_many(group_rows, compression):
    path = f"{group_rows}{compression}"
    pq.write_table(pa.table({"n": range(ROWS)}), path, group_rows, compression=compression)
    for count in 2, 7, 45:
        found = [scanned(span, [N])[0] for span in spans_of(path, count)]
        assert [*itertools.chain(*found)] == [(row, {"n": row}) for row in range(ROWS)]
        assert max(map(len, found)) <= ROWS / count * 1.13 + BATCH


def test_balance_counts_only_the_columns_and_row_groups_that_are_read():
    dice = random.Random(1)
    ballast = [dice.randbytes(100) if row < 2 * BATCH else b"" for row in range(ROWS)]
    pq.write_table(pa.table({"n": range(ROWS), "ballast": ballast}), "x", BATCH)
    assert [len(scanned(span, [N])[0]) for span in spans_of("x", 4)] == [ROWS // 4] * 4
    readers = [scanned(span, [N], where=((mr.col("n") >= 16 * BATCH).made,))[1] for span in spans_of("x", 4)]
    assert [reader.rows for reader in readers] == [BATCH] * 4
    assert sum(reader.pruned for reader in readers) == 16
    unprobed = (((mr.col("n") < 9 * BATCH) | (mr.col("n") >= 10 * BATCH)).made,)
    readers = [scanned(span, [N], where=unprobed)[1] for span in spans_of("x", 3)]
    assert (sum(one.rows for one in readers), sum(one.pruned for one in readers)) == (ROWS - BATCH, 1)


def test_other_spans_own_the_row_groups_that_begin_in_them():
    pq.write_table(pa.table({"n": range(ROWS)}), "x")
    size = os.path.getsize("x")
    assert [len(scanned(Span(b"x", *ends, size), [N])[0]) for ends in [(0, 5), (5, size)]] == [ROWS, 0]


def test_samples_and_row_numbers_in_errors_do_not_depend_on_spans():
    texts = pa.array([b"\xff" if row == 15_000 else b"a" for row in range(ROWS)]).view(pa.string())
    pq.write_table(pa.table({"n": range(ROWS), "text": texts}), "x")
    sample = Sampling(0.1, 7)
    (whole,), parts = [[scanned(span, [N], sample=sample)[0] for span in spans_of("x", count)] for count in (1, 3)]
    assert [*itertools.chain(*parts)] == whole and 0 < len(whole) < ROWS // 5
    assert whole == scanned(spans_of("x", 1)[0], [N], sample=sample, whole=True, as_batches=True)[0]  # by pyarrow
    with pytest.raises(mr.InputError, match="text that is not UTF-8: x, row 15001, column text"):
        scanned(spans_of("x", 3)[2], [Column("text", "string")])


def test_the_sample_for_splitters_spreads_over_one_row_group():
    pq.write_table(pa.table({"n": range(ROWS)}), "x")
    batches = ParquetReader(RowSource((), Parquet(), (N,)), 1 << 30).sample(b"x", 4)
    assert [columns.values(0)[0] for columns in batches][::2] == list(range(0, ROWS, ROWS // 4))


def test_long_rows_come_in_small_batches():
    pq.write_table(pa.table({"text": [f"{row}" + "x" * 100_000 for row in range(100)]}), "x")
    (span,) = spans_of("x", 1)
    reader = ParquetReader(RowSource((span,), Parquet(), (Column("text", "string"),)), 1 << 30)
    assert [columns.rows for columns in reader.batches(span)] == [20] * 5


def test_words_and_ngrams_of_values_that_exceed_the_buffer():
    values = ["a b", "c " * 200_000 + "d", None, "", "e\n" * 200_000, "a"]
    pq.write_table(pa.table({"text": values}), "x.parquet")
    words = mr.read_parquet("x.parquet").field("text").words().count().collect(mr.Inline())
    assert [count for _, count in words] == [2, 1, 200_000, 1, 200_000]
    pairs = mr.read_parquet("x.parquet").field("text").ngrams(2).count().collect(mr.Inline())
    assert [count for _, count in pairs] == [1, 199_999, 1]


def test_plain_columns_beside_nested_ones_are_scanned_natively(monkeypatch):
    pq.write_table(pa.table({"list": [[1, 2], []], "struct": [{"a": 1, "b": 2}] * 2, "n": [3, 4]}), "x.parquet")
    rows = mr.read_parquet("x.parquet")
    assert "\nscan       native Parquet\n" in rows.explain()
    groups = rows.group_by("struct.a").agg(n=mr.count())
    assert "\nscan       pyarrow: column 'struct.a' is nested\n" in groups.explain()
    assert "\nscan       native Parquet\n" in rows.select("n").explain()
    without_pyarrow(monkeypatch)
    assert rows.select("n").collect(mr.Inline()) == [{"n": 3}, {"n": 4}]


def test_explain_counts_the_files_that_pyarrow_reads():
    for name in "snappy", "brotli":
        pq.write_table(pa.table({"n": [1]}), f"{name}.parquet", compression=name)
    rows = mr.read_parquet("*.parquet")
    assert "scan       pyarrow for 1 of 2 files, native for the rest: Brotli compression\n" in rows.explain()
    assert rows.collect(mr.Inline()) == [{"n": 1}] * 2


@pytest.mark.slow
def test_no_process_of_a_job_loads_pyarrow_or_numpy(folder):
    for name in "pyarrow", "numpy":
        (folder / f"{name}.py").write_text("open('loaded', 'w').close()\nraise ImportError")
    pq.write_table(random_table(random.Random(1), 100), "x.parquet")
    program = """if True:
        import mrcore as mr
        rows, local = mr.read_parquet("x.parquet"), mr.Local(workers=2)
        rows.where(mr.col("c3") > 0).group_by("c9").agg(n=mr.sum("c16")).write_csv("out/", executor=local)
        print(len(rows.sort_by("c5").collect(local)), len(rows.filter(lambda row: row).collect(local)))"""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([os.fspath(folder), os.environ.get("PYTHONPATH", "")])}
    done = subprocess.run([sys.executable, "-P", "-c", program], env=environment, capture_output=True, check=False)
    assert (done.stdout, done.stderr, (folder / "loaded").exists()) == (b"100 100\n", b"", False)
