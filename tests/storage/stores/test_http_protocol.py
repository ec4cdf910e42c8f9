"""Redirects, interim responses, spellings of XML and messages of errors, against scripted servers on loopback."""

import contextlib
import http.server
import itertools
import socket
import types
import urllib.parse

import pytest

import mrcore as mr
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access, http_transfer
from mrcore.storage.stores.service_errors import error_details
from tests.stores.conftest import no_cloud  # noqa: F401
from tests.stores.test_web import serving

SECRETS = {"X-Api-Key": "first-secret", "Authorization": "Bearer second-secret", "User-Agent": "third-secret"}
INTERIM = b"HTTP/1.1 102 Wait\r\n\r\nHTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nETag: early\r\n\r\n\r\n"


class Scripted(http.server.BaseHTTPRequestHandler):
    """Sends interim responses, and then the status, the body and the headers that ``server.script`` returns."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.wfile.write(INTERIM)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        request = types.SimpleNamespace(method=self.command, path=self.path, headers=self.headers, body=body)
        self.server.requests.append(request)
        status, content, headers = self.server.script(request)
        self.send_response(status)
        for name, value in {"content-length": len(content), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else content)

    do_HEAD = do_GET  # noqa: N815
    do_PUT = do_GET  # noqa: N815
    do_POST = do_GET  # noqa: N815
    do_DELETE = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def serve(monkeypatch):
    """Starts servers. The last one has ``s3://bucket``."""
    monkeypatch.setenv(STORES_VARIABLE, "")
    with contextlib.ExitStack() as stack:

        def start(script, **options):
            server = stack.enter_context(serving(Scripted))
            server.script = script
            keys = {"access_key_id": "key-id", "secret_access_key": "key-secret", "session_token": "a/session+secret"}
            options["max_retries"] = 0
            mr.configure_store("s3://bucket", endpoint=server.url, region="us-east-1", options=keys | options)
            mr.configure_store(server.url, options=options)
            access.refresh()
            return server

        yield start
        access._stores.clear()


@pytest.mark.parametrize("scheme", ["s3", "http"])
def test_secrets_follow_a_redirect_only_within_their_origin(serve, scheme):
    other = serve(lambda request: (200, b"text", {"etag": "final"}))
    origin = serve(
        lambda request: (307, b"", {"location": f"{other.url}?to=a/b" if request.path == "/moved" else "/moved"}),
        default_headers=SECRETS,
    )
    stored = access.head("s3://bucket/a" if scheme == "s3" else f"{origin.url}/a")
    assert (stored.version, access.read_small(stored, 9)) == ("final", b"text")
    assert all(request.headers["x-api-key"] == "first-secret" for request in origin.requests)
    assert (other.requests[-1].path, other.requests[-1].headers["range"]) == ("/?to=a/b", "bytes=0-3")
    names = {name.lower() for request in other.requests for name in request.headers}
    assert names <= {"host", "accept", "accept-encoding", "user-agent", "range", "if-match"}
    assert not any("secret" in str(request.headers) for request in other.requests)
    other.script = lambda request: (403, b"", {})
    with pytest.raises(mr.InputError, match=f"{other.url}, which was not sent the default_headers"):
        access.read_small(stored, 9)


def test_a_public_url_follows_a_bucket_to_its_region(serve):
    other = serve(lambda request: (203, b"text", {}))
    origin = serve(lambda request: (307, b"", {"location": other.url, "x-amz-bucket-region": "eu-west-1"}))
    assert access.head(f"{origin.url}/a").size == 4


ENTRY = "<Contents><Key>d/ é</Key><Size> 3 </Size><ETag>\n&quot;tag&quot;\n</ETag></Contents>"
LISTING = f"<ListBucketResult>{ENTRY}</ListBucketResult>"
LISTINGS = {
    "apostrophes": LISTING.replace(">", "\n\txmlns = 'urn:s3' >", 1).encode(),
    "prefixes": LISTING.replace("<", "<s:").replace("<s:/", "</s:").replace(">", ' xmlns:s="urn:s3">', 1).encode(),
    "inner namespace": LISTING.replace(">", ' xmlns="urn:s3">', 3).encode(),
    "CDATA": LISTING.replace("d/ é", "<![CDATA[d/]]><!-- comment --> &#233;").encode("utf-8-sig"),
    "UTF-16": LISTING.encode("utf-16"),
    "Latin-1": f"\n<?xml version='1.0' encoding='ISO-8859-1'?>{LISTING}".encode("latin-1"),
    "operation": LISTING.replace("ListBucketResult", "ListObjectsV2Output").encode(),
}


@pytest.mark.parametrize("spelling", LISTINGS)
def test_a_listing_is_parsed_in_any_spelling(serve, spelling):
    serve(lambda request: (200, LISTINGS[spelling], {}))
    assert access.list_folder("s3://bucket/d/", deep=True) == [("s3://bucket/d/ é", 3, "tag")]


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (b"<ListAllMyBucketsResult/>", "but <ListAllMyBucketsResult>"),
        (b"<s:Error xmlns:s='urn:s3'><s:Code>Odd</s:Code><s:Message>a &lt; b</s:Message></s:Error>", 'Odd ."a < b"'),
    ],
)
def test_status_200_with_another_root_is_no_success(serve, answer, message):
    begun = b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
    serve(lambda request: (200, begun if "?uploads" in request.path else answer, {}))
    for operation in (
        lambda: access.list_folder("s3://bucket/d/", deep=True),
        lambda: access.store_of("s3://bucket").copy("a", "b"),
        lambda: access.delete(["s3://bucket/a"]),
        lambda: access.put("s3://bucket/a", bytes(11 << 20)),
    ):
        with pytest.raises((mr.MrcoreError, OSError), match=message):
            operation()


def test_objects_are_deleted_singly_where_a_batch_gets_400(serve):
    server = serve(lambda request: (400 if request.method == "POST" else 204, b"", {}))
    access.delete(["s3://bucket/a", "s3://bucket/b"])
    assert [request.path for request in server.requests[1:]] == ["/bucket/a", "/bucket/b"]


def test_a_store_may_insist_on_a_signed_body(serve):
    server = serve(lambda request: (403 if "UNSIGNED" in request.headers["x-amz-content-sha256"] else 200, b"", {}))
    for _ in range(2):
        access.put("s3://bucket/a", bytes(2 << 20))
    assert [len(request.body) for request in server.requests] == [2 << 20] * 3


def test_an_error_has_the_reason_and_nothing_that_the_server_repeats(serve):
    def refuse(request):
        values = " ".join(request.headers[name] for name in ("x-api-key", "x-amz-security-token", "authorization"))
        message = f"needs kms:Decrypt\n\x1b[2J\u202e&#27; {values} {urllib.parse.quote(values)} key-secret"
        return 403, f"<Error><Message>{message}</Message></Error>".encode(), {"x-amz-request-id": "R17"}

    server = serve(refuse, default_headers=SECRETS)
    with pytest.raises(mr.InputError, match=r"needs kms:Decrypt.*request ID R17") as caught:
        access.head("s3://bucket/a")
    text = str(caught.value)
    assert text.isprintable() and "secret" not in text
    assert not any(request.headers["authorization"][-20:] in text for request in server.requests)


def test_a_message_keeps_resource_names_and_is_bounded():
    reason = "arn:aws:sts::111122223333:assumed-role/etl/i-0abc lacks key/1234abcd-12ab-34cd-56ef-1234567890ab"
    details = error_details(f"<Error><Message>{reason}{' x' * 9000}</Message><RequestId>7</RequestId><Cu", [])
    assert reason in details and details.endswith("request ID 7") and len(details) < 700


@pytest.mark.parametrize("taken_bytes", [50_000, 400_000])
def test_an_upload_times_out_only_when_it_stalls(monkeypatch, taken_bytes):
    """Each look at the clock takes a second, in which the peer reads a little. The body fits into the send buffer."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        with socket.create_connection(listener.getsockname(), 60) as sender, listener.accept()[0] as peer:
            seconds = itertools.count()
            received = bytearray()

            def clock():
                with contextlib.suppress(BlockingIOError):
                    received.extend(peer.recv(min(1000, taken_bytes - len(received)), socket.MSG_DONTWAIT))
                return next(seconds)

            monkeypatch.setattr(http_transfer, "time", types.SimpleNamespace(monotonic=clock))
            monkeypatch.setattr(http_transfer, "_POLL_S", 0.002)
            peer.sendall(INTERIM)
            assert http_transfer.send_body(sender, bytes(400_000), 300, 1e9) == (taken_bytes == 400_000)
            assert len(received) > taken_bytes - 20_000
