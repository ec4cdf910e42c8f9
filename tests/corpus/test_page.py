"""_report.html says what each step of a chain removed, by source and language. Documents in it stay text."""

import html.parser
import os

import pytest
from corpus_reference import contents, report_file, write_corpus
from crawl_reference import prose, write_model, write_tokenizer

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
HOSTILE = "</p></blockquote><script>alert(1)</script><img src=x onerror=alert(2)> \"'&amp;"


class Page(html.parser.HTMLParser):
    def __init__(self, folder):
        super().__init__()
        self.tags = set()
        self.rows = []
        self.texts = []
        self._is_in_cell = False
        self.feed(report_file(folder, "_report.html").read_text())

    def handle_starttag(self, tag, attributes):
        self.tags.add(tag)
        assert not any(name.startswith("on") or name in ("src", "href") for name, _ in attributes)
        self._is_in_cell = tag in ("td", "th")
        if tag == "tr":
            self.rows.append([])
        elif self._is_in_cell:
            self.rows[-1].append("")

    def handle_endtag(self, tag):
        self._is_in_cell = False

    def handle_data(self, data):
        self.texts.append(data)
        if self._is_in_cell:
            self.rows[-1][-1] += data

    def rows_of(self, first):
        return [row[1:] for row in self.rows if row[0] == first]


@pytest.mark.parametrize("end", ["write_like", "write_tokens"])
def test_documents_and_tokens_by_step_source_and_language(end):
    english = [prose("en", seed) for seed in range(3)]
    german = prose("de", 0)
    texts = [*english, german, "the garden", english[0]]
    docs = mr.read_jsonl(write_corpus("in", texts, source=["wiki", "wiki", "web", "wiki", "web", "web"]))
    docs = docs.classify(write_model(), keep="en").quality("gopher").dedup()
    options = {"html": True, "tokenizer": write_tokenizer()}
    getattr(docs, end)("out", executor=mr.Inline(), **options)
    getattr(docs, end)("many", executor=mr.Local(workers=2), split=300, **options)
    assert contents("out") == contents("many")
    page = Page("out")
    sizes = [len(text.encode()) for text in texts]
    steps = {row[0]: (row[1], row[2], row[5]) for row in page.rows if len(row) == 7 and row[0][0] in "123k"}
    assert steps == {
        "1. classify": ("classifier", "1", str(sizes[3])),
        "2. quality": ("top_2gram", "1", "10"),
        "3. dedup": ("duplicate", "1", str(sizes[0])),
        "kept": ("", "3", f"{sum(sizes[:3]):,}"),
    }
    tokenized = ["0"] if end == "write_tokens" else []
    assert page.rows_of("web") == [
        ["3", "0", "1", "1", *tokenized, "1"],
        [str(sizes[2] + 10 + sizes[0]), "0", "10", str(sizes[0]), *tokenized, str(sizes[2])],
    ]
    assert page.rows_of("de")[0] == ["1", "1", "0", "0", *tokenized, "0"]
    assert "the garden" in page.texts and "svg" in page.tags


def test_lines_that_a_step_removes_count_for_it():
    mr.read_jsonl(write_corpus("in", ["a\nshared", "shared\nb"])).dedup(of="lines").write_like("out", html=True)
    assert Page("out").rows_of("1. dedup") == [["duplicate_lines", "0", "0.0%", "1", "7", "43.8%"]]


def test_documents_stay_text(shell):
    write_corpus("in", [HOSTILE] * 6, source=[HOSTILE] * 6, lang=[HOSTILE] * 6, url=[HOSTILE] * 6)
    assert shell.run("dedup", "in", "--html", "-o", "out").status == 0
    page = Page("out")
    assert page.tags.isdisjoint({"script", "img"}) and page.texts.count(HOSTILE) >= 4


def test_examples_are_masked_if_the_chain_masks():
    docs = mr.read_jsonl(write_corpus("in", ["ask ann@site.de"] * 3)).dedup().mask()
    docs.write_like("out", html=True, executor=mr.Inline())
    assert "ask email@example.com" in Page("out").texts and b"ann@" not in contents("out")["report/_report.html"]


def test_the_page_of_a_single_output_goes_beside_it_or_to_a_named_place(shell):
    write_corpus("in", ["a"] * 3)
    assert b"see one.jsonl.report/_report.html" in shell.run("dedup", "in", "--html", "-o", "one.jsonl").err
    assert shell.run("dedup", "in", "--html", "--report", "why").status == 0 and os.path.exists("why/_report.html")
