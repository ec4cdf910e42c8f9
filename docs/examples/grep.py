"""Grep: the lines that match a regular expression.

    mrcore run grep.py:Grep logs/ -- 'time(d )?out'

The constructor gets the arguments after ``--``. The output has lines ``file TAB line``, sorted by file. The lines of
a file keep their order::

    logs/monday   12:01 connection timed out
    logs/tuesday  09:30 timeout
"""

import os
import re

import mrcore as mr


class Grep(mr.MapReduce):
    """Without ``reduce`` and ``combine``, all pairs come out, sorted by key. Equal keys stay in input order."""

    def __init__(self, pattern):
        self.pattern = re.compile(os.fsencode(pattern))  # lines are bytes, so the pattern is too

    def map(self, record, ctx):
        """The counter says how many lines match; ``mrcore run --json`` and ``result.counters`` show it."""
        if self.pattern.search(record):
            ctx.counter("matching_lines").add()
            yield os.fsencode(str(ctx.input.file)), record


def matching_lines(inputs, pattern):
    """Returns the matching lines alone, in input order. From Python this is the cheapest way, because it sorts nothing.

    >>> matching_lines("logs/", "time(d )?out").write_text("found.txt", single=True)  # doctest: +SKIP
    """
    expression = re.compile(os.fsencode(pattern))
    return mr.read_text(inputs).filter(expression.search)
