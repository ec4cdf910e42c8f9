"""``head`` and ``convert`` never turn a log into quoted CSV, and still read tables under any name."""

import gzip
import json
import re
import shlex

import pytest

from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.plain_text import PlainTextError, check_not_plain_text

ACCESS = b"".join(b'host%d - - "GET /page HTTP/1.1" 200 5 "-"\n' % number for number in range(4))


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a", ACCESS),
        ("a", b'10.0.0.1 - - [10/Jan/2026:11:40:10 +0000] "GET / HTTP/1.1" 200 5 "-" "(KHTML, like Gecko)"\n' * 3),
        ("a", b"2026-01-10 11:40:17,120 INFO started\n" * 3),
        ("a", b"2026-01-10 11:40:17,120 - app.db - ERROR - failed\n" * 3),
        ("a", b'2026-01-10 11:40:17 | INFO | said "a, b"\n' * 3),
        ("a", b"Jan  3 11:40:10 host sshd[1]: Accepted key, from x\n" * 3),
        ("a", b'level=info msg="hello, you"\n' * 3),
        ("a", b"WARNING:root:a, b\n" * 3),
        ("app.log.1", b"started\nsaid a, b\nstopped\n"),
        ("app.log", b"started the job, which waits\n" * 3),
        ("error.log", b"[Sun Dec 04 04:47:44 2005] [notice] ok\n[Sun Dec 04 04:47:45 2005] [error] state 6, retry\n"),
        ("messages", b"[    0.000000] Linux version 6.1 (gcc 12, ld 2.40)\n[    0.000000] Command line: ro quiet\n"),
        ("app.log", b"10:00:00; started\n10:00:01; user ann; ok\n10:00:02 stopped\n"),
        ("a.log", b'INFO\tstart "a"\nWARN\tb, c\n'),
        ("a.log", b"20171223-22:15:29:606|Step|3000|changed 3579\n" * 3),
        ("book.txt", b"It was the best of times\nit was, he said, the worst\nof times\n"),
    ],
)
def test_logs_and_prose_are_plain_text(tmp_path, name, text):
    (tmp_path / name).write_bytes(text)
    with pytest.raises(PlainTextError, match="plain text, not a table"):
        check_not_plain_text(find_inputs([bytes(tmp_path / name)]))


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.csv", ACCESS),
        ("a.log", b"time,user,note\n1,a,said hello to all\n"),
        ("a.log", b"time\tlevel\ttext\n" + b"2026-01-10 11:40:17\tINFO\tstarted the job\n" * 3),
        ("a.log", b"2026-01-10 11:40:17,120,INFO\n" * 3),
        ("a.txt", b'Sales of "Acme" in 2026\n\nshop,amount\na,1\nb,2\n'),
        ("a.txt", b'full name\n"Smith, J"\nAnn Lee\n'),
        ("a", b'a, "b"\n1, "x y"\n'),
        ("a", b'size,note\n1,a 5" disk\n2,a 3" disk\n'),
    ],
)
def test_tables_are_not_plain_text(tmp_path, name, text):
    (tmp_path / name).write_bytes(text)
    assert check_not_plain_text(find_inputs([bytes(tmp_path / name)])) is None


def test_head_prints_the_lines_of_a_log(shell):
    first = ACCESS.splitlines(keepends=True)[0]
    shell.write("a.log.gz", gzip.compress(ACCESS))
    assert shell.run("head", "-n", "1", "a.log.gz")[1:3] == (first, b"")
    assert shell.run("head", stdin_bytes=ACCESS)[1:3] == (ACCESS, b"")
    assert shell.run("head", "--sample", "2", "a.log.gz").failed(2, "plain text, not a table")


def test_convert_stops_and_its_advice_makes_each_line_a_row(shell):
    shell.write("a.log", ACCESS)
    done = shell.run("convert", "a.log")
    assert done.failed(2, "plain text, not a table: a.log")
    options = shlex.split(re.search(r"a row, add (.*?);", done.err.decode())[1])
    rows = shell.run("convert", "--to", "jsonl", *options, "a.log").out.splitlines()
    assert [json.loads(row)["line"] for row in rows] == ACCESS.decode().splitlines()
    assert shell.run("convert", "--format", "csv", "a.log").out
