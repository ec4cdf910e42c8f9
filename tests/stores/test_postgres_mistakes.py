"""Mistakes with write_postgres() that would otherwise lose or repeat rows without a word."""

import pytest
from log_source import LogSource

import mrcore as mr


@pytest.fixture
def logs(tmp_path):
    source = LogSource(tmp_path / "logs")
    source.append([{"id": 1, "shop": "a", "user": {"name": "ann"}}])
    return source


def drain(rows, database, state, **arguments):
    return mr.submit(rows.write_postgres(database.dsn, "t", create=True, run=False, **arguments), state=state).drain()


def test_whole_rows_with_inferred_columns_are_refused_also_if_they_are_nested(logs, database, tmp_path):
    rows = mr.read_source(logs, follow=True).filter(mr.col("id") > 0)
    with pytest.raises(mr.UsageError, match=r"as in select\('id', 'shop', 'user'\)"):
        drain(rows, database, tmp_path / "state")
    drain(rows.select("id", "shop", "user"), database, tmp_path / "state")
    assert database.run("select * from t") == [(1, "a", {"name": "ann"})]


def test_a_key_that_groups_share_gets_a_note(logs, database, capfd):
    groups = mr.read_source(logs).group_by("id", "shop").agg(n=mr.count())
    groups.write_postgres(database.dsn, "whole", key=["shop", "id"], create=True)
    assert not capfd.readouterr().err
    groups.write_postgres(database.dsn, "narrow", key="shop", create=True)
    assert "key= lacks 'id' of group_by()" in capfd.readouterr().err


def test_a_drained_stream_is_refused_and_a_new_state_gets_a_note_about_old_rows(logs, database, tmp_path, capfd):
    rows = mr.read_source(logs, schema="id int", follow=True)
    drain(rows, database, tmp_path / "state")
    assert not capfd.readouterr().err
    with pytest.raises(mr.UsageError, match="was drained"):
        drain(rows, database, tmp_path / "state")
    drain(rows, database, tmp_path / "new")
    assert "has rows of another stream" in capfd.readouterr().err


def test_a_forgotten_follow_is_named(logs, database, tmp_path):
    sink = mr.read_source(logs).write_postgres(database.dsn, "t", run=False)
    with pytest.raises(mr.UsageError, match="read with follow=True"):
        mr.submit([sink], state=tmp_path / "state", standby=True)
