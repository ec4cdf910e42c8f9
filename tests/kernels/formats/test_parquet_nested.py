"""The native scan of nested Parquet columns. Its reference is the Python objects of which pyarrow wrote the file."""

import datetime
import random
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import InputError
from mrcore.formats.arrow.arrow_cells import cells_of, layout_of
from mrcore.formats.arrow.arrow_types import STORED, name_of
from mrcore.formats.row_form import Column, Parquet
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.kernels.values.cell_types import nested_type

LEAVES = {
    pa.int8(): [-128, 0, 127],
    pa.uint16(): [0, 65535],
    pa.uint32(): [1, 2**32 - 1],
    pa.int64(): [-(2**63), 7],
    pa.uint64(): [3, 2**64 - 1],
    pa.float32(): [0.5, float("inf")],
    pa.float64(): [-0.0, 0.1],
    pa.bool_(): [True, False],
    pa.string(): ["", "a", "é" * 8, "x" * 17, "y" * 126, "z" * 127],
    pa.large_binary(): [b"", b"\xff\0", b"b" * 300],
    pa.date32(): [datetime.date.min, datetime.date.max],
    pa.timestamp("ms"): [datetime.datetime(1900, 1, 1), datetime.datetime(2030, 5, 6, 7)],
}


def random_field(rng, name, depth):
    shape = rng.choice(["list", "list", "struct", "map"]) if depth else "leaf"
    if shape == "leaf":
        kind = rng.choice([*LEAVES, *[pa.string()] * 4])
    elif shape == "struct":
        kind = pa.struct([random_field(rng, key, rng.randrange(depth)) for key in "abc"[: rng.randint(1, 3)]])
    elif shape == "map":
        kind = pa.map_(pa.string(), random_field(rng, "value", depth - 1))
    else:
        kind = pa.list_(random_field(rng, "element", depth - 1))
    return pa.field(name, kind, nullable=rng.random() < 0.7)


def random_value(rng, field):
    kind = field.type
    if field.nullable and rng.random() < 0.15:
        return None
    if pa.types.is_struct(kind):
        return {child.name: random_value(rng, child) for child in kind}
    if pa.types.is_map(kind):
        return [(key, random_value(rng, kind.item_field)) for key in "kl"[: rng.randrange(3)]]
    if pa.types.is_list(kind):
        return [random_value(rng, kind.value_field) for _ in range(rng.randrange(4))]
    return rng.choice(LEAVES[kind])


def write_random(rng, path, rows, compression):
    field = random_field(rng, "v", rng.randint(1, 3))
    values = [random_value(rng, field) for _ in range(rows)]
    pq.write_table(
        pa.table({"v": values}, pa.schema([field])),
        path,
        compression=compression,
        use_dictionary=rng.random() < 0.5,
        dictionary_pagesize_limit=rng.choice([100, 1 << 20]),
        data_page_version=rng.choice(["1.0", "2.0"]),
        data_page_size=rng.choice([50, 1 << 20]),
        write_batch_size=rng.choice([7, 1024]),
        row_group_size=rng.choice([700, 10_000]),
    )
    return field.type, values


def scan(path, kind):
    """Returns the objects and the cells of the column ``v``, which share one cursor."""
    stored = Column("stored", "binary", path=("v",), arrow=STORED + name_of(kind, ""))
    source = RowSource((), Parquet(), (Column("v", nested_type(layout_of(kind))), stored))
    size = path.stat().st_size
    objects = []
    cells = []
    for batch in ParquetReader(source, 1 << 26).batches(Span(bytes(path), 0, size, size)):
        objects += batch.values(0)
        cells += batch.values(1)
    return objects, cells


@pytest.fixture
def only_native(monkeypatch):
    monkeypatch.delattr(ParquetReader, "_read_with_pyarrow")


@pytest.mark.parametrize("seeds", [range(30), pytest.param(range(30, 400), marks=pytest.mark.soak)])
def test_random_types_give_the_cells_that_arrays_give(tmp_path, only_native, seeds):
    for seed in seeds:
        rng = random.Random(seed)
        path = tmp_path / f"{seed}.parquet"
        rows = (0, 1, 1023, 1024, 1025, 2500)[seed % 6]
        kind, values = write_random(rng, path, rows, rng.choice(["none", "snappy"]))
        cells = cells_of(pa.array(values, kind), layout_of(kind), checks_values=False).to_pylist()
        assert scan(path, kind) == (values, cells), seed


@pytest.mark.parametrize("encoding", ["PLAIN", "DELTA_BYTE_ARRAY", "DELTA_LENGTH_BYTE_ARRAY"])
def test_rows_larger_than_pages_and_buffers_are_read(tmp_path, only_native, encoding):
    values = [["a"], list(map(str, range(60_000))), None, ["x" * 700_000, None], []] * 2
    path = tmp_path / "long.parquet"
    encodings = {"v.list.element": encoding}
    pq.write_table(pa.table({"v": values}), path, use_dictionary=False, column_encoding=encodings, data_page_size=999)
    assert scan(path, pa.list_(pa.string()))[0] == values


@pytest.mark.parametrize("seeds", [range(6), pytest.param(range(6, 250), marks=pytest.mark.soak)])
def test_damaged_pages_give_an_error_or_all_rows(tmp_path, seeds):
    for seed in seeds:
        rng = random.Random(seed)
        path = tmp_path / f"{seed}.parquet"
        kind, _ = write_random(rng, path, 60, "none")
        sound = path.read_bytes()
        pages_end = len(sound) - 8 - int.from_bytes(sound[-8:-4], "little")
        for _ in range(30):
            damaged = bytearray(sound)
            damaged[rng.randrange(4, rng.choice([min(150, pages_end), pages_end]))] ^= 1 << rng.randrange(8)
            path.write_bytes(damaged)
            try:
                objects, _ = scan(path, kind)
            except InputError:
                continue
            assert len(objects) == 60, seed


@pytest.mark.parametrize("workers", [1, 2])
def test_conditions_select_rows_of_files_that_differ(tmp_path, workers):
    rows = [{"id": n, "v": [n] * (n % 4) if n % 9 else None} for n in range(6000)]
    for number, element in enumerate([pa.int64(), pa.int32()]):  # pyarrow casts the second
        schema = pa.schema({"id": pa.int64(), "v": pa.list_(element)})
        pq.write_table(pa.Table.from_pylist(rows, schema), tmp_path / f"{number}.parquet", row_group_size=2500)
    query = mr.read_parquet(tmp_path).filter(mr.col("id") % 7 == 1)
    assert query.to_arrow(mr.Local(workers)).to_pylist() == rows[1::7] * 2


def test_decimals_stay_with_pyarrow(tmp_path):
    pq.write_table(pa.table({"v": [[Decimal("1.5")]]}), tmp_path / "a.parquet")
    assert mr.read_parquet(tmp_path).collect() == [{"v": [Decimal("1.5")]}]


def test_bad_text_is_an_error_only_if_a_step_reads_it(tmp_path):
    lists = pa.array([[b"ok"]] * 3000 + [[b"\xff"]]).view(pa.list_(pa.string()))
    pq.write_table(pa.table({"v": lists}), tmp_path / "a.parquet")
    assert mr.read_parquet(tmp_path).to_arrow()["v"].combine_chunks().equals(lists)
    with pytest.raises(InputError, match=r"not UTF-8.*column v"):
        mr.read_parquet(tmp_path).explode("v").to_arrow()


OTHER_LEAVES = {
    pa.null(): None,
    pa.float16(): 0.5,
    pa.binary(3): b"abc",
    pa.time32("ms"): datetime.time(1),
    pa.time64("us"): datetime.time(1),
    pa.duration("us"): datetime.timedelta(1),
    pa.timestamp("ns", "UTC"): 1000,
    pa.decimal128(5, 2): Decimal("1.50"),
    pa.large_string(): "a",
}


@pytest.mark.parametrize("kind", OTHER_LEAVES, ids=str)
def test_other_leaves_are_read_as_by_pyarrow(tmp_path, kind):
    leaves = pa.array([0.5, None]).cast(kind) if kind == pa.float16() else pa.array([OTHER_LEAVES[kind], None], kind)
    lists = pa.ListArray.from_arrays([0, 0, 2], leaves)
    structs = pa.StructArray.from_arrays([pa.array([1, 2]), leaves, lists], names=["a", "b", "c"])
    for values in (lists, structs):
        pq.write_table(pa.table({"v": values}), tmp_path / "v.parquet")
        assert mr.read_parquet(tmp_path / "v.parquet").to_arrow(mr.Inline()) == pq.read_table(tmp_path / "v.parquet")


LONG_LISTS = {
    "ints": lambda count: pa.repeat(0, count),
    "strings": lambda count: pa.repeat("x" * 152, count // 10),
    "structs": lambda count: pa.StructArray.from_arrays([pa.repeat(0, count // 4)] * 4, list("abcd")),
    "decimals": lambda count: pa.repeat(Decimal(1), count),
}


def count_rows(path, memory, **options):
    """Reads the column ``v`` as a task with that memory does."""
    layout = layout_of(pq.read_schema(path).field("v").type)
    source = RowSource((), Parquet(), (Column("v", nested_type(layout)),), **options)
    size = path.stat().st_size
    token = TASK_MEMORY.set(memory)
    try:
        reader = ParquetReader(source, 1 << 26)
        list(reader.batches(Span(bytes(path), 0, size, size)))
    finally:
        TASK_MEMORY.reset(token)
    return reader.rows


@pytest.mark.parametrize("name", LONG_LISTS)
@pytest.mark.parametrize("options", [{}, {"whole": True, "as_batches": True}], ids=["columns", "batches"])
def test_one_long_list_is_refused_and_many_short_ones_are_not(tmp_path, name, options):
    values = LONG_LISTS[name](400_000)
    long = pa.ListArray.from_arrays([0] * 1000 + [len(values)], values)
    pq.write_table(pa.table({"v": long}), tmp_path / "long.parquet")
    with pytest.raises(
        mr.BudgetError, match=r"a list or map of .* is too large: .*long\.parquet, column v: .*--memory"
    ):
        count_rows(tmp_path / "long.parquet", 8 << 20, **options)
    assert count_rows(tmp_path / "long.parquet", 32 << 20, **options) == 1000
    short = pa.ListArray.from_arrays(range(0, len(values) + 1, len(values) // 10), values)
    pq.write_table(pa.table({"v": short}), tmp_path / "short.parquet")
    assert count_rows(tmp_path / "short.parquet", 8 << 20, **options) == 10


def test_one_long_list_of_an_arrow_file_is_refused(tmp_path):
    values = pa.repeat(0, 10_000_000)
    table = pa.table({"v": pa.ListArray.from_arrays([0] * 100 + [len(values)], values)})
    with pa.ipc.new_file(tmp_path / "long.arrow", table.schema) as writer:
        writer.write_table(table)
    lengths = mr.read_ipc(tmp_path / "long.arrow").select(mr.col("v").list.len().max())
    with pytest.raises(mr.BudgetError, match=r"too large: .*long\.arrow, column v: .*--memory"):
        lengths.collect(mr.Local(workers=0, memory="256MiB"))
    assert lengths.collect(mr.Local(workers=0, memory="2GiB")) == [{"v": len(values)}]
