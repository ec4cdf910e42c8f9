"""Which functions are translated, where their source is found, and what is named for the others."""

import functools
import linecache
import re
import runpy
from importlib.machinery import ModuleSpec

import pytest
from translated_mappers import compared, defined, translation_of

from mrcore.engine.translation.assembler import Untranslatable

TEXT = "The cat, 3 1.5\n\xc9t\xe9 the -4 2\nthe\u3000END. 05 .25\n".encode()
GLOBALS = """\
import json, string
from string import digits
STOP = frozenset(["the"])
MUTABLE = {"the"}
MANY = frozenset(range(50_001))
LIMIT = 1
class Text(str): pass
SUBCLASS = Text(",")
def change():
    global LIMIT
"""


def method_with(body):
    indented = body.replace("\n", "\n  ")
    return [("map_record", defined(f"{GLOBALS}class Job:\n def map(self, line, ctx):\n  {indented}")["Job"]().map)]


def check_translated(steps):
    outcome, fallbacks = compared(steps, TEXT, "utf-8")
    assert (outcome.pairs > 0, outcome.errors, fallbacks) == (True, [], 0)


@pytest.mark.parametrize(
    "body",
    [
        "'''Counts\n words.'''\nfor word in line.lower().split():\n yield word.strip('.,'), 1",
        "for word in line.split():\n if word in STOP: continue\n yield word.strip(string.punctuation + digits), None",
        "name, *_, count, price = line.split()\nyield (name, int(count)), (float(price), True)",
        "total: float = 0\nfor field in line.split()[2:]:\n total += float(field)\nyield 'total', total",
        "word = ''\nfor word in line.split():\n yield word, 1\nyield word, 2",
        "if line.startswith(('#', 'The')):\n return\npair = line[:2], line[-1]\nyield pair",
        "return [(line, len(line)) for line in line.split() if 1 < len(line) <= 3]",
        "marks = 'Tt'\nyield line.strip(marks), 1",
        "yield digits.strip('0'), 1",
    ],
)
def test_a_mapper_of_the_subset_runs_without_cpython(body):
    check_translated(method_with(body))


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("yield line.replace('secret', '').upper(), 1", "a call of line.replace()"),
        ("yield json.loads(line), 1", "a call of json.loads()"),
        ("yield line, self.weight", "a use of self"),
        ("yield ctx.input.file, 1", "a use of ctx"),
        ("try: yield line, 1\nfinally: pass", "try"),
        ("yield line in MUTABLE, 1", "MUTABLE, which is a mutable set: use a frozenset"),
        ("yield len(line) in MANY, 1", "constants of more than 50,000 values or 1,000,000 characters"),
        ("yield line.strip(SUBCLASS), 1", "SUBCLASS, which is a value of type Text"),
        ("yield line, LIMIT", "LIMIT, which a function declares global or nonlocal"),
        ("a = 'T'; a += 'h'; yield line.strip(a), 1", "a, where a constant is needed"),
        ("yield line, missing", "missing, which is not defined"),
        ("yield line, digits\ndigits = 1", "digits, which may be unassigned"),
        ("yield line, len(line)\nlen = 1", "len, which is not the built-in"),
        ("yield line, int(line, 16)", "these arguments of int()"),
        ("yield line, 9223372036854775808", "a literal, which is an int of more than 64 bits"),
        ("yield '%s' % line, 1", "an operator other than + on text"),
        ("yield line[::-1], 1", "a slice with a step"),
        ("yield line, line.split()", "a list as a key or a value"),
        ("yield line", "a result that is not a (key, value) pair"),
        ("for letter in line: yield letter, 1", "a loop over something other than the result of split()"),
        ("return [(a, 1) for a in line.split() for line in line.split()]", "line, which may be unassigned"),
    ],
)
def test_the_first_other_construct_is_named_with_its_line(body, reason):
    with pytest.raises(Untranslatable, match=f"^{re.escape(reason)}$") as caught:
        translation_of(method_with(body))
    assert caught.value.line == GLOBALS.count("\n") + 3


def test_lambdas_of_one_line_closures_and_defaults_are_told_apart():
    def shifted(offset):
        return lambda line, factor=3, *, cut=2: (line[cut:], len(line) * factor + offset)

    for function in ("é" and (lambda x: (x, 1)), lambda x: (x, 1.0), lambda x: (x, True), shifted(1), shifted(2)):
        check_translated([("map", function)])


def test_built_in_functions_keep_their_type_errors():
    steps = [("flat_map", str.split), ("map", str.lower), ("key_by", len)]
    check_translated(steps)
    assert len(compared(steps, TEXT)[0].errors) == 3


def test_a_shadowed_built_in_and_a_wrapper_are_left_to_cpython():
    with pytest.raises(Untranslatable, match="int, which is not the built-in"):
        translation_of([("map", defined("int = abs\nf = lambda x: (x, int(x))")["f"])])

    @functools.wraps(lambda line: (line, 1))
    def wrapper(line):
        return wrapper.__wrapped__(line * 2)

    with pytest.raises(Untranslatable, match="a call"):
        translation_of([("map", wrapper)])


@pytest.mark.parametrize("edited", ["f = lambda x: (x, 1.0)", "f = lambda x: (x.lower(), 1)", "f = (", ""])
def test_a_function_whose_file_was_edited_is_left_to_cpython(tmp_path, edited):
    path = tmp_path / "job.py"
    path.write_text("f = lambda x: (x, 1)")
    steps = [("map", runpy.run_path(str(path))["f"])]
    check_translated(steps)
    path.write_text(edited)
    with pytest.raises(Untranslatable, match="source"):
        translation_of(steps)


def test_a_function_without_source_is_left_to_cpython():
    function = defined("f = lambda x: (x, 1)", "<gone>")["f"]
    del linecache.cache["<gone>"]
    with pytest.raises(Untranslatable, match="it has no source"):
        translation_of([("map", function)])


@pytest.mark.parametrize("length", [30, 2000])
def test_a_chain_whose_program_would_be_huge_is_refused(length):
    with pytest.raises(Untranslatable, match=r"more than|too deeply"):
        translation_of([*[("flat_map", lambda x: [x, x])] * length, ("key_by", len)])


def test_a_loader_that_cannot_decode_its_source_leaves_the_function_to_cpython(tmp_path):
    class Loader:
        def get_source(self, name):
            return b"\xe9".decode()  # as zipimport does with a module in Latin-1

    loader = Loader()
    module = {"__name__": "job", "__loader__": loader, "__spec__": ModuleSpec("job", loader)}
    exec(compile("f = lambda x: (x, 1)", str(tmp_path / "job.zip/job.py"), "exec"), module)
    with pytest.raises(Untranslatable, match="it has no source"):
        translation_of([("map", module["f"])])


def test_a_tuple_that_doubles_at_each_step_is_refused():
    with pytest.raises(Untranslatable, match="more than"):
        translation_of([("map", lambda x: (x, x))] * 40)


def test_a_cell_may_end_its_lines_with_carriage_returns():
    check_translated([("map", defined("a = 1\rb = 2\r\nc = 3\rf = lambda x: (x, c)")["f"])])


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("class Job:\n def map(self, line):\n  return tuple(map(int, line))\nf = Job().map", "a call of tuple()"),
        ("class Job:\n\tdef map(self, line):\n\t\treturn line, map(int, line)\nf = Job().map", "a call of map()"),
        ("if True:\n  def f(line):\n    return line, f(line[1:])", "a call of f()"),
        ("def make():\n def f(line):\n  return line, f(line[1:])\n return f\nf = make()", "a call of f()"),
        ("class Job:\n def map(self, line):\n  return line, self.__weight\nf = Job().map", "private name"),
        ("class Job:\n def map(self, __line):\n  return __line, 1\nf = Job().map", "private name"),
        ("def f(line):\n if line:\n  return line, f(line[1:])", "a call of f()"),
    ],
)
def test_a_function_that_was_not_edited_is_never_called_edited(text, reason):
    with pytest.raises(Untranslatable, match=re.escape(reason)):
        translation_of([("map", defined(text)["f"])])


@pytest.mark.parametrize(
    "text",
    [
        "class Job:\n def len(self, line):\n  return line, len(line)\nf = Job().len",
        "weight = 2\nclass Job:\n @staticmethod\n def weight(line):\n  return line, weight\nf = Job.weight",
    ],
)
def test_a_method_may_have_the_name_of_a_global_that_it_uses(text):
    check_translated([("map", defined(text)["f"])])
