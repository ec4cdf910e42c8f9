"""Commands with topics as inputs, and topics and tables as outputs."""

import io
import json
import signal
import struct

import pytest

from tests.service.running_service import wait_for
from tests.stores.kafka_server import PASSWORD
from tests.stores.schema_registry import SchemaRegistry

JOBS = """
import mrcore as mr

def totals(paths):
    return mr.read_kafka(*paths[0].rsplit("/", 1)).group_by("user").agg(total=mr.Sum("n"))

def saved(paths, url):
    return totals(paths).write_postgres(url, "saved", create=True, run=False)

def followed(paths):
    return mr.read_kafka(*paths[0].rsplit("/", 1), follow=True).select("n")

class Count(mr.MapReduce):
    def map(self, record, ctx):
        yield record, 1
"""


@pytest.fixture
def run(shell):
    (shell.folder / "jobs.py").write_text(JOBS)

    def run(*words):
        done = shell.run(*words)
        assert done.status == 0, done.err.decode()
        return done.out.decode().splitlines()

    return run


def name_of(url):
    return url.rpartition("/")[2]


def test_head_and_schema_look_at_a_topic(run, clicks):
    assert run("head", "-n", "2", clicks) == ["user,n,note", "a,0,to be", "b,1,to be"]
    assert [line.split() for line in run("schema", "--type", "n=float", "--metadata-prefix", "k_", clicks)[1:6]] == [
        ["user", "string"],
        ["n", "float"],
        ["note", "string"],
        ["k_key", "string"],
        ["k_timestamp", "timestamp"],
    ]
    assert [line.split(",")[-2:] for line in run("head", "--metadata", "--partitions", "1", clicks)] == [
        ["partition", "offset"],
        ["1", "0"],
        ["1", "1"],
    ]
    assert run("head", "--start", "latest", clicks) == ["user,n,note"]


def test_head_stops_reading_after_its_rows(run, kafka):
    topic = kafka.new_topic()
    kafka.send(topic, [*[{"n": n, "pad": "x" * 100} for n in range(50_000)], b"malformed"])
    assert run("head", "-n", "1", f"{kafka.url}/{topic}")[1].startswith("0,x")


def test_verbs_read_topics(run, shell, kafka, clicks):
    assert run("aggregate", "--by", "user", "--agg", "sum:n", "--where", "n > 0", clicks)[1:] == ["a,6", "b,9"]
    assert run("wordcount", "--field", "note", clicks) == ["be\t6", "to\t6"]
    assert run("distinct", "--field", "n", clicks) == ["6"]
    assert shell.run("wordcount", "--field", "nope", clicks).failed(2, "'nope'", "'note'")
    kafka.send(topic := kafka.new_topic(), [b"\xff a", b"", b"a\nb"])
    for follow in ((), ("--follow", "--drain")):
        assert shell.run("wordcount", *follow, f"{kafka.url}/{topic}").out == b"a\t2\nb\t1\n\xff\t1\n"
    topic = kafka.new_topic()
    kafka.send(topic, ["a;x y", "b;y"])
    url = f"{kafka.url}/{topic}"
    assert run("top", "1", "--tokenizer", "ascii", url) == ["y\t2"]
    assert run("top", "1", "--tokenizer", "regex:[x-z]", url) == ["y\t2"]
    assert run("convert", "--format", "csv", "--delimiter", ";", "--schema", "k string, v string", url)[1:] == [
        "a,x y",
        "b,y",
    ]
    (shell.folder / "users.csv").write_text("user,name\nb,Bob\n")
    assert sorted(run("join", "--on", "user", "--type", "n=float", clicks, "users.csv")[1:]) == [
        f"b,{n}.0,to be,Bob" for n in (1, 3, 5)
    ]


def test_avro_is_read_with_a_registry(run, kafka, target):
    import fastavro

    schema = {"type": "record", "name": "Click", "fields": [{"name": "n", "type": "long"}]}
    with SchemaRegistry() as registry:
        body = io.BytesIO()
        fastavro.schemaless_writer(body, schema, {"n": 7})
        number = registry.register(f"{name_of(target)}-value", schema)
        kafka.send(name_of(target), [struct.pack(">bI", 0, number) + body.getvalue()])
        assert run("head", "--registry", registry.url, target) == ["n", "7"]


def test_a_missing_field_is_noted_or_refused(shell, kafka, target):
    kafka.send(name_of(target), [{"n": 1}, {"m": 2}])
    command = ["convert", "--schema", "n int", "--to", "jsonl", target]
    done = shell.run(*command)
    assert done.out.splitlines() == [b'{"n":1}', b'{"n":null}']
    assert b"lack n are read with null" in done.err and b"with --require-fields" in done.err
    assert shell.run(*command, "--require-fields").failed(
        3, "lacks the field n, and has m", "removing --require-fields"
    )
    assert shell.run(*command, "--require-fields", "--skip-bad", "1").out.splitlines() == [b'{"n":1}']


def test_batch_jobs_write_to_topics_and_tables(run, kafka, database, clicks, target, shop):
    run("aggregate", "--by", "user", "--agg", "count", clicks, "-o", target, "--output-key", "user", "--to", "csv")
    assert [(one.key(), one.value()) for one in kafka.messages(name_of(target))] == [(b"a", b"a,3"), (b"b", b"b,3")]
    for _ in range(2):
        run("convert", clicks, "-o", shop, "--table", "clicks", "--create", "--output-key", "user,n")
    assert database.run("select count(*), sum(n) from clicks") == [(6, 15)]
    run("top", "1", "--field", "note", clicks, "-o", shop, "--table", "top", "--create")
    run("distinct", "--values", "--field", "user", clicks, "-o", shop, "--table", "users", "--create")
    assert database.run("select * from top, users order by 3") == [("be", 6, "a"), ("be", 6, "b")]


def test_python_jobs_read_topics_and_write_tables(run, shell, database, clicks, shop):
    assert run("run", "jobs.py:totals", clicks) == ["user,total", "a,6", "b,9"]
    run("run", "jobs.py:totals", clicks, "-o", shop, "--table", "totals", "--create")
    run("run", "jobs.py:saved", clicks, "--", shop)
    for table in ("totals", "saved"):
        assert database.run(f"select * from {table} order by 1") == [("a", 6), ("b", 9)]
    assert shell.run("run", "jobs.py:saved", clicks, "-o", "out", "--", shop).failed(2, "-o does not apply")
    assert shell.run("run", "jobs.py:followed", clicks).failed(2, "mrcore stream run")
    assert shell.run("run", "jobs.py:Count", clicks).failed(2, "cannot read a topic")


def test_streams_write_to_topics_tables_and_folders(run, shell, kafka, database, clicks, target, shop):
    run("convert", "--follow", "--drain", "--state", "1", clicks, "-o", shop, "--table", "clicks", "--create")
    assert database.run("select count(*), sum(n) from clicks") == [(6, 15)]
    run("stream", "run", "jobs.py:followed", clicks, "--drain", "--state", "2", "-o", target, "--format", "text")
    assert sorted(kafka.rows(name_of(target))) == [0, 1, 2, 3, 4, 5]
    run(
        "wordcount",
        "--follow",
        "--drain",
        "--state",
        "3",
        "--field",
        "note",
        clicks,
        "-o",
        shop,
        "--table",
        "words",
        "--create",
    )
    assert database.run("select * from words order by 1") == [("be", 6), ("to", 6)]
    run("convert", "--follow", "--drain", "--state", "4", clicks, "-o", "out", "--to", "parquet")
    assert run("aggregate", "--agg", "sum:n", "out")[1:] == ["15"]
    assert sorted(json.loads(line)["n"] for line in run("convert", "--follow", "--drain", clicks)) == [*range(6)]
    assert run("wordcount", "--follow", "--drain", "--field", "note", clicks)[-2:] == ["be\t6", "to\t6"]


def test_a_copy_filters_and_selects(run, clicks):
    lines = run("convert", "--follow", "--drain", "--where", "n > 3", "--select", "n", clicks)
    assert sorted(lines) == ['{"n":4}', '{"n":5}']


def test_a_copy_keeps_nested_values_and_says_which_columns_it_has(shell, kafka, target):
    rows = [{"a.b": 1, "user": {"id": 2}, "tags": ["x"]}]
    kafka.send(name_of(target), rows)
    done = shell.run("convert", "--follow", "--drain", target)
    assert [json.loads(line) for line in done.out.splitlines()] == rows, done.err
    assert b"only the inferred columns are copied: a.b, user, tags" in done.err


def test_errors_name_flags(shell, kafka, clicks, target, shop):
    assert shell.run("head", target).failed(3, "--schema 'ts int, user string'")
    assert shell.run("head", "--start", "soon", clicks).failed(2, "--start soon: write")
    assert shell.run("head", "--format", "csv", clicks).failed(2, "--schema '")
    assert shell.run("convert", clicks, "-o", shop, "--table", "t").failed(2, "or pass --create")
    assert shell.run("convert", clicks, "-o", target, "--output-key", "x").failed(2, "the result", "--output-key")
    follow = ("convert", "--follow", "--drain", "--state", "s", "-q")
    assert shell.run(*follow, clicks, "-o", shop, "--table", "t").failed(2, "or pass --create")
    kafka.send(name_of(target), [{"key": 1}])
    assert shell.run(*follow, "--metadata", target).failed(2, "which --metadata adds", "--metadata-prefix kafka_")
    del shell.env["PGPASSWORD"]
    assert "PGPASSWORD" in shell.run("convert", clicks, "-o", shop, "--table", "t").err.decode()


def test_a_file_has_the_login_which_is_recorded_nowhere(run, shell, tmp_path, kafka, clicks):
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "history")
    (tmp_path / "login").write_text("".join(f"{name}={value}\n" for name, value in kafka.secure_config.items()))
    secure = ("--kafka-config", str(tmp_path / "login"), f"kafka://{kafka.secure_brokers}/{name_of(clicks)}")
    assert run("aggregate", "--agg", "count", "-j", "1", *secure) == ["count", "6"]
    run("convert", "--follow", "--drain", "--state", "s", "-o", "out", *secure)
    files = [path for folder in (tmp_path / "history", shell.folder) for path in folder.rglob("*") if path.is_file()]
    assert files and not any(PASSWORD.encode() in path.read_bytes() for path in files)


def test_show_and_list_give_offsets_lag_and_outages(run, shell, tmp_path, kafka, clicks):
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "history")
    topic = name_of(clicks)

    def status():
        assert process.poll() is None, process.stderr.read()
        return json.loads(shell.run("stream", "show", "--json", "s").out or "{}")

    with kafka.proxy() as proxy:
        url = f"kafka://{kafka.proxied_brokers}/{topic}"
        with shell.start("convert", "--follow", "--state", "s", "-o", "out", url) as process:
            try:
                wait_for(lambda: sorted(one["offset"] for one in status().get("partitions", ())) == [2, 4])
                lines = [line.split() for line in run("stream", "show", "s")]
                assert ["lag", "0", "messages"] in lines
                assert [f"kafka://{topic}/0", "4", "0", "messages"] in [line[:1] + line[-3:] for line in lines]
                with proxy.outage():
                    wait_for(lambda: json.loads("".join(run("stream", "list", "--json")))[0]["outages"])
                    outage = next(line for line in run("stream", "show", "s") if line.startswith("  waiting for"))
                    assert kafka.proxied_brokers in outage
                    assert "0 messages, waiting for 1 server" in run("stream", "list")[1]
            finally:
                process.send_signal(signal.SIGTERM)
