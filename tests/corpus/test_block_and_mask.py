"""block removes documents by their URLs, and mask replaces addresses in their texts."""

import gzip
import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents, lines_of, listed, report, write_corpus
from crawl_reference import rows_in, texts_in, write_crawl, write_tokenizer

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
BLOCKED = {
    "https://bad.example/": "bad.example",
    "HTTP://User:pw@Www.BAD.example.:8080/a?b#c": "bad.example",
    "bad.example/no-scheme": "bad.example",
    "https://bad.example\\@good.example/": "bad.example",
    "https://a.b.hosts.example": "hosts.example",
    "https://bücher.example/": "xn--bcher-kva.example",
    "https://x.wild.example/": "wild.example",
    "http://www.good.example/ads/#top": "good.example/ads",
    "https://notbad.example/": None,
    "https://bad.example.org/": None,
    "https://bad.example@good.example/bad.example": None,
    "https://good.example/ads/more": None,
    "": None,
    None: None,
}


def test_hosts_their_parents_and_urls_are_blocked(shell):
    domains = "\ufeff# a comment\r\nBad.Example\r\n\r\n0.0.0.0 hosts.example # more\nBücher.example\n*.wild.example"
    shell.write("domains.gz", gzip.compress(domains.encode()))
    shell.write("urls", b"other.example/a\rhttps://good.example/ads\r")
    write_corpus("in", ["text"] * len(BLOCKED), url=list(BLOCKED))
    assert shell.run("block", "--domains", "domains.gz", "--urls", "urls", "in", "-o", "out").status == 0
    entries = {one["id"]: one["value"] for one in listed("out")}
    assert {url: entries.get(number) for number, url in enumerate(BLOCKED)} == BLOCKED
    assert {rule: one["documents"] for rule, one in report("out")["rules"].items()} == {
        "blocked_domain": 7,
        "blocked_url": 1,
    }


def test_block_accepts_python_lists_and_nested_parquet_url_fields():
    docs = mr.read_warc(write_crawl("in", list("abcdefg")))
    many = [f"other{number}.example" for number in range(70_000)]
    assert docs.block(["site0.example", *many], ["site1.example/6"]).field("text").collect(INLINE) == list("bcde")
    pq.write_table(pa.table({"meta": [{"link": "a.example/1"}, {"link": "b.example"}]}), "a.parquet")
    mr.read_parquet("a.parquet").block(["a.example"], url_field="meta.link").write_like("out", executor=INLINE)
    assert pq.read_table("out").to_pylist() == [{"meta": {"link": "b.example"}}]


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("", 2, "block needs a list"),
        ("--domains missing", 3, "missing"),
        ("--domains urls", 3, "not a domain: urls, line 2: https://a.example/b"),
        ("--urls table", 3, "not a URL: table, line 1"),
        ("--urls urls --url-field link", 3, "no document has the column 'link'"),
        ("--urls urls --url-field id", 3, "a URL that is no string"),
    ],
)
def test_block_refuses_bad_input_and_leaves_no_output(shell, words, status, said):
    shell.write("urls", b"a.example\nhttps://a.example/b\n")
    shell.write("table", b"a.example/b\tadult\n")
    done = shell.run("block", *words.split(), write_corpus("in", ["a"] * 3, url=["a.example"] * 3), "-o", "out")
    assert done.failed(status, said) and not os.path.exists("out")


def test_a_block_list_can_come_from_a_pipe(shell):
    write_corpus("in", ["a", "b"], files=1, url=["a.example", "b.example"])
    assert b"1 of 2" in shell.run("block", "--domains", "-", "in", "-o", "out", stdin_bytes=b"a.example\n").err


def test_a_changed_list_is_another_job(shell):
    words = "block", "--domains", "list", write_corpus("in", ["a"] * 3, url=["a.example"] * 3), "-o", "out", "--resume"
    shell.write("list", b"a.example\n")
    assert shell.run(*words).status == shell.run(*words).status == 0
    shell.write("list", b"")
    assert shell.run(*words).failed(4, "the model, list or tokenizer of block changed", "--overwrite")
    assert b"the lists have no entry" in shell.run(*words[:-1], "--overwrite").err


TEXT = 'Write to "jo.doe+x@mail.example.org", or 8.8.4.4.\nNot 10.0.0.1, 1.2.3.4.5 or a@b; ann@site.de'
MASKED = 'Write to "email@example.com", or 192.0.2.1.\nNot 10.0.0.1, 1.2.3.4.5 or a@b; email@example.com'


def test_addresses_are_replaced_and_only_counted(shell, here):
    untouched = b'{ "text" : "\\u0061", "n": 1e2 }\n'
    shell.write("a.jsonl", lines_of([{"id": 0, "text": TEXT, "from": "me@site.de"}]) + untouched)
    assert b"3 addresses replaced, and 2 documents written" in shell.run("mask", "a.jsonl", "-o", "out", "--html").err
    assert rows_in("out")[0] == {"id": 0, "text": MASKED, "from": "me@site.de"}
    assert (here / "out/a.jsonl").read_bytes().endswith(untouched) and report("out")["masked"] == {"email": 2, "ip": 1}
    reports = b"".join(data for name, data in contents("out").items() if name.startswith("_"))
    assert not any(address in reports for address in (b"jo.doe", b"8.8.4.4", b"ann@"))
    done = shell.run("mask", "--format", "text", "--email", "<email>", "--no-ip", stdin_bytes=b"a@b.org 8.8.8.8\r\nc\n")
    assert done.out == b"<email> 8.8.8.8\r\nc\n"


def test_later_steps_see_the_masked_texts():
    pq.write_table(pa.table({"text": [TEXT, TEXT.replace("ann", "bob"), "other"]}), "a.parquet")
    docs = mr.read_parquet("a.parquet").mask().dedup()
    docs.write_like("out", executor=INLINE)
    docs.write_tokens("ids", write_tokenizer(), executor=INLINE)
    assert pq.read_table("out")["text"].to_pylist() == texts_in("ids") == [MASKED, "other"]
    assert report("out")["masked"] == report("ids")["masked"] == {"email": 2, "ip": 1}
    assert sorted(docs.shuffle().field("text").collect(INLINE)) == [MASKED, "other"]
