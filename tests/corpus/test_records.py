"""Kept records are the input's: bytes, names, compression and schema."""

import bz2
import datetime
import gzip
import json
import lzma
import zlib

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import causes, contents, lines_of, listed, near_copies, report, write_corpus

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
ODD = [
    b'{"text":"cat","n":1e2,"id":18446744073709551615,"metadata":{"a":[1,{}]}}\n',
    b' { "metadata" : "text", "id": "x", "text" : "d\\u006fg", "n": NaN } \r\n',
    b'{"id":null,"text":"c\\u0061t"}\n',
    b'{"text":"\\ud800","late":true,"late":"\\ud800"}\n',
    b'{"text":"\\ufffd"}\n',
    b'{"text":"end"}',
]


def test_kept_and_removed_lines_are_the_input(shell, here):
    shell.write("a.jsonl", b"".join(ODD))
    assert b"2 of 6 documents removed" in shell.run("dedup", "-o", "out", "a.jsonl").err
    kept = b"".join([ODD[at] for at in (0, 1, 3, 5)]) + b"\n"
    assert (here / "out/a.jsonl").read_bytes() == kept == shell.run("dedup", stdin_bytes=b"".join(ODD)).out
    assert listed("out") == [
        {
            "file": "a.jsonl",
            "row": 3,
            "id": None,
            "rule": "duplicate",
            "kept": {"file": "a.jsonl", "row": 1, "id": 2**64 - 1},
        },
        {"file": "a.jsonl", "row": 5, "rule": "duplicate", "kept": {"file": "a.jsonl", "row": 4}},
    ]
    assert report("out")["rules"] == {"duplicate": {"documents": 2, "bytes": len(ODD[2] + ODD[4])}}
    marked = shell.run("dedup", "--mark", "m", "a.jsonl").out.splitlines(keepends=True)
    assert len(marked) == 6 and marked[1] == ODD[1].replace(b"NaN", b'NaN,"m":{"keep":true,"copies":0}')
    assert shell.run("dedup", "--near", "out").out == kept  # the reports are no input


def test_each_file_keeps_its_name_and_compression(shell, here):
    (here / "in/k=1").mkdir(parents=True)
    one = b'{"text":"a"}\n'
    two = b'{"text":"b"}\n'
    three = b'{"text":"c"}\n'
    files = {
        "a.json.gz": gzip.compress(one),
        "b.jsonl": b"",
        "k=1/\udcff.jsonl.xz": lzma.compress(three),
        "d.jsonl.bz2": bz2.compress(one),
    }
    for name, data in {**files, "e.jsonl.deflate": zlib.compress(two)}.items():
        (here / "in" / name).write_bytes(data)
    assert b"cannot write deflate" in shell.run("dedup", "--by", "k", "-o", "out", "in").err
    out = contents("out")
    assert {name for name in out if not name.startswith((".", "_", "report/"))} == {*files, "e.jsonl.zst"}
    assert gzip.decompress(out["a.json.gz"]) == one and lzma.decompress(out["k=1/\udcff.jsonl.xz"]) == three
    assert bz2.decompress(out["d.jsonl.bz2"]) == out["b.jsonl"] == b""
    assert [(group["value"], group["input"]["documents"]) for group in report("out")["groups"]] == [(1, 1), (None, 3)]
    assert shell.run("dedup", "out").out == one + two + three and shell.run("inspect", "out").status == 0
    assert json.loads(out["_manifest.json"])["version"] == 6
    assert json.loads(shell.run("dedup", "--by", "k", "--resume", "--json", "-o", "out", "in").out)["was_complete"]
    shell.write("out/mine.txt", b"mine")
    assert shell.run("wordcount", "--overwrite", "-o", "out", "in/a.json.gz").status == 0
    assert {*contents("out")} == {"mine.txt", "part-00000", "_SUCCESS", "_manifest.json"}


@pytest.mark.slow
def test_a_compressed_file_is_split_without_changing_the_output(shell):
    shell.write("a.jsonl.gz", gzip.compress(lines_of({"text": text} for text in near_copies(1500, length=600)), 1))
    for source, out in ("a.jsonl.gz", "first"), ("first", "blocks"):
        assert shell.run("dedup", "-j", "0", "-o", out, source).status == 0
        done = shell.run("dedup", "-j", "2", "--split", "700K", "--json", "--overwrite", "-o", "cut", source)
        assert json.loads(done.out)["counters"]["map_tasks"] > 3 and contents("cut") == contents(out)
    for name, split in ("one.jsonl.zst", "file"), ("two.jsonl.zst", "1500K"):
        assert shell.run("dedup", "--split", split, "-o", name, "first").status == 0
    assert contents(".")["one.jsonl.zst"] == contents(".")["two.jsonl.zst"]


def test_lines_of_text_are_documents(shell):
    assert shell.run("dedup", shell.write("a.txt", b"cat\r\ndog\n\ncat\n\nowl")).out == b"cat\r\ndog\n\nowl\n"
    assert sorted(shell.run("shuffle", stdin_bytes=b"b\n\xff\n\na").out.splitlines()) == [b"", b"a", b"b", b"\xff"]


@pytest.mark.parametrize("form", ["parquet", "arrow"])
def test_tables_keep_their_schema(here, form):
    texts = [f"line {at % 50}\nsame" for at in range(120)]
    table = pa.table(
        {
            "id": pa.array(range(120), pa.int32()),
            "page": [{"body": text, "links": [1, None]} for text in texts],
            "score": pa.array([0.1] * 120, pa.float32()),
            "lang": pa.array(["de", "en"] * 60).dictionary_encode(),
            "at": pa.array(range(120), pa.timestamp("ns", "Europe/Paris")),
            "view": pa.array(texts, pa.string_view()),
        },
        metadata={"by": "test"},
    )
    with (pq.ParquetWriter if form == "parquet" else pa.ipc.new_file)(f"a.{form}", table.schema) as file:
        file.write_table(table, 16)

    def read(path):
        found = pq.read_table(f"{path}.{form}") if form == "parquet" else pa.ipc.open_file(f"{path}.{form}").read_all()
        assert found.select(range(6)).schema == table.schema and found.schema.metadata == table.schema.metadata
        return found.drop_columns("at").to_pylist()

    docs = mr.read_files(f"a.{form}")
    rows = read("a")
    for name, split in ("out/", None), ("cut/", 2000):
        docs.dedup("page.body", keep="max:at", within="lang").write_like(name, split=split)
    assert read("out/a") == rows[70:] and contents("out") == contents("cut") and causes("out")[0] == 100
    docs.dedup("page.body", of="lines").write_like("lines/")
    assert read("lines/a")[1:] == [row | {"page": row["page"] | {"body": f"line {row['id']}"}} for row in rows[1:50]]
    docs.dedup("view").quality(field="view").write_like("marked/", mark="m")
    marks = [row["m"] for row in read("marked/a")]
    assert (marks[0]["copies"], marks[0]["statistics"]["min_words"], marks[51]["kept"]["id"]) == (2, 3, "1")
    docs.shuffle().write_like("mixed/")
    assert sorted(mixed := read("mixed/part-00000"), key=lambda row: row["id"]) == rows != mixed
    some = docs.where(mr.col("lang") == "de").sample(0.5, seed=3)
    some.write_like("some/")
    assert [row["id"] for row in read("some/a")] == some.field("id").collect(mr.Inline())


def test_where_and_sample_keep_what_they_keep_elsewhere():
    texts = [None, "a", "b"] * 100
    meta = [{"n": at % 5} for at in range(300)]
    docs = mr.read_jsonl(write_corpus("in/year=2026", texts, meta=meta).partition("/")[0])
    some = docs.sample(0.8).where((mr.col("meta.n") > 1) & (mr.col("year") == 2026)).sample(0.5).drop_nulls("text")
    assert [row["id"] for row in some.write_like("out/").read()] == some.field("id").collect(mr.Inline()) != []
    assert some.dedup().select("text", "year").sort("text").collect(mr.Inline()) == [
        {"text": one, "year": 2026} for one in "ab"
    ]
    with pytest.raises(mr.UsageError, match="use write_jsonl"):
        docs.dedup().map(dict).write_like("no/")


def test_other_steps_may_precede_and_follow(shell):
    inline = mr.Inline()
    day = datetime.date(2026, 1, 2)
    assert mr.from_items(["cat", "dog\n", "cat"]).dedup().collect(inline) == ["cat", "dog\n"]
    assert mr.read_text(shell.write("a.txt", b"a b\nb\na b\n")).dedup().words().count().collect(inline) == [
        (b"a", 1),
        (b"b", 2),
    ]
    table = mr.read_csv(shell.write("a.csv", b"text,day\nx,2026-01-01\nx,2026-01-02\n"), types={"day": "date"})
    assert table.dedup(keep="max:day").collect(inline) == [{"text": "x", "day": day}]
    docs = mr.read_jsonl(write_corpus("in", ["a", "A", "b", "a"]))
    assert docs.dedup().map(lambda row: {"text": row["text"].lower()}).shuffle().dedup().size(inline) == 2
    assert (
        docs.dedup().field("text").words().size(inline) == 3 == docs.dedup().join(docs.shuffle(), on="id").size(inline)
    )
    assert "dedup(near=0.8)" in docs.dedup(near=0.8).explain()
    assert mr.read_jsonl("in").quality().collect(inline) == []


@pytest.mark.parametrize(
    ("values", "least", "most"),
    [
        ([None, 2, -1.5, 10, 10.0, -1.5, float("nan")], 2, 3),
        ([2**63 + 1, 2**63, 2**63 + 2], 1, 2),
        ([0, -0.0], 0, 0),
        (["ab", None, "a", "abc"], 2, 3),
        ([None, None], 0, 0),
        ([-2, float("-inf"), -1], 1, 2),
    ],
)
def test_dedup_keeps_the_document_with_the_minimum_or_maximum_of_a_column(values, least, most):
    docs = mr.read_jsonl(write_corpus("in", ["same"] * len(values), v=values))
    for keep, near, wanted in ("min:v", None, least), ("max:v", 0.8, most):
        assert [row["id"] for row in docs.dedup(keep=keep, near=near).write_like(keep[:3]).read()] == [wanted]


def test_elements_come_back_as_they_were():
    inline = mr.Inline()
    odd = [(1, 2), 3, b"\xff", b"a", "a", {"v": 1}, {"v": 1.5, "w": None}, None]
    assert sorted(map(repr, mr.from_items(odd).shuffle().collect(inline))) == sorted(map(repr, odd))
    assert mr.from_items([" a\nb", "b\nc "]).map(str.strip).dedup(of="lines").collect(inline) == ["a\nb", "c"]


def test_a_sample_after_a_step_is_the_same_for_every_action():
    some = mr.read_jsonl(write_corpus("in", near_copies(200))).dedup().sample(0.5, seed=1)
    assert some.collect(mr.Inline()) == list(some.write_like("out/").read())


def test_hive_partitions_rank_as_numbers_and_are_not_lost_silently(shell):
    for month in "09", "10", "2":
        write_corpus(f"in/month={month}", ["same"], 1, was=[month])
    done = shell.run("dedup", "--keep", "max:month", "in")
    assert json.loads(done.out)["was"] == "10" and b"lacks the Hive partition column 'month'" in done.err


def test_reports_are_never_silently_incomplete(shell, capfd):
    docs = mr.read_jsonl(write_corpus("in", ["a", "a"])).dedup()
    with pytest.raises(mr.UsageError, match=r"call shuffle\(\) last"):
        docs.shuffle().dedup().write_like("out/")
    docs.map(dict).dedup().write_like("out/", executor=mr.Inline())
    assert "only the steps after" in capfd.readouterr().err
    assert b"read as lines of text" in shell.run("dedup", stdin_bytes=b'oops\n{"text":"a"}\n').err
