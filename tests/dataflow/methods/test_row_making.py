"""Rows out of text and of pairs: extract() and named(), and what follows them."""

import datetime
from decimal import Decimal

import numpy as np
import pytest

import mrcore as mr

HERE = mr.Inline()
LOG = """\
1.2.3.4 [01/Mar:00] "GET /a HTTP/1.1" 200 17
no request
5.6.7.8 [01/Mar:00] "GET /b HTTP/1.1" 304 -
1.2.3.4 [01/Mar:01] "GET /a HTTP/1.1" 200 25 rest
"""
REQUEST = r'"(?:\S+) (?P<path>\S+) [^"]*" (?P<status>\d+) (?P<size>\S+)(?: (?P<more>.*))?'
PATTERN = r"^(?P<client>\S+) \[(?P<hour>[^]]+)\] " + REQUEST


@pytest.fixture
def log(tmp_path):
    (tmp_path / "log").write_text(LOG)
    return mr.read_text(tmp_path / "log")


def test_extract_makes_a_row_of_each_matching_line(log, tmp_path):
    rows = log.extract(PATTERN, types={"size": int, "status": "int"})
    found = rows.collect(HERE)
    assert found[0] == {"client": "1.2.3.4", "hour": "01/Mar:00", "path": "/a", "status": 200, "size": 17, "more": None}
    assert [(row["path"], row["size"], row["more"]) for row in found] == [
        ("/a", 17, None),
        ("/b", None, None),
        ("/a", 25, "rest"),
    ]
    clients = rows.group_by("client").agg(n=mr.count(), size=mr.sum("size"))
    assert clients.collect(mr.Local(2)) == [
        {"client": "1.2.3.4", "n": 2, "size": 42},
        {"client": "5.6.7.8", "n": 1, "size": None},
    ]
    assert "▸ extract(" in clients.explain()
    assert list(rows.select("path").write_csv(tmp_path / "o.csv", single=True).read())[1:] == [
        {"path": "/b"},
        {"path": "/a"},
    ]


def test_text_of_any_sort_is_taken(log, tmp_path):
    word = r"(?P<first>\w)(?P<rest>\w*)"
    wanted = [{"first": "n", "rest": "o"}, {"first": "r", "rest": "equest"}]
    texts = (log.words(), log.map(bytes.upper).map(bytes.lower).words(), mr.from_items(["no", "request"]))
    for text in texts:
        assert wanted[1] in text.extract(word).collect(HERE)
    (tmp_path / "log").write_bytes(b"no\n\xe9t\xe9\n")
    with pytest.raises(mr.BadRecordError, match=r"not utf-8: .*log, byte 3: give another encoding"):
        log.extract(word).collect(HERE)
    other = mr.read_text(tmp_path / "log", encoding="latin-1").extract(word)
    assert other.collect(HERE) == [wanted[0], {"first": "é", "rest": "té"}]


def test_extract_converts_to_dates_decimals_and_bytes(log):
    rows = mr.from_items(["on 2026-01-31 at 1.50", "on 2026-02-30 at x"]).extract(
        r"(?P<day>\d\S+) at (?P<price>.*)", types={"day": datetime.date, "price": "decimal(2)"}
    )
    assert rows.collect(HERE) == [
        {"day": datetime.date(2026, 1, 31), "price": Decimal("1.50")},
        {"day": None, "price": None},
    ]
    assert mr.from_items(["é"]).extract("(?P<x>.)", types={"x": bytes}).collect(HERE) == [{"x": "é".encode()}]


def test_a_number_beyond_its_range_is_an_error():
    for kind, text in ((int, "9" * 30), (float, "1e999")):
        numbers = mr.from_items([text]).extract("(?P<n>.+)", types={"n": kind})
        with pytest.raises(mr.UserCodeError, match=r"a number out of range for .*: read it as text"):
            numbers.collect(HERE)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("(",), "invalid regular expression"),
        ((b"(?P<a>.)",), "the pattern must be a str"),
        ((r"(\d)",), "no group has a name: write"),
        ((r"(?P<size>.)", {"sise": int}), "unknown group: 'sise': did you mean 'size'"),
        ((r"(?P<a>.)", {"a": "date2"}), "unknown type 'date2': write int, float"),
    ],
)
def test_invalid_extract_patterns_are_refused(log, arguments, said):
    with pytest.raises(mr.UsageError, match=said):
        log.extract(*arguments)


def test_rows_and_pairs_are_no_text(log):
    for other in (log.words().count(), log.extract(PATTERN)):
        with pytest.raises(mr.UsageError, match=r"extract.. needs text, not rows or pairs"):
            other.extract(PATTERN)


# ---- named -----------------------------------------------------------------------------------------------


def test_counts_are_rows_with_known_types(log):
    counts = log.words().count().named("word", "n")
    assert counts.where(mr.col("n") > 2).collect(HERE) == [{"word": '"GET', "n": 3}, {"word": 'HTTP/1.1"', "n": 3}]
    assert counts.sort_by("n", descending=True).take(1, HERE)[0]["n"] == 3
    assert log.words().top(1).named("word", "n").collect(HERE) == [{"word": '"GET', "n": 3}]
    assert log.named("line").select(size=mr.col("line").length()).take(1, HERE) == [{"size": 44}]


def test_named_counts_join_into_a_bigram_model(tmp_path):
    (tmp_path / "text").write_text("to be or not to be\nto do is to be\nbe\n")
    words = mr.read_text(tmp_path / "text").words()
    pairs = words.ngrams(2).count(min_count=2).named("pair", "n").with_columns(word=mr.col("pair").split_part(" ", 1))
    model = pairs.join(words.count().named("word", "total"), on="word")
    found = model.select("pair", "n", p=mr.col("n") / mr.col("total"))
    assert found.collect(HERE) == [{"pair": "to be", "n": 3, "p": 0.75}]


def test_function_results_get_the_declared_types():
    pairs = mr.from_items([("a", 1), (b"b", np.int64(2)), ("c", None)]).map(tuple)
    rows = pairs.named(k=str, v=int)
    assert rows.group_by("k").agg(v=mr.sum("v")).collect(HERE) == [
        {"k": "a", "v": 1},
        {"k": "b", "v": 2},
        {"k": "c", "v": None},
    ]
    assert pairs.map(lambda pair: (str(pair[0]), 1)).reduce_by_key(mr.Count()).named(k=str, n=int).size(HERE) == 3
    mixed = mr.from_items([(1, np.float32(0.5), np.bool_(True), [1])]).named(a=float, b=float, c=bool, d="json")
    assert repr(mixed.collect(HERE)) == repr([{"a": 1.0, "b": 0.5, "c": True, "d": [1]}])
    day = datetime.date(2026, 1, 31)
    time = datetime.datetime(2026, 1, 31, 12)
    utc = datetime.UTC
    raw = mr.from_items([b"\xff", bytearray(b"a"), None]).named(x=bytes)
    assert repr(raw.collect(HERE)) == repr([{"x": b"\xff"}, {"x": b"a"}, {"x": None}])
    times = mr.from_items([(day, time, 3), (None, time.replace(tzinfo=utc), Decimal("1.5"))])
    found = times.named(d=datetime.date, t="timestamp", m="decimal(2)")
    assert repr(found.collect(HERE)) == repr(
        [{"d": day, "t": time, "m": Decimal("3.00")}, {"d": None, "t": time, "m": Decimal("1.50")}]
    )
    assert found.group_by(y=mr.col("t").year()).agg(m=mr.sum("m")).collect(HERE) == [{"y": 2026, "m": Decimal("4.50")}]
    dicts = mr.from_items([{"b": 1, "a": "x", "c": 0}]).named(a=str, b=int)
    assert dicts.collect(HERE) == [{"a": "x", "b": 1}]


@pytest.mark.parametrize(
    ("element", "said"),
    [
        (("a", 1.5), "'v' must be int, got float: 1.5"),
        (("a", "1"), "got str: '1'"),
        (("a", True), "got bool"),
        ((1, 1), "'k' must be string"),
        ((b"\xff", 1), "'k' must be string, got bytes"),
        (("a",), "different length"),
        (("a", 1 << 63), "out of int64 range"),
        (("a", datetime.date(2026, 1, 1)), "got date"),
        ("ab", "different length: str: 'ab'"),
        ({"k": "a"}, r"KeyError: .*has no key 'v'.*{'k': 'a'}.*rename\(\)"),
    ],
)
def test_other_elements_are_errors_that_name_the_column(element, said):
    with pytest.raises(mr.UserCodeError, match=said):
        mr.from_items([element]).named(k=str, v=int).collect(HERE)


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: mr.read_text("x").named("a", "b"), "got 2 names for elements with 1"),
        (lambda: mr.read_text("x").words().count().named("a"), "got 1 names for elements with 2"),
        (lambda: mr.from_items([1]).named("a"), "is unknown: declare it, as in named.a=int"),
        (lambda: mr.from_items([1]).named(), "a distinct str"),
        (lambda: mr.from_items([1]).named(a=set), "unknown type"),
        (lambda: mr.read_text("x").words().count().named("a", "a"), "a distinct str"),
    ],
)
def test_invalid_column_names_are_refused(make, said):
    with pytest.raises(mr.UsageError, match=said):
        make()


# ---- expressions -----------------------------------------------------------------------------------------


def test_extract_on_a_column_returns_the_matched_group(tmp_path):
    (tmp_path / "x.csv").write_text("t,n\nin 12 ms,1\nnever,2\n,3\n")
    rows = mr.read_csv(tmp_path / "x.csv")
    made = rows.select(
        a=mr.col("t").extract(r"(\d+) ms"), b=mr.col("t").extract("n.?"), c=mr.col("t").extract("(?P<x>i)(?P<y>n)", "y")
    )
    assert [tuple(row.values()) for row in made.collect(HERE)] == [
        ("12", "n ", "n"),
        (None, "ne", None),
        (None, None, None),
    ]
    groups = rows.with_columns(ms=mr.col("t").extract(r"\d+")).group_by("ms").agg(n=mr.sum("n"))
    assert groups.collect(HERE) == [{"ms": None, "n": 5}, {"ms": "12", "n": 1}]
    assert len(made.write_csv(tmp_path / "o.csv", single=True, executor=HERE).outputs) == 1
    for pattern, group in (("(", None), ("a", 1), ("(?P<a>.)", "b"), (1, None)):
        with pytest.raises(mr.UsageError, match="extract"):
            mr.col("t").extract(pattern, group)
