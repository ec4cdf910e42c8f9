"""Jobs on the workers of another engine. Here, the engine is a thread pool for each node, all on this machine."""

import asyncio
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import mrcore as mr
from mrcore.distributed.dask_ray import engines, nodes, relay
from mrcore.distributed.dask_ray.cluster import ForeignCluster
from mrcore.distributed.dask_ray.executor import ForeignExecutor
from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.distributed.dask_ray.pool import Node
from mrcore.distributed.dask_ray.slots import hold_slot
from mrcore.distributed.driver import executor
from mrcore.errors import MrcoreError, UsageError
from mrcore.executors.base import Step
from mrcore.executors.job_events import AttemptBegan, AttemptEnded, Noted
from mrcore.executors.local.executor import JobFiles
from mrcore.plan.options import RetryPolicy, TaskResources
from mrcore.testing.executor_contract import ExecutorContract
from mrcore.testing.executor_work import EventRecorder, Work, lines_of


class ThreadPools:
    """A :class:`mrcore.distributed.dask_ray.pool.ForeignPool` without an engine.

    Attributes:
        called: names of methods that the driver has called.
        log: arguments, as an engine would write them.
        ran: names of tasks.
        lost: how many tasks fail from now on.
        is_gone: whether nothing answers any more.
    """

    title = "the engine of this test"

    def __init__(self, tmp, nodes=2):
        self.tmp = os.fsencode(tmp)
        self.called = set()
        self.ran = []
        self.lost = 0
        self.is_gone = False
        self.log = ""
        self.wanted = []
        self.alive = {f"node-{number}": Node("127.0.0.1", 1, 256 << 20) for number in range(nodes)}
        self.threads = {name: ThreadPoolExecutor(1) for name in self.alive}
        self.ends = {name: NodeEnd(self.tmp) for name in self.alive}

    async def open(self):
        self.loop = asyncio.get_running_loop()

    async def nodes(self):
        if self.is_gone:
            raise ConnectionError("nobody is there")
        return self.alive

    async def call(self, node, method, *arguments):
        self.called.add(method)
        self.log += repr(arguments)
        return await getattr(self.ends[node], method)(*arguments)

    async def hold(self, node, name, folder):
        self.ran.append(name)
        if self.lost:
            self.lost -= 1
            raise ConnectionError("somebody has cancelled it")
        await asyncio.wrap_future(self.threads[node].submit(hold_slot, folder))

    async def set_demand(self, tasks):
        self.wanted.append(tasks)

    async def close(self):
        for threads in self.threads.values():
            threads.shutdown()


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    folder = os.fsencode(tmp_path_factory.mktemp("engine"))
    with ForeignCluster(ThreadPools(folder), folder) as engine:
        yield engine
    assert os.listdir(folder) == []


@pytest.fixture
def pool(tmp_path):
    """For an engine of a test's own."""
    folder = tmp_path / "nodes"
    folder.mkdir()
    pool = ThreadPools(folder)
    yield pool
    assert os.listdir(folder) == []
    assert "mrcore-submit-" not in pool.log  # a token


def executor_on(engine, folder):
    place = JobFiles(os.fsencode(folder), os.path.dirname(os.fsencode(folder)))
    return ForeignExecutor(engine, place, RetryPolicy(), None, TaskResources())


def count_words(pool, tmp_path, notes=None):
    """Runs a word count on an engine of its own, and returns whether the answer is right."""
    work = Work(tmp_path / "job")
    with ForeignCluster(pool, os.fsencode(tmp_path)) as engine, executor_on(engine, work.folder) as running:
        parts = [
            result.output for half, result in running.run(work.count_step(6), notes or EventRecorder()) if half == 1
        ]
        return lines_of(parts) == work.answer()


class TestForeignExecutor(ExecutorContract):
    @pytest.fixture
    def make_executor(self, engine):
        return lambda folder: executor_on(engine, folder)


class OnBegin(EventRecorder):
    """Calls something as soon as some attempts have begun."""

    def __init__(self, count, call):
        super().__init__()
        self.count = count
        self.call = call

    def say(self, event):
        super().say(event)
        if len(self.of(AttemptBegan)) == self.count and isinstance(event, AttemptBegan):
            self.call()


@pytest.mark.slow
def test_a_node_that_leaves_has_its_tasks_run_elsewhere(pool, tmp_path):
    def leave():
        del pool.alive["node-0"]
        asyncio.run_coroutine_threadsafe(pool.ends["node-0"].stop(), pool.loop)

    assert count_words(pool, tmp_path, OnBegin(2, leave))


@pytest.mark.slow
def test_attempts_wait_for_a_slot_of_the_engine(pool, tmp_path):
    slots_are_free = threading.Event()
    work = Work(tmp_path / "job")
    ended = []
    for threads in pool.threads.values():
        threads.submit(slots_are_free.wait)

    def free_later():
        threading.Timer(0.5, lambda: (ended.append(len(notes.of(AttemptEnded))), slots_are_free.set())).start()

    notes = OnBegin(2, free_later)
    with ForeignCluster(pool, os.fsencode(tmp_path)) as engine, executor_on(engine, work.folder) as running:
        step = Step("map", work.map_specs(4))
        assert len(list(running.run(step, notes))) == 4
    assert ended == [0]


@pytest.mark.slow
def test_attempts_that_wait_for_a_slot_can_be_stopped(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(executor, "LEAVE_S", 1e6)
    others_are_done = threading.Event()
    work = Work(tmp_path / "job")
    notes = EventRecorder()
    for threads in pool.threads.values():
        threads.submit(others_are_done.wait)

    def check():
        if notes.of(AttemptBegan):
            raise KeyboardInterrupt

    notes.check = check
    with ForeignCluster(pool, os.fsencode(tmp_path)) as engine:
        with pytest.raises(KeyboardInterrupt), executor_on(engine, work.folder) as running:
            list(running.run(Step("map", work.map_specs(4)), notes))
        others_are_done.set()


@pytest.mark.slow
def test_a_task_that_the_engine_has_lost_is_submitted_again(pool, tmp_path):
    pool.lost = 1
    assert count_words(pool, tmp_path)
    assert len(pool.ran) > len(set(pool.ran))


@pytest.mark.slow
def test_a_driver_that_cannot_reach_the_nodes_goes_through_the_engine(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(relay, "REACH_S", 0)
    notes = EventRecorder()
    assert count_words(pool, tmp_path, notes)
    assert "take" in pool.called
    assert len(notes.of(Noted)) == 1


@pytest.mark.slow
def test_an_engine_that_is_gone_ends_the_job(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(nodes, "ANSWER_S_MIN", 0.2)
    monkeypatch.setenv("MRCORE_WORKER_WAIT", "0")
    work = Work(tmp_path / "job")

    def leave():
        pool.is_gone = True

    with ForeignCluster(pool, os.fsencode(tmp_path)) as engine, executor_on(engine, work.folder) as running:
        step = Step("map", [work.endless_spec(0)])
        with pytest.raises(MrcoreError, match="the engine of this test has stopped responding"):
            list(running.run(step, OnBegin(1, leave)))


@pytest.mark.slow
def test_an_engine_that_is_silent_at_the_start_is_waited_for(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(nodes, "NOTE_S", 0.1)
    pool.is_gone = True
    note = ForeignCluster._note

    def note_and_return(cluster, text):
        note(cluster, text)
        pool.is_gone = False

    monkeypatch.setattr(ForeignCluster, "_note", note_and_return)
    assert count_words(pool, tmp_path)


def test_the_work_is_kept_when_the_wait_is_over(tmp_path, monkeypatch):
    monkeypatch.setenv("MRCORE_WORKER_WAIT", "0")
    monkeypatch.setattr(engines, "pool_of", lambda place: ThreadPools(tmp_path, nodes=0))
    (tmp_path / "in").write_text("a b")
    with pytest.raises(UsageError, match=r"has no workers .*; then continue the job with resume=True"):
        mr.read_text(tmp_path / "in").words().count().write_tsv(f"{tmp_path}/out/", executor=mr.Ray())
    assert (tmp_path / "out" / "_work").is_dir()


def test_different_versions_are_refused(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(relay, "own_build", lambda: "mrcore 0.1, Python 3.1, abacus")
    with pytest.raises(UsageError, match=r"has mrcore .* program has mrcore 0.1, Python 3.1, abacus: install"):
        count_words(pool, tmp_path)


def test_an_engine_that_gets_no_workers_is_given_up(tmp_path, monkeypatch):
    monkeypatch.setenv("MRCORE_WORKER_WAIT", "1")
    with pytest.raises(UsageError, match="has no workers after 1 s: start some, or set MRCORE_WORKER_WAIT"):
        count_words(ThreadPools(tmp_path, nodes=0), tmp_path)


class GrowingPools(ThreadPools):
    """Shows its nodes only when tasks wait."""

    async def nodes(self):
        return self.alive if any(self.wanted) else {}


@pytest.mark.slow
def test_an_engine_without_workers_is_notified_of_waiting_tasks(tmp_path):
    pool = GrowingPools(tmp_path)
    assert count_words(pool, tmp_path)
    assert max(pool.wanted) >= 6


def test_late_nodes_with_different_versions_are_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(relay, "own_build", lambda: "mrcore 0.1, Python 3.1, abacus")
    with pytest.raises(UsageError, match="different versions"):
        count_words(GrowingPools(tmp_path), tmp_path)


@pytest.mark.parametrize(("target", "package"), [(mr.Dask("tcp://h:1"), "distributed"), (mr.Ray(), "ray")])
def test_an_engine_that_is_not_installed_names_its_extra(monkeypatch, tmp_path, target, package):
    monkeypatch.setitem(sys.modules, package, None)
    for module in ("dask_pool", "ray_pool"):
        monkeypatch.delitem(sys.modules, f"mrcore.distributed.dask_ray.{module}", raising=False)
    (tmp_path / "in").write_text("a b")
    with pytest.raises(UsageError, match=r"is not installed: .* run .*pip install .*(\[|extra ')(dask|ray)"):
        mr.read_text(tmp_path / "in").words().count().collect(executor=target)
