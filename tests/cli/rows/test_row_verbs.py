"""head, schema and convert: what they print of a little, and what they refuse."""

import gzip
import json

import pytest

JSON = b'{"id":1,"user":{"name":"Ann"},"t":"a, b"}\n{"id":2,"user":{"name":"Bo"},"t":null,"v":0.5}\n'


@pytest.fixture
def events(shell):
    return shell.write("x.jsonl.gz", gzip.compress(JSON))


def test_head_prints_the_first_rows(shell, events):
    lines = [b"id,user,t,v\n", b'1,"{""name"":""Ann""}","a, b",\n', b'2,"{""name"":""Bo""}",,0.5\n']
    for number in (0, 1, 2, 3):
        done = shell.run("head", "-n", str(number), events)
        assert (done.status, done.out, done.err) == (0, b"".join(lines[: number + 1]), b"")
    assert shell.run("head", "-n", "-1", events).failed(2, "invalid --rows -1: write 0 or more")
    assert shell.run("head", stdin_bytes=b"a;b\n1;2\n").out == b"a,b\n1,2\n"
    assert shell.run("head", "--type", "b=binary", stdin_bytes=b"a,b\n1,\xff\n").out == b"a,b\n1,\\xff\n"


def test_schema_prints_column_names_and_types(shell, events):
    done = shell.run("schema", events)
    lines = ["column     type", "id         int", "user       json", "t          string", "v          float"]
    assert done.out.decode().splitlines() == [*lines, "user.name  string"]
    found = json.loads(shell.run("schema", "--json", "--type", "id=string", events).out)
    assert found["columns"][0] == {"name": "id", "type": "string"}


@pytest.mark.slow
def test_convert_translates_between_formats(shell, events):
    shell.write("x.csv", b'a,b\n1,"x, y"\n,z\n')
    made = b'{"a":1,"b":"x, y"}\n{"a":null,"b":"z"}\n'
    assert shell.run("convert", "--to", "jsonl", "x.csv").out == made
    assert shell.run("convert", "--to", "jsonl", "--single", "-o", "y.jsonl", "x.csv").status == 0
    assert (shell.folder / "y.jsonl").read_bytes() == made
    assert shell.run("convert", "--to", "parquet", "-o", "parts", "y.jsonl").status == 0
    assert shell.run("convert", "parts/part-00000.parquet").out == b'a,b\n1,"x, y"\n,z\n'
    assert shell.run("convert", events).out.startswith(b'id,user,t,v\n1,"{""name"":""Ann""}"')


def test_aggregate_without_a_key_gives_one_row(shell):
    for text, row in ((b"k,v\na,1\nb,2\n", b"2,3\n"), (b"k,v\n", b"0,\n")):
        done = shell.run("aggregate", "--agg", "count,sum:v", stdin_bytes=text)
        assert (done.status, done.out, done.err) == (0, b"count,sum_v\n" + row, b"")


def test_head_takes_the_option_that_its_error_suggests(shell):
    shell.write("ragged.csv", b"a,b\n1,2\n3,4,5,6\n7,8\n9,9\n")
    assert shell.run("head", "ragged.csv").failed(3, "--skip-bad")
    assert shell.run("head", "--skip-bad", "1", "ragged.csv").out == b"a,b\n1,2\n7,8\n9,9\n"
