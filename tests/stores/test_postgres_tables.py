"""write_postgres() stores the right values in the right rows, or says what is wrong with the table."""

import contextlib
import datetime
import math
import uuid
from decimal import Decimal

import pytest
from sqlite_sink import add_input, followed, wait_for

import mrcore as mr
from mrcore.connectors.postgres.doctor import check_database
from tests.stores.postgres_server import PASSWORD
from tests.stores.test_executors import Cluster

UTC = datetime.UTC


def parquet(folder, **columns):
    import pyarrow
    import pyarrow.parquet

    pyarrow.parquet.write_table(pyarrow.table(columns), folder / "in.parquet")
    return mr.read_parquet(folder / "in.parquet")


def tables_in(database):
    return sorted(name for (name,) in database.run("select tablename from pg_tables where schemaname = 'public'"))


def column(database, name, table="t"):
    return [value for (value,) in database.run(f'select "{name}" from {table} order by id')]


def values():
    import pyarrow

    return {
        "id": [-(1 << 63), 0, (1 << 63) - 1],
        "float": [-math.inf, 5e-324, 0.1],
        "string": ["", None, 'é,"\r\n\\.\n\\N'],
        "binary": [b"", b'\xff\0\\x"', None],
        "bool": [True, False, None],
        "date": [datetime.date.min, datetime.date.max, None],
        "timestamp": [datetime.datetime(2020, 3, 29, 2, 30, 0, 1), datetime.datetime(1, 1, 2), None],
        "time": [datetime.time(1, 2, 3, 4), datetime.time(), None],
        "duration": [datetime.timedelta(days=-1, microseconds=5), datetime.timedelta(days=400, hours=1), None],
        "decimal": [Decimal("-1.50"), Decimal("0.01"), None],
        "wide": [Decimal("1" * 30 + ".5"), None, None],
        "unsigned": pyarrow.array([(1 << 64) - 1, 0, None], pyarrow.uint64()),
        "uuid": [uuid.UUID(int=5), None, None],
        "list": [[1, None], [], None],
        "object": [{"a": 'x"', "b": [1.5]}, {"a": None, "b": None}, None],
    }


@pytest.mark.parametrize("key", [(), "id"])
@pytest.mark.parametrize("is_stream", [False, True])
def test_all_types_keep_their_values(database, tmp_path, key, is_stream):
    database.run(f"alter database {database.name} set timezone = 'Europe/Berlin'")
    database.run(f"alter database {database.name} set datestyle = 'ISO, DMY'")
    expected = values()
    (tmp_path / "in").mkdir()
    rows = parquet(tmp_path / "in", **expected)
    if is_stream:
        rows = mr.read_parquet(tmp_path / "in", follow=True)
        mr.submit(rows.write_postgres(database.dsn, "t", key=key, create=True, run=False), state=tmp_path / "s").drain()
    else:
        rows.write_postgres(database.dsn, "t", key=key, create=True)
    expected["timestamp"] = [time and time.replace(tzinfo=UTC).timestamp() for time in expected["timestamp"]]
    expected["unsigned"] = expected["unsigned"].to_pylist()
    found = {name: column(database, name) for name in expected}
    found["timestamp"] = [time and time.timestamp() for time in found["timestamp"]]
    assert found == expected


def test_nan_is_not_null(database, tmp_path):
    parquet(tmp_path, id=[1, 2], x=[math.nan, None]).write_postgres(database.dsn, "t", create=True)
    assert database.run("select x::text from t order by id") == [("NaN",), (None,)]


@pytest.mark.parametrize("is_stream", [False, True])
def test_json_values_keep_their_kind(database, tmp_path, is_stream):
    (tmp_path / "in").mkdir()
    texts = ['"1"', "1", '""', '"x"', "true", '{"a": [1]}']
    lines = [f'{{"id": {number}, "v": {text}}}\n' for number, text in enumerate([*texts, "null"])]
    (tmp_path / "in" / "a.jsonl").write_text("".join(lines))
    rows = mr.read_jsonl(tmp_path / "in", schema={"id": "int", "v": "json"}, follow=is_stream)
    sinks = [rows.write_postgres(database.dsn, "t", create=True, run=False)]
    mr.submit(sinks, state=tmp_path / "state").drain() if is_stream else mr.run(sinks)
    assert database.run("select v::text from t order by id") == [(text,) for text in [*texts, None]]


@pytest.mark.parametrize("key", [(), "id"])
def test_values_take_the_types_of_the_table(database, tmp_path, key):
    database.run("""create type mood as enum ('ok'); create domain small as int check (value < 9);
        create table t (
            serial int generated always as identity, note text not null default 'n', id small primary key,
            tags text[], mood mood, waited interval, guess int, at timestamp
        )""")

    def doubled(row) -> dict:  # so its column has the type json
        return row["id"] * 2

    at = datetime.datetime(2020, 1, 1, 12)
    rows = parquet(tmp_path, tags=[['a,"', None], [], None], id=[1, 2, 3], mood=["ok"] * 3, at=[at] * 3)
    rows = rows.with_columns(waited=mr.col("at") - datetime.datetime(2020, 1, 1))
    rows = rows.with_columns(guess=doubled)
    rows.write_postgres(database.dsn, "t", key=key)
    assert column(database, "tags") == [['a,"', None], [], None]
    assert column(database, "guess") == [2, 4, 6]
    assert database.run("select distinct note, mood, waited, at from t") == [("n", "ok", at - at.replace(hour=0), at)]


def test_the_end_marker_of_copy_is_a_value(database, tmp_path):
    texts = ["\\.", "a", None, "", "b\n\\.\nc", "\\.", "\\.\n", "z"]
    database.run("create table t (id serial, s text)")
    parquet(tmp_path, s=texts).write_postgres(database.dsn, "t")
    assert column(database, "s") == texts


def test_nul_characters_fail_a_stream_until_it_may_replace_them(database, tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a.jsonl").write_text(r'{"id": 1, "s": "a\u0000,\\u0000", "v": ["\u0000", "\\u0000"]}' + "\n")
    rows = mr.read_jsonl(tmp_path / "in", schema={"id": "int", "s": "string", "v": "json"}, follow=True)

    def drain(**options):
        sink = rows.write_postgres(database.dsn, "t", create=True, run=False, **options)
        mr.submit(sink, state=tmp_path / "state").drain()

    with pytest.raises(mr.UsageError, match=r"0x00.*pass invalid_text='replace'"):
        drain()
    drain(invalid_text="replace")
    assert database.run("select s, v from t") == [("a\ufffd,\\u0000", ["\ufffd", "\\u0000"])]


@pytest.mark.parametrize("has_key", [False, True])
def test_names_are_quoted(database, tmp_path, has_key):
    schema = 'S.%s"; --'
    table = "T %(x)s {0} '\\"
    names = ['a"); drop table kept; --', "%s", "select", "mrcore_row", "É\n", "t", "s"]
    database.run('create table kept (); create schema "S.%s""; --"')
    rows = parquet(tmp_path, **{name: [number] for number, name in enumerate(names)})
    for _ in range(2):
        rows.write_postgres(database.dsn, (schema, table), key=names[:2] if has_key else [], create=True)
    with database.connect() as connection:
        found = connection.execute(f'select * from "S.%s""; --"."{table}"')
        assert [one.name for one in found.description] == names
        assert found.fetchall() == [tuple(range(7))] * (1 if has_key else 2)
    assert tables_in(database) == ["kept"]


def test_the_last_row_of_a_key_counts_and_null_is_a_key(database, tmp_path):
    database.run("create schema other")
    for first in (0, 100_000):
        numbers = range(first, first + 30_000)
        rows = parquet(tmp_path, k=[[None, "", "a"][number % 3] for number in numbers], n=list(numbers))
        rows.write_postgres(database.dsn, "other.t", key="k", create=True)
    assert database.run("select k, n from other.t order by n") == [("", 129_997), ("a", 129_998), (None, 129_999)]


def test_a_null_key_needs_an_index_that_finds_it(database, tmp_path):
    database.run("create table t (k text unique, n int)")
    with pytest.raises(mr.UsageError, match=r"a key is null.*NULLS NOT DISTINCT"):
        parquet(tmp_path, k=["a", None], n=[1, 2]).write_postgres(database.dsn, "t", key="k")
    database.run("create unique index on t (k) nulls not distinct")
    for _ in range(2):
        parquet(tmp_path, k=["a", None], n=[1, 2]).write_postgres(database.dsn, "t", key="k")
    assert database.run("select count(*) from t") == [(2,)]


@pytest.mark.parametrize(
    ("statement", "key", "message"),
    [
        ("", (), "no such table: t at postgresql://127.*create=True"),
        (
            "create table t (id int, body text)",
            (),
            "no column 'text'.* rows have 'id', 'text'.* table has 'id', 'body'",
        ),
        ("create table t (id date, text text)", (), "'id' is int in the rows, but date in the table"),
        ("create table t (id int, text bytea)", (), "'text' is string in the rows, but bytea"),
        ("create table t (id int, text text, more int not null)", (), "requires the column 'more'"),
        ("create table t (id int generated always as (1) stored, text text)", (), "generates the column 'id'"),
        ("create table t (id int, text text unique)", "id", r"key=\('id'\).* one on \('text'\).*create unique index"),
        ("create view t as select 1 id, '' as text", (), "not a table"),
        ("create unlogged table t (id int, text text)", (), "unlogged"),
    ],
)
def test_a_table_that_does_not_fit_is_refused_before_the_stream_begins(database, tmp_path, statement, key, message):
    database.run(statement)
    add_input(tmp_path, range(3))
    with pytest.raises(mr.UsageError, match=message):
        followed(tmp_path).write_postgres(database.dsn, "t", key=key, state=tmp_path / "state")
    assert not (tmp_path / "state").exists()
    assert "mrcore_cursors" not in tables_in(database)


def test_a_batch_job_checks_the_privileges_before_it_reads(database, tmp_path):
    user = f"user_{database.name}"
    database.run(f"""create role {user} login password 'made-up'; grant create on schema public to {user};
        create table t (id int, x int); grant select on t to {user}""")
    rows = parquet(tmp_path, id=[0]).filter(lambda row: 1 // row["id"])
    dsn = f"host=127.0.0.1 port={database.port} dbname={database.name} user={user} password=made-up"
    with pytest.raises(mr.UsageError, match=r"permission denied for table t.*grant"):
        rows.write_postgres(dsn, "t")
    assert ("error", "privileges", "missing on public.t: grant INSERT") in check_database(dsn, "t")


def test_a_failed_batch_job_leaves_nothing(database, tmp_path):
    rows = parquet(tmp_path, id=[1, 0], s=["a", "\0"])
    with pytest.raises(mr.UserCodeError):
        rows.filter(lambda row: 1 // row["id"]).write_postgres(database.dsn, "t", create=True)
    sink = rows.write_postgres(database.dsn, "t", create=True, run=False)
    with pytest.raises(mr.UsageError, match="line 2"):
        mr.run([rows.write_csv(tmp_path / "out.csv", run=False), sink])
    assert tables_in(database) == []
    assert not (tmp_path / "out.csv").exists()


@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(workers=2)])
def test_a_batch_job_writes_beside_other_sinks(database, tmp_path, executor):
    add_input(tmp_path, range(20_000))
    rows = mr.read_csv(tmp_path / "in")
    ends = {
        "all": rows,
        "none": rows.filter(mr.col("id") < 0),
        "first": rows.sort("id").limit(3),
        "groups": rows.group_by(rest=mr.col("id") % 7).agg(id=mr.count()),
    }
    sinks = [end.write_postgres(database.dsn, name, create=True, run=False) for name, end in ends.items()]
    mr.run([*sinks, rows.write_csv(tmp_path / "out", run=False)], executor=executor, split="64KiB")
    for name, end in ends.items():
        assert column(database, "id", f'"{name}"') == sorted(row["id"] for row in end.collect())
    assert (tmp_path / "out" / "_SUCCESS").exists()
    assert database.run("select * from mrcore_cursors") == []


def test_a_job_on_a_cluster_keeps_the_password_from_its_workers(database, shell, tmp_path):
    add_input(tmp_path, range(20_000))
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        cluster.add_worker({})
        executor = mr.Cluster(cluster.words[3], cluster.words[5], tmp=str(tmp_path))
        mr.read_csv(tmp_path / "in").write_postgres(database.dsn, "t", create=True, executor=executor, split="64KiB")
    assert column(database, "id") == list(range(20_000))
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and PASSWORD.encode() in path.read_bytes()]


def test_word_counts_are_rows(database, tmp_path):
    (tmp_path / "a.txt").write_text("a b a\n")
    mr.read_text(tmp_path / "a.txt").words().count().write_postgres(database.dsn, "t", create=True)
    assert sorted(database.run("select * from t")) == [("a", 2), ("b", 1)]


def test_a_violated_constraint_ends_the_stream_and_can_be_mended(database, tmp_path):
    database.run("create table t (id int constraint small check (id < 2), text text)")
    add_input(tmp_path, range(3))
    sink = followed(tmp_path).write_postgres(database.dsn, "t", run=False)
    with pytest.raises(mr.UsageError, match=r'constraint "small".*\(2, row 2\).*23514'):
        mr.submit(sink, state=tmp_path / "state").wait()
    database.run("alter table t drop constraint small")
    mr.submit(sink, state=tmp_path / "state").drain()
    assert column(database, "id") == [0, 1, 2]


def test_rows_that_a_trigger_drops_are_noticed(database, tmp_path):
    database.run("""create table t (id int);
        create function nothing() returns trigger language plpgsql as 'begin return null; end';
        create trigger nothing before insert on t for each row execute function nothing()""")
    with pytest.raises(mr.UsageError, match="inserted only 0 of 2 rows"):
        parquet(tmp_path, id=[1, 2]).write_postgres(database.dsn, "t")


def clicks(folder, *, follow):
    rows = mr.read_csv(folder / "in", schema={"ts": "int", "user": "string"}, follow=follow)
    return rows.with_time("ts", unit="s", disorder="1h")


def sessions(rows, **options):
    return rows.window(mr.Sessions("10s"), **options).group_by("user").agg(n=mr.count())


@pytest.mark.parametrize("key", [["window_start", "user"], ["user", "window_start", "window_end"]])
def test_merged_sessions_are_deleted(database, tmp_path, key):
    (tmp_path / "in").mkdir()
    log = tmp_path / "in" / "a.csv"
    log.write_text("ts,user\n100,b\n")
    sink = sessions(clicks(tmp_path, follow=True), early="10ms").write_postgres(
        database.dsn, "t", key=key, create=True, run=False
    )
    stream = mr.submit(sink, state=tmp_path / "state", epoch="10ms")
    wait_for(lambda: "t" in tables_in(database), stream)
    for step, times in enumerate([(100, 116), (108, 200), (95, 205)], 1):
        with log.open("a") as file:
            file.write("".join(f"{time},{user}\n" for time in times for user in ("a", "")))
        wait_for(lambda: database.run("select sum(n) from t") == [(1 + 4 * step,)], stream)  # noqa: B023
    stream.drain()
    found = database.run("""select window_start at time zone 'UTC', window_end at time zone 'UTC', "user", n from t""")
    expected = sessions(clicks(tmp_path, follow=False)).select("window_start", "window_end", "user", "n").collect()
    assert sorted(found, key=repr) == sorted([tuple(row.values()) for row in expected], key=repr)


@pytest.mark.parametrize("window", [mr.Tumbling("10s"), mr.Sessions("10s")], ids=["tumbling", "sessions"])
def test_updated_windows_may_have_lists(database, tmp_path, window):
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a.csv").write_text("ts,user\n100,a\n101,a\n")
    rows = clicks(tmp_path, follow=True).window(window, early="10ms").group_by("user").agg(times=mr.collect("ts"))
    sink = rows.write_postgres(database.dsn, "t", key=["window_start", "user"], create=True, run=False)
    mr.submit(sink, state=tmp_path / "state").drain()
    assert database.run("select times, pane is not null from t") == [([100, 101], True)]


def test_updated_results_need_a_key(database, tmp_path):
    add_input(tmp_path, range(5))
    totals = followed(tmp_path).group_by(rest=mr.col("id") % 2).agg(n=mr.count()).changes(every="10ms")
    with pytest.raises(mr.UsageError, match="updated need key="):
        totals.write_postgres(database.dsn, "t", create=True, state=tmp_path / "state")
    sink = totals.write_postgres(database.dsn, "t", key="rest", create=True, run=False)
    stream = mr.submit(sink, state=tmp_path / "state")
    wait_for(lambda: "t" in tables_in(database) and database.run("select * from t"), stream)
    add_input(tmp_path, range(5, 8))
    stream.drain()
    assert sorted(database.run("select rest, n from t")) == [(0, 4), (1, 4)]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"dsn": f"postgresql://u:x@{PASSWORD}@127.0.0.1/d"}, "invalid PostgreSQL address"),
        ({"dsn": f"postgresql://u:1/{PASSWORD}@127.0.0.1/d"}, "invalid PostgreSQL address"),
        ({"dsn": f"postgresql://u:%zz{PASSWORD}@127.0.0.1/d"}, "invalid PostgreSQL address"),
        ({"dsn": f"password=a {PASSWORD}"}, "invalid PostgreSQL address"),
        ({"table": "a.b.c"}, "invalid name"),
        ({"table": ""}, "invalid name"),
        ({"table": "é" * 32}, "too long"),
        ({"key": "di"}, "no column 'di'"),
        ({"key": ["id", "id"]}, "twice"),
        ({"key": 1}, "names of columns"),
        ({"invalid_text": "drop"}, "'fail' or 'replace'"),
        ({"keys": "id"}, "key"),
    ],
)
def test_invalid_arguments_are_explained(database, tmp_path, arguments, message):
    with pytest.raises(mr.UsageError, match=message) as raised:
        parquet(tmp_path, id=[1]).write_postgres(**{"dsn": database.dsn, "table": "t", "run": False} | arguments)
    assert PASSWORD not in f"{raised.value} {raised.value.__context__}"


def test_the_doctor_describes_a_database(database):
    database.run("create table t (id int primary key)")
    findings = check_database(database.dsn, "t")
    assert {finding.level for finding in findings} == {"ok"}
    assert ("ok", "table", "public.t: id integer; unique (id)") in findings
    assert [one.subject for one in check_database(database.dsn, "no.t") if one.level != "ok"] == ["table", "cursors"]
    (refused,) = check_database(database.dsn.replace(PASSWORD, PASSWORD + "x"))
    assert "refused the login" in refused.text
    assert PASSWORD not in repr([findings, refused])
    assert tables_in(database) == ["t"]


@pytest.mark.parametrize("key", [(), "id"])
def test_markers_among_numbers_are_null_also_in_a_text_column(database, tmp_path, key):
    (tmp_path / "a.csv").write_text("id,delay\n1,9\n2,NA\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    rows.write_postgres(database.dsn, "t", key=key, create=True)
    assert column(database, "delay") == [9, None]
    database.run("create table earlier (id bigint primary key, delay text)")
    rows.write_postgres(database.dsn, "earlier", key=key)
    assert column(database, "delay", "earlier") == ["9", None]
