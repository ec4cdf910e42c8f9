"""Connections that wait for the next reader: taken once, not for long, and by no child."""

import os

import pytest

from mrcore.transfer import connection_pool
from mrcore.transfer.connection_pool import LINES_MAX, keep_line, take_line


class Line:
    """A connection that knows whether it is closed."""

    is_closed = False

    def close(self):
        self.is_closed = True


@pytest.fixture(autouse=True)
def _none_before(monkeypatch):
    monkeypatch.setattr(connection_pool, "_lines", [])


def test_a_line_is_taken_once_by_who_needs_the_same():
    line = Line()
    keep_line("a:1", "list", line)
    assert (take_line("a:1", "other"), take_line("b:1", "list")) == (None, None)
    assert take_line("a:1", "list") is line and take_line("a:1", "list") is None and not line.is_closed


def test_several_lines_wait_for_several_threads():
    lines = [Line(), Line()]
    for line in lines:
        keep_line("a:1", "list", line)
    assert [take_line("a:1", "list") for _ in range(3)] == [lines[1], lines[0], None]


def test_old_lines_and_too_many_are_closed(monkeypatch):
    lines = [Line() for _ in range(LINES_MAX + 2)]
    for number, line in enumerate(lines):
        keep_line("a:1", str(number), line)
    assert [line.is_closed for line in lines].count(True) == 2 and lines[0].is_closed
    monkeypatch.setattr(connection_pool, "IDLE_S", 0)
    keep_line("a:1", "9", late := Line())
    assert take_line("a:1", "9") is None and late.is_closed


def test_a_child_leaves_the_lines_of_its_parent_alone(monkeypatch):
    keep_line("a:1", "list", line := Line())
    monkeypatch.setattr(os, "getpid", lambda: -1)
    assert take_line("a:1", "list") is None and not line.is_closed
