"""Parses the values of Hadoop's options: commands, key fields and lists of paths."""

from __future__ import annotations

import glob
import os
import re

from mrcore.base.urls import is_url
from mrcore.errors import UsageError, shown
from mrcore.stages.hadoop.job import KeyField, Words

_WORD = re.compile(r"""'([^']*)'?|"([^"]*)"?|([^ '"]+)""")
_POSITION = r"([0-9]{1,9})(?:\.([0-9]{1,9}))?([nr]*)"
_KEY_FIELD = re.compile(f"{_POSITION}(?:,{_POSITION})?")
_BRACES = re.compile(r"\{([^{}]*)\}")
_ALTERNATIVES_MAX = 10_000  # the most paths into which a pattern with braces may expand


def words_of(command: str) -> Words:
    """Splits a command as Hadoop does: at spaces, and at both ends of a quoted string. Empty words are dropped."""
    return tuple([os.fsencode(word) for groups in _WORD.findall(command) if (word := "".join(groups))])


def key_fields_of(options: str) -> tuple[tuple[KeyField, ...], list[str]]:
    """Parses options such as ``-k2,2nr -k1,1``, and returns the key fields and the words that Hadoop ignores.

    Raises:
        ValueError: a ``-k`` option is invalid. The error's argument is that option.
    """
    key_specs: list[str] = []
    ignored: list[str] = []
    global_letters = ""
    words = iter(options.split())
    for word in words:
        if word in ("-n", "-r", "-nr"):
            global_letters += word
        elif word.startswith("-k") and (text := word[2:] or next(words, "")):
            key_specs.append(text)
        else:
            ignored.append(word)
    if options and not key_specs:
        key_specs = ["1"]
    return tuple([_key_field_of(text, global_letters) for text in key_specs]), ignored


def _key_field_of(text: str, global_letters: str) -> KeyField:
    """Parses the value of one ``-k`` option. ``global_letters`` (n, r) apply if it has no letters of its own."""
    if (match := _KEY_FIELD.fullmatch(text)) is None:
        raise ValueError(f"-k{text}")
    start_field, start_char, start_letters, end_field, end_char, end_letters = match.groups("")
    letters = start_letters + end_letters or global_letters
    field = KeyField(
        int(start_field), int(start_char or 1), int(end_field or 0), int(end_char or 0), "n" in letters, "r" in letters
    )
    if not field.start_field or not field.start_char:
        raise ValueError(f"-k{text}")
    return field


def path_of(text: str) -> str:
    """Converts a ``file:`` URL to a path, and returns any other path or URL unchanged."""
    return re.sub(r"^file:(?://(?:localhost)?)?(?=/)", "", text)


def input_paths_of(text: str) -> list[str]:
    """Splits an ``-input`` value at commas, expands its braces, and returns the resulting paths and patterns.

    Raises:
        UsageError: a path is empty, or the braces expand to too many paths.
    """
    if os.path.lexists(text):  # an existing path is taken literally, including commas and braces
        return [text]
    paths: list[str] = []
    for pattern in map(path_of, _split_at_commas(text)):
        if not pattern:
            raise UsageError(f"-input has an empty path: {shown(text)!r}: remove the comma")
        alternatives = list(dict.fromkeys(_expanded(pattern.replace("[^", "[!"))))
        # As with a wildcard, alternatives that do not exist are dropped.
        existing_paths = [path for path in alternatives if is_url(path) or next(glob.iglob(path), None) is not None]
        paths += existing_paths or alternatives[:1]
    return paths


def _split_at_commas(text: str) -> list[str]:
    """Splits ``text`` at the commas that are not inside braces."""
    pieces = [""]
    depth = 0
    for character in text:
        if character == "{":
            depth += 1
        elif character == "}":
            depth -= 1
        if character == "," and depth <= 0:
            pieces.append("")
        else:
            pieces[-1] += character
    return pieces


def _expanded(pattern: str) -> list[str]:
    """Expands every ``{a,b}`` in a pattern, innermost first, and returns all alternatives."""
    expanded: list[str] = []
    pending = [pattern]
    while pending:
        text = pending.pop()
        if (braces := _BRACES.search(text)) is None:
            expanded.append(text)
        else:
            pending += [text[: braces.start()] + word + text[braces.end() :] for word in reversed(braces[1].split(","))]
        if len(expanded) > _ALTERNATIVES_MAX:
            raise UsageError(f"braces expand to more than {_ALTERNATIVES_MAX:,} paths: {shown(pattern)}: use * or ?")
    return expanded
