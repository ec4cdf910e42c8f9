"""Numbers with gaps count as numbers, keys keep their digits, and an empty column fits any type."""

import pytest

import mrcore as mr
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES

INLINE = mr.Inline()
v = mr.col("v")
FILL = ("x" * 100 + ",1.5\n") * (SAMPLE_BYTES // 100)


@pytest.fixture
def read(tmp_path):
    def read(text, name="a.csv", **options):
        (tmp_path / name).write_text(text)
        return mr.read_csv(tmp_path / name, **options)

    return read


def column(rows, name="v"):
    return [row[name] for row in rows.collect(INLINE)]


@pytest.mark.parametrize("marker", ["NA", "n/a", "-", '""', "NULL", "#N/A", " ", "\\N"])
def test_aggregates_take_the_numbers(read, capsys, marker):
    rows = read(f"k,v\na,9\na,{marker}\na,+100\na,25\n")
    found = rows.agg(
        lo=mr.min("v"), hi=mr.max("v"), s=mr.sum("v"), mid=mr.quantile("v", 0.5), n=mr.count("v"), d=mr.distinct("v")
    )
    assert found.collect(INLINE) == [{"lo": 9, "hi": 100, "s": 134, "mid": 25, "n": 3, "d": 3}]
    (line,) = capsys.readouterr().err.splitlines()
    assert repr(marker.strip('"')) in line and "--null" in line


def test_a_column_with_gaps_acts_as_numbers_or_text_depending_on_the_step(read):
    rows = read("k,v\na,9\nb,NA\nc,100\nd,25\n")
    assert column(rows) == column(rows.map(dict)) == ["9", "NA", "100", "25"]
    assert column(rows.where(v != "NA")) == ["9", "100", "25"]
    assert column(rows.where(v > 10)) == column(rows.where(v.is_in([25, 100]))) == ["100", "25"]
    assert column(rows.select(v=v * 2)) == [18, None, 200, 50]
    assert column(rows.select(v=mr.coalesce(v, 0))) == [9, 0, 100, 25]
    assert rows.sort_by("v").collect(INLINE)[0] == {"k": "b", "v": "NA"}
    assert column(rows.sort_by("v", descending=True)) == ["100", "25", "9", "NA"]
    assert column(rows.group_by(all=mr.lit(1)).top(1, "v")) == ["100"]
    assert column(rows.select(w=v).agg(v=mr.max("w"))) == [100]
    assert column(rows.group_by("v").agg(n=mr.count()).sort_by("v")) == ["NA", "9", "25", "100"]


def test_a_sorted_file_is_in_the_order_of_the_numbers(read, tmp_path):
    read("k,v\na,9\nb,NA\nc,100\n").sort_by("v").write_csv(tmp_path / "out.csv", single=True, executor=INLINE)
    assert (tmp_path / "out.csv").read_text() == "k,v\nb,NA\na,9\nc,100\n"


def test_columns_with_gaps_are_numeric_in_windows_joins_and_unions(read):
    rows = read("t,v\n2026-01-01,9\n2026-01-01,NA\n2026-01-01,100\n")
    clean = read("t,v\n2026-01-02,9\n", "b.csv")
    assert column(rows.with_time("t").window(mr.Tumbling("1d")).agg(v=mr.max("v"))) == [100]
    assert column(rows.join(clean, on="v"), "t_right") == ["2026-01-02"]
    assert column(clean.union(rows).agg(v=mr.sum("v"))) == [118]


@pytest.mark.parametrize("step", [lambda rows: rows.map(dict), lambda rows: rows.select(v=v.strip())])
def test_a_column_with_gaps_that_a_step_turns_into_text_gets_a_note(read, capsys, step):
    step(read("v\n9\nNA\n100\n")).agg(v=mr.min("v"))
    assert "compared as text" in capsys.readouterr().err
    assert column(read("v\n9\nNA\n100\n", nulls=["NA"]).map(dict).agg(v=mr.min("v"))) == [9]


def test_two_columns_with_gaps_are_compared_as_numbers(read):
    assert column(read("v,w\n9,9.0\nNA,NA\n100,25\n").where(v == mr.col("w"))) == ["9"]


def test_keys_that_may_merge_with_keys_of_another_file_get_a_note(read, capsys):
    one = read("v\n3.1\n")
    other = read("v\n3.10\n", "b.csv")
    one.union(other).group_by("v").agg()
    one.join(other, on="v")
    assert capsys.readouterr().err.count("3.10 and other spellings") == 2


def test_json_numbers_with_gaps_sort_as_numbers(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"v":100}\n{"v":"NA"}\n{"v":9}\n')
    assert column(mr.read_jsonl(tmp_path / "a.jsonl").sort_by("v")) == ["NA", 9, 100]


def test_quoted_numbers_in_json_get_a_note(tmp_path, capsys):
    (path := tmp_path / "a.jsonl").write_text('{"v":"9"}\n{"v":"NA"}\n{"v":"100"}\n')
    mr.read_jsonl(path).agg(v=mr.min("v"))
    assert "numbers in quotes, such as '9'" in capsys.readouterr().err
    assert column(mr.read_jsonl(path, types={"v": float}, nulls=["NA"]).agg(v=mr.min("v"))) == [9.0]


def test_numbers_with_decimal_commas_and_gaps_are_summed(read):
    assert column(read("k;v\na;1,5\nb;NA\nc;10,25\n").agg(v=mr.sum("v"))) == [11.75]


def test_a_gap_after_the_sample_is_null(read, capsys):
    assert column(read(f"k,v\n{FILL}a,NA\nb,+7\n").agg(v=mr.max("v"))) == [7.0]
    assert "'NA' in column v" in capsys.readouterr().err
    assert column(read(f"k,v\n{FILL}a,NA\nb,7\n", detect=False).agg(v=mr.max("v"))) == [7.0]


def test_non_numeric_text_after_the_sample_is_an_error(read):
    with pytest.raises(mr.MrcoreError, match="soon"):
        read(f"k,v\na,NA\n{FILL}a,soon\n").agg(v=mr.max("v")).collect(INLINE)
    with pytest.raises(mr.MrcoreError, match="soon"):
        read(f"k,v\n{FILL}a,soon\n").sort("v").collect(INLINE)


@pytest.mark.parametrize(
    ("value", "options", "total"), [("soon", {"nulls": ["soon"]}, 9), ('"1,200"', {"thousands": ","}, 1209)]
)
def test_text_that_looks_like_numbers_is_named(read, capsys, value, options, total):
    text = f"k,v\na,9\nb,{value}\n"
    option = "--" + next(iter(options)).removesuffix("s")
    read(text).agg(v=mr.min("v"))
    err = capsys.readouterr().err
    assert "compared as text" in err and value.strip('"') in err and option in err
    for fails in (lambda rows: rows.agg(v=mr.sum("v")), lambda rows: rows.where(v > 1)):
        with pytest.raises(mr.UsageError, match=option):
            fails(read(text))
    assert column(read(text, **options).agg(v=mr.sum("v"))) == [total]


@pytest.mark.parametrize(
    "keys",
    [
        ["3.1", "3.10", "3.9"],
        ["12345678901234567890", "12345678901234567891"],
        ["0.5", "9007199254740993"],
        ["12000", "12E3"],
        ["1700000000.123456789", "1700000000.123456790"],
    ],
)
def test_keys_that_parsing_would_merge_stay_apart(read, capsys, keys):
    text = "k,v\n" + "".join([f"a,{key}\n" for key in keys])
    assert column(read(text)) == column(read(text).group_by("v").agg(n=mr.count())) == keys
    assert "column 'v'" in capsys.readouterr().err
    assert column(read(text, types={"v": float})) == [float(key) for key in keys]


def test_prices_stay_numbers(read, capsys):
    assert column(read("v\n1.50\n2.5\n10.00\n10\n")) == [1.5, 2.5, 10.0, 10.0]
    assert column(read("v\n1.50\n1.5\n").agg(v=mr.sum("v"))) == [3.0]


def test_digits_lost_after_the_sample_are_reported(read, capsys):
    read(f"k,v\n{FILL}a,1.50\n").group_by("v").agg(n=mr.count()).collect(INLINE)
    assert "'1.50' in column v" in capsys.readouterr().err
    read(f"k,v\na,3.10\n{FILL}a,3.1\n").group_by("v").agg(n=mr.count())
    assert "3.10 and other spellings" in capsys.readouterr().err


def test_an_empty_column_fits_any_type(read):
    left = read("k,v\nann,1\n")
    empty = read("k,v\n", "b.csv")
    assert left.join(empty, on="k", how="left").collect(INLINE) == [{"k": "ann", "v": 1, "v_right": None}]
    assert column(empty.join(left, on="k", how="outer"), "k") == ["ann"]
    assert column(empty.union(left).where(mr.col("k") == "ann")) == [1]
    nulls = read("k,v\na,\n", "c.csv")
    assert column(nulls.where((v == "x") | v.contains("y") | (v > 1))) == []
    assert column(nulls.select(v=mr.coalesce(v, "none"))) == ["none"]
    assert column(read("k,v\na,NA\n", "d.csv").agg(v=mr.sum("v"))) == [None]
