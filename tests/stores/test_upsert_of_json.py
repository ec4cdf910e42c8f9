"""A batch upsert of a join keeps the last row of each key, and the keys of JSON that the sample has missed."""

import json

import pytest

import mrcore as mr


@pytest.mark.parametrize("has_partner", [False, True])
def test_a_late_key_becomes_a_column_if_its_row_is_written(tmp_path, postgres, has_partner):
    database = postgres.new_database()
    rows = [{"id": number % 2, "depot": -number % 7, "text": f"{number:x<9000}"} for number in range(3000)]
    rows[1777] |= {"id": 2, "depot": 0 if has_partner else 9, "late": 5}
    (tmp_path / "left").write_text("".join(json.dumps(row) + "\n" for row in rows))
    (tmp_path / "right").write_text("".join(json.dumps({"depot": depot, "zone": depot}) + "\n" for depot in range(7)))
    database.run(f"create table t (id int primary key, depot int, text text, zone int{', late int' * has_partner})")
    joined = mr.read_jsonl(tmp_path / "left").join(mr.read_jsonl(tmp_path / "right"), on="depot")
    joined.write_postgres(database.dsn, "t", key="id")
    with database.connect() as connection:
        stored = connection.execute("select left(text, 4), to_json(t)->'late' from t order by id").fetchall()
    assert stored == [("2998", None), ("2999", None), *[("1777", 5)] * has_partner]
