"""Colour stands only where somebody sees it: on a terminal that has some, unless NO_COLOR says otherwise."""

import io
import sys

import pytest

from mrcore.cli.jobs.jobs_list import JobRow, _coloured
from mrcore.cli.printing.colour import GREEN, RED, painted


class Terminal:
    def isatty(self):
        return True


@pytest.mark.parametrize(
    ("variables", "is_coloured"),
    [
        ({"TERM": "xterm"}, True),
        ({"TERM": "xterm", "NO_COLOR": ""}, True),
        ({"TERM": "xterm", "NO_COLOR": "1"}, False),
        ({"TERM": "dumb"}, False),
        ({}, False),
    ],
)
def test_colour_on_a_terminal_follows_the_environment(monkeypatch, variables, is_coloured):
    monkeypatch.setattr(sys, "stdout", Terminal())
    for name in ("TERM", "NO_COLOR"):
        monkeypatch.delenv(name, raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert painted("ok", GREEN) == ("\x1b[32mok\x1b[0m" if is_coloured else "ok")
    assert painted("ok", None) == "ok"
    job = JobRow(("20261201-120000-0123ab", "failed"), [], "")
    line = "20261201-120000-0123ab  failed     failed words  -"
    assert _coloured(line, job) == (line.replace("failed", painted("failed", RED), 1) if is_coloured else line)


@pytest.mark.parametrize("out", [None, io.StringIO()])
def test_output_is_not_coloured_outside_a_terminal(monkeypatch, out):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr(sys, "stdout", out)
    assert painted("ok", GREEN) == "ok"
