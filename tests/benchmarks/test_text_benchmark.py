"""The benchmark of text verbs and its corpus, small: they run, the answers agree, and no time is looked at."""

import importlib
import random
import sys

import pytest
from rehearsal import BENCHMARKS, rehearse

WORDS = ["the", "The", "it's", '"quoted"', "a\\b", "λόγος", "ΛΌΓΟΣ", "İzmir", "Жизнь,", "日本語。", "हिन्दी", "12"]


@pytest.fixture(autouse=True)
def benchmarks_on_path(monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path, str(BENCHMARKS.parent)])  # last, so that an installed mrcore wins


@pytest.fixture
def make(monkeypatch):
    """corpora/make.py, with made-up pages in the place of Debian's packages."""
    pytest.importorskip("pyarrow")
    monkeypatch.syspath_prepend(BENCHMARKS / "corpora")
    module = importlib.import_module("benchmarks.corpora.make")
    draw = random.Random(1)
    paragraphs = [f"<p>{' '.join(draw.choices(WORDS, k=draw.randint(1, 6)))}</p>" for _ in range(30)]
    pages = [(f"el/{number}.html", "".join(draw.choices(paragraphs, k=draw.randint(1, 3)))) for number in range(80)]
    monkeypatch.setattr(module.translations, "download", lambda folder: [folder / "manual_1.deb"])
    monkeypatch.setattr(module.translations, "html_pages", lambda _: pages)
    return module


def test_the_corpus_is_checked_against_its_recorded_digest(make, tmp_path):
    [corpus] = make.named("manuals")
    assert make.provide(corpus, tmp_path) == make.provide(corpus, tmp_path)
    (tmp_path / "manuals/txt/0.txt").write_text("changed\n")
    with pytest.raises(make.CorpusError, match="remove it"):
        make.provide(corpus, tmp_path)


@pytest.mark.parametrize(
    ("verb", "second", "is_same"), [("values", "b\na\n", True), ("values", "a\nc\n", False), ("sort", "b\na\n", False)]
)
def test_answers_are_compared(tmp_path, verb, second, is_same):
    check = importlib.import_module("benchmarks.jobs.bench_text").SameAnswer(verb, "txt")
    (tmp_path / "out").write_text("a\nb\n")
    assert check(tmp_path) is None
    (tmp_path / "out").write_text(second)
    assert (check(tmp_path) is None) == is_same


@pytest.mark.soak
def test_every_cell_of_the_table_has_the_answer_of_its_peer(make, tmp_path):
    for peer in ("chdb", "duckdb", "polars"):
        pytest.importorskip(peer)
    make.provide(*make.named("manuals"), tmp_path)
    rehearse("text-verbs", tmp_path, tmp_path / "manuals", "--rounds", "1")
