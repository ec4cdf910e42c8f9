"""Rows that native code sorts and joins: the same bytes as those of functions, which do what it does not know."""

import random

import pytest
from each import some
from task_programs import force_python

import mrcore as mr
from mrcore.engine.python import program_input
from mrcore.engine.rows.spilled_rows import SpilledRows
from mrcore.plan.joins import HOWS
from mrcore.stages.operators import reduce_task


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    """Sales and shops: keys that occur once, many times, on one side only, and nulls."""
    draw = random.Random(4)
    folder = tmp_path_factory.mktemp("tables")
    sales = ["id,shop,amount,note"]
    shops = ["shop,name,amount"]
    for number in range(3000):
        note = draw.choice(["", '""', "b", "ba", '"a, ""b"""', "é"])
        sales.append(f"{number},{draw.choice(['', draw.randrange(40)])},{draw.choice(['', draw.random()])},{note}")
    shops += [f"{draw.choice(['', draw.randrange(20, 60)])},name {n},{draw.choice(['', 2.5])}" for n in range(90)]
    for name, lines in (("sales", sales), ("shops", shops)):
        (folder / f"{name}.csv").write_text("\n".join(lines) + "\n")
    return mr.read_csv(folder / "sales.csv"), mr.read_csv(folder / "shops.csv")


@pytest.fixture
def merged(monkeypatch):
    """For each reduce task, whether native code wrote all of its rows."""
    found = []
    write = reduce_task.write_merged

    def noted(*arguments):
        found.append(False)
        write(*arguments)
        found[-1] = True

    monkeypatch.setattr(reduce_task, "write_merged", noted)
    return found


def check(rows, folder, monkeypatch, merged, writers=("write_csv", "write_jsonl", "write_parquet"), odd=0):
    """Writes rows in all formats by native code, then by functions, and compares the files."""
    made = []
    for way in ("native", "functions"):
        for writer in writers:
            getattr(rows, writer)(folder / way / writer, reducers=3, executor=mr.Inline())
            made.append([path.read_bytes() for path in sorted((folder / way / writer).glob("part-*"))])
        if way == "native":
            assert sorted(merged) == [False] * odd + [True] * (3 * len(writers) - odd)
            force_python(monkeypatch)
    assert made[: len(writers)] == made[len(writers) :]
    assert len(merged) == 3 * len(writers)
    return made[0]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("columns", "descending"), [(("amount",), True), (("shop", "note", "id"), (False, True, False)), (("note",), False)]
)
def test_rows_sorted_natively_match_the_python_path(tmp_path, monkeypatch, merged, tables, columns, descending):
    check(tables[0].sort_by(*columns, descending=descending), tmp_path, monkeypatch, merged)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("how", some(HOWS, 0, 3, rest="slow"))
def test_rows_joined_natively_match_the_python_path(tmp_path, monkeypatch, merged, tables, how):
    sales, shops = tables
    parts = check(sales.join(shops, on="shop", how=how), tmp_path, monkeypatch, merged)
    assert sum(len(part.splitlines()) for part in parts) > 500


def test_native_steps_before_and_after_a_join_match_the_python_path(tmp_path, monkeypatch, merged, tables):
    sales = tables[0].where(mr.col("amount") > 0.3).select("id", "note", key=mr.col("shop") / 1)
    shops = tables[1].with_columns(city=mr.col("name").substr(1, 6))
    joined = sales.join(shops, left_on="key", right_on="shop", how="left")
    rows = joined.where(mr.col("city") != "name 3").select("city", "id", mr_amount=mr.col("amount") + 1)
    check(rows, tmp_path, monkeypatch, merged)


def test_a_row_with_another_key_is_left_to_functions(tmp_path, monkeypatch, merged):
    lines = [f'{{"k":{number % 7},"t":"{"x" * 500}"}}' for number in range(5000)]
    lines[4000] = '{"k":3,"late":1,"t":"y"}'
    path = tmp_path / "odd.jsonl"
    path.write_text("\n".join(lines))
    rows = mr.read_jsonl(path).sort_by("k")
    parts = check(rows, tmp_path, monkeypatch, merged, ("write_jsonl",), odd=1)
    assert b'"late":1' in b"".join(parts)


def test_joined_rows_of_one_key_may_fill_many_batches(tmp_path, monkeypatch, merged):
    """Joined rows of one key that fill many batches, with long texts."""
    path = tmp_path / "x.csv"
    path.write_text("k,t\n" + "".join(f"1,{number}{'y' * 2000}\n" for number in range(60)))
    rows = mr.read_csv(path)
    parts = check(rows.join(rows, on="k"), tmp_path, monkeypatch, merged, ("write_csv",))
    assert sum(len(part.splitlines()) for part in parts) == 3 + 3600


@pytest.mark.parametrize("how", ["outer", "semi"])
def test_the_right_rows_of_hot_keys_are_spilled(tmp_path, monkeypatch, merged, how):
    (tmp_path / "left.csv").write_text("k,a\n1,x\n3,y\n1,z\n")
    (tmp_path / "right.csv").write_text("k,t\n" + "".join(f"{at % 2 + 1},{at}{'y' * 500}\n" for at in range(3000)))
    rows = mr.read_csv(tmp_path / "left.csv").join(mr.read_csv(tmp_path / "right.csv"), on="k", how=how)
    rows.write_csv(tmp_path / "held", reducers=3, executor=mr.Inline())
    spills = set()
    add = SpilledRows.add
    monkeypatch.setattr(SpilledRows, "add", lambda spill, *block: (spills.add(spill), add(spill, *block)))
    monkeypatch.setattr(program_input, "HELD_SHARE", 1 << 40)
    merged.clear()
    parts = check(rows, tmp_path, monkeypatch, merged, ("write_csv",))
    assert parts == [path.read_bytes() for path in sorted((tmp_path / "held").glob("part-*"))]
    assert len(spills) in ((2, 4) if how == "outer" else (0,)), "in both ways, by the tasks of one or both keys"


def test_one_sort_or_join_may_have_native_and_python_sources(tmp_path):
    (tmp_path / "a.csv").write_text("k,v\n2,1\n1,2\n")
    (tmp_path / "b.csv").write_text("k,v\n1,3\n0,4\n")
    a = mr.read_csv(tmp_path / "a.csv")
    b = mr.read_csv(tmp_path / "b.csv")
    rows = a.union(b.filter(lambda row: True)).union(b.select("k", v=mr.col("v") + 10))
    found = rows.sort_by("k").collect(mr.Inline())
    assert [tuple(row.values()) for row in found] == [(0, 4), (0, 14), (1, 2), (1, 3), (1, 13), (2, 1)]
    found = rows.join(rows, on="k", how="outer").collect(mr.Inline())
    assert [(row["v"], row["v_right"]) for row in found if not row["k"]] == [(4, 4), (4, 14), (14, 4), (14, 14)]


def test_joins_of_joined_and_cached_rows_know_their_columns(tables):
    """All know their columns: of joined rows, of new ones, and of those that an earlier job has left."""
    sales, shops = tables
    one = sales.select("id", "shop").join(shops, on="shop").join(shops.select("shop", "name"), on="shop")
    assert list(one.take(1, mr.Inline())[0]) == ["id", "shop", "name", "amount", "name_right"]
    kept = shops.select("shop", place=mr.col("name")).cache()
    joined = sales.join(kept, on="shop")
    found = [joined.collect(mr.Inline()) for _ in range(2)]
    assert found[0] == found[1]
    assert list(found[0][0]) == ["id", "shop", "amount", "note", "place"]


def test_keys_inside_objects_need_a_column_where_right_rows_stay(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"i":1,"u":{"n":1}}\n{"i":2,"u":{"n":5}}\n')
    rows = mr.read_jsonl(tmp_path / "a.jsonl")
    assert [row["i"] for row in rows.join(rows, left_on="i", right_on="u.n", how="left").collect(mr.Inline())] == [1, 2]
    for how in ("right", "outer"):
        with pytest.raises(mr.UsageError, match=f"{how}.* for a join on 'u.n', which is inside"):
            rows.join(rows, left_on="i", right_on="u.n", how=how)
    named = rows.select(n=mr.col("u.n"))
    assert rows.select("i").join(named, left_on="i", right_on="n", how="outer").size(mr.Inline()) == 3


def test_a_first_value_may_look_like_a_byte_order_mark(tmp_path):
    """Also in what one stage leaves for the next."""
    (tmp_path / "a.csv").write_bytes(b'a,b\nx,1\n"\xef\xbb\xbfy",2\n')
    rows = mr.read_csv(tmp_path / "a.csv")
    late = rows.sort_by("a", descending=True)
    wanted = [{"a": "\ufeffy", "b": 2}, {"a": "x", "b": 1}]
    for one in (late, late.sort_by("b", descending=True), late.cache(), late.checkpoint()):
        assert one.collect(mr.Inline()) == one.collect(mr.Inline()) == wanted
    (tmp_path / "b.csv").write_bytes(b"a\n\xff\xfe\x01\nx\n")
    hashes = mr.read_csv(tmp_path / "b.csv", types={"a": "binary"}).sort_by("a", descending=True)
    assert hashes.sort_by("a").collect(mr.Inline()) == [{"a": b"x"}, {"a": b"\xff\xfe\x01"}]
