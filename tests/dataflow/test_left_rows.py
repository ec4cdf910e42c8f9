"""Rows that one stage leaves and native code of the next reads: the same as if functions passed on objects."""

import json

import pytest
from each import some

import mrcore as mr
from mrcore.plan import properties
from mrcore.plan.physical import lower

FLOATS = ["", "0.1", "1e300", "-0.0", "nan", "inf", "3"]
TEXTS = ["", '""', "a", '"b, ""c"""', '"x\ny"', "é"]


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sides")
    left = "".join(f"{n % 11},{FLOATS[n * n % 7]},{TEXTS[n * 5 % 6]}\n" for n in range(400))
    (folder / "left.csv").write_text("k,v,t\n" + left)
    (folder / "right.csv").write_text("k,w\n" + "".join(f"{n % 20},{n / 4}\n" for n in range(30)))
    return mr.read_csv(folder / "left.csv"), mr.read_csv(folder / "right.csv")


def groups(rows):
    return rows.group_by("k", "t").agg(v=mr.sum("v"), n=mr.count())


CASES = {
    "groups computed": lambda left, right: groups(left).select("t", m=mr.col("n") * 2).where(mr.col("m") > 2),
    "groups sorted": lambda left, right: groups(left).sort_by("v", "t", descending=[True, False]),
    "groups joined": lambda left, right: groups(left).join(right, on="k", how="left"),
    "joined with groups": lambda left, right: right.join(groups(left), on="k", how="outer"),
    "join joined": lambda left, right: left.join(right, on="k").join(right, left_on="v", right_on="w", suffix="_2"),
    "join sorted": lambda left, right: left.join(right, on="k").with_columns(x=mr.col("w") * 2).sort_by("t", "x"),
    "sort joined": lambda left, right: left.sort_by("v").join(right.sort_by("w", descending=True), on="k"),
    "groups united": lambda left, right: groups(left).union(groups(left.where(mr.col("k") > 3))).sort_by("t"),
    "groups twice": lambda left, right: groups(left).join(groups(left).select("t", "n", j=mr.col("k")), on=["t", "n"]),
    "a function": lambda left, right: groups(left).filter(lambda row: row["n"] > 3).select("t", "v").sort_by("v"),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("case", some(CASES, 0, 2, 5, 7, 9, rest="slow"))
def test_both_tiers_agree_on_rows_passed_between_stages(tmp_path, monkeypatch, sides, case):
    found = []
    plans = []
    for way in ("native", "functions"):
        rows = CASES[case](*sides)
        rows.write_csv(tmp_path / way, reducers=3, executor=mr.Inline())
        texts = [path.read_bytes() for path in sorted((tmp_path / way).glob("part-*"))]
        rows.write_jsonl(tmp_path / f"{way}.jsonl", single=True, executor=mr.Inline())
        found.append((repr(rows.collect(mr.Inline())), texts, (tmp_path / f"{way}.jsonl").read_bytes()))
        plans.append(rows.explain())
        for module in (lower, properties):
            monkeypatch.setattr(module, "can_materialize", lambda columns: False)
    assert found[0] == found[1]
    assert "column file" in plans[0]
    assert "column file" not in plans[1]


def test_a_key_that_no_column_has_is_not_lost_between_two_joins(tmp_path):
    """Nobody knows it when the job is planned, so these rows cannot be left as lines."""
    line = '{"k":%d,"t":"' + "x" * 500 + '"}\n'
    late = '{"k":4000,"t":"y","late":[1,2.5]}\n'
    path = tmp_path / "late.jsonl"
    path.write_text("".join([late if number == 4000 else line % number for number in range(5000)]))
    (tmp_path / "few.csv").write_text("k\n4000\n7\n")
    rows = mr.read_jsonl(path)
    few = mr.read_csv(tmp_path / "few.csv")
    found = rows.join(few, on="k").join(few, on="k").sort_by("t").collect(mr.Inline())
    assert found[-1] == json.loads(late)


def test_booleans_keep_their_type_between_stages(tmp_path):
    (tmp_path / "rows.jsonl").write_text('{"k":1,"b":true}\n{"k":2,"b":false}\n{"k":3,"b":null}\n')
    rows = mr.read_jsonl(tmp_path / "rows.jsonl").group_by("k").agg(b=mr.first("b"))
    assert rows.sort_by("b").collect(mr.Inline()) == [{"k": 3, "b": None}, {"k": 2, "b": False}, {"k": 1, "b": True}]


def test_intermediate_rows_of_nulls_are_not_reported_as_input(tmp_path, capfd):
    (tmp_path / "a.csv").write_text("k,a,b\n1,,\n2,3,4\n")
    groups = mr.read_csv(tmp_path / "a.csv").group_by("a").agg(m=mr.max("b")).group_by("m").agg(n=mr.max("a"))
    assert groups.sort_by("n").collect(mr.Inline()) == [{"m": None, "n": None}, {"m": 4, "n": 3}]
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(("fewer", "parts"), [(0, 2), (1, 4)])
def test_the_size_of_groups_as_csv_decides_the_part_files_of_a_later_shuffle(tmp_path, monkeypatch, fewer, parts):
    text = "".join(f'"k,{key}",{key / 7}\n' for key in range(2000))
    (tmp_path / "in.csv").write_text("k,v\n" + text)
    monkeypatch.setattr("mrcore.base.config.BYTES_PER_REDUCER", -(-len(text) // 2) - fewer)
    groups = mr.read_csv(tmp_path / "in.csv").group_by("k").agg(v=mr.sum("v"))
    groups.sort_by("v").write_csv(f"{tmp_path}/out/", executor=mr.Inline())
    assert len(list((tmp_path / "out").glob("part-*"))) == parts
