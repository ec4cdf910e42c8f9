"""The verbs write what the name of their output says, and the advice of each error about an output works."""

import gzip
import os

import pytest

pq = pytest.importorskip("pyarrow.parquet")

CSV = b"k,v\na,1\nb,2\n"
JSON = b'{"k":"a","v":1}\n{"k":"b","v":2}\n'
COUNTS = b"a,1\t1\nb,2\t1\nk,v\t1\n"
JOB = b"""
import mrcore as mr
def rows(paths): return mr.read_csv(paths)
def pairs(paths): return mr.read_text(paths).map(lambda line: (line, 1)).reduce_by_key(max)
"""


@pytest.fixture
def run(shell):
    shell.write("in.csv", CSV)
    shell.write("job.py", JOB)
    return lambda words: shell.run(*words.split(), "-j", "0", "in.csv")


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("wordcount -o out.gz", COUNTS),
        ("top 1 -q -o out.gz", b"a,1\t1\n"),
        ("distinct -q -o out.gz", b"3\n"),
        ("ngrams -n 1 --single -o out.gz", COUNTS),
        ("index -o out.gz", COUNTS.replace(b"\t1", b"\tin.csv")),
        ("aggregate --by k --agg v=sum:v -o out.jsonl.gz", JSON),
        ("aggregate --by k --agg v=sum:v --to tsv -o out.csv.gz", CSV.replace(b",", b"\t")),
        ("convert -o out.TSV.GZ", CSV.replace(b",", b"\t")),
        ("convert --single --to csv -o out.json.gz", CSV),
        ("join --on k --how semi -o out.ndjson.gz", JSON),
        ("run job.py:rows -o out.json.gz", JSON),
        ("run job.py:pairs -o out.tsv.gz", COUNTS),
    ],
)
def test_each_verb_follows_the_name(shell, run, words, text):
    done = shell.run(*words.split(), "in.csv", "in.csv") if words.startswith("join") else run(words)
    assert (done.status, done.err) == (0, b"")
    assert gzip.decompress((shell.folder / words.split()[-1]).read_bytes()) == text


def test_one_file_of_parquet_goes_to_a_name_or_a_pipe(shell, run):
    assert run("convert -o out.parquet").status == run("wordcount -o words.parquet").status == 0
    assert pq.read_table(shell.folder / "out.parquet").to_pydict() == {"k": ["a", "b"], "v": [1, 2]}
    assert pq.read_table(shell.folder / "words.parquet").to_pylist()[0] == {"word": "a,1", "count": 1}
    assert run("convert --to parquet").out == (shell.folder / "out.parquet").read_bytes()


def test_compressed_parts_pass_inspection_and_the_list_of_skipped_rows_follows_its_name(shell, run):
    assert run("convert --output-compression gzip --skipped bad.jsonl.gz -o out").status == 0
    assert b"ok    part-00000.csv.gz: 2 records" in shell.run("inspect", "out").out
    assert gzip.decompress((shell.folder / "bad.jsonl.gz").read_bytes()) == b""
    assert shell.run("convert", "out").out == gzip.decompress(run("convert --output-compression gzip").out) == CSV


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("words", "advice", "followed", "place", "text"),
    [
        (
            "convert -o out.zip",
            "with --output-compression none",
            "convert -o out.zip --output-compression none",
            "out.zip",
            CSV,
        ),
        ("convert -o old.csv", "replace it with --overwrite", "convert -o old.csv --overwrite", "old.csv", CSV),
        ("convert -o old", "add --single --overwrite", "convert -o old --single --overwrite", "old", CSV),
        ("convert -o old --resume", "old: choose a directory", "convert -o new --resume", "new/part-00000", CSV),
        (
            "convert -o old --partition-by k",
            "old: Hive partitioning needs a directory",
            "convert -o new --partition-by k",
            "new/k=a/part-00000.csv",
            b"v\n1\n",
        ),
        (
            "convert -o a.csv --partition-by k",
            "name it a.csv/",
            "convert -o a.csv/ --partition-by k",
            "a.csv/k=a/part-00000.csv",
            b"v\n1\n",
        ),
        (
            "convert -o new --single --partition-by k",
            "without --single",
            "convert -o new --partition-by k",
            "new/k=b/part-00000.csv",
            b"v\n2\n",
        ),
        ("convert -o empty --single", "remove --single", "convert -o empty", "empty/part-00000", CSV),
        ("top 3 -o empty", "empty: choose a file", "top 3 -o empty/top", "empty/top", COUNTS),
        ("convert -o new --resume --overwrite", "remove --resume", "convert -o new --overwrite", "new/part-00000", CSV),
        ("convert -o new --resume --single", "without --single", "convert -o new --resume", "new/part-00000", CSV),
        ("convert --single", "add -o FILE", "convert --single -o new", "new", CSV),
        ("convert --json", "add -o PATH", "convert --json -o new.csv", "new.csv", CSV),
        ("convert -o a.jsonl --escape-formulas", "remove it", "convert -o a.jsonl", "a.jsonl", JSON),
        ("run job.py:pairs -o a.parquet", "--to tsv", "run job.py:pairs -o a.parquet --to tsv", "a.parquet", COUNTS),
        ("run job.py:pairs -o a.txt --to csv", "--to tsv", "run job.py:pairs -o a.txt --to tsv", "a.txt", COUNTS),
        ("run job.py:pairs -o a.csv", "name it *.tsv", "run job.py:pairs -o a.tsv", "a.tsv", COUNTS),
        ("convert -o a.xlsx", "name it *.csv", "convert -o a.csv", "a.csv", CSV),
        ("wordcount -o a.html", "name it *.tsv", "wordcount -o a.tsv", "a.tsv", COUNTS),
        ("distinct -o a.parquet", "name it *.txt", "distinct -o a.txt", "a.txt", b"3\n"),
        ("convert -R 2 -o a.csv", "with -o DIR/", "convert -R 2 -o a/", "a/part-00001", b"k,v\nb,2\n"),
        ("convert -o s3:/b/x.csv", "put ./ before it", "convert -o ./s3://b/x", "s3:/b/x/part-00000", CSV),
    ],
)
def test_the_advice_of_an_error_works(shell, run, words, advice, followed, place, text):
    shell.write("old", b"old")
    shell.write("old.csv", b"old")
    (shell.folder / "empty").mkdir()
    before = sorted(os.listdir(shell.folder))
    refused = run(words)
    assert refused.status and advice in refused.err.decode()
    assert sorted(set(os.listdir(shell.folder)) - {"__pycache__"}) == before
    assert run(followed).status == 0
    assert (shell.folder / place).read_bytes() == text


def test_parquet_is_not_put_inside_gzip_and_the_advice_works(shell, run):
    assert run("convert -o out.parquet.gz").failed(2, "compressed as a whole with gzip", "--output-compression none")
    assert run("convert -o out.parquet.gz --output-compression none").status == 0
    assert pq.read_table(shell.folder / "out.parquet.gz").num_rows == 2


def test_a_word_that_is_no_text_has_no_row_and_the_advice_works(shell):
    shell.write("latin.txt", b"caf\xe9")
    refused = shell.run("wordcount", "-j0", "--to", "csv", "latin.txt")
    assert b"b'caf\\xe9': it is not UTF-8: write --to tsv" in refused.err
    assert shell.run("wordcount", "--to", "tsv", "latin.txt").out == b"caf\xe9\t1\n"


def test_the_name_decides_the_format_of_counts_unless_an_option_does(shell, run):
    outputs = ["a.CSV", "b.jsonl", "c.tsv", "d.parquet --to tsv", "e.xlsx --to csv"]
    assert [run(f"wordcount -o {output}").err for output in outputs] == [b""] * 5
    table = b'word,count\n"a,1",1\n"b,2",1\n"k,v",1\n'
    lines = b"".join(b'{"word":"%s","count":1}\n' % word for word in sorted(CSV.split()))
    texts = [(shell.folder / output.split()[0]).read_bytes() for output in outputs]
    assert texts == [table, lines, COUNTS, COUNTS, table]


def test_a_name_of_arrow_is_one_file(shell, run):
    feather = pytest.importorskip("pyarrow.feather")
    assert run("convert -o out.arrow").err == b""
    assert feather.read_table(shell.folder / "out.arrow").to_pydict() == {"k": ["a", "b"], "v": [1, 2]}


def test_convert_writes_the_number_of_files_that_is_asked_for(shell):
    shell.write("in.csv", b"k,v\na,1.50\nb,2.5\nc,3.0\n")
    assert shell.run("convert", "-R", "3", "-o", "out", "in.csv").status == 0
    parts = [path.read_bytes() for path in sorted((shell.folder / "out").glob("part-*"))]
    assert parts == [b"k,v\na,1.50\n", b"k,v\nb,2.5\n", b"k,v\nc,3.0\n"]


@pytest.mark.parametrize(
    "words",
    [
        "wordcount --tmp gs://b/x",
        "wordcount --follow --state s3://b/x",
        "wordcount --follow --state state -o s3://b/x",
        "stream run job.py:rows --state state -o file:///x",
        "run job.py:rows --file s3://b/x",
        "run s3://b/job.py",
    ],
)
def test_a_url_for_a_local_place_is_refused_before_anything_is_made(shell, run, words):
    assert run(words).failed(2, "cannot be a URL")
    assert sorted(os.listdir(shell.folder)) == ["in.csv", "job.py"]


def test_formulas_are_escaped_on_request_and_the_help_names_the_risk(shell):
    shell.write("in.csv", b"k,v\n=a,-1\n")
    assert shell.run("convert", "in.csv").out == b"k,v\n=a,-1\n"
    assert shell.run("convert", "--escape-formulas", "in.csv").out == b"k,v\n'=a,-1\n"
    assert shell.run("wordcount", "--escape-formulas", "in.csv").out == b"'=a,-1\t1\nk,v\t1\n"
    assert b"formula" in shell.run("convert", "--help-all").out


@pytest.mark.parametrize(
    "words", ["convert", "aggregate --by k --agg count", "wordcount --field k", "top 1 --field k", "join --on k in.csv"]
)
def test_formulas_in_a_single_table_are_escaped_unless_exact_bytes_are_asked_for(shell, words):
    shell.write("in.csv", b"k\n=A1\n")
    done = shell.run(*words.split(), "in.csv", "-j0", "-o", "safe.csv")
    assert b"escaped 1 cell " in done.err and b"--no-escape-formulas" in done.err
    assert shell.run(*words.split(), "in.csv", "-j0", "-o", "exact.csv", "--no-escape-formulas").err == b""
    exact = (shell.folder / "exact.csv").read_bytes()
    assert b"\n=A1" in exact and (shell.folder / "safe.csv").read_bytes() == exact.replace(b"=", b"'=")


@pytest.mark.parametrize("words", ["sort -o", "grep = --output"])
def test_lines_are_unchanged_under_a_text_name_and_refused_under_a_binary_one(shell, words):
    shell.write("in.txt", b"=A1\n")
    assert shell.run(*words.split(), "out.csv", "in.txt").err == b""
    assert (shell.folder / "out.csv").read_bytes() == b"=A1\n"
    for name in ("out.parquet", "out.XLSX"):
        assert shell.run(*words.split(), name, "in.txt").failed(2, name, "name it *.txt")


def test_copied_records_are_refused_under_the_name_of_a_format_that_is_never_written(shell):
    shell.write("in.jsonl", b'{"text": "a"}\n')
    assert shell.run("dedup", "-o", "out.xlsx", "in.jsonl").failed(2, "out.xlsx", "extension of the input")
