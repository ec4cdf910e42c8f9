"""``hdfs://``: whole jobs against local ones, addresses, and errors. ``test_contract.py`` has the single requests."""

import json
import os
import socket
import subprocess
import sys

import pytest

from tests.conftest import count_lines, make_text
from tests.net.ports import reserved_port
from tests.stores.store_jobs import local, python, rows, stored, succeed

pytestmark = pytest.mark.stores
on_hdfs = pytest.mark.parametrize("server", ["hdfs"], indirect=True)

TEXT = make_text(200_000)


@pytest.fixture
def shell(shell, request):
    if "server" in request.fixturenames:
        shell.env |= request.getfixturevalue("server").env
    return shell


def names_in(server, folder):
    """Returns the names of files and of folders, which ``keys`` omits if they are empty."""
    listing = json.loads(server.request("GET", server.prefix + folder, "LISTSTATUS"))
    return sorted(entry["pathSuffix"] for entry in listing["FileStatuses"]["FileStatus"])


def configure(shell, settings):
    entries = [f"<property><name>{name}</name><value>{value}</value></property>" for name, value in settings.items()]
    shell.write("hdfs-site.xml", f"<configuration>{''.join(entries)}</configuration>".encode())
    shell.env["HADOOP_CONF_DIR"] = os.fspath(shell.folder)


@on_hdfs
def test_a_word_count_is_written_and_replaced(shell, server):
    for name, data in {"in/a.txt": TEXT, "in/d/é b.txt": TEXT.upper(), "out/notes": b"foreign"}.items():
        server.put(name, data)
    shell.write("a.txt", TEXT)
    shell.write("b.txt", TEXT.upper())
    for parts, workers in (("3", "2"), ("2", "0")):
        how = "wordcount", "-j", workers, "--split", "64k", "-R", parts, "--overwrite"
        succeed(shell, *how, "a.txt", "b.txt", "-o", "out/")
        succeed(shell, *how, f"{server.url}/in", "-o", f"{server.url}/out/")
        assert stored(server, "out") == local(shell.folder / "out") | {"notes": b"foreign"}
    assert "_work" not in names_in(server, "out")
    assert shell.run("wordcount", "a.txt", "-o", f"{server.url}/out/").failed(4, "output exists")


@on_hdfs
def test_replaced_files_keep_their_permissions(shell, server):
    def mode_of(key):
        return json.loads(server.request("GET", server.prefix + key, "GETFILESTATUS"))["FileStatus"]["permission"]

    def write(*options):
        succeed(shell, "wordcount", "a.txt", "-j", "0", "--overwrite", "-o", f"{server.url}/counts.tsv")
        succeed(shell, "wordcount", "a.txt", "-j", "0", "--overwrite", "-o", f"{server.url}/out/", *options)

    shell.write("a.txt", b"to be or not to be")
    write("-R", "2")
    modes = {"counts.tsv": "640", "out/part-00000": "660", "out/part-00001": "600", "out/_manifest.json": "604"}
    for key, mode in modes.items():
        server.request("PUT", server.prefix + key, "SETPERMISSION", permission=mode)
    acl = "user::rw-,user:ann:r--,group::---,mask::r--,other::---"
    server.request("PUT", server.prefix + "counts.tsv", "SETACL", aclspec=acl)
    write("-R", "3")
    entries = json.loads(server.request("GET", server.prefix + "counts.tsv", "GETACLSTATUS"))["AclStatus"]["entries"]
    assert entries == ["user:ann:r--", "group::---"]
    modes["out/part-00002"] = "600"
    assert {key: mode_of(key) for key in modes} == modes


@on_hdfs
def test_a_single_file_is_written_and_is_replaced_only_with_overwrite(shell, server):
    server.put("a.txt", TEXT)
    arguments = "wordcount", f"{server.url}/*.txt", "-o", f"{server.url}/new/counts.tsv"
    succeed(shell, *arguments)
    assert (names_in(server, "new"), server.get("new/counts.tsv")) == (["counts.tsv"], count_lines(TEXT))
    assert shell.run(*arguments).failed(4, "output exists", "--overwrite")
    succeed(shell, *arguments, "--overwrite", "--lower")
    assert server.get("new/counts.tsv") == count_lines(TEXT, lower=True)


PARTITIONED = """
import sys, mrcore as mr
for output in ("out", sys.argv[1]):
    for name in ("old.csv", "new.csv"):
        mr.read_csv(name).write_parquet(output, partition_by="k", overwrite=True, executor=mr.Inline())
    print(sorted((row["k"], row["n"]) for row in mr.read_parquet(output).collect(executor=mr.Inline())))
"""


@on_hdfs
def test_partitions_are_replaced_with_their_folders(shell, server):
    shell.write("old.csv", rows(6))
    shell.write("new.csv", b"k,n\na,1\n12:30/x,2\n")
    assert python(shell, PARTITIONED, f"{server.url}/out") == "[('12:30/x', 2), ('a', 1)]\n" * 2
    assert stored(server, "out") == local(shell.folder / "out")
    assert names_in(server, "out") == sorted(os.listdir(shell.folder / "out"))


KILLED = """
import itertools, os, signal, sys, threading
from mrcore.cli.main import main
from mrcore.storage.stores.hdfs import Hdfs

call, lock, renames, (name, left) = Hdfs._call, threading.Lock(), itertools.count(), sys.argv.pop(1).split(",")

def call_or_die(self, work, *arguments, **options):
    if getattr(work, "__name__", "") != "rename" or name not in arguments[1]:
        return call(self, work, *arguments, **options)
    with lock:
        if next(renames) == int(left):
            os.kill(os.getpid(), signal.SIGKILL)
        return call(self, work, *arguments)

Hdfs._call = call_or_die
main()
"""


@on_hdfs
@pytest.mark.parametrize(("name", "renames", "parts"), [("part-", 2, 2), ("_manifest.json", 0, 3)])
def test_a_commit_that_was_killed_between_renames_is_resumed(shell, server, name, renames, parts):
    arguments = "wordcount", shell.write("a.txt", TEXT), "-R", "3", "-j", "0", "-o"
    succeed(shell, *arguments, "out/")
    command = [sys.executable, "-P", "-c", KILLED, f"{name},{renames}", *arguments, f"{server.url}/out/", "--resume"]
    assert subprocess.run(command, cwd=shell.folder, env=shell.env, check=False).returncode == -9
    assert len(server.keys("out/part-")) == parts
    assert shell.run("wordcount", f"{server.url}/out").failed(3, "unfinished job")
    succeed(shell, *arguments, f"{server.url}/out/", "--resume")
    assert stored(server, "out") == local(shell.folder / "out")
    assert "_work" not in names_in(server, "out")


LATE_RIVAL = """
import io, sys, mrcore as mr
from mrcore.storage.stores.hdfs import Hdfs

put_new = Hdfs.put_new

def with_a_rival(self, key, data):
    self.put(key.replace("lease-1", ".lease-1.0123456789abcdef.mrcore"), io.BytesIO(b"{}"))
    return put_new(self, key, data)

Hdfs.put_new = with_a_rival
mr.read_text("a.txt").write_text(sys.argv[1], executor=mr.Inline())
"""


@on_hdfs
def test_the_hidden_file_of_a_rival_for_the_lease_does_not_stop_the_winner(shell, server):
    shell.write("a.txt", b"a\n")
    python(shell, LATE_RIVAL, f"{server.url}/out")
    assert names_in(server, "out") == ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]


@on_hdfs
def test_name_services_and_the_default_file_system_are_resolved(shell, server):
    server.put("in/a.txt", b"a\n")
    address = server.endpoint.removeprefix("hdfs://")
    path = server.url.removeprefix(server.endpoint)
    assert shell.run("wordcount", f"hdfs://{path}/in").failed(2, "fs.defaultFS", "HADOOP_CONF_DIR")
    nodes = {"a": f"127.0.0.1:{reserved_port()}", "b": address}
    nodes = {f"dfs.namenode.rpc-address.main.{name}": node for name, node in nodes.items()}
    configure(shell, {"fs.defaultFS": "hdfs://main", "dfs.ha.namenodes.main": "a,b"} | nodes)
    assert succeed(shell, "wordcount", f"hdfs://main{path}/in").out == b"a\t1\n"
    succeed(shell, "wordcount", "-j", "1", f"hdfs:///*{path[7:]}/i*/*.txt", "-o", f"hdfs://{path}/out/")
    assert server.get("out/part-00000") == b"a\t1\n"


@on_hdfs
def test_refusals_are_one_line(shell, server):
    server.put("in/a.txt", b"a\n")
    server.put("in/private/b.txt", b"b\n")
    server.request("PUT", f"{server.prefix}in/private", "SETPERMISSION", permission="000")
    server.request("PUT", f"{server.prefix}empty", "MKDIRS")
    assert shell.run("wordcount", f"{server.url}/in").failed(3, "Permission denied", "private", "HADOOP_USER_NAME")
    assert shell.run("wordcount", f"{server.url}/in/a.txt/b").failed(3, "no such object")
    for output, said in {
        f"{server.endpoint}/out/": "Permission denied",
        f"{server.url}/a:b/": "':' in names",
        f"{server.url}/in/a.txt/out/": "in/a.txt is a file",
    }.items():
        assert shell.run("wordcount", shell.write("a.txt", b"a"), "-o", output).failed(4, output, said)
    done = shell.run("wordcount", f"{server.url}/in/a.txt", "--single", "-o", f"{server.url}/empty")
    assert done.failed(4, "it is a folder")
    assert names_in(server, "") == ["empty", "in"]


OPEN_FILE = """
import sys, hdfs_native, mrcore as mr

writer = hdfs_native.Client(sys.argv[1]).create(sys.argv[2].removeprefix(sys.argv[1]))
writer.write(b"a\\n")
writer.hsync()
try:
    mr.read_text(sys.argv[2]).collect(mr.Inline())
except mr.InputError as error:
    print(error)
"""


@on_hdfs
def test_a_file_that_is_open_for_writing_is_reported(shell, server):
    assert "a.txt: it is open for writing" in python(shell, OPEN_FILE, server.endpoint, f"{server.url}/a.txt")


def test_unreachable_and_silent_name_nodes_are_reported(shell):
    closed = f"hdfs://127.0.0.1:{reserved_port()}"
    options = f"hdfs://localhost,dfs.namenode.rpc-address.localhost={closed[7:]}"
    configure(shell, {"dfs.client.failover.sleep.base.millis": 1})
    assert shell.run("wordcount", "hdfs://localhost/a", "--store", options).failed(3, f"from {closed}", "refused")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        silent = f"hdfs://127.0.0.1:{listener.getsockname()[1]}"
        done = shell.run("wordcount", f"{silent}/a", "--store", f"{silent},read_timeout=200ms")
    assert done.failed(3, f"no answer from {silent} for 0.2 s", "read_timeout")


def test_invalid_settings_are_refused(shell):
    root = f"hdfs://127.0.0.1:{reserved_port()}"
    assert shell.run("wordcount", f"{root}/a", "--store", f"{root},user=me").failed(2, "unknown option", "user")
    assert shell.run("wordcount", f"{root}/a", "--store", f"{root},read_timeout=soon").failed(2, "soon", "30s")
    assert shell.run("wordcount", f"{root.replace('//', '//me@')}/a").failed(2, "HADOOP_USER_NAME")
    configure(shell, {"<": ""})
    assert shell.run("wordcount", f"{root}/a").failed(2, "hdfs-site.xml")


WITHOUT_REQUESTS = """
import os, mrcore as mr
from mrcore.storage.stores.access import store_of

print(store_of("hdfs://127.0.0.1/a").endpoint, store_of("hdfs:///a").endpoint, flush=True)
if not os.fork():
    try:
        store_of("hdfs://127.0.0.1/a")
    except mr.UsageError as error:
        print(error, flush=True)
else:
    os.wait()
"""


def test_the_port_has_a_default_and_a_forked_process_is_refused(shell):
    configure(shell, {"fs.defaultFS": "hdfs://localhost/"})
    addresses, error = python(shell, WITHOUT_REQUESTS).splitlines()
    assert addresses == "hdfs://127.0.0.1:8020 hdfs://localhost:8020"
    assert "forked" in error


TRANSLATED_ERROR = """
import sys, hdfs_native.error
from mrcore.storage.stores.access import store_of

error = store_of("hdfs://127.0.0.1/a")._translate_error(getattr(hdfs_native.error, sys.argv[1])(sys.argv[2]))
print(type(error).__name__, error)
"""


@pytest.mark.parametrize(
    ("library_class", "text", "expected_class", "remedy"),
    [
        ("RPCError", "RPC error: org.apache.hadoop.ipc.StandbyException not active", "TransientError", "is active"),
        ("RPCError", "RPC error: o.a.h.namenode.SafeModeException no create\n\tat Java", "TransientError", "safe mode"),
        ("FatalRPCError", "fatal RPC error: o.a.h.AccessControlException no SIMPLE", "PermissionError", "kinit"),
        ("GSSAPIError", "GSSAPI error: GSS_S_NO_CRED 0 no credentials", "PermissionError", "kinit"),
        ("NoSASLMechanism", "No valid SASL mechanism found", "PermissionError", "kinit"),
        ("DataTransferError", "data transfer error: All DataNodes failed: []", "TransientError", "the DataNodes"),
        ("RPCError", "RPC error: java.io.IOException cannot write /SASL/a", "OSError", "check the cluster"),
    ],
)
def test_errors_that_the_test_cluster_cannot_cause_get_their_remedy(shell, library_class, text, expected_class, remedy):
    (line,) = python(shell, TRANSLATED_ERROR, library_class, text).splitlines()
    assert line.startswith(f"{expected_class} ") and remedy in line
