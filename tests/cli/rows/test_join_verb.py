"""mrcore join: the rows of two files of any format, and what is refused."""

import json

import pytest
from each import some

from mrcore.cli.rows.join import HOWS
from mrcore.plan import joins

LEFT = b"k,v\n1,a\n2,b\n3,c\n"
RIGHT = b'{"id":1,"v":1.5}\n{"id":3,"v":2}\n{"id":9,"v":2}\n'


@pytest.fixture(autouse=True)
def files(shell):
    shell.write("l.csv", LEFT)
    shell.write("r.jsonl", RIGHT)


ON = ("--left-on", "k", "--right-on", "id")


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("how", "rows"),
    some(
        [
            ("inner", "1,a,1.5 3,c,2.0"),
            ("left", "1,a,1.5 2,b, 3,c,2.0"),
            ("right", "1,a,1.5 3,c,2.0 9,,2.0"),
            ("outer", "1,a,1.5 2,b, 3,c,2.0 9,,2.0"),
            ("semi", "1,a 3,c"),
            ("anti", "2,b"),
        ],
        0,
        3,
        5,
        rest="slow",
    ),
)
def test_each_join_type_gives_the_expected_rows(shell, how, rows):
    assert how in HOWS == joins.HOWS
    done = shell.run("join", *ON, "--how", how, "l.csv", "r.jsonl")
    head = "k,v" if how in ("semi", "anti") else "k,v,v_right"
    assert (done.out.decode().splitlines(), done.err) == ([head, *rows.split(" ")], b"")


@pytest.mark.slow
def test_join_accepts_mixed_formats_type_options_and_standard_input(shell):
    shell.write("c.csv", b"k,city\n01,x\n03,y\n")
    assert shell.run("convert", "--to", "parquet", "-o", "parquet", "l.csv").status == 0
    assert shell.run("join", *ON, "--to", "jsonl", "parquet", "r.jsonl", "--suffix", "2").out.splitlines() == [
        b'{"k":1,"v":"a","v2":1.5}',
        b'{"k":3,"v":"c","v2":2.0}',
    ]
    done = shell.run("join", "--on", "k", "--type", "k=int", "-", "c.csv", stdin_bytes=LEFT)
    assert done.out == b"k,v,city\n1,a,x\n3,c,y\n"
    done = shell.run("join", "--on", "k", "--json", "-o", "out", "l.csv", "l.csv")
    assert json.loads(done.out)["counters"]["records_out"] == 3
    assert (shell.folder / "out" / "part-00000").read_bytes().startswith(b"k,v,v_right\n")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--on", "k", "l.csv"), "join requires two paths, got 1: write mrcore join"),
        (("l.csv", "l.csv"), "join needs a key: write --on COLUMN"),
        (("--on", "k", "--left-on", "k", "l.csv", "l.csv"), "join needs a key"),
        (("--left-on", "k", "l.csv", "l.csv"), "join needs a key"),
        (("--on", "x", "l.csv", "l.csv"), "no column 'x'"),
        (("--on", "k", "--type", "w=int", "l.csv", "l.csv"), "--type w=int: no column 'w'"),
        (("--on", "k", "--schema", "s", "l.csv", "l.csv"), "join does not accept --schema"),
        (("--on", "v", "l.csv", "r.jsonl"), "differ in type: 'v' is string, and 'v' is float"),
    ],
)
def test_invalid_join_arguments_are_refused(shell, words, said):
    assert shell.run("join", *words).failed(2, said)
