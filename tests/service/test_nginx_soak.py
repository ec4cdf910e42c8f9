"""Streams of the service follow the log of a real nginx, which the real logrotate rotates, while processes are killed.

Each request is one line of the log. Some lines are malformed, because nginx copies a parameter into them unescaped.
"""

import collections
import contextlib
import http.client
import json
import os
import random
import shutil
import signal
import subprocess
import threading
import time

import pytest

import mrcore as mr
from tests.net.ports import reserved_port
from tests.service.running_service import wait_for

SECONDS = float(os.environ.get("MRCORE_TEST_SOAK_S", "600"))
MEMORY_MIB = 64
NGINX = """
{user}
daemon off;
worker_processes 2;
pid {folder}/nginx.pid;
error_log {folder}/nginx.errors;
events {{}}
http {{
    client_body_temp_path {folder}/tmp; proxy_temp_path {folder}/tmp; fastcgi_temp_path {folder}/tmp;
    uwsgi_temp_path {folder}/tmp; scgi_temp_path {folder}/tmp;
    log_format rows escape=none '{{"ts":"$time_iso8601","id":$arg_id,"path":"$uri","size":$arg_size}}';
    access_log {logs}/access.log rows buffer=8k flush=1s;
    server {{ listen 127.0.0.1:{port}; return 204; }}
}}
"""
LOGROTATE = """
{logs}/access.log {{
    rotate 30
    create
    compress
    delaycompress
    postrotate
        kill -USR1 $(cat {folder}/nginx.pid)
    endscript
}}
"""
JOB = """
import mrcore as mr

def hits(inputs, with_function=""):
    rows = mr.read_jsonl(inputs, schema="ts timestamp, id int, path string, size int", follow=True)
    if with_function:
        rows = rows.filter(lambda row: row["size"] >= 0)
    rows = rows{step}.with_time("ts", disorder="{disorder}")
    return rows.window(mr.Tumbling("5s")).group_by("path").agg(n=mr.count(), ids=mr.sum("id"), size=mr.sum("size"))
"""
FIRST = JOB.format(step="", disorder="5s").encode()
UPGRADED = JOB.format(step='.with_columns(path=mr.col("path").upper())', disorder="8s").encode()
STREAMS = {"named": {"inputs": ["logs/access.log"]}, "pattern": {"inputs": ["logs/access.log*"], "arguments": ["yes"]}}


class Visitors(threading.Thread):
    """Sends about 500 requests a second, and remembers what the log must say of them."""

    def __init__(self, port):
        super().__init__()
        self.port = port
        self.is_over = False
        self.counts = collections.Counter()
        self.ids = collections.Counter()
        self.bad = []

    def run(self):
        rng = random.Random(1)
        number = 0
        while not self.is_over:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection:
                for _ in range(50):
                    number += 1
                    path = f"/page/{rng.randrange(200)}"
                    is_bad = rng.random() < 0.005
                    size = rng.choice(["oops", '"text"', "1}{", ""]) if is_bad else 1
                    connection.request("GET", f"{path}?id={number}&size={size}")
                    with connection.getresponse() as response:
                        assert response.status == 204
                    if is_bad:
                        self.bad.append(number)
                    else:
                        self.counts[path] += 1
                        self.ids[path] += number
            time.sleep(0.1)


@contextlib.contextmanager
def nginx(folder, logs):
    """Yields its port. When it has ended, all its lines are in the log."""
    port = reserved_port()
    user = "user root;" if os.geteuid() == 0 else ""
    (folder / "nginx.conf").write_text(NGINX.format(user=user, folder=folder, logs=logs, port=port))
    with subprocess.Popen(["nginx", "-e", folder / "nginx.errors", "-c", folder / "nginx.conf"]) as process:
        try:
            wait_for(lambda: process.poll() is not None or (folder / "nginx.pid").exists())
            assert process.poll() is None
            yield port
        finally:
            process.send_signal(signal.SIGQUIT)


def submit(service, name, code, **options):
    options |= {"skip-bad": "5%", "snapshot": "2s", "compact": "1MiB", "format": "jsonl"}
    body = STREAMS[name] | {
        "file": "job.py:hits",
        "bundle": service.ask("POST", "blobs", code).json["blob"],
        "output": f"{name}.out",
        "state": f"{name}.state",
        "options": options,
        "resources": {"memory": f"{MEMORY_MIB}MiB"},
    }
    answer = service.ask("POST", "streams", body)
    assert answer.status == 202, answer
    return answer.json["id"]


def reach(service, identity, state):
    def find():
        stream = service.get(f"streams/{identity}")
        assert stream["state"] not in ("failed", "crashed"), stream["error"]
        return stream["state"] == state and stream

    return wait_for(find)


def use_of(pid):
    """Returns the peak of a process's memory without its libraries, as the budget counts it, and its descriptors."""
    with open(f"/proc/{pid}/status") as file:
        peak, mapped = [int(line.split()[1]) for line in file if line.startswith(("VmHWM", "RssFile"))]
    return {"MiB": (peak - mapped) >> 10, "descriptors": len(os.listdir(f"/proc/{pid}/fd"))}


@pytest.mark.soak
@pytest.mark.timeout(SECONDS + 300)
@pytest.mark.skipif(not (shutil.which("nginx") and shutil.which("logrotate")), reason="needs nginx and logrotate")
def test_each_request_is_counted_or_a_dead_letter(start, tmp_path, record_property):
    service = start()
    rng = random.Random(2)
    logs = service.data / "logs"
    events = collections.Counter()
    most = collections.Counter()
    logs.mkdir()
    (tmp_path / "logrotate.conf").write_text(LOGROTATE.format(folder=tmp_path, logs=logs))
    rotate = ["logrotate", "--force", "--state", tmp_path / "logrotate.state", tmp_path / "logrotate.conf"]

    with nginx(tmp_path, logs) as port:
        streams = {name: submit(service, name, FIRST) for name in STREAMS}
        visitors = Visitors(port)
        began = time.monotonic()
        visitors.start()
        try:
            while (passed := time.monotonic() - began) < SECONDS:
                for _ in range(4):  # 16 s or more between kills: the service gives up on a stream that never gets on
                    time.sleep(rng.uniform(4, 6))
                    subprocess.run(rotate, check=True)
                    events["rotations"] += 1
                time.sleep(rng.choice([0, 0.3, 2]))
                for name, identity in streams.items():
                    pid = reach(service, identity, "running")["pid"]
                    use = use_of(pid)
                    most |= use | {f"MiB in the {'second' if passed > SECONDS / 2 else 'first'} half": use["MiB"]}
                    most |= {"files of a state": sum(1 for _ in (service.data / f"{name}.state").rglob("*"))}
                    most |= {"folders of an output": len(list((service.data / f"{name}.out").glob("epoch-*")))}
                    if passed > SECONDS / 2 and events["upgrades"] < len(streams):
                        assert service.ask("POST", f"streams/{identity}/stop").status == 202
                        reach(service, identity, "stopped")
                        assert submit(service, name, UPGRADED, upgrade=True) == identity
                        events["upgrades"] += 1
                    elif rng.random() < 0.5:
                        os.kill(pid, signal.SIGKILL)
                        events["kills of streams"] += 1
                if rng.random() < 0.2:
                    service.stop(signal.SIGKILL)
                    subprocess.run(rotate, check=True)
                    service.start()
                    events.update(["kills of the service", "rotations"])
        finally:
            visitors.is_over = True
            visitors.join()

    for name, identity in streams.items():
        reach(service, identity, "running")
        assert service.ask("POST", f"streams/{identity}/drain").status == 202
        assert reach(service, identity, "drained")["late_rows"] == 0
        counts = collections.Counter()
        ids = collections.Counter()
        rows = mr.read_jsonl(service.data / f"{name}.out").collect(mr.Inline())
        for row in rows:
            counts[row["path"].lower()] += row["n"]
            ids[row["path"].lower()] += row["ids"]
        assert {row["path"][:5] for row in rows} == {"/page", "/PAGE"}
        assert (counts, ids) == (visitors.counts, visitors.ids), name
        letters = (service.data / f"{name}.state" / "skipped.jsonl").read_text().splitlines()
        assert sorted(int(json.loads(one)["text"].split('"id":')[1].split(",")[0]) for one in letters) == visitors.bad
    good = visitors.counts.total()
    bad = len(visitors.bad)
    said = [", ".join(f"{number} {what}" for what, number in sorted(one.items())) for one in (events, most)]
    record_property(
        "soak",
        f"{good + bad:,} requests: {good:,} counted and {bad:,} dead letters, in each of two "
        f"streams; {said[0]}; at most {said[1]}",
    )
    assert most["MiB"] <= MEMORY_MIB and most["descriptors"] <= 50, most
    assert most["files of a state"] <= 30 and most["folders of an output"] <= 40, most
