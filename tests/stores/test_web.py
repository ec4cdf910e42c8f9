"""``http://`` and ``https://``, with servers of all qualities on loopback."""

import contextlib
import email.utils
import functools
import gzip
import http.server
import io
import os
import re
import ssl
import subprocess
import threading
import urllib.parse
import zlib
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.storage.stores import access
from tests.conftest import count_lines, make_text
from tests.net.ports import reserved_port

pytestmark = pytest.mark.stores

TEXT = make_text(400_000)
COUNTED = count_lines(TEXT)
SPLIT = "--split", "100k", "-j", "0"
WORKERS = "--split", "100k", "-j", "2"
SIGNATURE = "s3cr3t%2Bs1gnature"


class Site(http.server.BaseHTTPRequestHandler):
    """Serves ``server.files``, by path and query as they are sent. A number is a status, and a str is a redirect."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        site = self.server
        site.requests.append((self.path, self.headers["Range"]))
        site.before()
        data = site.files.get(self.path, 404)
        if not isinstance(data, bytes):
            return self.answer(*((302, b"", {"Location": data}) if isinstance(data, str) else (data, b"no", {})))
        tag = zlib.crc32(data)
        headers = dict(site.headers)
        headers |= {
            "strong": {"ETag": f'"{tag}"'},
            "weak": {"ETag": f'W/"{tag}"'},
            "unquoted": {"ETag": str(tag)},
            "time": {"Last-Modified": email.utils.formatdate(tag >> 2, usegmt=True)},
            None: {},
        }[site.validator]
        if (wanted := self.headers["If-Match"]) and (wanted != headers.get("ETag") or site.validator == "weak"):
            return self.answer(412, b"", {})
        if not (site.has_ranges and self.headers["Range"]):
            return self.answer(200, data, headers)
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        if not (part := data[first : last + 1]):
            return self.answer(416, b"", {"Content-Range": f"bytes */{len(data)}"})
        return self.answer(206, part, headers | {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(data)}"})

    def answer(self, status, body, headers):
        self.send_response(status)
        length = {"Transfer-Encoding": "chunked"} if self.server.is_chunked else {"Content-Length": len(body)}
        for name, value in (headers | length).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body) if self.server.is_chunked else body)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64
    validator = "strong"
    has_ranges = True
    is_chunked = False

    def before(self):
        """Is called for each request."""

    def handle_error(self, *_):
        """Clients close connections whose answers they do not need."""


@contextlib.contextmanager
def serving(handler=Site, tls=None):
    with Server(("127.0.0.1", 0), handler) as server:
        server.files = {"/a.txt": TEXT}
        server.headers = {}
        server.requests = []
        server.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}"
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


@pytest.fixture
def site():
    with serving() as server:
        yield server


def output_of(shell, *arguments):
    done = shell.run(*arguments)
    assert (done.status, done.err) == (0, b""), done.err
    return done.out


@pytest.mark.parametrize("has_ranges", [True, False])
class TestContract(mr.testing.ReadOnlyStoreContract):
    odd_names = ("a%20b", "a+b", "a%2Fb", "a%2520b", "a%23b", "a%3Fb", "a*", "%C3%A9", "k=v", ".a", "a:b@c,d;e", "%FF")

    @pytest.fixture
    def store(self, site, has_ranges):
        self.site = site
        site.has_ranges = has_ranges
        return access.store_of(site.url)

    @pytest.fixture
    def folder(self):
        return "top/"

    def write(self, store, key, data):
        self.site.files[f"/{key}"] = 404 if data is None else data

    # CI takes a skipped test for a missing server
    test_a_listing_has_the_objects_of_a_folder_and_of_no_other = None
    test_what_is_no_folder_has_an_empty_listing = None
    test_a_listing_of_matches_has_all_names_with_the_beginning = None
    test_listings_say_what_head_says = None


KINDS = [("strong", True), ("weak", True), ("unquoted", True), ("time", False), (None, True), (None, False)]


@pytest.mark.parametrize(("validator", "has_ranges"), KINDS)
def test_tasks_count_a_file_until_it_is_replaced(shell, site, validator, has_ranges):
    site.validator = validator
    site.has_ranges = has_ranges
    assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/a.txt") == COUNTED
    site.requests.clear()
    other = TEXT.upper() + (b" and more" if validator is None else b"")  # without a validator, only the size tells
    site.before = lambda: site.files.update({"/a.txt": other} if len(site.requests) > 1 + has_ranges else {})
    assert shell.run("wordcount", *SPLIT, f"{site.url}/a.txt").failed(3, "input changed", "/a.txt", "replaced")


def test_files_are_read_from_the_http_server_of_the_standard_library(shell, tmp_path):
    import pyarrow as pa
    import pyarrow.parquet as pq

    class Quiet(http.server.SimpleHTTPRequestHandler):
        log_message = Site.log_message

    (tmp_path / "é 1.txt").write_bytes(TEXT)
    (tmp_path / "a.gz").write_bytes(gzip.compress(TEXT, 1))
    (tmp_path / "empty.txt").write_bytes(b"")
    pq.write_table(pa.table({"w": ["a b", "b"]}), tmp_path / "a.parquet")
    with serving(functools.partial(Quiet, directory=tmp_path)) as site:
        for name, how in {"é 1.txt": WORKERS, urllib.parse.quote("é 1.txt"): SPLIT, "a.gz": SPLIT}.items():
            assert output_of(shell, "wordcount", *how, f"{site.url}/{name}", f"{site.url}/empty.txt") == COUNTED
        assert output_of(shell, "wordcount", "--field", "w", f"{site.url}/a.parquet") == b"a\t1\nb\t2\n"


def test_only_the_wanted_column_of_parquet_is_fetched(shell, site):
    import pyarrow as pa
    import pyarrow.parquet as pq

    table = pa.table({"w": ["a b", "b"] * 500, "noise": [os.urandom(2000) for _ in range(1000)]})
    pq.write_table(table, file := io.BytesIO())
    site.files["/a.parquet"] = file.getvalue()
    assert output_of(shell, "wordcount", "--field", "w", f"{site.url}/a.parquet") == b"a\t500\nb\t1000\n"
    ranges = [[*map(int, re.findall(r"\d+", asked))] for _, asked in site.requests]
    assert sum(last - first for first, last in ranges) < file.tell() / 2


@pytest.mark.parametrize("path", ["/", "/dir/", "/a//b", "/100%", "/a*", "/[a]", "/a%2Fb", "/?id=1", "/d/?a=%20&b=c/d"])
def test_a_path_is_sent_as_it_is(shell, site, path):
    site.files = {path: b"one\n"}
    assert output_of(shell, "wordcount", f"{site.url}{path}#fragment") == b"one\t1\n"


def test_a_redirect_is_followed_and_an_empty_file_is_empty(shell, site):
    with serving() as other:
        site.files |= {"/latest": f"{other.url}/b?sig={SIGNATURE}", "/empty": b""}
        other.files[f"/b?sig={SIGNATURE}"] = TEXT
        assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/latest", f"{site.url}/empty") == COUNTED


def test_gzip_content_encoding_is_decoded_and_brotli_is_refused(shell, site):
    site.files["/a.txt"] = gzip.compress(TEXT, 1)
    site.headers["Content-Encoding"] = "gzip"
    assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/a.txt") == COUNTED
    site.files["/a.txt"] = b"not the text"
    site.headers["Content-Encoding"] = "br"
    assert shell.run("wordcount", f"{site.url}/a.txt").failed(3, "/a.txt", "Content-Encoding br", "curl")


def test_an_answer_without_a_length_is_refused_unless_it_is_a_range(shell, site):
    site.is_chunked = True
    assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/a.txt") == COUNTED
    site.has_ranges = False
    assert shell.run("wordcount", f"{site.url}/a.txt").failed(3, "/a.txt", "does not report the size", "curl")


def test_errors_are_one_line(shell, site):
    site.files |= {"/private": 403, "/loop": "/loop"}
    assert shell.run("wordcount", f"{site.url}/absent").failed(3, "/absent", "not found: check the URL")
    assert shell.run("wordcount", f"{site.url}/*.txt").failed(3, "/*.txt", "name each file")
    assert shell.run("wordcount", f"{site.url}/private").failed(3, "/private", "403")
    assert [path for path, _ in site.requests].count("/private") == 1
    site.files["/private?sig=x"] = 403
    assert shell.run("wordcount", f"{site.url}/private?sig=x").failed(3, "403", "mrcore doctor URL")
    assert shell.run("wordcount", f"{site.url}/loop").failed(3, "/loop", "redirect")
    for flags in ([], ["--single"]):
        done = shell.run("wordcount", f"{site.url}/a.txt", "-o", f"{site.url}/out", *flags)
        assert done.failed(2, "read-only", "/out")
    closed = f"http://127.0.0.1:{reserved_port()}"
    assert shell.run("wordcount", f"{closed}/a", "--store", f"{closed},max_retries=0").failed(3, "connection refused")


@pytest.mark.parametrize("validator", ["weak", None])
def test_only_a_validator_lets_a_job_be_resumed(shell, site, validator):
    site.validator = validator
    arguments = ("wordcount", f"{site.url}/a.txt", "-o", "out/")
    assert shell.run(*arguments).status == 0
    done = shell.run(*arguments, "--resume")
    assert (done.status == 0, b"its server reports none" in done.err) == (bool(validator), not validator), done


def test_urls_that_differ_only_in_the_query_are_different_inputs(shell, site):
    site.files = {"/a": b"none\n", "/a?id=1": b"one\n", "/a?id=2": b"two\n", "/a/b": b"below\n"}
    urls = [site.url + path for path in site.files]
    for some in (urls, [*reversed(urls), urls[1]]):
        assert output_of(shell, "wordcount", *some) == b"below\t1\nnone\t1\none\t1\ntwo\t1\n"


def test_a_signature_reaches_the_workers_and_no_record(shell, site, tmp_path):
    shell.env["XDG_STATE_HOME"] = os.fspath(tmp_path / "state")
    path = f"/a.txt?sig={SIGNATURE}&se=1"
    site.files = {path: TEXT, f"/bad.csv?sig={SIGNATURE}": b"a,b\n1,2,3\n", f"/private?sig={SIGNATURE}": 403}
    runs = [shell.run("wordcount", *WORKERS, site.url + path, "-o", "out/", "-v", "--json")]
    assert (shell.folder / "out/part-00000").read_bytes() == COUNTED
    runs += [shell.run("wordcount", site.url + path, "--dry-run")]
    runs += [shell.run("wordcount", "-v", "--json", "--field", "a", site.url + one) for one in [*site.files][1:]]
    runs += [shell.run("wordcount", "-v", f"{site.url}/absent?sig={SIGNATURE}")]
    runs += [shell.run("wordcount", site.url + path, "-o", site.url + path), shell.run("jobs", "list", "--json")]
    assert [bool(done.status) for done in runs] == [False, False, True, True, True, True, False], runs
    files = [file for file in tmp_path.rglob("*") if file.is_file()]
    assert any(file.is_relative_to(tmp_path / "state") for file in files)
    texts = [done.out + done.err for done in runs] + [*map(Path.read_bytes, files)]
    assert [text for text in texts if b"s1gnature" in text] == []


@pytest.mark.parametrize("is_authority", ["FALSE", "TRUE"])
def test_the_remedy_for_a_self_signed_certificate_works(shell, tmp_path, is_authority):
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
            "-addext",
            f"basicConstraints=CA:{is_authority}",
        ],
        check=True,
        capture_output=True,
    )
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with serving(tls=tls) as site:
        done = shell.run("wordcount", f"{site.url}/a.txt", "--store", f"{site.url},max_retries=0")
        assert done.failed(3, "certificate", site.url)
        if b"SSL_CERT_FILE" in done.err:
            shell.env["SSL_CERT_FILE"] = os.fspath(certificate)
        flags = re.findall(r"(--store) (\S+)", done.err.decode())
        assert output_of(shell, "wordcount", *SPLIT, f"{site.url}/a.txt", *(flags[0] if flags else ())) == COUNTED
