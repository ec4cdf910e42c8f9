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


def test_counts_stay_lines_under_the_name_of_csv_and_a_note_says_how_to_get_it(shell, run):
    assert b"with --to tsv or --to csv" in run("wordcount --single -o a.csv").err
    assert run("wordcount -o b.csv --to csv").err == run("wordcount -o c.parquet --to tsv").err == b""
    assert (shell.folder / "a.csv").read_bytes() == (shell.folder / "c.parquet").read_bytes() == COUNTS
    assert (shell.folder / "b.csv").read_bytes() == b'word,count\n"a,1",1\n"b,2",1\n"k,v",1\n'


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
