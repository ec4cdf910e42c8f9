"""Each subcommand takes a URL where it takes an input or an output, or refuses it in one line."""

import contextlib
import gzip
import json
import os

import pytest

from tests.distributed.small_cluster import SmallCluster

FILES = {
    "text/a.txt": b"to be or\nnot to be\n", "text/b.txt": b"be quick\nor not\n", "left.csv": b"k,v\na,1\nb,2\na,3\n",
    "right.csv": b"k,w\na,x\n", "bad.csv": b"k,v\na,1\nb,2,3\n", "the schema": b"k string\nv float\n",
}  # fmt: skip
JOB = b"""\
import mrcore as mr


class Words(mr.MapReduce):
    def map(self, record, ctx):
        for word in record.split():
            yield word.decode(), 1

    def reduce(self, key, values, ctx):
        yield key, sum(values)
"""


@pytest.fixture
def store(minio, shell):
    """The files, in a store and in the current folder. Only ``--store`` knows the endpoint."""
    found = minio.fresh()
    shell.env |= {name: value for name, value in found.env.items() if name != "AWS_ENDPOINT_URL"}
    (shell.folder / "text").mkdir()
    shell.write("job.py", JOB)
    for name, content in FILES.items():
        found.put(name, content)
        shell.write(name, content)
    yield found
    assert not (shell.folder / "s3:").exists()


@pytest.fixture
def run(shell, store):
    """Runs a command in which ``@`` stands for the store, or with ``here`` for the current folder."""

    def run(line, *, here=False):
        words = [word.replace("@", "." if here else store.url).replace("~", " ") for word in line.split()]
        return shell.run(*words, f"--store={store.url},endpoint={store.endpoint}")

    return run


@pytest.mark.parametrize(
    "line",
    [
        "top 2 @/text/*.txt",
        "join --on k @/left.csv @/right.csv",
        "convert --to jsonl --schema @/the~schema @/left.csv",
        "sort -m @/right.csv @/text/b.txt",
        *[
            pytest.param(line, marks=pytest.mark.soak)
            for line in (
                "wordcount @/text",
                "ngrams -n 2 @/text",
                "distinct @/text",
                "run job.py @/text -j0",
                "aggregate --by k --agg sum:v @/left.csv",
                "join --on k left.csv @/right.csv",
                "sort @/text/a.txt @/text/b.txt",
            )
        ],
    ],
)
def test_a_job_from_store_to_store_gives_the_bytes_of_a_local_one(run, store, line):
    expected = run(line, here=True)
    assert expected.status == 0 and expected.out
    done = run(f"{line} -o @/result" + (" --single" if line.split()[0] not in ("sort", "top", "distinct") else ""))
    assert (done.status, store.get("result")) == (0, expected.out), done


@pytest.mark.parametrize("line", ["head -n 2 @/left.csv", "schema --json @/left.csv", "sort -c @/text/b.txt"])
def test_commands_without_a_job_print_the_same_for_urls_and_local_files(run, line):
    assert run(line)[:3] == (0, run(line, here=True).out, b"")


def test_sort_takes_urls_for_patterns_name_lists_parts_and_in_place_output(run, store):
    lines = b"be quick\nnot to be\nor not\nto be or\n"
    store.put("names", f"{store.url}/text/a.txt\0{store.url}/text/b.txt\0".encode())
    assert run("sort @/text/*.txt").out == run("sort --files0-from @/names").out == lines
    assert run("sort @/text/*.txt -o @/parts/").status == 0 and store.get("parts/part-00000") == lines
    assert run("sort -c @/text/a.txt").err == f"sort: {store.url}/text/a.txt:2: disorder: not to be\n".encode()
    assert run("sort -o @/text/a.txt @/text/a.txt").status == 0 and store.get("text/a.txt") == b"not to be\nto be or\n"


def test_an_index_names_its_documents_by_url(run, store):
    assert f"quick\t{store.url}/text/b.txt".encode() in run("index @/text").out


def test_dry_run_json_resume_and_skipped_options_work_with_urls(run, store):
    assert b"workers" in run("run job.py @/text -o @/out --dry-run").out and store.keys("out") == []
    reports = [json.loads(run("run job.py @/text -o @/out -j0 --resume --json").out) for _ in range(2)]
    assert [one["was_complete"] for one in reports] == [False, True]
    assert [one["outputs"] for one in reports] == [[f"{store.url}/out/part-00000"]] * 2
    assert run("convert @/bad.csv --skip-bad 1 --skipped @/skipped.jsonl").out == b"k,v\na,1\n"
    assert f"{store.url}/bad.csv" in store.get("skipped.jsonl").decode()


def test_inspect_checks_the_parts_of_an_output(run, store):
    for here in (False, True):
        assert run("convert @/left.csv -o @/out --partition-by k", here=here).status == 0
    for path in ("out", "out/_manifest.json"):
        assert run(f"inspect @/{path}")[:2] == (0, run("inspect out").out)
    store.put("out/k=a/part-00000.csv", store.get("out/k=a/part-00000.csv").replace(b"1", b"9"))
    store.delete("out/k=b/part-00000.csv")
    store.delete("out/_SUCCESS")
    done = run("inspect @/out")
    assert done.status == 1 and all(one in done.out for one in (b"checksum mismatch", b"missing", b"unfinished"))
    assert b"not a finished output" in run("inspect @/text").err
    assert b"not an output directory" in run("inspect @/left.csv").err


def test_the_history_shows_prints_and_traces_a_job(shell, run, store, tmp_path):
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "state")
    assert run("wordcount @/text -j1 --reducers 2 -o @/out").status == 0
    assert f"-o {store.url}/out" in shell.run("jobs", "list").out.decode()
    assert store.url in shell.run("jobs", "show", "last").out.decode()
    assert run("jobs output last").out == store.get("out/part-00000") + store.get("out/part-00001") != b""
    assert run("trace last -o @/trace.json.gz").status == 0
    assert gzip.decompress(store.get("trace.json.gz")) == shell.run("trace", "last").out
    assert run("trace last -o @/trace.json.gz").failed(4, "output exists", "--overwrite")
    store.delete("out/part-00000")
    assert b"the output is gone" in run("jobs output last").err


@pytest.mark.soak
def test_a_dataset_is_put_from_a_store(shell, run, store, tmp_path):
    store.put("text/deep/packed", gzip.compress(b"quick\n"))
    with contextlib.closing(SmallCluster(tmp_path, 1)) as cluster:
        where = f"--coordinator={cluster.server.addresses[0]} --token-file={tmp_path}/token"
        assert run(f"cluster put texts @/text @/left.csv {where}").status == 0
        assert shell.run("cluster", "get", "texts", "back", *where.split()).status == 0
    for name, key in {"a.txt": "text/a.txt", "deep/packed": "text/deep/packed", "left.csv": "left.csv"}.items():
        assert (shell.folder / "back" / name).read_bytes() == store.get(key)


@pytest.mark.parametrize(
    "line",
    [
        "verify URL out",
        "verify receipt URL",
        "stream inspect URL",
        "view list URL",
        "view show URL",
        "view rebuild URL",
        "jobs output last -o URL",
        "cluster get name URL",
        "worker --dir URL",
        "serve --views URL",
        "serve --state URL",
        "sort -T URL",
        "wordcount --follow URL",
        "submit wordcount x --tmp URL",
        "token new --token-file URL",
    ],
)
def test_a_url_for_a_local_place_gives_one_line(shell, line):
    assert shell.run(*line.replace("URL", "s3://b/x").split()).failed(2, "cannot be a URL: s3://b/x: use a local path")
    assert os.listdir(shell.folder) == []


@pytest.mark.parametrize(
    "line", ["wordcount -o s3:/b/x", "sort -o s3:/b/x/", "convert --skipped s3:/b/x", "wordcount s3:/b/x"]
)
def test_a_url_that_has_lost_a_slash_makes_no_folder(shell, line):
    assert shell.run(*line.split()).failed(2, "two slashes after its scheme: write s3://b/x")
    assert os.listdir(shell.folder) == []


def test_completion_knows_the_option(shell):
    assert b"--store" in shell.run("completion", "bash").out
