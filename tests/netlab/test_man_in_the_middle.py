"""What somebody learns who hears the network, and how far he gets who stands between two machines."""

import os
import re
import socket
from pathlib import Path

from frame_spy import Spy
from machine_between import catch

from mrcore.errors import AuthenticationError
from mrcore.net.certificates import own_certificate

SECRET = b"what only the two of them may know"


def test_an_eavesdropper_learns_no_token_name_or_data(lab, centre, tmp_path):
    worker = lab.add("worker")
    spy = Spy(lab.switch, tmp_path / "frames")
    here, there = centre.meet(worker)
    heard = centre.hear(here, there)
    here.send(SECRET * 1000)
    there.send(SECRET * 1000)
    centre.loop.until(lambda: [*map(len, heard.values())] == [len(SECRET) * 1000] * 2)
    said = spy.stop()
    assert sum(map(len, said)) > len(SECRET) * 2000
    tokens = re.findall(rb"^mrcore-\w+-(\S{20})", Path(os.fsdecode(centre.token_file)).read_bytes(), re.MULTILINE)
    assert len(tokens) == 3
    words = [SECRET, b"somebody", b"the-cluster", *tokens]
    assert [word for word in words for side in said if word in side] == []


def test_an_eavesdropper_can_read_traffic_without_tls(lab, tmp_path):
    one = lab.add("one")
    other = lab.add("other")
    spy = Spy(lab.switch, tmp_path / "frames")
    with one.network():
        listening = socket.create_server((one.address, 0))
    with other.network():
        there = socket.create_connection(listening.getsockname())
    with listening, there, listening.accept()[0] as here:
        there.sendall(SECRET * 1000)
        here.recv(len(SECRET) * 1000, socket.MSG_WAITALL)
        here.sendall(b"I see")
        there.recv(5, socket.MSG_WAITALL)
    assert sorted(spy.stop()) == [b"I see", SECRET * 1000]


def test_connections_work_through_a_tcp_relay(lab, centre):
    worker = lab.add("worker")
    thread = catch(lab, centre.address, worker, None)
    here, there = centre.meet(worker)
    assert here._link.getpeername()[0] != there._link.getsockname()[0] == worker.address, "nobody was between"
    here.abort()
    there.abort()
    thread.join()


def test_a_man_in_the_middle_with_another_certificate_gets_no_valid_proof(lab, centre, tmp_path):
    worker = lab.add("worker")
    (tmp_path / "his").mkdir()
    thread = catch(lab, centre.address, worker, own_certificate(bytes(tmp_path / "his")))
    with worker.network():
        centre.dial()
    centre.loop.until(lambda: centre.errors and centre.notes)
    thread.join()
    assert type(centre.errors[0]) is AuthenticationError
    assert "refused our token" in str(centre.errors[0])
    assert "has a different token" in centre.notes[0]
    assert not (centre.admitted or centre.connected)
