"""Sessions in little memory."""

import pytest

import mrcore as mr
from mrcore.plan.physical import partitions


def sessions(path, lines, gap, **more):
    path.write_text("ts,user\n" + "".join(lines))
    rows = mr.read_csv(path).with_time("ts", unit="ms", disorder="0s").window(mr.Sessions(gap))
    return rows.group_by("user").agg(n=mr.count(), last=mr.max("ts"), **more)


def test_sessions_that_exceed_the_memory_are_spilled(tmp_path):
    count = 150_000
    made = sessions(tmp_path / "x.csv", [f"{time},{time * 7919 % 40_009}\n" for time in range(count)], "1s")
    found = made.write_csv(tmp_path / "out", reducers=3, executor=mr.Inline(memory="9MiB"))
    assert found.counters["spills"] and found.counters["records_out"] == count
    assert sorted([row["last"] for row in found.read()]) == [*range(count)]


def test_rows_that_come_backwards_need_memory(tmp_path):
    made = sessions(tmp_path / "x.csv", [f"{100_000 - time},a\n" for time in range(50_000)], "2ms")
    (row,) = made.collect(mr.Inline())  # the first row is on time, and each other one joins the session of that before
    assert (row["n"], row["last"]) == (50_000, 100_000)
    with pytest.raises(mr.BudgetError, match="far out of time order: raise --memory, or lower -j"):
        made.collect(mr.Inline(memory="9MiB"))


def test_an_aggregate_of_all_values_needs_those_of_a_session(tmp_path):
    lines = [f"{time},{time // 50_000}\n" for time in range(150_000)]
    made = sessions(tmp_path / "x.csv", lines, "1ms", median=mr.median("ts"))
    assert [row["median"] for row in made.collect(mr.Inline(memory="12MiB"))] == [24_999.5, 74_999.5, 124_999.5]
    whole = mr.read_csv(tmp_path / "x.csv").with_time("ts", unit="ms").window(mr.Sessions("9s")).agg(x=mr.median("ts"))
    with pytest.raises(mr.BudgetError, match="for the values of a session: raise --memory, or lower -j"):
        whole.collect(mr.Inline(memory="9MiB"))


def test_the_pieces_of_a_key_meet_in_one_of_several_partitions(tmp_path, monkeypatch):
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)
    made = sessions(tmp_path / "x.csv", [f"{time},u{time % 3}\n" for time in range(3000)], "20ms", m=mr.median("ts"))
    assert "4 partitions" in made.explain()
    found = [(row["user"], row["n"], row["m"]) for row in made.collect(mr.Inline())]
    assert found == [(f"u{user}", 1000, 1498.5 + user) for user in range(3)]
