"""``dedup()`` of passages: against the definition, in every format, and on hard input."""

import gzip
import html
import json
import random
import re
from pathlib import Path

import pytest
from corpus_reference import contents, lines_of, listed, report, write_corpus
from crawl_reference import prose, rows_in, write_crawl
from passages_reference import expected_cuts, random_corpus, without

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")

CORPORA = 50  # in each job; ``within`` keeps them apart
FOOTER = prose("en", "footer", 48).replace("\n", " ")
PAGES = [f"{prose('en', number)}\nSee also{number} {FOOTER} Page{number}" for number in range(30)]


def random_options(chance, of):
    return {
        "of": of,
        "min_bytes": chance.choice([32, 33, 47, 64, 100] if of == "substrings" else [1, 2, 8, 20, 50]),
        "min_units": chance.choice([1, 1, 3, 30] if of == "substrings" else [1, 1, 2, 3]),
        "keep": chance.choice(["first", "first", "none", "longest", "max:rank"]),
        "max_copies": chance.choice([1, 1, 2, 5]),
    }


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", range(100))
def test_passages_equal_the_definition(seed):
    chance = random.Random(seed)
    options = random_options(chance, ["substrings", "sentences", "substrings", "lines", "paragraphs"][seed % 5])
    if (options["min_bytes"], options["min_units"], options["max_copies"]) == (1, 1, 1):
        options["keep"] = "none"  # otherwise lines are deduplicated one by one
    has_references = chance.random() < 0.4
    rows = []
    old_rows = []
    expected = {}
    for corpus in range(CORPORA):
        texts = random_corpus(chance)
        count = chance.randint(1, len(texts)) if has_references and corpus else len(texts) - has_references
        ranks = [chance.randrange(4) for _ in texts]
        rank_of = {"longest": lambda at: -len(texts[at]), "max:rank": lambda at: -ranks[at]}  # noqa: B023
        order = [*range(count, len(texts)), *sorted(range(count), key=rank_of.get(options["keep"]))]
        names = [(False, len(rows) + at) for at in range(count)]
        names += [(True, len(old_rows) + at) for at in range(len(texts) - count)]
        cuts = expected_cuts(texts, **options, order=order, references=len(texts) - count)
        for at, (ranges, copies) in cuts.items():
            expected[len(rows) + at] = ranges, [(*names[other], offset) for other, offset in copies]
        for at, text in enumerate(texts):
            (rows if at < count else old_rows).append({"text": text, "corpus": corpus, "rank": ranks[at]})
    Path("in.jsonl").write_bytes(lines_of(rows))
    Path("old.jsonl").write_bytes(lines_of(old_rows))
    job = mr.read_jsonl("in.jsonl").dedup(within="corpus", against="old.jsonl" if has_references else None, **options)
    job.write_like("out/", executor=mr.Inline())
    removals = listed("out")
    assert {line["row"] - 1: line["ranges"] for line in removals} == {row: cut[0] for row, cut in expected.items()}
    for line in removals:
        copy = line["copy" if options["keep"] == "none" else "kept"]
        copies = expected[line["row"] - 1][1]
        named = copy.get("against", False), copy["row"] - 1, copy["offset"]
        assert named in (copies if options["keep"] == "none" else copies[:1]), line
        assert line["bytes"] == sum(stop - start for start, stop in line["ranges"])
    texts = [row["text"] for row in rows]
    left = [without(text, expected[at][0], options["of"]) if at in expected else text for at, text in enumerate(texts)]
    left = [text for text in left if text is not None]
    assert [row["text"] for row in rows_in("out")] == left
    assert report("out")["remaining_text"] == {"documents": len(left), "bytes": len("".join(left).encode())}
    job.write_like("split/", executor=mr.Inline() if seed % 10 else mr.Local(3), split=3000)
    assert contents("split") == contents("out")


@pytest.mark.parametrize("of", ["lines", "paragraphs"])
def test_lines_are_deleted_as_without_limits(of):
    chance = random.Random(of)
    lines = ["one line", " one line", "two\r", "", " ", "three", "four", "five", "six"]
    documents = mr.read_jsonl(write_corpus("in", ["\n".join(chance.choices(lines, k=6)) for _ in range(300)]))
    assert documents.dedup(of=of, min_bytes=2).collect() == documents.dedup(of=of).collect()


def expected_pages(separator=b"\n", pages=PAGES):
    cuts = expected_cuts(pages, "substrings", 200)
    assert len(cuts) == len(pages) - 1
    return [without(page, cuts[at][0], "substrings", separator) if at else page for at, page in enumerate(pages)]


def test_every_format_is_cut(shell):
    lines = [page.replace("\n", " ") for page in PAGES]
    Path("pages.txt.gz").write_bytes(gzip.compress("".join([f"{line}\r\n" for line in lines]).encode()))
    done = shell.run("dedup", "--of", "substrings", "pages.txt.gz", "-o", "text/")
    assert b"0 of 30 documents removed, and passages removed from 29 more" in done.err
    assert gzip.decompress(Path("text/pages.txt.gz").read_bytes()).decode().splitlines() == expected_pages(b" ", lines)
    assert mr.read_warc(write_crawl("wet", PAGES)).dedup(of="substrings").field("text").collect() == expected_pages()
    arrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    parquet.write_table(arrow.table({"text": PAGES}), "pages.parquet", row_group_size=7)
    job = mr.read_parquet("pages.parquet").dedup(of="substrings")
    job.write_like("table/")
    assert parquet.read_table("table/pages.parquet")["text"].to_pylist() == expected_pages()
    job.write_like("marked/", mark="cut")
    marks = parquet.read_table("marked/pages.parquet")["cut"].to_pylist()[1:]
    assert [mark["ranges"] for mark in marks] == [line["ranges"] for line in listed("table")]
    assert {(mark["keep"], mark["kept"]["row"], mark["kept"]["offset"]) for mark in marks} == {
        (True, 1, PAGES[0].index(FOOTER))
    }


def test_passages_in_a_chain_see_only_the_texts_of_the_earlier_steps():
    documents = mr.read_jsonl(write_corpus("in", ["short " + FOOTER[:-3], *PAGES, PAGES[3]]))
    job = documents.quality([], min_words=60).dedup().dedup(of="substrings").dedup(of="sentences").mask()
    job.write_like("out/", workers=2, html=True)
    assert [row["text"] for row in rows_in("out")] == expected_pages()
    page = html.unescape(Path("out.report/_report.html").read_text())
    examples = page.partition("<b>duplicate_substrings</b>")[2]
    assert re.findall('<p dir="auto">(.*?)</p>', examples) == [FOOTER] * 3
    assert examples.count('"kept":{"file":"0000.jsonl","row":2,') == 3


def test_a_passage_may_span_several_columns_of_a_reference(shell):
    words = FOOTER.split()
    rows = [{"question": " ".join(words[:24]), "answer": " ".join(words[24:])}, {"other": 1}]
    Path("quiz.jsonl").write_bytes(lines_of(rows))
    options = "--against", "quiz.jsonl", "--against-field", "question,answer", "--skip-bad", "1"
    assert shell.run("dedup", "--of", "substrings", *options, write_corpus("in", PAGES), "-o", "out/").status == 0
    assert [line["kept"] for line in listed("out")] == [
        {"file": "quiz.jsonl", "against": True, "row": 1, "offset": 0}
    ] * 30
    assert len(listed("out", "_skipped.jsonl")) == 1


def test_a_document_lists_its_first_cuts_and_counts_all():
    write_corpus("in", [" ".join([f"Sentence {number}. Log in." for number in range(101)])])
    mr.read_jsonl("in").dedup(of="sentences").write_like("out/")
    (line,) = listed("out")
    assert (line["value"], line["bytes"], len(line["ranges"]), line["partial"]) == (700, 700, 64, True)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("options", [{}, {"keep": "none"}, {"keep": "longest"}, {"max_copies": 9}])
@pytest.mark.parametrize("unit", ["0 ", "水", "ก\u0e31", "No. "])
def test_one_repeated_unit_needs_no_large_shuffle(unit, options):
    write_corpus("in", [unit * 100_000] * 3)
    of = "sentences" if unit == "No. " else "substrings"
    result = mr.read_jsonl("in").dedup(of=of, **options).write_like("out/", executor=mr.Local(1, tmp_limit="300KiB"))
    assert [row["text"].strip() for row in result.read()] == ([] if options.get("keep") == "none" else [unit.strip()])


@pytest.mark.parametrize("of", ["substrings", "sentences"])
@pytest.mark.parametrize(
    "text", ["x" * 1_000_000, "水" + "\u0301" * 500_000, "." * 1_000_000, "]" + "[1]" * 300_000], ids=len
)
def test_a_text_without_spaces_is_one_unit(of, text):
    write_corpus("in", [text, f"{text} \n", f"{text}\u0301"])
    assert mr.read_jsonl("in").dedup(of=of).field("id").collect() == [0, 2]


def test_invalid_utf8_is_named_or_skipped_unless_the_units_are_lines(shell):
    shell.write("in.txt", b"Log in.\nCaf\xe9. Log in.\nLog in.\n")
    assert shell.run("dedup", "--of", "sentences", "in.txt").failed(3, "not UTF-8", "in.txt, line 2")
    assert shell.run("dedup", "--of", "sentences", "--skip-bad", "1", "in.txt").out == b"Log in.\n"
    assert shell.run("dedup", "--of", "lines", "--keep", "none", "in.txt").out == b"Caf\xe9. Log in.\n"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"min_bytes": 50}, "--min-bytes (min_bytes=) applies to passages"),
        ({"keep": "none"}, "--keep none (keep='none') applies to passages"),
        ({"of": "substrings", "min_bytes": 31}, "min_bytes"),
        ({"of": "sentences", "min_units": 1001}, "min_units"),
        ({"of": "lines", "max_copies": 0}, "max_copies"),
        ({"of": "lines", "keep": "none", "normalize": True}, "--normalize (normalize=) does not apply"),
        ({"of": "sentences", "unicode_form": "NFC"}, "--unicode-form (unicode_form=) does not apply"),
        ({"of": "substrings", "near": 0.8}, "works only on whole documents"),
        ({"of": "lines", "max_copies": 2, "against": "in", "against_field": "text,id"}, "name one column"),
    ],
)
def test_options_that_do_not_apply_are_refused(options, message):
    with pytest.raises(mr.UsageError, match=re.escape(message)):
        mr.read_jsonl(write_corpus("in", ["a"])).dedup(**options)


def test_only_jobs_that_change_texts_report_what_remains():
    documents = mr.read_jsonl(write_corpus("in", ["a\nb", "a\ncé", "b"], kind=["x", "y", "y"]))
    documents.dedup(of="lines").write_like("cut/", by="kind")
    totals = report("cut")
    assert totals["remaining_text"] == {"documents": 2, "bytes": 6}
    assert [group["remaining_text"] for group in totals["groups"]] == [{"documents": 1, "bytes": 3}] * 2
    assert "min_bytes" not in json.dumps(totals)
    documents.dedup().write_like("whole/")
    assert "remaining_text" not in report("whole")
