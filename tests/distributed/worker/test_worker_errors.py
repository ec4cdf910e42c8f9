"""Errors on a worker's machine that are about one job, or one message: the worker goes on."""

import errno
import os
import shutil
import socket
import threading

import pytest

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.errors import MrcoreError
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import Endpoint
from mrcore.net.dialler import Dialler
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import JobKey
from tests.distributed.small_cluster import SmallCluster, wait_for

STEP = "j1-p0"


def full(*_, **how):
    raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.parametrize(
    "message",
    [
        wire.HeldKeys(1, (JobKey(STEP, bytes(32)),)),
        wire.CancelAttempt(AttemptId(STEP, 0, 0, 0), 1, CancelReason.UNKNOWN),
        wire.AddInputs(AttemptId(STEP, 0, 0, 0), 1, ()),
    ],
    ids=["keys", "cancel", "inputs"],
)
def test_an_error_in_one_job_does_not_stop_the_worker(tmp_path, monkeypatch, message):
    cluster = SmallCluster(tmp_path, workers=1)
    loop = worker_pool().loop
    done = threading.Event()

    def take():
        with monkeypatch.context() as patch:
            patch.setattr(os, "makedirs", full)
            cluster.workers[0].take(message)
        done.set()

    loop.soon(take)
    assert done.wait(10)
    assert any("an operation failed" in note for note in cluster.notes)
    cluster.close()


def test_a_job_whose_folder_was_deleted_is_still_forgotten(tmp_path):
    cluster = SmallCluster(tmp_path, workers=1)
    worker = cluster.workers[0]
    loop = worker_pool().loop
    loop.soon(lambda: worker.take(wire.AddInputs(AttemptId(STEP, 0, 0, 0), 1, ())))
    wait_for(lambda: worker._jobs)
    shutil.rmtree(worker._jobs["j1"].folder)
    loop.soon(lambda: worker.take(wire.ForgetJob(1, STEP)))
    wait_for(lambda: not worker._jobs)
    cluster.close()


def test_dialling_with_too_many_open_files_is_a_retryable_error(monkeypatch):
    def fail(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(socket, "socket", fail)
    with pytest.raises(MrcoreError, match="too many open files"):
        Dialler([Endpoint(socket.AF_INET, ("127.0.0.1", 1))], None, None, None, None)
