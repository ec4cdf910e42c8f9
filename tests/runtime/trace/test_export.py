"""Real jobs send their spans to a real endpoint, and come to no harm from it."""

import contextlib
import gzip
import ipaddress
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

import mrcore as mr
from mrcore.cli.printing.stamp_text import stamp_text
from mrcore.errors import UsageError, UserCodeError
from mrcore.runtime.trace import export
from mrcore.runtime.trace.collector import Collector
from mrcore.runtime.trace.context import is_sampled, parse_traceparent
from mrcore.storage.job_history.history_reader import find_job, list_jobs
from mrcore.telemetry.trace_files import trace_file
from tests.runtime.trace.small_collector import SmallCollector, await_exports
from tests.telemetry.made_records import attempt, attributes_of, check_tree, named, parse_request, spans_in

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
SPAN = "00f067aa0ba902b7"


def telling(failing=""):
    """Returns a job whose result is the span of each map task, and the modules of tracing that its process has."""

    class Telling(mr.MapReduce):
        def map(self, record, ctx):
            ctx.log("here")
            if failing and record.startswith(b"b") and not os.path.exists(failing):
                os.mkdir(failing)
                raise ValueError("once \udcff")
            words = ("opentelemetry", "mrcore.telemetry", "mrcore.runtime.trace", "http")
            yield ctx.traceparent, " ".join(name for name in sys.modules if name.startswith(words))

        def reduce(self, key, values, ctx):
            yield key, "".join(values)

    return Telling()


def recorded():
    return spans_in(parse_request(b"".join(trace_file(find_job("last"), "otlp", stamp_text))))


def committed_maps(spans):
    """Returns the ``traceparent`` of each committed attempt of a map task."""
    wanted = {"mrcore.phase": "map", "mrcore.attempt.outcome": "committed"}.items()
    found = [one for one in named(spans, "attempt") if attributes_of(one).items() >= wanted]
    return {f"00-{one.trace_id.hex()}-{one.span_id.hex()}-01" for one in found}


def count(text):
    assert mr.read_text(text).words().count().size(executor=mr.Inline()) == 9


def test_a_job_sends_the_spans_that_its_record_has_and_functions_know_theirs(collector, text, tmp_path, monkeypatch):
    monkeypatch.setenv("TRACEPARENT", f"00-{TRACE}-{SPAN}-01")
    job = telling(str(tmp_path / "failed"))
    told = dict(mr.run(job, text, str(tmp_path / "out"), executor=mr.Local(1), split="file").read())
    spans = collector.spans()
    assert spans == recorded()
    root = check_tree(spans)
    assert (root.trace_id.hex(), root.parent_span_id.hex()) == (TRACE, SPAN)
    assert told == dict.fromkeys(committed_maps(spans), ""), "a worker loads nothing for tracing"
    assert len(told) == 3
    assert "UserCodeError" in [attributes_of(one).get("error.type") for one in named(spans, "attempt")]
    assert named(spans, "run") and named(spans, "sync")


def test_a_job_in_this_process_is_traced_without_a_record(collector, text):
    told = dict(mr.run(telling(), text, executor=mr.Inline(), split="file").read())
    spans = collector.spans()
    check_tree(spans)
    assert (told.keys(), list_jobs()) == (committed_maps(spans), [])
    assert named(spans, "attempt")[0].events[0].name == "mrcore.log"


def test_a_job_that_fails_says_so(collector, text, tmp_path):
    with pytest.raises(UserCodeError):
        mr.run(telling(str(tmp_path / "failed")), text, executor=mr.Inline())
    spans = collector.spans()
    for span in (check_tree(spans), named(spans, "attempt")[-1]):
        assert (span.status.code, attributes_of(span)["error.type"]) == (2, "UserCodeError")


def test_the_current_span_of_the_thread_that_submits_is_the_parent(collector, text, monkeypatch):
    def get_current_span():
        is_valid = threading.current_thread() is threading.main_thread()
        found = SimpleNamespace(is_valid=is_valid, trace_id=int(TRACE, 16), span_id=7, trace_flags=1)
        return SimpleNamespace(get_span_context=lambda: found)

    monkeypatch.setitem(sys.modules, "opentelemetry.trace", SimpleNamespace(get_current_span=get_current_span))
    monkeypatch.setenv("TRACEPARENT", f"00-{'1' * 32}-{SPAN}-01")
    mr.submit(telling(), text, executor=mr.Inline()).wait()
    root = check_tree(collector.spans())
    assert (root.trace_id.hex(), root.parent_span_id.hex()) == (TRACE, "0000000000000007")


def test_environment_variables_configure_the_export(collector, text, monkeypatch):
    for name, value in {
        "EXPORTER_OTLP_TRACES_ENDPOINT": collector.url.replace("//", "//ann:s%40me@") + "/own?a=b",
        "EXPORTER_OTLP_HEADERS": "x-key=a%20b, x-team = c",
        "EXPORTER_OTLP_PROTOCOL": "http/protobuf",
        "EXPORTER_OTLP_COMPRESSION": "gzip",
        "SERVICE_NAME": "nightly",
        "RESOURCE_ATTRIBUTES": "team=a%2Cb,service.name=x",
    }.items():
        monkeypatch.setenv(f"OTEL_{name}", value)
    monkeypatch.setattr(export, "DELAY_S", 600)  # one request, however slow the job is
    count(text)
    (request,) = collector.requests()
    ((path, headers, _),) = collector.taken
    assert [path, *map(headers.get, ["x-key", "x-team", "authorization", "content-type"])] == [
        "/own?a=b",
        "a b",
        "c",
        "Basic YW5uOnNAbWU=",
        "application/x-protobuf",
    ]
    assert attributes_of(request.resource_spans[0].resource) == {"service.name": "nightly", "team": "a,b"}


@pytest.mark.parametrize(
    "setting",
    [
        "OTEL_SDK_DISABLED=TRUE",
        "OTEL_TRACES_EXPORTER=none",
        "OTEL_TRACES_SAMPLER=always_off",
        f"TRACEPARENT=00-{TRACE}-{SPAN}-00",
    ],
)
def test_no_spans_are_sent_if_export_is_disabled(collector, text, monkeypatch, setting):
    monkeypatch.setenv(*setting.split("="))
    count(text)
    assert collector.requests() == []


def test_ratio_sampling_depends_on_the_trace_id(monkeypatch):
    monkeypatch.setenv("OTEL_TRACES_SAMPLER", "parentbased_traceidratio")
    monkeypatch.setenv("OTEL_TRACES_SAMPLER_ARG", "0.5")
    assert [is_sampled("7" * 32, None), is_sampled("8" * 32, None), is_sampled("8" * 32, ("", "", True))] == [1, 0, 1]


@pytest.mark.parametrize(
    "wrong",
    [
        "",
        "00",
        f"ff-{TRACE}-{SPAN}-01",
        f"00-{TRACE}-{SPAN}-01-x",
        f"00-{'0' * 32}-{SPAN}-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE.upper()}-{SPAN}-01",
        f"00-{TRACE}-{SPAN[:8]}g{SPAN[9:]}-01",
    ],
)
def test_a_wrong_traceparent_names_no_span(wrong):
    assert parse_traceparent(f"01-{TRACE}-{SPAN}-03-later") == (TRACE, SPAN, True)
    assert parse_traceparent(wrong) is None


@pytest.mark.parametrize(
    ("name", "value", "said"),
    [
        ("ENDPOINT", "host:4318", "write http://"),
        ("ENDPOINT", "http://u:secret@:1", "write http://"),
        ("ENDPOINT", "http://host:99999", "write http://"),
        ("PROTOCOL", "grpc", "set it to http/protobuf"),
        ("HEADERS", "key=secret%0D%0Ax: y", "comma-separated name=value"),
        ("ENDPOINT", "http://secret:1/x@host", "%2F"),
    ],
)
def test_an_invalid_variable_gives_one_warning_and_the_job_continues(
    collector, text, monkeypatch, capsys, name, value, said
):
    monkeypatch.setenv(f"OTEL_EXPORTER_OTLP_{name}", value)
    count(text)
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("mrcore: no spans are sent") and name in line and said in line and "secret" not in line


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (b"HTTP/1.1 401 No\r\n\r\n", "status 401"),
        (b"\x00\xff" * 9000, "not HTTP"),
        (b"", "not HTTP"),
        (b"HTTP/1.1 100 Soon\r\n\r\n" * 1000, "not HTTP"),
        (b"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 403 No\r\n\r\n", "status 403"),
        (b"HTTP/1.1 100 Soon\r\n\r\n" * 5000 + b"HTTP/1.1 200 OK\r\n\r\n", "not HTTP"),
    ],
    ids=["refusal", "nonsense", "nothing", "promises", "interim", "too-long"],
)
def test_a_collector_that_accepts_nothing_gives_one_warning(collector, text, capsys, answer, said):
    collector.answers = [answer] * 9
    count(text)
    await_exports()
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("mrcore: spans were lost: collector 127.0.0.1:") and said in line


JSON = b'{"partialSuccess":{"rejectedSpans":"300","errorMessage":"quota"}}'
PROTOBUF = b"\x0a\x0a\x08\xac\x02\x12\x05quota"
REJECTED = "it rejected 300 of them: quota"


@pytest.mark.parametrize(
    ("rest", "said"),
    [
        (b"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(JSON), JSON), REJECTED),
        (b"Content-Type: application/x-protobuf\r\n\r\n" + PROTOBUF, REJECTED),
        (b"Transfer-Encoding: chunked\r\n\r\n2\r\n%s\r\na\r\n%s\r\n0\r\n\r\n" % (PROTOBUF[:2], PROTOBUF[2:]), REJECTED),
        (b"Content-Encoding: gzip\r\n\r\n" + gzip.compress(JSON), REJECTED),
        (b'\r\n{"partialSuccess":{"errorMessage":"old\\u001b"}}', "with a warning: old\\x1b"),
        (b'\r\n{"partialSuccess":{}}', ""),
        (b'\r\n{"partialSuccess":[1]}', ""),
        (b"\r\n\x0a" + b"\xff" * 20, ""),
    ],
    ids=["json", "protobuf", "chunked", "gzip", "warning", "empty", "wrong", "damaged"],
)
def test_a_partial_success_is_reported_and_not_sent_again(collector, capsys, rest, said):
    collector.answers = [b"HTTP/1.1 200 OK\r\n" + rest]
    export.start_export("job", {}).end(is_hurried=False)
    assert not collector.requests() and not collector.answers
    printed = capsys.readouterr().err
    assert said in printed and len(printed.splitlines()) == bool(said)


@pytest.mark.parametrize(("status", "wait", "least_s"), [(429, "0.2", 0.2), (503, "Sun, 06 Nov 1994 08:49:37 GMT", 0)])
def test_retry_after_is_honoured_even_when_the_job_is_over(collector, capsys, status, wait, least_s):
    collector.answers = [f"HTTP/1.1 {status} Later\r\nretry-after: {wait}\r\n\r\n".encode()]
    began = time.monotonic()
    export.start_export("job", {}).end(is_hurried=False)
    assert len(collector.requests()) == 1 and time.monotonic() - began >= least_s
    assert not capsys.readouterr().err


@pytest.mark.parametrize("wait", ["3600", "Fri, 31 Dec 2999 23:59:59 GMT"])
def test_a_process_does_not_stay_for_a_long_retry_after(collector, monkeypatch, capsys, wait):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "50000")
    collector.answers = [f"HTTP/1.1 502 Later\r\nRetry-After: {wait}\r\n\r\n".encode()]
    export.start_export("job", {}).end(is_hurried=False)
    assert not collector.requests() and "status 502, with Retry-After" in capsys.readouterr().err


def test_a_job_ends_while_the_collector_is_silent_and_the_exit_gives_up(collector, text, monkeypatch, capsys):
    monkeypatch.setattr(export, "EXIT_RESPONSE_TIMEOUT_S", 0.01)
    collector.may_answer.clear()
    count(text)
    export.wait_for_exports()
    assert "it did not answer in time" in capsys.readouterr().err


def test_a_request_has_its_time_limit(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{silent.getsockname()[1]}")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "20")
        with pytest.raises(TimeoutError):
            Collector().post("application/json", b"{}")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "ftp://host")
    with pytest.raises(UsageError):
        Collector()


def test_the_time_limit_holds_for_a_response_that_trickles(monkeypatch):
    def trickle():
        with server.accept()[0] as connection, contextlib.suppress(OSError):
            connection.sendall(b"HTTP/1.1 200 OK\r\nX-Endless: ")
            while not is_over.wait(0.01):
                connection.sendall(b"x")

    is_over = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{server.getsockname()[1]}")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "200")
        pool.submit(trickle)
        try:
            with pytest.raises(TimeoutError):
                Collector().post("application/json", b"{}")
        finally:
            is_over.set()


def test_the_thread_of_a_job_loads_no_http_client(monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "https://127.0.0.1")  # nothing is sent
    script = "import sys; from mrcore.runtime.trace.export import Collector; Collector(); print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-P", "-c", script], text=True).split()
    assert "mrcore.runtime.trace.collector" in modules and not {"http.client", "ssl"} & set(modules)


def test_batches_are_sent_and_retried_during_the_job_from_a_bounded_queue(collector, monkeypatch, capsys):
    for name, value in {"BATCH_TASKS": 2, "BATCH_SPANS": 4, "QUEUE_TASKS": 6, "PAUSES_S": (0.001,)}.items():
        monkeypatch.setattr(export, name, value)
    collector.answers = [b"HTTP/1.1 503 Later\r\n\r\n"]
    collector.may_answer.clear()
    sending = export.start_export("job", {})
    try:
        for task in range(50):
            for event in attempt(f"p0.0.{task}.0", task, task):
                sending.tree.timeline.take(*event)
        collector.may_answer.set()
        while len(collector.taken) < 3:
            sending.join(0.01)
    finally:
        sending.end(is_hurried=False)
    numbers = [attributes_of(one)["mrcore.task.number"] for one in named(collector.spans(), "task")]
    assert numbers[:6] == list(range(6)) and len(numbers) <= 8
    assert "too slowly" in capsys.readouterr().err


def test_https_checks_the_certificate(text, tmp_path, monkeypatch, capsys):
    pytest.importorskip("cryptography")
    path = tmp_path / "collector.pem"
    path.write_bytes(certificate_for(ipaddress.ip_address("127.0.0.1")))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(path)
    with SmallCollector(tls) as collector:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"{collector.url}/base/")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0")
        count(text)
        assert collector.requests() == [] and "certificate" in capsys.readouterr().err
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", str(path))
        count(text)
        check_tree(collector.spans())
        assert collector.taken[0][0] == "/base/v1/traces"


def certificate_for(address):
    from datetime import datetime

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=collector")
    made = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2020, 1, 1), datetime(2120, 1, 1))
    made = made.add_extension(x509.SubjectAlternativeName([x509.IPAddress(address)]), critical=False)
    pem = serialization.Encoding.PEM
    plain = serialization.NoEncryption()
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain)
    return secret + made.sign(key, hashes.SHA256()).public_bytes(pem)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("end", ["entry", "main"])
def test_a_process_sends_its_last_spans_before_it_exits(collector, text, end):
    """The command leaves without Python's own end. Both get all the time that a busy machine needs."""
    script = "from mrcore.runtime.trace import export; export.EXIT_RESPONSE_TIMEOUT_S = 600\n"
    script += f"from mrcore.cli.{end} import {end}; {end}()"
    done = subprocess.run([sys.executable, "-P", "-c", script, "wordcount", text], capture_output=True, check=True)
    assert done.stderr == b""
    assert attributes_of(check_tree(collector.spans()))["mrcore.job.verb"] == "wordcount"
