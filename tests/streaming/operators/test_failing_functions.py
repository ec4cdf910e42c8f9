"""What a function of ``process()`` does wrong is told with its key and row, in a stream and in a batch job."""

import json
import threading

import pytest
from watched_streams import SCHEMA, append, until

import mrcore as mr
from mrcore.streaming.runner import reports

MODES = pytest.mark.parametrize("follow", [True, False], ids=["stream", "batch"])


def run(folder, on_row, *, follow, memory="64MiB", **how):
    """Returns the rows that a function gives for four rows of one user."""
    append(folder / "a.csv", (1, "ann"), (2, "ann"), (3, "ann"), (4, "ann"))
    function = type("Checked", (mr.KeyedProcess,), {"on_row": on_row})()
    rows = mr.read_csv(folder / "a.csv", schema=SCHEMA, follow=follow).with_time("ts", unit="s")
    results = rows.group_by("user").process(function, schema="seen json")
    executor = mr.Local(workers=1, memory=memory, max_attempts=None if follow else 1, **how)
    if follow:
        result = mr.submit(
            [results.write_jsonl(folder / "out", run=False)], state=folder / "state", executor=executor
        ).drain()
    else:
        result = results.write_jsonl(folder / "out", executor=executor)
    return [row["seen"] for row in mr.read_jsonl(folder / "out").collect()], result.counters


def failing_at_three():
    def on_row(self, key, row, ctx):
        ctx.state = ctx.state or []
        ctx.state.append(row["ts"])
        yield {"seen": list(ctx.state)}
        if row["ts"] == 3:
            ctx.set_timer("never", ctx.time)
            raise ValueError("three")

    return on_row


@MODES
def test_an_error_names_the_key_and_the_row(tmp_path, follow):
    with pytest.raises(
        mr.UserCodeError, match=r"three.*Checked.on_row\(\) of key 'ann', row \{'ts': 3, 'user': 'ann'\}"
    ):
        run(tmp_path, failing_at_three(), follow=follow)


@MODES
def test_a_skipped_row_leaves_state_timers_and_output_as_they_were(tmp_path, follow):
    seen, counters = run(tmp_path, failing_at_three(), follow=follow, skip_bad=1)
    assert (seen, counters["records_skipped"]) == ([[1], [1, 2], [1, 2, 4]], 1)
    if follow:
        (letter,) = map(json.loads, (tmp_path / "state" / "skipped.jsonl").read_text().splitlines())
        assert "key 'ann'" in letter["reason"] and json.loads(letter["text"]) == {"ts": 3, "user": "ann"}


@MODES
def test_more_failures_than_allowed_end_the_stream(tmp_path, follow):
    with pytest.raises(mr.MrcoreError, match="ZeroDivisionError"):
        run(tmp_path, lambda self, key, row, ctx: 1 // 0, follow=follow, skip_bad=2)


@MODES
def test_state_that_cannot_be_pickled_is_never_skipped(tmp_path, follow):
    make_lock = threading.Lock

    def on_row(self, key, row, ctx):
        ctx.state = {"lock": make_lock()}

    with pytest.raises(
        mr.SerializationError, match=r"state of key 'ann' in Checked cannot be pickled: a value.*only data"
    ):
        run(tmp_path, on_row, follow=follow, skip_bad=10)


@MODES
def test_oversized_state_of_one_key_is_a_budget_error(tmp_path, follow):
    def on_row(self, key, row, ctx):
        ctx.state = "x" * 12_000_000

    with pytest.raises(mr.BudgetError, match=r"state of key 'ann' has 12,000,0\d\d bytes.*raise the memory"):
        run(tmp_path, on_row, follow=follow)


@pytest.mark.parametrize(
    ("on_row", "said"),
    [
        (lambda self, key, row, ctx: {"sene": 1}, "the column 'sene' is not in schema=, which has seen"),
        (lambda self, key, row, ctx: 5, "returned int: yield rows"),
        (lambda self, key, row, ctx: ctx.watermark, "ctx has no 'watermark': it has state, time"),
        (lambda self, key, row, ctx: ctx.set_timer("a", 5), "needs a str and a datetime"),
        (lambda self, key, row, ctx: ctx.set_timer("a", ctx.time), r"must define on_timer\(self, key, name, ctx\)"),
    ],
    ids=["column", "result", "context", "time", "timer"],
)
def test_a_mistake_has_its_remedy(tmp_path, on_row, said):
    with pytest.raises(mr.UserCodeError, match=said):
        run(tmp_path, on_row, follow=True)


def test_a_silent_side_of_a_join_is_reported(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(reports, "SILENCE_US", 1)
    append(tmp_path / "a.csv", (1, "ann"), (100, "ann"))
    append(tmp_path / "b.csv", (1, "ann"), (2, "ann"))
    a, b = [
        mr.read_csv(tmp_path / name, schema=SCHEMA, follow=True).with_time("ts", unit="s")
        for name in ("a.csv", "b.csv")
    ]
    stream = mr.submit(
        [a.join(b, on="user", after="5s").write_csv(tmp_path / "out", run=False)], state=tmp_path / "state"
    )
    told = []
    until(lambda: told.append(capsys.readouterr().err) or "b.csv has been silent" in "".join(told))
    stream.drain()
    assert len(mr.read_csv(tmp_path / "out").collect()) == 2
