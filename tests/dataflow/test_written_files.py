"""One file follows its name: its compression and its format. Its bytes do not depend on how the job was cut."""

import bz2
import gzip
import json
import lzma
import os
import pathlib
import sys
from compression import zstd

import lz4.frame
import pytest
from each import some

import mrcore as mr
from mrcore.errors import InputError, UsageError
from mrcore.formats.codecs import compression
from mrcore.formats.codecs.compressed_blocks import find_entries
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.runtime.stages import joined_parts, single_file

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

HERE = {"executor": mr.Inline()}
CSV = b"k,v\na,1\nb,2\n"
ROWS = [{"k": "a", "v": 1}, {"k": "b", "v": 2}]
PLAIN = {"gz": gzip.decompress, "zst": zstd.decompress, "bz2": bz2.decompress, "xz": lzma.decompress}
PLAIN["lz4"] = lz4.frame.decompress


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    pathlib.Path("in.csv").write_bytes(CSV)


def content(name):
    return pathlib.Path(name).read_bytes()


def rows():
    return mr.read_csv("in.csv")


def many_rows(count=12_000):
    lines = [b"%d,w%d,%s\n" % (n, n * 7919 % 3001, b"%d.5" % n if n % 3 else b"") for n in range(count)]
    pathlib.Path("many.csv").write_bytes(b"id,word,x\n" + b"".join(lines))
    return mr.read_csv("many.csv")


class Words(mr.MapReduce):
    def map(self, line, ctx):
        yield line, 1

    def reduce(self, key, values, ctx):
        yield key, sum(values)


@pytest.mark.parametrize("ending", PLAIN)
def test_the_name_of_a_file_says_its_compression(ending):
    result = rows().write_csv(f"out.csv.{ending}", single=True, **HERE)
    assert PLAIN[ending](content(f"out.csv.{ending}")) == CSV
    assert result.counters["bytes_out"] == os.path.getsize(f"out.csv.{ending}")
    assert list(result.read()) == mr.read_csv(f"out.csv.{ending}").collect(**HERE) == ROWS


@pytest.mark.parametrize("ending", PLAIN)
def test_a_compressed_file_without_lines_is_valid(ending):
    rows().where(mr.col("v") > 5).write_jsonl(f"out.{ending}", single=True, **HERE)
    assert content(f"out.{ending}") and PLAIN[ending](content(f"out.{ending}")) == b""


@pytest.mark.parametrize(
    ("write", "text"),
    [
        (lambda **how: rows().write_jsonl(**how), b'{"k":"a","v":1}\n{"k":"b","v":2}\n'),
        (lambda **how: rows().write_tsv(**how), b"k\tv\na\t1\nb\t2\n"),
        (lambda **how: rows().group_by("k").agg(v=mr.sum("v")).write_csv(**how), CSV),
        (lambda **how: rows().sort_by("k").write_csv(**how), CSV),
        (lambda **how: mr.read_text("in.csv").write_text(**how), CSV),
        (lambda **how: mr.read_text("in.csv").count().write_tsv(**how), b"a,1\t1\nb,2\t1\nk,v\t1\n"),
        (lambda **how: mr.read_text("in.csv").count().top(1).write_tsv(**how), b"a,1\t1\n"),
    ],
)
def test_each_kind_of_job_compresses_a_file_and_parts(write, text):
    plain = list(write(path="plain", **HERE).read())
    assert list(write(path="out.gz", **HERE).read()) == plain
    assert gzip.decompress(content("out.gz")) == text
    result = write(path="parts", compression="zstd", **HERE)
    (part,) = result.outputs
    assert part.endswith(".zst") and zstd.decompress(content(part)) == text and list(result.read()) == plain


def test_a_class_writes_a_compressed_file_or_parts():
    mr.run(Words, "in.csv", "out.tsv.gz", **HERE)
    result = mr.run(Words, "in.csv", "parts", output_compression="gzip", **HERE)
    assert gzip.decompress(content("out.tsv.gz")) == gzip.decompress(content("parts/part-00000.gz"))
    assert list(result.read()) == [(b"a,1", 1), (b"b,2", 1), (b"k,v", 1)]


def test_a_pickle_in_a_compressed_file_that_others_may_write_is_not_read():
    result = mr.read_text("in.csv").map(lambda line: (1, {2})).write_tsv("out.gz", **HERE)
    assert next(result.read()) == (1, {2})
    os.chmod("out.gz", 0o666)
    with pytest.raises(InputError, match=r"a pickle, which runs code when it is read: out\.gz"):
        next(result.read())


@pytest.mark.parametrize("ending", ["gz", "zst"])
def test_workers_compress_to_the_same_bytes_as_one_process(ending, monkeypatch):
    monkeypatch.setattr(joined_parts, "COMPRESSED_BYTES", compression.BLOCK_BYTES)
    pathlib.Path("in.txt").write_bytes(text := b"".join(b"%0199d\n" % (n * n) for n in range(12_000)))
    lines = mr.read_text("in.txt")
    lines.write_text(f"one.{ending}", **HERE)
    steps = []
    run = single_file.Step
    monkeypatch.setattr(single_file, "Step", lambda name, specs: steps.append(len(specs)) or run(name, specs))
    lines.write_text(f"two.{ending}", split="700KiB", executor=mr.Local(workers=2))
    assert steps == [3]
    assert content(f"one.{ending}") == content(f"two.{ending}") and PLAIN[ending](content(f"one.{ending}")) == text
    assert len(find_entries(find_inputs([f"one.{ending}"], look=True)[0])) > 2  # so all workers can read it


def test_a_compressed_file_beside_a_directory_has_the_same_bytes():
    rows().write_csv("alone.csv.gz", **HERE)
    mr.run([rows().write_csv("beside.csv.gz", run=False), rows().write_csv("parts", run=False)], **HERE)
    assert content("alone.csv.gz") == content("beside.csv.gz")


def test_compressed_parts_are_listed_resumed_replaced_and_read():
    write = rows().write_csv
    write("out", partition_by="k", compression="gzip", **HERE)
    manifest = json.loads(content("out/_manifest.json"))
    assert manifest["version"] == 5
    assert [part["file"] for part in manifest["parts"]] == ["k=a/part-00000.csv.gz", "k=b/part-00000.csv.gz"]
    assert mr.read_csv("out").collect(**HERE) == ROWS
    again = write("out", partition_by="k", compression="gzip", resume=True, **HERE)
    assert again.was_complete and list(again.read()) == ROWS
    with pytest.raises(mr.OutputExistsError, match="cannot resume"):
        write("out", partition_by="k", resume=True, **HERE)
    assert write("out", overwrite=True, **HERE).outputs == ("out/part-00000",)
    assert not os.path.exists("out/k=a") and json.loads(content("out/_manifest.json"))["version"] == 4


@pytest.mark.sampled(4)
@pytest.mark.parametrize("method", ["write_parquet", "write_ipc"])
@pytest.mark.parametrize(
    "make",
    some(
        [
            lambda many: many,
            lambda many: many.filter(lambda row: row["id"] % 5),
            lambda many: many.group_by("word").agg(x=mr.max("x"), ids=mr.collect("id")),
            lambda many: many.group_by("word").agg(ids=mr.collect("id")).sort_by("word"),
            lambda many: many.sort_by("word"),
            lambda many: many.where(mr.col("id") < 0),
        ],
        0,
        2,
        5,
        rest="slow",
    ),
    ids=["copy", "function", "groups", "sorted lists", "sorted", "empty"],
)
def test_one_table_has_the_same_bytes_for_any_split(method, make):
    made = make(many_rows(3000))
    result = getattr(made, method)("one", single=True, **HERE)
    getattr(made, method)("two", single=True, split="7KiB", **HERE)
    assert content("one") == content("two")
    table = pq.read_table("one") if method == "write_parquet" else pa.ipc.open_file("one").read_all()
    wanted = made.collect(**HERE)
    assert list(result.read()) == wanted
    assert table.column("word").to_pylist() == [row["word"] for row in wanted]


def test_one_table_keeps_the_types_of_its_input():
    texts = ["a text that is too long for a view", None] * 1000
    columns = {"view": pa.array(texts, pa.string_view()), "lists": pa.array([[1], None] * 1000, pa.list_(pa.int8()))}
    table = pa.table(columns)
    with pa.ipc.new_file("in.arrow", table.schema) as file:
        file.write_table(table, max_chunksize=700)
    mr.read_ipc("in.arrow").write_ipc("out.arrow", single=True, split="9KiB", **HERE)
    assert pa.ipc.open_file("out.arrow").read_all() == table


@pytest.mark.parametrize("kind", ["int", "json"])
def test_lines_that_the_driver_merges_become_one_table(kind):
    counts = mr.read_text("in.csv", encoding="utf-8").map(lambda line: (line, 1))
    named = counts.partition_by(3).named(line=str, n=kind)
    named.write_parquet("out.parquet", **HERE)
    assert pq.read_table("out.parquet")["line"].to_pylist() == ["a,1", "b,2", "k,v"]
    assert named.to_arrow(**HERE)["line"].to_pylist() == ["a,1", "b,2", "k,v"]


def test_run_and_submit_follow_the_name():
    rows().run("run.csv", **HERE)
    rows().submit("run.parquet", **HERE).wait()
    assert content("run.csv") == CSV
    assert pq.read_table("run.parquet").to_pylist() == ROWS


@pytest.mark.parametrize("name", ["out.csv/", "there.csv.gz", "out.arrow/", "v1.2"])
def test_a_directory_output_stays_a_directory_despite_its_extension(name, capsys):
    os.mkdir("there.csv.gz")
    (part,) = rows().write_csv(name, **HERE).outputs
    assert part == os.path.join(name, "part-00000") and content(part) == CSV
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("name", ["out.zip", "out.csv.br", "out.tar.gz", "out.snappy"])
def test_a_compression_that_cannot_be_written_is_refused_and_the_advice_works(name):
    with pytest.raises(UsageError, match=r"cannot write \..* files: .*uncompressed with compression='none'"):
        rows().write_csv(name, single=True, **HERE)
    assert os.listdir() == ["in.csv"]
    rows().write_csv(name, single=True, compression="none", **HERE)
    assert content(name) == CSV


def test_zstd_without_its_library_is_refused_before_the_job(monkeypatch):
    monkeypatch.setitem(sys.modules, "compression", None)
    with pytest.raises(UsageError, match="built without zstd"):
        rows().write_csv("out.csv.zst", run=False)


@pytest.mark.parametrize(
    "call",
    [
        lambda url: rows().collect(mr.Local(workers=0, tmp=url)),
        lambda url: mr.read_csv("in.csv", follow=True).write_csv(url, state="state"),
        lambda url: mr.read_text("in.csv").count().write_view(url),
    ],
)
def test_a_url_for_a_local_place_is_refused_before_anything_is_made(call):
    with pytest.raises(UsageError, match="cannot be a URL: s3://bucket/x: "):
        call("s3://bucket/x")
    assert os.listdir() == ["in.csv"]


@pytest.mark.parametrize(
    "call",
    [
        lambda url: rows().write_csv(url, **HERE),
        lambda url: rows().write_parquet(pathlib.Path(url), **HERE),
        lambda url: mr.run(Words, "in.csv", url, **HERE),
        lambda url: rows().collect(mr.Local(workers=0, skipped=url)),
    ],
)
def test_an_invalid_url_is_refused_before_anything_is_made(call):
    with pytest.raises(UsageError, match=r"invalid output URL: s3://bucket/\.\./x: "):
        call("s3://bucket/../x")
    assert os.listdir() == ["in.csv"]


@pytest.mark.parametrize("how", [{"single": True}, {}, {"single": True, "compression": "gzip"}])
@pytest.mark.parametrize(
    "make",
    [
        lambda found: found,
        lambda found: found.filter(lambda row: True),
        lambda found: found.group_by("=k").agg(v=mr.sum("v")),
    ],
    ids=["native", "function", "groups"],
)
def test_the_option_escapes_every_cell_with_a_sign_or_none(make, how):
    pathlib.Path("in.csv").write_bytes(text := b'=k,v\n"=a,b",-1\n@c,2\n')
    plain = gzip.decompress if "compression" in how else bytes
    assert plain(content(make(rows()).write_csv("exact", escape_formulas=False, **how, **HERE).outputs[0])) == text
    result = make(rows()).write_csv("safe", escape_formulas=True, **how, **HERE)
    assert plain(content(result.outputs[0])) == b"'=k,v\n\"'=a,b\",-1\n'@c,2\n"
    assert list(result.read()) == [{"'=k": "'=a,b", "v": -1}, {"'=k": "'@c", "v": 2}]


def test_each_end_of_a_stream_has_its_own_escaping_and_compression():
    pathlib.Path("in.csv").write_bytes(text := b"=k,v\n=a,-1\n")
    found = mr.read_csv("in.csv", follow=True)
    ends = [
        found.write_csv("exact", compression="gzip", run=False),
        found.write_csv("csv", escape_formulas=True, run=False),
        found.write_tsv("tsv", escape_formulas=True, run=False),
    ]
    mr.submit(ends, state="state").drain()
    exact, safe, tabs = (next(pathlib.Path(name).glob("epoch-*/part-*")) for name in ("exact", "csv", "tsv"))
    assert exact.name == "part-00000.csv.gz" and gzip.decompress(content(exact)) == text
    assert (content(safe), content(tabs)) == (b"'=k,v\n'=a,-1\n", b"'=k\tv\n'=a\t-1\n")
    assert mr.read_csv("exact").collect(**HERE) == [{"=k": "=a", "v": -1}]


def test_a_stream_does_not_resume_with_other_escaping():
    found = mr.read_csv("in.csv", follow=True)
    mr.submit([found.write_csv("out", run=False)], state="state").drain()
    with pytest.raises(UsageError, match="with escaped formulas"):
        mr.submit([found.write_csv("out", escape_formulas=True, run=False)], state="state").drain()
