"""``write_text()`` and ``pipe_through()`` take lines, words and values as text after row methods."""

import gzip
import json
import re
from pathlib import Path

import pytest

import mrcore as mr

INLINE = mr.Inline()
LINES = ['b "x",\ty', "a\\n\0", "", "é\r", "line", "a\\n\0", "c error"]
NOTE = "field('name') first; for whole rows, use write_jsonl() or write_csv()"


def shouted(row) -> str:
    (value,) = row.values()
    return value.upper()


def keys(name):
    return mr.from_dict({name: ["line", "c error", "error"], "number": [1, 2, 3]})


# These do not look into the text, so they take any bytes.
BY_POSITION_OR_ORDER = {
    "tail": lambda text, name: text.tail(3),
    "head": lambda text, name: text.head(-2),
    "slice": lambda text, name: text.slice(1, 4),
    "reverse": lambda text, name: text.reverse(),
    "gather_every": lambda text, name: text.gather_every(2),
    "sample": lambda text, name: text.sample(n=4, seed=1),
    "sort": lambda text, name: text.sort(name, descending=True),
    "sort_by": lambda text, name: text.sort_by(name),
    "top_k": lambda text, name: text.top_k(2, by=name),
    "bottom_k": lambda text, name: text.bottom_k(2, by=name),
    "unique": lambda text, name: text.unique(maintain_order=True),
    "unique last": lambda text, name: text.unique(name, keep="last"),
    "distinct": lambda text, name: text.tail(6).distinct(),
    "sort of distinct": lambda text, name: text.distinct().sort(name),
    "select": lambda text, name: text.select(name),
    "rename": lambda text, name: text.rename({name: "text"}),
    "drop_nulls": lambda text, name: text.drop_nulls(),
    "row index": lambda text, name: text.with_row_index().filter(mr.col("index") > 1).drop("index"),
    "concat": lambda text, name: mr.concat([text.tail(1), text.head(-1)]),
}
METHODS = BY_POSITION_OR_ORDER | {
    "filter": lambda text, name: text.filter(mr.col(name).str.contains("r")),
    "where": lambda text, name: text.where(mr.col(name) != "line"),
    "filter nothing": lambda text, name: text.filter(mr.col(name) == "absent"),
    "filter by aggregate": lambda text, name: text.filter(mr.col(name) == mr.col(name).max()),
    "filter by window": lambda text, name: text.filter(mr.col(name).count().over(name) > 1),
    "filter by function": lambda text, name: text.tail(5).filter(lambda row: row[name] > "b"),
    "sort by expression": lambda text, name: text.sort(mr.col(name).str.len_bytes()),
    "sort by function": lambda text, name: text.tail(5).sort(key=lambda row: len(row[name])),
    "unique none": lambda text, name: text.unique(keep="none", maintain_order=True),
    "with_columns": lambda text, name: text.with_columns(mr.col(name).str.to_uppercase()),
    "with_columns by function": lambda text, name: text.with_columns(**{name: shouted}),
    "nulls": lambda text, name: text.select(mr.col(name).str.extract("(e.*)")),
    "shift": lambda text, name: text.with_columns(mr.col(name).shift(1)),
    "fill_null": lambda text, name: text.fill_null("-"),
    "cast": lambda text, name: text.cast({name: str}),
    "explode": lambda text, name: text.with_columns(mr.col(name).str.split(" ")).explode(name),
    "cache": lambda text, name: text.tail(3).cache(),
    "checkpoint": lambda text, name: text.tail(3).checkpoint().limit(2),
    "fraction": lambda text, name: text.reverse().sample(0.6),
    "dedup": lambda text, name: text.tail(6).dedup(field=name),
    "semi join": lambda text, name: text.join(keys(name), on=name, how="semi"),
    "anti join": lambda text, name: text.join(keys(name), on=name, how="anti"),
    "join": lambda text, name: text.join(keys(name), on=name).select(name),
    "group_by": lambda text, name: text.group_by(name).len().filter(mr.col("len") > 1).select(name),
    "count": lambda text, name: text.count().filter(mr.col("count") > 1).select(name),
    "max": lambda text, name: text.select(mr.col(name).max()),
}
SOURCES = {
    "bytes": lambda: (mr.read_text("in.txt"), "line"),
    "str": lambda: (mr.read_text("in.txt", encoding="utf-8"), "line"),
    "latin-1": lambda: (mr.read_text("in.txt", encoding="latin-1"), "line"),
    "words": lambda: (mr.read_text("in.txt").words(), "word"),
    "words of rows": lambda: (mr.read_jsonl("in.jsonl").words("name"), "word"),
    "field": lambda: (mr.read_jsonl("in.jsonl").field("name"), "name"),
}


@pytest.fixture(autouse=True)
def _inputs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in.txt").write_bytes("".join(f"{line}\n" for line in LINES).encode())
    Path("in.jsonl").write_text("".join(json.dumps({"name": line, "n": len(line)}) + "\n" for line in LINES))


def written(dataset, **options):
    dataset.write_text("out.txt", overwrite=True, **{"executor": INLINE} | options)
    return Path("out.txt").read_bytes()


@pytest.mark.sampled(5)
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("method", METHODS)
def test_text_is_written_as_text_after_a_row_method(method, source, capsys):
    rows = METHODS[method](*SOURCES[source]())
    values = [value or "" for row in rows.collect(INLINE) for value in row.values()]
    assert written(rows) == "".join(f"{value}\n" for value in values).encode()
    assert "write_text" not in capsys.readouterr().err
    lines = [value.encode() for value in values] if source in ("bytes", "words") and method != "count" else values
    assert sorted(rows.write_text("parts/", executor=INLINE).read()) == sorted(lines)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("method", BY_POSITION_OR_ORDER)
def test_lines_keep_any_bytes_if_no_step_looks_into_them(method):
    Path("in.txt").write_bytes(b"b\xff\n\xc3\na\nb\xff\n\x80\x00\nc\nd\xe9\n")
    rows = METHODS[method](*SOURCES["latin-1"]()).collect(INLINE)
    expected = "".join(f"{value}\n" for row in rows for value in row.values()).encode("latin-1")
    assert written(METHODS[method](*SOURCES["bytes"]())) == expected


def test_an_expression_on_invalid_text_fails_with_a_remedy_that_works():
    Path("in.txt").write_bytes(b"caf\xe9 error\nfine\n")
    has_error = mr.col("line").str.contains("error")
    with pytest.raises(mr.BadRecordError, match="errors='replace'"):
        written(mr.read_text("in.txt").filter(has_error))
    replaced = mr.read_text("in.txt", encoding="utf-8", errors="replace")
    assert written(replaced.filter(has_error)) == "caf\ufffd error\n".encode()


@pytest.mark.sampled(3)
@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("method", ["filter", "sort", "unique", "reverse", "semi join", "filter by window"])
def test_the_lines_do_not_depend_on_the_tasks(method, workers):
    Path("in.txt").write_text("".join(f"{number * 7919 % 30_000} r\nerror\n" for number in range(20_000)))
    rows = METHODS[method](*SOURCES["str"]())
    lines = [row["line"] for row in rows.collect(INLINE)]
    options = {"executor": mr.Local(workers=workers), "split": "64KiB"}
    assert written(rows, **options).decode().splitlines() == lines
    result = rows.write_text("parts/", reducers=3, compression="gzip", **options)
    assert sorted(result.read()) == sorted(lines) and result.counters["records_out"] == len(lines)
    assert sum(gzip.decompress(Path(part).read_bytes()).count(b"\n") for part in result.outputs) == len(lines)


def test_the_kernels_write_the_lines():
    errors = mr.read_text("in.txt").filter(mr.col("line").str.contains("error"))
    assert "python" not in errors.write_text("out.txt", run=False).explain()


@pytest.mark.parametrize("encoding", [None, "utf-8"])
def test_a_union_may_have_lines_that_are_rows_and_lines_that_are_not(encoding):
    lines = mr.read_text("in.txt", encoding=encoding)
    assert written(mr.concat([lines.head(1), lines.tail(1), lines.words().tail(1)])) == b'b "x",\ty\nc error\nerror\n'
    assert written(lines.tail(1).union(lines).limit(2)) == b'c error\nb "x",\ty\n'


def test_the_values_of_a_field_are_written_as_they_are_without_a_row_method():
    rows = mr.read_jsonl("in.jsonl")
    assert written(rows.field("n").tail(2)) == b"4\n7\n"
    assert written(rows.map(dict).field("name").filter(mr.col("name") == "line")) == b"line\n"


@pytest.mark.parametrize("executor", [INLINE, mr.Local(workers=1)])
def test_a_value_with_a_newline_is_refused(executor):
    lines = mr.read_text("in.txt", encoding="utf-8").with_columns(mr.col("line").str.replace_all(" ", "\n"))
    with pytest.raises(mr.UserCodeError, match=re.escape("""contains a newline: 'b\\n"x",\\ty'""")):
        written(lines, executor=executor)


@pytest.mark.parametrize(
    ("make", "expected"),
    [
        (lambda lines: mr.read_jsonl("in.jsonl").select("name").tail(1), "{'name': 'c error'}"),
        (lambda lines: mr.read_jsonl("in.jsonl").select(line=mr.col("name")).tail(1), "{'line': 'c error'}"),
        (lambda lines: lines.tail(1).with_columns(n=1), "{'line': 'c error', 'n': 1}"),
        (lambda lines: lines.tail(1).select(n=mr.col("line").str.len_bytes()), "{'n': 7}"),
        (lambda lines: lines.named("line").tail(1), "{'line': 'c error'}"),
        (lambda lines: lines.extract("c (?P<word>.*)"), "{'word': 'error'}"),
        (lambda lines: lines.count().filter(line="line"), "{'line': 'line', 'count': 1}"),
        (lambda lines: lines.join(mr.from_dict({"line": ["line"], "a": ["b"]}), on="line").select("a"), "{'a': 'b'}"),
    ],
)
def test_other_rows_are_written_as_dicts_with_a_note(make, expected, capsys):
    assert written(make(mr.read_text("in.txt"))) == f"{expected}\n".encode()
    assert capsys.readouterr().err.count(NOTE) == 1


def test_a_function_gets_dicts_and_what_it_returns_is_written():
    assert written(mr.read_text("in.txt").tail(1).map(dict)) == b"{'line': 'c error'}\n"


def test_a_program_gets_text():
    assert mr.read_text("in.txt").tail(1).pipe_through("tr a-z A-Z").collect(INLINE) == [b"C ERROR"]


def errors_of_logs(encoding=None):
    Path("logs").mkdir(exist_ok=True)
    errors = mr.read_text("logs/", encoding=encoding, follow=True).filter(mr.col("line").str.contains("error"))
    return errors.write_text("out/", run=False)


def test_a_stream_writes_text():
    sink = errors_of_logs()
    Path("logs/a.log").write_text("an error\nfine\n")
    mr.submit(sink, state="state/", executor=INLINE).stop()
    mr.submit(sink, state="state/", executor=INLINE).drain()
    assert mr.read_text("out/").collect(INLINE) == [b"an error"]


@pytest.mark.parametrize("upgrade", [False, True])
def test_a_stream_that_began_with_dicts_keeps_them(monkeypatch, capsys, upgrade):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("mrcore.dataflow.dataset.may_have_rows", lambda plan: False)
        mr.submit(errors_of_logs("latin-1"), state="state/", executor=INLINE).stop()
    Path("logs/a.log").write_text("an error\nfine\n")
    mr.submit(errors_of_logs("latin-1"), state="state/", executor=INLINE, upgrade=upgrade).drain()
    assert mr.read_text("out/").collect(INLINE) == [b"{'line': 'an error'}"]
    assert "to write text, use a new state and a new output" in capsys.readouterr().err
