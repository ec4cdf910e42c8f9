"""The driver's calls on a node of Dask or Ray."""

import asyncio
import socket

from mrcore.distributed.dask_ray.node_end import NodeEnd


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
