"""A field that a message lacks is noted and counted, or refused. A field that is null is neither."""

import json
import random
import re

import pytest
from log_source import crash, run_to

import mrcore as mr
from mrcore.engine.scan.message_keys import key_columns

EVENT = {"op": "string", "after.id": "int", "after.name": "string"}


def changes(logs, prefix="", **arguments):
    events = mr.read_source(logs, schema={prefix + name: kind for name, kind in EVENT.items()}, **arguments)
    return events.select(**{name.removeprefix("after."): mr.col(prefix + name) for name in EVENT})


def created(number, field="name"):
    return {"before": None, "after": {"id": number, field: "a"}, "op": "c"}


def notes_in(capfd):
    return [line for line in capfd.readouterr().err.splitlines() if "lack" in line]


@pytest.fixture(params=["batch", "stream"])
def run(request, tmp_path, state):
    """Returns a function that builds and runs a dataset, and returns its rows, counters and dead letters."""

    def run(build, workers=1, skip_bad=0):
        letters = state / "skipped.jsonl"
        if request.param == "batch":
            state.mkdir(exist_ok=True)
            executor = mr.Local(workers=workers, skip_bad=skip_bad, skipped=letters if skip_bad else None)
            result = build(follow=False).write_jsonl(tmp_path / "out", executor=executor)
        else:
            sink = build(follow=True).write_jsonl(tmp_path / "out", run=False)
            result = mr.submit([sink], state=state, workers=workers, skip_bad=skip_bad).drain()
        parts = sorted((tmp_path / "out").rglob("part-*"))
        rows = [json.loads(line) for part in parts for line in part.read_text().splitlines()]
        return (
            rows,
            result.counters,
            list(map(json.loads, letters.read_text().splitlines())) if letters.exists() else [],
        )

    return run


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("decode", [None, json.loads])
def test_a_field_that_is_renamed_later_gets_one_note(logs, run, capfd, workers, decode):
    for partition in "012":
        logs.append([created(number, "name" if number < 250 else "title") for number in range(600)], partition)
    rows, counters, _ = run(lambda follow: changes(logs, follow=follow, decode=decode), workers)
    assert [row["name"] for row in rows].count(None) == counters["rows_incomplete"] == 3 * 350
    (note,) = notes_in(capfd)
    assert re.search(r"lack after.name are .*: offset 250 of source://logs/\d has after.title, after.id: ", note)


def test_an_optional_field_does_not_hide_a_later_one(logs, run, capfd):
    logs.append([{"a": 1, "b": 2}] * 50 + [{"a": 1, "B": 2}])
    _, counters, _ = run(lambda follow: mr.read_source(logs, schema="a int, b int, rare int", follow=follow))
    assert counters["rows_incomplete"] == 51
    first, second = sorted(notes_in(capfd))
    assert "lack b are" in first and "offset 50 of source://logs/0 has B, a:" in first
    assert "lack rare are" in second


@pytest.mark.sampled(2)
@pytest.mark.parametrize("require_fields", [False, True])
@pytest.mark.parametrize("tombstones", [None, "gone"])
def test_nulls_deletions_and_tombstones_lack_nothing(logs, run, capfd, tombstones, require_fields):
    logs.batch = 3000
    logs.append([{"op": None, "after": {"id": 1, "name": None}}, {"op": "d", "after": None}, None] * 1000)
    arguments = {"tombstones": tombstones, "require_fields": require_fields}
    rows, counters, _ = run(lambda follow: changes(logs, follow=follow, **arguments))
    assert len(rows) == (3000 if tombstones else 2000)
    assert "rows_incomplete" not in counters and not notes_in(capfd)


def lacks(value, path):
    if not path or value is None:
        return False
    return not isinstance(value, dict) or path[0] not in value or lacks(value[path[0]], path[1:])


@pytest.mark.sampled(2)
@pytest.mark.parametrize("require_fields", [False, True])
@pytest.mark.parametrize("names", [["a", "b", "c"], ["a", "b.a", "b.b.a", "c.c"]], ids=["flat", "nested"])
def test_the_incomplete_messages_are_those_of_a_plain_search(logs, run, names, require_fields):
    draw = random.Random(1)

    def value_at(name):
        if draw.random() < 0.1:
            return None
        if not any(other.startswith(f"{name}.") for other in names):
            return 1
        return draw.choice(["null", [], 0]) if draw.random() < 0.05 else object_at(f"{name}.")

    def object_at(prefix):
        return {key: value_at(prefix + key) for key in "abc" if draw.random() < 0.95}

    # Runs of equal messages take the parser's fast path.
    values = [
        value
        for _ in range(400)
        for value in [None if draw.random() < 0.1 else object_at("")] * draw.choice([1, 1, 1, 40])
    ]
    logs.batch = 2500
    logs.append(values)
    incomplete = [at for at, value in enumerate(values) if any(lacks(value, name.split(".")) for name in names)]

    def build(follow):
        arguments = {"tombstones": "gone", "metadata": True, "require_fields": require_fields, "follow": follow}
        return mr.read_source(logs, schema=dict.fromkeys(names, int), **arguments).select("offset", *names)

    rows, counters, letters = run(build, skip_bad=len(values))
    refused = incomplete if require_fields else []
    assert [letter["offset"] for letter in letters] == refused
    assert [row["offset"] for row in rows] == sorted(set(range(len(values))) - set(refused))
    assert counters.get("rows_incomplete", 0) == len(incomplete) - len(refused)


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("message", "complaint"),
    [
        (created(1, "title"), "the field after.name, and has after.title, after.id"),
        ({"op": "c", "after": '{"id": 1}'}, "the field after.id, and has no object in after"),
        ({"op": "c", "after": {}}, "the field after.id, and has no keys in after"),
        ({"ts_ms": 1}, "the field op, and has ts_ms"),
        ({}, "the field op, and has no keys"),
        (b'{"\\u001b\\ud800": NaN, "\xff": 1}', "the field op, and has "),
        (b'{"x": "\\q"}', "the field op, and has invalid JSON"),
    ],
)
def test_a_refusal_names_the_field_and_the_keys(logs, run, message, complaint):
    logs.append([created(0), message])
    with pytest.raises(mr.BadRecordError, match=f"lacks {complaint}.*offset 1.*removing require_fields") as caught:
        run(lambda follow: changes(logs, follow=follow, require_fields=True))
    assert str(caught.value).isprintable()


@pytest.mark.parametrize("key", [b'{"other": 1}', b'{"schema": {}, "payload": {"other": 1}}'])
def test_a_field_of_the_key_is_always_required(key):
    faults = {}
    key_columns([b'{"id": null}', key], ["id"], None, faults)
    assert list(faults) == [1] and "lacks the field 'id'" in faults[1]


def test_inferred_columns_are_optional_unless_they_are_required(logs, capfd):
    logs.append([{"a": 1, "b": 2}, {"a": 1}])
    assert mr.read_source(logs).collect() == [{"a": 1, "b": 2}, {"a": 1, "b": None}]
    assert not notes_in(capfd)
    with pytest.raises(mr.BadRecordError, match="lacks the field b"):
        mr.read_source(logs, require_fields=True).collect()


def test_the_remedy_for_an_envelope_works(logs, got, state, capfd):
    logs.append([{"schema": {}, "payload": created(1)}])
    remedy = "has schema, payload.*put 'payload.' before the name of each field.*upgrade=True"
    assert changes(logs).collect() == [{"op": None, "id": None, "name": None}]
    (note,) = notes_in(capfd)
    assert re.search(f"lack .*after.id, after.name, op are .*{remedy}", note)
    with pytest.raises(mr.BadRecordError, match=remedy):
        got.start(changes(logs, follow=True, require_fields=True), state).drain()
    got.start(changes(logs, "payload.", follow=True, require_fields=True), state, upgrade=True).drain()
    assert got.rows == [{"op": "c", "id": 1, "name": "a"}]


def test_both_names_of_a_renamed_field_can_be_read(logs, got, state):
    logs.append([created(1, "title")])
    with pytest.raises(mr.BadRecordError, match=r"lacks the field after\.name"):
        got.start(changes(logs, follow=True, require_fields=True), state).drain()
    logs.append([created(2)], "1")
    events = mr.read_source(logs, schema=EVENT | {"after.title": "string"}, follow=True)
    name = mr.coalesce(mr.col("after.title"), mr.col("after.name"))
    got.start(events.select("op", id=mr.col("after.id"), name=name), state, upgrade=True).drain()
    assert got.column("name") == ["a", "a"]


def totals(logs, **arguments):
    """Returns a stream with an open window, which a restart has to rebuild by a replay."""
    rows = mr.read_source(logs, schema="ts int, n int", follow=True, **arguments).with_time("ts", unit="s")
    return rows.window(mr.Tumbling("1h")).agg(rows=mr.len(), n=mr.col("n").sum())


@pytest.mark.parametrize(("was_required", "count"), [(False, 4), (True, 5)])
def test_the_check_can_change_after_a_crash_without_an_upgrade(logs, got, state, capfd, was_required, count):
    logs.append([{"ts": 1, "n": 1}, {"ts": 2}, {"ts": 3, "n": 1}])
    crash(run_to(got, totals(logs, require_fields=was_required), state, [3], skip_bad=2, snapshot="1h"), logs)
    logs.append([{"ts": 4}, {"ts": 5}, {"ts": 6, "n": 1}])
    result = got.start(totals(logs, require_fields=not was_required), state, skip_bad=2).drain()
    assert got.column("rows") == [count]
    assert result.counters == {"records_skipped": 6 - count, "rows_incomplete": count - 3}
    assert "replay" not in capfd.readouterr().err


def test_a_field_that_was_missing_in_a_replay_is_noted_afterwards(logs, got, state, capfd):
    logs.append([{"ts": 1}, {"ts": 2}, {"ts": 3}])
    crash(run_to(got, totals(logs), state, [3], snapshot="1h"), logs)
    capfd.readouterr()
    logs.append([{"ts": 4}])
    got.start(totals(logs), state).drain()
    (note,) = notes_in(capfd)
    assert "offset 3 of" in note
