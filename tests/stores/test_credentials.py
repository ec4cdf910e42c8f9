"""Where credentials come from, and what a refusal says. A mock on loopback records who has signed each request."""

from __future__ import annotations

import base64
import datetime
import hmac
import json
import re
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode

import pytest

from tests.stores import servers

pytestmark = pytest.mark.stores  # for the client libraries
SECRET = "made-up-secret"
KEYS = {"AWS_ACCESS_KEY_ID": "env", "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_SESSION_TOKEN": "env-token"}


class Mock(ThreadingHTTPServer):
    """Has a word in every object, and at ``/credentials`` new keys of a container's role for each request."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.headers = []
        self.issued = 0
        self.refusal = lambda request: None

    @property
    def signers(self):
        """The key, the region and the session token of the requests."""
        found = [(re.search(r"Credential=(.*?)/\d+/(.*?)/", one["authorization"] or ""), one) for one in self.headers]
        return {match and (*match.groups(), one["x-amz-security-token"]) for match, one in found}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        status = 206 if self.headers["range"] else 200
        body = b"word\n"
        if self.path == "/credentials":
            self.server.issued += 1
            until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=5)
            keys = {"AccessKeyId": f"key{self.server.issued}", "SecretAccessKey": SECRET, "Token": "role"}
            body = json.dumps(keys | {"Expiration": until.isoformat()}).encode()
        else:
            self.server.headers.append(self.headers)
            if refusal := self.server.refusal(self):
                status = refusal[0]
                body = f"<Error><Code>{refusal[1]}</Code><Key>{SECRET}</Key></Error>".encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Range", "bytes 0-4/5")
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", "Mon, 01 Jan 2024 00:00:00 GMT")
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    do_HEAD = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def mock(shell):
    with Mock() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        shell.env |= {"AWS_ENDPOINT_URL": server.endpoint}
        yield server
        server.shutdown()
        thread.join()


def aws_file(shell, name, text):
    (path := Path(shell.env["HOME"], ".aws", name)).parent.mkdir(exist_ok=True)
    path.write_text(text)
    return path


def count(shell, *options, url="s3://bucket/a"):
    done = shell.run("wordcount", "-j", "0", *options, url)
    assert SECRET.encode() not in done.err
    return done


def python(shell, script):
    shell.command = [sys.executable]
    done = shell.run("-c", f"import os, pathlib, time, mrcore as mr\n{script}")
    assert done.status == 0, done.err.decode()
    return done.out.decode()


@pytest.mark.parametrize(
    ("variables", "store", "signer"),
    [
        ({}, "", ("default", "region-0", None)),
        ({"AWS_PROFILE": "p"}, "", ("profile", "region-1", None)),
        ({"AWS_PROFILE": "p", **KEYS}, "", ("env", "region-1", "env-token")),
        (KEYS, ",profile=p", ("profile", "region-1", None)),
        ({"AWS_REGION": "region-2"}, "", ("default", "region-2", None)),
        ({"AWS_REGION": "region-2", **KEYS}, ",region=region-3", ("env", "region-3", "env-token")),
        ({"AWS_REGION": "region-2", **KEYS}, ",aws_region=region-3", ("env", "region-3", "env-token")),
        ({**KEYS, "AWS_ACCESS_KEY_ID": "env\r"}, "", ("env", "region-0", "env-token")),
        (KEYS, ",anonymous", None),
    ],
)
def test_settings_override_the_environment_which_overrides_a_profile(shell, mock, variables, store, signer):
    aws_file(shell, "config", "[default]\nregion=region-0\n[profile p]\nregion=region-1\n")
    keys = f"aws_secret_access_key={SECRET}\naws_access_key_id"
    aws_file(shell, "credentials", f"[default]\n{keys}=default\n[p]\n{keys}=profile\n")
    shell.env |= variables
    assert (done := count(shell, "--store", f"s3://bucket{store}")).out == b"word\t1\n", done
    assert mock.signers == {signer}


@pytest.mark.parametrize("config", ["endpoint_url={}", "services=s\n[services s]\ns3=\n  endpoint_url={}"])
def test_the_endpoint_of_a_profile_is_used(shell, mock, config):
    aws_file(shell, "config", f"[profile p]\n{config.format(shell.env.pop('AWS_ENDPOINT_URL'))}\n")
    assert count(shell, "--store", "s3://,profile=q").failed(2, "(q)", "choose one of p")
    shell.env |= KEYS | {"AWS_PROFILE": "p"}
    assert count(shell).out == b"word\t1\n"


@pytest.mark.parametrize("name", ["endpoint", "endpoint_url"])
def test_an_endpoint_in_the_settings_beats_the_variables(shell, mock, name):
    shell.env |= KEYS | dict.fromkeys(["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"], shell.env["http_proxy"])
    assert count(shell, "--store", f"s3://bucket,{name}={mock.endpoint},max_retries=0").out == b"word\t1\n"


def test_each_job_has_the_current_variables_and_settings(shell, mock):
    shell.env |= KEYS | {"AWS_REGION": "r"}
    mock.refusal = lambda request: None if f"Credential={request.path[8:]}/" in str(request.headers) else (403, "No")
    python(
        shell,
        """
def job(key):
    assert mr.read_text(f"s3://bucket/{key}").map(len).collect(mr.Local(workers=1)) == [4]
job("env")
os.environ["AWS_ACCESS_KEY_ID"] = "changed"
job("changed")
mr.configure_store("s3://bucket", options={"access_key_id": "given", "secret_access_key": "s"})
job("given")
""",
    )
    assert mock.signers == {("env", "r", "env-token"), ("changed", "r", "env-token"), ("given", "r", None)}


RENEWED = """
from mrcore.storage.stores import access, aws_credentials
aws_credentials.REFRESH_INTERVAL_MIN_S = access.STALE_S = 0
def expire(line):
    {expire}
    return line
rows = mr.read_text(["s3://bucket/a", "s3://bucket/b"], compression="none")
print(mr.run([rows.map(expire).size(run=False)], executor=mr.Inline(), split="file")[0].number)
"""


@pytest.mark.parametrize("source", ["container", "process", "file"])
def test_credentials_that_expire_in_a_job_are_renewed(shell, mock, source):
    """The keys that have read the first object are refused for the second."""
    # obstore asks for keys at most ten times a second
    expire = "time.sleep(0.15)"
    used = set()
    if source == "container":
        shell.env["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"{mock.endpoint}/credentials"
    elif source == "process":
        until = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=5)).isoformat()
        keys = json.dumps({"Version": 1, "AccessKeyId": "key%s", "SecretAccessKey": SECRET, "Expiration": until})
        aws_file(shell, "config", f"[default]\ncredential_process=sh {shell.folder / 'keys.sh'}\n")
        shell.write("keys.sh", f"printf '{keys}' $$".encode())
    else:
        text = f"[default]\naws_secret_access_key={SECRET}\naws_access_key_id="
        path = aws_file(shell, "credentials", f"{text}old")
        expire = f"pathlib.Path('{path}').write_text({text + 'new'!r})"

    def refusal(request):
        key = re.search(r"Credential=(\w+)", request.headers["authorization"])[1]
        if request.path.endswith("/a"):
            used.add(key)
        is_late = request.command == "GET" and request.path.endswith("/b")
        return (400, "ExpiredToken") if is_late and key in used else None

    mock.refusal = refusal
    assert python(shell, RENEWED.format(expire=expire)) == "2\n"
    assert len(mock.signers) > 1


def test_without_credentials_the_error_names_anonymous(shell, mock):
    assert count(shell).failed(3, "s3://bucket/a", "no credentials found", "anonymous")
    assert mock.headers == []


@pytest.mark.parametrize(
    ("status", "code", "said"),
    [
        (403, "AccessDenied", "access denied"),
        (400, "ExpiredToken", "have expired"),
        (403, "SignatureDoesNotMatch", "credentials are wrong"),
        (404, "NoSuchBucket", "no such bucket"),
        (301, "PermanentRedirect", "another region"),
    ],
)
def test_a_refusal_gives_one_line_without_retries(shell, mock, status, code, said):
    shell.env |= KEYS
    mock.refusal = lambda request: (status, code)
    assert count(shell).failed(3, "s3://bucket/a", said)
    assert len(mock.headers) <= 4  # a HEAD, a GET and a listing for the object, and a listing for the prefix
    assert said.encode() in count(shell, "-v").err


@pytest.mark.parametrize(
    ("variables", "store", "url", "said"),
    [
        ({"AWS_ENDPOINT_URL": "127.0.0.1:1"}, "", "s3://bucket/a", "invalid endpoint: 127.0.0.1:1"),
        ({"AWS_SESSION_TOKEN": f"{SECRET}\nb"}, "", "s3://bucket/a", "control character"),
        ({"AWS_SECRET_ACCESS_KEY": ""}, "", "s3://bucket/a", "must have both"),
        ({"AWS_REGION": "a\nb"}, "", "s3://bucket/a", "invalid region"),
        ({}, "", "s3://my bucket/a", "bucket"),
        ({}, "", "s3://buck*/a", "bucket"),
        ({}, ",max_retries=many", "s3://bucket/a", "max_retries"),
        ({}, ",read_timeout=soon", "s3://bucket/a", "read_timeout"),
        ({}, ",colour=red", "s3://bucket/a", "unknown option for s3://bucket: colour"),
        ({}, ",endpiont=x", "s3://bucket/a", "endpiont: did you mean 'endpoint'?"),
    ],
)
def test_an_invalid_setting_gives_one_line(shell, mock, variables, store, url, said):
    shell.env |= KEYS | variables
    assert count(shell, "--store", f"s3://,read_timeout=9.5{store}", url=url).failed(2, said)
    assert mock.headers == []


def test_an_endpoint_without_tls_is_named(shell, mock):
    shell.env |= KEYS | {"AWS_ENDPOINT_URL": mock.endpoint.replace("http:", "https:")}
    assert count(shell, "--store", "s3://,max_retries=0").failed(3, "does not speak TLS", "http://")


def test_a_refusal_names_the_url_as_it_was_given_and_the_command_that_explains_it(shell, mock):
    shell.env |= KEYS
    mock.refusal = lambda request: (403, "AccessDenied")
    done = count(shell, url="s3://bucket/a b/c")
    assert done.failed(3, "s3://bucket/a b/c: 403", "mrcore doctor 's3://bucket/a b/c'")


def test_a_truncated_azure_key_is_reported(shell, mock):
    shell.env |= {"AZURE_STORAGE_ACCOUNT_NAME": "a", "AZURE_STORAGE_ACCOUNT_KEY": "a!"}
    assert count(shell, "--store", f"az://,endpoint={mock.endpoint}", url="az://box/a").failed(3, "not Base64")


def test_a_refusal_of_gcs_gives_one_line(shell, mock):
    mock.refusal = lambda request: (403, "AccessDenied")
    done = count(shell, "--store", f"gs://bucket,anonymous,endpoint={mock.endpoint}", url="gs://bucket/a")
    assert done.failed(3, "gs://bucket/a", "access denied") and mock.signers == {None}


# ---- Azure --------------------------------------------------------------------------------------

WRONG_KEY = base64.b64encode(SECRET.encode()).decode()


def signature():
    """Returns a shared access signature for the account."""
    fields = {"sp": "rl", "ss": "b", "srt": "co", "st": "", "se": "2099-01-01T00:00:00Z", "sip": "", "spr": ""}
    text = "\n".join([servers.ACCOUNT, *fields.values(), "2019-12-12", ""])
    signed = base64.b64encode(hmac.digest(base64.b64decode(servers.ACCOUNT_KEY), text.encode(), "sha256"))
    return urlencode({name: value for name, value in fields.items() if value} | {"sv": "2019-12-12", "sig": signed})


def connection(azure, credential):
    return f"DefaultEndpointsProtocol=http;AccountName={servers.ACCOUNT};{credential};BlobEndpoint={azure.endpoint};"


@pytest.fixture
def azure(azurite):
    (server := azurite.fresh()).put("t/a", b"word\n")
    return server


def test_azure_is_configured_by_the_environment(azure, shell):
    plain = shell.env
    place = {name: value for name, value in azure.env.items() if "KEY" not in name}
    by_string = {"AZURE_STORAGE_CONNECTION_STRING": connection(azure, f"AccountKey={servers.ACCOUNT_KEY}")}
    others = {"AZURE_STORAGE_ACCOUNT_NAME": "other", "AZURE_STORAGE_ACCOUNT_KEY": WRONG_KEY}
    for variables in (place | {"AZURE_STORAGE_SAS_TOKEN": signature()}, by_string, by_string | others, azure.env):
        shell.env = plain | variables
        assert (done := count(shell, url=f"{azure.url}/t")).out == b"word\t1\n", (list(variables), done)
    hadoop = f"abfss://{servers.BUCKET}@{servers.ACCOUNT}.dfs.core.windows.net/{azure.prefix}t/*"
    assert count(shell, url=hadoop).out == b"word\t1\n"
    assert count(shell, url="az://absent/a").failed(3, "az://absent/a", "no such bucket or container")
    shell.env["AZURE_STORAGE_ACCOUNT_KEY"] = WRONG_KEY
    assert (done := count(shell, url=f"{azure.url}/t")).failed(3, "403", "credentials")
    assert WRONG_KEY.encode() not in done.err
    shell.env["AZURE_STORAGE_ACCOUNT_KEY"] = f"{SECRET}!"
    assert count(shell, url=f"{azure.url}/t").status in (2, 3)


def test_azure_options_do_not_mix_with_the_environment(azure, shell):
    shell.env |= azure.env | {"AZURE_STORAGE_ACCOUNT_KEY": WRONG_KEY, "AZURE_STORAGE_TOKEN": "other"}
    shell.env |= {"AZURE_SKIP_SIGNATURE": "true"}
    given = [
        {"account_key": servers.ACCOUNT_KEY},
        {"azure_storage_access_key": servers.ACCOUNT_KEY},
        {"sas_token": signature()},
        {"connection_string": connection(azure, f"SharedAccessSignature={signature()}")},
    ]
    script = f"""
for options in {given}:
    mr.configure_store("az://", options=options)
    print(mr.read_text("{azure.url}/t").size(mr.Inline()))"""
    assert python(shell, script) == "1\n" * len(given)
