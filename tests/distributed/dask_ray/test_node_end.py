"""The driver's calls on a node of Dask or Ray."""

import asyncio
import os
import socket

import msgspec
import pytest

from mrcore.distributed.dask_ray import node_end
from mrcore.distributed.dask_ray.attempt_log import Handover
from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.net.tokens import make_file
from tests.distributed.dask_ray.test_attempt_log import finish, new_log


def test_a_call_that_is_cancelled_while_data_arrives_ends():
    """A relay that missed its cancellation would never stop its worker."""

    async def cancel_after(turns):
        end = NodeEnd(b"")
        end._link, worker = socket.socketpair()
        with end._link, worker:
            end._link.setblocking(False)
            call = asyncio.create_task(end.wanted())
            await asyncio.sleep(0)
            worker.send(b"task\n")
            for _ in range(turns):
                await asyncio.sleep(0)
            was_running = call.cancel()
            await asyncio.wait([call])
            assert call.cancelled() == was_running, turns
            return was_running

    assert {asyncio.run(cancel_after(turns)) for turns in range(10)} == {True, False}


def test_an_answer_that_the_driver_has_missed_is_given_again():
    async def answers():
        end = NodeEnd(b"")
        end._link, worker = socket.socketpair()
        with end._link, worker:
            worker.send(b"first\n")
            missed = await end.wanted(0)
            worker.send(b"second\n")
            return missed, await end.wanted(0), await end.wanted(1)

    assert asyncio.run(answers()) == (b"first\n", b"first\n", b"second\n")


@pytest.mark.slow
@pytest.mark.parametrize(("has_outputs", "limit"), [(True, "KEEP_S"), (False, "SILENCE_S")])
def test_a_worker_whose_driver_never_comes_leaves_nothing(tmp_path, monkeypatch, has_outputs, limit):
    for name in ("KEEP_S", "SILENCE_S"):
        monkeypatch.setattr(node_end, name, 0.5 if name == limit else 1e6)
    earlier, _ = new_log(tmp_path, 0)
    if has_outputs:
        finish(earlier, 0)
    make_file(os.fsencode(tmp_path / "token"), replace=False)
    before = set(tmp_path.iterdir())

    async def run():
        is_forgotten = asyncio.Event()
        end = NodeEnd(os.fsencode(tmp_path), is_forgotten.set)
        handover = msgspec.json.encode(Handover("job", 1, "output", "node")).decode()
        await end.start("127.0.0.1", 1, 256 << 20, (tmp_path / "token").read_text(), handover)
        await is_forgotten.wait()

    asyncio.run(run())
    assert set(tmp_path.iterdir()) == before and not list(tmp_path.rglob("job-*"))
