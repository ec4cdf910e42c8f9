"""A value or key after the sample makes a job start again with the types of all rows, wherever that is sound."""

import gzip
import json
import pickle

import pytest

import mrcore as mr
from mrcore.formats.csv import csv_pieces, csv_schema
from mrcore.formats.json import json_schema
from mrcore.plan import widening
from mrcore.runtime.sinks.directory import DirectorySink

ROWS = 3000
LATE = ROWS - 10
TOTAL = ROWS - 1 + 12.5
INLINE = mr.Inline()
price = mr.col("price")


@pytest.fixture(autouse=True)
def small_sample(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(csv_schema, "SAMPLE_BYTES", 4096)
    monkeypatch.setattr(json_schema, "SAMPLE_BYTES", 4096)
    monkeypatch.setattr(csv_pieces, "PIECE_BYTES", 1000)


def write(name, text):
    with (gzip.open if name.endswith(".gz") else open)(name, "wt") as file:
        file.write(text)
    return name


def prices(late="12.5", name="prices.csv", usual="1"):
    return write(name, "id,price\n" + "".join(f"{n},{late if n == LATE else usual}\n" for n in range(ROWS)))


def events(late, usual=None, name="events.jsonl"):
    rows = [{"id": n, **(late if n == LATE else usual or {"price": 1})} for n in range(ROWS)]
    return write(name, "".join(json.dumps(row) + "\n" for row in rows))


def notes(capsys):
    return [line for line in capsys.readouterr().err.splitlines() if "run again" in line]


@pytest.mark.parametrize("name", ["prices.csv", "prices.csv.gz"])
@pytest.mark.parametrize("executor", [INLINE, mr.Local(workers=2)])
def test_a_late_fraction_widens_an_int_column_to_float(name, executor, capsys):
    rows = mr.read_csv(prices(name=name))
    assert rows.select(price.sum()).collect(executor) == [{"price": TOTAL}]
    (note,) = notes(capsys)
    assert "'price' is float, not int" in note
    assert rows.schema == {"id": "int", "price": "int"}


@pytest.mark.parametrize(("late", "expected"), [("007", "007"), ("unknown", "unknown"), ("9" * 30, "9" * 30)])
def test_text_among_ints_is_kept(late, expected):
    assert mr.read_csv(prices(late)).filter(id=LATE).collect(INLINE) == [{"id": LATE, "price": expected}]


def test_all_columns_are_widened_at_once(capsys):
    lines = [f"{1.5 if n == 2000 else 1},{'x' if n == 2500 else 1},{2.5 if n == LATE else 1}\n" for n in range(ROWS)]
    rows = mr.read_csv(write("three.csv", "a,b,c\n" + "".join(lines))).collect(INLINE)
    assert (rows[0], len(notes(capsys))) == ({"a": 1.0, "b": "1", "c": 1.0}, 1)


def test_a_column_of_numbers_with_markers_is_widened():
    text = "price\n" + "NA\n1\n" * ROWS + "12.5\n"
    rows = mr.read_csv(write("gaps.csv", text)).select(cost=price)
    assert rows.select(mr.col("cost").sum()).collect(INLINE) == [{"cost": ROWS + 12.5}]


def test_a_value_in_an_unsampled_file_widens_its_column(tmp_path):
    (tmp_path / "many").mkdir()
    for number in range(70):
        write(f"many/{number:02}.csv", f"price\n{12.5 if number == 69 else 1}\n")
    assert mr.read_csv("many/").select(price.sum()).collect(INLINE) == [{"price": 81.5}]


QUERIES = {
    "expressions": lambda rows: rows.filter(price.is_in([12.5, 1]), mr.col("id") >= LATE).select(price // 2),
    "groups": lambda rows: rows.group_by("price").len().sort("price"),
    "join": lambda rows: rows.select("id").join(rows.filter(price > 1), on="id"),
    "concat": lambda rows: mr.concat([rows, rows]).select(price.max()),
    "series": lambda rows: rows[rows["price"] > 2],
    "shorthand": lambda rows: rows.sum(),
    "pipe": lambda rows: rows.pipe(lambda rows: rows.select(price.sum())),
    "cache": lambda rows: rows.cache().select(price.sum()),
    "distinct": lambda rows: rows.unique().top_k(2, by=["price", "id"]),
    "describe": lambda rows: rows.describe(executor=INLINE),
    "function after a shuffle": lambda rows: rows.group_by("price").len().map(lambda row: row["price"]),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("query", QUERIES)
@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_the_result_is_that_of_inference_from_all_rows(query, form):
    path = prices() if form == "csv" else events({"price": 12.5})
    expected = QUERIES[query](mr.read_files(path, infer_schema_length=None)).collect(INLINE)
    assert repr(QUERIES[query](mr.read_files(path)).collect(INLINE)) == repr(expected)


def test_widening_works_for_every_way_to_run_a_job():
    total = mr.read_csv(prices()).select(price.sum())
    assert mr.read_csv("prices.csv")["price"].sum() == TOTAL
    assert total.submit(executor=INLINE).wait().elements == [{"price": TOTAL}]
    assert mr.run([total.collect(run=False)], executor=INLINE)[0].elements == [{"price": TOTAL}]
    assert mr.submit([total.collect(run=False)], executor=INLINE).wait()[0].elements == [{"price": TOTAL}]


def test_arguments_count_as_they_were_at_the_call():
    names = ["price"]
    selected = mr.read_csv(prices()).select(names)
    names.append("id")
    assert selected.collect(INLINE)[LATE] == {"price": 12.5}


def test_widening_works_through_a_long_chain_of_steps():
    rows = mr.read_csv(prices())
    for _ in range(1200):
        rows = rows.limit(ROWS)
    assert rows.collect(INLINE)[LATE]["price"] == 12.5


def test_late_json_values_of_other_types_widen_their_column():
    assert mr.read_jsonl(events({"price": "x"})).collect(INLINE)[LATE - 1 : LATE + 1] == [
        {"id": LATE - 1, "price": 1},
        {"id": LATE, "price": "x"},
    ]
    lists = mr.read_jsonl(events({"price": [12.5]}, {"price": [1]}))
    assert lists.explode("price").select(price.sum()).collect(INLINE) == [{"price": TOTAL}]


def test_a_late_json_key_becomes_a_column(tmp_path, capsys):
    rows = mr.read_jsonl(events({"price": 1, "coupon": {"off": 5}}))
    assert rows.collect(INLINE)[0] == {"id": 0, "price": 1}
    assert not notes(capsys)
    assert rows.filter(mr.col("coupon.off") == 5).select("id").collect(INLINE) == [{"id": LATE}]
    rows.write_csv("out.csv", executor=INLINE)
    lines = (tmp_path / "out.csv").read_text().splitlines()
    assert (lines[0], lines[1], lines[LATE + 1]) == ("id,price,coupon", "0,1,", f'{LATE},1,"{{""off"":5}}"')
    assert sorted(path.name for path in tmp_path.iterdir()) == ["events.jsonl", "out.csv"]


def test_a_key_that_no_row_has_is_an_error_with_a_suggestion(capsys):
    with pytest.raises(mr.UsageError, match=r"no column 'prise': did you mean 'price'\? The columns are id, price$"):
        mr.read_jsonl(events({"price": 1})).select("prise")
    assert not notes(capsys)


def test_full_inference_reads_json_with_long_lines():
    rows = [{"a": 1}, {"a": 1, "long": [1] * 20_000, "b": 1.5}, {"c": True}]
    for text in "\n".join(map(json.dumps, rows)), json.dumps(rows, indent=1):
        schema = mr.read_jsonl(write("long.json", text), infer_schema_length=None).schema
        assert schema == {"a": "int", "long": "json", "b": "float", "c": "bool"}


def test_full_inference_reads_csv_with_quoted_line_ends():
    text = "note,n\n" + '"a,b\nc,d\n",1\n' * ROWS + '"' + "x,y\n" * 2000 + '",2\nlast,2.5'
    assert mr.read_csv(write("quoted.csv", text), infer_schema_length=None).schema == {"note": "string", "n": "float"}


def test_a_function_never_gets_a_row_twice():
    seen = []
    with pytest.raises(mr.BadRecordError, match=r"'12\.5'.*infer_schema_length=None"):
        mr.read_csv(prices()).map(lambda row: seen.append(row["id"])).collect(INLINE)
    assert len(seen) == len(set(seen))


def test_delivered_rows_are_not_delivered_again(tmp_path):
    first = mr.read_csv(write("first.csv", "a\n1\n"))
    with open("printed.csv", "ab") as printed:
        sinks = [first.write_csv(f"/dev/fd/{printed.fileno()}", single=True, run=False)]
        sinks.append(mr.read_csv(prices()).collect(run=False))
        with pytest.raises(mr.BadRecordError, match="infer_schema_length=None"):
            mr.run(sinks, executor=INLINE)
    assert (tmp_path / "printed.csv").read_text() == "a\n1\n"


@pytest.mark.parametrize(
    "lose_lineage",
    [
        lambda rows: pickle.loads(pickle.dumps(rows)),
        lambda rows: rows.select(name for name in ["price"]),
    ],
)
def test_without_lineage_the_error_names_the_argument(lose_lineage):
    with pytest.raises(mr.BadRecordError, match="infer_schema_length=None"):
        lose_lineage(mr.read_csv(prices())).collect(INLINE)


def test_stated_types_and_skipped_rows_are_not_widened(capsys):
    with pytest.raises(mr.BadRecordError) as failure:
        mr.read_csv(prices(), types={"price": int}).collect(INLINE)
    assert "infer" not in str(failure.value)
    assert mr.read_csv("prices.csv").select(price.sum()).collect(mr.Local(workers=0, skip_bad=1)) == [
        {"price": ROWS - 1}
    ]
    assert not notes(capsys)


def test_a_query_that_needs_numbers_fails_with_the_text_and_its_place():
    with pytest.raises(mr.BadRecordError, match=f"row {LATE + 1}, .*'unknown'") as failure:
        mr.read_csv(prices("unknown")).select(price.sum()).collect(INLINE)
    assert "infer" not in str(failure.value)


def test_the_late_value_is_blamed_and_not_the_rows_before_it():
    with pytest.raises(mr.BadRecordError, match=f"line {LATE + 1}, .*2.5"):
        mr.read_jsonl(events({"price": 2.5}, {"price": "x"})).agg(mr.min("price")).collect(INLINE)


def test_resuming_keeps_the_work_of_the_second_run(monkeypatch):
    def run():
        return mr.read_csv("prices.csv").write_jsonl("out/", resume=True, executor=mr.Local(workers=1))

    def interrupt(*arguments):
        raise KeyboardInterrupt

    prices()
    with monkeypatch.context() as patch:
        patch.setattr(DirectorySink, "commit", interrupt)
        with pytest.raises(KeyboardInterrupt):
            run()
    # A run with the sample's types would discard that work, and fail at the value.
    monkeypatch.setattr("mrcore.runtime.schema_mismatch.mark_schema_mismatch", None)
    assert not run().was_complete
    assert run().was_complete
    assert mr.read_jsonl("out/").select(price.sum()).collect(INLINE) == [{"price": TOTAL}]


def test_union_by_name_reads_files_with_different_columns():
    paths = [write("a.csv", "id,name\n1,ann\n"), write("b.csv", "size,id\n2.5,2\n"), write("c.csv.gz", "name\ncid\n")]
    with pytest.raises(mr.InputError, match=r"different columns.*union_by_name=True"):
        mr.read_csv(paths)
    rows = mr.read_csv(paths, union_by_name=True)
    assert rows.collect(INLINE) == [
        {"id": 1, "name": "ann", "size": None},
        {"id": 2, "name": None, "size": 2.5},
        {"id": None, "name": "cid", "size": None},
    ]
    assert rows.group_by("name").agg(mr.col("size").sum()).take(1, INLINE) == [{"name": None, "size": 2.5}]
    assert mr.read_csv(paths, schema="size float", union_by_name=True).drop_nulls().collect(INLINE) == [{"size": 2.5}]


def test_a_column_of_the_union_gets_its_type_from_a_late_file():
    paths = [write(f"{number:02}.csv", "id\n1\n") for number in range(70)] + [write("last.csv", "id,size\n1,2\n")]
    assert mr.read_csv(paths, union_by_name=True).schema == {"id": "int", "size": "int"}


def anything(row):
    return True


@pytest.mark.parametrize(("late", "kind"), [("12.5", "double"), ("unknown", "string"), ("7", "int64")])
def test_a_job_that_cannot_start_again_looks_at_all_numbers_with_markers_first(late, kind):
    arrow = pytest.importorskip("pyarrow")
    write("a.csv", "id,price\n0,NA\n" + "".join(f"{n},{late if n == LATE else 1}\n" for n in range(1, ROWS)))
    for table in mr.read_csv("a.csv").filter(anything).to_arrow(INLINE), arrow.table(mr.read_csv("a.csv")):
        assert str(table["price"].type).removeprefix("large_") == kind
        assert str(table["price"][LATE]) == late


def test_a_late_fraction_with_a_decimal_comma_widens_its_column():
    write("a.csv", "id;price\n" + "".join(f"{n};{'12,5' if n == LATE else 1}\n" for n in range(ROWS)))
    for rows in mr.read_csv("a.csv"), mr.read_csv("a.csv", infer_schema_length=None):
        assert rows.select(price.sum()).collect(INLINE) == [{"price": TOTAL}]


ODD_NAMES = ["Total\r\namount", "a\tb\x1b", "it's \\", "a: column b", "columns are", "x" * 300]


@pytest.mark.parametrize("name", ODD_NAMES)
@pytest.mark.parametrize("usual", ["1", "NA"])
def test_widening_does_not_depend_on_the_name_of_a_csv_column(name, usual):
    values = ["2.5" if n == LATE else usual if n % 2 else "1" for n in range(ROWS)]
    write("odd.csv", f'id,"{name}"\n' + "".join(f"{n},{value}\n" for n, value in enumerate(values)))
    total = sum(float(value) for value in values if value != "NA")
    assert mr.read_csv("odd.csv").select(total=mr.col(name).sum()).collect(INLINE) == [{"total": total}]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", ODD_NAMES)
def test_workers_report_the_column_that_needs_widening(name):
    rows = mr.read_jsonl(events({name: 12.5}, {name: 1}))
    assert rows.select(total=mr.col(name).sum()).collect(mr.Local(workers=1)) == [{"total": TOTAL}]


@pytest.mark.parametrize("name", ["late", *ODD_NAMES])
@pytest.mark.parametrize(
    ("late", "query"),
    [
        (True, lambda rows, name: rows.filter(mr.col(name))),
        (True, lambda rows, name: rows.filter(mr.col(name) & (mr.col("id") > 0))),
        ({"x": 1}, lambda rows, name: rows.unnest(name).filter(mr.col("x") == 1)),
    ],
)
def test_a_plan_that_needs_the_type_of_an_unseen_column_is_widened(name, late, query):
    rows = mr.read_jsonl(events({name: late}, {name: None}))
    assert query(rows, name).select("id").collect(INLINE) == [{"id": LATE}]


@pytest.mark.parametrize(
    "mistake",
    [lambda rows: rows.head("a"), lambda rows: rows.select(mr.col("id").dt.year()), lambda rows: rows.drop("id", "a")],
)
def test_an_error_about_something_else_reads_no_more_rows(mistake, monkeypatch):
    rows = mr.read_jsonl(events({"a": 1}, {"a": None}))
    monkeypatch.setattr(widening.Inference, "from_all_rows", lambda *_: pytest.fail("all rows were read"))
    with pytest.raises(mr.UsageError):
        mistake(rows)


def test_data_that_quotes_an_error_does_not_widen():
    rows = mr.read_jsonl(events({"price": "an element that does not fit type"}), types={"price": int})
    with pytest.raises(mr.BadRecordError) as failure:
        rows.collect(INLINE)
    assert "infer" not in str(failure.value)


@pytest.mark.parametrize(
    "query", [lambda rows: rows.select(price.list.sum()), lambda rows: rows.explode("price").select("price")]
)
@pytest.mark.parametrize("executor", [INLINE, mr.Local(workers=1)])
def test_a_late_element_widens_its_list(query, executor):
    rows = mr.read_jsonl(events({"price": [12.5]}, {"price": [1]}))
    assert query(rows).select(price.sum()).collect(executor) == [{"price": TOTAL}]


@pytest.mark.parametrize("workers", [0, 1])
def test_late_keys_beyond_the_limit_of_skipped_rows_widen_the_job(workers, tmp_path):
    rows = [{"id": n, **({"late": 1} if n >= LATE else {})} for n in range(ROWS)]
    write("late.jsonl", "".join(json.dumps(row) + "\n" for row in rows))
    mr.read_jsonl("late.jsonl").write_csv("out.csv", executor=mr.Local(workers=workers, skip_bad=1))
    lines = (tmp_path / "out.csv").read_text().splitlines()
    assert (lines[0], lines[-1], len(lines)) == ("id,late", f"{ROWS - 1},1", ROWS + 1)
