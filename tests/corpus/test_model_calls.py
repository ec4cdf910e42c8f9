"""``rewrite`` and ``score`` skip the documents on which their function fails, and name them if they may not."""

import itertools
import json
import os
from pathlib import Path

import pytest

import mrcore as mr

DOCUMENTS = 200
BAD = (0, 77, 78, 199)
GOOD = [number for number in range(DOCUMENTS) if number not in BAD]


def upper(text):
    if int(text.split()[1]) in BAD:
        raise RecursionError("too deep")
    return text.upper()


def batch_sizes(texts):
    return [len(texts) for _ in map(upper, texts)]


def crashing(text):
    if text == "document 78":
        os._exit(9)
    return text


STEPS = {
    "rewrite": lambda documents, function=upper: documents.rewrite(function),
    "score": lambda documents, function=upper: documents.score(lambda texts: [len(function(text)) for text in texts]),
}


def skipping(limit=4, workers=0):
    return mr.Local(workers, skip_bad=limit)


def ids_of(result):
    return [row["id"] for row in result.read()]


@pytest.fixture(autouse=True)
def documents(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(Path(__file__).parents[2])  # workers import this module
    lines = [json.dumps({"id": number, "text": f"document {number}"}) + "\n" for number in range(DOCUMENTS)]
    Path("a.jsonl").write_text("".join(lines))
    return mr.read_jsonl("a.jsonl")


@pytest.fixture
def pages():
    with open("a.wet", "w", newline="") as file:
        for number in range(DOCUMENTS):
            text = f"document {number}"
            head = f"WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Record-ID: <urn:{number}>\r\nContent-Length: {len(text)}"
            file.write(f"{head}\r\n\r\n{text}\r\n\r\n")
    return mr.read_warc("a.wet")


@pytest.mark.parametrize(
    ("step", "options"),
    [*itertools.product(STEPS, [{}, {"split": 1000}, {"html": True}]), ("score", {"mark": "verdict"})],
)
def test_only_the_bad_documents_are_left_out_and_each_is_listed_once(documents, step, options):
    result = STEPS[step](documents.dedup()).dedup().write_like("out/", executor=skipping(), **options)
    assert ids_of(result) == GOOD and result.counters["records_skipped"] == len(BAD)
    reason = "a function failed on it: RecursionError: too deep"
    assert [(row["file"], row["line"], row["reason"], row["text"]) for row in result.skipped] == [
        ("a.jsonl", number + 1, reason, f"document {number}") for number in BAD
    ]
    assert result.counters["documents_removed"] == 0


def test_the_other_scores_come_from_the_batch_without_its_bad_documents(documents):
    result = documents.score(batch_sizes, batch_size=50).write_like("out/", executor=skipping())
    assert [row["score"] for row in result.read()] == [49] * 49 + [48] * 48 + [50] * 50 + [49] * 49


def test_a_transient_failure_changes_no_score(documents):
    def flaky(texts):
        if not os.path.exists("failed"):
            Path("failed").touch()
            raise TimeoutError
        return [len(texts)] * len(texts)

    result = documents.score(flaky, batch_size=50).write_like("out/", executor=skipping())
    assert [row["score"] for row in result.read()] == [50] * DOCUMENTS


def test_a_batch_that_fails_although_no_document_does_is_skipped_whole(documents):
    scored = documents.score(lambda texts: [1 / (len(texts) != 150)] * len(texts), batch_size=150)
    assert ids_of(scored.write_like("out/", executor=skipping(150))) == [*range(150, DOCUMENTS)]


def test_an_unusable_result_is_skipped_and_leaves_no_key_in_the_scores(documents):
    def scores(texts):
        return [{"odd": 1, 2: 3} if text == "document 5" else {"even": 1} for text in texts]

    result = documents.rewrite(lambda text: 7 if text == "document 3" else text).score(scores)
    skipped = result.write_like("out/", executor=skipping(2)).skipped
    assert [(row["line"], "returned" in row["reason"]) for row in skipped] == [(4, True), (6, True)]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("split", [1000, "1MiB"])
def test_one_document_too_many_fails_the_job(documents, step, split):
    with pytest.raises(mr.UserCodeError, match=r"too deep: a\.jsonl, byte \d+.*limit of 3: raise --skip-bad"):
        STEPS[step](documents).write_like("out/", split=split, executor=skipping(3))


def test_a_model_that_a_failure_has_broken_is_replaced(documents):
    class Fragile:
        is_broken = False

        def __call__(self, text):
            self.is_broken |= int(text.split()[1]) in BAD
            if self.is_broken:
                raise ConnectionError
            return text

    assert ids_of(documents.rewrite(Fragile).write_like("out/", executor=skipping())) == GOOD


def test_an_intact_model_is_not_loaded_for_each_bad_document(documents):
    class Picky:
        def __init__(self):
            with open("loads", "a") as file:
                file.write(".")

        def __call__(self, text):
            return text[{0: 0}[int(text.split()[1]) // 10 % 2] :]

    assert len(ids_of(documents.rewrite(Picky).write_like("out/", executor=skipping(100)))) == 100
    assert os.path.getsize("loads") == 2


@pytest.mark.parametrize("step", STEPS)
def test_an_extracted_document_is_listed_under_its_original_file(pages, step):
    skipped = STEPS[step](pages).write_like("out/", executor=skipping()).skipped
    assert [(row["file"], row["row"], json.loads(row["text"])) for row in skipped] == [
        ("a.wet", number + 1, {"id": f"<urn:{number}>"}) for number in BAD
    ]


@pytest.mark.parametrize("step", STEPS)
def test_a_document_that_crashes_its_worker_is_skipped(documents, tried_again_at_once, step):
    result = STEPS[step](documents, crashing).write_like("out/", executor=skipping(1, workers=1))
    assert ids_of(result) == [number for number in range(DOCUMENTS) if number != 78]
    assert [row["line"] for row in result.skipped] == [79] and result.counters["records_skipped"] == 1


def test_without_skipping_a_crash_names_the_document(documents, pages):
    executor = mr.Local(1, max_attempts=1)
    offset = Path("a.jsonl").read_text().index('{"id": 78,')
    with pytest.raises(mr.WorkerLostError, match=rf"\(a\.jsonl, byte {offset}\)"):
        documents.rewrite(crashing).write_like("out/", executor=executor)
    with pytest.raises(mr.WorkerLostError, match=r"the document <urn:78> in the extracted text of a\.wet"):
        pages.rewrite(crashing).write_like("out/", executor=executor)
    documents.write_parquet("a.parquet")
    with pytest.raises(mr.WorkerLostError, match=r"\(a\.parquet, row 79\)"):
        mr.read_parquet("a.parquet").rewrite(crashing).write_like("out/", executor=executor)
