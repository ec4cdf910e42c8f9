"""Streams in processes of their own, with their state in MinIO: kills, suspension, an outage, and the commands."""

import contextlib
import json
import os
import signal
import subprocess
import time
from random import Random

import failover_streams
import pytest
from failover_streams import Chain, Log, expected_counts, found_counts, start
from watched_streams import until

from mrcore.streaming.failover.read_only import read_contents
from tests.stores.servers import SECRET


@pytest.fixture
def starting(bucket, shell, tmp_path):
    """Starts streams. Their caches are in ``caches``."""
    (tmp_path / "caches").mkdir()
    with contextlib.ExitStack() as stack:

        def make(**options):
            env = shell.env | {"TMPDIR": os.fspath(tmp_path / "caches")}
            process = stack.enter_context(start(tmp_path, env, state=f"{bucket.url}/", **options))
            stack.callback(process.kill)
            assert process.stdout.readline() == "submitted\n", process.stderr.read()
            return process

        yield make


def publishes(folder, *processes):
    """Sends clicks until one of some processes has published a new epoch, and returns that one."""
    chain = Chain(folder)
    before = len(chain.epochs())

    def publisher():
        assert all(process.poll() is None for process in processes), [one.communicate() for one in processes]
        Log(folder).send_clicks(7)
        time.sleep(0.01)
        pids = [epoch["pid"] for epoch in chain.epochs()[before:]]
        return next((process for process in processes if process.pid in pids), None)

    until(publisher)
    return publisher()


def says(process, text):
    assert any(text in line for line in process.stderr)


def result_of(process, sent=None):
    if sent is not None:
        process.send_signal(sent)
    out, err = process.communicate(timeout=120)
    assert process.returncode == 0, err
    return json.loads(out)


@pytest.mark.parametrize("kills", [3, pytest.param(40, marks=pytest.mark.soak)])
def test_each_row_comes_once_although_holders_are_killed_at_any_request(starting, proxy, tmp_path, kills):
    draw = Random(kills)
    running = [starting(standby=True)]
    for _ in range(kills):
        running.append(starting(standby=True, workers=draw.choice([1, 1, 2])))
        holder = publishes(tmp_path, *running)
        which = {"when": lambda one: "/leases" not in one.path, "skip": draw.randrange(12)}
        rule = draw.choice([proxy.before, proxy.after])(lambda _, holder=holder: holder.kill(), **which)
        until(lambda rule=rule: Log(tmp_path).send_clicks(3) or rule.hits)
        holder.wait()
        running.remove(holder)
    for lock in (tmp_path / "caches").glob("mrcore-*/lock"):
        os.utime(lock, (0, 0))  # a folder that is younger than a minute is left alone
    standby = starting(standby=True)
    publishes(tmp_path, *running, standby)
    for process in (*running, standby):  # under load, any of them may be the holder by now
        process.send_signal(signal.SIGUSR1)
    assert all(result_of(process)["is_drained"] for process in (*running, standby))
    assert found_counts(tmp_path) == expected_counts(tmp_path)
    assert not list((tmp_path / "caches").glob("mrcore-*"))


def test_a_restart_after_a_kill_waits_for_the_lease_and_upgrades(starting, tmp_path):
    first = publishes(tmp_path, starting(factor=2, snapshot="1h"))
    first.kill()
    result_of(publishes(tmp_path, starting(factor=3, upgrade=True)), signal.SIGUSR1)
    rows = Chain(tmp_path).rows()
    assert [row["ts"] for row in rows] == list(range(len(Log(tmp_path).lines())))
    factors = [row["product"] // row["ts"] for row in rows[1:]]
    assert factors == sorted(factors) and set(factors) == {2, 3}


def test_a_suspended_holder_that_wakes_publishes_nothing_and_stands_by(starting, proxy, bucket, tmp_path):
    first = publishes(tmp_path, starting(standby=True))
    second = starting(standby=True)
    says(second, f"standing by for process {first.pid}")

    def suspend(_):
        first.send_signal(signal.SIGSTOP)
        held.released.wait(120)

    # Its entry reaches the store only when the successor has written and deleted that of the same number.
    held = proxy.before(suspend, when=lambda one: one.method == "PUT" and "/journal/" in one.path)
    until(lambda: Log(tmp_path).send_clicks(3) or held.hits)
    entry = [one for one in proxy.requests if one.method == "PUT" and "/journal/" in one.path][-1]
    publishes(tmp_path, second)
    until(lambda: entry.path.partition(bucket.prefix)[2] not in bucket.keys("journal"))
    calls = Chain(tmp_path).calls().count(first.pid)
    held.release()
    first.send_signal(signal.SIGCONT)
    says(first, "so this one stands by")
    until(lambda: entry.status)
    assert entry.status == 200
    publishes(tmp_path, second)
    assert Chain(tmp_path).calls().count(first.pid) == calls

    assert not result_of(second, signal.SIGTERM)["is_drained"]
    result_of(publishes(tmp_path, first), signal.SIGUSR1)
    assert found_counts(tmp_path) == expected_counts(tmp_path)


def test_nothing_is_published_during_an_outage_of_the_store(starting, proxy, bucket, tmp_path):
    stream = publishes(tmp_path, starting())
    outage = proxy.reset_connection(times=None)
    until(lambda: Log(tmp_path).send_clicks(3) or outage.hits > 3)
    sent = len(Log(tmp_path).lines())
    Log(tmp_path).send_clicks(500)
    says(stream, "waiting for the store of the state")
    assert sum([row["n"] for row in Chain(tmp_path).rows()]) <= sent
    outage.release()
    says(stream, "the store of the state is back")
    result_of(publishes(tmp_path, stream), signal.SIGUSR1)
    assert found_counts(tmp_path) == expected_counts(tmp_path)


JOB = """\
import failover_streams as streams


def job(paths):
    return streams.counts(streams.clicks(paths[0])).submit(streams.Chain(paths[0]), run=False)
"""


def test_stream_commands_work_on_a_state_in_a_store(bucket, shell, tmp_path):
    (shell.folder / "job.py").write_text(JOB)
    shell.env["PYTHONPATH"] += os.pathsep + os.path.dirname(failover_streams.__file__)
    url = f"{bucket.url}/"
    run = "stream", "run", "job.py", os.fspath(tmp_path), "--state", url, "--epoch", "20ms"

    def said(*words):
        done = shell.run("stream", *words, real=True)
        return (done.out + done.err).decode()

    assert "no stream state found" in said("show", url)
    with contextlib.ExitStack() as stack:

        def command(*more):
            process = stack.enter_context(shell.start(*run, *more, text=True, stdout=subprocess.DEVNULL))
            stack.callback(process.kill)
            return process

        first = publishes(tmp_path, command())
        assert f"process {first.pid} on " in (refusal := said(*run[1:])) and refusal.endswith("with --standby\n")
        second = command("--standby")
        for sent in (signal.SIGINT, signal.SIGTERM):
            says(interrupted := command("--standby"), "standing by")
            interrupted.send_signal(sent)
            assert "Traceback" not in interrupted.communicate()[1] and interrupted.returncode in (128 + sent, -sent)

        assert f"stream {url}: running, epoch" in said("show", url) and url in said("list")
        assert json.loads(said("show", "--json", url))["holder"]["pid"] == first.pid
        assert said("stop", url) == f"{url}: stopped\n" and first.wait() == 0
        assert said("drain", publishes(tmp_path, second) and url) == f"{url}: drained\n" and second.wait() == 0
    assert found_counts(tmp_path) == expected_counts(tmp_path) and read_contents(url).is_finished
    shown = said("show", url)
    assert f"stream {url}: drained, epoch" in shown and "checkpoint    epoch" in shown
    assert "already drained" in said("drain", url)
    assert not [key for key in bucket.keys("") if SECRET.encode() in bucket.get(key)] and SECRET not in shown


def test_a_holder_elsewhere_is_shown_but_not_reached(starting, bucket, shell, tmp_path):
    stream = publishes(tmp_path, starting())
    stream.kill()
    stream.wait()
    shown = shell.run("stream", "show", bucket.url).out.decode()
    assert ": held, epoch" in shown and f"process {stream.pid} on" in shown
    assert b"cannot reach the stream from here" in shell.run("stream", "stop", bucket.url).err
