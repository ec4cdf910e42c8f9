"""What programs send to a stream: each whole line counts once, whoever breaks off, and no sender harms another."""

from __future__ import annotations

import contextlib
import importlib
import json
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time

import pytest
from killed_streams import die_in
from senders import answer, connect, send, send_once, totals

import mrcore as mr
from mrcore.connectors.listen import server
from mrcore.connectors.listen import spool as spools
from mrcore.connectors.listen.listener import Listener
from mrcore.errors import MrcoreError, OutputExistsError, UsageError

HERE = "unix:s"
SCHEMA = {"ts": int, "id": int}


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # because the path of a socket must be short


def start(rows, **how):
    return mr.submit([totals(rows).write_jsonl("out", run=False)], state="state", **how)


def objects(numbers):
    return [json.dumps({"ts": number // 7, "id": number}).encode() + b"\n" for number in numbers]


def rows_of(folder):
    paths = [*folder.glob("epoch-*/part-*"), *folder.glob("part-*")]
    return sorted(line for path in paths for line in path.read_text().splitlines())


def ids_in_spool(folder):
    return [json.loads(line)["id"] for part in sorted(folder.glob("part-*")) for line in part.read_text().splitlines()]


def test_lines_of_many_senders_stay_whole_and_a_kept_spool_is_a_dataset(tmp_path, monkeypatch):
    monkeypatch.setattr(spools, "PART_BYTES", 20_000)
    stream = start(mr.listen(HERE, keep="kept", schema=SCHEMA), epoch="1ms")
    text = [b"".join(objects(range(one, 8000, 8))) for one in range(8)]

    def send_in_pieces(one):
        with connect(HERE) as link:
            for at in range(0, len(text[one]), 777):
                link.sendall(text[one][at : at + 777])

    senders = [threading.Thread(target=send_in_pieces, args=(one,)) for one in range(8)]
    for thread in senders:
        thread.start()
    for thread in senders:
        thread.join()
    assert stream.drain().counters == {}
    assert sorted(ids_in_spool(tmp_path / "kept")) == list(range(8000))
    assert len(list((tmp_path / "kept").glob("part-*"))) > 5
    totals(mr.read_jsonl("kept")).write_jsonl("batch", executor=mr.Inline())
    assert rows_of(tmp_path / "out") == rows_of(tmp_path / "batch") != []


@pytest.mark.slow
def test_a_stream_that_is_killed_counts_what_was_sent_once(tmp_path, monkeypatch):
    monkeypatch.setattr(spools, "PART_BYTES", 10_000)
    for module in ("dataflow.unbounded.stream_ends", "streaming.runner.handle", "streaming.runner.run"):
        importlib.import_module(f"mrcore.{module}")  # else each child would have to
    draw = random.Random(3)
    breaks = []

    def send_half(one):
        breaks.append(send_once(HERE, f"s{one}", objects(range(one, 30_000, 2))))

    senders = [threading.Thread(target=send_half, args=(one,)) for one in range(2)]
    for thread in senders:
        thread.start()
    kills = 0

    def heard():
        return sum([path.stat().st_size for path in (tmp_path / "kept").glob("*")])

    while any(thread.is_alive() for thread in senders):
        before = heard()
        pid = os.fork()
        if not pid:
            try:
                rows = mr.listen(HERE, keep="kept", schema=SCHEMA)
                start(rows, epoch="1ms", snapshot="10ms", sync="none").wait()
            finally:
                os._exit(1)
        while heard() == before and any(thread.is_alive() for thread in senders):
            time.sleep(0.001)
        time.sleep(draw.uniform(0, 0.1))
        os.kill(pid, signal.SIGKILL)
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
        kills += 1
    assert start(mr.listen(HERE, keep="kept", schema=SCHEMA)).drain().is_drained
    assert sorted(ids_in_spool(tmp_path / "kept")) == list(range(30_000))
    assert kills > 1 and sum(breaks) > 1
    totals(mr.read_jsonl("kept")).write_jsonl("batch", executor=mr.Inline())
    assert rows_of(tmp_path / "out") == rows_of(tmp_path / "batch")


@pytest.mark.slow
@pytest.mark.parametrize("where", ["before", "behind"])
@pytest.mark.parametrize("step", ["_publish", "_open_for_append", "release"])
def test_a_stream_recovers_from_a_crash_at_the_end_of_a_spool_part(tmp_path, monkeypatch, step, where):
    monkeypatch.setattr(spools, "PART_BYTES", 3000)
    sender = threading.Thread(target=send_once, args=(HERE, "a", objects(range(3000))))
    sender.start()
    pid = os.fork()
    if not pid:
        try:
            die_in(spools.Spool, step, where, 2)
            start(mr.listen(HERE, spool="spool", schema=SCHEMA), epoch="1ms", snapshot="10ms").wait()
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    stream = start(mr.listen(HERE, spool="spool", schema=SCHEMA))
    sender.join()
    stream.drain()
    found = [json.loads(line) for line in rows_of(tmp_path / "out")]
    assert (sum(row["n"] for row in found), sum(row["s"] for row in found)) == (3000, sum(range(3000)))


def test_senders_wait_until_the_disk_has_room(tmp_path, small_disk, monkeypatch, capsys):
    monkeypatch.setattr(server, "DISK_FULL_RETRY_S", 0.01)
    stream = start(mr.listen(HERE, spool=small_disk / "spool", schema=SCHEMA))
    connect(HERE).close()
    with (small_disk / "other").open("wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(4096))
    sender = threading.Thread(target=send_once, args=(HERE, "a", objects(range(3000))))
    said = ""
    sender.start()
    while "no space for incoming data" not in said:
        time.sleep(0.001)
        said += capsys.readouterr().err
    (small_disk / "other").unlink()
    sender.join()
    stream.drain()
    assert sum(json.loads(line)["s"] for line in rows_of(tmp_path / "out")) == sum(range(3000))


def test_csv_and_text_are_taken_too_and_faulty_lines_harm_no_others(tmp_path):
    stream = start(mr.listen(HERE, keep="kept", format="csv", schema=SCHEMA, line=100))
    send(HERE, b'1,1\n"2","2"\r\n3,"3\n4,4\n5,x"5"\n' + b"6," + b"6" * 200 + b"\n7,7\nx,8\n9,9\n1")
    counters = stream.drain().counters
    assert counters == {"records_skipped": 1, "lines_refused": 3, "lines_cut_off": 1}
    assert [json.loads(line)["s"] for line in rows_of(tmp_path / "out")] == [1 + 2 + 4 + 7 + 9]
    assert mr.read_text("kept").take(3) == [b"ts,id", b"1,1", b'"2","2"\r']

    words = mr.listen(HERE, spool="spool", format="text").words().count().changes(every="1ms")
    stream = mr.submit([words.write_tsv("words", run=False)], state="words.state")
    send(HERE, b"a b a\nb a\n")
    stream.drain()
    assert rows_of(tmp_path / "words")[-2:] == ["a\t3", "b\t2"]


def test_a_stopped_stream_resumes_with_the_spooled_lines(tmp_path, monkeypatch):
    monkeypatch.setattr(server, "PIECE_BYTES", 1000)
    for part in range(3):
        stream = start(mr.listen(HERE, spool="spool", schema=SCHEMA, rate="10KB"))  # so that some comes at the end
        send(HERE, b"".join(objects(range(part * 1000, part * 1000 + 1000))))
        (stream.stop if part < 2 else stream.drain)()
    assert sum(json.loads(line)["s"] for line in rows_of(tmp_path / "out")) == sum(range(3000))


def test_consumed_spool_data_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(spools, "PART_BYTES", 100)
    stream = start(mr.listen(HERE, spool="spool", schema=SCHEMA), snapshot="1ms")
    for number in range(10_000):
        send(HERE, objects([number])[0])
        if number > 200 and len(list((tmp_path / "spool").glob("part-*"))) < 20:
            break
    assert number < 9999
    stream.drain()
    assert sum(json.loads(line)["n"] for line in rows_of(tmp_path / "out")) == number + 1
    assert list((tmp_path / "spool").glob("part-*")) == []


def test_a_refused_sender_receives_the_reason(monkeypatch):
    said = []
    monkeypatch.setattr(server, "_log", said.append)
    stream = start(mr.listen("tcp:127.0.0.1:0", spool="spool", schema=SCHEMA, connections=2, silence="400ms"))
    while not said:
        time.sleep(0.001)
    address = said[0].split()[-1]
    with connect(address) as link:
        link.sendall(b"POST / HTTP/1.1\r\nHost: a\r\n\r\n" + objects([1])[0])
        assert answer(link) == "error: this is not an HTTP server\n"
    with connect(address) as link:
        link.sendall(b"mrcore-resume a b\n")
        assert answer(link) == "error: send 'mrcore-resume NAME', and wait for the answer\n"
    first = connect(address)
    second = connect(address)
    with connect(address) as third:
        assert third.recv(99) == b"error: too many connections\n"
    for link in (first, second):
        assert link.recv(99) == b"error: idle timeout\n"
        link.close()
    result = stream.drain()
    assert (result.counters, result.rows) == ({"connections_refused": 3}, 0)


def test_the_end_of_standard_input_drains_the_stream(tmp_path):
    program = (
        "import mrcore as mr\nfrom senders import totals\n"
        "rows = mr.listen('-', spool='spool', schema={'ts': int, 'id': int})\n"
        "totals(rows).write_jsonl('out', state='state')"
    )
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    python = [sys.executable, "-P", "-c", program]
    subprocess.run(python, input=b"".join(objects(range(70))), env=environment, check=True)
    assert [json.loads(line)["n"] for line in rows_of(tmp_path / "out")] == [70]


def test_only_this_user_and_machine_may_send_unless_the_user_says_so(tmp_path, capsys):
    with pytest.raises(UsageError, match=r"other machines can reach tcp:0\.0\.0\.0:0: .*anyone=True"):
        start(mr.listen("tcp:0.0.0.0:0", spool="spool", schema=SCHEMA)).wait()
    stream = start(mr.listen(HERE, spool="spool", schema=SCHEMA))
    connect(HERE).close()
    assert (tmp_path / "s").stat().st_mode & 0o777 == 0o600
    stream.stop()
    assert not (tmp_path / "s").exists()
    start(mr.listen("tcp:0.0.0.0:0", spool="spool", schema=SCHEMA, anyone=True)).stop()
    assert "anyone who can reach this address can send" in capsys.readouterr().err


def test_an_address_or_a_spool_in_use_is_refused(tmp_path):
    with socket.socket(socket.AF_UNIX) as other, socket.socket() as port:
        other.bind("s")
        other.listen()
        port.bind(("127.0.0.1", 0))
        for address in (HERE, f"tcp:127.0.0.1:{port.getsockname()[1]}"):
            with pytest.raises(MrcoreError, match=f"address in use: {address}: stop the program"):
                start(mr.listen(address, spool="spool", schema=SCHEMA)).wait()
    stream = start(mr.listen(HERE, spool="spool", schema=SCHEMA))  # the other one has left its file
    connect(HERE).close()
    rows = mr.listen("unix:t", spool="spool", schema=SCHEMA)
    with pytest.raises(OutputExistsError, match=r"spool .* in use by another stream"):
        mr.submit([totals(rows).write_jsonl("out2", run=False)], state="state2").wait()
    stream.stop()


def test_senders_wait_while_the_stream_is_behind_or_the_disk_is_full(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(server, "DISK_FULL_RETRY_S", 0.01)
    spool = spools.Spool(bytes(tmp_path / "spool"), "jsonl")
    listener = Listener(HERE, b"spool", "jsonl", unread_bytes=10)
    listening = server.Server(listener, spool, is_durable=True)
    unread = [10]
    has_come = threading.Event()
    append = []

    def write_some(lines):
        append.append(len(lines))
        return 0 if len(append) % 2 else whole(lines[:7])

    whole = spool.append
    monkeypatch.setattr(spool, "append", write_some)
    listening.start(lambda: unread[0], has_come.set, lambda: None)
    send(HERE, b"".join(objects(range(3))))
    assert not has_come.wait(0.1) and not append
    unread[0] = 0
    assert has_come.wait(60)
    listening.stop()
    spool.close()
    assert ids_in_spool(tmp_path / "spool") == [0, 1, 2]
    assert capsys.readouterr().err.count("no space for incoming data") == 1
