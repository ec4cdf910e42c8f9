"""Late versions and deletions in ``join_asof``, as streams and as batch jobs."""

import json
import random

import pipelines_reference as reference
import pytest
from stream_pipelines import Inputs, catch_up, check, expected, published, random_sources, rows, start
from watched_streams import crash

import mrcore as mr

IS_DELETION = mr.col("v") % 3 == 0


def prices(a, b, **options):
    return a.join_asof(b, on="ts", by="k", **options).select("ts", "v_right")


def priced(*pairs):
    return [{"ts": ts, "v_right": price} for ts, price in pairs]


def test_a_table_dump_in_key_order_enriches_all_later_rows(tmp_path):
    times = random.Random(1).sample(range(0, 50_000, 1000), 50)
    dump = rows(*[(ts, f"k{number}", number) for number, ts in enumerate(times)])
    orders = rows(*[(60_000 + number, f"k{number}", 0) for number in range(50)])
    wanted = priced(*[(60_000 + number, number) for number in range(50)])
    check(tmp_path, prices, wanted, {"a": [orders], "b": [dump]}, pieces=2)


def test_a_late_version_revives_a_key_only_if_it_is_newer_than_the_deletion(tmp_path):
    versions = rows((100, "x", 1), (200, "x", 3), (1000, "y", 1), (150, "x", 2), (2000, "y", 1), (250, "x", 4))
    versions += rows((3000, "y", 1), (240, "x", 3), (4000, "y", 1), (260, "x", 3))
    wanted = priced((199, 1), (200, None), (1949, None), (1950, 4), (3949, 4), (3950, None))
    sources = {"a": [rows(*[(row["ts"], "x", 0) for row in wanted])], "b": [versions]}
    check(tmp_path, lambda a, b: prices(a, b, delete=IS_DELETION), wanted, sources, workers=(1, 1), pieces=3)


@pytest.mark.parametrize("seed", [0, *[pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 8)]])
def test_random_versions_join_correctly_through_crashes_and_rescaling(tmp_path, seed):
    draw = random.Random(seed)
    grace = [None, 0, 20, 300][seed % 4]
    tolerance = 500 if seed % 3 == 2 else None
    sources = random_sources(seed, count=150, keys=25)

    def program(a, b):
        durations = {name: f"{ms}ms" for name, ms in (("grace", grace), ("tolerance", tolerance)) if ms is not None}
        flagged = b.with_columns(gone=mr.when(IS_DELETION).then(True))
        return a.join_asof(flagged, on="ts", by="k", delete="gone", allow_exact_matches=seed < 5, **durations)

    def answer(a, b):
        options = {"grace_ms": grace, "tolerance_ms": tolerance, "allows_equal": seed < 5}
        return reference.asof_join(a, b, deletes=lambda row: row["v"] % 3 == 0, **options)

    inputs = Inputs(tmp_path, sources)
    for crashes in (False, True, False):
        stream = start(tmp_path, program(*inputs.timed(follow=True)), draw.randint(1, 4) if seed else 1, snapshot="1h")
        for _ in range(5):
            inputs.grow(draw, 0.5)
            catch_up(stream, inputs.written)
        crash(stream) if crashes else stream.stop()
    start(tmp_path, program(*inputs.finish().timed(follow=True))).drain()
    wanted = reference.lines(expected(answer, sources))
    assert reference.lines(published(tmp_path / "out")) == wanted
    assert reference.lines(program(*inputs.timed(follow=False)).collect(mr.Inline())) == wanted


@pytest.mark.parametrize(("grace", "bytes_a_key"), [(None, 40), ("1s", 2)])
def test_deleted_keys_leave_the_checkpoint(tmp_path, grace, bytes_a_key):
    count = 1000
    inputs = Inputs(tmp_path, {"a": [[]], "b": [[]]}, {"b": "ts int, k string, v string"})
    for ts, value in ((0, "x" * 200), (200, None), (5000, "")):
        changes = [(ts, f"k{number}", value) for number in range(count if value != "" else 0)]
        for path, added in zip(inputs.left, ([], changes), strict=True):
            inputs.left[path] = "".join(json.dumps(row) + "\n" for row in rows(*added, *[(ts + 100, None, None)] * 2))
        stream = start(tmp_path, prices(*inputs.finish().timed(follow=True), delete=mr.col("v").is_null(), grace=grace))
        catch_up(stream, inputs.written)
        stream.stop()
    assert sum(path.stat().st_size for path in (tmp_path / "state/runs").iterdir()) < count * bytes_a_key


@pytest.mark.parametrize("has_event_time", [False, True])
def test_a_batch_job_applies_deletions_to_rows_with_nested_values(has_event_time):
    left = mr.from_dict({"t": [0, 1, 2, 3], "gone": [7] * 4})
    right = mr.from_dict({"t": [1, 2, 3], "tags": [["a"], ["b"], []], "gone": [None, True, False]})
    if has_event_time:
        left, right = [side.with_time("t", unit="s") for side in (left, right)]
    joined = left.join_asof(right, on="t", delete="gone").sort("t").collect(mr.Inline())
    assert joined == [{"t": t, "gone": 7, "tags": tags} for t, tags in enumerate([None, ["a"], None, []])]
    with pytest.raises(mr.UsageError, match="cannot take delete="):
        left.join_asof(right, on="t", delete="gone", strategy="forward")


def test_an_upgrade_changes_the_rule_only_after_the_replay(tmp_path):
    versions = rows((0, "x", 1), (0, "y", 1), (0, "z", 1), (1000, "w", 1), (500, "x", 2), (500, "y", 2), (500, "z", 3))
    inputs = Inputs(tmp_path, {"a": [rows((2000, "x", 0), (2001, "y", 0), (2002, "z", 0))], "b": [versions]})
    _, right = inputs.left
    inputs.append(right, inputs.left[right].index(json.dumps(versions[5])))
    stream = start(tmp_path, prices(*inputs.timed(follow=True), grace="0s"), snapshot="1h")
    catch_up(stream, inputs.written)
    crash(stream)
    upgraded = prices(*inputs.finish().timed(follow=True), delete=IS_DELETION)
    with pytest.raises(mr.UsageError, match="upgrade=True"):
        start(tmp_path, upgraded).wait()
    start(tmp_path, upgraded, upgrade=True).drain()
    assert published(tmp_path / "out") == priced((2000, 1), (2001, 2), (2002, None))
