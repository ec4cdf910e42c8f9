"""rewrite replaces texts by a function of the user's, and keeps the records, the reports and the map of shards."""

import gzip
import json
import os
import random
import sys
from pathlib import Path

import cloudpickle
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import PIECES, contents, lines_of, listed, report, write_corpus
from crawl_reference import record, response, rows_in, shards_in, texts_in, write_crawl, write_tokenizer

import mrcore as mr

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
FORMS = ["jsonl", "gzip", "text", "parquet", "arrow", "wet", "files"]


def varied(text):
    """Removes, keeps, reverses, lengthens, shortens or empties a text, by its length."""
    return [None, text, text[::-1], text * 9 + '"\\é', text[:3], ""][len(text) % 6]


def random_texts(seed, count, pieces=PIECES):
    rng = random.Random(seed)
    return ["".join(rng.choices(pieces, k=rng.choice([1, 2, 3, 9, 30, 900]))) for _ in range(count)]


def corpus_of(form, texts):
    rows = [{"text": text} for text in texts]
    table = pa.Table.from_pylist(rows)
    if form == "jsonl":
        return mr.read_jsonl(write_corpus("in", texts))
    if form == "gzip":
        Path("a.jsonl.gz").write_bytes(gzip.compress(lines_of(rows), 1))
        return mr.read_jsonl("a.jsonl.gz")
    if form == "text":
        Path("a.txt").write_text("\n".join(texts))
        return mr.read_text("a.txt")
    if form == "parquet":
        pq.write_table(table, "a.parquet", row_group_size=70)
        return mr.read_parquet("a.parquet")
    if form == "arrow":
        with pa.ipc.new_file("a.arrow", table.schema) as file:
            file.write_table(table, 70)
        return mr.read_ipc("a.arrow")
    if form == "wet":
        return mr.read_warc(write_crawl("in", texts))
    os.mkdir("in")
    for number, text in enumerate(texts):
        Path(f"in/{number:05}.txt").write_text(text)
    return mr.read_documents("in")


def written_texts(form, folder):
    if form == "text":
        return Path(folder, "a.txt").read_text().splitlines()
    if form == "parquet":
        return pq.read_table(f"{folder}/a.parquet")["text"].to_pylist()
    if form == "arrow":
        return pa.ipc.open_file(f"{folder}/a.arrow").read_all()["text"].to_pylist()
    return [row["text"] for row in rows_in(folder)]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("count", [150, pytest.param(3000, marks=pytest.mark.slow)])
def test_rewrite_agrees_with_a_plain_loop_in_each_format(form, count):
    texts = random_texts(1, count, [piece for piece in PIECES if piece != "\n" or form != "text"])
    docs = corpus_of(form, texts).rewrite(varied)
    docs.write_like("out", executor=INLINE)
    assert written_texts(form, "out") == [text for text in map(varied, texts) if text is not None]
    changed = sum(varied(text) not in (None, text) for text in texts)
    assert report("out")["changed"]["rewrite"]["documents"] == changed
    if count > 1000:
        docs.write_like("many", executor=mr.Local(workers=2), split="100K")
        assert contents("many") == contents("out")


def test_records_pass_through_and_changes_are_listed(here, shell):
    lines = [b'{ "text" : "\\u0041B", "n": 1e2 }\r\n', b'{"text":"","id":7}\n', b'{ "text" : "ab" , "n": 1e2}\n']
    docs = mr.read_jsonl(shell.write("a.jsonl", b"".join(lines)))
    docs.rewrite(lambda text: text.upper() or None).write_like("out", executor=INLINE)
    assert (here / "out/a.jsonl").read_bytes() == lines[0] + lines[2].replace(b"ab", b"AB")
    assert listed("out") == [
        {"file": "a.jsonl", "row": 2, "id": 7, "rule": "rewrite", "value": "lambda"},
        {"file": "a.jsonl", "row": 3, "rule": "rewrite", "value": "lambda", "partial": True},
    ]


STEPS = [
    lambda docs: docs.dedup(),
    lambda docs: docs.dedup(normalize=True, keep="longest"),
    lambda docs: docs.dedup(near=0.8),
    lambda docs: docs.dedup(of="lines"),
    lambda docs: docs.mask(),
    lambda docs: docs.quality((), min_words=2),
    lambda docs: docs.score(lambda texts: [len(text) % 7 for text in texts], min=1),
    lambda docs: docs.where(mr.col("text").str.contains("9")),
    lambda docs: docs.rewrite(str.swapcase),
]


@pytest.mark.sampled(9)
@pytest.mark.parametrize("seed", range(18))
def test_a_chain_gives_what_its_steps_give_one_by_one(seed):
    form = ["jsonl", "parquet"][seed % 2]
    chain = corpus_of(form, random_texts(seed, 200, [*PIECES, " ann@mail.org "]))
    alone = chain
    steps = [STEPS[seed // 2], lambda docs: docs.rewrite(varied), *random.Random(seed).sample(STEPS, 2)]
    for number, step in enumerate(steps):
        chain = step(chain)
        step(alone).write_like(f"step{number}", executor=INLINE)
        alone = getattr(mr, f"read_{form}")(f"step{number}")
    expected = written_texts(form, "step3")
    chain.write_like("out", html=seed % 3 == 0, executor=INLINE)
    assert expected and written_texts(form, "out") == expected
    assert sorted(chain.shuffle().field("text").collect(INLINE)) == sorted(expected)


def test_shards_have_the_new_texts_and_the_old_places(here):
    def logged(text, path):
        with open(path, "a") as file:
            file.write(text)
        return None if text == "c" else text.upper()

    docs = mr.read_jsonl(write_corpus("in", list("aacAb"), files=1)).dedup().rewrite(logged, [here / "log"]).dedup()
    docs.write_tokens("out", write_tokenizer(), html=True, executor=INLINE)
    assert texts_in("out") == ["A", "B"] and (here / "log").read_text() == "acAb"
    assert [document[1:] for document in shards_in("out")[0]] == [("0", "0000.jsonl", 1), ("4", "0000.jsonl", 5)]
    assert "2. rewrite" in (here / "out.report/_report.html").read_text()


def test_rewrite_accepts_columns_arguments_and_nested_fields(shell):
    rows = [{"page": {"body": "a"}, "tags": [1]}, {"page": {"body": "b"}}]
    docs = mr.read_jsonl(shell.write("a.jsonl", lines_of(rows)))
    tagged = docs.rewrite("{}{}{}".format, ["\ud800"], field="page.body", columns="tags")
    assert [row["page"]["body"] for row in tagged.collect(INLINE)] == ["a[1]\ufffd", "bNone\ufffd"]
    with pytest.raises(mr.InputError, match="no document has the column 'tag'"):
        docs.rewrite("{}{}".format, field="page.body", columns="tag").collect(INLINE)
    with pytest.raises(mr.UsageError, match="keep their old texts"):
        tagged.write_like("out", executor=INLINE, mark="verdict")
    with pytest.raises(mr.UsageError, match=r"cannot use the column 'page' after rewrite\(\) has changed 'page\.body'"):
        tagged.where(mr.col("page").is_not_null()).write_like("out", executor=INLINE)


@pytest.mark.parametrize(
    ("function", "said"),
    [
        (str.encode, "str.encode returned b'1': a.txt, line 1.*as a str"),
        (lambda line: line + "\n", "a.txt, line 1.*replace the line feeds"),
        (lambda line: str(1 / int(line)), "ZeroDivisionError.*a.txt, line 2"),
    ],
)
def test_errors_name_the_document(function, said):
    with pytest.raises(mr.UserCodeError, match=said):
        corpus_of("text", ["1", "0"]).rewrite(function).write_like("out", executor=INLINE)


def test_another_function_makes_another_job():
    docs = mr.read_jsonl(write_corpus("in", list("abc")))

    def run(ending, **options):
        return docs.rewrite(lambda text: text + ending, **options).write_like("out", resume=True, executor=INLINE)

    assert not run("!").was_complete and run("!", memory="1M").was_complete
    for ending, version in ("?", None), ("!", 2):
        with pytest.raises(mr.OutputExistsError, match="overwrite"):
            run(ending, version=version)


def write_pages(shell):
    pytest.importorskip("resiliparse")
    headers = "content-type: text/html; charset=cp1251", "Content-Encoding: gzip", "Vary: a", "VARY: b,\r\n c"
    records = [
        response(gzip.compress("<p>Привет".encode("cp1251")), headers=headers),
        response(b"<p>gone", status="404 Not Found"),
        response(b"<script>1</script>"),
        record("conversion", b"plain"),
    ]
    return shell.write("a.warc", b"".join(records))


def test_rewrite_can_read_the_html_and_headers_of_pages(shell):
    pages = mr.read_warc(write_pages(shell), html=True, headers=["Vary", "warc-type"])
    assert pages.select("Vary", "warc-type", "text").collect(INLINE) == [
        {"Vary": "a, b, c", "warc-type": "response", "text": "<p>Привет"},
        {"Vary": None, "warc-type": "response", "text": "<script>1</script>"},
    ]
    pages.rewrite(lambda html, vary: vary and html[3:], columns="Vary").write_like("out", executor=INLINE)
    assert written_texts("warc", "out") == ["Привет"]
    assert [line["rule"] for line in listed("out")] == ["rewrite", "http_status", "rewrite", "not_html"]
    for name in "date", "Vary:":
        with pytest.raises(mr.UsageError, match=name):
            mr.read_warc("a.warc", headers=name)


@pytest.mark.slow
def test_the_rewrite_command_accepts_a_class(shell):
    source = b"""
class Joined:
    def __init__(self, separator):
        self.separator = separator

    def __call__(self, html, vary):
        return vary and html + self.separator + vary
"""
    options = "--keep-html", "--headers", "Vary", "--columns", "Vary", "-j", "2"
    done = shell.run("rewrite", shell.write("clean.py", source), write_pages(shell), *options, "--", "|")
    assert json.loads(done.out)["text"] == "<p>Привет|a, b, c"
    assert b"1 of 4 documents changed, and 3 removed" in done.err
