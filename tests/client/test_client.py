"""``mr.Client`` and the commands for a service, against a real one."""

import json
import signal
import threading

import pytest

import mrcore as mr
from mrcore.client.links import public_url
from mrcore.executors.job_events import AttemptEnded, Ended
from tests.service.running_service import COUNTS, HELD, wait_for

LENGTHS = """\
import mrcore as mr
from beside.inner import size


class Lengths(mr.MapReduce):
    combine = mr.Sum()

    def map(self, record, ctx):
        for word in record.split():
            yield size(word), 1
"""


def client_of(service):
    return mr.Client(service.url, token_file=service.state / "token")


@pytest.mark.slow
def test_a_remote_job_handle_behaves_like_a_local_one(service, tmp_path):
    (tmp_path / "beside").mkdir()
    for name, text in {"job.py": LENGTHS, "beside/__init__.py": "", "beside/inner.py": "size = len\n"}.items():
        (tmp_path / name).write_text(text)
    handle = client_of(service).submit(tmp_path / "job.py", "text", "lengths", reducers=2, name="<i>")
    events = list(handle.events())
    result = handle.wait()
    assert isinstance(handle, mr.JobHandle) and handle.status == "succeeded" and handle.progress.share == 1
    assert events == handle.history and events[-1] == Ended("succeeded")
    assert sum([isinstance(one, AttemptEnded) and one.outcome == "committed" for one in events]) == 3
    assert dict(result.read()) == {2: 5, 3: 1} and result.counters == handle.counters
    assert result.outputs == tuple([str(service.data / "lengths" / f"part-0000{number}") for number in range(2)])
    assert f'href="{service.url}/#/jobs/{handle.id}"' in handle._repr_html_()
    handle.download(tmp_path / "copy")
    assert sorted(mr.read_text(tmp_path / "copy").collect()) == [b"2\t5", b"3\t1"]
    with pytest.raises(mr.OutputExistsError):
        handle.download(tmp_path / "copy")
    (service.data / "lengths" / "part-00001").write_bytes(b"9\t9\n")
    with pytest.raises(mr.CorruptionError):
        handle.download(tmp_path / "damaged")
    assert not list(tmp_path.glob("*damaged*"))


@pytest.mark.slow
def test_objects_of_a_program_can_be_submitted(service):
    program = LENGTHS.replace("from beside.inner import size", "size = len") + (
        "client = mr.Client()\n"
        "import decimal, functools\n"
        "decimal.getcontext().prec = 1\n"
        "@functools.cache\n"
        "def one(): return decimal.getcontext().prec\n"
        "words = mr.read_text('text').words().map(lambda word: (word[:1], one())).reduce_by_key(mr.Sum())\n"
        "handles = client.submit(Lengths, 'text', 'a'), client.submit(words, output='b')\n"
        "print([dict(one.wait().read()) for one in handles])"
    )
    (here := service.data / "here").mkdir()  # relative paths count from there, also those inside a dataset
    (here / "text").write_text("as it is\n")
    (here / "program.py").write_text(program)
    done = service.python("program.py", cwd=here)
    assert done.stdout == b"[{2: 3}, {b'a': 1, b'i': 2}]\n", done.stderr


def test_a_key_may_be_any_text(service):
    first, second = [client_of(service).submit("wordcount", b"text", key="\u20ac\n") for _ in range(2)]
    assert first.id == second.wait().id


@pytest.mark.slow
def test_remote_errors_have_the_same_classes_as_local_ones(service, tmp_path):
    client = client_of(service)
    (tmp_path / "held.py").write_bytes(HELD)
    (service.data / "fails").write_text("fail\n")
    handle = client.submit(tmp_path / "held.py", "fails", arguments=[str(tmp_path / "m")], options={"max_attempts": 1})
    with pytest.raises(mr.UserCodeError, match="no good") as raised:
        handle.wait()
    assert "raise ValueError" in raised.value.user_traceback
    with pytest.raises(mr.OutputExistsError):
        client.submit("wordcount", "text", "text")
    handle = client.job(service.hold("cancelled"))
    with pytest.raises(TimeoutError):
        handle.wait(0.05)
    handle.cancel()
    with pytest.raises(mr.JobCancelledError):
        handle.wait()
    handle.cancel()
    service.ask("DELETE", f"jobs/{handle.id}")
    with pytest.raises(mr.UsageError, match="deleted"):
        handle.wait()


@pytest.mark.slow
def test_a_handle_waits_through_a_restart_of_the_service(start):
    service = start()
    results = []
    handle = client_of(service).job(service.hold("held"))
    thread = threading.Thread(target=lambda: results.append(handle.wait()))
    thread.start()
    wait_for(lambda: b'route="/api/v1/stream"' in service.ask("GET", "/metrics").body)
    service.stop(signal.SIGKILL)
    service.release("held")
    service.start()
    thread.join()
    assert list(results[0].read()) == [b"hold\t1"]


def test_a_job_is_a_part_of_the_trace_of_its_submitter(service, monkeypatch):
    monkeypatch.setenv("TRACEPARENT", f"00-{'a' * 32}-{'b' * 16}-01")
    (handle := client_of(service).submit("wordcount", "text")).wait()
    spans = json.loads(b"".join(handle.trace("otlp")))["resourceSpans"][0]["scopeSpans"][0]["spans"]
    assert {one["traceId"] for one in spans} == {"a" * 32}
    assert [one["name"] for one in spans if one["parentSpanId"] == "b" * 16] == ["mrcore.job"]


def test_a_token_goes_only_where_it_is_safe(service, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", service.env["XDG_STATE_HOME"])
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    assert mr.Client().is_local
    with pytest.raises(mr.InputError, match="no service token"):
        mr.Client("http://127.0.0.1:1")
    with pytest.raises(mr.UsageError, match="in the clear"):
        mr.Client("http://jobs.example.org", token_file=service.state / "token")


def test_the_commands_submit_watch_and_fetch(service):
    server = "--server", service.url
    identity = service.command("submit", "wordcount", "text", "--lower", "-o", "out", *server).stdout.decode().strip()
    for where in (server, ()):
        wait_for(lambda: service.get(f"jobs/{identity}")["started"])
        assert service.command("jobs", "watch", identity, *where).stdout == f"job {identity}: succeeded\n".encode()
        assert service.command("jobs", "output", identity[-6:], *where).stdout == COUNTS
    assert service.command("submit", "--priority", 3, "top", 1, "text", "--wait", "-q").stdout == b"be\t2\n"
    job = json.loads(service.command("jobs", "show", "last", "--json", *server).stdout)
    assert (job["priority"], job["submission"]["options"]) == (3, {"top": 1})
    assert identity.encode() in service.command("jobs", "list", "--search", "/out", *server).stdout
    failed = service.command("submit", "wordcount", "missing", "--wait", "-q")
    assert failed.returncode == 3 and failed.stderr.count(b"\n") == 1
    assert b"--follow" in service.command("submit", "wordcount", "text", "--follow").stderr


@pytest.mark.slow
def test_the_commands_cancel_and_resume(service):
    server = ("--server", service.url)
    identity = service.hold("stopped", output="stopped.out")
    said = service.command("jobs", "cancel", identity, "--keep", "--wait", 200, *server).stdout
    assert said == f"job {identity}: interrupted\n".encode()
    service.release("stopped")
    again = service.command("jobs", "resume", identity, *server).stdout.decode().strip()
    assert service.ended(again)["state"] == "succeeded"
    assert b"at hold" in service.command("jobs", "logs", again, *server).stdout


@pytest.mark.slow
def test_a_job_queued_at_the_local_service_is_cancelled_without_a_url(start):
    service = start("--running", "1")
    service.hold("first")
    identity = service.submit()
    assert service.command("jobs", "cancel", identity).stdout == f"job {identity}: cancelled\n".encode()


def test_a_link_goes_through_jupyters_proxy(monkeypatch):
    monkeypatch.setenv("JUPYTERHUB_SERVICE_PREFIX", "/user/ann/")
    assert public_url("http://127.0.0.1:7463") == "/user/ann/proxy/7463/"
    assert public_url("https://jobs.example.org") == "https://jobs.example.org/"
    monkeypatch.setenv("MRCORE_LINK", "https://lab.example.org/p/{port}")
    assert public_url("http://127.0.0.1:7463") == "https://lab.example.org/p/7463/"


@pytest.mark.slow
def test_the_description_of_a_job_counts_its_translated_records(service, tmp_path):
    (tmp_path / "job.py").write_text(LENGTHS.replace("from beside.inner import size", "").replace("size(", "len("))
    handle = client_of(service).submit(tmp_path / "job.py", "text", "translated")
    records = handle.wait().counters["records_in"]
    assert handle.detail().translation == {"records_translated": records, "records_fallback": 0}
