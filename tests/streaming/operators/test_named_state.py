"""An upgrade finds the state of an operator by its name, and ``drop_state=`` discards it."""

import datetime

import pytest
from watched_streams import SCHEMA, append, crash, cut_behind

import mrcore as mr

BOTH_ENDS = pytest.mark.parametrize("end", [lambda stream: stream.stop(), crash], ids=["stop", "crash"])


class Counter(mr.KeyedProcess):
    """Gives each row with the number of its user's rows so far."""

    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + 1
        yield {"ts": row["ts"], "user": key, "n": ctx.state, "extra": row.get("extra")}


class Reminder(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.set_timer("later", ctx.time + datetime.timedelta(seconds=100))

    def on_timer(self, key, name, ctx):
        yield {"ts": 0, "user": key, "n": 0}


def timed(folder, name="a.csv", steps=lambda rows: rows):
    return steps(mr.read_csv(folder / name, schema=SCHEMA, follow=True)).with_time("ts", unit="s", disorder="2s")


def counted(rows, function=None, key="user", **how):
    return rows.group_by(key).process(function or Counter(), schema="ts int, user string, n int, extra int", **how)


def start(dataset, folder, **how):
    return mr.submit([dataset.write_csv(folder / "out", run=False)], state=folder / "state", snapshot="1h", **how)


def first_run(dataset, folder, end=lambda stream: stream.stop()):
    """Leaves the state of two rows, and a third one that waits for the watermark."""
    append(folder / "a.csv", (1, "ann"), (2, "ann"), (10, "ann"))
    stream = start(dataset, folder)
    cut_behind(stream, 3)
    end(stream)
    append(folder / "a.csv", (20, "ann"))


def results(folder, *columns):
    rows = mr.read_csv(folder / "out", types=dict.fromkeys(columns, int)).collect()
    return sorted(tuple(row[name] for name in columns) for row in rows)


@BOTH_ENDS
def test_state_follows_its_name_when_an_operator_is_put_before_it(tmp_path, end):
    first_run(counted(timed(tmp_path), name="count"), tmp_path, end)
    append(tmp_path / "a.csv", (21, "ann"))
    start(
        counted(counted(timed(tmp_path), name="first").drop("n", "extra"), name="count"), tmp_path, upgrade=True
    ).drain()
    assert results(tmp_path, "ts", "n") == [(1, 1), (2, 2), (10, 3), (20, 4), (21, 5)]


@BOTH_ENDS
def test_an_unnamed_operator_can_get_a_name(tmp_path, end):
    first_run(counted(timed(tmp_path)), tmp_path, end)
    start(counted(timed(tmp_path), name="count"), tmp_path, upgrade=True).drain()
    assert results(tmp_path, "ts", "n") == [(1, 1), (2, 2), (10, 3), (20, 4)]


@BOTH_ENDS
def test_the_rows_of_a_function_may_get_other_columns(tmp_path, end, capsys):
    first_run(counted(timed(tmp_path), name="count"), tmp_path, end)
    wider = timed(tmp_path, steps=lambda rows: rows.select((mr.col("ts") * 2).alias("extra"), "user", "ts"))
    start(counted(wider, name="count"), tmp_path, upgrade=True).drain()
    assert results(tmp_path, "ts", "n", "extra") == [(1, 1, None), (2, 2, None), (10, 3, None), (20, 4, 40)]
    assert "for 'count' before the upgrade have None in 'extra'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("new", "said"),
    [
        (lambda rows: counted(rows, name="other"), "operator 'count': it is not in the new program"),
        (
            lambda rows: counted(rows, key="ts", name="count"),
            "the types of its key: string -> int; its key: user -> ts",
        ),
        (lambda rows: counted(rows.with_columns(ts=mr.col("ts") * 1.0), name="count"), "changed: ts int -> float"),
        (
            lambda rows: rows.window(mr.Tumbling("1s"), name="count").agg(n=mr.count()),
            r"kind: process\(\) -> window\(\)",
        ),
    ],
    ids=["name", "key", "type", "kind"],
)
def test_a_change_that_state_cannot_survive_is_refused_with_the_difference(tmp_path, new, said):
    first_run(counted(timed(tmp_path), name="count"), tmp_path)
    before = (tmp_path / "state" / "program.json").read_bytes()
    with pytest.raises(mr.UsageError, match=f"{said}.*drop_state='count'"):
        start(new(timed(tmp_path)), tmp_path, upgrade=True).wait()
    assert (tmp_path / "state" / "program.json").read_bytes() == before


def test_an_unnamed_operator_is_not_guessed_among_others_of_its_kind(tmp_path):
    first_run(counted(timed(tmp_path)), tmp_path)
    with pytest.raises(mr.UsageError, match="the number of operators of its kind has changed"):
        start(counted(counted(timed(tmp_path))), tmp_path, upgrade=True).wait()


@BOTH_ENDS
def test_dropped_state_begins_empty_and_is_dropped_once(tmp_path, end):
    first_run(counted(timed(tmp_path), name="count"), tmp_path, end)
    append(tmp_path / "a.csv", (30, "ann"))
    stream = start(counted(timed(tmp_path), name="count"), tmp_path, drop_state=["count"])
    cut_behind(stream, 5)
    end(stream)
    start(counted(timed(tmp_path), name="count"), tmp_path, drop_state=["count"]).drain()
    assert results(tmp_path, "ts", "n") == [(1, 1), (2, 2), (20, 1), (30, 2)]


def test_dropped_timers_do_not_fire(tmp_path):
    first_run(counted(timed(tmp_path), Reminder(), name="remind"), tmp_path)
    start(counted(timed(tmp_path), name="count"), tmp_path, drop_state="remind").drain()
    assert results(tmp_path, "ts", "n") == [(20, 1)]
    assert not [path for path in (tmp_path / "state" / "runs").iterdir() if path.name.startswith("000000000001-")]


def test_an_unknown_name_is_refused_with_the_known_ones(tmp_path):
    first_run(counted(timed(tmp_path), name="count"), tmp_path)
    with pytest.raises(mr.UsageError, match=r"no operator 'cuont'.*'count'"):
        start(counted(timed(tmp_path), name="count"), tmp_path, drop_state=["cuont"]).wait()


def test_two_operators_cannot_share_a_name(tmp_path):
    append(tmp_path / "a.csv", (1, "ann"))
    with pytest.raises(mr.UsageError, match="name='count' is already used by another operator"):
        start(counted(counted(timed(tmp_path), name="count"), name="count"), tmp_path)


def joined(folder, after="5s"):
    sides = [timed(folder, name) for name in ("a.csv", "b.csv")]
    return sides[0].join(sides[1], on="user", after=after, name="pairs")


def test_the_bounds_of_a_join_cannot_change(tmp_path):
    append(tmp_path / "b.csv", (1, "bob"))
    append(tmp_path / "a.csv", (1, "ann"))
    start(joined(tmp_path), tmp_path).stop()
    with pytest.raises(mr.UsageError, match="its bounds: before='0s', after='5s' -> before='0s', after='9s'"):
        start(joined(tmp_path, after="9s"), tmp_path, upgrade=True).wait()


@BOTH_ENDS
def test_a_source_can_be_added_before_the_old_one_and_removed_again(tmp_path, end):
    def rows(*names):
        first, *others = [mr.read_csv(tmp_path / name, schema=SCHEMA, follow=True) for name in names]
        return first.union(*others) if others else first

    first_run(rows("a.csv"), tmp_path, end)
    append(tmp_path / "b.csv", (7, "bob"))
    stream = start(rows("b.csv", "a.csv"), tmp_path, upgrade=True)
    cut_behind(stream, 5)
    end(stream)
    append(tmp_path / "a.csv", (30, "ann"))
    append(tmp_path / "b.csv", (8, "bob"))
    start(rows("b.csv"), tmp_path, upgrade=True).drain()
    assert results(tmp_path, "ts") == [(1,), (2,), (7,), (8,), (10,), (20,)]


@BOTH_ENDS
def test_a_table_stays_on_a_restart_and_is_read_again_on_an_upgrade(tmp_path, end):
    def run(number, count, **how):
        (tmp_path / "users.csv").write_text(f"user,n\nann,{number}\n")
        append(tmp_path / "a.csv", (count, "ann"))
        rows = mr.read_csv(tmp_path / "a.csv", schema=SCHEMA, follow=True)
        stream = start(rows.join(mr.read_csv(tmp_path / "users.csv"), on="user"), tmp_path, **how)
        cut_behind(stream, count)
        end(stream)

    run(10, 1)
    run(20, 2)
    run(30, 3, upgrade=True)
    assert results(tmp_path, "ts", "n") == [(1, 10), (2, 10), (3, 30)]
