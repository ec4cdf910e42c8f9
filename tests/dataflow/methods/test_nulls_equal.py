"""``join(nulls_equal=True)`` gives the rows of Polars for every kind of join and of key."""

import datetime
import json
import uuid
from decimal import Decimal

import pytest

import mrcore as mr

polars = pytest.importorskip("polars")
pyarrow = pytest.importorskip("pyarrow")

HOWS = ("inner", "left", "right", "outer", "full", "semi", "anti")
# The first value of each is the one that stands in for null.
KEYS = {
    "int": pyarrow.array([0, -1, 7]),
    "int32": pyarrow.array([0, -1, 7], "int32"),
    "uint64": pyarrow.array([0, 2**64 - 1, 7], "uint64"),
    "float": pyarrow.array([0.0, float("nan"), 0.5]),
    "string": pyarrow.array(["", "NA", "1"]),
    "binary": pyarrow.array([b"", b"\0", b"a"]),
    "bool": pyarrow.array([False, True, True]),
    "date": pyarrow.array([0, 1, 2], "date32"),
    "timestamp": pyarrow.array([0, 1, 2], pyarrow.timestamp("us")),
    "duration": pyarrow.array([datetime.timedelta(seconds=count) for count in range(3)]),
    "decimal": pyarrow.array([Decimal("0.00"), Decimal("1.50"), Decimal("2.25")]),
    "wide decimal": pyarrow.array([Decimal("0.00"), Decimal(f"{10**25}.50"), Decimal("2.25")]),
}


def in_any_order(rows):
    return sorted(repr(sorted(row.items())) for row in rows)


def sides_of(kind):
    left = {"k": KEYS[kind].take([None, 0, 1, None, None]), "j": [1, 1, None, None, 5], "v": range(5)}
    right = {"k": KEYS[kind].take([0, None, 2, None, None, None]), "j": [1, 1, 1, None, 0, 1], "v": range(6)}
    return pyarrow.table(left), pyarrow.table(right)


@pytest.mark.parametrize(
    ("kind", "how"),
    [
        pytest.param(kind, how, marks=() if kind == "int" or how == "outer" else pytest.mark.slow)
        for kind in KEYS
        for how in HOWS
    ],
)
def test_rows_are_those_of_polars(kind, how):
    left, right = sides_of(kind)
    options = {"how": "full", "coalesce": True} if how == "outer" else {"how": how}
    for on in ("k", ["k", "j"]):
        expected = polars.from_arrow(left).join(polars.from_arrow(right), on, nulls_equal=True, **options)
        actual = mr.from_arrow(left).join(mr.from_arrow(right), on, nulls_equal=True, **options)
        assert in_any_order(actual.collect()) == in_any_order(expected.to_dicts())


def test_null_uuid_keys_match_each_other():
    keys = [None, uuid.UUID(int=0), uuid.UUID(int=7)]
    rows = mr.from_arrow(pyarrow.table({"k": pyarrow.array([key and key.bytes for key in keys], pyarrow.uuid())}))
    assert rows.join(rows, "k", "outer", nulls_equal=True)["k"].to_list() == keys
    assert rows.unique("k", keep="none").size() == 3


def test_order_does_not_depend_on_workers():
    left, right = map(mr.from_arrow, sides_of("int"))
    joined = left.join(right, ["k", "j"], "left", nulls_equal=True)
    assert [row["v"] for row in joined.collect(workers=1)] == [3, 0, 0, 4, 2, 1]
    assert joined.collect(workers=2) == joined.collect(workers=1)
    assert "python" not in joined.select(mr.len()).write_csv("out/", run=False).explain()
    kept = left.join(right, ["k", "j"], "left", nulls_equal=True, maintain_order="left")
    assert kept["v"].to_list() == [0, 0, 1, 2, 3, 4]


def test_null_keys_match_across_different_types_and_names(tmp_path):
    (tmp_path / "mixed.jsonl").write_text("".join(json.dumps({"m": key}) + "\n" for key in (1, "x", None)))
    (tmp_path / "markers.csv").write_text("m,w\n1,1\nNA,2\n")
    ints = mr.from_dict({"k": [None, 0, 1]})
    others = mr.from_dict({"m": [1.0, None]}), mr.read_jsonl(tmp_path / "mixed.jsonl"), mr.read_csv(tmp_path / "*.csv")
    for other in others:
        assert ints.join(other, left_on="k", right_on="m", nulls_equal=True)["k"].to_list() == [None, 1]


@pytest.mark.parametrize("nulls_equal", [False, True])
@pytest.mark.parametrize("how", HOWS)
def test_an_error_names_the_keys(how, nulls_equal):
    ints = mr.from_dict({"k": [1]})
    with pytest.raises(mr.UsageError, match="'k' is int, and 'm' is string"):
        ints.join(mr.from_dict({"m": ["x"]}), how=how, left_on="k", right_on="m", nulls_equal=nulls_equal)


def test_rows_keep_their_event_times_in_batches_and_streams(tmp_path):
    event = {"ts": 1, "k": None}
    (tmp_path / "events.jsonl").write_text(json.dumps(event))
    table = mr.from_dict({"k": [None, 0], "w": [4, 5]})

    def counts(events):
        joined = events.with_time("ts", unit="s").join(table, "k", nulls_equal=True)
        return joined.window(mr.Tumbling("1h")).group_by("w").len()

    assert counts(mr.read_jsonl(tmp_path / "events.jsonl"))["w"].to_list() == [4]
    driver = mr.testing.StreamDriver(counts(mr.testing.stream_source(columns={"ts": int, "k": int})))
    driver.push(event)
    driver.finish()
    assert [row["w"] for row in driver.rows()] == [4]
