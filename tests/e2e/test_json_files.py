"""JSON as programs write it: arrays, NaN, keys of several types, keys that are data, and very long lines."""

import ast
import gzip
import json
import math
import os
import re
import shlex
import threading
import tracemalloc
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.formats.json import json_schema

HERE = mr.Inline()
ROWS = [{"k": number % 3, "t": f'a "{number}", ]}}\n', "u": {"v": [number, {}]}} for number in range(40)]
DOCUMENTS = {
    "one line": json.dumps(ROWS),
    "indented": "\ufeff" + json.dumps(ROWS, indent=2).replace("\n", "\r\n"),
    "a row in each line": "[\n" + ",\n".join(map(json.dumps, ROWS)) + "\n]\n",
    "pages": f"{json.dumps(ROWS[:7])}\n[]\n{json.dumps(ROWS[7:])}\n",
    "indented objects": "\n".join(json.dumps(row, indent=4) for row in ROWS),
    "objects that touch": "".join(map(json.dumps, ROWS)),
    "lines with commas": ",\n".join(map(json.dumps, ROWS)),
}
MIXED = [False, True, -(10**30), -2.5, 0, 0.5, 1, 2**53, 2**53 + 1, 2**64, 2**64 + 1, "", "0", "1", "false", [1]]


@pytest.fixture(autouse=True)
def _folder(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)


@pytest.fixture
def short_sample(monkeypatch):
    """Only the first line shows the types."""
    monkeypatch.setattr(json_schema, "SAMPLE_BYTES", 30)


def write(rows, name="x.jsonl"):
    Path(name).write_text("".join(json.dumps(row, separators=(",", ":")) + "\n" for row in rows))
    return name


def streamed(folder):
    return [json.loads(line) for path in Path(folder).glob("epoch-*/part-*") for line in path.read_text().splitlines()]


def exactly(rows):
    """Tells 0 from false, and lets NaN be equal to itself."""
    return json.dumps(rows)


@pytest.mark.parametrize("form", DOCUMENTS)
def test_documents_are_rows(form):
    Path("x.json").write_bytes(DOCUMENTS[form].encode())
    Path("x.json.gz").write_bytes(gzip.compress(DOCUMENTS[form].encode()))
    assert mr.read_jsonl(["x.json", "x.json.gz", write(ROWS)]).collect(HERE) == ROWS * 3
    counts = mr.read_jsonl("x.json", schema="k int").group_by("k").agg(n=mr.count())
    assert list(counts.write_csv("out", split=300, executor=HERE).read()) == [
        {"k": 0, "n": 14},
        {"k": 1, "n": 13},
        {"k": 2, "n": 13},
    ]


@pytest.mark.slow
def test_an_array_comes_through_a_pipe_and_is_shared_among_workers(shell):
    text = json.dumps([{"k": number % 2, "t": "a b"} for number in range(70_000)]).encode()
    done = shell.run("aggregate", "--by", "k", "--agg", "count", "-j", "2", "--split", "300KB", stdin_bytes=text)
    assert done[:3] == (0, b"k,count\n0,35000\n1,35000\n", b"")
    assert shell.run("wordcount", "--field", "t", stdin_bytes=gzip.compress(text)).out == b"a\t70000\nb\t70000\n"


def test_a_named_pipe_with_a_schema_is_opened_only_by_the_job():
    os.mkfifo(pipe := Path("pipe").absolute())
    read = mr.read_jsonl(pipe, schema="k int")
    writer = threading.Thread(target=pipe.write_text, args=(DOCUMENTS["one line"],))
    writer.start()
    assert read.collect(HERE) == [{"k": row["k"]} for row in ROWS]
    writer.join()


def test_faults_of_an_array_have_their_row_and_byte():
    text = json.dumps([*ROWS, {"k": "x"}, 7], indent=1)
    Path("x.json").write_text(text)
    read = mr.read_jsonl("x.json", types={"k": int})
    at = text.index('"x"')
    with pytest.raises(mr.BadRecordError, match=rf'x\.json, row 41, byte {at}, column k: "x": '):
        read.write_jsonl("out", split=500, executor=HERE)
    assert read.collect(mr.Local(workers=0, skip_bad=2)) == ROWS
    Path("x.json").write_text(json.dumps(ROWS)[:-1])
    with pytest.raises(mr.BadRecordError, match=r"the JSON ends inside an array.*x\.json"):
        mr.read_jsonl("x.json").collect(HERE)
    Path("x.json").write_text(" [ ]\n")
    assert mr.read_jsonl("x.json").collect(HERE) == []


@pytest.mark.parametrize("first", ['{"a":', '{"a":1,', '{"a":"x', '{"a":[', "[1]", "{"])
def test_a_first_line_that_was_cut_short_does_not_make_a_document(first):
    Path("x.jsonl").write_text(f'{first}\n{{"a":1}}\n{{"a":2}}\n')
    assert mr.read_jsonl("x.jsonl").collect(mr.Local(workers=0, skip_bad=1)) == [{"a": 1}, {"a": 2}]


@pytest.mark.parametrize("text", ['{"a":[{"b":1},\n{"b":2},\n{"b":3}]}', '{"a":[\n{"b":1}\n]}\n', '{"a":1,\n "b":2}'])
def test_an_object_over_several_lines_is_one_row(text):
    Path("x.json").write_text(text)
    assert mr.read_jsonl("x.json").collect(HERE) == [json.loads(text)]


def test_nan_and_infinities_are_floats(capfd):
    rows = [{"v": v, "u": {"v": v, "w": [v, "NaN"]}} for v in (1.5, math.nan, math.inf, -math.inf)]
    read = mr.read_jsonl(write(rows))
    assert "key 'v' has NaN or Infinity" in capfd.readouterr().err
    assert exactly(read.collect(HERE)) == exactly(rows)
    assert read.agg(a=mr.min("v"), b=mr.min("u.v"), n=mr.count("v")).collect(HERE) == [
        {"a": -math.inf, "b": -math.inf, "n": 4}
    ]
    read.select("v").write_csv("o.csv", single=True, executor=HERE)
    assert exactly(mr.read_csv("o.csv").collect(HERE)) == exactly([{"v": row["v"]} for row in rows])
    assert mr.read_jsonl("x.jsonl", nulls=["NaN"]).agg(n=mr.count("v")).collect(HERE) == [{"n": 3}]


@pytest.mark.parametrize("values", [MIXED, [False, 1400000000], [2**53 + 1, 0.5], [1, 2**64], [1, "NA"], [[1], 2]])
def test_a_copy_keeps_values_of_several_types(values, capfd):
    read = mr.read_jsonl(write([{"v": value, "u": {"v": value}} for value in values]))
    assert re.fullmatch(r"mrcore: note: key 'v' has .*, so it is read as type json.*\n", capfd.readouterr().err)
    read.write_jsonl("o.jsonl", single=True, executor=HERE)
    assert Path("o.jsonl").read_bytes() == Path("x.jsonl").read_bytes()


@pytest.mark.parametrize("key", ["v", "u.v"])
def test_groups_of_several_types_stay_apart(key):
    read = mr.read_jsonl(write([{"v": value, "u": {"v": value}} for value in [*MIXED[::-1], *MIXED, 1.0, None]]))
    found = read.group_by(key).agg(n=mr.count(), one=mr.last(key)).collect(HERE)
    ones = {"n": 3, "one": 1.0}  # 1 and 1.0 are one key
    wanted = [{key: value, **(ones if exactly(value) == "1" else {"n": 2, "one": value})} for value in MIXED]
    assert exactly(found) == exactly([{key: None, "n": 1, "one": None}, *wanted])
    assert read.agg(n=mr.distinct(key)).collect(HERE) == [{"n": len(MIXED)}]


def test_distinct_and_top_work_on_values_of_mixed_types():
    read = mr.read_jsonl(write([{"v": value, "n": n, "none": None} for n in (1, 2, 2) for value in MIXED]))
    rows = [{"v": value, "n": n, "none": None} for value in MIXED for n in (1, 2)]
    assert exactly(read.distinct().collect(HERE)) == exactly(rows)
    assert exactly(read.group_by("v").top(1, "n").collect(HERE)) == exactly(rows[1::2])


@pytest.mark.parametrize("others", [MIXED, [1, 2**53 + 1, 7], [1.0, 0.5, 7.0], ["1", "x"], [False], [None]])
@pytest.mark.parametrize("how", ["inner", "outer"])
def test_keys_of_several_types_meet_only_their_equals(others, how):
    def same(a, b):
        return a is not None and a == b and (type(a) is bool) == (type(b) is bool)

    for left, right in ((MIXED, others), (others, MIXED)):
        a = mr.read_jsonl(write([{"k": value, "a": index} for index, value in enumerate(left)], "a.jsonl"))
        b = mr.read_jsonl(write([{"k": value, "b": index} for index, value in enumerate(right)], "b.jsonl"))
        found = a.join(b, "k", how).collect(HERE)
        pairs = [(i, j) for i, one in enumerate(left) for j, other in enumerate(right) if same(one, other)]
        assert sorted((row["a"], row["b"]) for row in found if None not in (row["a"], row["b"])) == pairs
        assert len(found) == (len(pairs) if how == "inner" else len(left) + len(right) - len(pairs))
        assert all(row["k"] == (right[row["b"]] if row["a"] is None else left[row["a"]]) for row in found)


@pytest.mark.parametrize("windows", [None, mr.Tumbling("1h"), mr.Sessions("1h")], ids=["changes", "fixed", "sessions"])
def test_a_stream_has_keys_of_several_types(windows):
    write([{"ts": 1, "k": key} for key in (1, "1", False, 0, 1)])

    def counts(**how):
        rows = mr.read_jsonl("x.jsonl", **how)
        return (rows.with_time("ts", unit="s").window(windows) if windows else rows).group_by("k").agg(n=mr.count())

    wanted = exactly([[False, 1], [0, 1], [1, 2], ["1", 1]])
    assert exactly([[row["k"], row["n"]] for row in counts().collect(HERE)]) == wanted
    groups = counts(follow=True) if windows else counts(follow=True).changes(every="1h")
    assert mr.submit([groups.write_jsonl("out", run=False)], state="state").drain().is_drained
    assert exactly([[row["k"], row["n"]] for row in streamed("out")]) == wanted


def test_a_stream_refuses_an_array():
    Path("x.json").write_text(DOCUMENTS["indented"])
    with pytest.raises(mr.UsageError, match=r"a file has an array.*without follow=True"):
        mr.submit([mr.read_jsonl("x.json", follow=True).select("k").write_jsonl("out", run=False)], state="state")


@pytest.mark.usefixtures("short_sample")
def test_a_stream_copies_values_of_several_types_and_reads_no_other_key():
    Path("x.jsonl").write_text('{"v":false}\n{"v":1,"z":1}\n{"v":"1","z":"x"}\n')
    sink = mr.read_jsonl("x.jsonl", follow=True).select("v").write_jsonl("out", run=False)
    assert mr.submit([sink], state="state").drain().is_drained
    assert exactly(streamed("out")) == exactly([{"v": False}, {"v": 1}, {"v": "1"}])


UNREAD = [
    '"z":"text"',
    '"z":NaN',
    '"z":1e999',
    f'"z":{"9" * 5000}',
    r'"z":"\q"',
    r'"z":"\ud800"',
    '"z":"\udcff"',
    r'"\ud800":1',
    '"\udcff":1',
    '"z":1,"z":2',
    f'"z":{"[" * 3000}{"]" * 3000}',
    '"z":' + '{"z":' * 3000 + "1" + "}" * 3000,
]


@pytest.mark.slow
@pytest.mark.parametrize("other", UNREAD, ids=lambda text: ascii(text[:12]))
@pytest.mark.parametrize("is_late", [False, True])
def test_a_key_that_is_not_read_stops_nothing(other, is_late, request):
    first = '{"z":1,"k":1,"t":"a b"}\n' if is_late else f'{{{other},"k":1,"t":"a b"}}\n'
    Path("x.jsonl").write_text(f'{first}{{{other},"k":2,"t":"a"}}\n', errors="surrogateescape")
    if is_late:
        request.getfixturevalue("short_sample")
    read = mr.read_jsonl("x.jsonl")
    assert read.agg(n=mr.count(), k=mr.sum("k")).collect(HERE) == [{"n": 2, "k": 3}]
    assert (read.agg(n=mr.count()).collect(HERE), read.size(HERE)) == ([{"n": 2}], 2)
    assert read.where(mr.col("k") > 1).select("t").map(dict).collect(HERE) == [{"t": "a"}]
    assert read.field("k").map(str).collect(HERE) == ["1", "2"]
    assert read.group_by(w=mr.col("t").extract("(a)", 1)).agg(n=mr.count()).collect(HERE) == [{"w": "a", "n": 2}]


def test_a_function_gets_whole_rows_so_that_all_keys_are_checked():
    read = mr.read_jsonl(write([{"z": 1}, {"z": "x"}]), types={"z": int})
    lenient = mr.Local(workers=0, skip_bad=1)
    assert (read.size(lenient), read.map(dict).size(lenient)) == (2, 1)


def total(read):
    return read.agg(v=mr.sum("v"))


@pytest.mark.parametrize(
    ("first", "late", "option", "job", "wanted"),
    [
        (1, False, "types={'v': 'json'}", lambda read: read, False),
        (1, "1", "types={'v': 'json'}", lambda read: read.group_by("v").agg(), "1"),
        (1, "n/a", "nulls=['n/a']", total, 1),
        (1, "", "nulls=['']", total, 1),
        (1, False, "nulls=['false']", total, 1),
        (1, 2.5, "types={'v': 'float'}", total, 3.5),
        (1, "2.5", "types={'v': 'float'}", total, 3.5),
        (1, math.inf, "types={'v': 'float'}", total, math.inf),
        (1, 2**64 + 1, "types={'v': 'json'}", lambda read: read, 2**64 + 1),
        (0.5, 2**53 + 1, "types={'v': 'json'}", lambda read: read, 2**53 + 1),
        (0.5, 2**53 + 1, "types={'v': 'float'}", lambda read: read, 2.0**53),
        ("x", 2.5, "types={'v': 'string'}", lambda read: read.agg(v=mr.min("v")), "2.5"),
        (True, [1], "types={'v': 'json'}", lambda read: read, [1]),
    ],
)
@pytest.mark.usefixtures("short_sample")
def test_the_advice_for_a_value_beyond_the_sample_works(first, late, option, job, wanted):
    Path("x.jsonl").write_text(f"{json.dumps({'v': first}):28}\n{json.dumps({'v': late})}\n")
    said = re.escape(f"x.jsonl, line 2, byte 35, column v: {json.dumps(late)}: ")
    with pytest.raises(mr.BadRecordError, match=rf"{said}.*\({re.escape(option)}\)"):
        job(mr.Dataset(mr.read_jsonl("x.jsonl").plan)).collect(HERE)  # without lineage, the job is not run again
    name, _, value = option.partition("=")
    found = job(mr.read_jsonl("x.jsonl", **{name: ast.literal_eval(value)})).collect(HERE)
    assert exactly(found[-1]) == exactly({"v": wanted})


@pytest.mark.slow
@pytest.mark.parametrize(("late", "wanted"), [("-no value", b"1"), ("2.5", b"3.5")])
def test_the_advice_works_in_the_command(shell, late, wanted):
    job = ("aggregate", "--agg", "sum:v", write([{"v": 1}, {"v": late}]))
    refused = shell.run(*job, "--type", "v=int")
    assert refused.failed(3, "x.jsonl, line 2")
    advice = re.search(r"write (--.*?) \(", refused.err.decode())[1]
    assert shell.run(*job, *shlex.split(advice)).out == b"sum_v\n%b\n" % wanted


def test_the_advice_for_a_duplicate_key_works():
    Path("x.jsonl").write_text('{"a":"x","z":NaN,"u":{"b":1,"\\u0062":2},"a":1}\n')
    with pytest.raises(mr.BadRecordError, match=r"a duplicate key: x\.jsonl, line 1, byte \d+: \"\\u0062\": .*='last'"):
        mr.read_jsonl("x.jsonl").agg(b=mr.sum("u.b")).collect(HERE)
    found = mr.read_jsonl("x.jsonl", duplicates="last").agg(a=mr.sum("a"), b=mr.sum("u.b"))
    assert found.collect(HERE) == [{"a": 1, "b": 2}]
    sink = mr.read_jsonl("x.jsonl", duplicates="last", follow=True).select("a").write_jsonl("out", run=False)
    assert mr.submit([sink], state="state").drain().is_drained
    assert streamed("out") == [{"a": 1}]


@pytest.mark.parametrize("key", ["v", "u.v"])
def test_missing_value_markers_among_numbers_are_nulls_with_a_note(key, capfd):
    values = [9, "NA", 100, "", 25, "n/a", None]
    read = mr.read_jsonl(write([{"v": value, "u": {"v": value}} for value in values]))
    v = mr.col(key)
    found = read.agg(a=mr.min(key), b=mr.max(key), s=mr.sum(key), n=mr.count(key), d=mr.distinct(key)).collect(HERE)
    assert found == [{"a": 9, "b": 100, "s": 134, "n": 3, "d": 3}]
    assert "'NA' (and '', 'n/a') is treated as a missing value: write --null=NA" in capfd.readouterr().err
    for rows, wanted in (
        (read.where(v > 10), [100, 25]),
        (read.where(v != "NA"), [9, 100, "", 25, "n/a"]),
        (read.where(v == 9), [9]),
        (read.where(v.is_in(["NA", 9])), [9, "NA"]),
        (read.where(v.contains("a")), ["n/a"]),
        (read.sort_by(key, descending=True).limit(3), [100, 25, 9]),
        (read.where(v.cast(float) < 10), [9]),
    ):
        assert exactly([row["v"] for row in rows.collect(HERE)]) == exactly(wanted)


def test_values_of_several_types_are_equal_only_to_themselves():
    read = mr.read_jsonl(write([{"v": value} for value in MIXED]))
    for value in (False, 0, 1, "1", 0.5, 2**53 + 1):
        for condition in (mr.col("v") == value, mr.col("v").is_in([value])):
            assert exactly(read.where(condition).collect(HERE)) == exactly([{"v": value}])


def test_a_value_that_is_no_number_stops_a_sum_or_is_left_out():
    write([{"v": value} for value in (False, 2, "3", "NA", 2**53 + 1)])
    with pytest.raises(mr.BadRecordError, match=r"x\.jsonl, line 1, byte 5, column v: false: .*nulls=\['false'\]"):
        total(mr.read_jsonl("x.jsonl")).collect(HERE)
    assert total(mr.read_jsonl("x.jsonl", nulls=["false"])).collect(HERE) == [{"v": 2**53 + 6}]
    assert total(mr.read_jsonl("x.jsonl")).collect(mr.Local(workers=0, skip_bad=1)) == [{"v": 2**53 + 6}]


@pytest.mark.parametrize("is_whole", [True, False])
def test_a_key_with_only_nulls_fits_any_type(is_whole, request):
    if not is_whole:
        request.getfixturevalue("short_sample")
    read = mr.read_jsonl(write([{"k": 1, "v": None}] * 3))
    v = mr.col("v")
    assert read.agg(s=mr.sum("v"), n=mr.count("v")).collect(HERE) == [{"s": None, "n": 0}]
    assert read.group_by("v").agg(n=mr.count()).collect(HERE) == [{"v": None, "n": 3}]
    assert read.where((v > 1) | (v == "a") | v.contains("a")).collect(HERE) == []
    assert read.sort_by("v").collect(HERE) == [{"k": 1, "v": None}] * 3
    for other in (1, "a"):
        joined = read.join(mr.read_jsonl(write([{"v": other, "w": 2}], "y.jsonl")), "v", "left")
        assert joined.collect(HERE) == [{"k": 1, "v": None, "w": None}] * 3


def test_null_texts_count_in_all_values():
    read = mr.read_jsonl(write([{"v": v, "t": v, "u": {"v": v}} for v in ("NA", -999, 5)]), nulls=["NA", "-999"])
    assert read.collect(HERE) == [{"v": v, "t": v, "u": {"v": v}} for v in (None, None, 5)]
    assert read.agg(v=mr.mean("v"), u=mr.mean("u.v")).collect(HERE) == [{"v": 5.0, "u": 5.0}]


def test_keys_that_are_data_stay_in_their_rows(capfd):
    rows = [{"id": row, **{f"k{row}-{key}": key for key in range(5)}} for row in range(300)]
    read = mr.read_jsonl(write(rows))
    assert "1,501 different keys, of which 1 are read as columns. The others, such as 'k0-0'" in capfd.readouterr().err
    assert read.collect(HERE) == rows
    assert mr.read_jsonl("x.jsonl", types={"k7-4": int}).agg(n=mr.sum("k7-4")).collect(HERE) == [{"n": 4}]


@pytest.mark.slow
@pytest.mark.parametrize("value", ['[{"a":"]"},%b0]', '"%b"', '{"n":1,"o":{"p":[%b0]}}'])
def test_planning_holds_only_an_outline_of_a_long_line(value):
    Path("x.json").write_bytes(b'{"a":%b,"k":7}\n{"k":1}\n' % (value.encode() % (b"[]," * (4 << 20))))
    tracemalloc.start()
    try:
        read = mr.read_jsonl("x.json")
        assert tracemalloc.get_traced_memory()[1] < 8 << 20
    finally:
        tracemalloc.stop()
    sums = read.agg(k=mr.sum("k"))
    assert sums.collect(HERE) == [{"k": 8}]
    with pytest.raises(mr.BudgetError, match=r"a row of [\d,]+ bytes or more.*x\.json.*raise --memory"):
        sums.collect(mr.Inline(memory="64MiB"))


@pytest.mark.slow
def test_a_row_whose_values_do_not_fit_into_memory_is_refused():
    rows = [{"a": [{}] * 500_000}]
    read = mr.read_jsonl(write(rows))
    with pytest.raises(mr.BudgetError, match=r"more values than fit into memory.*raise --memory"):
        read.collect(mr.Inline(memory="64MiB"))
    assert read.collect(mr.Inline(memory="512MiB")) == rows


@pytest.mark.slow
def test_a_long_first_row_in_a_pipe_needs_a_schema(shell):
    text = b'{"t":"%b","k":7}\n' % (b"x" * (json_schema.PIPE_BYTES + (1 << 20)))
    assert shell.run("aggregate", "--agg", "sum:k", stdin_bytes=text).failed(3, "a first row of more than", "--schema")
    assert shell.run("aggregate", "--agg", "sum:k", "--schema", "k int", stdin_bytes=text).out == b"sum_k\n7\n"
