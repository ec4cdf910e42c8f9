"""Every kind of request survives every kind of passing fault, and a longer outage interrupts a job."""

import io
import itertools
import signal
import threading

import pytest

import mrcore as mr
from mrcore.storage.stores import access, base, lease, object_reader, retries
from tests.stores.faults import FAULTS
from tests.stores.proxy import Proxy
from tests.stores.store_jobs import Running, is_copy, is_delete, is_upload, python, rows, stored

LARGE = bytes(range(256)) * (11 << 12)  # 11 MiB, which takes three parts


def open_uploads(proxy):
    """Returns the uploads that have got a part, and were neither completed nor aborted."""
    requests = [request for request in proxy.requests if "uploadId" in request.query]
    ended = {
        request.query["uploadId"] for request in requests if request.method != "PUT" and request.status in (200, 204)
    }
    return {request.query["uploadId"] for request in requests} - ended


@pytest.mark.parametrize("fault", FAULTS)
def test_each_request_is_repeated_after_each_fault(bucket, proxy, fault):
    seen = set()

    def is_first_try(request):
        identity = (request.method, request.path, *sorted(request.query.items()), request.copy_source)
        return identity not in seen and not seen.add(identity)

    FAULTS[fault](proxy, when=is_first_try, times=None)
    url = bucket.url
    access.put(f"{url}/small", b"x" * 100)
    access.put(f"{url}/large", LARGE)
    assert access.put_new(f"{url}/new", b"mine")
    access.move(f"{url}/small", f"{url}/copy")
    listed = {one.url: one for one in access.list_folder(f"{url}/", deep=True)}
    assert access.head(f"{url}/large") == listed[f"{url}/large"]
    assert access.read_range(listed[f"{url}/large"], 5, 70_000) == LARGE[5:70_000]
    access.delete([f"{url}/small", f"{url}/absent"])
    assert {key: bucket.get(key) for key in bucket.keys("")} == {"copy": b"x" * 100, "large": LARGE, "new": b"mine"}
    assert sum(request.bytes_up for request in proxy.requests) < 2.1 * len(LARGE)  # the upload did not begin anew
    assert not open_uploads(proxy)


@pytest.mark.parametrize("fault", ["503 SlowDown", "reset", "cut in the body", "lost answer"])
def test_requests_to_azure_are_repeated_too(azurite, monkeypatch, fault):
    server = azurite.fresh()
    turns = itertools.cycle([True, False])
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", 0.001)
    with Proxy(azurite.endpoint) as proxy:
        for name, value in (server.env | {"AZURE_STORAGE_ENDPOINT": proxy.endpoint}).items():
            monkeypatch.setenv(name, value)
        access.refresh()
        rule = FAULTS[fault](proxy, when=lambda _: next(turns), times=None)
        assert access.put_new(f"{server.url}/a", b"x" * 100)
        access.move(f"{server.url}/a", f"{server.url}/b")
        access.delete([f"{server.url}/a"])
        (listed,) = access.list_folder(f"{server.url}/", deep=True)
        assert access.read_small(listed, 100) == b"x" * 100
    assert server.keys() == ["b"] and rule.hits >= 4


def test_only_the_page_of_a_listing_is_repeated(bucket, proxy):
    for number in range(1001):
        bucket.put(f"{number:04}", b"")
    proxy.cut(100, when=lambda request: "continuation-token" in request.query)
    assert len(access.list_folder(f"{bucket.url}/", deep=True)) == 1001
    assert ["continuation-token" in request.query for request in proxy.requests] == [False, True, True]


def test_an_interrupted_read_resumes_at_its_offset(bucket, proxy):
    bucket.put("a", LARGE[:10_000])
    one = access.head(f"{bucket.url}/a")
    proxy.cut(3000, times=None)
    assert access.read_small(one, 10_000) == LARGE[:10_000]
    assert [request.range for request in proxy.requests[1:]] == [f"bytes={at}-9999" for at in (0, 3000, 6000, 9000)]


def test_an_error_inside_an_answer_of_200_is_repeated(bucket, proxy):
    bucket.put("a", b"text")
    proxy.answer(200, "InternalError", when=is_copy)
    access.move(f"{bucket.url}/a", f"{bucket.url}/b")
    assert bucket.get("b") == b"text"


@pytest.mark.parametrize("header", ["7", "Tue, 01 Sep 2026 10:00:07 GMT"])
def test_retry_after_sets_the_pause(bucket, proxy, monkeypatch, header):
    pauses = []
    monkeypatch.setattr(retries, "pause", lambda seconds: not pauses.append(seconds))
    proxy.answer(503, "SlowDown", headers={"Retry-After": header, "Date": "Tue, 01 Sep 2026 10:00:00 GMT"})
    assert access.head(f"{bucket.url}/a") is None and pauses == [7]


def test_an_upload_that_fails_is_aborted(bucket, proxy):
    proxy.answer(403, "AccessDenied", when=lambda request: request.query.get("partNumber") == "3", times=None)
    with pytest.raises(mr.OutputExistsError, match="403"):
        access.put(f"{bucket.url}/a", LARGE)
    assert not open_uploads(proxy) and bucket.keys() == []


@pytest.mark.parametrize(("output", "workers"), [("one.txt", "0"), ("parts/", "0"), ("parts/", "2")])
def test_ctrl_c_aborts_an_upload(bucket, proxy, shell, output, workers):
    shell.write("in.txt", (b"x" * 99 + b"\n") * (3 * base.PART_BYTES // 100))
    held = proxy.stall(when=lambda request: request.query.get("partNumber") == "2", times=None)
    with Running(shell, "sort", "in.txt", "-j", workers, "-o", f"{bucket.url}/{output}") as running:
        assert held.fired.wait(60)
        running.signal(signal.SIGINT)
        assert running.wait().status in (130, -signal.SIGINT)
    assert not open_uploads(proxy)
    held.release()
    assert shell.run("sort", "in.txt", "--overwrite", "-o", f"{bucket.url}/{output}").status == 0


JOB = """\
import sys, mrcore as mr

def first_byte(line):
    with open("calls", "ab") as file:
        file.write(line[:1])
    return line[:1]

mr.configure_store("s3://", options={"max_retries": 1})
lines = mr.read_text(sys.argv[1] + "/in/").map(first_byte)
try:
    lines.write_text(sys.argv[1] + "/out/", resume=True, split="file", executor=mr.Local(workers=1))
except mr.StoreUnavailableError as error:
    print(error.exit_code, error)
"""


@pytest.mark.parametrize(
    ("fails", "status", "code", "exit_code"),
    [
        (lambda request: "/in/" in request.path, 503, "SlowDown", 3),
        (is_upload, 500, "InternalError", 4),
        (lambda request: "/in/" in request.path, 400, "ExpiredToken", 3),
        (lambda request: True, 503, "SlowDown", 3),
    ],
    ids=["reads", "uploads", "expired credentials", "everything"],
)
def test_finished_tasks_stay_through_an_outage(bucket, proxy, shell, fails, status, code, exit_code):
    for number in range(6):
        bucket.put(f"in/{number}", b"%d" % number + b"x" * 300_000 + b"\n")
    third_upload = proxy.after(lambda _: None, when=is_upload, skip=2)
    rule = proxy.answer(
        status,
        code,
        when=lambda request: (
            third_upload.hits
            and fails(request)
            and not (is_upload(request) and sum(map(is_upload, proxy.requests)) == 3)
        ),
        times=None,
    )
    said = python(shell, JOB, bucket.url)
    assert said.startswith(f"{exit_code} ") and code in said and "resume=True" in said
    rule.release()
    (shell.folder / "calls").unlink()
    assert python(shell, JOB, bucket.url) == ""
    assert (shell.folder / "calls").read_bytes() == b"345"
    parts = [content for name, content in sorted(stored(bucket, "out").items()) if name.startswith("part-")]
    assert b"".join(parts) == b"0\n1\n2\n3\n4\n5\n"


def test_no_plan_depends_on_an_outage(bucket, proxy):
    """Planning does without what it cannot read. Each of its requests fails once here, and is not repeated."""
    pa = pytest.importorskip("pyarrow")
    import pyarrow.parquet as pq

    pq.write_table(pa.table({"k": ["007", "08"], "n": [1, 2]}), file := io.BytesIO())
    bucket.put("t/a.parquet", file.getvalue())
    mr.read_parquet(f"{bucket.url}/t/").write_csv(f"{bucket.url}/out/", partition_by="k", executor=mr.Inline())
    mr.configure_store("s3://", options={"max_retries": 0})

    def query():
        object_reader.clear_cache()
        written = mr.read_csv(f"{bucket.url}/out/").join(mr.read_parquet(f"{bucket.url}/t/"), on="k")
        return written.group_by("k").agg(total=mr.sum("n")).sort_by("k").collect(mr.Inline())

    proxy.reset()
    assert query() == [{"k": "007", "total": 1}, {"k": "08", "total": 2}]
    for passed in range(len(proxy.requests)):
        rule = proxy.answer(503, "SlowDown", skip=passed)
        with pytest.raises(mr.StoreUnavailableError):
            query()
        rule.release()


def test_a_commit_repeats_no_request_after_it_has_lost_its_lease(bucket, proxy, monkeypatch):
    bucket.put("in/a.csv", rows(9))
    job = mr.read_csv(f"{bucket.url}/in/")
    job.write_csv(f"{bucket.url}/out/", executor=mr.Inline())
    before = stored(bucket, "out")
    monkeypatch.setattr(access, "GUARD_S", 0)
    monkeypatch.setattr(lease, "RENEW_S", 600)
    taken_over = threading.Event()

    def take_over(_):
        bucket.put("out/_work/lease-2", b"{}")
        taken_over.set()

    proxy.before(take_over, when=is_delete, skip=1)  # the first only tries the right
    proxy.answer(503, "SlowDown", when=is_delete, skip=1)
    with pytest.raises(mr.OutputExistsError, match="taken over"):
        job.write_csv(f"{bucket.url}/out/", overwrite=True, executor=mr.Inline())
    assert taken_over.is_set() and before.items() <= stored(bucket, "out").items()
