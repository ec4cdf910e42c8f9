"""What both ends of a connection notice when machines, processes and the links between them fail."""

import fcntl
import struct
import termios

import pytest
from packet_relay import lengthen

from mrcore.net.tcp import End

LEASE_S = 1.5
LARGE = bytes(range(256)) * 4000


@pytest.mark.slow
def test_a_cut_link_ends_connections_on_both_sides_however_it_is_cut(lab, centre):
    centre.listen_anew(LEASE_S)
    machines = [lab.add(name) for name in ("off", "mute", "deaf", "holed")]
    off, mute, deaf, holed = machines
    pairs = [centre.meet(machine, LEASE_S) for machine in machines]
    connections = [connection for pair in pairs for connection in pair]
    off.unplug()
    lab.drop(mute, centre.machine)
    lab.drop(centre.machine, deaf)
    lab.drop(holed, centre.machine, "meta length > 1400")
    for _, there in pairs:
        there.send(LARGE)  # the side here has nothing to say
    centre.hear(*connections)
    centre.loop.until(lambda: all(connection.end for connection in connections))
    assert [connection.end for connection in connections] == [End.SILENT] * 6 + [End.RESET, End.SILENT]


def unread(connection):
    """Bytes that the other machine has not acknowledged."""
    return struct.unpack("i", fcntl.ioctl(connection.fd, termios.TIOCOUTQ, bytes(4)))[0]


@pytest.mark.slow
def test_a_process_exit_is_an_orderly_close_only_if_all_input_was_read(lab, centre):
    centre.listen_anew(LEASE_S)
    names = ("killed", "deaf", "reset", "dead")
    machines = [lab.add(name) for name in names]
    killed, deaf, reset, dead = machines
    connections = [centre.invite(machine, machine.name) for machine in machines]
    heard = centre.hear(*connections)
    for connection in connections:
        connection.send(b"anybody there?")
    centre.loop.until(lambda: [*map(len, heard.values())] == [14, 0, 14, 14] and not unread(connections[1]))

    killed.kill_all()
    deaf.kill_all()
    reset.reset_connections("dst", centre.machine.address)
    dead.die()
    connections[3].send(b"a heartbeat")
    centre.loop.until(lambda: all(connection.end for connection in connections))
    assert [connection.end for connection in connections] == [End.ORDERLY, End.RESET, End.RESET, End.SILENT]


@pytest.mark.slow
def test_slow_distant_and_lossy_links_change_no_byte(lab, centre):
    slow = lab.add("slow")
    lossy = lab.add("lossy")
    far = lab.add("far")
    slow.cap("50mbit")
    lab.drop(lossy, None, "numgen random mod 100 < 2")
    lab.drop(None, lossy, "numgen random mod 100 < 2")
    lengthen(centre.machine, far, delay_ms=10, jitter_ms=5, loss=0.005, rate_mbit=100)
    connections = [connection for machine in (slow, lossy, far) for connection in centre.meet(machine)]
    heard = centre.hear(*connections)
    for connection in connections:
        connection.send(LARGE)
    centre.loop.until(lambda: all(len(data) >= len(LARGE) for data in heard.values()))
    assert all(data == LARGE for data in heard.values())


def test_dns_is_not_needed_and_an_unresolvable_name_is_reported(lab, centre):
    worker = lab.add("worker")
    port = centre.address.rpartition(":")[2]
    said = worker.run(*centre.invitation(worker, f"head:{port}", "worker"), status=1)
    assert said.startswith(b"no such host: head: ") and said.endswith(b": check the name\n")
    centre.invite(worker)
    with (worker.room.root / "etc/hosts").open("a") as hosts:
        hosts.write(f"{centre.machine.address} head\n")
    worker.start(*centre.invitation(worker, f"head:{port}", "worker"))
    centre.loop.until(lambda: len(centre.admitted) == 2)


def test_clocks_need_not_agree(lab, centre):
    connection = centre.invite(lab.add("worker", clock_ahead_s=10_000_000))
    heard = centre.hear(connection)
    connection.send(b"what time is it?")
    centre.loop.until(lambda: heard[connection] == b"what time is it?")
