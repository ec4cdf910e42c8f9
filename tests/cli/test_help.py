"""Every help page fits 80 columns, starts with examples that parse, and lists common options before the others."""

import argparse
import re
import shlex

import pytest

from mrcore.cli.overview import COMMANDS
from mrcore.cli.parser import subcommand_parsers
from mrcore.cli.parsing import build_parser, parse


def walk(parser):
    yield parser
    for inner in subcommand_parsers(parser).values():
        yield from walk(inner)


TOP = build_parser()
each_parser = pytest.mark.parametrize("parser", list(walk(TOP)), ids=lambda parser: parser.prog)


@pytest.fixture(autouse=True)
def wide_terminal_without_colour(monkeypatch):
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setenv("PYTHON_COLORS", "0")


@each_parser
def test_a_page_fits_80_columns_and_shows_usage_summary_examples_and_then_options(parser):
    page = parser.format_help_all()
    assert [line for line in page.splitlines() if len(line) > 80] == []
    usage, summary, examples, *_ = page.split("\n\n")
    assert usage.startswith(f"usage: {parser.prog} ") and "\n" not in usage
    assert summary.endswith(".") and summary.count("\n") < 3
    assert examples.startswith("examples:\n")
    titles = re.findall(r"^(.*)options:$", page, re.MULTILINE)
    assert titles[0] in ("", "common ") and len(set(titles)) == len(titles)
    assert len(titles) > 1 or page.count("\n  -") <= 12
    assert parser.format_help_all() == page


@each_parser
def test_every_example_parses_and_one_shows_the_command_itself(parser):
    examples = parser.format_help_all().split("\n\n")[2].replace("\\\n", "")
    lines = re.findall(r"""(?<![/\w])mrcore ((?:'[^'\n]*'|[^|>)#\n])+)""", examples)
    parsed = [parse(shlex.split(line)) for line in lines]
    assert len(parsed) >= len(re.findall(r"^  \S", examples, re.MULTILINE))
    own = parser.prog.split()[1:]
    assert own in [[one.verb, getattr(one, "action", None)][: len(own)] for one in parsed]


def listed_flags(page):
    return set(re.findall(r"^  (-[\w-]+)", page.split("\n\n", 3)[-1], re.MULTILINE))


def flags_of(actions):
    shown = [action for action in actions if action.option_strings and action.help != argparse.SUPPRESS]
    return {action.option_strings[0] for action in shown} - {"--help-all"}


def test_help_fits_two_screens_and_help_all_has_the_rest():
    for parser in list(walk(TOP))[1:]:
        short = parser.format_help()
        complete = parser.format_help_all()
        assert len(short.splitlines()) <= 60 and max(map(len, short.splitlines())) <= 80, parser.prog
        assert ("--help-all" in short) == (short != complete), parser.prog
        assert listed_flags(complete) >= flags_of(parser._actions), parser.prog
        assert listed_flags(short) >= flags_of(action for action in parser._actions if action.required), parser.prog


@pytest.mark.sampled(8)
@pytest.mark.parametrize(
    ("command", "own", "shared"),
    [
        ("wordcount", "--tokenizer", "--delimiter"),
        ("dedup", "--near", "--max-attempts"),
        ("convert", "--to", "--hedge"),
        ("sort", "-n", "--tmp-limit"),
        ("grep", "-A", "--store"),
        ("streaming", "-numReduceTasks", "--split"),
        ("stream run", "--drain", "--kafka-config"),
        ("submit sort", "--wait", "--split"),
    ],
)
def test_help_is_short_while_help_all_and_the_help_verb_are_complete(shell, command, own, shared):
    short, complete, by_verb = (
        shell.run(*line.split()).out.decode()
        for line in (f"{command} --help", f"{command} --help-all", f"help {command}")
    )
    assert own in listed_flags(short) and shared not in listed_flags(short)
    assert {own, shared} <= listed_flags(complete) and by_verb == complete


@pytest.mark.parametrize("command", ["sort", "grep"])
def test_an_abbreviation_of_help_is_not_ambiguous(shell, command):
    for flag in "--he", "--hel":
        assert shell.run(command, flag)[:2] == (0, subcommand_parsers(TOP)[command].format_help().encode())


def test_the_first_page_lists_each_command_once_under_its_subject():
    groups = dict(re.findall(r"^([a-z ]+):\n((?:  [a-z]+  +\S.*\n)+)", TOP.format_help(), re.MULTILINE))
    names = {subject: [line.split()[0] for line in lines.splitlines()] for subject, lines in groups.items()}
    assert sorted(name for some in names.values() for name in some) == sorted(subcommand_parsers(TOP))
    assert "wordcount" in names["text"] and "join" in names["tables"] and "worker" in names["cluster"]


def test_the_first_page_has_the_summary_of_each_parser():
    listed = {name: summary for commands in COMMANDS.values() for name, summary in commands.items()}
    assert listed == {name: parser.summary for name, parser in subcommand_parsers(TOP).items()}


def test_a_job_builds_only_its_own_parser():
    assert list(subcommand_parsers(parse(["join", "a.csv", "b.csv"]).parser)) == ["join"]
