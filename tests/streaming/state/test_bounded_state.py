"""What a stream keeps does not grow with keys whose windows have closed."""

import time

import pytest

import mrcore as mr

KEYS = 300  # of each window
GROUPS = {
    "windows": lambda rows: rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()),
    "sessions": lambda rows: rows.window(mr.Sessions("2s")).group_by("user").agg(n=mr.count()),
    "no rows come out": lambda rows: (
        rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()).where(mr.col("n") > KEYS)
    ),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", GROUPS)
def test_state_does_not_grow_with_the_number_of_windows(tmp_path, name):
    """Files, their bytes and the journal, when the stream has stopped."""
    path = tmp_path / "in.csv"
    out = tmp_path / "out"
    state = tmp_path / "state"
    path.write_text("ts,user\n")
    found = []
    for first, last in ((0, 10), (10, 100)):
        with path.open("a") as file:
            for window in range(first, last):
                file.writelines([f"{10 * window + 5},{window:03}-{user}\n" for user in range(KEYS)])
        rows = mr.read_csv(path, schema={"ts": int, "user": str}, follow=True).with_time("ts", unit="s", disorder="0s")
        stream = mr.submit([GROUPS[name](rows).write_csv(out, run=False)], state=state, snapshot="1h")
        while stream.describe() is None or stream.stream.watermark < (10 * last - 10) * 1_000_000:
            stream.cut()
            time.sleep(0.002)
        stream.stop()
        sizes = {one.relative_to(state): one.stat().st_size for one in state.rglob("*") if one.is_file()}
        found.append((len(sizes), sum(sizes.values())))
    assert found[0][0] == found[1][0]
    assert abs(found[0][1] - found[1][1]) < 0.1 * found[0][1]
    rows = sum(part.read_text().count("\n") - 1 for part in out.glob("epoch-*/*"))
    assert rows == (0 if name == "no rows come out" else 99 * KEYS)
