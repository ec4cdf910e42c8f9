"""A group that a regular expression repeats possessively must be atomic: ``(?>ab)*+``, and not ``(?:ab)*+``.

Both mean the same. But before 3.11.5, and so in Debian 12, Python keeps what a failed repetition of an ordinary group
has consumed (CPython's issue 100061), and ``(?:ab?c)*+`` matches all of ``aca``.
"""

import ast
import re

import pytest
from source_tree import Breach, breaches, python_files, read_tree

REPEATED_GROUP_END = r"\)(?:[*+?]|\{[0-9,]+\})\+"
TOKEN = re.compile(rf"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?>|\(|{REPEATED_GROUP_END}|\)", re.DOTALL)
NOT_PATTERNS = {"mrcore/storage/stores/http_client.py": "lists the characters that a URL may have"}


def literals(node):
    """Yields the line and the text of each literal. An f-string is one text, with a letter for each field."""
    if isinstance(node, ast.JoinedStr):
        yield node.lineno, "".join(part.value if isinstance(part, ast.Constant) else "x" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str | bytes):
        yield node.lineno, node.value if isinstance(node.value, str) else node.value.decode("latin-1")
    else:
        for child in ast.iter_child_nodes(node):
            yield from literals(child)


def repeats_ordinary_group(pattern):
    open_groups = []
    for token in TOKEN.findall(pattern):
        if token.startswith("("):
            open_groups.append(token)
        elif token.startswith(")"):
            opening = open_groups.pop() if open_groups else None
            if token != ")" and opening != "(?>":
                return True
    return False


def possessive_groups_are_atomic(tree):
    for path, text in python_files(tree):
        if re.search(REPEATED_GROUP_END, text):
            for line, literal in literals(ast.parse(text)):
                if repeats_ordinary_group(literal):
                    yield Breach(path, f"line {line}: repeats a group possessively; begin that group with (?>")


def test_this_repository_repeats_only_atomic_groups():
    assert breaches(possessive_groups_are_atomic, read_tree(), NOT_PATTERNS) == []


@pytest.mark.parametrize(
    ("source", "is_breach"),
    [
        (r'r"(?:ab?c)*+"', True),
        (r'rb"(?>a(b|c)++d)*+"', True),
        (r'rf"(?:{first}|[(?>])*+"', True),
        (r'r"(?:ab){2,}+"', True),
        (r'rf"(?>{first}|(?:a|\)))*+"', False),
        (r'r"(?:ab)*[)]*+\)++"', False),
    ],
)
def test_a_violation_of_the_possessive_group_rule_is_detected(source, is_breach):
    assert bool(breaches(possessive_groups_are_atomic, {"mrcore/a.py": source})) == is_breach
