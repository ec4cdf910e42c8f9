"""write_postgres() writes each row once, whatever happens to the server, the network or the state."""

import contextlib
import shutil
import threading
import traceback

import pytest
from sqlite_sink import add_input, followed, wait_for

import mrcore as mr
from mrcore.dataflow.postgres_rows import postgres_sink
from mrcore.testing.sink_contract import COLUMNS, _rows, _staged
from tests.stores.postgres_server import PASSWORD, USER
from tests.stores.tcp_proxy import TcpProxy

COMMIT = b"commit\0"


class FaultyProxy(TcpProxy):
    """While ``is_silent``, it swallows all bytes. ``on_commit`` is called once, in place of a commit of rows."""

    is_silent = False
    on_commit = None
    swallowed = 0

    def relay(self, source, target, *, is_request):
        has_rows = False
        while data := source.recv(1 << 16):
            has_rows |= is_request and b",row " in data
            if self.is_silent:
                self.swallowed += 1
            elif has_rows and data.endswith(COMMIT) and (action := self.on_commit):
                self.on_commit = None
                action(source, target, data)
                return
            else:
                target.sendall(data)


@pytest.fixture
def network(database):
    with FaultyProxy(database.port) as proxy:
        proxy.dsn = database.dsn_at(proxy.port) + "?sslmode=disable"
        yield proxy


@pytest.fixture(autouse=True)
def table(database):
    database.run("create table t (id bigint, text text)")


def ids(database):
    return [number for (number,) in database.run("select id from t order by id")]


def start(folder, dsn, state="state", **options):
    sink = followed(folder).write_postgres(dsn, "t", run=False, **options)
    return mr.submit(sink, state=folder / state, epoch="10ms")


def feed(folder, database, stream, numbers):
    add_input(folder, numbers)
    wait_for(lambda: numbers[-1] in ids(database), stream)


def run(folder, database, numbers, dsn=None):
    add_input(folder, numbers)
    stream = start(folder, dsn or database.dsn)
    wait_for(lambda: numbers[-1] in ids(database), stream)
    stream.stop()


def sink_of(dsn, key=()):
    rows = mr.from_dicts([{"id": 1, "text": "a"}])
    return postgres_sink(rows, dsn, "t", key, create=False, invalid_text="fail")[0]


class TestContract(mr.testing.SinkContract):
    @pytest.fixture(params=[(), "id"])
    def new_sink(self, database, request):
        database.run("create unique index on t (id)" if request.param else "")
        return lambda: sink_of(database.dsn, request.param)

    @pytest.fixture
    def read_rows(self, database):
        return lambda: [{"id": number, "text": text} for number, text in database.run("select * from t")]

    test_an_expiring_cursor_can_be_stored_alone = None


def test_a_stream_outlasts_an_outage_and_a_restart_of_the_server(postgres, database, network, tmp_path):
    add_input(tmp_path, range(1))
    stream = start(tmp_path, network.dsn)
    feed(tmp_path, database, stream, range(1, 5))
    for first, fault in ((5, network.outage), (10, postgres.stopped)):
        with fault():
            add_input(tmp_path, range(first, first + 5))
            wait_for(lambda: stream._plan.outages.current, stream)
        wait_for(lambda: first in ids(database) and not stream._plan.outages.current, stream)  # noqa: B023
    stream.drain()
    assert ids(database) == list(range(15))


@pytest.mark.parametrize("is_stream", [False, True])
@pytest.mark.parametrize("fault", ["response lost", "request lost", "request late"])
def test_a_commit_in_doubt_counts_once(database, network, tmp_path, is_stream, fault):
    def lose_response(client, server, request):
        client.shutdown(2)
        server.sendall(request)

    def deliver_late(client, server, request):
        with contextlib.suppress(OSError):
            client.shutdown(1)  # the server's side stays open, with its transaction
            wait_for(lambda: ids(database))
            server.sendall(request)

    actions = {"response lost": lose_response, "request lost": lambda *_: None, "request late": deliver_late}
    network.on_commit = actions[fault]
    add_input(tmp_path, range(5))
    if is_stream:
        start(tmp_path, network.dsn).drain()
    else:
        mr.read_csv(tmp_path / "in").write_postgres(network.dsn, "t")
    assert network.on_commit is None
    assert ids(database) == list(range(5))


def test_a_connection_that_turns_silent_is_replaced(database, network, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.connectors.postgres.session.SILENCE_S", 0.3)
    add_input(tmp_path, range(1))
    stream = start(tmp_path, network.dsn)
    feed(tmp_path, database, stream, range(1, 5))
    stream.cut()
    network.is_silent = True
    add_input(tmp_path, range(5, 10))
    wait_for(lambda: network.swallowed, stream)
    network.is_silent = False
    stream.drain()
    assert ids(database) == list(range(10))


def test_a_stop_ends_a_stream_on_a_silent_network(database, network, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.connectors.postgres.session.SILENCE_S", 3600)
    monkeypatch.setattr("mrcore.connectors.outages.STOPPING_S", 0)
    add_input(tmp_path, range(1))
    stream = start(tmp_path, network.dsn)
    feed(tmp_path, database, stream, range(1, 5))
    stream.cut()
    network.is_silent = True
    add_input(tmp_path, range(5, 10))
    wait_for(lambda: network.swallowed, stream)
    with pytest.raises(mr.Unavailable, match="no answer"):
        stream.stop()
    start(tmp_path, database.dsn).drain()
    assert ids(database) == list(range(10))


def test_a_slow_statement_is_no_silence(database, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.connectors.postgres.session.SILENCE_S", 2)
    database.run("""create function slow() returns trigger language plpgsql
        as 'begin perform pg_sleep(3); return new; end';
        create trigger slow before insert on t for each row execute function slow()""")
    add_input(tmp_path, range(1))
    start(tmp_path, database.dsn).drain()
    assert ids(database) == [0]


def test_a_batch_job_can_be_cancelled_while_it_waits_for_a_lock(database, tmp_path):
    add_input(tmp_path, range(5))
    with database.connect() as other, other.transaction():
        other.execute("lock table t")
        job = mr.submit([mr.read_csv(tmp_path / "in").write_postgres(database.dsn, "t", run=False)])
        wait_for(lambda: database.run("select 1 from pg_locks where not granted"), job)
        job.cancel()
        with pytest.raises(mr.JobCancelledError):
            job.wait()
    assert ids(database) == []


@pytest.mark.parametrize("opens_first", [False, True])
def test_a_suspended_holder_neither_blocks_its_successor_nor_writes_twice(database, tmp_path, opens_first):
    former = sink_of(database.dsn)
    successor = sink_of(database.dsn)
    is_suspended = threading.Event()
    wakes = threading.Event()
    rows = _staged(tmp_path, _rows(0, 5))
    stalled = _staged(tmp_path, _rows(0, 5))
    errors = []

    def stalling():
        yield from rows.csv()
        is_suspended.set()
        wakes.wait()

    def commit():
        with pytest.raises(mr.Unavailable) as raised:
            former.commit(1, 0, stalled)
        errors.append(raised.value)

    stalled.csv = stalling
    for sink in (former, successor):
        sink.setup(mr.SinkContext(COLUMNS))
    former.open("s-0")
    if opens_first:
        successor.open("s-0")
    thread = threading.Thread(target=commit)
    thread.start()
    try:
        is_suspended.wait()
        assert opens_first or successor.open("s-0") is None
        successor.commit(1, 0, rows)
    finally:
        wakes.set()
        thread.join()
        former.close()
        successor.close()
    assert len(errors) == 1
    assert ids(database) == list(range(5))


def test_a_restored_database_is_refused_while_the_stream_runs_and_afterwards(database, tmp_path):
    run(tmp_path, database, range(5))
    database.run("create table backup as table mrcore_cursors")
    run(tmp_path, database, range(5, 10))
    stream = start(tmp_path, database.dsn)
    feed(tmp_path, database, stream, range(10, 11))
    database.run("delete from t where id >= 5; delete from mrcore_cursors; insert into mrcore_cursors table backup")
    add_input(tmp_path, range(11, 15))
    for attempt in (lambda: stream, lambda: start(tmp_path, database.dsn)):
        with pytest.raises(mr.UsageError, match=r"lost rows: PostgreSQL table t of db_\w+ has epoch \d+, but"):
            attempt().drain()
    assert ids(database) == list(range(5))


def test_an_old_copy_of_the_state_and_a_dropped_table_are_refused(database, tmp_path):
    run(tmp_path, database, range(5))
    shutil.copytree(tmp_path / "state", tmp_path / "old")
    run(tmp_path, database, range(5, 10))
    with pytest.raises(mr.UsageError, match="ahead of the state"):
        start(tmp_path, database.dsn, "old").drain()
    database.run("drop table t")
    with pytest.raises(mr.UsageError, match="the table is gone"):
        start(tmp_path, database.dsn, create=True).drain()


def test_the_address_may_change_and_its_password_appears_nowhere(database, network, tmp_path, capfd):
    run(tmp_path, database, range(5))
    with pytest.raises(mr.AuthenticationError, match="password authentication failed") as raised:
        start(tmp_path, database.dsn.replace(PASSWORD, f"{PASSWORD}-2")).drain()
    dsn = f"host=127.0.0.1 port={network.port} user={USER} password={PASSWORD} dbname={database.name} sslmode=disable"
    sink = followed(tmp_path).write_postgres(dsn, "t", run=False)
    stream = mr.submit(sink, state=tmp_path / "state")
    feed(tmp_path, database, stream, range(5, 10))
    batch = mr.read_csv(tmp_path / "in").write_postgres(dsn, "t", run=False)
    texts = [stream, stream.describe(), stream.stop(), sink, sink.stream_end, batch, batch.place, batch.explain()]
    texts += [capfd.readouterr(), traceback.format_exception(raised.value)]
    texts += [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()]
    assert PASSWORD not in repr(texts)
    assert ids(database) == list(range(10))


def test_a_wrong_address_fails_the_first_start(database, network, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.sinks.external_sink.FIRST_CONTACT_S", 0.1)
    add_input(tmp_path, range(5))
    with network.outage(), pytest.raises(mr.Unavailable, match=f"cannot connect to PostgreSQL: .*:{network.port}/"):
        start(tmp_path, network.dsn).wait()
    with pytest.raises(mr.UsageError, match=r'database "db_.*x" does not exist'):
        start(tmp_path, database.dsn + "x").wait()
