"""The lab, for each test a new one, and a cluster in a lab of its own, which the tests of a module share.

Where this machine allows no lab, the tests are skipped, and say what is missing.
"""

from __future__ import annotations

import functools
import os
import select
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
import visitor
from cluster_ground import Ground
from lab_cluster import LabCluster
from lab_machine import Machine
from network_lab import Lab, why_no_lab

from mrcore.net.addresses import Address
from mrcore.net.greeting import PeerConnection
from mrcore.net.tcp import LEASE_S


@pytest.fixture
def lab() -> Iterator[Lab]:
    if why := why_no_lab():
        pytest.skip(f"no network lab: {why}")
    with Lab() as made:
        yield made


class Shared:
    """Has a cluster for the next test, a new one if the last test has failed."""

    def __init__(self) -> None:
        self.cluster: LabCluster | None = None

    def take(self) -> LabCluster:
        """Returns the cluster; makes it if there is none."""
        if self.cluster is None:
            self.cluster = LabCluster(Lab())
        return self.cluster

    def end(self, *, is_sound: bool) -> None:
        """Ends the cluster. If it is sound, it has to stop in order and to leave nothing."""
        cluster = self.cluster
        self.cluster = None
        if cluster is not None:
            with cluster.lab:
                if is_sound:
                    cluster.stop()


@pytest.fixture(scope="module")
def shared() -> Iterator[Shared]:
    if why := why_no_lab():
        pytest.skip(f"no network lab: {why}")
    made = Shared()
    yield made
    made.end(is_sound=True)


@pytest.fixture
def cluster(shared: Shared, request: pytest.FixtureRequest) -> Iterator[LabCluster]:
    failed = request.session.testsfailed
    yield shared.take()
    if request.session.testsfailed > failed:
        shared.end(is_sound=False)
    elif shared.cluster is not None:
        shared.cluster.settle()


class Centre(Ground):
    """A machine with a listener, and those who connect to it from others."""

    def __init__(self, machine: Machine, folder: Path) -> None:
        self.machine = machine
        with machine.network():
            super().__init__(folder, [Address(machine.address, 0)])

    @property
    def address(self) -> str:
        """Where the listener is."""
        return self.listener.addresses[0]

    def listen_anew(self, lease_s: float) -> None:
        """Listens with another lease."""
        self.listener.close()
        with self.machine.network():
            self.listener = self.listen(lease_s=lease_s)

    def meet(self, machine: Machine, lease_s: float = LEASE_S) -> tuple[PeerConnection, PeerConnection]:
        """A worker on a machine connects; it is a part of this process. Returns the end here, and the one there."""
        count = len(self.connected) + 1
        with machine.network():
            self.dial(lease_s=lease_s)
        self.loop.until(lambda: len(self.connected) == count and len(self.admitted) >= count)
        return self.admitted[-1].connection, self.connected[-1].connection

    def invite(self, machine: Machine, name: str = "visitor") -> PeerConnection:
        """Starts a :mod:`visitor` on a machine, and returns the connection to it."""
        count = len(self.admitted) + 1
        machine.start(*self.invitation(machine, self.address, name))
        self.loop.until(lambda: len(self.admitted) == count)
        return self.admitted[-1].connection

    def invitation(self, machine: Machine, address: str, name: str) -> Sequence[str]:
        """Returns the command for it, and puts the tokens on the machine's disk."""
        (machine.disk / "token").write_bytes(Path(os.fsdecode(self.token_file)).read_bytes())
        (machine.disk / "token").chmod(0o600)
        return (sys.executable, "-P", visitor.__file__, address, "token", name)

    def hear(self, *connections: PeerConnection) -> dict[PeerConnection, bytearray]:
        """Takes what comes from now on. Connections that have ended are closed."""
        heard = {connection: bytearray() for connection in connections}

        def take(connection: PeerConnection, mask: int) -> None:
            if mask & select.POLLOUT:
                connection.on_writable()
            while data := connection.receive():
                heard[connection] += data
            if data == b"":
                connection.abort()

        for connection in connections:
            self.loop.watch(connection.fd, select.POLLIN, functools.partial(take, connection))
            connection.on_writable()
        return heard


@pytest.fixture
def centre(lab: Lab, tmp_path: Path) -> Iterator[Centre]:
    made = Centre(lab.add("centre"), tmp_path)
    yield made
    made.close()
