"""``to_pandas()`` does not round ints."""

import io

import pytest

import mrcore as mr

pa = pytest.importorskip("pyarrow")
pd = pytest.importorskip("pandas")

LONG = 1234567890123456789


@pytest.mark.parametrize("missing", ["NA", ""])
@pytest.mark.parametrize("number", [LONG, -LONG, 2**53 + 1, -(2**63)])
def test_long_ints_with_nulls_get_a_nullable_type(missing, number):
    frame = mr.read_csv(io.StringIO(f"id,small,long\n{LONG},1,{number}\n2,{missing},{missing}\n")).to_pandas()
    assert [*map(str, frame.dtypes)] == ["int64", "float64", "Int64"]
    assert frame["long"].tolist() == [number, pd.NA]


def test_unsigned_and_nested_ints_keep_their_digits():
    table = pa.table(
        {
            "unsigned": pa.array([2**64 - 1, None], pa.uint64()),
            "list": [[LONG, None], None],
            "struct": [{"id": LONG}, None],
            "structs": [[{"id": LONG}], [{"id": None}]],
            "map": pa.array([[("a", LONG)], [("a", None)]], pa.map_(pa.string(), pa.int64())),
            "nulls": pa.array([None, None], pa.int64()),
        }
    )
    frame = mr.from_arrow(table).to_pandas()
    row = {name: frame[name][0] for name in frame}
    assert int(row["unsigned"]) == 2**64 - 1
    values = [row["list"][0], row["struct"]["id"], row["structs"][0]["id"], row["map"][0][1]]
    assert [*map(int, values)] == [LONG] * 4
    assert frame["nulls"].dtype == "float64"
    assert mr.from_arrow(table).filter(mr.col("nulls") > 0).to_pandas().empty
