"""Lists, structs, maps and wide numbers go through every step natively, and come out as pyarrow reads them."""

import datetime
import json
import uuid
from collections import Counter
from decimal import Decimal
from fractions import Fraction

import pytest

import mrcore as mr
from mrcore import col
from mrcore.engine.functions import row_functions
from mrcore.runtime.stages import runner

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

ROWS = 1100  # more than a batch
KEYS = 7
DAY = datetime.date(2024, 2, 28)
POINT = pa.struct([("name", pa.string()), ("age", pa.int32()), ("days", pa.list_(pa.date32()))])
COLUMNS = {
    "ints": (pa.list_(pa.int64()), lambda n: [None if (n + i) % 11 == 0 else n * i for i in range(n % 4)]),
    "words": (pa.large_list(pa.string()), lambda n: ["", f'é"{n}', "x" * (n % 200)][: n % 4]),
    "user": (POINT, lambda n: {"name": f"u{n}", "age": n % 90 or None, "days": [DAY] * (n % 3)}),
    "counts": (pa.map_(pa.string(), pa.float64()), lambda n: [("a", n / 4), ("b", None)][: n % 3]),
    "amount": (pa.decimal128(38, 18), lambda n: Decimal(f"{(n * 7919 % 1009 - 500) * 10**31 + n}E-18")),
    "serial": (pa.uint64(), lambda n: 2**64 - 1 - n % 13),
    "token": (pa.uuid(), lambda n: uuid.UUID(int=n % 17 << 100).bytes),
}


@pytest.fixture(scope="module")
def table():
    columns = {"id": pa.array(range(ROWS)), "key": pa.array([n % KEYS for n in range(ROWS)])}
    for name, (kind, value_of) in COLUMNS.items():
        columns[name] = pa.array([None if n % 5 == 3 else value_of(n) for n in range(ROWS)], kind)
    return pa.table(columns)


@pytest.fixture(scope="module")
def path(table, tmp_path_factory):
    path = tmp_path_factory.mktemp("nested") / "in.parquet"
    pq.write_table(table, path, row_group_size=600)
    return path


def collected(rows):
    return rows.collect(mr.Inline())


def by_id(rows):
    return sorted(rows, key=lambda row: row["id"])


@pytest.fixture
def written(tmp_path, monkeypatch, capsys):
    """Writes rows in a job of which no stage falls back to Python. Returns the table in Parquet, or the text."""
    monkeypatch.setattr(runner, "QUIET_PYTHON_ROWS_MAX", 0)

    def write(rows, kind="parquet", **options):
        output = tmp_path / f"out.{kind}"
        capsys.readouterr()
        getattr(rows, f"write_{kind}")(output, single=True, overwrite=True, **{"executor": mr.Inline(), **options})
        assert "ran in Python" not in capsys.readouterr().err
        return pq.read_table(output) if kind == "parquet" else output.read_text()

    return write


def labels():
    return mr.from_arrow(pa.table({"key": range(KEYS), "label": range(KEYS)}))


def firsts(rows):
    return rows[:KEYS]


def lasts(rows):
    return rows[-KEYS:]


STEPS = {
    "filter": (lambda rows: rows.filter(col("key") > 2), lambda rows: [row for row in rows if row["key"] > 2]),
    "sort": (lambda rows: rows.sort("key", descending=True), list),
    "join": (lambda rows: rows.join(labels(), on="key").drop("label"), list),
    "self join": (lambda rows: rows.select("id").join(rows, on="id", how="left"), list),
    "first": (lambda rows: rows.group_by("key").agg(mr.all().first()), firsts),
    "last": (lambda rows: rows.group_by("key").agg(mr.all().last()), lasts),
    "unique": (lambda rows: rows.unique("key", keep="last"), lasts),
    "row index": (lambda rows: rows.with_row_index().filter(col("index") < KEYS).drop("index"), firsts),
    "limit": (lambda rows: rows.head(KEYS), firsts),
    "union": (lambda rows: mr.concat([rows, rows.filter(col("id") < KEYS)]), lambda rows: rows + firsts(rows)),
    "window": (lambda rows: rows.filter(col("id").cum_count().over("key") == 1), firsts),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", STEPS)
def test_a_step_carries_values_and_their_types(name, table, path, written):
    step, expected_of = STEPS[name]
    expected = by_id(expected_of(table.to_pylist()))
    rows = step(mr.read_parquet(path))
    output = written(rows)
    assert by_id(output.to_pylist()) == expected
    assert output.select(table.column_names).schema.types == pq.read_schema(path).types
    assert by_id(collected(rows)) == expected


def test_workers_with_little_memory_carry_huge_values(tmp_path, written):
    values = [list(range(n * 400_000 if n < 3 else n % 5)) for n in range(300)]
    pq.write_table(pa.table({"id": range(300), "ints": values}), tmp_path / "huge.parquet", row_group_size=100)
    rows = mr.read_parquet(tmp_path / "huge.parquet").sort("id", descending=True)
    output = written(rows, executor=mr.Local(2, memory="320M"))
    assert output["ints"].combine_chunks() == pa.array(values[::-1], output["ints"].type)


def test_a_cache_and_a_function_of_rows_get_the_same_values(table, path):
    rows = mr.read_parquet(path).sort("id").cache()
    assert collected(rows) == table.to_pylist()
    assert collected(rows.map(lambda row: row["user"])) == table["user"].to_pylist()
    assert collected(rows.select(col("ints").list.len()))[:4] == [{"ints": n} for n in (0, 1, 2, None)]


def test_a_union_of_other_types_keeps_all_values(tmp_path):
    pq.write_table(pa.table({"v": pa.array([[1]], pa.list_(pa.int8()))}), tmp_path / "a.parquet")
    pq.write_table(pa.table({"v": [[2**40]]}), tmp_path / "b.parquet")
    both = mr.concat([mr.read_parquet(tmp_path / name) for name in ("a.parquet", "b.parquet")])
    assert collected(both.with_row_index()) == [{"index": 0, "v": [1]}, {"index": 1, "v": [2**40]}]


@pytest.mark.parametrize("kind", ["jsonl", "csv"])
def test_text_has_the_bytes_that_python_writes(kind, path, written, tmp_path):
    rows = mr.read_parquet(path).sort("id")
    getattr(rows.filter(lambda row: True), f"write_{kind}")(tmp_path / "python", single=True, executor=mr.Inline())
    assert written(rows, kind) == (tmp_path / "python").read_text()


def test_first_and_last_keep_values_that_only_python_has():
    times = pa.array([None, [DAY.toordinal() * 1000], [0]], pa.list_(pa.timestamp("ns")))  # which get no cells
    rows = mr.from_arrow(pa.table({"key": [1, 1, 1], "times": times}))
    ends = rows.group_by("key").agg(first=col("times").first(), last=col("times").last(), some=mr.first("times"))
    assert collected(ends) == [{"key": 1, "first": None, "last": times[2].as_py(), "some": times[1].as_py()}]


# ---- JSON lines

LINES = [
    '{"id": 2, "v": {"b": [1, 2.50, 1e2], "a": "\\u00e9\\/\\ud83d\\ude00", "b": {}}}',
    '{"id": 1, "v": [ [], [null, true], 123456789012345678901234567890, -0.0 ]}',
    '{"id": 0, "v": null}',
    '{"id": 3, "v": {"z": 1, "a": 2}}',
]


@pytest.fixture
def lines(tmp_path):
    (tmp_path / "in.jsonl").write_text("".join(f"{line}\n" for line in LINES))
    return mr.read_jsonl(tmp_path / "in.jsonl")


def canonical(rows):
    return "".join(json.dumps(row, ensure_ascii=False, separators=(",", ":")) + "\n" for row in rows)


def test_json_is_carried_in_canonical_form(lines, written):
    expected = by_id(map(json.loads, LINES))
    assert written(lines.sort("id"), "jsonl") == canonical(expected)
    assert written(lines.group_by("id").agg(col("v").first()), "jsonl") == canonical(expected)
    assert collected(lines.sort("id")) == expected


def test_json_after_a_function_of_batches_is_written_natively(tmp_path, monkeypatch, written):
    rows = [{"id": n, "tags": ["a"] * (n % 3), "user": {"name": f"u{n}", "age": n}} for n in range(ROWS)]
    (tmp_path / "in.jsonl").write_text(canonical(rows))
    batches = mr.read_jsonl(tmp_path / "in.jsonl").map_batches(lambda batch: batch)
    encoded_in_python = []
    for name in ("_json_text", "_row_text"):
        monkeypatch.setattr(row_functions, name, lambda row: encoded_in_python.append(row) or "{}")
    assert written(batches, "jsonl") == canonical(rows)
    assert not encoded_in_python
    written(batches.map(dict), "jsonl")  # after a function of rows, Python does encode them
    assert len(encoded_in_python) == ROWS


def test_invalid_json_inside_a_value_is_a_bad_record(tmp_path):
    (tmp_path / "in.jsonl").write_text('{"id": 1, "v": [1]}\n' * 60_000 + '{"id": 2, "v": [1, tru]}\n')
    rows = mr.read_jsonl(tmp_path / "in.jsonl").unique("id")
    with pytest.raises(mr.MrcoreError, match=r"60,?001"):
        rows.write_jsonl(tmp_path / "out", executor=mr.Inline())


# ---- taking values apart


def test_functions_of_lists_read_cells(table, path, written):
    ints = col("ints").list
    rows = mr.read_parquet(path).select(
        len=ints.len(), sum=ints.sum(), tail=ints.tail(2), word=col("words").list.last(), sorted=ints.sort()
    )
    expected = [
        {
            "len": None if values is None else len(values),
            "sum": None if values is None else sum(filter(None, values)),
            "tail": values and values[-2:],
            "word": words[-1] if words else None,
            "sorted": values and sorted(values, key=lambda value: -1 if value is None else value),
        }
        for values, words in zip(table["ints"].to_pylist(), table["words"].to_pylist(), strict=True)
    ]
    assert written(rows).to_pylist() == expected


def test_a_sum_of_a_list_that_overflows_is_an_error():
    rows = mr.from_arrow(pa.table({"v": [[2**62, 2**62, -(2**62)], [2**62, 2**62]]}))
    assert collected(rows.head(1).select(col("v").list.sum())) == [{"v": 2**62}]
    with pytest.raises(mr.MrcoreError, match="overflowed int64"):
        collected(rows.select(col("v").list.sum()))


def test_explode_reads_cells(table, path, written):
    rows = mr.read_parquet(path).select("id", "words").explode("words", keep_nulls=False)
    expected = [{"id": row["id"], "words": word} for row in table.to_pylist() for word in row["words"] or ()]
    assert written(rows).to_pylist() == expected


@pytest.mark.parametrize("before", [lambda rows: rows, lambda rows: rows.select("id", "user").sort("id")])
def test_struct_fields_can_be_selected_and_unnested(before, table, path, written):
    rows = before(mr.read_parquet(path))
    expected = [user or dict.fromkeys(POINT.names) for user in table["user"].to_pylist()]
    user = col("user").struct
    assert written(rows.select(user.field("name"), user["age"], user["days"])).to_pylist() == expected
    assert written(rows.unnest("user").select(POINT.names)).to_pylist() == expected


@pytest.mark.parametrize("before", [lambda rows: rows, lambda rows: rows.sort("id")])
def test_nested_json_fields_can_be_selected(before, tmp_path, written):
    (tmp_path / "in.jsonl").write_text('{"id":1,"u":{"at":{"x":1.5},"n":"a"}}\n{"id":2,"u":{"n":"b"}}\n{"id":3}\n')
    rows = before(mr.read_jsonl(tmp_path / "in.jsonl")).select(col("u").struct["at"].struct["x"], col("u").struct["n"])
    assert written(rows, "csv") == "x,n\n1.5,a\n,b\n,\n"


def test_a_field_of_json_is_read_beside_its_object(tmp_path, written):
    (tmp_path / "in.jsonl").write_text('{"u":{"n":1,"l":[1, 2]}}\n{"u":{"n":2},"late":1}\n{"u":{"n":0}}\n')
    rows = mr.read_jsonl(tmp_path / "in.jsonl").filter(col("u.n") > 0).select("u", l=col("u.l"), n=col("u.n") * 2)
    expected = [{"u": {"n": 1, "l": [1, 2]}, "l": [1, 2], "n": 2}, {"u": {"n": 2}, "l": None, "n": 4}]
    assert written(rows, "jsonl") == canonical(expected)
    assert collected(rows) == collected(rows.filter(lambda row: True)) == expected


@pytest.mark.parametrize(
    ("name", "message"),
    [("user", "no such field.*'name'"), ("ints", "are lists.*explode"), ("id", "not defined for int")],
)
def test_a_field_that_cannot_exist_is_refused(name, message, path):
    with pytest.raises(mr.UsageError, match=message):
        mr.read_parquet(path).select(col(name).struct.field("nam"))


@pytest.mark.parametrize("values", [[1, -(2**63)], [0.5, -0.0], ["", "é" * 99], [True, False], [DAY], [b"\0", b""]])
def test_lists_of_groups_keep_their_nulls(values, written):
    column = [None if n % 3 == 1 else values[n % len(values)] for n in range(ROWS)]
    keys = [n % 6 for n in range(ROWS)]
    groups = mr.from_arrow(pa.table({"key": keys, "v": column})).group_by("key").agg(col("v"), rows=mr.len())
    expected = [{"key": key, "v": column[key::6], "rows": keys.count(key)} for key in range(6)]
    assert written(groups).to_pylist() == expected
    assert collected(groups) == expected


# ---- wide numbers


def test_aggregates_of_wide_decimals_are_exact(table, path, written):
    amount = col("amount")
    groups = (
        mr.read_parquet(path)
        .group_by("key")
        .agg(sum=amount.sum(), mean=amount.mean(), min=amount.min(), max=amount.max(), values=mr.distinct("amount"))
    )
    expected = []
    for key in range(KEYS):
        values = [value for value in table["amount"].to_pylist()[key::KEYS] if value is not None]
        total = sum(map(Fraction, values))
        expected.append(
            {
                "key": key,
                "sum": total,
                "mean": float(total / len(values)),
                "min": min(values),
                "max": max(values),
                "values": len(set(values)),
            }
        )
    assert written(groups).to_pylist() == expected


def test_a_sum_of_each_group_is_put_beside_its_rows(path, written):
    rows = mr.read_parquet(path)
    totals = {row["key"]: row["amount"] for row in collected(rows.group_by("key").agg(col("amount").sum()))}
    beside = written(rows.select(col("amount").sum().over("key")))
    assert beside["amount"].to_pylist() == [totals[n % KEYS] for n in range(ROWS)]


def test_a_sum_may_pass_128_bits_on_its_way():
    largest = Decimal(10**38 - 1)
    values = pa.array([largest] * 5 + [largest.copy_negate()] * 5 + [Decimal(7)], pa.decimal128(38, 0))
    assert collected(mr.from_arrow(pa.table({"v": values})).select(col("v").sum())) == [{"v": 7}]


@pytest.mark.parametrize("name", ["amount", "serial", "token"])
def test_wide_values_are_keys(name, table, path, written):
    rows = mr.read_parquet(path).select("id", name).drop_nulls()
    values = [value for value in table[name].to_pylist() if value is not None]
    assert written(rows.sort(name))[name].to_pylist() == sorted(values)
    counts = written(rows.group_by(name).len()).to_pydict()
    assert dict(zip(counts[name], counts["len"], strict=True)) == Counter(values)
    assert written(rows.join(rows.unique(name), on=name)).num_rows == len(values)


def test_an_operation_without_a_kernel_leaves_its_stage_native(table, path, tmp_path):
    rows = mr.read_parquet(path).filter(col("amount") > 0).select("ints", rounded=col("amount").round(2))
    sink = rows.write_parquet(tmp_path / "out.parquet", single=True, run=False)
    assert "python" not in sink.explain()
    rows.write_parquet(tmp_path / "out.parquet", single=True, executor=mr.Inline())
    assert pq.read_table(tmp_path / "out.parquet").to_pylist() == collected(rows.filter(lambda row: True))
