"""The benchmarks of streams, small. They check their own answers, and no time is looked at."""

import importlib

import pytest
from rehearsal import BENCHMARKS, rehearse

import mrcore as mr


@pytest.fixture
def load(monkeypatch):
    """Imports a module of these benchmarks."""
    monkeypatch.syspath_prepend(BENCHMARKS / "streams")
    return importlib.import_module


@pytest.fixture
def duckdb():
    return pytest.importorskip("duckdb")


@pytest.fixture(scope="module")
def auctions(tmp_path_factory):
    folder = tmp_path_factory.mktemp("nexmark") / "events"
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(BENCHMARKS / "streams")
        importlib.import_module("nexmark_events").write_events(folder, 20_000, events_per_s=200)
    return folder


@pytest.mark.sampled(4)
@pytest.mark.parametrize("query", ["q0", "q1", "q2", "q5", "q7", "q8"])
def test_a_nexmark_query_has_the_answer_of_duckdb(duckdb, load, tmp_path, auctions, query):
    queries = load("nexmark_mrcore")
    answer = load("nexmark_duckdb").answer_to(query, auctions)
    queries.run_stream(query, auctions, tmp_path, workers=2)
    queries.dataset_of(query, auctions, follow=False).write_jsonl(tmp_path / "batch", executor=mr.Inline())
    assert answer.row_count > 0
    assert (answer.difference(tmp_path / "out"), answer.difference(tmp_path / "batch")) == (None, None)


@pytest.mark.parametrize(
    ("lines", "difference"),
    [
        (['{"n": 4, "key": 2}', '{"key": 1, "n": 3}'], None),
        ([], "all 2 rows are missing"),
        (['{"key": 1, "n": 3}'], "1 rows, not 2"),
        (['{"key": 1, "n": 4}', '{"key": 2, "n": 3}'], "2 rows as expected, but with other values"),
        (['{"key": 1, "n": 3, "more": 0}'], "the columns are ['key', 'n', 'more'], not ['key', 'n']"),
    ],
)
def test_other_rows_than_the_expected_ones_are_noticed(duckdb, load, tmp_path, lines, difference):
    (tmp_path / "part-0").write_text("\n".join(lines))
    expected = load("expected_rows").ExpectedRows("FROM (VALUES (1, 3), (2, 4)) AS counts (key, n)")
    assert expected.difference(tmp_path) == difference


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("stream-windows", "--events 150000 --large-events 5000"),
        ("nexmark", "--events 5000 --cases q0 q5 q7 q5-two-workers"),
        ("stream-keyed", "--rows 3000"),
        ("stream-latency", "--rate 10000 --seconds 1"),
        ("stream-restart", "--keys 1000"),
    ],
)
def test_a_measurement_reports_what_its_rows_show(duckdb, tmp_path, name, words):
    rehearse(name, tmp_path, *words.split(), "--rounds", 1)


@pytest.mark.soak
def test_streams_keep_their_budget(load, tmp_path):
    budget = load("budget")
    kinds = [kind for kind in budget.KINDS if kind != "map_batches"]  # pyarrow alone is larger
    peaks = dict(budget.peaks_of(tmp_path, 400_000, "64MiB", kinds))
    assert len(peaks) == 2 * len(kinds)
    assert {name: size >> 20 for name, size in peaks.items() if round(size / 2**20) > 64} == {}
