"""The conditions of ``aggregate --where``: the rows that they keep, beside SQLite, and where their errors point."""

import csv
import random
import sqlite3

import pytest

import mrcore as mr
from mrcore.cli.rows.condition import parse_condition

NAMES = ("id", "n", "x", "unit price", "t", "größe", "day")


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    choose = random.Random(38).choice
    rows = [
        (
            at,
            choose([None, -3, 0, 1, 9, 10]),
            choose([None, -0.5, 2.25, 9.0]),
            choose([None, 1, 5]),
            choose([None, "DE", "de", "it's", 'a "b"', "日本", "and"]),
            choose([1, 2]),
            choose([None, "2025-12-31", "2026-01-31"]),
        )
        for at in range(200)
    ]
    path = tmp_path_factory.mktemp("condition") / "x.csv"
    with open(path, "w", newline="", encoding="utf-8") as file:
        csv.writer(file).writerows([NAMES, *rows])
    database = sqlite3.connect(":memory:")
    database.execute("pragma case_sensitive_like = on")
    database.execute(f"create table x({', '.join(f'`{name}`' for name in NAMES)})")
    database.executemany("insert into x values (?, ?, ?, ?, ?, ?, ?)", rows)
    yield mr.read_csv(path), database
    database.close()


def kept(rows, text):
    return [row["id"] for row in rows.where(parse_condition(text, NAMES, rows.where)).collect(mr.Inline())]


@pytest.mark.parametrize(
    "text",
    [
        "n > 1 and t = 'DE'",
        "n>=9 OR x<0 AND t=='de'",
        "(n >= 9 or x < 0) and t <> 'de'",
        "not n = 1 and not not x != 9",
        "n in (-3, 9)",
        "x not in (2.25, 9)",
        "t IN ('it''s', '日本', 'and')",
        "n in (größe, 10)",
        "n is null",
        "t is not null and not (x is null)",
        "t like '_E'",
        "t not like '%\"b\"'",
        "n between -3 and 1 and x > 0",
        "n not between 0 and 9",
        '"unit price" * 2 - 1 > n',
        "`unit price` = größe",
        "n - -3 - 1 <= 2",
        "-x > .25",
        "1 + n * 2 = 19",
        "x / 2 > 1e0",
        "id % 7 = 3",
        "lower(t) = 'de'",
        "LENGTH(t) > 2 and abs(n) = 3",
        "9 < n",
        "day >= '2026-01-01'",
        "day in ('2026-01-31', '2020-01-01')",
        "n\n>\t1",
    ],
)
def test_a_condition_means_what_it_does_in_sql(tables, text):
    rows, database = tables
    assert kept(rows, text) == [at for (at,) in database.execute(f"select id from x where {text}")] != []


@pytest.mark.parametrize(
    ("text", "same"),
    [
        ('t == "DE"', "t = 'DE'"),
        ('t in ("DE", "a ""b""")', "t in ('DE', 'a \"b\"')"),
        ('n = "größe"', "n = größe"),
        ("t ilike 'D%'", "lower(t) = 'de'"),
        ("day > 2026-01-01", "year(day) = 2026"),
        ("(n > 1) = true", "n > 1"),
        ("day = date '2026-01-31'", "month(day) = 1"),
    ],
)
def test_alternative_spellings_of_a_condition_keep_the_same_rows(tables, text, same):
    assert kept(tables[0], text) == kept(tables[0], same) != []


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "the end of the condition: expected a column or a value"),
        ("n > 1 and", "the end of the condition: expected a column"),
        ("(n > 1", "the end of the condition: expected ')'"),
        ("n > 1 && x > 1", "character 7 (&& x > 1): expected a comparison, 'and'"),
        ("t = DE", "character 5 (DE): no column 'DE': put text in single quotes, as in 'DE'"),
        ("dai > 1", "character 1 (dai > 1): no column 'dai': did you mean 'day'? The columns are id, n"),
        ('"dai" = 1', "no column 'dai'"),
        ("unit price > 1", 'put the name in double quotes, as in "unit price"'),
        ("t = 'DE", "character 5 ('DE): the quote is not closed"),
        ("t = 'it''", "character 5"),
        ("n != null", "write 'is null' or 'is not null'"),
        ("'t' = 'DE'", "put a column name in double quotes"),
        ("n > 1 or t > 1", "character 10 (t > 1): "),
        ("n", "not bool"),
        ("0 < n < 9", "character 7"),
        ("n in [1]", "expected '(': write '('"),
        ("n not 1", "expected 'in', 'like' or 'between'"),
        ("n > 99999999999999999999", "character 5"),
        ("print('x') = 1", "unknown function"),
        ("(" * 999 + "n", "nested more than 50 levels deep"),
        ("not " * 999, "nested more than 50 levels deep"),
    ],
    ids=lambda text: text[:20],
)
def test_an_error_points_at_its_place(tables, text, said):
    with pytest.raises(mr.UsageError, match=r"^invalid --where at ") as raised:
        kept(tables[0], text)
    assert said in str(raised.value) and "cast(" not in str(raised.value)


def test_any_words_are_a_condition_or_a_usage_error(tables):
    rows = tables[0]
    chance = random.Random(7)
    parsed = 0
    words = "n x t day 1 -2.5 1e999 'a' \"b\" 2026-13-01 = < + / ( ) , and not is null in like between true"
    words += " year ' \0 \udcff"
    for _ in range(3000):
        text = " ".join([chance.choice("nxt"), *chance.choices(words.split(" "), k=chance.randint(1, 5))])
        try:
            parse_condition(text, NAMES, rows.where)
            parsed += 1
        except mr.UsageError as error:
            assert str(error).startswith("invalid --where at ")
    assert parsed
