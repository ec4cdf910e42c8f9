"""Each threat of ``docs/operations/security.md``, tried against a real service."""

import contextlib
import io
import json
import os
import re
import select
import socket
import sqlite3
import ssl
import stat
import struct
import sys
import zipfile
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from mrcore.cli.service.submitted_verbs import grammar
from mrcore.net.certificates import own_certificate
from mrcore.service.app import OPERATIONS
from mrcore.service.command_line import CommandLines
from mrcore.service.messages import SCOPES, Submission
from mrcore.service.refusal import Refusal
from mrcore.service.settings import Settings
from mrcore.storage.outputs.output_owners import Submitter
from mrcore.storage.outputs.output_stamps import stamp_fields
from tests.service.running_service import HELD, wait_for

JOB = {"verb": "wordcount", "inputs": ["text"]}
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def path_of(operation):
    return re.sub(r"\{.*?\}", "x", operation.path)


def test_only_health_endpoints_and_the_login_form_need_no_token(service):
    found = {one.path for one in OPERATIONS if service.ask(one.method, path_of(one), token=None).status != 401}
    assert found == {"/healthz", "/readyz"}
    for method, path in (("GET", "/nowhere"), ("PUT", "jobs"), ("OPTIONS", "jobs")):
        assert service.ask(method, path, token=None).is_problem(401, "no_token")


@pytest.mark.parametrize("scope", SCOPES)
def test_a_token_may_do_all_of_its_scope_and_no_more(service, scope):
    token = service.new_token(f"any-{scope}", scope)
    for one in OPERATIONS:
        if one.scope is not None:
            query = "?poll=1" if one.path.endswith("/stream") else ""
            status = service.ask(one.method, path_of(one) + query, token=token).status
            assert (status == 403) == (SCOPES.index(one.scope) > SCOPES.index(scope)) and status != 401, one
    assert all(
        one.scope != "viewer" or one.path in ("/logout", "/api/v1/codes") for one in OPERATIONS if one.method != "GET"
    )


def test_a_submitter_changes_only_its_own_jobs_and_the_log_says_who_did_what(service):
    ann = service.new_token("ann", "submitter")
    bob = service.new_token("bob", "submitter")
    identity = service.ended(service.submit(ann))["id"]
    for method, more in (("DELETE", ""), ("POST", "/cancel"), ("POST", "/resume")):
        assert service.ask(method, f"jobs/{identity}{more}", token=bob).is_problem(403, "not_owner", "ann")
    assert [service.get("jobs?owner=me", token=one)["total"] for one in (ann, bob)] == [1, 0]
    assert service.ask("DELETE", f"jobs/{identity}", token=ann).status == 204
    lines = [(one["who"], one["what"]) for one in service.get("audit")["lines"] if one["subject"] == identity]
    assert lines == [("ann", "deleted"), ("ann", "submitted")]


def session_of(service, token):
    cookie = service.ask("POST", "/login", f"token={token}", token=None, headers=FORM).headers["Set-Cookie"]
    return {"Cookie": cookie.partition(";")[0]}


def test_a_token_that_is_revoked_or_has_expired_ends_with_its_sessions_and_events(service):
    made = service.command("token", "new", "--scope", "viewer", "--name", "cid", "--expires", "1h")
    token = made.stdout.decode().strip()
    session = session_of(service, token)
    assert service.get("me", token=None, headers=session) == {"name": "cid", "scope": "viewer"}
    assert b"cid" in (listed := service.command("token", "list").stdout) and token.encode() not in listed
    with service.listen(token=token) as events:
        next(events)
        assert service.command("token", "revoke", "cid").returncode == 0
        late = service.submit()
        assert late not in [job.get("id") for _, _, job in events]
    service.ended(late)  # another test reads all files of the state
    assert service.ask("GET", "me", token=token).is_problem(401, "no_token", "revoked")
    assert service.ask("GET", "me", token=None, headers=session).status == 401
    short = service.ask("POST", "tokens", {"name": "short", "scope": "admin", "expires_in_s": 0.001}).json["token"]
    wait_for(lambda: service.ask("GET", "me", token=short).status == 401)


def test_the_printed_link_signs_one_browser_in(service):
    link = urlsplit(service.link)
    first, second = [service.ask("GET", f"{link.path}?{link.query}", token=None) for _ in range(2)]
    cookie, *attributes = first.headers["Set-Cookie"].split("; ")
    assert {"HttpOnly", "SameSite=Strict"} <= set(attributes)
    assert (second.status, second.headers["Set-Cookie"]) == (401, None)
    assert service.ask("GET", f"/login?code={service.token}", token=None).status == 401
    assert service.get("me", token=None, headers={"Cookie": cookie})["name"] == "owner"
    with service.listen(token=None, headers={"Cookie": cookie}) as events:
        next(events)
        service.ask("POST", "/logout", token=None, headers={"Cookie": cookie, "Origin": service.url})
        late = service.submit()
        assert late not in [job.get("id") for _, _, job in events]
    assert service.ask("GET", "me", token=None, headers={"Cookie": cookie}).status == 401


def test_no_secret_is_in_a_log_a_record_or_the_database(service):
    token = service.new_token("secretive", "submitter")
    cookie = session_of(service, token)["Cookie"].partition("=")[2]
    service.ended(service.submit(token))
    files = [service.folder / "service.log", *[one for one in service.state.rglob("*") if one.is_file()]]
    for secret in (token, cookie, service.link.partition("code=")[2]):
        assert [one for one in files if secret.encode() in one.read_bytes()] == []
    assert {stat.S_IMODE(one.stat().st_mode) & 0o77 for one in (service.state, *service.state.glob("[st]*"))} == {0}


def test_a_foreign_host_or_origin_is_refused_even_with_a_token(service):
    assert service.ask("GET", "me", headers={"Host": f"evil.example:{service.port}"}).is_problem(403, "wrong_host")
    assert service.get("me", headers={"Host": "localhost:9"})  # the near end of a tunnel
    session = session_of(service, service.token)
    for origin in ({}, {"Origin": "null"}, {"Origin": "http://evil.example"}, {"Origin": "http://127.0.0.1:1"}):
        assert service.ask("POST", "jobs", JOB, token=None, headers=session | origin).is_problem(403, "wrong_origin")
    answer = service.ask("POST", "jobs", JOB, token=None, headers=session | {"Origin": service.url})
    assert answer.status == 202 and answer.headers["Content-Security-Policy"].startswith("default-src 'self';")
    assert not [name for name in answer.headers if name.lower().startswith("access-control")]
    assert service.ask("POST", "jobs", json.dumps(JOB), headers={"Content-Type": "text/plain"}).status == 415


def test_a_path_that_resolves_outside_the_roots_is_refused(service):
    (service.folder / "secret").write_text("secret\n")
    (service.data / "link").symlink_to(service.folder)
    for wrong in (
        {"inputs": ["../secret"]},
        {"inputs": ["link/secret"]},
        {"inputs": [f"{service.data}-beside"]},
        {"output": "link/new"},
        {"output": ".", "options": {"overwrite": True}},
        {"options": {"skipped": "../new"}},
        {"options": {"tmp": "/"}},
    ):
        assert service.ask("POST", "jobs", JOB | wrong).is_problem(403, "not_allowed"), wrong
    (service.data / "folder").mkdir()
    (service.data / "folder" / "inside").symlink_to(service.folder / "secret")
    for inputs in (["folder"], ["folder/in*"]):
        assert "not allowed" in service.ended(service.submit(inputs=inputs))["error"]


def test_a_link_counts_if_the_job_would_read_it(service):
    (service.folder / "secret").write_text("secret\n")
    (service.data / "project" / ".git").mkdir(parents=True)
    (service.data / "project" / "text").write_text("a\n")
    (service.data / "project" / ".git" / "link").symlink_to(service.folder / "secret")
    assert service.ended(service.submit(inputs=["project"]))["state"] == "succeeded"
    assert "not allowed" in service.ended(service.submit(inputs=["project"], options={"all-files": True}))["error"]


def test_a_job_stops_at_a_link_to_a_folder_outside_the_roots(service):
    for folder in service.folder / "outside", service.data / "beside", service.data / "linking":
        folder.mkdir()
        (folder / f"name-in-{folder.name}").write_text(f"{folder.name}\n")
    (service.data / "linking" / "near").symlink_to("../beside")
    assert service.ended(service.submit(inputs=["linking"], output="both"))["state"] == "succeeded"
    assert b"".join(part.read_bytes() for part in service.data.glob("both/part-*")).count(b"\t1\n") == 2
    (service.data / "beside" / "far").symlink_to(service.folder / "outside")
    for inputs in (["linking"], ["linking/**/name*"]):
        error = service.ended(service.submit(inputs=inputs))["error"]
        assert "not allowed" in error and "linking/near/far:" in error and "name-in-outside" not in error


def test_an_output_gives_no_other_file(service):
    identity = service.ended(service.submit(output="swapped"))["id"]
    out = service.data / "swapped"
    path = f"jobs/{identity}/output"
    manifest = json.loads((out / "_manifest.json").read_text())
    manifest["parts"].append(manifest["parts"][0] | {"file": "../text"})
    (out / "_manifest.json").write_text(json.dumps(manifest))
    assert service.ask("GET", f"{path}/../text").is_problem(410, "output_replaced")
    status = service.state / "jobs" / identity / "status.json"  # as if the job's own code had forged the manifest
    status.write_text(json.dumps(json.loads(status.read_text()) | stamp_fields(bytes(out))))
    for name in ("../text", "..%2Ftext", "_identity"):
        assert service.ask("GET", f"{path}/{name}").is_problem(404, "no_part")
    (out / "part-00000").unlink()
    (out / "part-00000").symlink_to(service.state / "token")
    assert service.ask("GET", f"{path}/part-00000").is_problem(403, "not_allowed")
    assert service.ask("GET", "/static/../routes/pages.py").status == 404


@pytest.mark.slow
def test_a_service_without_bundles_runs_only_its_own_files_and_shows_no_state(start, tmp_path):
    for name in ("jobs", "state"):
        (tmp_path / name).mkdir()
    (tmp_path / "jobs" / "held.py").write_bytes(b"from zipfile import ZipFile\n" + HELD)
    service = start("--no-bundles", "--jobs-dir", tmp_path / "jobs", "--allow", tmp_path / "state")
    (service.data / "mine.py").write_bytes(HELD)
    job = {"verb": "run", "inputs": ["text"], "arguments": [str(tmp_path / "marks")]}
    assert service.ask("POST", "blobs", HELD).is_problem(403, "no_bundles")
    for file in ("../data/mine.py", str(service.data / "mine.py")):
        assert service.ask("POST", "jobs", job | {"file": file}).is_problem(400, "usage", "no file")
    assert service.ended(service.submit(**job, file="held.py:Held"))["state"] == "succeeded"
    imported = job | {"file": "held.py:ZipFile", "arguments": [str(tmp_path / "outside"), "w"]}
    assert "not a job" in service.ended(service.submit(**imported))["error"] and not (tmp_path / "outside").exists()
    assert service.ask("POST", "jobs", JOB | {"inputs": [f"{service.state}/token"]}).is_problem(403, "not_allowed")
    assert "keeps its state" in service.ended(service.submit(inputs=[f"{tmp_path}/state/*/*/token"]))["error"]


@pytest.mark.parametrize("more", [("--jobs-dir", "data/jobs"), ("--jobs-dir", "."), ("--allow", sys.prefix)])
def test_without_bundles_no_root_may_hold_code(shell, more):
    os.makedirs(os.path.join(shell.folder, "data", "jobs"))
    words = "serve", "--listen", "127.0.0.1:0", "--state", "state", "--no-bundles", "--allow", "data", *more
    assert shell.run(*words).failed(2, "despite --no-bundles")


@pytest.mark.parametrize("field", ["inputs", "output"])
def test_the_name_of_a_dataset_leads_to_no_file(tmp_path, field):
    lines = CommandLines(Settings(grammar(), (str(tmp_path),), 1 << 30, cluster=("--coordinator=head",)), None)

    def words_of(path):
        return lines.of(Submission(**JOB | {field: [path] if field == "inputs" else path}), Submitter("ann", False))[0]

    assert any(word.endswith("cluster:a") and "/" not in word for word in words_of("cluster:a"))
    with pytest.raises(Refusal, match="not allowed"):
        words_of("cluster:a/../../secret")  # an earlier job can have made the folder cluster:a


def zip_of(*entries, method=zipfile.ZIP_DEFLATED):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", method) as archive:
        for name, content in (("job.py", HELD), *entries):
            archive.writestr(name, content)
    return packed.getvalue()


def link():
    entry = zipfile.ZipInfo("out")
    entry.external_attr = (stat.S_IFLNK | 0o777) << 16
    return zip_of((entry, b"/etc"))


def liar():
    return zip_of(("zeros", bytes(8 << 20))).replace(struct.pack("<I", 8 << 20), struct.pack("<I", 8))


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: zip_of(("../escaped", b"")), "not a valid relative path"),
        (lambda: zip_of(("/absolute", b"")), "not a valid relative path"),
        (link, "a link"),
        (lambda: zip_of(("zeros", bytes(8 << 20))), "decompress to"),
        (liar, "damaged"),
        (lambda: zip_of(*[(str(number), b"") for number in range(10_001)], method=0), "10,000 entries"),
        (lambda: zip_of(method=zipfile.ZIP_BZIP2), "another method"),
        (lambda: zip_of(("job.py/inner", b"")), "the same name"),
        (lambda: zip_of()[:-30], "damaged"),
    ],
    ids=["dots", "root", "link", "bomb", "liar", "many", "method", "clash", "cut"],
)
def test_a_hostile_bundle_is_refused_and_leaves_nothing(service, make, said):
    before = os.listdir(service.state / "code")
    blob = service.ask("POST", "blobs", make()).json["blob"]
    assert service.ask("POST", "jobs", {"file": "job.py", "bundle": blob}).is_problem(400, "usage", said)
    assert os.listdir(service.state / "code") == before


def raw(service, data, *, ends=False):
    """Sends bytes, and returns all that comes until the service ends the connection."""
    with socket.create_connection(("127.0.0.1", service.port)) as line:
        got = b""
        with contextlib.suppress(ConnectionError):
            line.sendall(data)
            if ends:
                line.shutdown(socket.SHUT_WR)
            while piece := line.recv(1 << 16):
                got += piece
        return got


@pytest.mark.slow
def test_oversized_slow_and_truncated_requests_are_ended(start):
    service = start(code="import mrcore.service.connections as c; c.REQUEST_S = 2.0")
    head = f"POST /api/v1/blobs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {service.token}\r\n".encode()
    assert service.ask("POST", "jobs", JOB | {"name": "x" * (1 << 20)}).is_problem(413, "too_large")
    pieces = iter([b" " * (1 << 20), b"{}"])  # chunked, so without a length
    assert service.ask("POST", "jobs", pieces, headers={"Content-Type": "application/json"}).status == 413
    assert service.ask("POST", "blobs", headers={"Content-Length": str(65 << 20)}).is_problem(413, "too_large")
    assert b" 201 " not in raw(service, head + b"X: " + b"x" * (4 << 20) + b"\r\nConnection: close\r\n\r\n")
    with contextlib.ExitStack() as stack:
        lines = [stack.enter_context(socket.create_connection(("127.0.0.1", service.port))) for _ in range(3)]
        for line, data in zip(lines, (b"", head, head + b"Content-Length: 9\r\n\r\nhalf"), strict=True):
            line.sendall(data)
        assert [line.recv(12) for line in lines] == [b"", b"HTTP/1.1 408", b"HTTP/1.1 408"]
    raw(service, head + b"Content-Length: 9\r\n\r\nhalf", ends=True)
    assert raw(service, b"\x16\x03\x01 no HTTP").startswith(b"HTTP/1.1 400")
    wait_for(lambda: not os.listdir(service.state / "blobs"))


@pytest.mark.slow
def test_idle_excess_and_pipelining_connections_are_closed(start):
    service = start(code="import mrcore.service.connections as c; c.REQUEST_S, c.CONNECTIONS_MAX = 1e6, 4")
    request = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
    assert raw(service, request * 100).count(b"HTTP/1.1 200") == 1
    with contextlib.ExitStack() as stack:
        oldest = stack.enter_context(service.connect())
        oldest.request("POST", "/api/v1/jobs", headers={"Content-Length": "1"})
        assert oldest.getresponse().read()
        oldest.send(b"x")  # uvicorn has no timer for a connection whose body comes behind its answer
        while not select.select([oldest.sock], [], [], 0.05)[0]:
            stack.enter_context(socket.create_connection(("127.0.0.1", service.port)))
        assert service.get("me")


def test_rates_are_limited_and_wrong_tokens_lock_no_client_out(start):
    service = start("--rate", "0.001", code="import mrcore.service.gate as g; g.WRONG_RATE = 0.001")
    first, second = [service.ask("POST", "codes") for _ in range(2)]
    assert first.status == 201 and second.is_problem(429, "rate") and int(second.headers["Retry-After"]) > 1
    assert [service.ask("GET", "me", token="wrong").status for _ in range(32)] == [401] * 30 + [429] * 2
    with contextlib.closing(sqlite3.connect(service.state / "service.db")) as db:
        wait_for(lambda: db.execute("SELECT count(*) FROM audit WHERE what LIKE '%wrong token'").fetchone() == (30,))
    assert service.get("me")["name"] == "owner"


def test_the_service_listens_beyond_loopback_only_with_tls_or_a_proxy(shell, start, tmp_path):
    assert shell.run("serve", "--listen", "0.0.0.0:0", "--state", "state").failed(2, "in the clear", "--tls-cert")
    service = start("--behind-proxy", "jobs.example.org")
    assert service.link.startswith("https://jobs.example.org/login?code=")
    proxied = FORM | {"Host": "jobs.example.org", "Origin": "https://jobs.example.org"}
    cookie = service.ask("POST", "/login", f"token={service.token}", token=None, headers=proxied).headers["Set-Cookie"]
    assert cookie.endswith("; Secure")
    assert service.ask("GET", "me", headers=proxied | {"Origin": "http://jobs.example.org"}).status == 403


def test_the_service_serves_https_with_a_certificate_that_a_client_verifies(start, tmp_path):
    own_certificate(os.fsencode(tmp_path))
    service = start("--tls-cert", tmp_path / "tls.pem", "--tls-key", tmp_path / "tls.pem")
    service.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    service.tls.check_hostname = False
    service.tls.verify_mode = ssl.CERT_NONE
    assert service.url.startswith("https://") and service.get("me")["scope"] == "admin"
    refused = service.command("jobs", "list", "--server", service.url)
    assert refused.returncode == 7 and b"cannot trust" in refused.stderr


@pytest.mark.slow
def test_a_listener_that_does_not_read_is_dropped_and_blocks_no_others(start):
    service = start("--running", "1", code="import mrcore.service.server as s; s.UNREAD_MS = 2000")
    service.hold("first")
    with socket.socket() as line:
        line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        line.connect(("127.0.0.1", service.port))
        head = f"GET /api/v1/stream HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {service.token}\r\n\r\n"
        line.sendall(head.encode())
        assert line.recv(12) == b"HTTP/1.1 200"
        ends = f":{service.port:04X} 0100007F:{line.getsockname()[1]:04X} "  # of the service's side
        assert ends in Path("/proc/net/tcp").read_text()
        for _ in range(20):
            service.submit(inputs=["x" * 200] * 5)
        wait_for(lambda: ends not in Path("/proc/net/tcp").read_text())
    assert service.get("jobs?state=queued")["total"] == 20
