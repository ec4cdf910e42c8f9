"""Outages, logins and wrong answers of a schema registry. None of them makes a message malformed."""

import base64
import ssl
import subprocess
import threading
import traceback

import pytest
from log_source import wait_for

import mrcore as mr
from mrcore.connectors.kafka import registry as client
from mrcore.connectors.kafka.registry import Registry
from tests.stores.kafka_avro.messages import letters_in, record, written
from tests.stores.schema_registry import SchemaRegistry

pytestmark = pytest.mark.stores

NUMBER = record(n="long")
PASSWORD = "hunter2/x"
LOGIN = f"ann:{PASSWORD}"


def with_login(url, login="ann:hunter2%2Fx"):
    return url.replace("://", f"://{login}@")


def numbers(logs, registry):
    return mr.read_source(logs, format="avro", registry=registry, schema={"n": int}, follow=True)


def cut_short(handler):
    handler.reply(200, b'{"schema":', {"Content-Length": "100"})


@pytest.mark.parametrize("fault", [500, 503, 429, cut_short, lambda handler: None])
def test_an_outage_is_waited_for(logs, registry, got, state, fault):
    logs.append(written(registry, NUMBER, [{"n": 1}]))
    stream = got.start(numbers(logs, registry.url), state, skip_bad=100)
    wait_for(stream, lambda: got.rows)
    registry.fault = fault
    logs.append([b"bad", *written(registry, record(m="int", n="long"), [{"m": 0, "n": 2}])])
    wait_for(stream, lambda: len(registry.requests) > 4)
    registry.fault = None
    stream.drain()
    assert got.column("n") == [1, 2]
    assert [letter["offset"] for letter in letters_in(state)] == [1]


def test_refused_and_silent_connections_are_outages_and_the_next_url_is_tried(registry, monkeypatch):
    registry.register("s", NUMBER)
    with SchemaRegistry() as first:
        both = Registry(f"{first.url},{registry.url}/")
        with first.stopped(), pytest.raises(mr.Unavailable, match="connection refused"):
            both.by_id(1)
        assert both.by_id(1)
        released = threading.Event()
        first.fault = lambda handler: released.wait()
        monkeypatch.setattr(client, "REQUEST_S", 0.05)
        with pytest.raises(mr.Unavailable, match="timed out"):
            Registry(first.url).by_id(1)
        released.set()


@pytest.mark.parametrize(
    ("fault", "kind", "text"),
    [
        (401, mr.AuthenticationError, "login refused"),
        (403, mr.AuthenticationError, "not authorized"),
        (404, mr.InputError, "not from a schema registry"),
        (lambda handler: handler.reply(200, b"<html>"), mr.InputError, "not from a schema registry"),
        (lambda handler: handler.reply(200, b" " * (9 << 20)), mr.InputError, "larger than 8 MiB"),
    ],
)
def test_a_wrong_answer_ends_the_stream(logs, registry, got, state, fault, kind, text):
    logs.append(written(registry, NUMBER, [{"n": 1}]))
    registry.fault = fault
    with pytest.raises(kind, match=text) as caught:
        got.start(numbers(logs, with_login(registry.url)), state, skip_bad=100).drain()
    assert not letters_in(state)
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


def test_a_redirect_is_not_followed(registry):
    with SchemaRegistry() as other:
        registry.fault = lambda handler: handler.reply(307, b"", {"Location": other.url + handler.path})
        with pytest.raises(mr.InputError, match="a redirect"):
            Registry(with_login(registry.url)).by_id(1)
        assert not other.requests


@pytest.mark.parametrize("way", ["url", "dict", "file", "url in file"])
def test_the_password_reaches_workers_and_nothing_else(logs, registry, state, tmp_path, monkeypatch, capfd, way):
    logs.append([*written(registry, NUMBER, [{"n": 1}]), b"\0\0\0\0\7"])
    registry.login = LOGIN
    given = {"url": with_login(registry.url), "dict": {"url": registry.url, "basic.auth.user.info": LOGIN}}.get(way)
    if given is None:
        lines = f"{registry.url}\nbasic.auth.user.info={LOGIN}" if way == "file" else with_login(registry.url)
        (tmp_path / "kafka.properties").write_text(f"schema.registry.url={lines}\n")
        monkeypatch.setenv("MRCORE_KAFKA_CONFIG", str(tmp_path / "kafka.properties"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))
    rows = mr.read_source(logs, format="avro", registry=given, follow=True).map(lambda row: {"m": row["n"]})
    job = mr.read_source(logs, format="avro", registry=given)
    job.write_jsonl(state.with_name("job"), executor=mr.Local(workers=2, skip_bad=1))
    end = rows.write_jsonl(tmp_path / "out", run=False)
    stream = mr.submit([end], state=state, skip_bad=1, executor=mr.Local(workers=2))
    wait_for(stream, lambda: letters_in(state))
    shown = [repr(stream.describe()), repr(rows), str(job.explain()), repr(Registry(given))]
    stream.drain()
    assert mr.read_jsonl(tmp_path / "out").collect() == [{"m": 1}]
    stored = [path.read_bytes() for path in tmp_path.glob("*/**/*") if path.is_file()]
    everything = b"".join(stored) + "".join([*shown, *capfd.readouterr()]).encode()
    assert b"hunter2" not in everything and base64.b64encode(LOGIN.encode()) not in everything


def test_the_login_of_the_file_goes_only_to_its_url(registry, tmp_path, monkeypatch):
    with SchemaRegistry() as other:
        (tmp_path / "settings").write_text(f"schema.registry.url={registry.url}\nbearer.auth.token=abc\n")
        monkeypatch.setenv("MRCORE_KAFKA_CONFIG", str(tmp_path / "settings"))
        Registry(other.url).by_id(1)
        Registry(registry.url + "/").by_id(1)
        assert [login for _, login in other.requests + registry.requests] == [None, "Bearer abc"]


@pytest.mark.parametrize(
    "given",
    [
        "http://ann:hunter2/x@127.0.0.1",
        "http://ann:1/hunter2@127.0.0.1",
        "http://ann:1#hunter2@127.0.0.1",
        "ann:hunter2@127.0.0.1",
        "http://[hunter2",
        "file:///hunter2",
        "",
        None,
        ["http://ann:hunter2@127.0.0.1"],
        {"url": "http://127.0.0.1", "password": "hunter2"},
    ],
)
def test_an_invalid_registry_is_refused_and_not_shown(logs, given):
    with pytest.raises(mr.UsageError, match="registry") as caught:
        numbers(logs, given)
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


def test_a_registry_needs_the_format(logs):
    with pytest.raises(mr.UsageError, match="only for Avro"):
        mr.read_source(logs, registry="http://127.0.0.1", follow=True)


def test_tls_checks_both_certificates(tmp_path):
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-passout",
            "pass:hunter2",
            "-days",
            "2",
            "-subj",
            "/CN=registry",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-keyout",
            "key.pem",
            "-out",
            "certificate.pem",
        ],
        cwd=tmp_path,
        check=True,
        capture_output=True,
    )
    certificate = tmp_path / "certificate.pem"
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
    tls.load_cert_chain(certificate, tmp_path / "key.pem", "hunter2")
    tls.verify_mode = ssl.CERT_REQUIRED
    with SchemaRegistry(tls) as registry:
        registry.register("s", NUMBER)
        with pytest.raises(mr.AuthenticationError, match=r"TLS has failed.*self.signed"):
            Registry(registry.url).by_id(1)
        settings = {
            "url": registry.url,
            "ssl.ca.location": certificate,
            "ssl.certificate.location": certificate,
            "ssl.key.location": tmp_path / "key.pem",
        }
        with pytest.raises(mr.UsageError, match="cannot load the certificates"):
            Registry(settings).by_id(1)
        assert Registry(settings | {"ssl.key.password": "hunter2"}).by_id(1)
