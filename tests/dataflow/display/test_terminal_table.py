"""Tables on a terminal: they fit its width, whatever the values are."""

import contextlib
import io
import pty
import random
import termios

import pytest

import mrcore as mr
from mrcore.cli.jobs.jobs_list import JobRow, print_jobs
from mrcore.dataflow.display.terminal_table import fit_table
from mrcore.runtime.progress.status_line import terminal_width_of


@contextlib.contextmanager
def terminal(width):
    """Yields what is printed to a standard output that is a terminal of this width."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (24, width))

    class Screen(io.StringIO):
        def fileno(self):
            return theirs

        def isatty(self):
            return True

    with open(ours), open(theirs), contextlib.redirect_stdout(Screen()) as screen:
        yield screen


def test_no_line_is_too_wide_or_has_a_control_code():
    chance = random.Random(38)
    letters = ["a", "b", " ", "日", "e\u0301", "🙂", "\x1b[2J", "\n", "\t", "\x9b", "\u202e", "\udcff"]
    for _ in range(300):
        columns = chance.randint(1, 9)
        width = chance.randint(1, 100)
        cells = [["".join(chance.choices(letters, k=chance.randint(0, 20))) for _ in range(columns)] for _ in range(3)]
        for line in fit_table(cells, width, whole=chance.sample(range(9), 2)):
            assert terminal_width_of(line) <= width and line.isprintable()


def test_text_is_cut_before_columns_are_left_out():
    cells = [["name", "n", "note"], ["日本語", "1234567890123456", "x" * 50], ["a", "1", ""]]
    assert fit_table(cells, 42, whole=[1]) == [
        "name                   n  note",
        "日本語  1234567890123456  xxxxxxxxxxxxxxx…",
        "a                      1",
    ]
    assert fit_table(cells, 23, whole=[1]) == ["name", "日本語", "a", "and 2 more columns: n,…"]


def test_a_terminal_without_unicode_gets_escaped_text(monkeypatch):
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(io.BytesIO(), "ascii"))
    assert fit_table([["é" * 9]], 13) == ["\\xe9\\xe9\\xe9~"]


@pytest.mark.parametrize("shows", [lambda rows: rows.show(executor=mr.Inline()), print])
def test_show_and_repr_fit_a_terminal(tmp_path, shows):
    (tmp_path / "x.csv").write_text(f"n,t\n10,{'x' * 99}\n,y\n")
    with terminal(20) as screen:
        shows(mr.read_csv(tmp_path / "x.csv"))
    assert screen.getvalue().splitlines()[-4:] == ["   n  t", " int  string", "  10  xxxxxxxxxxxxx…", "null  y"]


def test_a_pipe_keeps_its_layout(tmp_path, capsys):
    (tmp_path / "x.csv").write_text(f"n,t\n10,{'x' * 99}\n,y\n")
    mr.read_csv(tmp_path / "x.csv").show(executor=mr.Inline())
    assert capsys.readouterr().out == f"n    t\nint  string\n10   {'x' * 59}…\n     y\n"


def test_a_narrow_list_of_jobs_keeps_the_names_of_inputs():
    with terminal(48) as screen:
        print_jobs(["ID", "STATE", "WHAT"], [JobRow(("id", "running", "a." * 30), ["/long/" * 9 + "x.csv"], "")])
    assert screen.getvalue().splitlines()[1] == "id  running  a.a.a.a.a…  .../x.csv"
