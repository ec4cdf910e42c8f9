"""Conditions inside the native Parquet scan give the rows, errors and notes that the same steps give after it."""

from __future__ import annotations

import datetime
import os
import random
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

import mrcore as mr
from mrcore import col
from mrcore.base.findings import Findings
from mrcore.engine.expr.expressions import Call, Col, function_of
from mrcore.engine.operators.row_spec import Lookup, Sampling, Select, Where
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.scan.pushdown import Pushdown
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import InputError, UsageError
from mrcore.formats.row_form import Column, Parquet
from mrcore.kernels.formats.scan_filter import Condition
from mrcore.kernels.join.lookup import build_table
from tests.kernels.expr import test_compute as edges

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

ROWS = 9000
MEMORY = 1 << 28
TYPES = {"id": "int", "k": "int", "f": "float", "s": "string", "t": "string", "d": "date", "m": "decimal(2)",
         "b": "bool"}  # fmt: skip
COLUMNS = tuple([Column(name, kind) for name, kind in TYPES.items()])
WRITERS = {
    "dictionary": {},
    "plain": {"use_dictionary": False, "data_page_size": 3000, "write_batch_size": 100},
    "mixed": {"dictionary_pagesize_limit": 2000, "data_page_size": 1000, "write_batch_size": 70},
}
DAY = datetime.date(2020, 1, 1)


def where(condition):
    return Where(condition.made)


def select(**made):
    return Select(tuple([(name, one.made) for name, one in made.items()]))


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    dice = random.Random(5)
    folder = tmp_path_factory.mktemp("pushdown")

    def some(make):
        return [None if dice.random() < 0.1 else make() for _ in range(ROWS)]

    table = pa.table(
        {
            "id": range(ROWS),
            "k": some(lambda: dice.randrange(-50, 50)),
            "f": some(lambda: dice.choice([float("nan"), -0.0, 1.5, dice.random()])),
            "s": some(lambda: dice.choice(["", "ab", "Éa", "12", "x,y"])),
            "t": some(lambda: f"text {dice.randrange(3000)}"),
            "d": some(lambda: DAY + datetime.timedelta(dice.randrange(1200))),
            "m": pa.array(some(lambda: Decimal(dice.randrange(999)) / 100), pa.decimal128(9, 2)),
            "b": some(lambda: dice.random() < 0.5),
        }
    )
    for name, options in WRITERS.items():
        pq.write_table(table, folder / name, row_group_size=4000, **options)
    return folder


def run(path, steps, *, pushed, columns=COLUMNS, tables=(), results=None, sample=None):
    """Returns the reader, the numbers of the rows that it gave, the rows after the steps, and the sizes of batches."""
    size = os.path.getsize(path)
    reader = ParquetReader(RowSource((), Parquet(), columns, sample=sample), MEMORY)
    pipeline = RowPipeline(columns, tuple(steps), tables)
    places = []
    rows = []
    sizes = []
    if pushed:
        pipeline.push_down(reader, results)
    for batch in reader.batches(Span(os.fsencode(path), 0, size, size, raw=True)):
        places += reader.places()
        sizes.append(batch.rows)
        for made in pipeline.run(batch):
            rows += zip(*map(made.values, range(made.count)), strict=True)
    return reader, places, repr(rows), sizes


EXACT = [
    [where(col("k") == 7)],
    [where(col("k") != 7)],
    [where(col("k").is_null() | (col("k") % 10 == 3))],
    [where((col("f") > 1) & col("b") & (col("m") < 5))],
    [where(col("d").between(DAY, datetime.date(2020, 3, 1)) & (col("k") < col("id")) & col("t").like("%t 1%"))],
    [where(col("s").is_in(["ab", ""])), where(col("t").contains("9")), select(s=col("s").upper(), t=col("t"))],
    [where((col("s").lower() == "éa") | col("t").ends_with("0") | (col("d").month() == 2))],
    [select(code=col("t").substr(6, 1), n=col("id")), where((col("code") == "2") & (col("n") >= 4000))],
    [where((col("id") >= 0) & (col("id") < 5000))],
    [where(col("k") > 100)],
]


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize("steps", EXACT)
def test_the_scan_applies_leading_conditions(files, writer, steps):
    reader, places, rows, _ = run(files / writer, steps, pushed=True, results=["s", "t", "code", "n", *TYPES])
    _, _, wanted, _ = run(files / writer, steps, pushed=False)
    assert rows == wanted
    assert (reader.rows, reader.filtered) == (ROWS, ROWS - len(places))
    assert len(places) == wanted.count("), (") + (wanted != "[]")
    assert not any(isinstance(step, Where) for step in Pushdown(COLUMNS, steps).steps)


@pytest.fixture(scope="module")
def edge_files(tmp_path_factory):
    """Edge values of each type; the ints of the first row groups are small, so statistics rule overflow out."""
    dice = random.Random(6)
    folder = tmp_path_factory.mktemp("edges")
    made = {name: dice.choices(edges.EDGES[kind], k=2600) for name, kind in edges.TYPES.items()}
    made |= {name: dice.choices(edges.EDGES["int"][:7], k=2590) + made[name][:10] for name in "ij"}
    for name, options in WRITERS.items():
        pq.write_table(pa.table(made), folder / name, row_group_size=2500, **options)
    return folder


TERMS = edges.expressions("bool"), edges.expressions("bool", 1)
CONDITIONS = st.builds(lambda *terms: Where(Call("and", terms)), *TERMS)
COMPUTED = st.sampled_from(sorted(edges.TYPES)).flatmap(
    lambda name: edges.expressions(edges.TYPES[name], 1).map(lambda made: Select(((name, made),), True))
)


@given(st.lists(CONDITIONS | COMPUTED, min_size=1, max_size=4), st.sampled_from(sorted(WRITERS)))
def test_any_steps_give_the_same_rows_errors_and_notes(edge_files, steps, writer):
    def outcome(pushed):
        last = select(i=col("i"), s=col("s"))
        with Findings() as findings:
            try:
                found = run(edge_files / writer, [*steps, last], pushed=pushed, columns=edges.COLUMNS, results="is")
            except (OverflowError, UsageError) as error:  # the latter: a column has become null, which is text
                return type(error)
        return found[0].rows, found[2], findings.take()

    assert outcome(True) == outcome(False)


def test_rows_keep_their_numbers_and_fill_batches(files):
    _, places, rows, sizes = run(files / "dictionary", [where(col("k") > 30), select(id=col("id"))], pushed=True)
    assert rows == repr([(place,) for place in places])
    assert len(sizes) <= 5 < len(places) / 200


def test_a_sample_is_drawn_before_the_conditions(files):
    found, wanted = [run(files / "mixed", EXACT[1], pushed=one, sample=Sampling(0.3, 1)) for one in (True, False)]
    assert found[2] == wanted[2] and found[0].rows == wanted[0].rows > len(found[1])


def test_columns_that_only_conditions_read_are_not_fetched(files):
    steps = (where((col("k") == 7) & (col("m") > 1) & (col("f") > 0)), Select((("x", (col("m") * 2).made),), True))
    assert Pushdown(COLUMNS, steps).unused(["f"]) == {"k"}
    assert "7, " not in run(files / "plain", [steps[0], select(k=col("k"), b=col("b"))], pushed=True, results=["b"])[2]


def test_expressions_of_coded_columns_agree_with_python(files):
    made = {
        "a": col("s").upper().length(),
        "b": col("s").cast(int),
        "c": col("t").substr(1, 6).is_in(["text 1"]),
        "d": col("d").year(),
        "e": col("k").cast(str),
        "f": col("s").replace("a", "zz") < "b",
    }
    steps = [where(col("id") % 50 != 0), select(**made), where(col("a") != 3)]
    with Findings():
        rows = [row for row in pq.read_table(files / "plain").to_pylist() if row["id"] % 50]
        wanted = [tuple([function_of(one.made, dict.get)(row) for one in made.values()]) for row in rows[:700]]
        found = [run(files / writer, steps, pushed=False)[2] for writer in WRITERS]
    assert found[0] == found[1] == found[2]
    assert found[0].startswith(repr([row for row in wanted if row[0] not in (None, 3)])[:-1])


def test_a_condition_that_may_overflow_sees_all_rows(files):
    steps = [where((col("k") > 100) & (col("id") * (1 << 51) > 0))]
    with pytest.raises(OverflowError, match="overflowed int64"):
        run(files / "dictionary", steps, pushed=True)


def test_statistics_let_conditions_pass_a_step_that_may_overflow(files):
    steps = [select(x=col("id") * (1 << 50), k=col("k")), where(col("k") == 7)]  # which overflows from row 8192 on
    reader = ParquetReader(RowSource((), Parquet(), COLUMNS), MEMORY)
    RowPipeline(COLUMNS, tuple(steps)).push_down(reader)
    size = os.path.getsize(files / "plain")
    places = []
    for _ in reader.batches(Span(os.fsencode(files / "plain"), 0, size, size, raw=True)):
        places += reader.places()
    assert places[-1000:] == list(range(8000, ROWS)) and len(places) < 1200


def test_a_conversion_that_reports_values_sees_all_rows(files):
    steps = [where((col("k") == 7) & (col("s").cast(int) == 12))]
    assert not Pushdown(COLUMNS, steps)
    assert not Pushdown(COLUMNS, [select(n=col("s").cast(int), k=col("k")), where(col("k") == 7)])


def test_an_unused_entry_of_a_dictionary_does_not_fail(tmp_path):
    pq.write_table(pa.table({"id": range(3000), "s": ["9" * 30] + ["1"] * 2999}), tmp_path / "t")
    steps = [where(col("id") > 0), select(n=col("s").cast(int))]
    assert run(tmp_path / "t", steps, pushed=True, columns=(COLUMNS[0], COLUMNS[3]))[2] == repr([(1,)] * 2999)


def test_a_dictionary_without_a_match_hides_no_later_row(tmp_path):
    """A chunk goes on without codes once its dictionary is full, and the next row group has another dictionary."""
    keys = [1] * 4000 + list(range(2, 3000)) + [2500] * 3000
    options = {"dictionary_pagesize_limit": 2000, "data_page_size": 500, "write_batch_size": 70, "row_group_size": 7000}
    pq.write_table(pa.table({"k": keys}), tmp_path / "t", write_statistics=False, **options)
    places = run(tmp_path / "t", [where(col("k") == 2500)], pushed=True, columns=COLUMNS[1:2])[1]
    assert places == [row for row, key in enumerate(keys) if key == 2500]


@pytest.mark.parametrize("use_dictionary", [False, True])
def test_a_bad_value_fails_only_in_a_row_that_the_other_conditions_accept(tmp_path, use_dictionary):
    days = pa.array([1] * 2000 + [1 << 30], pa.int32()).view(pa.date32())
    table = pa.table({"t": ["a"] * 2000 + ["b"], "d": days})
    pq.write_table(table, tmp_path / "t", use_dictionary=use_dictionary, write_statistics=False)
    columns = COLUMNS[4:6]
    places = run(tmp_path / "t", [where((col("d") < DAY) & (col("t") < "b"))], pushed=True, columns=columns)[1]
    assert len(places) == 2000
    with pytest.raises(InputError, match="row 2001, column d"):
        run(tmp_path / "t", [where((col("d") < DAY) & (col("t") < "c"))], pushed=True, columns=columns)


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize(
    ("key", "how"), [("id", "semi"), ("id", "anti"), ("t", "inner"), ("k", "inner"), ("d", "left")]
)
def test_the_keys_of_a_join_filter_the_scan(files, writer, key, how):
    columns = tuple([one for one in COLUMNS if one.name == key])
    size = os.path.getsize(files / "plain")

    def read(with_values):
        reader = ParquetReader(RowSource((), Parquet(), columns), MEMORY)
        for batch in reader.batches(Span(os.fsencode(files / "plain"), 0, size, size, raw=True)):
            batch.keep([3, 5, 8])
            yield batch
            return

    tables = [build_table(read, [TYPES[key]], [0], [], how, 1 << 24)]
    steps = [Select((("key", Col(key)), ("x", (col("m") * 3).made))), Lookup(0, columns, (("key", key),), how)]
    reader, places, rows, _ = run(files / writer, steps, pushed=True, tables=tables)
    assert rows == run(files / writer, steps, pushed=False, tables=tables)[2] != "[]"
    assert len(places) == ROWS if how in ("anti", "left") else len(places) < ROWS / 10
    assert reader.pruned == (2 if (key, how) == ("id", "semi") else 0)


@pytest.mark.parametrize(("made", "kind"), [(col("id") + 1, "int"), (col("id") > 1, "string")])
def test_a_test_that_does_not_fit_its_columns_is_refused(made, kind):
    with pytest.raises(ValueError, match="does not take columns of types"):
        Condition([0], [kind], RowProgram(COLUMNS[:1], (select(x=made),)).computer)


def test_jobs_count_the_rows_that_the_scan_rejects(files, tmp_path):
    rows = mr.read_parquet(files / "mixed").where(col("k") == 7)
    count = pq.read_table(files / "plain")["k"].to_pylist().count(7)
    for number, made in enumerate([rows.group_by("s").agg(n=mr.count()), rows.select("id"), rows.map(dict)]):
        result = made.write_jsonl(tmp_path / str(number), executor=mr.Inline())
        assert result.counters["records_in"] == ROWS
        assert number == 0 or result.counters["records_out"] == count
