"""Requests go where botocore sends them, and never to another bucket than the URL names."""

import contextlib
import os
import random
import urllib.request
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.base.urls import split_url
from mrcore.storage.stores import s3_address
from mrcore.storage.stores.http_client import HttpClient
from mrcore.storage.stores.http_routes import Router
from mrcore.storage.stores.s3 import open_bucket
from mrcore.storage.stores.s3_requests import Bucket
from tests.stores.store_jobs import succeed
from tests.stores.test_credentials import KEYS, aws_file
from tests.stores.test_executors import Cluster
from tests.stores.test_http_proxies import tls  # noqa: F401 - a fixture
from tests.stores.test_web import COUNTED, SPLIT, TEXT, Site, serving

pytestmark = pytest.mark.stores  # for the client libraries

VIRTUAL = "virtual_hosted_style_request"
ARN = "arn:aws:s3:eu-west-1:123456789012:accesspoint/sales"
BUCKETS = [
    *["shop"] * 6,
    "shop.example",
    "Old_Shop",
    "my-shop-s3alias",
    "us-east-1",
    ARN,
    ARN.replace("/", ":"),
    "arn:aws:s3-outposts:eu-west-1:123456789012:outpost/op-01/accesspoint/sales",
    "arn:aws:s3-object-lambda:eu-west-1:123456789012:accesspoint/sales",
]
REGIONS = [
    "us-east-1",
    "eu-west-1",
    "ap-southeast-2",
    "cn-north-1",
    "us-gov-west-1",
    "us-iso-east-1",
    "eusc-de-east-1",
    "auto",
    "aws-global",
    "fips-us-east-2",
]
ENDPOINTS = ["http://127.0.0.1:9000", "https://store.test", "http://store.test:81/", "https://gateway.test/s3"]
SWITCH = ["true", "false", "True"]
VARIABLES = {
    "AWS_ENDPOINT_URL": ENDPOINTS,
    "AWS_ENDPOINT_URL_S3": ENDPOINTS,
    "AWS_USE_FIPS_ENDPOINT": SWITCH,
    "AWS_USE_DUALSTACK_ENDPOINT": SWITCH,
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": SWITCH,
    "AWS_S3_USE_ARN_REGION": SWITCH,
    "AWS_S3_US_EAST_1_REGIONAL_ENDPOINT": ["regional"],
}
PROFILE = {
    "region": REGIONS,
    "endpoint_url": ENDPOINTS,
    "services": ["own"],
    "use_fips_endpoint": SWITCH,
    "use_dualstack_endpoint": SWITCH,
    "ignore_configured_endpoint_urls": SWITCH,
    "defaults_mode": ["standard"],
}
FOR_S3 = {
    "addressing_style": ["virtual", "path", "auto"],
    "use_accelerate_endpoint": SWITCH,
    "use_dualstack_endpoint": SWITCH,
}


class NotSentError(Exception):
    pass


def stop(url, headers):
    headers = {name.lower(): os.fsdecode(value) for name, value in headers.items()}
    scope = headers["authorization"].split("/")[2:4]
    raise NotSentError(url.partition("?")[0], scope, headers.get("x-amz-copy-source"))


def request_of(call, *arguments, **named):
    with pytest.raises(NotSentError) as stopped:
        list(call(*arguments, **named))
    return stopped.value.args


@pytest.fixture
def offline(monkeypatch):
    """Stops each request of ours. Sessions share their models of services, which take most of the time to load."""
    from botocore import loaders, session

    loader = loaders.create_loader()
    monkeypatch.setattr(session, "create_loader", lambda _: loader)
    monkeypatch.setattr(HttpClient, "send", lambda self, method, url, headers, *_: stop(url, headers))
    monkeypatch.setattr(Bucket, "check_address", lambda self: None)
    for name, value in KEYS.items():
        monkeypatch.setenv(name, value)
    Path("~/.aws").expanduser().mkdir()


def set_up(generator, patch):
    """Sets variables and writes profiles at random, and returns them."""
    share = generator.choice([0.03, 0.1, 0.25])

    def some(table, share):
        return {name: generator.choice(values) for name, values in table.items() if generator.random() < share}

    def lines(table, share, indent=""):
        return "".join(f"{indent}{name} = {value}\n" for name, value in some(table, share).items())

    variables = some(VARIABLES, share) | some({"AWS_DEFAULT_REGION": REGIONS, "AWS_PROFILE": ["team"]}, 0.6)
    profile = variables.get("AWS_PROFILE", "default")
    credentials = f"[{profile}]\n{lines(PROFILE, share / 2)}"
    config = f"[profile {profile}]\n{lines(PROFILE, share)}"
    if for_s3 := lines(FOR_S3, 2 * share, "  "):
        config += f"s3 =\n{for_s3}"
    if "services" in config + credentials:
        config += "[services own]\ns3 =\n  endpoint_url = https://own.test\n"
    Path("~/.aws/config").expanduser().write_text(config)
    Path("~/.aws/credentials").expanduser().write_text(credentials)
    for name, value in variables.items():
        patch.setenv(name, value)
    return variables, config, credentials


def requests_of_botocore(bucket, key):
    from botocore.session import Session

    client = Session().create_client("s3")
    client.meta.events.register("before-send", lambda request, **_: stop(request.url, request.headers))
    copy = request_of(client.copy_object, Bucket=bucket, Key=key, CopySource={"Bucket": bucket, "Key": key})
    return copy, request_of(client.list_objects_v2, Bucket=bucket)


@pytest.mark.parametrize("seed", range(8))
def test_requests_are_those_of_botocore(offline, monkeypatch, seed):
    from botocore.exceptions import BotoCoreError

    generator = random.Random(seed)
    for _ in range(50):
        bucket = generator.choice(BUCKETS)
        root, key = split_url(f"{generator.choice(['s3', 's3a'])}://{bucket}/a b/é+%")
        with monkeypatch.context() as driver:
            setup = set_up(generator, driver)
            try:
                expected = requests_of_botocore(bucket, key)
            except BotoCoreError as error:
                if "Accelerate" not in str(error):  # with an endpoint, that is ignored with a note
                    with pytest.raises(mr.UsageError, match="no address"):
                        open_bucket(root, mr.StoreSettings())
                continue
            store = open_bucket(root, mr.StoreSettings())
        with monkeypatch.context() as worker:
            set_up(generator, worker)  # which must not matter
            worker.setattr(s3_address, "open_session", None)
            for client in store, open_bucket(root, store.settings_for_workers(mr.StoreSettings())):
                assert (request_of(client.copy, key, key), request_of(client.list, "", True)) == expected, setup


@pytest.mark.parametrize(
    "setting", ["", "use_fips_endpoint=true", "s3=\n addressing_style=path", "s3=\n use_accelerate_endpoint=true"]
)
@pytest.mark.parametrize("bucket", ["shop", "a.us-east-1.b"])
def test_an_address_moved_to_a_region_equals_one_resolved_for_that_region(offline, setting, bucket):
    Path("~/.aws/config").expanduser().write_text(f"[default]\n{setting}\n")
    bucket = "shop" if "accelerate" in setting else bucket
    first, second = [
        s3_address.resolve_address(bucket, mr.StoreSettings(region=region), {}) for region in ("us-east-1", "us-west-2")
    ]
    assert first.in_region("us-west-2") == second


def test_ignored_settings_are_named_once(offline, capsys):
    config = "[default]\nca_bundle=absent.pem\ns3=\n signature_version=s3\n use_accelerate_endpoint=true\n"
    Path("~/.aws/config").expanduser().write_text(config)
    for bucket in ("first", "second"):
        open_bucket(f"s3://{bucket}", mr.StoreSettings("https://minio_1"))
    notes = capsys.readouterr().err
    assert [notes.count(name) for name in ("absent.pem", "signature_version", "use_accelerate_endpoint")] == [1, 1, 1]


@pytest.mark.parametrize(
    ("endpoint", "url"),
    [
        ("https://store.test", "https://shop.store.test/a"),
        ("https://shop.store.test/", "https://shop.store.test/a"),
        ("https://shop.s3.eu-west-1.amazonaws.com", "https://shop.s3.eu-west-1.amazonaws.com/a"),
        ("http://127.0.0.1:9000/shop", "http://127.0.0.1:9000/shop/a"),
        ("http://127.0.0.1:9000", None),
        ("https://store.test/reports", None),
        ("https://shop.old.s3.amazonaws.com", None),
        ("https://reports.storage.googleapis.com", None),
    ],
)
def test_virtual_host_addressing_at_an_endpoint_reaches_only_the_named_bucket(offline, endpoint, url):
    settings = mr.StoreSettings(endpoint, options={VIRTUAL: True})
    if url:
        assert request_of(open_bucket("s3://shop", settings).head, "a")[0] == url
    else:
        with pytest.raises(mr.UsageError, match="another bucket"):
            open_bucket("s3://shop", settings)


@pytest.mark.parametrize("client", ["", ",checksum_algorithm=sha256"], ids=["ours", "obstore"])
def test_no_other_bucket_is_written(minio, shell, client):
    """This MinIO knows no virtual hosts. It is its own proxy, so no name is looked up."""
    server = minio.fresh()
    server.put("a.csv", b"n\n1\n")
    shell.write("b.csv", b"n\n2\n")
    shell.env |= server.env | {"http_proxy": server.endpoint}
    write = "convert", "b.csv", "-j0", "--overwrite", "--store"
    for setting in (f"store.test,{VIRTUAL}=1", f"scratch.test,{VIRTUAL}=1", "store.test/bucket"):
        output = f"s3a://scratch/bucket/{server.prefix}a.csv"
        assert shell.run(*write, f"s3a://,endpoint=http://{setting}{client}", "-o", output).failed(2, "another bucket")
    assert server.get("a.csv") == b"n\n1\n"
    for setting in (server.endpoint, f"{server.endpoint}/bucket,{VIRTUAL}=1"):
        succeed(shell, *write, f"s3://,endpoint={setting}{client}", "-o", f"{server.url}/out/")
        assert succeed(shell, "convert", "-j0", f"{server.url}/out/").out == b"n\n2\n"


@pytest.mark.parametrize(
    ("url", "setting", "said"),
    [
        ("abfss://box@team.dfs.core.windows.net", "endpoint=http://127.0.0.1:1,container_name=other", "container"),
        ("abfss://box@team.dfs.core.windows.net", "endpoint=https://other.blob.core.test", "another account"),
        ("az://box", "account_name=team,endpoint=https://team.blob.core.test/other", "names a container"),
        ("az://box", "account_name=team,endpoint=http://127.0.0.1:1/team/other", "names a container"),
        ("gs://box", "endpoint=https://other.storage.googleapis.com.test", "names a bucket"),
        ("s3://..", "endpoint=http://127.0.0.1:1", "invalid name"),
    ],
)
def test_a_setting_that_names_another_place_is_refused(shell, url, setting, said):
    assert shell.run("wordcount", "-j0", f"{url}/a", "--store", f"{url},anonymous,{setting}").failed(2, said)


@pytest.mark.parametrize("excluded", ["", "store.test:81", ".test:81", "store.test:8", "[::1]:81", "[::1]", "a, test"])
@pytest.mark.parametrize("host", ["store.test", "[::1]"])
def test_proxies_are_those_of_urllib(monkeypatch, excluded, host):
    for name, value in {"no_proxy": excluded, "NO_PROXY": "*", "HTTP_PROXY": "http://upper.test"}.items():
        monkeypatch.setenv(name, value)
    expected = "" if urllib.request.proxy_bypass(f"{host}:81") else urllib.request.getproxies()["http"]
    assert Router({"connect_timeout": 1}, trusts_all=False).shown_proxy(("http", host.strip("[]"), 81)) == expected


class Objects(Site):
    def do_HEAD(self):  # noqa: N802
        self.send_response(200)
        self.send_header("Content-Length", len(TEXT))
        self.end_headers()


def test_workers_get_the_authorities_of_the_profile_without_botocore(shell, tls, tmp_path):  # noqa: F811
    # The bundle is larger than a variable may be, and its path leads nowhere in a cluster's worker.
    shell.write("ca.pem", Path(shell.env.pop("SSL_CERT_FILE")).read_bytes() * 400)
    (tmp_path / "cluster").mkdir()
    with serving(Objects, tls) as site, contextlib.ExitStack() as stack:
        site.files = {"/shop/a": TEXT}
        shell.env |= KEYS | {"no_proxy": "127.0.0.1"}
        aws_file(shell, "config", f"[default]\nendpoint_url={site.url}\nca_bundle=/proc/self/cwd/ca.pem\n")
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        cluster.add_worker(KEYS)
        shell.write("job.py", IMPORTS)
        for where in (["-j2"], cluster.words):
            assert succeed(shell, "run", "job.py", "s3://shop/a", *where).out.startswith(b"False\t")
        assert (
            succeed(shell, "wordcount", "s3://shop/a", *SPLIT, "--store", "s3://,conditional_put=etag").out == COUNTED
        )
    assert shell.gone(60)


IMPORTS = b"""
import sys
import mrcore as mr

class Imports(mr.MapReduce):
    def map(self, record, ctx):
        yield str("botocore" in sys.modules), 1

    def reduce(self, key, values, ctx):
        yield key, sum(values)
"""
