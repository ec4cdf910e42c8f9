"""by=, partition_by=, IDs and later steps see a column as the steps have left it."""

import json
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents, lines_of
from crawl_reference import shards_in, texts_in, write_tokenizer

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
MASKED = "email@example.com"
SENDERS = ["ann@mill.test", "bob@mill.test", "nobody", "ann@mill.test"]


def documents(form="jsonl", **columns):
    """Returns a corpus of one file with these columns."""
    table = pa.table(columns)
    if form == "parquet":
        pq.write_table(table, "a.parquet")
    else:
        Path("a.jsonl").write_bytes(lines_of(table.to_pylist()))
    return mr.read_files(f"a.{form}")


def groups():
    """Returns the value and the numbers of kept and removed documents of each group in the report."""
    listed = json.loads(Path("report/_report.json").read_bytes())["groups"]
    return [(group["value"], group["kept"]["documents"], group["removed"]["documents"]) for group in listed]


def removals():
    return list(map(json.loads, Path("report/_removed.jsonl").read_bytes().splitlines()))


def parts(folder="out"):
    return sorted([name for name in contents(folder) if not name.startswith((".", "_", "report/"))])


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
@pytest.mark.parametrize(
    ("step", "values"),
    [
        (lambda docs: docs.mask("sender"), {MASKED: 3, "nobody": 1}),
        (lambda docs: docs.rewrite(lambda sender: sender[0], field="sender"), {"a": 2, "b": 1, "n": 1}),
        (lambda docs: docs.mask("sender").rewrite(str.upper, field="sender"), {MASKED.upper(): 3, "NOBODY": 1}),
    ],
)
def test_partitions_and_groups_have_the_new_values(form, step, values):
    docs = step(documents(form, sender=SENDERS, text=list("abcd")))
    docs.write_like("out", by="sender", partition_by="sender", report="report", executor=INLINE)
    assert parts() == [f"sender={value}/a.{form}" for value in values]
    assert groups() == [(value, count, 0) for value, count in values.items()]


def test_partitions_have_what_is_left_after_repeated_lines_are_cut():
    docs = documents(text=["a\nmenu", "b\nmenu"]).dedup(of="lines")
    docs.write_like("out", partition_by="text", executor=INLINE)
    assert parts() == ["text=a%0Amenu/a.jsonl", "text=b/a.jsonl"]


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_an_object_has_the_new_value_of_its_field(form):
    docs = documents(form, page=[{"from": sender, "size": 1} for sender in SENDERS]).mask("page.from")
    docs.write_like("out", by="page", partition_by="page.from", report="report", executor=INLINE)
    assert parts() == [f"page.from={MASKED}/a.{form}", f"page.from=nobody/a.{form}"]
    assert groups() == [({"from": MASKED, "size": 1}, 3, 0), ({"from": "nobody", "size": 1}, 1, 0)]
    passed = docs.rewrite(lambda _, page: page["from"] + "!", field="page.from", columns="page").collect(INLINE)
    assert [row["page"]["from"] for row in passed] == [f"{MASKED}!", f"{MASKED}!", "nobody!", f"{MASKED}!"]


def test_a_later_step_reads_the_new_value():
    docs = documents(url=["a.example", "B.EXAMPLE"]).rewrite(lambda url: url.replace("a.", "c.", 1), field="url")
    assert docs.block(["c.example"]).collect(INLINE) == [{"url": "B.EXAMPLE"}]


@pytest.mark.parametrize("options", [{}, {"partition_by": "text"}, {"html": True}])
def test_a_document_that_a_later_step_removes_is_reported_with_its_new_value(options):
    docs = documents(id=SENDERS, text=list("abcd")).rewrite(str.upper, field="id").dedup("id")
    docs.write_like("out", by="id", report="report", executor=INLINE, **options)
    assert groups() == [("ANN@MILL.TEST", 1, 1), ("BOB@MILL.TEST", 1, 0), ("NOBODY", 1, 0)]
    assert [removal["id"] for removal in removals()] == [sender.upper() for sender in SENDERS]
    assert removals()[-1]["kept"] == {"file": "a.jsonl", "row": 1, "id": "ANN@MILL.TEST"}


@pytest.mark.parametrize("near", [None, 0.8])
def test_mask_applies_to_the_reports_of_documents_that_were_removed_before_it(near):
    docs = documents(id=SENDERS, text=list("aacd")).dedup(near=near, keep="max:id").mask("id")
    docs.write_like("out", by="id", report="report", html=True, executor=INLINE)
    assert groups() == [(MASKED, 2, 1), ("nobody", 1, 0)]
    assert (removals()[0]["id"], removals()[0]["kept"]) == (MASKED, {"file": "a.jsonl", "row": 2})
    assert b"mill.test" not in b"".join(contents("report").values())


def test_token_shards_and_statistics_of_another_field_see_the_new_values():
    docs = documents(id=SENDERS, text=["a", "bb", "ccc", ""]).mask("id")
    docs.write_tokens("out", write_tokenizer(), by="id", report="report", executor=INLINE)
    assert texts_in("out") == ["a", "bb", "ccc"]
    assert [document[1] for document in shards_in("out")[0]] == [MASKED, MASKED, "nobody"]
    assert groups() == [(MASKED, 2, 1), ("nobody", 1, 0)]
    assert json.loads(Path("report/_report.json").read_bytes())["remaining_text"] == {"documents": 3, "bytes": 6}
    statistics = docs.stats(by="id").collect(INLINE)
    assert [(row["id"], row["documents"], row["bytes"]) for row in statistics] == [(MASKED, 3, 3), ("nobody", 1, 3)]


def test_the_output_does_not_repeat_the_input_partitions_of_a_changed_column(shell):
    documents(sender=SENDERS[:3], lang=["en"] * 3).write_like("in", partition_by="sender", executor=INLINE)
    assert shell.run("mask", "--field", "sender", "-o", "out", "in").status == 0
    assert parts() == [f"sender-0000{number}/a.jsonl" for number in range(3)]
    assert mr.read_jsonl("out").field("sender").collect(INLINE) == [MASKED, MASKED, "nobody"]


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_later_methods_see_the_new_values_of_a_partition_column(form):
    getattr(documents(sender=SENDERS[:3], text=list("abc")), f"write_{form}")("in", partition_by="sender")
    rows = mr.read_files("in").mask("sender").select("text", "sender").collect(INLINE)
    assert [(row["text"], row["sender"]) for row in rows] == [("a", MASKED), ("b", MASKED), ("c", "nobody")]


def test_the_bytes_do_not_depend_on_the_workers():
    docs = documents(id=[f"u{number % 700}@mill.test {number % 3}" for number in range(3000)], text=["x" * 999] * 3000)
    docs = docs.dedup("id").mask("id")
    for name, executor, split in ("one", INLINE, None), ("two", mr.Local(2), "1M"):
        options = {"by": "id", "partition_by": "id", "report": f"{name}-report"}
        docs.write_like(name, executor=executor, split=split, **options)
    assert parts("one") == [f"id={MASKED} {number}/a.jsonl" for number in range(3)]
    assert (contents("one"), contents("one-report")) == (contents("two"), contents("two-report"))


@pytest.mark.parametrize("shuffles", [False, True])
def test_the_earlier_values_of_a_repeated_key_are_not_copied(shuffles):
    lines = [
        '{"é":1, "page":{"body":"ä@mill.test" , "body":"ann@mill.test"},"n":1.10}',
        '{"page":{"body":"a@mill.test","body":["b@mill.test"]},"page":{"body":"%s"}}' % ("x" * 2000),
        '{"body":"a","body":"b","page":{"body":"c"}}',
    ]
    Path("a.jsonl").write_text("\n".join(lines * 600) + "\n")
    docs = mr.read_jsonl("a.jsonl", duplicates="last").mask("page.body")
    (docs.shuffle() if shuffles else docs).write_like("out", split="1M", executor=INLINE)
    written = b"".join([contents("out")[name] for name in parts()]).decode().replace(" ", "").splitlines()
    expected = [f'{{"é":1,"page":{{"body":"{MASKED}"}},"n":1.10}}', f'{{"page":{{"body":"{"x" * 2000}"}}}}', lines[2]]
    assert sorted(written) == sorted(expected * 600)


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_a_partition_whose_rows_are_all_removed_leaves_no_directory(form):
    getattr(documents(customer=["ann", "bob"], text=["a", "b"]), f"write_{form}")("in", partition_by="customer")
    docs = mr.read_files("in")
    result = docs.where(mr.col("customer") != "ann").write_like("out", executor=INLINE)
    assert parts() == [f"customer=bob/part-00000.{form}"] and len(result.outputs) == 1
    docs.where(mr.col("text") == "c").write_like("none", executor=INLINE)
    assert parts("none") == [f"part-00000.{form}"] and mr.read_files("none").collect(INLINE) == []
