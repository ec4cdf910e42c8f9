"""Buckets with Object Lock, narrow rights, storage classes or no conditional writes, and the advice of their errors."""

import json
import re
import shlex
import uuid

import pytest

import mrcore as mr
from mrcore.storage.stores import access
from tests.stores.servers import BUCKET
from tests.stores.store_jobs import rows, succeed
from tests.stores.test_secrets import session_keys

SMALL = b"a\nb\n"
LARGE = SMALL + (b"x" * 1023 + b"\n") * (11 << 10)  # is uploaded in parts
SIZES = pytest.mark.parametrize("text", [SMALL, LARGE], ids=["small", "large"])
SINGLE_FILE_RIGHTS = ["s3:PutObject", "s3:GetObject", "s3:AbortMultipartUpload"]
CONVERT = "convert", "-j", "0", "in.csv", "-o"


def is_upload(request):
    return request.method == "PUT" and not request.copy_source


def restrict(shell, proxy, bucket, actions):
    """Gives commands only these rights. MinIO admits that a key is absent, so the proxy answers for it as AWS does."""
    statement = {"Effect": "Allow", "Action": actions, "Resource": [f"arn:aws:s3:::{BUCKET}/{bucket.prefix}out.csv"]}
    shell.env |= session_keys(bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    proxy.answer(
        403, "AccessDenied", when=lambda request: request.method in ("GET", "HEAD") and not bucket.keys(), times=None
    )


def test_a_bucket_with_object_lock_can_be_written(bucket, proxy, shell):
    name = f"locked-{uuid.uuid4().hex[:8]}"
    bucket.client.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    bucket.client.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=lock)
    shell.write("in.csv", LARGE)
    for output in ("out.csv", "out/", "out/"):
        succeed(shell, *CONVERT, f"s3://{name}/{output}", "--overwrite")
    succeed(shell, "doctor", f"s3://{name}/")
    result = bucket.client.get_object(Bucket=name, Key="out.csv")
    assert result["ObjectLockMode"] == "GOVERNANCE" and result["Body"].read() == LARGE
    assert all("content-md5" in request.headers for request in filter(is_upload, proxy.requests))


def test_checksums_can_be_turned_off(bucket, proxy, monkeypatch):
    monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")
    access.refresh()
    access.put(f"{bucket.url}/a", LARGE)
    for request in proxy.requests:
        assert "content-md5" not in request.headers and len(request.headers["x-amz-content-sha256"]) == 64


@SIZES
def test_results_get_the_storage_class_and_all_objects_the_acl(bucket, proxy, shell, text):
    shell.write("in.csv", text)
    for output in ("out.csv", "out/"):
        store = "s3://bucket,storage_class=REDUCED_REDUNDANCY,acl=private"
        succeed(shell, *CONVERT, f"{bucket.url}/{output}", "--store", store, "-j", "2")
    listed = bucket.client.list_objects_v2(Bucket=BUCKET, Prefix=bucket.prefix)["Contents"]
    assert {entry["StorageClass"] for entry in listed} == {"REDUCED_REDUNDANCY"}
    for request in proxy.requests:
        creates = (request.method, [*request.query]) in (("PUT", []), ("POST", ["uploads"]))
        assert ("x-amz-acl" in request.headers) == creates
        if "/_work/" in request.path and ".probe." not in request.path:
            assert "x-amz-storage-class" not in request.headers, request


@pytest.mark.parametrize("output", ["out.csv", "out/"])
def test_a_class_that_the_store_lacks_fails_before_the_work(bucket, output):
    mr.configure_store(bucket.url, options={"storage_class": "GLACIER"})
    lines = mr.from_items(["a"]).map(lambda line: 1 / 0)
    with pytest.raises(mr.OutputExistsError, match="InvalidStorageClass"):
        lines.write_text(f"{bucket.url}/{output}", single=output != "out/", executor=mr.Inline())
    assert bucket.keys() == []
    access.put(f"{bucket.url}/out/_manifest.json", b"{}")  # which is never archived


@SIZES
@pytest.mark.parametrize("may_read", [True, False])
def test_a_single_file_needs_no_listing_and_replaces_nothing(bucket, proxy, shell, text, may_read):
    restrict(shell, proxy, bucket, [action for action in SINGLE_FILE_RIGHTS if may_read or "Get" not in action])
    shell.write("in.csv", text)
    command = *CONVERT, f"{bucket.url}/out.csv"
    assert shell.run(*command, "--store", "s3://bucket,only_writer").failed(4, "cannot tell whether", "--overwrite")
    assert (b"grant s3:GetObject" in succeed(shell, *command).err) != may_read
    assert bucket.get("out.csv") == text
    bucket.put("out.csv", b"old\n")
    assert shell.run(*command).failed(4, "output exists") and bucket.get("out.csv") == b"old\n"
    succeed(shell, *command, "--overwrite")
    assert bucket.get("out.csv") == text


@SIZES
def test_a_conditional_write_survives_a_lost_response(bucket, proxy, shell, text):
    restrict(shell, proxy, bucket, SINGLE_FILE_RIGHTS)
    shell.write("in.csv", text)
    rule = proxy.lose_answer(when=lambda request: request.if_none_match)
    succeed(shell, *CONVERT, f"{bucket.url}/out.csv")
    assert rule.hits == 1 and bucket.get("out.csv") == text


def test_a_listing_tells_an_absent_key_from_a_forbidden_one(bucket, proxy):
    bucket.put("ab", SMALL)
    proxy.answer(403, "AccessDenied", when=lambda request: "list-type" not in request.query, times=None)
    assert access.head(f"{bucket.url}/a") is None
    with pytest.raises(mr.InputError, match="403 AccessDenied"):
        access.head(f"{bucket.url}/ab")


@pytest.mark.parametrize("output", ["out.csv", "out/"])
def test_only_writer_is_advised_and_sends_no_condition(bucket, proxy, shell, output):
    rule = proxy.answer(
        501, "NotImplemented", when=lambda request: request.if_none_match or request.if_match, times=None
    )
    shell.write("in.csv", SMALL)
    shell.env["AWS_ENDPOINT_URL"] = shell.env["http_proxy"]  # where nothing listens
    command = *CONVERT, f"{bucket.url}/{output}", "--store", f"{bucket.url},endpoint={proxy.endpoint}"
    advice = shlex.split(re.search(r"--store \S+", shell.run(*command).err.decode())[0])
    succeed(shell, *command, *advice)
    assert shell.run(*command, *advice).failed(4, "output exists")
    succeed(shell, *command, *advice, "--overwrite")
    succeed(shell, "doctor", bucket.url, *advice)
    assert rule.hits == 1


@pytest.mark.parametrize("words", [["URL/a b.csv"], ["URL/"], ["URL/*.csv"], ["in.csv", "-o", "URL/out/"]], ids=str)
def test_the_advised_doctor_checks_the_same_place_with_the_same_settings(bucket, proxy, shell, words):
    bucket.put("a b.csv", rows(3))
    shell.write("in.csv", rows(3))
    shell.env["AWS_ENDPOINT_URL"] = shell.env["http_proxy"]
    rule = proxy.answer(403, "AccessDenied", times=None)
    words = [word.replace("URL", bucket.url) for word in words]
    done = shell.run("convert", *words, "--store", f"{bucket.url},endpoint={proxy.endpoint}")
    rule.release()
    report = succeed(shell, *shlex.split(done.err.decode().partition(" with mrcore ")[2])).out.decode()
    assert (f"under {bucket.url}/out/" if "-o" in words else f"byte 1 of {bucket.url}/a b.csv") in report
