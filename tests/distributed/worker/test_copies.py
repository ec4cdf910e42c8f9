"""A worker's copies of others' outputs: made if there is room, counted, and removed with the step."""

import os
import queue

import pytest
from data_ports import JOB, KEY, DataPort
from xxhash import xxh3_64_digest

from mrcore.distributed.worker.copies import OutputCopies
from mrcore.distributed.worker.place import Place
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire
from mrcore.wire.fetch_messages import WHOLE


class Loop:
    """Does what is to be done soon when a test waits for it."""

    def __init__(self):
        self.work = queue.SimpleQueue()
        self.soon = self.work.put

    def step(self):
        self.work.get(timeout=30)()


@pytest.fixture(params=[None, 3000])
def disk(request, tmp_path):
    disk = DiskBudget.create(os.fsencode(tmp_path / "disk"), request.param)
    yield disk
    disk.close()


def test_a_copy_is_held_like_an_output_of_this_worker_if_there_is_room(disk, tmp_path):
    job = tmp_path / "job"
    held = []
    loop = Loop()
    job.mkdir()
    place = Place(None, None, None, disk, 0, loop, None, None)
    with DataPort(tmp_path) as port:
        copies = OutputCopies(os.fsencode(tmp_path / "copies"), place, lambda step: os.fsencode(job), held.append)
        (port.source / f"{JOB}.0.7.1").write_bytes(bytes(2000))
        for name in (f"{JOB}.0.7.1", f"{JOB}.0.8.1"):  # nobody has the second one
            file = fields.InputFile(name, 2000, xxh3_64_digest(bytes(2000)), (f"127.0.0.1:{port.port}",))
            copies.replicate_output(wire.CopyOutput(1, file, fields.JobKey(JOB, KEY)))
        if disk.limit is None:
            loop.step(), loop.step()
            assert held == [fields.HeldFile(f"{JOB}.0.7.1", 2000, xxh3_64_digest(bytes(2000)))]
            port.server.serve(JOB, KEY, os.fsencode(job))
            with port.fetcher() as fetcher:
                fetcher.add([port.wanted(held[0].name, WHOLE)])
                assert port.told()[0].size == 2000
            assert disk.held >= 2000
        copies.close_idle_fetchers(), copies.close_idle_fetchers()  # no thread is left then
        assert disk.held == 2000 * len(held)
        copies.forget(JOB)
        assert len([*job.iterdir(), *(tmp_path / "copies").iterdir()]) == len(held)
        copies.close()
