"""Stores are reached by way of HTTP proxies, with and without TLS on either leg."""

import base64
import contextlib
import http.server
import os
import select
import socket
import ssl
import subprocess
import urllib.parse

import pytest

from tests.net.ports import reserved_port
from tests.stores.test_web import COUNTED, SPLIT, output_of, serving

pytestmark = pytest.mark.stores

LOGIN = "me:pass%20word"


class ForwardProxy(http.server.BaseHTTPRequestHandler):
    """Passes bytes to servers on loopback, for clients with the right login."""

    def do_CONNECT(self):
        self.relay(int(self.path.rpartition(":")[2]), b"", b"HTTP/1.1 102 Wait\r\n\r\nHTTP/1.1 200 OK\r\n\r\n")

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        headers = "".join(f"{name}: {value}\r\n" for name, value in self.headers.items())
        self.relay(url.port, f"{self.command} {url.path} HTTP/1.1\r\n{headers}connection: close\r\n\r\n".encode(), b"")

    do_HEAD = do_GET  # noqa: N815

    def relay(self, port, to_server, to_client):
        if self.headers["proxy-authorization"] != f"Basic {base64.b64encode(b'me:pass word').decode()}":
            self.send_error(407)
            return
        self.server.requests.append(self.command)
        with socket.create_connection(("127.0.0.1", port)) as server, contextlib.suppress(OSError):
            server.sendall(to_server)
            self.connection.sendall(to_client)
            others = {server: self.connection, self.connection: server}
            while data := (ready := select.select(others, [], [])[0][0]).recv(1 << 16):
                others[ready].sendall(data)

    def log_message(self, *_):
        pass


@pytest.fixture
def tls(shell, tmp_path):
    key = tmp_path / "key.pem"
    certificate = tmp_path / "certificate.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-keyout",
            key,
            "-out",
            certificate,
            "-subj",
            "/CN=site",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-config",
            os.devnull,
        ],
        check=True,
        capture_output=True,
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    shell.env |= {"SSL_CERT_FILE": os.fspath(certificate), "no_proxy": ""}
    return context


@pytest.mark.parametrize("proxy_has_tls", [False, True])
@pytest.mark.parametrize("site_has_tls", [False, True])
def test_a_file_is_read_through_a_proxy(shell, tls, site_has_tls, proxy_has_tls):
    with serving(tls=tls if site_has_tls else None) as site, serving(ForwardProxy, proxy_has_tls and tls) as proxy:
        shell.env[f"http{'s' if site_has_tls else ''}_proxy"] = proxy.url.replace("://", f"://{LOGIN}@")
        assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/a.txt") == COUNTED
        assert ("CONNECT" if site_has_tls else "GET") in proxy.requests


def test_errors_name_the_proxy_and_not_its_password(shell, tls):
    with serving(tls=tls) as site, serving(ForwardProxy) as proxy:
        words = "wordcount", f"{site.url}/a.txt", "--store", f"{site.url},max_retries=0"
        for address, cause in (proxy.url, "answers 407"), (f"http://127.0.0.1:{reserved_port()}", "connection refused"):
            shell.env["https_proxy"] = address.replace("://", "://me:wrong-password@")
            done = shell.run(*words)
            assert done.status and f"by way of the proxy {address}: " in done.err.decode(), done
            assert cause in done.err.decode() and b"wrong-password" not in done.err
