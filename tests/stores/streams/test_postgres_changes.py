"""write_postgres() with deletions, refused rows and tables that change, directly and behind PgBouncer."""

import contextlib
import itertools
import json
import random
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from sqlite_sink import wait_for

import mrcore as mr
from mrcore.connectors.postgres.doctor import check_database
from mrcore.dataflow.postgres_rows import postgres_sink
from mrcore.plan.properties import columns_of
from tests.stores.postgres_server import PASSWORD, USER, Database, pgbouncer

TEMPORARY = """select relname from pg_class where relpersistence = 't'
union all select proname from pg_proc where proname like 'mrcore%'"""


@pytest.fixture(scope="module")
def shared(postgres):
    return postgres.new_database()


@pytest.fixture
def database(shared):
    """An emptied database, which is quicker than a new one."""
    shared.run("drop schema public cascade; create schema public; grant all on schema public to public")
    return shared


@pytest.fixture(scope="module")
def pooler_port(postgres):
    with pgbouncer(postgres) as port:
        yield port


@pytest.fixture(params=["direct", "pooled"])
def dsn(request, database, pooler_port):
    if request.param == "direct":
        return database.dsn
    pooled = Database(pooler_port, database.name)
    with pooled.connect() as connection, connection.transaction():
        pooled.run("select 1")  # which makes the pool open a second connection
    return pooled.dsn


@pytest.fixture(scope="module")
def unprivileged_dsn(shared):
    shared.run(f"create role {shared.name} login password '{PASSWORD}'")
    return shared.dsn.replace(USER, shared.name)


class Epoch(list):
    """Rows of ``id``, ``v`` and perhaps ``gone``, as a sink gets them. Any number may be refused."""

    checksum = "0"
    deferred_refusals = contextlib.nullcontext

    def __init__(self, rows):
        super().__init__(rows)
        self.reasons = {}

    def csv(self):
        def field(value):
            if isinstance(value, str):
                return value if value and not set(value) & set(',"\r\n') else '"' + value.replace('"', '""') + '"'
            return "" if value is None else json.dumps(value)

        yield "".join(",".join(map(field, row)) + "\n" for row in self).encode(errors="surrogateescape")

    def refuse(self, index, reason):
        self.reasons[index] = str(reason)


@contextlib.contextmanager
def writer(dsn, key=(), delete=None):
    """Yields a function that commits an epoch, and returns the reasons of the refused rows by index."""
    sample = mr.from_dict({"id": [1], "v": ["a"]} | ({delete: [True]} if delete else {}))
    sink, plan = postgres_sink(sample, dsn, "t", key, create=False, invalid_text="fail", delete=delete)
    sink.setup(mr.SinkContext(columns_of(plan)))

    def commit(*rows):
        epoch = Epoch(rows)
        previous = next(numbers)
        sink.commit(previous + 1, previous, epoch)
        return epoch.reasons

    with contextlib.closing(sink):
        cursor = sink.open("s-0")
        numbers = itertools.count(cursor.epoch if cursor else 0)
        yield commit


def stored(database):
    return database.run("select id, v::text from t order by id, v")


def trigger(action, level="row"):
    return f"""create function f() returns trigger language plpgsql as $$ begin {action}; return new; end $$;
        create trigger f before insert on t for each {level} execute function f()"""


TABLE = "create table t (id int primary key, v text);"
PARENT = "create table p (v text primary key); insert into p values ('1'), ('3');"
REFUSALS = {
    "syntax": ("alter table t alter v type numeric using 0", "x", "22P02"),
    "range": ("alter table t alter v type numeric(1) using 0", "10", "22003"),
    "length": ("alter table t alter v type varchar(1)", "xx", "22001"),
    "not null": ("alter table t alter v set not null", None, "23502"),
    "check": ("alter table t add check (v <> 'x')", "x", "23514"),
    "unique": ("alter table t add unique (v)", "1", "23505"),
    "foreign key": (f"{PARENT} alter table t add foreign key (v) references p", "x", "23503"),
    "deferred": (f"{PARENT} alter table t add foreign key (v) references p initially deferred", "x", "23503"),
    "trigger": (trigger("if new.v = 'x' then raise 'no' using errcode = 'U0001'; end if"), "x", "U0001"),
    "assertion": (trigger("assert new.v <> 'x'"), "x", "P0004"),
    "nul": ("", "\0", "22021"),
    "encoding": ("", "\udcff", "22021"),
    "index": ("create index on t (v)", random.Random(1).randbytes(4000).hex(), "54000"),
    "partition": (
        "drop table t; create table t (id int primary key, v text) partition by list (id);"
        "create table odd partition of t for values in (1, 3)",
        "x",
        "no partition",
    ),
}


@pytest.mark.parametrize("kind", REFUSALS)
def test_a_refused_row_is_reported_and_the_others_are_stored(database, kind):
    change, value, reason = REFUSALS[kind]
    database.run(TABLE + change)
    for key in ((), "id"):
        with writer(database.dsn, key) as commit:
            reasons = commit((1, "1"), (2, value), (3, "3"))
        assert list(reasons) == [1]
        assert reason in reasons[1]
        assert sorted(database.run("delete from t returning id, v::text")) == [(1, "1"), (3, "3")]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (trigger("raise 'closed'", "statement"), "closed"),
        (trigger("insert into missing values (1)"), "42P01"),
        ("create sequence s maxvalue 2; alter table t add n int default nextval('s')", "2200H"),
        (f"{PARENT} alter table t add more text not null references p", "requires the column 'more'"),
        ("alter table t rename v to w", "no column 'v'"),
        ("alter table t drop constraint t_pkey", "no unique index"),
    ],
    ids=["statement trigger", "broken trigger", "sequence", "required column", "renamed column", "index"],
)
def test_an_error_of_the_table_skips_no_rows(database, change, message):
    database.run(TABLE)
    with writer(database.dsn, "id") as commit:
        database.run(change)
        with pytest.raises(mr.UsageError, match=message):
            commit((0, "\0"), (1, "a"), (2, "b"), (3, "c"))


def test_a_search_keeps_all_text_and_few_subtransactions(database):
    database.run("create table t (id int check (id % 50 <> 7), v text)")
    chance = random.Random(1)
    texts = [None, *["".join(chance.choices('()\\.", \r\né{', k=chance.randrange(4))) for _ in range(5000)]]
    with writer(database.dsn) as commit:
        assert list(commit(*enumerate(texts))) == list(range(7, 5000, 50))
    assert stored(database) == [row for row in enumerate(texts) if row[0] % 50 != 7]
    assert database.run("select count(distinct xmin::text) from t") == [(2,)]


@pytest.mark.parametrize("epoch_rows", [11, 150])
def test_the_table_matches_row_by_row_application_for_any_epochs(database, dsn, epoch_rows):
    database.run("""create domain digits as numeric not null;
        create table t (id int unique nulls not distinct, v digits check (v > 0), is_old bool default false);
        insert into t select generate_series(0, 39), 1, true""")
    chance = random.Random(epoch_rows)
    values = ["0", "junk\0", None, *map(str, range(1, 20))]
    rows = [(chance.choice([None, *range(40)]), chance.choice(values), chance.random() < 0.3) for _ in range(150)]
    expected = dict.fromkeys(range(40), ("1", True))
    for key, value, is_deleted in rows:
        if is_deleted:
            expected.pop(key, None)
        elif value in values[3:]:
            expected[key] = (value, key in expected and expected[key][1])
    with writer(dsn, "id", "gone") as commit:
        for start in range(0, len(rows), epoch_rows):
            commit(*rows[start : start + epoch_rows])
    assert {row[0]: row[1:] for row in database.run("select id, v::text, is_old from t")} == expected


def test_composite_keys_with_nulls_are_deleted(database):
    database.run("create table t (id int, v text, unique nulls not distinct (id, v))")
    keys = list(itertools.product([1, None], ["", "true", None]))
    with writer(database.dsn, ["id", "v"], "gone") as commit:
        commit(*[(*key, False) for key in keys])
        while keys:
            commit((*keys.pop(), True))
            assert stored(database) == keys


@pytest.mark.parametrize("index", ["unique", "primary key"])
def test_a_null_key_that_no_index_finds_is_refused(database, index):
    database.run(f"create table t (id int {index}, v text)")
    with writer(database.dsn, "id", "gone") as commit:
        assert list(commit((None, "a", False), (1, "a", False))) == [0]
        assert "a key is null" in commit((None, None, True))[0]


def test_a_cascade_spares_rows_that_have_moved_before_it(database):
    database.run("create table t (id numeric primary key, v numeric references t on delete cascade)")
    with writer(database.dsn, "id", "gone") as commit:
        commit((1, None, False), (2, "1", False), (3, "2", False))
        commit((2, None, False), (1, None, True))
    assert stored(database) == [(2, None), (3, "2")]


def test_each_epoch_uses_the_definition_that_it_has_waited_for(database, dsn):
    database.run("create table t (id int primary key, v numeric(10, 2))")
    changes = {
        "0.0049": "alter table t alter v type numeric(12, 4)",
        "a": "alter table t drop v, add more int, add v varchar(1)",
        "abc": "alter table t alter v type varchar(3)",
        "01:02:03": "alter table t rename to former; create table t (v time, id bigint unique)",
        "sad": "create type mood as enum ('sad'); alter table t alter v type mood using null",
        "glad": "alter type mood rename to old; create type mood as enum ('glad');"
        "alter table t alter v type mood using null; drop type old",
    }
    with writer(dsn, "id") as commit, database.connect() as other, ThreadPoolExecutor() as pool:
        commit((1, "1.25"))
        commit((1, "1.25"))
        for value, change in changes.items():
            with other.transaction():
                other.execute(change)
                waiting = pool.submit(commit, (1, value))
                wait_for(lambda: other.execute("select from pg_locks where not granted").rowcount)
            assert not waiting.result()
            assert not commit((2, value))
            assert stored(database) == [(1, value), (2, value)]


def test_row_level_security_is_checked_and_respected(database, unprivileged_dsn):
    database.run(f"{TABLE} alter table t enable row level security; grant insert (id, v) on t to public")
    assert "row-level security allows no INSERT" in repr(check_database(unprivileged_dsn, "t"))
    with pytest.raises(mr.UsageError, match="allows no INSERT"), writer(unprivileged_dsn):
        pass
    database.run("create policy odd on t for insert with check (id % 2 = 1)")
    with writer(unprivileged_dsn) as commit:
        assert not commit((1, "a"))
        assert "row-level security" in commit((2, "b"), (3, "c"))[0]
        database.run("alter table t add n serial")
        with pytest.raises(mr.UsageError, match="permission denied for sequence"):
            commit((5, "\0"), (7, "d"))
    assert stored(database) == [(1, "a"), (3, "c")]


def test_a_batch_job_leaves_nothing_in_a_pooled_connection(postgres, pooler_port):
    pooled = Database(pooler_port, postgres.new_database().name)
    rows = mr.from_dict({"id": [1, 2, 1], "v": ["a", "b", "c"], "gone": [None, False, True]})
    rows.write_postgres(pooled.dsn, "t", key="id", delete="gone", create=True)
    rows = mr.from_dict({"id": [3, 3], "v": ["d", "\0"]})
    with pytest.raises(mr.UsageError, match=r"0x00.*row 2 .*skip_bad"):
        rows.write_postgres(pooled.dsn, "t", key="id")
    rows.write_postgres(pooled.dsn, "t", key="id", executor=mr.Local(workers=1, skip_bad=1))
    assert pooled.run("select * from t order by id") == [(2, "b"), (3, "d")]
    assert pooled.run(TEMPORARY) == []


@pytest.mark.parametrize("workers", [1, 2])
def test_a_stream_continues_with_skip_bad(database, pooler_port, tmp_path, workers):
    database.run("create table t (id int primary key, v varchar(1))")
    (tmp_path / "in.csv").write_text("id,v\n1,a\n2,b\n1,long\n2,deleted\n3,\n")
    rows = mr.read_csv(tmp_path / "in.csv", follow=True)
    sink = rows.write_postgres(database.dsn_at(pooler_port), "t", key="id", delete=mr.col("v") == "deleted", run=False)
    with pytest.raises(mr.UsageError, match=r'too long.*"id":1,"v":"long".*skip_bad.*column v'):
        mr.submit(sink, state=tmp_path / "state", workers=workers).drain()
    result = mr.submit(sink, state=tmp_path / "state", workers=workers, skip_bad=1).drain()
    assert result.counters["records_skipped"] == 1
    assert stored(database) == [(1, "a"), (3, None)]


@pytest.mark.parametrize(
    ("key", "delete", "message"),
    [((), "gone", "needs key="), ("id", "v", "not of type bool"), ("gone", "gone", "of the key"), ("id", 1, "got 1")],
)
def test_an_invalid_delete_is_explained(key, delete, message):
    with pytest.raises(mr.UsageError, match=message):
        mr.from_dict({"id": [1], "v": [1], "gone": [True]}).write_postgres("", "t", key=key, delete=delete, run=False)


PARENT_IS_3 = "alter table t add parent int generated always as (case when v = '{}' then 3 end) stored references t;"
SPLIT = """create table t (id int primary key, v text) partition by list (id);
    create table "T 1" partition of t default;"""
# Each has a table with the row (2, 'a'), and two changes that are valid in this order but not in the opposite one.
RELEASE = [(2, "b", False), (1, "a", False)]
ORDERED_CHANGES = {
    "constraint": (f"{TABLE} alter table t add unique (v)", RELEASE),
    "deferred": (f"{TABLE} alter table t add unique (v) initially deferred", RELEASE),
    "index": (f'{TABLE} create unique index "V, lower" on t (lower(v))', RELEASE),
    "exclusion": (f"{TABLE} alter table t add exclude (v with =)", RELEASE),
    "partition": (f'{SPLIT} alter table "T 1" add unique (v)', RELEASE),
    "foreign key": (
        f"{TABLE} {PARENT_IS_3.format('c')}",
        [(3, "b", False), (1, "c", False)],
    ),
    "partitioned foreign key": (
        f"{SPLIT} {PARENT_IS_3.format('c')}",
        [(3, "b", False), (1, "c", False)],
    ),
    "deleted parent": (
        f"{TABLE} {PARENT_IS_3.format('a')} insert into t values (3, 'c')",
        [(2, "b", False), (3, None, True)],
    ),
}


@pytest.mark.parametrize("kind", ORDERED_CHANGES)
def test_the_advice_for_rows_that_are_out_of_order_gives_the_right_table(database, kind):
    definition, (earlier, later) = ORDERED_CHANGES[kind]

    def reset():
        database.run(f"drop schema public cascade; create schema public; {definition}; insert into t values (2, 'a')")

    reset()
    with writer(database.dsn, "id", "gone") as commit:
        assert not commit(earlier, later)
    expected = stored(database)
    reset()
    with writer(database.dsn, "id", "gone") as commit:
        (reason,) = commit(later).values()
        assert "partitions" in reason and "pass key=" not in reason
        database.run(re.search("run: (.*);", reason)[1])
        assert not commit(later) and not commit(earlier)
    assert stored(database) == expected


def test_unique_values_are_swapped_in_one_epoch(database):
    database.run(f"{TABLE} alter table t add unique (v); insert into t values (1, 'a'), (2, 'b')")
    with writer(database.dsn, "id") as commit:
        assert not commit((1, "spare"), (2, "a"), (1, "b"))
        assert stored(database) == [(1, "b"), (2, "a")]
        database.run("alter table t drop constraint t_v_key, add unique (v) deferrable")
        assert not commit((1, "a"), (2, "b"))
    assert stored(database) == [(1, "a"), (2, "b")]


def test_appended_rows_that_repeat_a_key_are_told_to_upsert(database):
    database.run(TABLE)
    with writer(database.dsn) as commit:
        assert "pass key= to upsert" in commit((1, "a"), (1, "b"))[1]
