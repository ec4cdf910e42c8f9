"""CSV as people save it gives the rows of the clean file, and each advice of an error works."""

import csv
import gzip
import io
import os
import random
import re
import shlex
import threading

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES

ROWS = [{"k": "a", "v": 1}, {"k": "b", "v": 2}]
INLINE = mr.Inline()
MANY = SAMPLE_BYTES // 100 + 50
LONG = "x" * 100


@pytest.fixture
def read(tmp_path):
    def read(text, name="a.csv", **options):
        (tmp_path / name).write_bytes(text.encode() if isinstance(text, str) else text)
        return mr.read_csv(tmp_path / name, **options)

    return read


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("k,v\na,1\nb,2\n", ""),
        ("k,v\n  \na,1\n\t\nb,2\n \n", ""),
        ("k;v\na;1\nb;2\n", "delimiter=';'"),
        ('"k";"v"\r\n"a";1\r\n"b";2', "delimiter=';'"),
        ("k\tv\na\t1\nb\t2\n", r"delimiter='\\t'"),
        ("k|v\na|1\nb|2\n", "delimiter='|'"),
        ("k^v\na^1\nb^2\n", r"delimiter='\^'"),
        ("k\x01v\na\x011\nb\x012\n", r"delimiter='\\x01'"),
        ("\ufeffsep=:\r\nk:v\r\na:1\r\nb:2\r\n", "delimiter=':'"),
        ("k,v\ra,1\rb,2\r", r"line end='\\r'"),
        ("k, v\na, 1\nb, 2\n", "skip_spaces=True"),
        ("Sales report\n\nk,v\na,1\nb,2\n", "lines above the header=2"),
        ("Sales report,\n,\nk,v\na,1\nb,2\n", "lines above the header=2"),
        ('Sales, "all", of 2026\nk;v\na;1\nb;2\n', "delimiter=';'.* above the header=1"),
        ('# made today, by "a tool\n# version 2\nk,v\na,1\nb,2\n', "comment='#'"),
        ('k,v\na,1\n# 5" more, and, more\nb,2\n#end\n', "comment lines .*: 2, the first is '# 5"),
        ("k,v,,\na,1,,\nb,2,,\n", "empty columns at the right=2"),
        ("k,v\na,1,\nb,2,\n", "empty columns at the right=1"),
        ("k,v,\na,1\nb,2\n", "empty columns at the right=1"),
        (",k,v\n,a,1\n,b,2\n", "empty columns at the left=1"),
        ("k,v\na,1\nk,v\nb,2\n", "repeat the header are skipped: 1"),
        ("\ufeffk,v\r\na,1\r\n\ufeffk,v\r\nb,2\r\n", "repeat the header are skipped: 1"),
    ],
)
def test_a_dialect_gives_the_clean_rows(read, capsys, text, told):
    assert read(text).collect(INLINE) == ROWS
    err = capsys.readouterr().err
    assert re.search(told, err) if told else not err


@pytest.mark.parametrize(
    ("text", "name", "rows"),
    [
        ('t,n\n"say \\"hi\\", then go",1\n"a\\\\b",2\n', "a.csv", [('say "hi", then go', 1), ("a\\b", 2)]),
        ('t,n\n"C:\\",1\n', "a.csv", [("C:\\", 1)]),
        ('t,n\n5" disk,1\n"a, b",2\n"x" y,3\n', "a.csv", [('5" disk', 1), ("a, b", 2), ('"x" y', 3)]),
        ('n\tt\n1\t"So it\n2\tgoes\n3\ton."\n', "a.tsv", [(1, '"So it'), (2, "goes"), (3, 'on."')]),
        ('n\tt\n1\t"two\nlines"\n2\t"a ""b"""\n', "a.tsv", [(1, "two\nlines"), (2, 'a "b"')]),
        ("k;v\na;1,5\nb;-2,25\n", "a.csv", [("a", 1.5), ("b", -2.25)]),
        ("k;v\na;1.234,5\nb;2.000\n", "a.csv", [("a", 1234.5), ("b", 2000.0)]),
        ('k,v\na,"1,3"\nb,2\n', "a.csv", [("a", "1,3"), ("b", "2")]),
        ('tags\n""\na;b\nc;d\n', "a.csv", [("",), ("a;b",), ("c;d",)]),
        ('t\nok\n"a\nb"\n', "a.tsv", [("ok",), ("a\nb",)]),
        ('n\tt\n1\t"a\nb\tc"\n2\tz\n', "a.tsv", [(1, "a\nb\tc"), (2, "z")]),
        ('t\tn\n"a\tb\nc"\t1\nz\t2\n', "a.tsv", [("a\tb\nc", 1), ("z", 2)]),
        ('t\tu\n"a\tb\nc"\t"5"" disk"\n', "a.tsv", [("a\tb\nc", '5" disk')]),
        ('t\tu\na\t"So it\nb\tgoes."\n', "a.tsv", [("a", '"So it'), ("b", 'goes."')]),
        ('k,v\na,"1,234.50"\nb,7\n', "a.csv", [("a", 1234.5), ("b", 7.0)]),
        ("k;v\na;1,234\n", "a.csv", [("a", "1,234")]),
        ("k;v\n1,2;0.5\n", "a.csv", [(1.2, 0.5)]),
        ("word\nword\na;b\nc;d\n", "a.csv", [("word",), ("a;b",), ("c;d",)]),
        ("#,name\n#1,ann\n#2,bo\n", "a.csv", [("#1", "ann"), ("#2", "bo")]),
        ("colour,n\n#fff,1\nred,2\n", "a.csv", [("#fff", 1), ("red", 2)]),
        ("##format=1\n#chrom\tpos\nx\t1\n", "a.txt", [("x", 1)]),
        (",v\n0,5\n1,6\n", "a.csv", [(0, 5), (1, 6)]),
        ('"a","b"\n"1",5,6\n"2",7,8\n', "a.csv", [(1, 5, 6), (2, 7, 8)]),
        (",a,b\nx,y,z\n", "a.csv", [("x", "y", "z")]),
        ("id,tags\n1,a;b;c\n2,d;e;f\n", "a.csv", [(1, "a;b;c"), (2, "d;e;f")]),
        ("Cities\n\nname,land\nRome,Italy\n", "a.csv", [("Rome", "Italy")]),
    ],
)
def test_dialect_values_are_parsed_as_intended(read, text, name, rows):
    assert [tuple(row.values()) for row in read(text, name).collect(INLINE)] == rows


@pytest.mark.parametrize(
    ("text", "options", "rows"),
    [
        ("k;v\na;1\n", {"delimiter": ","}, [{"k;v": "a;1"}]),
        ("k;v\na;1\n", {"detect": False}, [{"k;v": "a;1"}]),
        ("T,\n,\nk,v\na,1\n", {"skip_lines": 0}, [{"T": None, "": None}, {"T": "k", "": "v"}, {"T": "a", "": "1"}]),
        ("k,v,\nk,v,\n", {"detect": False}, [{"k": "k", "v": "v", "": None}]),
        ('n\tt\n1\t"a\n2\tb"\n', {"quote": '"'}, [{"n": 1, "t": "a\n2\tb"}]),
        ("k;v\na;1,5\n", {"decimal": "."}, [{"k": "a", "v": "1,5"}]),
        ('v\n"1,234.5"\n', {"thousands": ","}, [{"v": 1234.5}]),
        ("k;v\na;1,50\n", {"types": {"v": "decimal(1)"}}, [{"k": "a", "v": 1.5}]),
        ("k;v\na;1,5\n", {"schema": "v float"}, [{"v": 1.5}]),
        ("% no\nk,v\n%a,1\nb,2\n", {"comment": "%"}, [{"k": "b", "v": 2}]),
        ("k, v\na, b\n", {"skip_spaces": False}, [{"k": "a", " v": " b"}]),
        ('k,v\n,\na,1\n"",""\n', {"drop_empty_rows": True}, [{"k": "a", "v": 1}]),
        ("# made today\n1;2\n3;4\n", {"header": False}, [{"c1": 1, "c2": 2}, {"c1": 3, "c2": 4}]),
        ('v\n"1"\n""\n"NA"\n', {"nulls": ["NA"], "types": {"v": int}}, [{"v": 1}, {"v": None}, {"v": None}]),
        ('v\n"1"\n"NA"\n', {"nulls": ["NA"]}, [{"v": 1}, {"v": None}]),
        ("a,a,,\n1,2,3,4\n", {}, [{"a": 1, "a_1": 2, "": 3, "c4": 4}]),
    ],
)
def test_explicit_options_override_dialect_detection(read, text, options, rows):
    assert read(text, **options).collect(INLINE) == rows


@pytest.mark.parametrize(
    ("text", "count", "told"),
    [
        ("1,2\n2.5,30\n1.5,20\n", 2, "looks like a row of data: '1,2'"),
        ("k,v\na,1\n,\n,\n", 3, "rows with only delimiters .*: 2, .*--drop-empty-rows"),
        ("k,v\na,1\nb,2\nTotal,3\n", 3, "looks like a total, and counts as a row: 'Total,3'"),
        ("a,b\n1,2\n# by Ann, in May\n3,4\n", 3, "may be a comment.*'# by Ann, in May'"),
        ("Sales, March\nshop,n\na,1\nb,2\n", 3, "line 2 looks like a header.*skip_lines=1"),
        ("a;b\nx;1.500\ny;900\n", 2, "1.500 is read as a fraction.*thousands="),
    ],
)
def test_ambiguous_input_is_reported_and_left_unchanged(read, capsys, text, count, told):
    assert read(text).agg(n=mr.count()).collect(INLINE) == [{"n": count}]
    assert re.search(told, capsys.readouterr().err)


def test_a_file_of_tsv_without_quotes_leaves_the_quoting_of_others_alone(tmp_path):
    (tmp_path / "1.tsv").write_text('n\tt\n1\t"a\nb\tc"\n')
    (tmp_path / "2.tsv").write_text("n\tt\n2\tz\n")
    assert [row["t"] for row in mr.read_csv(tmp_path).collect(INLINE)] == ["a\nb\tc", "z"]


def test_a_multiline_value_in_single_column_tsv_is_reported(read, capsys):
    assert read('t\n"So it\ngoes."\n', "a.tsv").size(INLINE) == 1
    assert "quote=''" in capsys.readouterr().err
    assert read('t\n"So it\ngoes."\n', "a.tsv", quote="").size(INLINE) == 2


def test_each_file_has_its_own_title(tmp_path):
    (tmp_path / "1.csv").write_text("k;v\na;1\n")
    (tmp_path / "2.csv.gz").write_bytes(gzip.compress(b"February\nof 2026\n\nv;k\n2;b\n"))
    assert mr.read_csv(tmp_path).collect(INLINE) == ROWS


@pytest.mark.parametrize("write", ["write_csv", "write_tsv"])
def test_csv_written_by_mrcore_round_trips(tmp_path, capsys, write):
    rows = [{"k": "k", "v": "v"}, {"k": "# a", "v": '1,5\n"x\ty'}, {"k": "a;b", "v": " c"}]
    getattr(mr.from_items(rows).named(k=str, v=str), write)(tmp_path / "out", executor=INLINE)
    assert mr.read_csv(tmp_path / "out").collect(INLINE) == rows
    assert not capsys.readouterr().err


def _written(rng, dialect):
    letters = ["a", "b ", ",", '"', "\n", "\\", "#", ";"]
    rows = [(number, "".join(rng.choices(letters, k=rng.randint(1, 9))) + "z") for number in range(120)]
    text = io.StringIO()
    text.write('Title with a " in it\n\nn,t\n')
    for number, value in rows:
        if dialect == "escape":
            text.write('{},"{}"\n'.format(number, re.sub(r'["\\]', r"\\\g<0>", value)))
        else:
            csv.writer(text, lineterminator="\n").writerow((number, value))
        if dialect == "comment" and number % 7 == 0:
            text.write('# one " quote, and, commas\n')
        if dialect == "stray" and number % 7 == 0:
            text.write('-1,5" disk\n')
    return text.getvalue(), rows


@pytest.mark.parametrize("dialect", ["plain", "escape", "comment", "stray"])
@pytest.mark.parametrize("split", [61, 700])
def test_any_split_gives_the_same_rows(read, tmp_path, dialect, split):
    text, rows = _written(random.Random(split), dialect)
    table = read(text).where(mr.col("n") >= 0)
    for number, steps in enumerate((table, table.group_by("n").agg(t=mr.max("t")))):
        result = steps.write_jsonl(tmp_path / f"{number}.jsonl", single=True, split=split, executor=INLINE)
        assert [tuple(row.values()) for row in result.read()] == rows


def test_stray_quotes_beyond_the_sample_of_tsv_swallow_no_rows(read, tmp_path):
    text = "n\tt\n" + f"0\t{LONG}\n" * MANY + '1\t"So it\n2\tgoes\n3\ton."\n4\t"a ""b"""\n5\t"last\n'
    rows = read(text, "a.tsv").where(mr.col("n") > 0)
    result = rows.write_jsonl(tmp_path / "out.jsonl", single=True, split=300_000, executor=INLINE)
    assert [row["t"] for row in result.read()] == ['"So it', "goes", 'on."', 'a "b"', '"last']


def test_a_stream_reads_a_dialect(tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a.csv").write_text('Report\n\nk;v;w\na;1,5;x\n# a " note\nk;v;w\nb 5";2\n')
    rows = mr.read_csv(tmp_path / "in", follow=True, fill=True)
    mr.submit([rows.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    assert mr.read_jsonl(tmp_path / "out").collect(INLINE) == [
        {"k": "a", "v": 1.5, "w": "x"},
        {"k": 'b 5"', "v": 2.0, "w": None},
    ]


def _run(capfd, *words):
    status = main([*map(str, words)])
    return status, *capfd.readouterr()


@pytest.mark.parametrize(
    ("late", "advice", "expected"),
    [
        ('"a \\"b\\"",2', "--escape '\\'", '"a ""b""",2'),
        ('5" disk,2', "--lazy-quotes", '"5"" disk",2'),
        ('"open,2', "--quote ''", '"""open",2'),
        ("# the end", "--comment '#'", f"{LONG},1"),
        ("short", "--fill", "short,"),
        ("a,soon", "--null=soon", "a,"),
        ("a,2.5", "--type v=float", "a,2.5"),
        ("a,007", "--type v=string", "a,007"),
        ('a,"2,5"', "--decimal ',' --type v=float", "a,2.5"),
        ('a,"2,500"', "--thousands ',' --type v=float", "a,2500.0"),
        ("caf\udce9,2", "--encoding cp1252", "café,2"),
    ],
)
def test_the_advice_for_a_fault_beyond_the_sample_works(tmp_path, capfd, monkeypatch, late, advice, expected):
    path = tmp_path / "a.csv"
    path.write_bytes(("k,v\n" + f"{LONG},1\n" * MANY + late + "\n").encode(errors="surrogateescape"))
    monkeypatch.setattr("mrcore.runtime.driver._can_rerun", lambda *arguments: False)  # as for a pipe
    status, _, err = _run(capfd, "convert", "-j", 0, "--to", "jsonl", path)
    assert status == 3 and advice in err and f"row {MANY + 1}" in err
    status, out, _ = _run(capfd, "convert", "-j", 0, path, *shlex.split(advice))
    assert (status, out.splitlines()[-1]) == (0, expected)


@pytest.mark.parametrize(
    ("text", "given", "advice", "expected"),
    [
        ("k:v\na:1\n", "--type v=int", "--delimiter ':'", "k,v\na,1\n"),
        ("Title\nk,v\na,b\n", "", "--skip-lines 1", "k,v\na,b\n"),
        ("k,v\n1,2,3\n4,5\n", "", "--skip-lines 1 --header a,b,c --fill", "a,b,c\n1,2,3\n4,5,\n"),
        ("a,a,b\n1,2,3\n", "--no-detect", "--skip-lines 1 --header a,b,c", "a,b,c\n1,2,3\n"),
        ("v\n1,5\n2,5\n", "", "--delimiter ';' --decimal ','", "v\n1.5\n2.5\n"),
        ("1,2\n3,4\n", "", "--no-header", "c1,c2\n1,2\n3,4\n"),
        ("k,10\na,4\n", "", "--has-header", 'k,"10"\na,4\n'),
        ("k\x01v\na\x011\n", "--no-detect --type v=int", "--delimiter '\\x01'", "k,v\na,1\n"),
        ("# by Ann, May\nk,v\na,b\n", "", "--comment '#'", "k,v\na,b\n"),
    ],
)
def test_the_advice_about_a_header_works(tmp_path, capfd, text, given, advice, expected):
    (path := tmp_path / "a.csv").write_text(text)
    assert advice in _run(capfd, "convert", "-j", 0, path, *given.split())[2]
    assert _run(capfd, "convert", "-j", 0, path, *given.split(), *shlex.split(advice)) == (0, expected, "")


def test_a_named_pipe_with_a_schema_is_not_opened_at_planning(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    rows = mr.read_csv(tmp_path / "pipe", schema="k int")
    writer = threading.Thread(target=(tmp_path / "pipe").write_text, args=("k\n1\n",))
    writer.start()
    assert rows.collect(INLINE) == [{"k": 1}]
    writer.join()


def test_two_hyphens_can_be_named_as_null(tmp_path, capfd):
    (path := tmp_path / "a.csv").write_text("k,v\na,1\nb,--\n")
    assert _run(capfd, "convert", "-j", 0, "--null=--", path) == (0, "k,v\na,1\nb,\n", "")


def test_the_schema_names_the_dialect_and_reads_back(tmp_path, capfd):
    (path := tmp_path / "a.csv").write_text("k;v\na;1,5\n")
    out = _run(capfd, "schema", path)[1]
    assert out.splitlines()[-1] == "# dialect: delimiter=';', decimal=',' in column 'v'"
    (tmp_path / "schema").write_text(out)
    assert _run(capfd, "convert", "-j", 0, "--schema", tmp_path / "schema", path)[1] == "k,v\na,1.5\n"


@pytest.mark.parametrize(("columns", "memory"), [(1000, "32M"), pytest.param(6000, "64M", marks=pytest.mark.slow)])
def test_columns_beyond_the_memory_are_refused_with_advice_that_works(tmp_path, capfd, columns, memory):
    (path := tmp_path / "a.csv").write_text("a,b\n1,2\n")
    assert _run(capfd, "convert", "-j", 0, "--memory", memory, path)[0] == 0
    names = ",".join([f"c{number}" for number in range(columns)])
    path.write_text(text := f"{names}\n{'1,' * (columns - 1)}2\n")
    status, _, err = _run(capfd, "convert", "-j", 0, "--memory", memory, path)
    assert status == 5
    assert _run(capfd, "convert", "-j", 0, "--memory", re.search(r"give it (\S+)", err)[1], path)[:2] == (0, text)


def test_a_schema_with_a_column_of_unseen_values_reads_back(tmp_path, capfd):
    (path := tmp_path / "a.csv").write_text("k,v\n" + f"{LONG},\n" * MANY + "a,b\n")
    (tmp_path / "schema").write_text(_run(capfd, "schema", path)[1])
    assert _run(capfd, "convert", "-j", 0, "--schema", tmp_path / "schema", path)[1].endswith("a,b\n")


@pytest.mark.parametrize(
    ("text", "advice", "count"),
    [('{"a":1,"b":2}\n{"a":3,"b":4}\n', "--format jsonl", 2), ("404: Not Found", "--no-detect", 0)],
)
def test_input_that_is_not_csv_is_refused(tmp_path, capfd, text, advice, count):
    (path := tmp_path / "a.csv").write_text(text)
    status, _, err = _run(capfd, "aggregate", "-j", 0, "--agg", "count", path)
    assert status == 3 and advice in err and text[:6] in err
    assert _run(capfd, "aggregate", "-j", 0, "--agg", "count", path, *advice.split())[:2] == (0, f"count\n{count}\n")
