"""What the client says of answers that come from a proxy, and not from the service."""

import http.server
import threading

import pytest

from mrcore.client import requests
from mrcore.errors import MrcoreError


class Proxy(http.server.BaseHTTPRequestHandler):
    """Answers with the status in the path without reading the body, as nginx does; 0 closes the connection."""

    def do_POST(self):
        if status := int(self.path.rpartition("/")[2]):
            self.send_error(status)

    def log_message(self, *words):
        pass


@pytest.mark.parametrize(
    ("status", "size", "exit_code", "said"),
    [
        (413, 10, 2, "10 bytes is too large for a proxy"),
        (413, 32 << 20, 2, "client_max_body_size"),
        (0, 32 << 20, 7, "closed during an upload of 33,554,432 bytes"),
        (502, 10, 7, "cannot reach the service"),
        (503, 10, 7, "cannot reach the service"),
        (504, 10, 7, "timeout"),
        (403, 10, 7, "refuses access"),
        (429, 10, 1, "rate"),
        (500, 10, 1, "log of the proxy"),
        (404, 10, 1, "check the URL"),
    ],
)
def test_the_error_says_what_the_proxy_has_done(monkeypatch, status, size, exit_code, said):
    monkeypatch.setenv("MRCORE_TOKEN", "mrcore-api-" + "x" * 43)
    monkeypatch.setattr(requests, "FIRST_CONTACT_TIMEOUT_S", 0)
    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        (thread := threading.Thread(target=server.handle_request)).start()
        client = requests.Requests(f"http://127.0.0.1:{server.server_port}", None, None)
        with pytest.raises(MrcoreError, match=said) as raised:
            client.send("POST", str(status), dict, bytes(size))
        thread.join()
    assert raised.value.exit_code == exit_code and ("check the URL" in str(raised.value)) == (status == 404)
