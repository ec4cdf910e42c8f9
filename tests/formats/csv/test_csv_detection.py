"""Detection never overrides a file that is valid as it stands, and judges each column by its own values."""

import contextlib
import csv
import io
import json
import random
import sys

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES

INLINE = mr.Inline()
PADDING = "x" * 1000
PAST_THE_SAMPLE = SAMPLE_BYTES // 1000 + 20


@pytest.fixture
def read(tmp_path):
    def read(text, name="a.csv", **options):
        (tmp_path / name).write_text(text)
        return mr.read_csv(tmp_path / name, **options)

    return read


def lines_of(table):
    rows = table.collect(INLINE)
    return [tuple(table.columns), *[tuple(row.values()) for row in rows]]


def numbered(pattern, count):
    return "".join(pattern.format(number) for number in range(3, 3 + count))


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("paper\tauthors\nP1\tAda,Ben,Cleo,Dov\nP2\tEli,Fay,Gus,Hana\nP3\tIvo,Jo,Kai,Lea\n", "a.tsv"),
        ("paper\tauthors\nP1\tAda,Ben,Cleo,Dov\nP2\tEli,Fay,Gus,Hana\nP3\tIvo,Jo,Kai,Lea\n", "a.txt"),
        ("a,b,c\td\ne,f,g\th\n", "a.tsv"),
        ("id,a|b|c\nx,d|e|f\n", "a.csv"),
        ("id,path\np,a;b;c;d\nq,e;f;g;h\nr,i;j;k;l\n", "a.csv"),
        ("tags\na;b;c;d\ne;f;g;h\n", "a.csv"),
        ("text,label\nhello,a\n# Heading,\nbye,b\n", "a.csv"),
        ("# one,two\nk,v\na,b\n", "a.csv"),
        ("word\nx\n# y\n#z\n", "a.csv"),
        ("id,name,,\nunit,text,kg,m\n" + numbered("{0},a,{0},{0}\n", 4), "a.csv"),
        ("Q1,,Q2,\nmin,max,min,max\n" + numbered("{0},7,{0},9\n", 4), "a.csv"),
        ("name,,,\nAda,London,UK,x\nBob,,,\nCy,Rome,IT,y\n", "a.csv"),
        (",,n\nann,x,y\nbob,z,w\n", "a.csv"),
        ("id,,\n1,2,3\n4,7,9\n", "a.csv"),
        ("a,a,a,a\nw,x,y,z\ne,f,g,h\n", "a.csv"),
        (
            "guest,cost,,\n" + numbered("g{0},{0},,\n", 2) + ",,,\ntrip,cost,days,km\n" + numbered("t,9,2,{}\n", 9),
            "a.csv",
        ),
        ("guest,city,,,\n" + numbered("g{},Rome,,,\n", 5) + "trip,a,b,c,d\n" + numbered("t,9,2,{},1\n", 12), "a.csv"),
    ],
)
def test_a_valid_file_is_read_as_the_standard_library_reads_it(read, text, name):
    header, *rows = csv.reader(io.StringIO(text), delimiter="\t" if "\t" in text else ",")
    names, *found = lines_of(read(text, name))
    assert names[0] == header[0] and len(names) == len(header)
    assert [["" if value is None else str(value) for value in row] for row in found] == rows


@pytest.mark.parametrize(
    "above",
    [
        "Sales,,\n",
        "Sales,,\n,,\n",
        "# Sales,,\n# of May,,\n",
        "Account,123,\nOwner,Ann,\n,,\n",
        '"Sales"\n',
        "Account,123\nOwner,Ann\nFrom,2026-01-01\nBalance,5\nRows,2\n\n",
        "Account:,1\nYear:,2026\nRows:,2\n\n",
    ],
)
@pytest.mark.parametrize("header", [("k", "v", "w"), ("a", "a", "a")])
def test_titles_are_still_skipped(read, above, header):
    names, *rows = lines_of(read(above + ",".join(header) + "\n" + numbered("x,{},2\n", 9)))
    assert names[0] == header[0] and len(rows) == 9


def test_a_mostly_empty_line_above_text_is_a_title(read):
    assert lines_of(read("Cities,,\nname,land,sea\nRome,IT,no\n")) == [("name", "land", "sea"), ("Rome", "IT", "no")]


@pytest.mark.parametrize(
    "upper",
    [
        "guest,cost\n" + numbered("g{0},{0}\n", 2),
        "guest,city\n" + numbered("g{},Rome\n", 2),
        "n\n5\n7\n",
        "name,age\nann,31\n",
        "name,age\n" + numbered("ann,{}\n", 40),
        "Guests\n\nguest,cost,city\nAnn,5,Rome\n",
    ],
)
def test_a_table_above_a_wider_one_is_refused_with_advice_that_works(read, capsys, upper):
    text = upper + "\ntrip,cost,nights,km\n" + numbered("t,100,2,{}\n", 12)
    with pytest.raises(mr.BadRecordError, match="more fields"):
        read(text).collect(INLINE)
    above = upper.count("\n") + 1
    assert f"skip_lines={above}" in capsys.readouterr().err
    assert read(text, skip_lines=above).size(INLINE) == 12


def test_a_table_above_the_header_of_a_further_file_is_refused(tmp_path):
    table = "trip,cost,nights\n" + numbered("t,100,{}\n", 12)
    (tmp_path / "1.csv").write_text(table)
    (tmp_path / "2.csv").write_text("guest,cost\n" + numbered("g{0},{0}\n", 3) + "\n" + table)
    with pytest.raises(mr.InputError, match=r"another table above the header: .*2\.csv: 'guest,cost'.*skip_lines=5"):
        mr.read_csv(tmp_path)


@pytest.mark.parametrize("before", [0, 300, PAST_THE_SAMPLE])
@pytest.mark.parametrize("row", ["#ff0000,1", "# red,1", '#x,"1"'])
def test_complete_rows_that_begin_with_a_hash_are_read_anywhere(read, before, row):
    text = "# exported today\ncolour,n\n" + f"{PADDING},1\n" * before + f"{row}\n# a comment\n{row}\nred,1\n"
    assert read(text).agg(n=mr.sum("n")).collect(INLINE) == [{"n": before + 3}]
    assert read(text, comment="#").agg(n=mr.sum("n")).collect(INLINE) == [{"n": before + 1}]


@pytest.mark.parametrize(("text", "name"), [("a;1,5\nb;2,5\n", "a.csv"), ("Report\na;b;c;d\ne;f;g;h\n", "a.csv")])
def test_a_note_names_the_delimiter_that_was_not_chosen(read, capsys, text, name):
    assert len(read(text, name).columns) == 1 + ("," in text)
    assert "delimiter=';'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (["192.168.100.200", "172.217.160.142"], None),
        (["1.100.200", "2.300.400"], None),
        (["1,234", "2,500"], None),
        (["1 234 567", "2 345 678"], None),
        (["1.234", "2.5"], [1.234, 2.5]),
        (["1,2", "3"], [1.2, 3.0]),
        (["1,234.5", "7"], [1234.5, 7.0]),
        (["1.234,5", "2.000"], [1234.5, 2000.0]),
        (["1 240,50", "3,5"], [1240.5, 3.5]),
        (["1\u00a0240,5", "2\u202f000"], [1240.5, 2000.0]),
        (["1'240.5", "3"], [1240.5, 3.0]),
        (["1 240.5", "3"], [1240.5, 3.0]),
    ],
)
@pytest.mark.parametrize("others", [["a", "b"], ["1.234,50", "2,50"], ["1,234.50", "0.5"], ["1,2", "3,4"]])
def test_a_column_is_read_alike_beside_any_other(read, values, expected, others):
    text = "other;v\n" + "".join(f"{other};{value}\n" for other, value in zip(others, values, strict=True))
    assert [row["v"] for row in read(text).collect(INLINE)] == (expected or values)


@pytest.mark.parametrize(
    ("name", "values", "kind"),
    [
        ("v", "1.9 1.10 1.20", str),
        ("version", "3.10 3.12", str),
        ("v", "1.10 1.25", float),
        ("v", "1.10 1.9 2.05", float),
    ],
)
def test_versions_stay_text(read, name, values, kind):
    rows = read("\n".join([name, *values.split()]) + "\n").collect(INLINE)
    assert [row[name] for row in rows] == [*map(kind, values.split())]


def test_no_text_makes_detection_fail_with_an_internal_error(tmp_path):
    rng = random.Random(5)
    pieces = [*",,,;\t\n\n\n", *'" #\\', "a", "b c", "1", "2020", "1,5", "1.234", '""', "\r\n", "NA", ' "a\nb"', "^"]
    for _ in range(300):
        path = tmp_path / rng.choice(["a.csv", "a.tsv", "a.txt"])
        path.write_text("".join(rng.choices(pieces, k=rng.randint(1, 25))))
        with contextlib.suppress(mr.MrcoreError):
            assert mr.read_csv(path).columns


def test_late_evidence_in_a_column_counts(read):
    text = "k;v\n" + numbered("a;{},125\n", 40) + "a;2,5\n"
    assert read(text).agg(v=mr.min("v")).collect(INLINE) == [{"v": 2.5}]


def test_the_note_and_the_schema_name_the_columns_with_separators(tmp_path, capfd):
    (path := tmp_path / "a.csv").write_text("a;b;c;d;e\n1,5;2,5;1 240,5;0.5;1.500\n")
    assert main(["schema", "--json", str(path)]) == 0
    out, err = capfd.readouterr()
    assert "decimal=',' in columns 'a', 'b', decimal=',' and thousands=' ' in column 'c':" in err
    assert "column 'e' of" in err and "1.500 is read as a fraction" in err
    dialect = json.loads(out)["dialect"]
    assert (dialect["decimal"], dialect["separators"]["c"]) == (",", {"decimal": ",", "thousands": " "})


def test_addresses_stay_text_when_the_user_states_thousands(read):
    text = "n;ip\n1.500;192.168.100.200\n"
    assert lines_of(read(text, thousands="."))[1:] == [(1500, "192.168.100.200")]
    assert lines_of(read(text, thousands=".", types={"ip": int}))[1:] == [(1500, 192168100200)]


def test_numbers_with_separators_and_markers_add_up(read):
    table = read("k;v\na;1\u00a0240,50\nb;NA\nc;1 000\n")
    assert table.agg(v=mr.sum("v")).collect(INLINE) == [{"v": 2240.5}]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "text",
    [
        "a,5\nb,7\n",
        "1.5,20\n2.5,30\n",
        "7\n8\n3\n",
        "Ann,1990\nBob,1985\n",
        "a,1\na,1\n",
        "a,5,NA\nb,7,2\n",
        "28/01/2018,00:00,x\n29/01/2018,00:15,y\n",
        "2026-01-01T10:00:00Z,up\n2026-01-02T10:00:00Z,down\n",
        '"a","5"\n"b","7"\n',
        "a;1,5;x,y,z\nb;2,5;z\n",
        "a\x015\nb\x01\\N\nc\x017\n",
        "#fff,5\nred,7\n",
        "12-Jan-2020,a\n13-Feb-2020,b\n",
        "0.5,7\n",
        "1,ann,\n2,bob,3.5\n",
        'a,"1,234.5"\nb,7\n',
        "a,5\nb,7,\n",
    ],
)
@pytest.mark.parametrize("above", ["", "# exported today\n"])
def test_a_first_line_like_the_others_is_a_row(read, capsys, above, text):
    table = read(above + text)
    assert table.columns[0] == "c1" and table.size(INLINE) == text.count("\n")
    assert "is read as a row" in (told := capsys.readouterr().err) and "header=True" in told
    assert read(text, header=True).size(INLINE) == text.count("\n") - 1


@pytest.mark.parametrize(
    ("text", "is_told"),
    [
        ("land,2025,2026\na,1,2\n", True),
        ("land,2020,2010\na,1,2\n", True),
        ("land,2025\na,1\n", True),
        ("0,1,2\n5,3,9\n", True),
        (",0\n0,5\n1,7\n", True),
        ("land,2026-01-01,2026-02-01\na,1,2\n", True),
        ("land,0-14,15-64\na,1,2\n", True),
        ("id,10\n1,5\n", False),
        ('k,"10"\na,5\n', False),
        ("k,v\na,b\n", False),
        (",0\na,2\nb,1\n", True),
        ("name,2020\n", True),
        ("k,10,\na,1,2\n", True),
        ('k,"10"\na,"1,234.5"\n', False),
    ],
)
def test_other_first_lines_stay_the_header(read, capsys, text, is_told):
    assert read(text).size(INLINE) == text.count("\n") - 1
    assert ("header=False" in capsys.readouterr().err) == is_told


def test_a_first_line_is_a_header_if_the_user_names_its_columns_or_all_files_have_it(read, tmp_path):
    assert read("k,10\na,5\n", types={"10": float}).collect(INLINE) == [{"k": "a", "10": 5.0}]
    (tmp_path / "b.csv").write_text("k,10\nb,7\n")
    assert mr.read_csv(tmp_path).columns == ["k", "10"]


def test_files_without_a_header_are_read_together_but_not_with_one_that_has_it(tmp_path):
    (tmp_path / "1.csv").write_text("a,5\nb,7\n")
    (tmp_path / "2.csv").write_text("c,9\n")
    assert mr.read_csv(tmp_path).agg(n=mr.sum("c2")).collect(INLINE) == [{"n": 21}]
    (tmp_path / "3.csv").write_text("k,v\nd,1\n")
    with pytest.raises(mr.InputError, match=r"a header, unlike the other files: .*3\.csv: 'k,v'"):
        mr.read_csv(tmp_path)


@pytest.mark.parametrize("first", ["a,5\n", "k,v\na,5\n"])
@pytest.mark.parametrize("second", ["b,7\nc,9\n", "b,NA\nc,NA\n"])
def test_a_stream_keeps_what_it_decided_about_the_header(tmp_path, first, second):
    def start():
        rows = mr.read_csv(tmp_path / "log.csv", follow=True)
        return mr.submit([rows.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state")

    (tmp_path / "log.csv").write_text(first)
    stream = start()
    while not (stream.begun_state() and sum(partition.rows for partition in stream.stream.partitions)):
        stream.cut()
    stream.stop()
    (tmp_path / "log.csv").rename(tmp_path / "log.csv.1")
    (tmp_path / "log.csv").write_text(second)
    start().drain()
    rows = mr.read_jsonl(tmp_path / "out").collect(INLINE)
    assert len(rows) == 3 and {tuple(row) for row in rows} == {("k", "v") if "k" in first else ("c1", "c2")}


@pytest.mark.parametrize(
    ("text", "name", "expected"),
    [
        (
            "mpg\tcyl\nMazda\t21.5\t6\nFiat\t32.5\t4\n",
            "a.tsv",
            [("", "mpg", "cyl"), ("Mazda", 21.5, 6), ("Fiat", 32.5, 4)],
        ),
        ("a,b\n1,x,y\n2,z,w\n", "a.csv", [("", "a", "b"), (1, "x", "y"), (2, "z", "w")]),
        ("a;b\nr;1,5;y\ns;2,5;w\n", "a.csv", [("", "a", "b"), ("r", 1.5, "y"), ("s", 2.5, "w")]),
        ("x\n1\t7\n2\t5\n", "a.tsv", [("", "x"), (1, 7), (2, 5)]),
    ],
)
def test_row_names_of_r_need_no_quotes(read, capsys, text, name, expected):
    assert lines_of(read(text, name)) == expected
    assert "row names" in capsys.readouterr().err


def test_text_with_unquoted_commas_has_no_row_names(read):
    with pytest.raises(mr.BadRecordError, match="more fields"):
        read("name,amount\nSmith, John,5\nDoe, Jane,7\n").collect(INLINE)


@pytest.mark.parametrize(("number", "cell"), [("{}.5", "about 5"), ("{}", "007"), ("{},5", "tbd"), ("{},5", "12 kg")])
def test_each_message_shows_the_cell_that_keeps_a_column_from_being_numbers(tmp_path, capfd, cell, number):
    (path := tmp_path / "a.csv").write_text("k;v\n" + numbered(f"a;{number}\n", 30) + f"b;{cell}\n")
    (other := tmp_path / "b.csv").write_text("k;v\na;1.5\n")
    rows = mr.read_csv(path)
    numbers = mr.read_csv(other)
    value = mr.col("v")
    steps = [
        lambda: rows.agg(n=mr.sum("v")),
        lambda: rows.group_by("k").agg(n=value.mean()),
        lambda: rows.filter(value > 3),
        lambda: rows.select(value * 2),
        lambda: rows.select(value.round(1)),
        lambda: rows.filter(value.is_in([1, 2])),
        lambda: rows.rename({"v": "w"}).agg(n=mr.sum("w")),
        lambda: rows.join(numbers, on="v"),
        lambda: rows.select(value.cum_sum()),
        lambda: rows.select(value.fill_null(0)),
        lambda: rows.pivot("k", index="k", values="v", aggregate_function="sum"),
        lambda: rows.select(value.diff()),
        lambda: rows.select(mr.sum_horizontal("v", "v")),
        lambda: rows.select(value.sum().over("k")),
        lambda: rows.sort("v").agg(n=mr.sum("v")),
        lambda: rows.select(value.rolling_mean(2)),
        lambda: rows.group_by("k").sum(),
        lambda: rows.select(value.shift()).agg(n=mr.sum("v")),
    ]
    for index, step in enumerate(steps):
        try:
            step()
        except mr.UsageError as error:
            print(error, file=sys.stderr)
        assert repr(cell) in capfd.readouterr().err, index
    for options in (["--agg", "sum:v"], ["--where", "v > 3", "--agg", "count"]):
        main(["aggregate", "-j", "0", *options, str(path)])
        assert repr(cell) in capfd.readouterr().err


def test_the_note_about_a_json_key_shows_its_string_among_numbers(tmp_path, capsys):
    (tmp_path / "a.jsonl").write_text('{"v": 1.5}\n{"v": "NA"}\n{"v": "about 5"}\n')
    mr.read_jsonl(tmp_path / "a.jsonl")
    assert "'about 5'" in capsys.readouterr().err


@pytest.mark.parametrize("amount", ["12345678901234567.89", "1.123456789012345678", "99999999999999.99"])
def test_a_copy_keeps_decimals_beyond_a_float_or_says_that_it_does_not(tmp_path, capfd, amount):
    def convert(text, name, *options):
        (tmp_path / name).write_text(text)
        assert main(["convert", "-j", "0", *options, str(tmp_path / name)]) == 0
        return capfd.readouterr()

    text = f"k,amount\na,1.50\nb,{amount}\n"
    assert convert(text, "a.csv").out == text
    assert mr.read_csv(tmp_path / "a.csv").filter(mr.col("amount") < 1.6).size(INLINE) == 1 + (float(amount) < 1.6)
    late = "k,amount\n" + f"{PADDING},1.50\n" * PAST_THE_SAMPLE + f"b,{amount}\n"
    assert convert(late, "a.csv").out == late
    assert f"'{amount}' in column amount" in convert(late, "a.csv", "--to", "jsonl").err
    for value in (amount, f"[{amount}]", f'{{"net":{amount}}}'):
        line = f'{{"amount":{value}}}\n'
        assert f"'{amount}' in column amount" in convert(line, "a.jsonl").err
        assert amount in convert(line, "a.jsonl", "--type", "amount=string").out


def test_printed_floats_stay_floats_without_a_note(read, capsys):
    rows = read("v\n0.10000000000000001\n1.000000000000000056e-01\n0.30000000000000004\n").collect(INLINE)
    assert rows == [{"v": 0.1}, {"v": 0.1}, {"v": 0.1 + 0.2}]
    assert not capsys.readouterr().err
