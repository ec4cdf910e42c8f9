"""Types with the parameters that Polars gives them, and the types that ``named()`` knows."""

import datetime
from decimal import Decimal

import pytest

import mrcore as mr

TIME = datetime.datetime(1960, 1, 2, 3, 4, 5, 678901)


@pytest.fixture
def path(tmp_path):
    text = f'{{"t": "{TIME.isoformat()}", "price": 1.5, "ids": [1], "user": {{"id": 1}}, "text": "b a b", "n": 7}}\n'
    (tmp_path / "a.jsonl").write_text(text)
    return tmp_path / "a.jsonl"


def test_a_reader_takes_types_with_parameters(path):
    types = {
        "t": mr.Datetime("us", "UTC"),
        "price": mr.Decimal(10, 2),
        "ids": mr.List(mr.Int64),
        "user": mr.Struct({"id": mr.Int64}),
        "n": mr.Float64(),
    }
    (row,) = mr.read_jsonl(path, types=types).select(*types).collect(mr.Inline())
    assert repr(row) == repr({"t": TIME, "price": Decimal("1.50"), "ids": [1], "user": {"id": 1}, "n": 7.0})


@pytest.mark.parametrize(
    ("column", "kind", "value"),
    [
        ("t", mr.Datetime("us"), TIME),
        ("t", mr.Datetime(time_unit="ns"), TIME),
        ("t", mr.Datetime("ms", "UTC"), TIME.replace(microsecond=678000)),
        ("ids", mr.List(mr.String), ["1"]),
    ],
)
def test_cast_takes_types_with_parameters(path, column, kind, value):
    assert mr.read_jsonl(path).select(mr.col(column).cast(kind)).collect(mr.Inline()) == [{column: value}]


def test_named_takes_types_with_parameters():
    assert mr.from_items([Decimal(2)]).named(price=mr.Decimal(9, 1)).collect(mr.Inline()) == [{"price": Decimal("2.0")}]


@pytest.mark.parametrize(
    ("code", "said"),
    [
        ('mr.Datetime("s")', "'ms', 'us' or 'ns'"),
        ('mr.Datetime("us", "Asia/Tokyo")', "dt.convert_time_zone('Asia/Tokyo')"),
        ('mr.Datetime(unit="us")', "did you mean 'time_unit'"),
        ('mr.Duration("us")', "write mr.Float64"),
        ("mr.Decimal(38, 19)", "at most 18 decimal places"),
        ("mr.Int64(8)", "has no parameters"),
        ('mr.col("a").cast(mr.Decimal(9, 2))', "read the column with types="),
        ("mr.col(mr.Decimal)", "name the columns"),
        ("mr.from_items([1]).named(a=[int])", "unknown type"),
    ],
)
def test_unsupported_data_types_are_explained(code, said):
    with pytest.raises(mr.UsageError) as error:
        eval(code)
    assert said in str(error.value)


@pytest.mark.parametrize(
    "counts",
    [
        'field("text").words().count()',
        'field("text").words().top(2)',
        'words("text").count()',
        'field("text").map(str.lower).words().count()',
    ],
)
def test_named_knows_the_types_of_the_word_counts_of_a_field(path, counts):
    rows = eval(f"documents.{counts}", {"documents": mr.read_jsonl(path)}).named("token", "n")
    assert rows.schema == {"token": "string", "n": "int"}
    assert rows.sort("n").collect(mr.Inline()) == [{"token": "a", "n": 1}, {"token": "b", "n": 2}]


def test_named_knows_the_types_of_other_fields_and_of_rows(path):
    documents = mr.read_jsonl(path)
    assert documents.field("price").count().named("price", "n").schema == {"price": "float", "n": "int"}
    assert documents.named("n", "text").collect(mr.Inline()) == [{"n": 7, "text": "b a b"}]
    with pytest.raises(mr.UsageError, match=r"select\(\) or rename\(\)"):
        documents.words("text").count().named("count", "token")
