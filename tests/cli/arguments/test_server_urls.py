"""What commands say of topics, databases and their options before they connect to anything."""

import shlex

import pytest

from mrcore.base.server_urls import database_url, topic_url
from mrcore.cli.servers.flags import as_flags
from mrcore.cli.servers.usage import partition_numbers

TOPIC = "kafka://127.0.0.1:1/clicks"
DATABASE = "postgresql://app@127.0.0.1:1/shop"


@pytest.fixture
def shell(shell):
    (shell.folder / "a.csv").write_text("user,n\na,1\n")
    return shell


@pytest.mark.parametrize(
    ("command", "said"),
    [
        (f"sort {TOPIC}", "'mrcore sort' cannot read a topic: copy it to a file first, with `mrcore convert -o FILE"),
        (f"index {TOPIC}", "'mrcore index' cannot read a topic"),
        (f"dedup -o out {TOPIC}", "cannot read a topic"),
        (f"sort -o {TOPIC} a.csv", "'mrcore sort' cannot write to a topic"),
        (f"index -o {DATABASE} a.csv", "'mrcore index' cannot write to a database"),
        (f"head {DATABASE}", "a database can only be an output"),
        (f"head --schema {TOPIC} a.csv", "--schema cannot be a topic"),
        (f"convert --follow --state {DATABASE} {TOPIC}", "--state cannot be a database"),
        ("head kafka://127.0.0.1:1", "the URL names no topic"),
        ("head kafka://127.0.0.1:1/a/b", "invalid topic name"),
        ("head kafka://127.0.0.1:99999/a", "invalid broker address"),
        ("head kafka:///a", "invalid broker address"),
        (f"head {TOPIC} a.csv", "a topic and files cannot be one input"),
        (f"head {TOPIC} kafka://127.0.0.1:2/b", "need the same brokers"),
        ("head --start latest a.csv", "--start applies only to a topic"),
        ("head --format avro a.csv", "--format avro applies only to a topic"),
        (f"head --format parquet {TOPIC}", "--format parquet applies only to files"),
        (f"head --format csv --registry http://127.0.0.1:1 {TOPIC}", "--registry applies only to Avro"),
        (f"head --null NA {TOPIC}", "--null applies only to files"),
        (f"head --header a,b {TOPIC}", "name the columns with --schema"),
        (f"head --delimiter ';' {TOPIC}", "add --format csv"),
        (f"head --partitions 3-1 {TOPIC}", "invalid --partitions 3-1"),
        (f"head --kafka-config missing {TOPIC}", "cannot read Kafka's settings: missing"),
        (f"convert --group g {TOPIC}", "add --follow"),
        ("convert --table t a.csv", "--table applies only to -o postgresql://"),
        ("convert --to text a.csv", "--to text applies only to -o kafka://"),
        (f"convert --create -o {TOPIC} a.csv", "--create applies only to -o postgresql://"),
        (f"convert --overwrite -o {DATABASE} --table t a.csv", "--overwrite applies only to files, not to a database"),
        (f"convert --to parquet -o {TOPIC} a.csv", "--to parquet applies only to files"),
        (f"convert --delivery exactly-once -o {TOPIC} a.csv", "supports only at-least-once delivery"),
        (f"convert -o {DATABASE} a.csv", "--table NAME"),
        (f"convert -o {DATABASE}/t a.csv", "--table NAME"),
        (f"distinct -o {TOPIC} a.csv", "add --values"),
        ("convert --follow a.csv", "convert --follow reads only topics"),
        ("convert --drain a.csv", "--drain applies only to streams"),
        (f"convert --follow -o {TOPIC} {TOPIC}", "add --state DIR"),
        (f"doctor --table t {TOPIC}", "--table applies only to a database"),
    ],
)
def test_invalid_uses_of_server_urls_are_refused(shell, command, said):
    assert shell.run(*shlex.split(command)).failed(2, said)


@pytest.mark.parametrize(
    ("command", "remedy"),
    [
        ("head kafka://u:hid/den@127.0.0.1:1/t", "--kafka-config"),
        ("sort kafka://hidden@127.0.0.1:1/t", "--kafka-config"),
        (f"head {TOPIC}?sasl.password=hidden", "MRCORE_KAFKA_CONFIG"),
        (f"head --registry http://u:hidden@127.0.0.1:1 {TOPIC}", "--kafka-config"),
        ("convert a.csv --table t -o postgresql://u:hidden@127.0.0.1:1/d", "PGPASSWORD"),
        ("convert a.csv --table t -o POSTGRES://u:hid/d@en@127.0.0.1:1/d", ".pgpass"),
        (f"convert a.csv --table t -o {DATABASE}?sslmode=require&pass%77ord=hidden", "PGPASSWORD"),
        (f"stream run job.py --state s --table t -o {DATABASE}?sslpassword=hidden", "PGPASSWORD"),
        ("doctor postgresql://u:hidden@127.0.0.1:1/d", "PGPASSWORD"),
        ("serve --allow postgresql://u:hidden@127.0.0.1:1/d", "PGPASSWORD"),
        ("submit convert a.csv --table t -o postgresql://u:hidden@127.0.0.1:1/d", "PGPASSWORD"),
    ],
)
def test_a_password_is_refused_and_neither_shown_nor_recorded(shell, tmp_path, command, remedy):
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "history")
    done = shell.run(*command.split())
    assert done.failed(2, remedy) and b"hid" not in done.err
    assert not (tmp_path / "history").exists()


def test_urls_and_partitions_are_parsed():
    assert str(topic_url("KAFKA://A,b:1,[::1]:2,a:9092/Clicks.v1")) == "kafka://a:9092,b:1,[::1]:2/Clicks.v1"
    assert database_url("postgres://u@a:1,b:2/d?sslmode=require").dsn == "postgresql://u@a:1,b:2/d?sslmode=require"
    assert partition_numbers("0, 4-6") == [0, 4, 5, 6]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("check its name and case, or pass create=True", "check its name and case, or pass --create"),
        ("pass invalid_text='replace', and start again", "pass --invalid-text replace, and start again"),
        ("change key=, or run: create index", "change --output-key, or run: create index"),
        ("set format= to 'csv' or 'text', or pass a function as decode=", "set --format to 'csv' or 'text'"),
        ("not UTF-8, which types={'key': 'binary'} reads", "not UTF-8, which --type key=binary reads"),
        ("--type ms=string (types={'ms': 'string'}) keeps the text", "--type ms=string keeps the text"),
        ("write --type ms=string, or types={'ms': 'string'}", "write --type ms=string"),
        ("cannot read: data/start=5/key=1/x.csv", None),
        ("waiting for write_kafka('t', key='user')", None),
    ],
)
def test_messages_name_flags(text, said):
    assert as_flags(text) == (said or text)
