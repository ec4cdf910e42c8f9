"""A value in a suggested command or option is quoted by ``mrcore.base.shell``, and by nothing else."""

import ast
import re

import pytest
from source_tree import nodes_in, python_files, read_tree

# These write shell syntax that is not advice. The repr of pipe_through() is part of stored fingerprints.
MAY_USE_SHLEX = {"mrcore/base/shell.py", "mrcore/engine/programs/pipe_through.py"}
TEXT_OPTIONS = "type|null|delimiter|thousands|eos|bos|store|field|select|sort|by|on|where|agg|pattern|table|key"
PROGRAMS = r"rm -r|chmod(?: -R)? [\w-]+|python|-files?|mrcore (?:doctor|inspect|convert|extract|run)(?: -o \S+)?"
# The text before a value that is a name, a path or data. "invalid --sort x" repeats the user's option.
BEFORE_A_VALUE = re.compile(rf"(?<!invalid )(?<![\w-])(?:--(?:{TEXT_OPTIONS})[ =]|(?:{PROGRAMS}) )['\"]?\Z")
# Values from a fixed set, and options that are repeated in an error or passed to a process without a shell.
NOT_ADVICE = {
    ("mrcore/cli/guesses/equivalents.py", "function"),
    ("mrcore/cli/guesses/equivalents.py", "COLUMNS"),
    ("mrcore/cli/jobs/bench_jobs.py", "arguments.field or 'text'"),
    ("mrcore/cli/rows/join.py", "declaration"),
}


def unquoted_values(text):
    """Yields the line and the code of each value that follows an option or a program in an f-string, unquoted."""
    for node in nodes_in(text):
        if type(node) is ast.JoinedStr:
            for before, value in zip(node.values, node.values[1:], strict=False):
                if type(before) is ast.Constant and BEFORE_A_VALUE.search(before.value):
                    code = ast.unparse(value.value)
                    if not re.match(r"quote(?:_path|_command)?\((?!shown|repr)", code) or value.conversion != -1:
                        yield value.lineno, code


@pytest.mark.parametrize(
    ("code", "is_found"),
    [
        ('f"write --type {name}=string"', True),
        ('f"write --null {text!r}"', True),
        ('f"write --null={quote(shown(text))}"', True),
        ('f"run: chmod -R go-w {shown(path)}"', True),
        ('f"write --null={quote(text)}"', False),
        ('f"invalid --sort {text}"', False),
    ],
)
def test_an_unquoted_value_is_found(code, is_found):
    assert bool(list(unquoted_values(code))) == is_found


def test_all_advice_is_quoted_in_one_way():
    faults = []
    for path, text in python_files(read_tree(), "mrcore/"):
        if path not in MAY_USE_SHLEX and re.search(r"shlex\.(?:quote|join)|from shlex", text):
            faults.append(f"{path}: shlex")
        faults += [f"{path}:{line}: {code}" for line, code in unquoted_values(text) if (path, code) not in NOT_ADVICE]
    assert faults == [], "quote these values with mrcore.base.shell"
