"""Without ``overwrite``, a single object never replaces one that another writer has created meanwhile."""

import contextlib
import io
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import mrcore as mr
from mrcore.runtime.sinks.names import single_sink
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access, retries
from tests.stores.folder_store import FolderStore
from tests.stores.proxy import Proxy

SMALL = b"a\nb\n"
LARGE = b"0123456789abcde\n" * (11 << 16)  # is uploaded in parts
SIZES = pytest.mark.parametrize("content", [SMALL, LARGE], ids=["small", "large"])
OBSTORE = {"unsigned_payload": "false", "disable_tagging": "true"}  # options that only obstore's client of S3 has
CLIENTS = pytest.mark.parametrize(
    ("server", "options"),
    [("minio", {}), ("minio", OBSTORE), ("azurite", {})],
    ids=["minio", "minio-obstore", "azurite"],
    indirect=["server"],
)
RACERS = 4


@pytest.fixture(autouse=True)
def own_settings(monkeypatch):
    monkeypatch.setenv(STORES_VARIABLE, "")
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", 0.001)


@pytest.fixture
def proxy(server, options):
    with Proxy(server.endpoint) as proxy:
        mr.configure_store(server.url, endpoint=proxy.endpoint, options=options)
        yield proxy


def write(url, content, before_commit=lambda: None):
    """Writes an object as a job does, and returns whether that succeeded."""
    sink = single_sink(url.encode(), overwrite=False, spelling=COMMAND)
    with contextlib.ExitStack() as stack:
        stack.callback(sink.abandon)
        sink.create()
        sink.write([content], 0)
        before_commit()
        try:
            sink.commit({})
        except mr.OutputExistsError as error:
            assert str(error).startswith(f"output exists: {url}: ")
            return False
    return True


def is_copy(request):
    return "x-ms-copy-source" in request.headers or request.copy_source


def creates_object(request):
    """Whether a request makes the object ``out`` appear."""
    is_whole = request.method == "PUT" and "uploadId" not in request.query and request.query.get("comp") != "block"
    return request.path.endswith("/out") and (is_whole or (request.method == "POST" and "uploadId" in request.query))


@SIZES
@pytest.mark.parametrize("server", ["minio", "azurite", "hdfs"], indirect=True)
def test_of_several_jobs_with_the_same_result_one_succeeds(server, content):
    barrier = threading.Barrier(RACERS, timeout=60)
    with ThreadPoolExecutor(RACERS) as pool:
        outcomes = pool.map(lambda _: write(f"{server.url}/out", content, barrier.wait), range(RACERS))
        assert sum(outcomes) == 1
    assert server.keys() == ["out"]
    is_whole = server.get("out") == content  # pytest would take long to show the difference
    assert is_whole


@SIZES
@CLIENTS
@pytest.mark.parametrize("loses_answer", [False, True])
def test_an_object_that_appears_before_the_last_request_stays(server, proxy, content, loses_answer):
    other = content[:-1] + b"!"
    proxy.before(lambda _: server.put("out", other), when=creates_object)
    if loses_answer:
        proxy.lose_answer(when=creates_object)
    assert not write(f"{server.url}/out", content)
    is_unchanged = server.get("out") == other
    assert is_unchanged and server.keys() == ["out"]


@SIZES
@CLIENTS
def test_a_job_recognizes_its_own_object_after_a_lost_response(server, proxy, content):
    rule = proxy.lose_answer(when=creates_object)
    assert write(f"{server.url}/out", content)
    is_whole = server.get("out") == content
    assert is_whole and rule.hits == 1 and server.keys() == ["out"]


@CLIENTS
def test_a_large_object_is_written_where_copies_are_refused(server, proxy):
    proxy.answer(400, "UnsupportedHeader", when=is_copy, times=None)
    assert write(f"{server.url}/out", LARGE)
    is_whole = server.get("out") == LARGE
    assert is_whole and server.keys() == ["out"]


@CLIENTS
def test_nothing_is_uploaded_if_the_object_appears_while_the_job_runs(server, proxy):
    """This alone protects the object in a store that ignores conditions."""
    assert not write(f"{server.url}/out", SMALL, lambda: server.put("out", b"other"))
    assert not any(map(creates_object, proxy.requests))


@SIZES
def test_a_store_of_a_user_creates_an_object_once(content, tmp_path):
    mr.register_store("folder", FolderStore)
    mr.configure_store("folder://", options={"top": str(tmp_path)})
    access.refresh()
    outcomes = [access.put_new_file("folder://bucket/out", io.BytesIO(content)) for _ in range(2)]
    assert outcomes == [True, False]
    assert (tmp_path / "bucket/out").stat().st_size == len(content)
