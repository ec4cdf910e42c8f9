"""A busy credential service is waited for, and the workers of a machine ask it once. All services are mocks."""

import contextlib
import datetime
import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler

import pytest

import mrcore as mr
from mrcore.storage.stores import aws_credentials, machine_cache, retries
from tests.stores.test_credentials import SECRET, aws_file, mock  # noqa: F401 - a fixture
from tests.stores.test_web import serving

pytestmark = pytest.mark.stores  # for botocore


class Service(BaseHTTPRequestHandler):
    """Gives keys for an hour, as the service of a container, of an instance, or STS; but first its refusals."""

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status = self.server.refusals.pop() if self.server.refusals else 200
        body = "role"
        if status != 200:
            body = f"<ErrorResponse><Error><Code>No</Code><Message>{SECRET}</Message></Error></ErrorResponse>"
        elif self.path.endswith("/role") or self.command == "POST":
            self.server.requests.append(self.path)
            until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)
            keys = {"AccessKeyId": f"key{len(self.server.requests)}", "Expiration": f"{until:%Y-%m-%dT%H:%M:%SZ}"}
            keys |= dict.fromkeys(["SecretAccessKey", "Token", "SessionToken"], SECRET)
            body = json.dumps(keys)
            if self.command == "POST":
                body = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
                for tag in ("Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"):
                    body = f"<{tag}>{body}</{tag}>"
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    do_PUT = do_GET  # noqa: N815
    do_POST = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture(params=["container", "instance", "web identity"])
def service(request, monkeypatch, tmp_path):
    monkeypatch.setattr("botocore.utils.ContainerMetadataFetcher.SLEEP_TIME", 0)
    monkeypatch.setattr(aws_credentials, "REFRESH_INTERVAL_MIN_S", 0)
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", 0.001)
    (tmp_path / "token").write_text("a token")
    with serving(Service) as server:
        server.refusals = []
        server.env = {
            "container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{server.url}/role"},
            "instance": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": server.url, "AWS_EC2_METADATA_DISABLED": "false"},
            "web identity": {
                "AWS_ENDPOINT_URL_STS": server.url,
                "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/job",
                "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"),
                "AWS_MAX_ATTEMPTS": "1",
            },
        }[request.param]
        for name, value in server.env.items():
            monkeypatch.setenv(name, value)
        yield server


def access(**options):
    return aws_credentials.AwsAccess(mr.StoreSettings(), {}, retries.RetryPolicy(options))


def test_a_busy_service_is_waited_for_only_without_valid_keys(service, monkeypatch):
    clock = [1000.0]
    for module in (aws_credentials, machine_cache):
        monkeypatch.setattr(module, "now_s", lambda: clock[0])
    service.refusals = [429] * 4
    credentials = access()
    assert credentials.keys().access_key_id == "key1"
    clock[0] += 2000
    service.refusals = [503] * 7
    assert credentials.keys().access_key_id == "key1" and 0 < len(service.refusals) < 7
    clock[0] += 2000
    with ThreadPoolExecutor(8) as threads:
        assert set(threads.map(lambda _: credentials.keys().access_key_id, range(8))) == {"key2"}


@pytest.mark.parametrize(("status", "error"), [(403, PermissionError), (429, retries.OutageError)])
def test_a_lasting_refusal_ends_without_its_text(service, status, error):
    service.refusals = [status] * 100
    with pytest.raises(error, match="credentials") as raised:
        access(max_retries=1).keys()
    assert SECRET not in str(raised.value)


@pytest.mark.parametrize("service", ["container"], indirect=True)
@pytest.mark.parametrize("by_process", [False, True])
def test_a_job_asks_once(service, shell, mock, by_process):  # noqa: F811
    shell.env |= service.env
    if by_process:
        keys = json.dumps({"Version": 1, "AccessKeyId": "key%s", "SecretAccessKey": SECRET})
        shell.write("keys.sh", f"printf '{keys}' $$".encode())
        aws_file(shell, "config", f"[default]\ncredential_process=sh {shell.folder / 'keys.sh'}\n")
    urls = [f"s3://bucket{number % 2}/{number}" for number in range(8)]
    assert shell.run("wordcount", "-j4", "--split=file", *urls).out == b"word\t8\n"
    assert len(mock.signers) == 1


HOLDER = """
import os, sys
from mrcore.storage.stores.machine_cache import cached, topic_of
print(cached(topic_of(sys.argv[1]), lambda _: (os.getpid(), 3600)).value, flush=True)
sys.stdin.read()
"""


def test_a_shared_value_lives_as_long_as_any_of_its_workers(tmp_path):
    with contextlib.ExitStack() as stack:

        def start(topic=tmp_path):
            command = [sys.executable, "-P", "-c", HOLDER, topic]
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            worker = stack.enter_context(subprocess.Popen(command, env=os.environ | {"MRCORE_WORKER": "1"}, **pipes))
            stack.callback(worker.kill)
            return worker

        workers = [start() for _ in range(3)]
        (value,) = {int(worker.stdout.readline()) for worker in workers}
        for worker in workers:
            worker.send_signal(signal.SIGKILL if worker.pid == value else signal.SIGSTOP)
        workers.append(start())
        assert int(workers[-1].stdout.readline()) == value != int(start(tmp_path / "other").stdout.readline())
        for worker in workers:
            worker.kill()
            worker.wait()
        assert int(start().stdout.readline()) != value
