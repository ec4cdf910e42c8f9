"""HDFS loses its three DataNodes one after the other, and the NameNode notices none of it."""

import pytest

from tests.stores import servers
from tests.stores.store_jobs import python

pytestmark = pytest.mark.stores

PROGRAM = """
import io, random, socket, sys, time
import hdfs_native, mrcore as mr, pytest
from mrcore.storage.stores import access

endpoint, url = sys.argv[1:]
folder = url.removeprefix(endpoint)
client = hdfs_native.Client(endpoint)
content = random.Random(1).randbytes(41 << 20)  # six blocks

def names():
    return {status.path.rpartition("/")[2] for status in client.list_status(folder)}

def stop_node():
    client.mkdirs(f"{folder}/stop")
    while "stop" in names():
        time.sleep(0.1)

def dead_ports():
    return [int(name.removeprefix("stopped-")) for name in names() if name.startswith("stopped-")]

def check(name, expected):
    assert client.read(f"{folder}/{name}").read() == expected
    assert client.get_file_info(f"{folder}/{name}").replication == 2

class StopsNode(io.BytesIO):
    def read(self, size):
        if self.tell() == 12 << 20 and not dead_ports():
            stop_node()
        return super().read(size)

access.put(f"{url}/interrupted", StopsNode(content))
check("interrupted", content)

with socket.create_server(("127.0.0.1", dead_ports()[0])):  # the node is silent, and no longer refuses
    assert access.put_new(f"{url}/lease", b"held")
check("lease", b"held")

stop_node()  # every pair of nodes has a dead one
access.put(f"{url}/degraded", content)
check("degraded", content)

stop_node()
store = access.store_of(url)
named = "a DataNode of hdfs://.* has failed"
with pytest.raises(ConnectionError, match=named):
    store.put(f"{folder[1:]}/impossible", io.BytesIO(b"a"))
lease = store.head(f"{folder[1:]}/lease")
with pytest.raises(ConnectionError, match=named):
    store.read(lease.key, lease.version, 0, 4)
print(*sorted(name for name in names() if not name.startswith("stopped-")))
"""


@pytest.mark.timeout(400)
def test_writes_continue_while_one_data_node_is_alive(shell):
    with servers.hdfs(data_nodes=3) as server:
        shell.env |= server.env
        assert python(shell, PROGRAM, server.endpoint, server.url) == "degraded interrupted lease\n"
