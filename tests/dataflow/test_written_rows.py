"""Rows that native code writes: the same bytes as those of functions, which write what it does not know."""

import pytest
from each import thinned
from task_programs import force_python

import mrcore as mr
from mrcore.engine.python.row_output import RowTaker, write_merged
from mrcore.plan.physical import partitions
from mrcore.stages.operators import reduce_task

ROWS = [
    {"k": -7, "v": 0.1, "t": "plain", "b": True},
    {"k": 0, "v": -0.0, "t": "", "b": False},
    {"k": 2**63 - 1, "v": 1e300, "t": 'a "quote", a comma\nand a line', "b": None},
    {"k": None, "v": None, "t": None, "b": True},
    {"k": 5, "v": 12345678.9, "t": "ä\t\\ \x07 \x7f 🙂", "b": True},
]
STEPS = {
    "all": lambda rows: rows,
    "where": lambda rows: rows.where(mr.col("v") > 0),
    "select": lambda rows: rows.select("t", twice=mr.col("v") * 2),
    "more": lambda rows: rows.with_columns(k=mr.col("k") // 2, n=mr.col("t").length()).where(mr.col("n") != 5),
    "nothing": lambda rows: rows.where(mr.col("k") == 77),
}
WRITERS = ("write_csv", "write_jsonl", "write_parquet")


@pytest.fixture
def batches(monkeypatch):
    """Whether native code wrote each batch."""
    found = []
    take = RowTaker.take

    def noted(taker, columns):
        found.append(take(taker, columns))
        return found[-1]

    monkeypatch.setattr(RowTaker, "take", noted)
    return found


def written(rows, writer, folder):
    getattr(rows, writer)(folder, split="file", executor=mr.Inline())
    return [path.read_bytes() for path in sorted(folder.glob("part-*"))]


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("steps", "form"), thinned(STEPS, ["csv", "jsonl", "parquet"], rest="slow"))
def test_native_code_writes_what_functions_write(tmp_path, monkeypatch, batches, form, steps):
    source = tmp_path / "source"
    mr.from_items(ROWS).select("k", "v", "t", "b").write_jsonl(source, single=True, executor=mr.Inline())
    if form != "jsonl":
        rows = mr.read_jsonl(source)
        getattr(rows, f"write_{form}")(tmp_path / "again", executor=mr.Inline())
        (source,) = (tmp_path / "again").glob("part-*")
    read = getattr(mr, f"read_{form}")
    batches[:] = []
    native = [written(STEPS[steps](read(source)), writer, tmp_path / writer) for writer in WRITERS]
    count = 0 if (steps, form) == ("nothing", "parquet") else 3  # the scan filters
    assert batches == [True] * count
    force_python(monkeypatch)
    assert [written(STEPS[steps](read(source)), writer, tmp_path / f"f{writer}") for writer in WRITERS] == native
    assert len(batches) == count


@pytest.fixture
def odd(tmp_path):
    """A file with a key that is first seen behind the first MiB, in one batch of many."""
    line = '{"k":%d,"t":"' + "x" * 500 + '"}\n'
    lines = [line % number for number in range(5000)]
    lines[4000] = '{"k":4000,"late":[1, 2.50],"t":"y"}\n'
    path = tmp_path / "odd.jsonl"
    path.write_text("".join(lines))
    return path


def test_a_batch_with_a_key_that_no_column_has_is_left_to_functions(tmp_path, odd, batches):
    (text,) = written(mr.read_jsonl(odd), "write_jsonl", tmp_path / "out")
    expected = odd.read_bytes().replace(b'"late":[1, 2.50],"t":"y"}', b'"t":"y","late":[1,2.5]}')
    assert text == expected
    assert (batches.count(False), batches.count(True) > 3) == (1, True)
    mr.read_jsonl(odd).write_csv(tmp_path / "csv", executor=mr.Inline())
    assert mr.read_csv(tmp_path / "csv").columns[-1] == "late"


def test_native_code_merges_large_sorted_rows_into_one_file(tmp_path, monkeypatch):
    merged = []
    monkeypatch.setattr(partitions, "ROWS_PART_BYTES", 1000)
    monkeypatch.setattr(reduce_task, "write_merged", lambda *given: merged.append(given) or write_merged(*given))
    values = [number * 7919 % 4001 for number in range(4001)]
    (tmp_path / "in.csv").write_text("k,t\n" + "".join(f"{value},{value % 7}\n" for value in values))
    mr.read_csv(tmp_path / "in.csv").sort_by("k").write_csv(tmp_path / "out.csv", single=True, executor=mr.Inline())
    assert (tmp_path / "out.csv").read_text() == "k,t\n" + "".join(f"{k},{k % 7}\n" for k in range(4001))
    assert len(merged) == 1


def test_an_unused_key_does_not_prevent_native_writing(tmp_path, odd, batches):
    (text,) = written(mr.read_jsonl(odd).select("k"), "write_csv", tmp_path / "out")
    assert text == b"k\n" + b"".join(b"%d\n" % number for number in range(5000))
    assert False not in batches


def test_an_int_that_leaves_its_range_is_the_functions_error(tmp_path):
    path = tmp_path / "x.csv"
    path.write_text(f"k\n1\n{2**62}\n")
    with pytest.raises(mr.UserCodeError, match="int64"):
        mr.read_csv(path).select(k=mr.col("k") * 2).write_csv(tmp_path / "out", executor=mr.Inline())


def test_columns_that_no_step_looks_at_are_not_parsed(tmp_path):
    path = tmp_path / "x.csv"
    path.write_text("k,n\n" + "1,2\n" * 300_000 + "3,not a number\n")
    assert mr.read_csv(path).select("k").map(lambda row: row["k"]).collect(mr.Inline())[-1] == 3


@pytest.mark.parametrize(
    ("rows", "native_batches"),
    [
        (lambda path: mr.read_jsonl(path), [True]),
        (lambda path: mr.read_jsonl(path).where(mr.col("u.n") == 2), []),
        (lambda path: mr.read_jsonl(path).select("k", n=mr.col("u.n")), [True]),
    ],
)
def test_objects_and_values_inside_them_are_written(tmp_path, batches, rows, native_batches):
    path = tmp_path / "x.jsonl"
    path.write_text('{"k":1,"u":{"n":1}}\n{"k":2,"u":{"n": 2}}\n')
    found = rows(path)
    written(found, "write_jsonl", tmp_path / "out")
    assert batches == native_batches
    assert mr.read_jsonl(tmp_path / "out").collect(mr.Inline()) == found.collect(mr.Inline())


def test_all_values_of_a_group_are_an_array_in_json(tmp_path):
    pairs = mr.from_items([("a", 1.5), ("b", 2), ("a", float("nan"))])
    pairs.group_by_key().write_jsonl(tmp_path / "out", single=True, executor=mr.Inline())
    assert (tmp_path / "out").read_text() == '["a",[1.5,null]]\n["b",[2]]\n'
