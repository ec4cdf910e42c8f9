"""Joins and sorted rows, against loops over lists."""

import json
import random

import pytest

import mrcore as mr

HOWS = ("inner", "left", "right", "outer", "semi", "anti")
FIRST = {"left": ("inner", "left", "semi", "anti"), "right": ("inner", "right", "semi")}


def write(path, rows):
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return mr.read_jsonl(path)


@pytest.fixture
def sides(tmp_path):
    rng = random.Random(6)
    keys = [None, *range(40)]
    left = [{"k": rng.choice(keys), "t": rng.choice("ab"), "v": number} for number in range(300)]
    right = [{"k": rng.choice(keys[:30]), "u": rng.choice("ab"), "v": number / 2} for number in range(90)]
    return left, right, write(tmp_path / "left.jsonl", left), write(tmp_path / "right.jsonl", right)


def joined(left, right, how, left_on, right_on):
    def key(row, on):
        return None if None in (found := [row[name] for name in on]) else found

    def other(row):
        return {("v_right" if name == "v" else name): row and row[name] for name in right[0] if name not in right_on}

    found = []
    met = set()
    for row in left:
        mine = key(row, left_on)
        partners = [index for index, one in enumerate(right) if mine and mine == key(one, right_on)]
        met |= set(partners)
        if how in ("semi", "anti"):
            found += [row] if bool(partners) == (how == "semi") else []
            continue
        found += [{**row, **other(right[index])} for index in partners]
        if not partners and how in ("left", "outer"):
            found.append({**row, **other(None)})
    if how in ("right", "outer"):
        for index, row in enumerate(right):
            if index not in met:
                keys = {a: row[b] for a, b in zip(left_on, right_on, strict=True)}
                found.append({**dict.fromkeys(left[0]), **keys, **other(row)})
    return found


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS)
def test_each_join_type_matches_the_reference(sides, how):
    left, right, a, b = sides
    for on in (["k"], ["k", "t"]):
        right_on = ["k", "u"][: len(on)]
        made = a.join(b, how=how, left_on=on, right_on=right_on)
        wanted = sorted(joined(left, right, how, on, right_on), key=repr)
        for executor in (mr.Inline(), mr.Local(workers=2)):
            assert sorted(made.collect(executor), key=repr) == wanted
    assert a.join(b, "k", how).size() == len(joined(left, right, how, ["k"], ["k"]))


def test_row_steps_can_follow_a_join(sides, tmp_path):
    left, right, a, b = sides
    made = a.join(b, "k").where(mr.col("v_right") > 9).group_by("u").agg(n=mr.count(), v=mr.sum("v_right"))
    wanted = [row for row in joined(left, right, "inner", ["k"], ["k"]) if row["v_right"] > 9]
    assert made.collect() == [
        {"u": u, "n": sum(row["u"] == u for row in wanted), "v": sum(row["v_right"] for row in wanted if row["u"] == u)}
        for u in "ab"
    ]
    result = a.join(b, "k").write_csv(tmp_path / "o.csv", single=True)
    assert len(list(result.read())) == len(joined(left, right, "inner", ["k"], ["k"]))


@pytest.mark.parametrize("how", ["right", "outer"])
def test_keys_of_ints_and_floats_are_grouped_as_floats(tmp_path, how):
    left = write(tmp_path / "left.jsonl", [{"k": 1}, {"k": 2}])
    right = write(tmp_path / "right.jsonl", [{"k": 2.0, "w": 1}, {"k": 2.5, "w": 2}, {"k": 5.0, "w": 3}])
    found = left.join(right, "k", how).group_by("k").agg(n=mr.count()).collect()
    wanted = [1.0, 2.0, 2.5, 5.0] if how == "outer" else [2.0, 2.5, 5.0]
    assert found == [{"k": key, "n": 1} for key in wanted]
    for a, b in ((left, right), (right, left)):
        keys = [row["k"] for row in a.join(b, "k", how).collect(mr.Inline())]
        assert sorted(keys) == (wanted if how == "outer" or b is right else [1.0, 2.0])
        assert {type(key) for key in keys} == {float}


@pytest.mark.parametrize(
    ("join", "said"),
    [
        (lambda a, b: a.join(b), "needs a key"),
        (lambda a, b: a.join(b, "t"), "no column 't'"),
        (lambda a, b: a.join(b, "k", "both"), "join type 'both': use one of inner"),
        (lambda a, b: a.join(b, left_on="t", right_on="v"), "declare one type"),
        (lambda a, b: a.join(b, "k", suffix=""), "duplicate column name in a join: 'v'"),
        (lambda a, b: a.map(dict).join(b, "k"), "whose columns are known"),
    ],
)
def test_invalid_joins_are_refused(sides, join, said):
    with pytest.raises(mr.UsageError, match=said):
        join(*sides[2:])


def test_rows_are_sorted_by_columns(sides):
    left, _, a, _ = sides
    wanted = sorted(left, key=lambda row: (row["t"], row["k"] is not None, row["k"]), reverse=False)
    assert a.sort_by("t", "k").collect(mr.Local(workers=2)) == wanted
    by_text = sorted(left, key=lambda row: row["t"])
    wanted = sorted(by_text, key=lambda row: -1 if row["k"] is None else row["k"], reverse=True)
    assert a.sort_by("k", "t", descending=[True, False]).collect(mr.Inline()) == wanted
    assert a.sort_by("v", descending=True).take(2) == left[:-3:-1]
    assert a.select("t").distinct().collect() == [{"t": "a"}, {"t": "b"}]
    with pytest.raises(mr.UsageError, match="at least one column"):
        a.sort_by()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS)
@pytest.mark.parametrize("side", ["left", "right"])
def test_a_side_with_few_rows_filters_the_other(sides, how, side):
    left, right, a, b = sides
    if side == "left":
        left = [row for row in left if row["v"] == 7]
        a = a.where(mr.col("v") == 7)
    else:
        right = [row for row in right if row["v"] == 7]
        b = b.where(mr.col("v") == 7)
    made = a.join(b, "k", how)
    wanted = sorted(joined(left, right, how, ["k"], ["k"]), key=repr)
    assert (f"the keys of the {side} input filter" in made.explain()) == (how in FIRST[side])
    for executor in (mr.Inline(), mr.Local(workers=2)):
        assert sorted(made.collect(executor), key=repr) == wanted


def test_rows_without_a_partner_are_not_shuffled(tmp_path):
    write(tmp_path / "a.jsonl", [{"k": number, "v": number} for number in range(5000)])
    few = write(tmp_path / "b.jsonl", [{"k": 40 * number, "w": number} for number in range(100)])
    joined = mr.read_jsonl(tmp_path / "a.jsonl").join(few.where(mr.col("w") < 50), "k")
    result = joined.write_csv(tmp_path / "o")
    assert result.counters["records_out"] == 50
    assert 100 <= result.counters["map_pairs"] < 150
