"""Quoted values reach a program unchanged through a real shell."""

from __future__ import annotations

import os
import random
import subprocess

import pytest

from mrcore.base.shell import quote, quote_command, quote_option, quote_path, split_command
from mrcore.base.terminal import escape_controls
from mrcore.errors import shown

PIECES = [
    *(bytes([byte]) for byte in range(1, 256)),
    *(
        text.encode()
        for text in ["$(touch ran)", "`touch ran`", "; touch ran;", "'", "\\'", "\n", "é", "\u202e", "\xa0"]
    ),
]


def values():
    chooser = random.Random(1)
    return [b"", *PIECES, *(b"".join(chooser.choices(PIECES[-40:], k=chooser.randint(2, 6))) for _ in range(500))]


def words_read_by(shell, line, folder):
    done = subprocess.run([shell, "-c", f"printf '%s\\0' {line}"], capture_output=True, check=True, cwd=folder)
    return done.stdout.split(b"\0")[:-1]


def test_bash_reads_every_value_back(tmp_path):
    assert words_read_by("bash", quote_command(values()), tmp_path) == values()
    assert os.listdir(tmp_path) == []


def test_a_shell_without_dollar_quotes_sees_one_word_for_each_value_and_runs_none(tmp_path):
    assert len(words_read_by("sh", quote_command(values()), tmp_path)) == len(values())
    assert os.listdir(tmp_path) == []


def test_a_quoted_command_is_split_into_its_words():
    assert [*map(os.fsencode, split_command(quote_command(values())))] == values()


def test_the_escapes_of_messages_do_not_alter_a_quoted_value():
    line = quote_command([*values(), "\ud800"])
    assert shown(line) == escape_controls(line) == line


@pytest.mark.parametrize(
    ("quoted", "expected"),
    [
        (quote("price=float"), "price=float"),
        (quote("unit price"), "'unit price'"),
        (quote("=ls"), "'=ls'"),
        (quote(b"a\tb\xff"), r"$'a\tb\377'"),
        (quote_option("--null", "n/a"), "--null n/a"),
        (quote_option("--null", "-"), "--null=-"),
        (quote_option("--type", "-a b=int"), "--type='-a b=int'"),
        (quote_option("--thousands", "."), "--thousands '.'"),
        (quote("name = 'Ann'"), "\"name = 'Ann'\""),
        (quote_path("-rf"), "./-rf"),
        (quote_path("-"), "-"),
    ],
)
def test_a_value_is_written_in_the_plainest_form_that_works(quoted, expected):
    assert quoted == expected
