"""The formatter that defers its colours writes the same help pages as argparse's own."""

import argparse

import pytest

from mrcore.cli import parser
from mrcore.cli.parsing import build_parser


@pytest.mark.parametrize("is_coloured", [False, True])
def test_a_help_page_has_the_colours_of_argparse(monkeypatch, is_coloured):
    def page():
        return parser.subcommand_parsers(build_parser("sort"))["sort"].format_help()

    monkeypatch.setenv("PYTHON_COLORS", str(int(is_coloured)))
    deferred = page()
    monkeypatch.setattr(parser, "_Formatter", argparse.RawDescriptionHelpFormatter)
    assert deferred == page()
    assert ("\x1b[" in deferred) == is_coloured
