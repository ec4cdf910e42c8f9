"""``mrcore grep`` in a store gives what it gives in a folder."""

import gzip

import mrcore as mr
from mrcore.cli.main import main
from mrcore.engine.search import blocks, file_search
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access
from tests.stores.folder_store import FolderStore

NUMBERS = b"".join(b"line %d\n" % number for number in range(1, 30_001))
FILES = {"a.txt": NUMBERS, "b/c.gz": gzip.compress(NUMBERS, 1), "b/unnamed": gzip.compress(b"777"), "empty": b""}
SEVENS = [b"%d:line %d\n" % (number, number) for number in range(777, 30_001, 1000)]
NAMED = [b"@/%s:%s" % (name, line) for name in (b"a.txt", b"b/c.gz") for line in SEVENS]
EXPECTED = b"".join([*NAMED, b"@/b/unnamed:1:777\n"])


def check_prefix(url, monkeypatch, capfdbinary):
    def grep(*words):
        status = main(["grep", "-j3", *words])
        out, err = capfdbinary.readouterr()
        return status, out.replace(url.encode(), b"@"), err

    assert grep("-n", "777$", f"{url}/") == (0, EXPECTED, b"")
    monkeypatch.setattr(blocks, "REMOTE_PART_BYTES", 50_000)
    monkeypatch.setattr(file_search, "TASK_BYTES", 1)
    assert grep("-n", "777$", url) == (0, EXPECTED, b"")
    assert grep("", f"{url}/a.txt") == (0, NUMBERS, b"")
    assert grep("-c", "777$", f"{url}/*.txt") == (0, b"@/a.txt:30\n", b"")
    assert grep("-L", "x", "--exclude-dir=b", "--exclude=a*", url)[1] == b"@/empty\n"
    status, out, err = grep("-l", "777$", f"{url}/missing", f"{url}/b/c.gz")
    assert (status, out) == (2, b"@/b/c.gz\n") and b"missing" in err
    assert grep("-m1", "777$", f"{url}/a.txt", "--output", f"{url}/found.txt") == (0, b"", b"")
    assert grep("", f"{url}/found.txt") == (0, b"line 777\n", b"")


def test_grep_searches_a_user_registered_store(tmp_path, monkeypatch, capfdbinary):
    (tmp_path / "bucket/logs/b").mkdir(parents=True)
    for name, content in FILES.items():
        (tmp_path / "bucket/logs" / name).write_bytes(content)
    monkeypatch.setenv(STORES_VARIABLE, "")  # which holds the settings, so they end with the test
    mr.register_store("mine", FolderStore)
    mr.configure_store("mine://", options={"top": str(tmp_path)})
    access.refresh()
    check_prefix("mine://bucket/logs", monkeypatch, capfdbinary)


def test_grep_searches_an_s3_prefix(bucket, monkeypatch, capfdbinary):
    for name, content in FILES.items():
        bucket.put(name, content)
    check_prefix(bucket.url.rstrip("/"), monkeypatch, capfdbinary)
