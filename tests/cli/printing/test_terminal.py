"""A terminal gets the control codes of values as text. Pipes get them as they are."""

import contextlib
import os
import pty
import traceback
import tty

import pytest

import mrcore as mr
from mrcore.base.terminal import escape_controls, escape_pieces

VALUE = "\x1b]0;title\x07\x7f\x9b\u00e9\u202e\u2067"
SHOWN = "\\x1b]0;title\\x07\\x7f\\x9b\u00e9\\u202e\\u2067".encode()
JOB = b"""
import mrcore as mr
def pairs(paths): return mr.read_text(paths).map(lambda line: (line, 1)).reduce_by_key(max)
def fail(line): raise ValueError(line.decode())
def failing(paths): return mr.read_text(paths).filter(lambda line: len(line) > 1).map(fail)
"""
VERBS = [
    "convert", "aggregate --by k --agg count", "join --on k in.csv", "wordcount", "top 2", "index",
    "run job.py:pairs -j 0", "distinct --values",
]  # fmt: skip


@contextlib.contextmanager
def terminal():
    """Yields the descriptor of a terminal, and a function that returns what it was given."""
    ours, theirs = pty.openpty()
    tty.setraw(theirs)

    def seen():
        os.write(theirs, b"\0END")
        text = b""
        while not text.endswith(b"\0END"):
            text += os.read(ours, 1 << 16)
        return text.removesuffix(b"\0END")

    try:
        yield theirs, seen
    finally:
        os.close(ours)
        os.close(theirs)


@pytest.fixture
def printed(shell):
    shell.write("in.csv", f"k\n{VALUE}\n".encode())
    shell.write("job.py", JOB)

    def run(words, to="stdout"):
        with terminal() as (fd, seen):
            shell.run(*words.split(), "in.csv", **{to: fd})
            return seen()

    return run


@pytest.mark.sampled(4)
@pytest.mark.parametrize("words", VERBS)
def test_a_terminal_gets_text_and_a_pipe_the_bytes(shell, printed, words):
    piped = shell.run(*words.split(), "in.csv").out
    assert VALUE.encode() in piped
    assert printed(words) == piped.replace(VALUE.encode(), SHOWN)


def test_head_prints_a_table(printed):
    assert printed("head") == b"k\nstring\n%s\n" % SHOWN


def test_an_option_or_a_variable_allows_raw_control_characters(shell, printed):
    assert printed("head --raw-control-chars") == printed("convert --raw-control-chars") == f"k\n{VALUE}\n".encode()
    shell.env["MRCORE_RAW_CONTROL_CHARS"] = "1"
    assert printed("convert") == f"k\n{VALUE}\n".encode()


def test_the_traceback_of_a_function_is_escaped(printed):
    text = printed("run job.py:failing -j 0 --progress off", to="stderr")
    assert b"ValueError: " + SHOWN in text and b"\x1b" not in text


@pytest.mark.parametrize("words", ["convert --to parquet", "wordcount --output-compression gzip"])
def test_binary_formats_are_not_printed(shell, printed, words):
    with terminal() as (fd, seen):
        assert b"name a file with -o" in shell.run(*words.split(), "in.csv", stdout=fd).err
        assert seen() == b""


def test_a_program_that_names_a_terminal_or_prints_an_error_is_safe_too(tmp_path, capsys):
    (tmp_path / "in.csv").write_text(f"{VALUE}\n{VALUE}2\n")
    rows = mr.read_csv(tmp_path / "in.csv", delimiter=",")
    with terminal() as (fd, seen):
        rows.write_csv(os.ttyname(fd), single=True, executor=mr.Inline())
        assert seen() == b'"%s"\n%s2\n' % (SHOWN, SHOWN)  # the name has a semicolon
    rows.show(executor=mr.Inline())
    assert "\x1b" not in capsys.readouterr().out + repr(rows)

    def fail(row):
        raise ValueError(*row)

    for call in (lambda: rows.select("other"), lambda: rows.map(fail).collect(mr.Local(workers=1, max_attempts=1))):
        with pytest.raises(mr.MrcoreError) as raised:
            call()
        text = "".join(traceback.format_exception(raised.value))
        assert "title" in text and "\x1b" not in text


def test_only_the_characters_that_reverse_text_are_escaped():
    reversing = "\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"
    assert escape_controls(reversing) == ascii(reversing)[1:-1]
    # Hebrew and Arabic with directional marks, and Persian with a zero-width non-joiner.
    ordinary = (
        "\u05e9\u05dc\u05d5\u05dd\u200f \u0633\u0644\u0627\u0645\u061c\u200e \u0645\u06cc\u200c\u0631\u0648\u0645"
    )
    assert escape_controls(ordinary) == ordinary


def test_a_character_may_be_cut_by_the_end_of_a_piece():
    pieces = [b"\xc2", b"\x9b\xe2\x82", b"\xac\t\r\n\x9b\xe2"]
    assert b"".join(escape_pieces(pieces)) == "\\x9b\u20ac\t\\x0d\n\\x9b\\xe2".encode()
