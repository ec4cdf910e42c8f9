"""Ordinary set-ups of stores work, those that cannot are named, and a job fetches and writes nothing in vain."""

import base64
import gzip
import json
import random

import pytest

import mrcore as mr
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access
from mrcore.storage.stores.aws_credentials import Keys
from mrcore.storage.stores.s3_signing import encode_query, signed_headers
from mrcore.storage.stores.settings import configure_from_text
from tests.stores.proxy import Proxy
from tests.stores.store_jobs import is_copy, is_delete, python, rows, stored, succeed
from tests.stores.test_web import Site, serving

SUM = "aggregate", "--agg", "sum:n", "-j", "0"
ODD_HEADERS = [
    {"Content-Disposition": 'attachment; filename="données.csv"'}, {"Cache-Control": "é"}, {"x-amz-meta-by": "Zoë"},
    {"Last-Modified": "Tue Sep  1 10:00:00 2026"}, {"Last-Modified": "Tuesday, 01-Sep-26 10:00:00 GMT"},
]  # fmt: skip


@pytest.mark.stores
def test_signatures_are_those_of_botocore():
    import urllib.parse

    from botocore.auth import S3SigV4Auth
    from botocore.awsrequest import AWSRequest
    from botocore.credentials import Credentials

    generator = random.Random(1)
    for _ in range(200):
        key, prefix = ["".join(generator.choices("a/ +%=&?é~*.:'", k=8)) for _ in range(2)]
        query = encode_query({"prefix": prefix, "list-type": "2", "uploads": ""})
        url = (
            f"{generator.choice(['https://s3.host:443', 'http://127.0.0.1:9000'])}/b/{urllib.parse.quote(key)}?{query}"
        )
        keys = Keys("id", "secret", generator.choice([None, "token"]))
        ours = signed_headers("PUT", url, {"x-amz-meta-a": " b  c", "if-none-match": "*"}, "0" * 64, keys, "eu-1", 1e9)
        request = AWSRequest("PUT", url, {name: value for name, value in ours.items() if name != "authorization"})
        request.context["timestamp"] = ours["x-amz-date"]
        signer = S3SigV4Auth(Credentials(*keys), "s3", "eu-1")
        signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        assert ours["authorization"].endswith(f"Signature={signature}")


# ---- rights ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("output", ["out/", "out", "out/one.csv"])
def test_rights_on_one_prefix_are_enough(bucket, proxy, shell, output):
    bucket.put("in/a.csv", rows(9))
    allowed = (f"{bucket.prefix}in/", f"{bucket.prefix}out/")

    def is_outside(request):
        key = request.query.get("prefix", request.path.removeprefix("/bucket/"))
        return not is_delete(request) and not key.startswith(allowed)

    proxy.answer(403, "AccessDenied", when=is_outside, times=None)
    for more in ([], ["--overwrite"]):
        succeed(shell, "convert", f"{bucket.url}/in", "-j", "0", "-o", f"{bucket.url}/{output}", *more)
    assert succeed(shell, *SUM, f"{bucket.url}/out/").out == b"sum_n\n36\n"


@pytest.mark.parametrize(
    ("output", "denied"),
    [
        ("one.txt", lambda request: request.method == "PUT"),
        ("out/", lambda request: request.method == "PUT"),
        ("out/", is_delete),
    ],
    ids=["a single file", "parts", "replacing parts"],
)
def test_missing_rights_fail_before_the_work(bucket, proxy, shell, output, denied):
    program = f"""\
import sys, mrcore as mr
lines = mr.from_items(["a"]).map(lambda line: print("worked") or line)
try:
    lines.write_text("{bucket.url}/{output}", overwrite=True, single={output != "out/"}, executor=mr.Inline())
except mr.OutputExistsError as error:
    print(error)
"""
    assert python(shell, program) == "worked\n"
    before = stored(bucket, "out")
    proxy.answer(403, "AccessDenied", when=denied, times=None)
    said = python(shell, program)
    assert "403 AccessDenied" in said and "worked" not in said
    assert before.items() <= stored(bucket, "out").items()


# ---- regions, headers and keys --------------------------------------------------------------------


@pytest.mark.parametrize(("status", "code"), [(301, "PermanentRedirect"), (400, "AuthorizationHeaderMalformed")])
def test_the_region_of_the_bucket_is_followed_and_passed_on(bucket, proxy, status, code):
    bucket.put("a.csv", rows(3))
    headers = {"x-amz-bucket-region": "eu-west-1"}
    rule = proxy.answer(
        status, code, "", headers, when=lambda one: "/eu-west-1/" not in one.headers["authorization"], times=None
    )
    assert mr.read_csv(f"{bucket.url}/a.csv").size(mr.Inline()) == 3 and rule.hits == 1
    assert '"region": "eu-west-1"' in access.variable_for_workers([bucket.url])[STORES_VARIABLE]


@pytest.mark.parametrize("headers", ODD_HEADERS, ids=str)
@pytest.mark.parametrize("server", ["minio", "azurite"], indirect=True)
def test_a_header_that_is_not_needed_does_not_matter(server, shell, headers):
    server.put("a.csv", rows(4))
    with Proxy(server.endpoint) as proxy:
        proxy.add_headers(headers, times=None)
        shell.env |= server.env
        done = succeed(shell, *SUM, f"{server.url}/a.csv", "--store", f"{server.url},endpoint={proxy.endpoint}")
    assert done.out == b"sum_n\n6\n"


class Transcoding(Site):
    """Objects with ``Content-Encoding: gzip``, as Google Cloud Storage serves them."""

    def do_HEAD(self):  # noqa: N802
        self.do_GET()

    def answer(self, status, body, headers):
        if status >= 300:
            return super().answer(status, b"", headers)
        headers |= {"x-goog-stored-content-encoding": "gzip", "Last-Modified": "Tue, 01 Sep 2026 10:00:00 GMT"}
        self.send_response(status if "gzip" in self.headers.get("Accept-Encoding", "") else 200)
        if "gzip" in self.headers.get("Accept-Encoding", ""):
            headers |= {"Content-Encoding": "gzip", "Content-Length": len(body)}
        else:
            body = gzip.decompress(self.server.files[self.path])
            headers = {name: value for name, value in headers.items() if name != "Content-Range"}
            headers["Connection"] = "close"
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        return self.wfile.write(b"" if self.command == "HEAD" else body)


@pytest.mark.stores
@pytest.mark.parametrize("scheme", ["gs", "http"])
@pytest.mark.parametrize("headers", [{}, {"Content-Disposition": "attachment; filename=\xe9"}], ids=["plain", "odd"])
def test_an_object_that_google_would_decompress_is_read(shell, scheme, headers):
    with serving(Transcoding) as site:
        site.files = {"/bucket/rows": gzip.compress(rows(4))}
        site.headers = headers
        url = "gs://bucket/rows" if scheme == "gs" else f"{site.url}/bucket/rows"
        done = succeed(shell, *SUM, url, "--store", f"gs://bucket,anonymous,endpoint={site.url}")
    assert done.out == b"sum_n\n6\n"


@pytest.mark.stores
@pytest.mark.parametrize("odd_key", ["in//x", "in/./x", "in/../x", "in/a&#1;b", "in/a\x01b", "in/sub//x.csv"])
def test_an_odd_key_matters_only_if_it_is_an_input(shell, odd_key):
    """MinIO takes no such keys, so this is a listing as S3 writes it."""

    class Listing(Site):
        def do_GET(self):  # noqa: N802
            keys = ["in/a.csv", odd_key] if "prefix=in%2F" in self.path and "_work" not in self.path else []
            entries = [f"<Contents><Key>{key}</Key><Size>{len(rows(4))}</Size></Contents>" for key in keys]
            self.server.files[self.path] = f"<ListBucketResult>{''.join(entries)}</ListBucketResult>".encode()
            if self.path == "/bucket/in/a.csv":
                self.server.files[self.path] = rows(4)
            super().do_GET()

        def do_HEAD(self):  # noqa: N802
            self.answer(404, b"", {})

    with serving(Listing) as site:
        store = "--store", f"s3://bucket,anonymous,endpoint={site.url}"
        assert succeed(shell, *SUM, "s3://bucket/in/*.csv", *store).out == b"sum_n\n6\n"
        assert shell.run("wordcount", "s3://bucket/in/", *store).failed(3, "unsupported key", "that excludes it")


def test_keys_may_be_named_like_errors(bucket, shell):
    shell.write("in.csv", b"code,n\nSlowDown,1\nInternalError,2\n")
    for more in ([], ["--overwrite"]):
        succeed(shell, "convert", "in.csv", "--partition-by", "code", "-o", f"{bucket.url}/out/", *more)
    access.put(f"{bucket.url}/InternalError", bytes(11 << 20))  # the answer to its completion has the key
    assert succeed(shell, *SUM, f"{bucket.url}/out/").out == b"sum_n\n3\n"


def test_wasbs_is_azure(azurite, shell):
    server = azurite.fresh()
    server.put("a.csv", rows(4))
    shell.env |= server.env
    url = f"wasbs://bucket@{server.env['AZURE_STORAGE_ACCOUNT_NAME']}.blob.core.windows.net/{server.prefix}"
    succeed(shell, "convert", f"{url}a.csv", "-o", f"{url}b.csv")
    assert server.get("b.csv") == rows(4)


@pytest.mark.parametrize(
    ("server", "status", "code"),
    [("minio", 403, "InvalidObjectState"), ("azurite", 409, "BlobArchived")],
    indirect=["server"],
)
def test_an_archived_object_is_named(server, shell, status, code):
    server.put("a.csv", rows(4))
    with Proxy(server.endpoint) as proxy:
        proxy.answer(status, code, when=lambda request: request.method == "GET" and "a.csv" in request.path, times=None)
        shell.env |= server.env
        done = shell.run(*SUM, f"{server.url}/", "--store", f"{server.url},endpoint={proxy.endpoint}")
    assert done.failed(3, "a.csv", "archived: restore it")


@pytest.mark.stores
@pytest.mark.parametrize("kind", ["external_account", "impersonated_service_account"])
def test_an_unsupported_kind_of_credential_is_named(shell, kind):
    shell.write("credentials.json", json.dumps({"type": kind}).encode())
    shell.env["GOOGLE_APPLICATION_CREDENTIALS"] = str(shell.folder / "credentials.json")
    done = shell.run("wordcount", "gs://bucket/a", "--store", f"gs://bucket,endpoint={shell.env['http_proxy']}")
    assert done.failed(3, f"of the type {kind} are not supported", "service account")


# ---- encryption -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "option",
    [
        "sse_kms_key_id=alias/a",
        "aws_sse_bucket_key_enabled=true",
        "authority_host=h",
        "proxy_url=http://proxy:3128",
        "federated_token_file=/run/token",
        "hadoop.security.authentication=kerberos",
    ],
)
def test_non_secret_settings_may_be_arguments(monkeypatch, option):
    monkeypatch.setenv(STORES_VARIABLE, "")
    configure_from_text(f"s3://b,{option}")
    for secret in ("sse_customer_key_base64=a", "encryption_key=a", "proxy_url=http://u:p@proxy", "sas_key=a"):
        with pytest.raises(mr.UsageError, match="other users can see"):
            configure_from_text(f"s3://b,{option},{secret}")


KMS_HEADERS = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "alias/team"}


@pytest.mark.parametrize(
    ("options", "variables"),
    [
        ({"server_side_encryption": "aws:kms", "sse_kms_key_id": "alias/team"}, {}),
        ({"aws_sse_kms_key_id": "alias/team"}, {}),
        ({}, {"AWS_SERVER_SIDE_ENCRYPTION": "aws:kms", "AWS_SSE_KMS_KEY_ID": "alias/team"}),
        ({"default_headers": KMS_HEADERS | {"cookie": "private"}}, {}),
    ],
    ids=["options", "a key alone", "variables", "headers"],
)
def test_a_worker_encrypts_as_its_driver_does(bucket, proxy, monkeypatch, options, variables):
    with monkeypatch.context() as driver:
        for name, value in variables.items():
            driver.setenv(name, value)
        mr.configure_store("s3://bucket", options=options)
        access.refresh()
        sent = access.variable_for_workers([bucket.url])[STORES_VARIABLE]
    monkeypatch.setenv(STORES_VARIABLE, sent)
    access.refresh()
    proxy.answer(403, "AccessDenied", times=None)  # this MinIO has no KMS
    url = f"{bucket.url}/a"
    for write in (
        lambda: access.put(url, b"small"),
        lambda: access.put(url, bytes(11 << 20)),
        lambda: access.put_new(url, b""),
        lambda: access.move(url, f"{url}2"),
    ):
        with pytest.raises(mr.OutputExistsError):
            write()
    assert len(proxy.requests) == 4 and is_copy(proxy.requests[-1]) and "private" not in sent
    assert all(KMS_HEADERS.items() <= request.headers.items() for request in proxy.requests)


@pytest.mark.parametrize(
    ("server", "option"), [("minio", "sse_customer_key_base64"), ("azurite", "encryption_key")], indirect=["server"]
)
def test_a_worker_without_the_customers_key_writes_nothing(server, monkeypatch, option):
    key = base64.b64encode(bytes(range(32))).decode()
    monkeypatch.setenv(STORES_VARIABLE, "")
    mr.configure_store(server.url, options={option: key})
    access.refresh()
    sent = access.variable_for_workers([f"{server.url}/a"])[STORES_VARIABLE]
    monkeypatch.setenv(STORES_VARIABLE, sent)
    access.refresh()
    with pytest.raises(mr.UsageError, match="forward"):
        access.put(f"{server.url}/a", b"text")
    assert key not in sent and server.keys() == []


# ---- partitions -----------------------------------------------------------------------------------


@pytest.mark.parametrize("part", ["y=1/", "y=1", "y=1/m=1/", "y=1/*/*.csv", "y=1/m=1/part-*", "y=1/**/*.csv"])
def test_a_partition_of_an_unfinished_output_is_refused(bucket, proxy, shell, part):
    shell.write("in.csv", b"y,m,n\n1,1,1\n1,2,0\n")
    write = "convert", "in.csv", "--partition-by", "y", "--partition-by", "m", "-o", f"{bucket.url}/out/"
    rule = proxy.answer(
        403, "AccessDenied", when=lambda request: is_copy(request) and "m=2" in request.path, times=None
    )
    assert shell.run(*write).failed(4, "403")
    assert shell.run(*SUM, f"{bucket.url}/out/{part}").failed(3, "unfinished job", f"{bucket.url}/out/", "--resume")
    rule.release()
    succeed(shell, *write, "--resume")
    assert succeed(shell, *SUM, f"{bucket.url}/out/{part}").out == b"sum_n\n1\n"


@pytest.fixture(params=["csv", "jsonl", "parquet"])
def partitioned(request, bucket, tmp_path):
    """The reader of a table with the partition columns ``y`` and ``m``, its URL, and a local copy."""
    pa = pytest.importorskip("pyarrow")
    table = [{"y": y, "m": m, "n": 100 * y + 10 * m + n} for y in range(3) for m in range(3) for n in range(2)]
    for place in (f"{bucket.url}/t/", tmp_path / "t"):
        getattr(mr.from_arrow(pa.Table.from_pylist(table)), f"write_{request.param}")(
            place, partition_by=["y", "m"], executor=mr.Inline()
        )
    return getattr(mr, f"read_{request.param}"), f"{bucket.url}/t/", tmp_path / "t"


def fetched_partitions(proxy):
    return {request.path.split("/t/")[1].rpartition("/")[0] for request in proxy.requests if "/m=" in request.path}


Y = mr.col("y")
M = mr.col("m")
N = mr.col("n")
ALL = {f"y={y}/m={m}" for y in range(3) for m in range(3)}
QUERIES = {
    "two filters": (lambda rows: rows.filter(Y == 1).filter(M == 2), {"y=1/m=2"}),
    "beside another column": (lambda rows: rows.filter(N > 120, y=1, m=2), {"y=1/m=2"}),
    "a set": (lambda rows: rows.filter(Y.is_in([0, 2]) & (M < 1)), {"y=0/m=0", "y=2/m=0"}),
    "no partition": (lambda rows: rows.filter(Y == 7), {"y=0/m=0"}),  # which tells the columns
    "two branches": (lambda rows: rows.filter(y=1, m=1).union(rows.filter(y=2, m=2)), {"y=1/m=1", "y=2/m=2"}),
    "or": (lambda rows: rows.filter((Y == 1) | (N == 0)), ALL),
    "an aggregate": (lambda rows: rows.filter((Y == 1) & (N.mean() < N)), ALL),
    "a window": (lambda rows: rows.filter((Y == 1) & (N.max().over("m") == N)), ALL),
    "a later filter": (lambda rows: rows.filter(N.mean() < N).filter(Y == 1), ALL),
}


@pytest.mark.parametrize("name", QUERIES)
def test_a_filter_fetches_no_other_partition(partitioned, proxy, name):
    read, url, folder = partitioned
    query, needed = QUERIES[name]
    proxy.reset()
    assert query(read(url)).collect(mr.Inline()) == query(read(folder)).collect(mr.Inline())
    assert fetched_partitions(proxy) == needed


def test_a_filter_of_the_command_fetches_no_other_partition(partitioned, proxy, shell):
    proxy.reset()
    assert (
        succeed(shell, *SUM, partitioned[1], "--where", "n > 120 and y = 1", "--where", "m = 2").out == b"sum_n\n121\n"
    )
    assert fetched_partitions(proxy) == {"y=1/m=2"}


def test_a_filtered_dataset_sees_partitions_that_come_later(bucket):
    bucket.put("t/day=1/a.csv", b"n\n1\n")
    bucket.put("t/day=2/a.csv", b"n\n2\n")
    recent = mr.read_csv(f"{bucket.url}/t/").filter(mr.col("day") > 1).select(mr.sum("n"))
    assert recent.collect(mr.Inline()) == [{"n": 2}]
    bucket.put("t/day=3/a.csv", b"n\n4\n")
    assert recent.collect(mr.Inline()) == [{"n": 6}]
