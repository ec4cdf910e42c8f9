"""The proxy in front of a mock server, and the helpers of the real servers."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest

from tests.stores import servers
from tests.stores.proxy import Proxy

BODY = bytes(range(256)) * 4096


class Handler(BaseHTTPRequestHandler):
    """GET answers with BODY, framed as the path says. PUT stores its body, except at /early."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_HEAD(self):
        self.server.seen.append((self.path, self.headers["Host"], self.client_address))
        self.send_response(200)
        if self.path == "/chunked":
            self.send_header("Transfer-Encoding", "chunked")
        elif self.path != "/unframed":
            self.send_header("Content-Length", str(len(BODY)))
        self.end_headers()
        self.close_connection = self.path == "/unframed"

    def do_GET(self):
        self.do_HEAD()
        chunks = b"".join(b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in (BODY[:7], BODY[7:], b""))
        self.wfile.write(chunks if self.path == "/chunked" else BODY)

    def do_PUT(self):
        if self.path == "/early":
            self.send_error(412)
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "Transfer-Encoding" in self.headers:
            while size := int(self.rfile.readline(), 16):
                body += self.rfile.read(size + 2)[:size]
            self.rfile.readline()
        self.server.stored[self.path] = body
        self.send_response(204)
        self.end_headers()

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


@pytest.fixture
def mock():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.seen = []
        server.stored = {}
        server.endpoint = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def front(mock):
    with Proxy(mock.endpoint) as proxy:
        yield proxy


def connect(endpoint):
    return contextlib.closing(http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=30))


@pytest.fixture
def client(front):
    with connect(front.endpoint) as connection:
        yield connection


def ask(client, method, path="/", body=None, **headers):
    client.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
    with client.getresponse() as answer:
        return answer.status, answer.read()


def test_requests_pass_unchanged_on_one_connection_and_are_recorded(mock, front, client):
    target = "/a%20b?prefix=%C3%A9&uploads"
    assert ask(client, "HEAD") == (200, b"")
    assert ask(client, "GET", target, Range="bytes=0-", If_Match="tag") == (200, BODY)
    assert ask(client, "PUT", "/c", b"abc", If_None_Match="*", x_amz_copy_source="/d") == (204, b"")
    assert mock.seen[1] == (target, urlsplit(front.endpoint).netloc, mock.seen[0][2])
    _, get, put = front.requests
    assert (get.path, get.query) == ("/a b", {"prefix": "é", "uploads": ""})
    assert (get.range, get.if_match, get.status) == ("bytes=0-", "tag", 200)
    assert (put.if_none_match, put.copy_source, put.status) == ("*", "/d", 204)
    assert front.totals() == {"requests": 3, "bytes_up": 3, "bytes_down": len(BODY), "most_in_flight": 1}


@pytest.mark.parametrize("path", ["/chunked", "/unframed"])
def test_responses_without_a_length_are_forwarded(front, client, path):
    assert [ask(client, "GET", path) for _ in range(2)] == [(200, BODY)] * 2
    assert front.requests[1].bytes_down == len(BODY)


def test_a_chunked_upload_is_forwarded(mock, front, client):
    assert ask(client, "PUT", "/a", iter([b"abc", BODY])) == (204, b"")
    assert mock.stored == {"/a": b"abc" + BODY} and front.requests[0].bytes_up == 3 + len(BODY)


def test_a_client_that_expects_100_gets_one(mock, front):
    with socket.create_connection(("127.0.0.1", urlsplit(front.endpoint).port), 30) as sock:
        sock.sendall(b"PUT /a HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
        assert sock.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
        sock.sendall(b"abc")
        assert sock.recv(100).startswith(b"HTTP/1.1 204")
    assert mock.stored == {"/a": b"abc"}


def test_an_answer_before_the_end_of_the_upload_arrives(client):
    assert ask(client, "PUT", "/early", BODY * 16)[0] == 412


def test_a_rule_counts_the_requests_that_match(mock, front, client):
    rule = front.answer(503, "SlowDown", when=lambda request: request.method == "PUT", skip=1, times=2)
    methods = ["PUT", "HEAD", "PUT", "PUT", "PUT"]
    answers = [ask(client, method, f"/{n}", BODY if method == "PUT" else None) for n, method in enumerate(methods)]
    assert [status for status, _ in answers] == [204, 200, 503, 503, 204]
    assert b"<Code>SlowDown</Code>" in answers[2][1]
    assert rule.hits == 2 and list(mock.stored) == ["/0", "/4"]


def test_a_released_rule_applies_no_more(front, client):
    rule = front.answer(403, "ExpiredToken", times=None)
    assert [ask(client, "HEAD") for _ in range(3)] == [(403, b"")] * 3
    rule.release()
    assert ask(client, "HEAD") == (200, b"")


@pytest.mark.parametrize("after", [0, 5, 300_000])
def test_the_proxy_can_truncate_a_response_body(front, client, after):
    front.cut(after)
    with pytest.raises(http.client.IncompleteRead) as caught:
        ask(client, "GET")
    assert caught.value.partial == BODY[:after] and front.requests[0].bytes_down == after


@pytest.mark.parametrize(("fault", "stored"), [(Proxy.lose_answer, {"/a": b"abc"}), (Proxy.drop, {})])
def test_the_proxy_can_drop_a_response_or_a_request(mock, front, client, fault, stored):
    fault(front)
    with pytest.raises(ConnectionError):
        ask(client, "PUT", "/a", b"abc")
    assert mock.stored == stored


def test_delays_and_trickles_take_their_time(front, client):
    front.delay(0.05)
    front.trickle(len(BODY) // 10, 0.005)
    start = time.monotonic()
    assert ask(client, "GET") == (200, BODY)
    assert time.monotonic() - start >= 0.1


def test_a_stalled_body_continues_when_released(front, client):
    rule = front.stall(after=10)
    client.request("GET", "/")
    with client.getresponse() as answer:
        assert answer.read(10) == BODY[:10] and front.requests[0].bytes_down == 10
        rule.release()
        assert answer.read() == BODY[10:]


def test_closing_ends_a_stalled_request(mock, front, client):
    rule = front.stall()
    client.request("GET", "/")
    assert rule.fired.wait(30)
    front.close()
    with pytest.raises(ConnectionError):
        client.getresponse()
    assert mock.seen == []


def test_requests_in_flight_are_counted(front):
    def head(_):
        with connect(front.endpoint) as client:
            return ask(client, "HEAD")

    together = threading.Barrier(4)
    front.before(lambda _: together.wait(30), times=None)
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(head, range(12))) == [(200, b"")] * 12
    assert front.most_in_flight == 4


def test_callbacks_run_around_the_server_and_their_errors_are_raised(mock, front, client):
    calls = []
    front.after(lambda request: calls.append((request.status, list(mock.stored))))
    front.before(lambda request: calls.append((request.status, list(mock.stored))))
    front.before(lambda _: 1 / 0)
    ask(client, "PUT", "/a", b"abc")
    assert calls == [(None, []), (204, ["/a"])]
    with pytest.raises(ZeroDivisionError):
        front.close()


def test_the_proxy_runs_as_a_separate_process(mock, pytestconfig):
    command = [sys.executable, "-P", pytestconfig.rootpath / "tests/stores/proxy.py", mock.endpoint, "--delay", "0.01"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        with connect(process.stdout.readline().strip()) as client:
            assert ask(client, "GET") == (200, BODY)
        assert json.loads(process.communicate("\n", 30)[0])["bytes_down"] == len(BODY)


def test_signatures_hold_through_the_proxy(minio, proxy):
    place = minio.fresh()
    through = servers.S3(urlsplit(proxy.endpoint).port)
    with contextlib.closing(through.client):
        through.put(place.prefix + "a b", BODY)
        assert through.get(place.prefix + "a b") == place.get("a b") == BODY
    assert [request.status for request in proxy.requests] == [200, 200]


@pytest.mark.parametrize("server", servers.STORES, indirect=True)
def test_server_helpers_put_list_get_and_delete_objects(server):
    objects = {"d/e/empty": b"", "d/large": BODY, **{f"odd {sign}": sign.encode() for sign in ("%2F", *"+#?*é")}}
    for key, data in objects.items():
        server.put(key, b"replaced")
        server.put(key, data)
    assert server.keys() == sorted(objects) and server.keys("d/l") == ["d/large"] and server.keys("absent/") == []
    assert {key: server.get(key) for key in objects} == objects
    server.delete("d/large")
    server.delete("d/large")
    with pytest.raises(FileNotFoundError):
        server.get("d/large")
