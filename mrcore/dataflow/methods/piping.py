"""Implements :meth:`mrcore.Dataset.pipe_through`."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping

from mrcore.engine.operators.user_functions import MAP_PARTITIONS
from mrcore.engine.programs.pipe_through import PipeThrough
from mrcore.errors import UsageError
from mrcore.plan.nodes import Apply, Node
from mrcore.plan.properties import may_have_rows

_SHELL_OPERATORS = ("|", "||", "&&", ";", "<", ">", ">>", "2>", "2>&1")


def piped(plan: Node, command: object, env: object, timeout: object, check: object) -> Node:
    """Returns the plan that runs a command on each partition.

    Raises:
        UsageError: an argument is invalid, or the dataset is a stream.
    """
    if not plan.is_bounded:
        raise UsageError("pipe_through() needs bounded input, but a stream is unbounded: use map_batches()")
    words = _words_of(command)
    env = {} if env is None else env
    if not isinstance(env, Mapping) or not all(map(_is_variable, env, env.values())):
        raise UsageError("env of pipe_through() needs a dict of names and values, all of them str without NUL")
    timeout = 0 if timeout is None else timeout
    if isinstance(timeout, bool) or not isinstance(timeout, int | float) or not timeout >= 0:
        raise UsageError(f"timeout of pipe_through() needs a number of seconds or None, got {timeout!r}")
    if not isinstance(check, bool):
        raise UsageError(f"check of pipe_through() needs True or False, got {check!r}")
    file_versions = [(status.st_size, status.st_mtime_ns) for status in map(os.stat, filter(os.path.isfile, words))]
    if may_have_rows(plan):
        from mrcore.plan.row_lines import as_text

        plan = as_text(plan)
    return Apply(plan, MAP_PARTITIONS, PipeThrough(words, dict(env), float(timeout), check, tuple(file_versions)))


def _is_variable(name: object, value: object) -> bool:
    """Whether a name and a value form a valid environment variable."""
    return (
        isinstance(name, str) and isinstance(value, str) and bool(name) and "=" not in name and "\0" not in name + value
    )


def _words_of(command: object) -> tuple[str, ...]:
    """Validates the command of ``pipe_through()``, and returns it as a tuple of program and arguments."""
    if isinstance(command, str):
        words = _split(command)
    elif isinstance(command, list | tuple) and all(isinstance(word, str | bytes | os.PathLike) for word in command):
        words = list(map(os.fsdecode, command))
    elif isinstance(command, os.PathLike):
        words = [os.fsdecode(command)]
    else:
        hint = ": for a function, call map_partitions()" if callable(command) else ""
        raise UsageError(f"pipe_through() needs a command as a str or a list of words, got {command!r}{hint}")
    if not words or not words[0] or any("\0" in word for word in words):
        raise UsageError(
            f"pipe_through() needs the name of a program, and arguments without NUL characters, got {command!r}"
        )
    return tuple(words)


def _split(command: str) -> list[str]:
    """Splits a command as a shell would. Raises ``UsageError`` for bad quoting or an unquoted shell operator."""
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UsageError(f"invalid command: {command!r}: {str(error).lower()}: pass a list of words") from None
    # An operator that is quoted is a word like any other, as in tr '|' ','.
    if operator := next((word for word in words if word in _SHELL_OPERATORS and f" {word} " in f"{command} "), None):
        raise UsageError(
            f"pipe_through() uses no shell, so {operator} would be an argument: pass {['sh', '-c', command]}"
        )
    return words
