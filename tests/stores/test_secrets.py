"""Jobs with secrets leave them nowhere: in no file, object, message, answer or argument of a process."""

import base64
import contextlib
import datetime
import hmac
import os
from pathlib import Path
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import pytest

from tests.service.running_service import RunningService
from tests.stores.servers import ACCOUNT, ACCOUNT_KEY, BUCKET, KEY_ID, SECRET

JOB = b'''\
import os
import shutil

import mrcore as mr


class Copying(mr.MapReduce):
    """Keeps the arguments of its worker and the work directories as they are in the middle of the job."""

    def __init__(self, kept):
        self.kept = kept

    def map(self, record, ctx):
        if record == b"fail":
            raise ValueError("a bad record")
        with open("/proc/self/cmdline", "rb") as words, open(f"{self.kept}/arguments", "ab") as file:
            file.write(words.read())
        yield record, 1

    def reduce(self, key, values, ctx):
        for folder, _, names in os.walk(os.environ["TMPDIR"]):
            for path in [os.path.join(folder, name) for name in names if "/mrcore-" in folder]:
                if os.path.isfile(path) and os.access(path, os.R_OK):
                    shutil.copyfile(path, f"{self.kept}/work{path.replace('/', '-')[-200:]}")
        yield key, sum(values)
'''


def files_in(folder):
    return {str(path): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def assert_nowhere(secrets, places):
    forms = {form.encode() for secret in secrets for form in (secret, quote(secret, safe=""), quote(secret))}
    assert [(name, form) for name, content in places.items() for form in forms if form in content] == []


def session_keys(store, **limits):
    """Returns temporary keys from MinIO's token service."""
    import botocore.config
    import botocore.session

    service = botocore.session.Session().create_client(
        "sts",
        "us-east-1",
        endpoint_url=store.endpoint,
        aws_access_key_id=KEY_ID,
        aws_secret_access_key=SECRET,
        config=botocore.config.Config(proxies={}),
    )
    keys = service.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="test", **limits)["Credentials"]
    names = {"ACCESS_KEY_ID": "AccessKeyId", "SECRET_ACCESS_KEY": "SecretAccessKey", "SESSION_TOKEN": "SessionToken"}
    return {f"AWS_{name}": keys[key] for name, key in names.items()}


def account_signature():
    """Returns the fields of a shared access signature for all blobs of the account."""
    until = f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1):%Y-%m-%dT%H:%M:%SZ}"
    fields = {"sp": "rwdlac", "ss": "b", "srt": "sco", "se": until, "sv": "2019-12-12"}
    signed = "\n".join([ACCOUNT, "rwdlac", "b", "sco", "", until, "", "", fields["sv"], ""])
    signature = hmac.digest(base64.b64decode(ACCOUNT_KEY), signed.encode(), "sha256")
    return fields | {"sig": base64.b64encode(signature).decode()}


@pytest.mark.parametrize(
    ("server", "kind"),
    [
        ("minio", "session"),
        ("minio", "signed"),
        *[pytest.param("azurite", kind, marks=pytest.mark.soak) for kind in ("sas", "key")],
    ],
    indirect=["server"],
)
def test_successful_and_failed_jobs_leak_no_secrets(server, shell, tmp_path, kind):
    server.put("good", b"a\nb\n")
    server.put("bad", b"fail\n")
    urls = [f"{server.url}/{key}" for key in ("good", "bad", "absent")]
    secrets = [SECRET, ACCOUNT_KEY]
    if kind == "session":
        shell.env |= (keys := session_keys(server))
        secrets += [keys["AWS_SECRET_ACCESS_KEY"], keys["AWS_SESSION_TOKEN"]]
    elif kind == "sas":
        shell.env["AZURE_STORAGE_SAS_TOKEN"] = urlencode(fields := account_signature())
        del shell.env["AZURE_STORAGE_ACCOUNT_KEY"]
        secrets.append(fields["sig"])
    elif kind == "signed":
        keys = [{"Bucket": BUCKET, "Key": server.prefix + key} for key in ("good", "bad", "absent")]
        urls = [server.client.generate_presigned_url("get_object", key) for key in keys]
        secrets += [value for url in urls for name, value in parse_qsl(urlsplit(url).query) if "Signature" in name]
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "state")
    shell.write("job.py", JOB)
    said = []
    for number, url in enumerate(urls):
        words = "-o", f"{server.url}/out{number}", "-j1", "-v", "--json", "--max-attempts=1"
        said.append(done := shell.run("run", "job.py", url, *words, "--", str(shell.folder)))
        assert bool(done.status) == bool(number), done
        if number < 2:
            said += [shell.run("trace", "last", "--format", form) for form in ("chrome", "otlp", "log")]
            said += [shell.run("jobs", "show", "last", "--json")]
            assert [one.status for one in said[-4:]] == [0] * 4
    said += [shell.run("index", urls[0]), shell.run("run", "job.py", urls[0], "--dry-run", "--", ".")]
    assert [one.status for one in said[-2:]] == [0, 0]
    places = files_in(tmp_path) | {key: server.get(key) for key in server.keys("")}
    assert "out0/_manifest.json" in places and any(name.endswith("-journal") for name in places), places.keys()
    assert_nowhere(secrets, places | {f"command {at}": one.out + one.err for at, one in enumerate(said)})


@pytest.mark.parametrize(
    "words",
    [
        ["wordcount", "--store=s3://b,secret_access_key=hidden"],
        ["sort", "--store=az://b,sas-token=hidden"],
        ["wordcount", "--store=s3://b,endpoint=http://me:hidden@127.0.0.1:1"],
        ["wordcount", "--store=http://h,query=hidden"],
        ["wordcount", "sftp://me:hidden@127.0.0.1:1/x"],
        ["wordcount", "http://hidden@127.0.0.1:1/x"],
        ["wordcount", "az://b/x?sv=1&sig=hidden"],
        ["wordcount", "-o", "az://b/x?sv=1&sig=hidden"],
        ["wordcount", "--tmp=http://127.0.0.1:1/x?hidden"],
        ["inspect", "x", "http://127.0.0.1:1/x?hidden"],
        ["serve", "--allow=http://127.0.0.1:1/x?hidden"],
        ["doctor", "--store=s3://b,session_token=hidden", "s3://b"],
    ],
    ids=" ".join,
)
def test_a_command_with_a_secret_is_refused_without_a_trace_of_it(shell, tmp_path, words):
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "state")
    done = shell.run(*words, *(["-v"] if words[0] not in ("doctor", "sort") else []))
    assert done.status == 2, done
    assert_nowhere(["hidden"], files_in(tmp_path) | {"said": done.out + done.err})


@pytest.mark.soak
@pytest.mark.parametrize("server", ["minio"], indirect=True)
def test_the_service_leaks_no_secrets(server, tmp_path, monkeypatch):
    server.put("good", b"a\n")
    server.put("bad", b"fail\n")
    signed = server.client.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": f"{server.prefix}good"})
    for name, value in (keys := session_keys(server)).items():
        monkeypatch.setenv(name, value)
    with contextlib.closing(RunningService(tmp_path, "--allow", server.url, "--allow", server.endpoint)) as service:
        answers = [service.ask("POST", "jobs", {"verb": "wordcount", "inputs": [signed]})]
        assert answers[0].is_problem(400, "usage", "signed query")
        job = {"verb": "run", "file": "job.py", "bundle": service.ask("POST", "blobs", JOB).json["blob"]}
        job |= {"arguments": [os.fspath(service.data)], "options": {"max-attempts": 1}, "resources": {"workers": 1}}
        ids = [
            service.submit(**job, inputs=[f"{server.url}/{key}"], output=f"{server.url}/{key}-out")
            for key in ("good", "bad")
        ]
        assert [service.ended(identity)["state"] for identity in ids] == ["succeeded", "failed"]
        paths = [f"jobs/{identity}{more}" for identity in ids for more in ("", "/events", "/attempts", "/logs")]
        answers += [service.ask("GET", path) for path in (*paths, f"jobs/{ids[0]}/trace", "jobs", "audit", "verbs")]
        assert {answer.status for answer in answers[1:]} == {200}
        places = files_in(tmp_path) | {f"answer {at}": answer.body for at, answer in enumerate(answers)}
    signature = next(value for name, value in parse_qsl(urlsplit(signed).query) if "Signature" in name)
    assert_nowhere([keys["AWS_SECRET_ACCESS_KEY"], keys["AWS_SESSION_TOKEN"], signature], places)
