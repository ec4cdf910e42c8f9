"""The line that is rewritten: cut to the terminal, whatever its width, and out of the way of everything else."""

import contextlib
import io
import logging
import os
import sys
import traceback

import pytest
from terminal_screen import Screen, resize, terminal

from mrcore.runtime.progress.status_line import StatusLine, terminal_width_of, truncate_to_width

WORDS = "mrcore: map 50 % (1/2), 12 MB, 3 MB/s, 4 s left, 2 workers; reading page 17 of 1,234"


class Seen:
    """A line on a terminal of some columns, and its screen so far."""

    def __init__(self, ours: int, theirs: int, columns: int, encoding: str = "utf-8") -> None:
        self.ours = ours
        self.theirs = theirs
        self.out = open(theirs, "w", encoding=encoding, errors="backslashreplace", closefd=False)  # noqa: SIM115
        self.line = StatusLine(self.out)
        self.screen = Screen(columns)

    def look(self) -> list[str]:
        """The rows."""
        self.out.flush()
        os.write(self.theirs, b"\a")  # what was written before it has come when it comes
        text = b""
        while not text.endswith(b"\a"):
            text += os.read(self.ours, 65536)
        self.screen.write(text[:-1].decode())
        return self.screen.rows

    def resize(self, columns: int) -> None:
        """Makes the terminal so wide; as xterm it cuts what stands there."""
        self.look()
        resize(self.theirs, columns)
        rows = [row[:columns] for row in self.screen.rows]
        self.screen = Screen(columns)
        self.screen.write("\r\n".join(rows) + "\r")


@pytest.fixture
def on(request):
    with contextlib.ExitStack() as stack:

        def make(columns: int, encoding: str = "utf-8") -> Seen:
            return Seen(*stack.enter_context(terminal(columns)), columns or 80, encoding)

        yield make


@pytest.mark.parametrize("columns", [1, 2, 3, 10, 20, 21, 40, 80, 200])
def test_the_status_line_never_exceeds_one_row(on, columns):
    seen = on(columns)
    for text in (WORDS, WORDS[:30], WORDS):
        seen.line.show(text)
        rows = seen.look()
        assert len(rows) <= 1
        assert text.startswith("".join(rows))
        assert seen.screen.wrapped == []
    if columns > 3:
        assert len(rows[0]) >= min(len(WORDS), columns - 3) - 1
    seen.line.wipe()
    assert seen.look() == []


def test_an_echoed_interrupt_does_not_wrap_and_is_wiped(on):
    seen = on(40)
    seen.line.show(WORDS)
    seen.out.write("^C")
    seen.line.close()
    assert seen.look() == []
    assert seen.screen.wrapped == []


@pytest.mark.parametrize("told", ["", "x", "0", "60"])
def test_a_terminal_that_does_not_say_its_width_has_80_columns_or_what_the_environment_says(on, monkeypatch, told):
    monkeypatch.setenv("COLUMNS", told)
    seen = on(0)
    seen.line.show("x" * 300)
    assert seen.look() == ["x" * ((60 if told == "60" else 80) - 3)]


@pytest.mark.parametrize("letters", ["漢字かな", "\uff46\uff55\uff4c", "e\u0301", "😀", "\u0915\u094d", "ab漢"])
@pytest.mark.parametrize("columns", [9, 10, 33])
def test_wide_letters_and_marks_are_counted_as_they_are_shown(on, letters, columns):
    seen = on(columns)
    seen.line.show("mrcore: " + letters * 30)
    assert len(seen.look()) == 1
    assert seen.screen.wrapped == []
    seen.line.wipe()
    assert seen.look() == []


def test_text_is_measured_and_truncated_in_terminal_cells():
    assert [terminal_width_of(text) for text in ("abc", "漢", "e\u0301", "😀", "가", "")] == [3, 2, 1, 2, 2, 0]
    assert terminal_width_of("❤\ufe0f") == 2
    assert truncate_to_width("a漢b", 2) == "a"
    assert truncate_to_width("a漢b", 3) == "a漢"
    assert truncate_to_width("e\u0301e\u0301", 1) == "e\u0301"
    assert truncate_to_width("abc", -1) == ""


def test_unencodable_characters_are_truncated_by_the_width_of_their_escapes(on):
    seen = on(30, "ascii")
    seen.line.show("mrcore: " + "é漢" * 10)
    assert len(seen.look()) == 1
    assert seen.screen.wrapped == []


def test_a_resize_is_seen_at_the_next_write(on):
    seen = on(80)
    seen.line.show(WORDS)
    seen.resize(30)
    seen.line.show(WORDS)
    assert seen.look() == [WORDS[:27].rstrip()]
    seen.resize(60)
    seen.line.show(WORDS)
    assert seen.look() == [WORDS[:57].rstrip()]
    seen.resize(12)
    seen.line.wipe()
    assert seen.look() == []
    assert seen.screen.wrapped == []


def _log() -> None:
    handler = logging.StreamHandler()
    handler.emit(logging.LogRecord("x", logging.WARNING, "x", 1, "logged", (), None))


def _raise() -> None:
    try:
        raise KeyError("x")
    except KeyError:
        traceback.print_exc()


WAYS = {
    "print": lambda: print("printed", file=sys.stderr),
    "several pieces": lambda: print("a", "b", sep="-", end=".\n", file=sys.stderr),
    "standard output of functions": lambda: print("printed"),
    "writelines": lambda: sys.stderr.writelines(["one\n", "two\n"]),
    "bytes": lambda: (sys.stderr.buffer.write(b"bytes\n"), sys.stderr.flush()),
    "logging": _log,
    "traceback": _raise,
}


@pytest.mark.parametrize("way", WAYS)
def test_other_output_is_not_mixed_with_the_status_line(on, monkeypatch, way):
    alone = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True)
    seen = on(400)
    monkeypatch.setattr(sys, "stderr", alone)
    monkeypatch.setattr(sys, "stdout", alone)
    WAYS[way]()
    expected = alone.buffer.getvalue().decode().splitlines()
    monkeypatch.setattr(sys, "stderr", seen.out)
    monkeypatch.setattr(sys, "stdout", seen.out)
    with seen.line.watched():
        seen.line.show(WORDS)
        WAYS[way]()
        assert seen.look() == expected
        seen.line.show(WORDS)
        assert seen.look()[-1] == WORDS
    assert len(seen.look()) == len(expected)
    assert sys.stderr is sys.stdout is seen.out


def test_an_unfinished_line_of_others_is_left_alone_and_ended_at_the_end(on, monkeypatch):
    seen = on(60)
    monkeypatch.setattr(sys, "stderr", seen.out)
    with seen.line.watched():
        kept = sys.stderr
        seen.line.show(WORDS)
        print("half a ", end="", file=sys.stderr)
        seen.line.show(WORDS)
        assert seen.look() == ["half a"]
        print("line", end="", file=sys.stderr)
    print("next", file=sys.stderr)
    assert seen.look() == ["half a line", "next"]
    print("later", file=kept)  # a log handler that was set up meanwhile
    assert seen.look()[-1] == "later"
    assert kept.isatty()
    assert kept.fileno() == seen.theirs
    assert (kept.encoding, kept.errors, kept.line_buffering) == ("utf-8", "backslashreplace", True)


def test_a_closed_status_line_shows_nothing(on):
    seen = on(60)
    seen.line.show(WORDS)
    seen.line.close()
    seen.line.show(WORDS)
    assert seen.look() == []


def test_a_status_line_written_to_a_file_is_not_truncated():
    out = io.StringIO()
    line = StatusLine(out)
    line.show("x" * 300)
    line.show("y")
    line.wipe()
    assert out.getvalue() == "\r" + "x" * 300 + "\ry" + " " * 299 + "\r" + " " + "\r"
