"""A job that reads objects gives the right answer or one line, whatever the store and the network do."""

from __future__ import annotations

import signal
import sys

import pytest

DATA = b"".join([b"word%d\n" % (number % 3) for number in range(60_000)])
COUNTS = b"word0\t20000\nword1\t20000\nword2\t20000\n"


@pytest.fixture
def bucket(minio, proxy, shell):
    (server := minio.fresh()).put("t/a", DATA)
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
    return server


def count(shell, bucket, settings="", workers=0):
    return shell.run("wordcount", "-j", str(workers), "--store", f"s3://{settings}", f"{bucket.url}/t/")


def python(shell, bucket, script):
    shell.command = [sys.executable]
    done = shell.run(shell.write("job.py", f"import os, mrcore as mr\nurl = '{bucket.url}/t/'\n{script}".encode()))
    assert done.status == 0, done.err.decode()
    return done.out.decode()


def is_listing(request):
    return "list-type" in request.query


def is_large(request):
    """Whether it is a task's request, and not one for a sample."""
    first, _, last = (request.range or "bytes=0-0").removeprefix("bytes=").partition("-")
    return int(last) - int(first) > 300_000


@pytest.mark.parametrize(("change", "workers"), [("replaced", 2), ("deleted", 0)])
def test_an_object_that_changes_during_a_job_is_an_error(shell, bucket, proxy, change, workers):
    act = (lambda _: bucket.delete("t/a")) if change == "deleted" else (lambda _: bucket.put("t/a", DATA.upper()))
    proxy.before(act, when=is_large)
    assert count(shell, bucket, workers=workers).failed(3, f"{bucket.url}/t/a", f"it was {change}", "run the job again")


def test_throttling_and_broken_connections_are_retried(shell, bucket, proxy):
    rules = [
        proxy.answer(503, "SlowDown", when=is_listing),
        proxy.drop(when=is_listing, skip=1),
        proxy.answer(503, "SlowDown", when=is_large),
        proxy.cut(1000, when=is_large, skip=1),
    ]
    assert count(shell, bucket).out == COUNTS
    assert [rule.hits for rule in rules] == [1] * 4


@pytest.mark.parametrize("when", [is_listing, is_large])
def test_endless_throttling_gives_one_line(shell, bucket, proxy, when):
    rule = proxy.answer(503, "SlowDown", when=when, times=None)
    assert count(shell, bucket, ",max_retries=1").failed(3, bucket.url, "503 SlowDown", "try later")
    assert rule.hits == 2


def test_bodies_that_are_always_cut_give_one_line(shell, bucket, proxy):
    proxy.cut(0, when=is_large, times=None)
    assert count(shell, bucket, ",max_retries=1").failed(3, f"{bucket.url}/t/a", "connection lost")


def test_a_slow_body_may_take_longer_than_the_timeout(shell, bucket, proxy):
    rule = proxy.trickle(len(DATA) // 24, 0.05, when=is_large, times=None)
    assert count(shell, bucket, ",read_timeout=1").out == COUNTS and rule.hits


@pytest.mark.parametrize("after", [None, 0])
def test_a_silent_server_gives_one_line(shell, bucket, proxy, after):
    proxy.stall(after, times=None)
    assert count(shell, bucket, ",read_timeout=0.2,max_retries=0").failed(3, bucket.url, "timed out")


def test_a_refused_connection_gives_one_line(shell, bucket):
    done = count(shell, bucket, f",max_retries=1,endpoint={shell.env['http_proxy']}")
    assert done.failed(3, f"no answer from {shell.env['http_proxy']}: connection refused")


@pytest.mark.parametrize(("when", "workers"), [(is_listing, "0"), (is_large, "0"), (is_large, "2")])
def test_ctrl_c_ends_a_stalled_request(shell, bucket, proxy, when, workers):
    rule = proxy.stall(when=when, times=None)
    with shell.start("wordcount", "-j", workers, "--store", "s3://,read_timeout=600", f"{bucket.url}/t/") as job:
        try:
            assert rule.fired.wait(60)
            job.send_signal(signal.SIGINT)
            out, err = job.communicate(timeout=60)
        finally:
            job.kill()
    assert (job.returncode, out) in ((-signal.SIGINT, b""), (130, b"")) and b"Traceback" not in err
    assert shell.gone(30)


def test_a_store_can_be_read_after_a_fork(shell, bucket):
    script = """import multiprocessing
def length(line):
    with multiprocessing.get_context("fork").Pool(1) as pool:
        return pool.apply(len, (line,))
for how in (mr.Local(workers=1), mr.Inline()):
    lines = mr.read_text(url)
    print(lines.distinct().map(length).union(lines.limit(1).map(length)).collect(how), flush=True)
def in_a_fork():
    if not os.fork():
        try:
            print(mr.read_text(url).size(mr.Inline()), flush=True)
        except mr.UsageError as error:
            print(error, flush=True)
        os._exit(0)
    os.wait()
in_a_fork()
mr.configure_store("s3://", options={"disable_tagging": True})  # which only obstore knows
print(mr.read_text(url).size(mr.Inline()), flush=True)
in_a_fork()"""
    first, second, forked, by_obstore, refusal = python(shell, bucket, script).splitlines()
    assert (first, second, forked, by_obstore) == ("[5, 5, 5, 5]", "[5, 5, 5, 5]", "60000", "60000")
    assert "forked after a request" in refusal and "'spawn'" in refusal


def test_request_threads_do_not_take_the_memory_of_a_function(shell, bucket, proxy):
    """The first task, which sets the limit, needs one thread. The second one needs all."""
    bucket.put("t/many/!", b"a" * 200_000)
    for number in range(80):
        bucket.put(f"t/many/{number}", b"word\n")
    proxy.delay(0.05, when=lambda request: request.range, times=None)  # so that all threads start
    script = """import mmap
rows = mr.read_text(url + "many").map(lambda line: len(mmap.mmap(-1, 30 << 20, mmap.MAP_PRIVATE)))
how = mr.Local(workers=1, resources={"memory": "40M"}, max_attempts=1)
print(mr.run([rows.size(run=False)], executor=how, split=200_000)[0].number)"""
    assert python(shell, bucket, script) == "81\n"
