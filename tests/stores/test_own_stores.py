"""Stores that users add, and schemes that nothing serves. No extra is needed."""

import gzip
import os
import shutil

import pytest

from mrcore.base.extras import install_advice
from tests.conftest import make_text
from tests.stores import folder_store
from tests.stores.store_jobs import local, python, rows, succeed

TEXT = make_text(100_000)
LIBRARIES = ("obstore", "botocore", "hdfs_native", "fsspec")

JOBS = """
import os
mr.register_store("mine", FolderStore)
mr.configure_store("mine://", options={"top": os.getcwd()})
for top, name, workers in (("bucket", "local", mr.Inline()), ("mine://bucket", "stored", mr.Local(workers=2))):
    table, how = mr.read_csv(f"{top}/in/*.csv*"), {"executor": workers, "reducers": 2, "split": 8192}
    mr.read_text(f"{top}/in/a.txt").words().count().write_tsv(f"{top}/{name}/words", **how)
    table.sort_by("n").write_csv(f"{top}/{name}/sorted", **how)
    table.group_by("k").agg(n=mr.sum("n")).write_jsonl(f"{top}/{name}/sums", partition_by="k", **how)
"""


@pytest.fixture
def bucket(shell):
    (shell.folder / "bucket/in").mkdir(parents=True)
    for name, data in {"a.txt": TEXT, "a.csv": rows(2000), "b.csv.gz": gzip.compress(rows(500, 2000))}.items():
        shell.write(f"bucket/in/{name}", data)
    shutil.copy(folder_store.__file__, shell.folder)
    return shell.folder / "bucket"


def without_extra(shell):
    """Makes the libraries of the extra absent in the commands of a shell."""
    (hiding := shell.folder / "hiding").mkdir()
    for name in LIBRARIES:
        (hiding / f"{name}.py").write_text(f"raise ModuleNotFoundError(name={name!r})")
    shell.env["PYTHONPATH"] = f"{hiding}{os.pathsep}{shell.env['PYTHONPATH']}"
    return hiding


@pytest.mark.parametrize("place", ["module", "main"])
def test_jobs_with_a_registered_store_write_what_local_ones_write(shell, bucket, place):
    without_extra(shell)
    source = (shell.folder / "folder_store.py").read_text()
    python(shell, (source if place == "main" else "from folder_store import FolderStore, mr") + JOBS)
    assert local(bucket / "stored") == local(bucket / "local")
    assert {"words/part-00001", "sorted/_SUCCESS", "sums/_manifest.json"} <= local(bucket / "stored").keys()


def test_the_command_finds_a_store_by_its_entry_point(shell, bucket):
    succeed(shell, "wordcount", "bucket/in", "-R", "2", "-o", "bucket/local/")
    packages = without_extra(shell)
    shutil.move(shell.folder / "folder_store.py", packages)
    (packages / "mine-1.dist-info").mkdir()
    (packages / "mine-1.dist-info/METADATA").write_text("Name: mine\nVersion: 1\n")
    (packages / "mine-1.dist-info/entry_points.txt").write_text("[mrcore.stores]\nmine = folder_store:FolderStore\n")
    how = "-R", "2", "-j", "2", "--store", f"mine://,top={shell.folder}"
    succeed(shell, "wordcount", "mine://bucket/in", *how, "-o", "mine://bucket/stored/")
    assert local(bucket / "stored") == local(bucket / "local")


@pytest.mark.parametrize("url", ["s3://bucket/a", "hdfs://127.0.0.1/a", "sftp://127.0.0.1/a"])
def test_a_missing_extra_is_named(shell, url):
    without_extra(shell)
    assert shell.run("wordcount", url).failed(2, url.removesuffix("/a"), install_advice("stores"))


@pytest.mark.parametrize("url", ["foo://x", "s4://bucket", "htps://host"])
def test_an_unknown_scheme_is_refused(shell, url):
    for arguments in ([f"{url}/a"], [shell.write("a.txt", b"a"), "-o", f"{url}/out/"]):
        assert shell.run("wordcount", *arguments).failed(2, f"unknown URL scheme: {url}", "s3://", "https://")
    assert os.listdir(shell.folder) == ["a.txt"]


@pytest.mark.parametrize("scheme", ["file", "local", "memory", "dir", "zip", "simplecache", "zip::local"])
def test_schemes_for_local_files_are_refused(shell, scheme):
    shell.write("a.txt", b"a")
    assert shell.run("wordcount", f"{scheme}://./a.txt" if scheme == "file" else f"{scheme}://x/a.txt").failed(2, "URL")


def test_pairs_in_a_store_are_read_back_whole(shell, bucket):
    shell.write("bucket/in/words.txt", b'"a b" <html name\n')
    program = """
import os
import mrcore as mr
from folder_store import FolderStore
mr.register_store("mine", FolderStore)
mr.configure_store("mine://", options={"top": os.getcwd()})
mr.read_text("bucket/in/words.txt").words().count().write_tsv("mine://bucket/out", reducers=3, compression="gzip")
for path in "mine://bucket/out/", "mine://bucket/out/part-*":
    print(sorted(row["c1"] for row in mr.read_files(path).collect()))
"""
    assert python(shell, program) == """['"a', '<html', 'b"', 'name']\n""" * 2
