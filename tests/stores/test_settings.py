"""Settings by prefix, URLs that are refused, and jobs without any URL."""

from __future__ import annotations

import sys

import pytest

import mrcore as mr
from mrcore.errors import UsageError
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores.settings import configure_from_text, settings_of


@pytest.fixture(autouse=True)
def no_settings(monkeypatch):
    monkeypatch.setenv(STORES_VARIABLE, "")


def test_the_longest_prefix_of_whole_names_counts():
    for prefix, region in {"s3://b/logs/": "logs", "S3://": "all", "s3://b": "old"}.items():
        mr.configure_store(prefix, region=region)
    mr.configure_store("s3://b/", region="bucket")
    urls = ["s3://b/logs/a", "s3://b/logs", "s3://b/logs2/a", "s3://b/", "s3://b2/logs", "gs://b/logs"]
    assert [settings_of(url)[1].region for url in urls] == ["logs", "logs", "bucket", "bucket", "all", None]


def test_the_option_has_settings_and_options():
    configure_from_text("s3://b,endpoint=http://127.0.0.1:1,anonymous,only-writer=no,max_retries=2,account_name=007")
    options = {"max_retries": "2", "account_name": "007"}
    found = settings_of("s3://b/a")[1]
    assert found._replace(options={}) == mr.StoreSettings("http://127.0.0.1:1", anonymous=True, options={})
    assert {name: str(value) for name, value in found.options.items()} == options


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("bucket,region=r", "must be a URL"),
        ("s3://b,endpoint=host:9000", "invalid endpoint"),
        ("s3://b,endpoint=http://u:hidden@host", "invalid endpoint"),
        ("s3://b,region=", "non-empty"),
        ("s3://b,secret_access_key=hidden", "does not accept secret_access_key"),
        ("s3://b,anonymus", "anonymous"),
        ("s3://b,forward=perhaps", "true or false"),
        ("s3://b,anonymous,profile=p", "uses no profile"),
        ("s3://b/*,region=r", "cannot be a pattern"),
        ("s3://u:hidden@b,region=r", "password"),
    ],
)
def test_an_invalid_option_is_refused(text, said):
    with pytest.raises(UsageError, match=said) as raised:
        configure_from_text(text)
    assert "hidden" not in str(raised.value)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [({"options": {"a": object()}}, "a dict"), ({"region": 1}, "str"), ({"anonymous": "false"}, "True or")],
)
def test_an_invalid_argument_is_refused(arguments, said):
    with pytest.raises(UsageError, match=said):
        mr.configure_store("s3://b", **arguments)


@pytest.mark.parametrize(
    ("url", "said"),
    [("s3:///a", "no bucket"), ("s3://b/a/../c", "component"), ("file:///a", "path: /a"), ("s3://b/\n", "control")],
)
def test_an_invalid_url_is_refused(url, said):
    with pytest.raises(UsageError, match=said):
        mr.read_text(url)


def test_local_jobs_import_nothing_of_stores(shell):
    pytest.importorskip("pyarrow")
    shell.write("a.csv", b"k,n\na,1\n")
    script = """import mrcore as mr
mr.read_csv("a.csv").write_parquet("p/", executor=mr.Local(workers=1))
mr.read_parquet("p/*.parquet").group_by("k").agg(n=mr.count()).collect(mr.Inline())"""
    shell.command = [sys.executable]
    shell.env["PYTHONPROFILEIMPORTTIME"] = "1"
    for words in (["-c", script], ["-m", "mrcore", "wordcount", "a.csv"], ["-m", "mrcore", "convert", "p"]):
        done = shell.run(*words)
        assert done.status == 0 and b"mrcore.formats.discovery.inputs" in done.err, done.err[-500:]
        assert [name for name in (b"storage.stores", b"obstore", b"botocore", b".object_") if name in done.err] == []
