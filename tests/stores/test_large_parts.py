"""Parts that one request cannot copy, and stores that refuse copies."""

import random
import signal
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.storage.stores import access, copying
from tests.stores import folder_store
from tests.stores.store_jobs import Running, is_copy, is_upload, python, rows, stored, succeed

INLINE = {"overwrite": True, "executor": mr.Inline()}
LIMITED = b"""\
import mrcore as mr
from mrcore.storage.stores.s3 import S3
S3.copy_bytes_max = 1000
job = lambda inputs: mr.read_csv(inputs)
"""
TEXT = rows(1000)


def is_range_copy(request):
    return request.copy_source is not None and "uploadId" in request.query


def reads_staged(request):
    return request.method == "GET" and len(request.path.rpartition("/")[2]) == 36


def open_uploads(server, key):
    return server.client.list_multipart_uploads(Bucket="bucket", Prefix=server.prefix + key).get("Uploads", [])


@pytest.fixture
def limited(shell):
    """The words of a job whose only part is above the copy limit."""
    shell.write("job.py", LIMITED)
    shell.write("in.csv", TEXT)
    return "run", "job.py:job", "in.csv", "-j", "0", "--overwrite", "-o"


@pytest.mark.parametrize("size", [1001, 10 << 20, (10 << 20) + 1])
@pytest.mark.parametrize("limited_by", ["class", "server", "obstore"])
def test_ranges_make_the_same_object_through_lost_answers(bucket, proxy, monkeypatch, size, limited_by):
    content = random.Random(size).randbytes(size)
    bucket.put("a b+é", content)
    options = {"storage_class": "REDUCED_REDUNDANCY", "default_headers": {"x-amz-meta-team": "x"}}
    mr.configure_store(bucket.url, options={"checksum_algorithm": "sha256"} if limited_by == "obstore" else options)
    access.refresh()
    if limited_by == "server":
        proxy.answer(400, "InvalidRequest", when=lambda request: is_copy(request) and not request.query)
    else:
        monkeypatch.setattr(type(access.store_of(bucket.url)), "copy_bytes_max", 1000)
    proxy.lose_answer(when=is_range_copy)
    proxy.lose_answer(when=lambda request: request.method == "POST" and "uploadId" in request.query)
    assert copying.move_in_store(access.head(f"{bucket.url}/a b+é"), f"{bucket.url}/copy", 4) == ""
    assert bucket.get("copy") == content and not open_uploads(bucket, "copy")
    assert proxy.totals()["bytes_up"] + proxy.totals()["bytes_down"] < 10_000
    if limited_by != "obstore":
        head = bucket.client.head_object(Bucket="bucket", Key=f"{bucket.prefix}copy")
        assert head["StorageClass"] == "REDUCED_REDUNDANCY" and [*head["Metadata"].values()] == ["x"]


def test_a_store_without_copies_is_refused_before_the_work(bucket, proxy, shell, limited):
    succeed(shell, *limited, f"{bucket.url}/out/")
    assert not any(map(reads_staged, proxy.requests))
    before = stored(bucket, "out")
    proxy.answer(501, "NotImplemented", when=lambda request: request.copy_source, times=None)
    proxy.reset()
    assert shell.run(*limited, f"{bucket.url}/out/").failed(4, "refuses to copy", "501 NotImplemented")
    doctor = shell.run("doctor", f"{bucket.url}/out/")
    assert doctor.status and b"refuses to copy" in doctor.out
    assert stored(bucket, "out") == before and not any(map(is_upload, proxy.requests))


@pytest.mark.parametrize("status", [501, 403])
def test_without_range_copies_parts_pass_the_driver_with_a_note(bucket, proxy, shell, limited, status):
    proxy.answer(status, "Refused", when=is_range_copy, times=None)
    said = succeed(shell, *limited, f"{bucket.url}/out/").err
    assert b"raise -R" in said and b"such parts pass through the driver" in said
    assert bucket.get("out/part-00000") == TEXT and not open_uploads(bucket, "out/part-00000")
    assert b"UploadPartCopy" in succeed(shell, "doctor", f"{bucket.url}/out/").out


def test_parts_are_intact_on_a_server_that_treats_a_range_copy_as_an_upload(rclone_s3, shell, limited):
    server = rclone_s3.fresh()
    shell.env |= server.env
    succeed(shell, *limited, f"{server.url}/out/", "--store", f"{server.url},only_writer")
    assert server.get("out/part-00000") == TEXT


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_an_interrupted_copy_leaves_no_upload(bucket, proxy, shell, limited, number):
    held = proxy.stall(when=is_copy)
    with Running(shell, *limited, f"{bucket.url}/out/") as running:
        assert held.fired.wait(60)
        running.signal(number)
        running.wait()
    assert bool(open_uploads(bucket, "out/part-00000")) == (number == signal.SIGKILL)
    succeed(shell, *[word.replace("--overwrite", "--resume") for word in limited], f"{bucket.url}/out/")
    assert bucket.get("out/part-00000") == TEXT and not open_uploads(bucket, "out/part-00000")


@pytest.mark.parametrize("fault", ["refusal", "outage", "lost request"])
def test_a_failure_of_the_first_copy_leaves_the_old_output(bucket, proxy, fault):
    mr.configure_store(bucket.url, options={"max_retries": 2})
    mr.from_items(["old"]).write_text(f"{bucket.url}/out/", **INLINE)
    old = stored(bucket, "out")
    if fault == "outage":
        rule = proxy.answer(503, "SlowDown", when=lambda request: request.copy_source, skip=1, times=None)
    elif fault == "refusal":
        rule = proxy.answer(507, "XMinioStorageFull", when=is_copy)
    else:
        proxy.answer(504, "GatewayTimeout", when=is_copy)
        rule = proxy.answer(507, "XMinioStorageFull", when=is_copy, skip=1)
        del old["_SUCCESS"]  # the first request may still arrive
    with pytest.raises(mr.OutputExistsError, match="resume"):
        mr.from_items(["new"]).write_text(f"{bucket.url}/out/", **INLINE)
    assert {name: content for name, content in stored(bucket, "out").items() if "_work/" not in name} == old
    rule.release()
    mr.from_items(["new"]).write_text(f"{bucket.url}/out/", resume=True, executor=mr.Inline())
    assert bucket.get("out/part-00000") == b"new\n"


OWN_STORES = b"""
class SmallCopies(FolderStore):
    copy_bytes_max = 0
    copy = mr.Store.copy

class FailsAfterRenaming(FolderStore):
    def move(self, key, to):
        os.replace(self.top / key, self.top / to)
        if (self.top / to).read_text().startswith("new"):
            raise OSError("no answer")
"""
REPLACING = """\
import os, sys, mrcore as mr, own_stores
mr.register_store("parts", getattr(own_stores, sys.argv[1]))
mr.configure_store("parts://", options={"top": os.getcwd()})
for line, flag in ("old", "overwrite"), ("new", "overwrite"), ("new", "resume"):
    try:
        mr.from_items([line]).write_text("parts://b/out/", executor=mr.Local(workers=1), **{flag: True})
    except mr.OutputExistsError:
        print(flag, os.path.exists("b/out/_SUCCESS"))
"""


@pytest.mark.slow
@pytest.mark.parametrize(("store", "said"), [("SmallCopies", ""), ("FailsAfterRenaming", "overwrite False\n")])
def test_own_stores_replace_a_part_of_the_same_size(shell, store, said):
    shell.write("own_stores.py", Path(folder_store.__file__).read_bytes() + OWN_STORES)
    assert python(shell, REPLACING, store) == said
    assert (shell.folder / "b/out/part-00000").read_bytes() == b"new\n" and (shell.folder / "b/out/_SUCCESS").exists()
