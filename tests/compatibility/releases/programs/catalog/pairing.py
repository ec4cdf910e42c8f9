"""Pairs each program with the SQL that states its right answer, and runs commands for programs."""

import csv
import io
import shlex
import subprocess
import sys

PROGRAMS = {}


def program(sql, *, ordered=False, text=()):
    """Registers a function that returns a dataset, a pandas frame, a list of dicts or one value.

    Args:
        sql: DuckDB's query over the tables of ``expected.py``. Its columns are matched by position.
        ordered: whether the order of the rows is part of the answer.
        text: the columns in which a number, a time or a null may be the text of the file, as the manual says of columns
            that are passed on. ``"*"`` stands for all. In other columns, text for a number or a time is wrong.
    """

    def register(function):
        name = f"{function.__module__}.{function.__name__}"
        assert name not in PROGRAMS, name
        PROGRAMS[name] = function, {"sql": sql, "ordered": ordered, "text": text}
        return function

    return register


def mrcore(arguments, stdin=""):
    """Runs a command of this interpreter's mrcore, and returns the rows of the CSV that it prints."""
    command = [sys.executable, "-P", "-m", "mrcore", *shlex.split(arguments)]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    if result.returncode:
        messages = [line for line in result.stderr.splitlines() if not line.startswith("mrcore: note:")]
        raise RuntimeError(f"status {result.returncode}: {' '.join(messages)}")
    return list(csv.DictReader(io.StringIO(result.stdout)))
