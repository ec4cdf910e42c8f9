"""Keys of JSON that are first seen after the columns are known: a step keeps them, or says once that it does not."""

import json

import pytest

import mrcore as mr

pytest.importorskip("pyarrow")
ROW = b'{"a": 1, "text": "' + b"x" * 1000 + b'"}\n'
COUNT = 1200  # rows, more than the look at the beginning of a file sees
SAID = "mrcore: note: a JSON key was dropped"


@pytest.fixture
def late(tmp_path):
    (tmp_path / "a.jsonl").write_bytes(ROW * COUNT + b'{"late": 5, "a": 2}\n{"a": 3, "later": 6}\n' + ROW * COUNT)
    return tmp_path / "a.jsonl"


def yes(row):
    return True


@pytest.mark.parametrize(
    ("step", "is_placed"),
    [
        (lambda rows: rows, True),
        (lambda rows: rows.where(yes), True),
        (lambda rows: rows.sort_by("a"), False),
        (lambda rows: rows.with_columns(b=mr.col("a") + 1), True),
        (lambda rows: rows.with_columns(b=mr.when(mr.col("a") > 0).then(1).otherwise(2)).where(yes), True),
    ],
)
def test_the_first_late_key_is_named_once(late, capfd, step, is_placed):
    table = step(mr.read_jsonl(late)).to_arrow(mr.Inline())
    assert table.num_rows == 2 * COUNT + 2 and "late" not in table.column_names
    place = f"'late' in {late}, byte {len(ROW) * COUNT}" if is_placed else "'late'"
    (note,) = capfd.readouterr().err.splitlines()
    assert note.startswith(SAID) and f": {place}: " in note
    assert "--type KEY=string" in note and "types={'KEY': 'string'}" in note


def test_a_late_key_is_named_once_with_many_tasks_and_nested_objects(late, capfd):
    with late.open("ab") as file:
        file.write(b'{"a": 4, "late": 7}\n')
    (late.parent / "b.jsonl").write_bytes(b'{"a": 5, "user": {"name": "x"}}\n')
    for paths in (late, [late, late.parent / "b.jsonl"]):
        assert "late" not in mr.read_jsonl(paths).to_arrow(mr.Local(2)).column_names
        said = capfd.readouterr().err
        assert said.count("\n") == 1 and "'late' in" in said


def test_a_key_of_the_65th_file_is_late(tmp_path, capfd):
    for number in range(65):
        (tmp_path / f"{number:02}.jsonl").write_bytes(ROW * 20 if number < 64 else b'{"a": 1, "late": 2}\n')
    assert mr.read_jsonl(tmp_path).to_arrow(mr.Inline()).column_names == ["a", "text"]
    assert f"'late' in {tmp_path}/64.jsonl, byte 0: state its type" in capfd.readouterr().err


def test_known_or_unused_keys_get_no_note(late, capfd):
    stated = mr.read_jsonl(late, types={"late": int, "later": int})
    assert stated.to_arrow(mr.Inline()).column("late").drop_null().to_pylist() == [5]
    for rows in (mr.read_jsonl(late, schema={"a": int}), mr.read_jsonl(late).select("a")):
        assert rows.to_arrow(mr.Inline()).column_names == ["a"]
    assert mr.read_jsonl(late).where(mr.col("a") == 1).to_arrow(mr.Inline()).num_rows == 2 * COUNT
    assert capfd.readouterr().err == ""


def test_rows_that_differ_in_a_late_key_are_distinct(tmp_path):
    ends = [b'"x": 5, "y": [1]', b'"x": 6', b'"y": [1], "x": 5', b'"x": null']
    (tmp_path / "a.jsonl").write_bytes(ROW * COUNT + b"".join([ROW[:-2] + b", %b}\n" % end for end in ends]))
    rows = mr.read_jsonl(tmp_path / "a.jsonl")
    known = {"a": 1, "text": "x" * 1000}
    wanted = [known, {**known, "x": 5, "y": [1]}, {**known, "x": 6}]
    for some in (rows, rows.where(mr.col("a") > 0), rows.union(rows), rows.sort_by("a"), rows.distinct()):
        assert some.distinct().collect(mr.Inline()) == wanted
    assert rows.distinct().size(mr.Local(2)) == 3


def test_batches_name_the_late_key_that_they_leave_out(late, capfd):
    rows = mr.read_jsonl(late)
    for some in (rows, rows.where(mr.col("a") > 0), rows.where(yes)):
        same = some.map_batches(lambda batch: batch)
        for made in (same, same.sort_by("a"), same.group_by("a").agg(n=mr.count())):
            assert "late" not in {key for row in made.collect(mr.Inline()) for key in row}
            note = capfd.readouterr().err.splitlines()[0]
            assert note.startswith(SAID) and f"'late' in {late}, byte {len(ROW) * COUNT}: state" in note
    assert mr.read_jsonl(late, schema={"a": int}).map_batches(lambda batch: batch).size(mr.Inline()) == 2 * COUNT + 2
    assert capfd.readouterr().err == ""


def test_a_join_keeps_late_keys_of_its_right_rows(late, tmp_path):
    (tmp_path / "left.csv").write_text("a,later\n2,x\n3,y\n")
    assert mr.read_csv(tmp_path / "left.csv").join(mr.read_jsonl(late), on="a").collect(mr.Inline()) == [
        {"a": 2, "later": "x", "text": None, "late": 5},
        {"a": 3, "later": "y", "text": None, "later_right": 6},
    ]
    last = mr.read_jsonl(late).where(mr.col("a") == 2)
    (row,) = last.join(last, on="a").collect(mr.Inline())
    assert (row["late"], row["late_right"]) == (5, 5)


def test_a_join_that_holds_many_small_files_keeps_a_key_of_the_last_one(tmp_path):
    (tmp_path / "left.csv").write_text("k\n79\n")
    for number in range(80):
        (tmp_path / f"{number:02}.jsonl").write_text(json.dumps({"k": number} | ({"late": 5} if number == 79 else {})))
    joined = mr.read_csv(tmp_path / "left.csv").join(mr.read_jsonl(f"{tmp_path}/*.jsonl"), on="k")
    assert list(joined.write_jsonl(tmp_path / "out").read()) == [{"k": 79, "late": 5}]


def test_a_late_key_is_named_if_only_drop_and_rename_follow(late, capfd):
    rows = mr.read_jsonl(late).rename({"a": "b"}).drop("text")
    rows.to_arrow(mr.Inline())
    assert capfd.readouterr().err.startswith(SAID)
    mr.read_jsonl(late).rename({"a": "b"}).select("b").to_arrow(mr.Inline())
    assert capfd.readouterr().err == ""


def test_a_dropped_expression_is_not_computed_and_a_late_key_is_still_kept_or_named(late, capfd):
    rows = mr.read_jsonl(late).with_columns(number=mr.col("text").cast(int, strict=True))
    kept = rows.sort("a", descending=True).drop("number", "text")
    assert kept.collect(mr.Inline()) == [{"a": 3, "later": 6}, {"a": 2, "late": 5}] + [{"a": 1}] * 2 * COUNT
    assert kept.to_arrow(mr.Inline()).to_pylist() == [{"a": 3}, {"a": 2}] + [{"a": 1}] * 2 * COUNT
    note = capfd.readouterr().err.splitlines()[0]
    assert note.startswith(SAID) and f"'late' in {late}" in note


def test_steps_before_a_drop_still_read_the_fields_of_a_dropped_object(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"a": 1, "user": {"age": 9}}\n{"a": 2, "user": {"age": 7}}\n')
    rows = mr.read_jsonl(tmp_path / "a.jsonl").with_columns(age=mr.col("user.age")).sort("user.age")
    assert rows.drop("user").collect(mr.Inline()) == [{"a": 2, "age": 7}, {"a": 1, "age": 9}]
