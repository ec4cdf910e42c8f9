"""Every help page fits 80 columns, starts with examples that parse, and lists common options before the others."""

import re
import shlex

import pytest

from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import below
from mrcore.cli.parsing import build_parser, parse


def walk(parser):
    yield parser
    for inner in below(parser).values():
        yield from walk(inner)


TOP = build_parser()
each_parser = pytest.mark.parametrize("parser", list(walk(TOP)), ids=lambda parser: parser.prog)


@pytest.fixture(autouse=True)
def wide_terminal_without_colour(monkeypatch):
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setenv("PYTHON_COLORS", "0")


@each_parser
def test_a_page_fits_80_columns_and_shows_usage_summary_examples_and_then_options(parser):
    page = parser.format_help()
    assert [line for line in page.splitlines() if len(line) > 80] == []
    usage, summary, examples, *_ = page.split("\n\n")
    assert usage.startswith(f"usage: {parser.prog} ") and "\n" not in usage
    assert summary.endswith(".") and summary.count("\n") < 3
    assert examples.startswith("examples:\n")
    titles = re.findall(r"^(.*)options:$", page, re.MULTILINE)
    assert titles[0] in ("", "common ") and len(set(titles)) == len(titles)
    assert len(titles) > 1 or page.count("\n  -") <= 12
    assert parser.format_help() == page


@each_parser
def test_every_example_parses_and_one_shows_the_command_itself(parser):
    examples = parser.format_help().split("\n\n")[2].replace("\\\n", "")
    lines = re.findall(r"""(?<![/\w])mrcore ((?:'[^'\n]*'|[^|>)#\n])+)""", examples)
    parsed = [parse(shlex.split(line)) for line in lines]
    assert len(parsed) >= len(re.findall(r"^  \S", examples, re.MULTILINE))
    own = parser.prog.split()[1:]
    assert own in [[one.verb, getattr(one, "action", None)][: len(own)] for one in parsed]


def test_the_first_page_lists_each_command_once_under_its_subject():
    groups = dict(re.findall(r"^([a-z ]+):\n((?:  [a-z]+  +\S.*\n)+)", TOP.format_help(), re.MULTILINE))
    names = {subject: [line.split()[0] for line in lines.splitlines()] for subject, lines in groups.items()}
    assert sorted(name for some in names.values() for name in some) == sorted(below(TOP))
    assert "wordcount" in names["text"] and "join" in names["tables"] and "worker" in names["cluster"]


def test_the_first_page_has_the_summary_of_each_parser():
    listed = {name: summary for commands in COMMANDS.values() for name, summary in commands.items()}
    assert listed == {name: parser.summary for name, parser in below(TOP).items()}


def test_a_job_builds_only_its_own_parser():
    assert list(below(parse(["join", "a.csv", "b.csv"]).parser)) == ["join"]
