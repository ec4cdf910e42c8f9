"""The row options of convert and head, and describe, against DuckDB."""

import csv
import io
import json
import random
from collections import Counter

import pytest

import mrcore as mr
from mrcore.cli.parsing import parse
from mrcore.cli.rows.row_steps import with_row_steps

ROWS = 600
FORMATS = ("csv", "jsonl", "parquet")
NAMES = ["id", "country", "year", "amount"]
ALL = ", ".join(NAMES)
QUERIES = {
    "--where|amount > 50|--where|country <> 'c1'": (
        f"select {ALL} from t where amount > 50 and country <> 'c1' order by id"
    ),
    "--select|amount,id": "select amount, id from t order by id",
    "--unique|--select|year,country": "select year, country from t group by all order by min(id)",
    "--sort|country:desc,amount": f"select {ALL} from t order by country desc nulls last, amount nulls first, id",
    "--sort|year|--unique|--select|country,year|--where|amount < 30": (
        "select country, year from t where amount < 30 group by all order by year, min(id)"
    ),
    "--select|year|--unique|--sort|year:desc": "select distinct year from t order by year desc",
    "--sample|9999|--sort|year": f"select {ALL} from t order by year, id",
    "--sample|100%|--unique|--select|year": "select year from t group by all order by min(id)",
}


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    """A folder with the same rows in each format, and a connection that has them as the table t."""
    duckdb = pytest.importorskip("duckdb")
    pytest.importorskip("pyarrow")
    folder = tmp_path_factory.mktemp("tables")
    choose = random.Random(62)
    with (folder / "t.csv").open("w") as file:
        file.write("id,country,year,amount\n")
        for number in range(ROWS):
            amount = choose.choice(["", *[choose.randrange(400) / 4] * 9])
            file.write(f"{number},{choose.choice(['c1', 'c2', 'c3', ''])},{choose.randrange(2020, 2026)},{amount}\n")
    with duckdb.connect() as connection:
        connection.sql(f"create table t as from '{folder}/t.csv'")
        connection.sql(f"copy t to '{folder}/t.jsonl'; copy t to '{folder}/t.parquet'")
        yield folder, connection


def output(shell, *words, **how):
    done = shell.run(*map(str, words), **how)
    assert (done.status, done.err) == (0, b"")
    return done.out


def from_standard_input(shell, path, *words):
    if path.suffix != ".parquet":
        return output(shell, *words, stdin_bytes=path.read_bytes())
    with path.open("rb") as file:  # which cannot come through a pipe
        return output(shell, *words, stdin=file)


def cells(text):
    return list(csv.reader(io.StringIO(text.decode())))[1:]


def expected(connection, query):
    return [["" if value is None else str(value) for value in row] for row in connection.sql(query).fetchall()]


@pytest.mark.parametrize("form", ["csv", *[pytest.param(form, marks=pytest.mark.slow) for form in FORMATS[1:]]])
@pytest.mark.parametrize("options", QUERIES)
def test_convert_agrees_with_duckdb(shell, tables, options, form):
    folder, connection = tables
    rows = cells(output(shell, "convert", *options.split("|"), folder / f"t.{form}"))
    assert rows == expected(connection, QUERIES[options])


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("options", QUERIES)
def test_head_of_a_pipe_agrees_with_duckdb_and_convert_is_native(shell, tables, options, form):
    folder, connection = tables
    path = folder / f"t.{form}"
    rows = cells(from_standard_input(shell, path, "head", "-n", 7, *options.split("|")))
    assert rows == expected(connection, QUERIES[options])[:7]
    plan = output(shell, "convert", "--dry-run", *options.split("|"), path)
    assert b"[python]" not in plan and b"python:" not in plan


def test_a_sample_has_its_size_and_order_with_any_workers(shell, tables):
    path = tables[0] / "t.csv"
    sample = output(shell, "convert", "--sample", 25, path)
    numbers = [int(row[0]) for row in cells(sample)]
    assert numbers == sorted(row["id"] for row in mr.read_csv(path).sample(n=25).collect())
    assert len(set(numbers)) == 25
    assert output(shell, "convert", "--sample", 25, "-j", 2, "--split", "2K", path) == sample
    assert output(shell, "head", "--sample", 25, stdin_bytes=path.read_bytes()) == sample
    assert output(shell, "convert", "--sample", 25, "--seed", -1, path) != sample


@pytest.mark.parametrize("options", [["--select", "year", "--sort", "year"], ["--unique"]])
def test_a_percentage_chooses_among_equal_rows_too(shell, tables, options):
    rows = cells(output(shell, "convert", "--sample", "25%", *options, tables[0] / "t.csv"))
    assert 110 < len(rows) < 190
    assert len({row[0] for row in rows}) >= 6


@pytest.mark.slow
def test_each_row_is_equally_likely(tmp_path):
    (tmp_path / "t.csv").write_text("id\n" + "".join(f"{number}\n" for number in range(10)))
    chosen = Counter()
    for seed in range(200):
        rows = with_row_steps(mr.read_csv(tmp_path / "t.csv"), parse(["head", "--sample=3", f"--seed={seed}"]))
        chosen.update(row["id"] for row in rows.collect(mr.Inline()))
    assert sum((chosen[number] - 60) ** 2 / 60 for number in range(10)) < 27.9  # chi-squared at 0.001


def test_row_steps_accept_nested_fields_and_unusual_column_names(shell):
    shell.write("n.jsonl", b'{"*":1,"a,b":2,"user":{"name":"A"}}\n{"*":3,"a,b":4,"user":{"name":"B"}}\n')
    assert output(shell, "convert", "--select=a,b", "--select=*,user.name", "n.jsonl") == (
        b'"a,b",*,user.name\n2,1,A\n4,3,B\n'
    )
    rows = cells(output(shell, "convert", "--sample=2", "--sort=user.name:desc", "n.jsonl"))
    assert [row[0] for row in rows] == ["3", "1"]
    assert shell.run("convert", "--unique", "n.jsonl").failed(2, "or name a field of it, such as user.name")


def test_unique_compares_late_keys(shell):
    shell.write("late.jsonl", (b'{"a":"%s"}\n' % (b"x" * 1000)) * 1100 + b'{"a":"y","z":1}\n{"a":"y","z":2}\n')
    assert shell.run("convert", "--unique", "late.jsonl").out.endswith(b"x,\ny,1\ny,2\n")


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("convert --select k --sort n", "--sort applies after --select, which drops the column 'n'"),
        ("convert --select k,k", "--select has the column 'k' twice"),
        ("head --select 2", "write its name, n, not its position"),
        ("head --sort x", "--sort: no column 'x': the columns are k, n"),
        ("convert --sort n:nr", "write n:asc or n:desc"),
        ("convert --sample 0.05", "a percentage up to 100, such as 5%"),
        ("convert --sample 101%", "invalid --sample '101%'"),
        ("head --seed 1", "--seed applies only to a sample"),
        ("describe --percentiles 200", "write numbers from 0 to 100"),
    ],
)
def test_invalid_row_step_options_are_refused(shell, line, said):
    assert shell.run(*line.split(), shell.write("a.csv", b"k,n\na,1\n")).failed(2, said)


@pytest.mark.parametrize("option", ["--unique", "--sort=k", "--sample=1"])
def test_a_stream_refuses_what_needs_all_rows(shell, option):
    done = shell.run("convert", "--follow", option, "kafka://127.0.0.1:1/clicks")
    assert done.failed(2, f"{option.partition('=')[0]} cannot be used with --follow")


@pytest.mark.parametrize("form", ["csv", *[pytest.param(form, marks=pytest.mark.slow) for form in FORMATS[1:]]])
def test_describe_agrees_with_duckdb(shell, tables, form):
    folder, connection = tables
    report = json.loads(from_standard_input(shell, folder / f"t.{form}", "describe", "--json", "--where", "id <= 500"))
    assert [column["column"] for column in report["columns"]] == NAMES
    for column in report["columns"]:
        name = column["column"]
        wanted = {"count": f"count({name})", "null_count": f"count(*) - count({name})"}
        wanted |= {"min": f"min({name})", "max": f"max({name})"}
        if name != "country":
            wanted |= {"mean": f"avg({name})", "std": f"stddev_samp({name})"}
        if name in ("id", "year"):  # of 501 values, each quartile is one of them, by any definition
            wanted |= {f"{part}%": f"quantile_cont({name}, {part / 100})" for part in (25, 50, 75)}
        (values,) = connection.sql(f"select {', '.join(wanted.values())} from t where id <= 500").fetchall()
        assert [column[statistic] for statistic in wanted] == [
            pytest.approx(value, rel=1e-12) if isinstance(value, float) else value for value in values
        ]


def test_describe_prints_csv_and_does_not_pass_a_rounded_int_for_exact(shell):
    shell.write("a.csv", b"k,n,big\na,1,9007199254740993\n,3,1\n")
    assert output(shell, "describe", "--percentiles", "none", "--select", "k,n", "a.csv") == (
        b"column,type,count,null_count,min,max,mean,std\nk,string,1,1,a,a,,\nn,int,2,0,1,3,2.0,1.4142135623730951\n"
    )
    assert cells(output(shell, "describe", "a.csv"))[2][4:6] == ["1", "9007199254740992.0"]


def test_describe_escapes_formulas_in_names_and_values(shell):
    shell.write("a.csv", b'=name,n\n=1+1,-2\n"@a,b",-1\n')
    rows = cells(output(shell, "describe", "--has-header", "--escape-formulas", "a.csv"))
    assert [[row[0], *row[4:6]] for row in rows] == [["'=name", "'=1+1", "'@a,b"], ["n", "-2", "-1"]]
    assert shell.run("describe", "--escape-formulas", "--json", "a.csv").failed(2, "applies only to CSV")


def test_describe_names_the_type_that_its_statistics_have(shell):
    shell.write("a.csv", b"n,x\n1,1.5\nN/A,N/A\n10,2\n")
    rows = cells(shell.run("describe", "a.csv").out)
    assert [row[:6] for row in rows] == [["n", "int", "2", "1", "1", "10"], ["x", "float", "2", "1", "1.5", "2.0"]]


@pytest.mark.parametrize(
    "line",
    [
        "convert --where z>1",
        "convert --select z",
        "head --sort z",
        "aggregate --agg count --by z",
        "aggregate --agg sum:z",
        "aggregate --agg corr:n:z",
        "join --on z late.jsonl",
        "join --left-on a --right-on z numbers.csv",
    ],
)
def test_a_key_that_inference_has_not_seen_is_found_in_all_rows(shell, line):
    shell.write("late.jsonl", b'{"a":"%s","n":1}\n' % (b"x" * 1000) * 1100 + b'{"a":"y","z":5}\n')
    shell.write("numbers.csv", b"a\n5\n")
    widened = shell.run(*line.split(), "late.jsonl")
    assert b"'z' is a new column" in widened.err
    assert widened.out == shell.run(*line.split(), "--type", "z=int", "late.jsonl").out != b""
