"""Which functions are translated, where their source is found, and what is named for the others."""

import functools
import json
import linecache
import re
import runpy
from importlib.machinery import ModuleSpec

import pytest
from translated_mappers import compared, defined, translation_of

from mrcore.engine.translation.assembler import Untranslatable

TEXT = "The cat, 3 1.5\n\xc9t\xe9 the -4 2\nthe\u3000END. 05 .25\n".encode()
EXTRACT = "for a pattern with groups, use the dataset's extract(), which runs natively"
NO_RUN = "whose matches are not always the whole runs of one character class"
GLOBALS = r"""
import csv, functools, io, json, math, os, re, string
from string import digits
STOP = frozenset(["the"])
MUTABLE = {"the"}
NAMES = {"the": 1}
MANY = frozenset(range(50_001))
LIMIT = 1
WORD = re.compile(r"[\w']+")
REQUEST = re.compile(r"(\w+) (\w+)")
class Text(str): pass
SUBCLASS = Text(",")
def change():
    global LIMIT
def words(text, least=1, *, pattern=WORD):
    return [word.lower() for word in pattern.findall(text) if len(word) >= least]
def numbered(text):
    for word in text.split():
        yield word, len(word)
def number(text):
    try:
        return float(text)
    except ValueError:
        return None
def logged(text):
    try:
        yield text
    except BaseException:
        print("closed")
def shout(text):
    return text.upper()
@functools.cache
def cached(text):
    return text
class Base:
    least = 2
    stop = ["the"]
    def weigh(self, word, ctx): return len(word) * self.least
    @staticmethod
    def first(line): return line.split()[0]
    @classmethod
    def is_long(cls, word): return len(word) > cls.least
    @property
    def computed(self): return 1
"""


def method_with(body):
    indented = body.replace("\n", "\n  ")
    return [
        ("map_record", defined(f"{GLOBALS}class Job(Base):\n def map(self, line, ctx):\n  {indented}")["Job"]().map)
    ]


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
        "return [(word, 1) for word in line.split() for word in word.split('.')]",
        # calls
        "for word in words(line, least=2):\n yield word, self.weigh(word, ctx)",
        "yield self.first(line), (Base.first(line), self.is_long(line), number(line.split()[-1]))",
        "return numbered(line)",
        "yield from numbered(line)\nyield from [(line, 0)]",
        "for word, size in numbered(line):\n if size == 4: break\n yield word, size",
        "pairs = numbered(line)\nyield next(pairs)\nyield from pairs\nyield 'left', len(list(pairs))",
        "find = WORD.findall\nyield str.lower(line), len(find(line))",
        # try, conditional expressions and None
        "try:\n size = int(line.split()[2])\nexcept ValueError:\n ctx.counter('bad').add()\nelse:\n yield line, size",
        "assert line, 'empty'\nif len(line) > 99:\n raise ValueError(line)\nyield line, 1",
        "return [(line, 1)] if 'cat' in line else []",
        "yield None, 1 if 'cat' in line else 0.5",
        "previous = None\nfor word in line.split():\n yield (previous, word), 1\n previous = word",
        # sets, lists and attributes
        "for word in line.lower().split():\n yield word, (word in MUTABLE, word in self.stop, not MUTABLE)",
        "for word in self.stop:\n yield word, word in line.split()",
        # text
        "fields = line.split()\nfor at in range(len(fields) - 1):\n yield ' '.join(fields[at : at + 2]), 1",
        "yield '-'.join(word[0] for word in line.split()), f'{line.count(\"t\")}/{len(line) / 2}'",
        "yield line.replace('the', ''), (str(len(line)), math.isnan(len(line)), line.find('t'), line.index(' '))",
        "return [(word, word.isalpha()) for word in re.split(r'\\W+', re.sub('[.,]', '', line))]",
        "return [(ctx, 1) for ctx in re.findall('[a-z]+', line, re.I | re.A)]",
        # csv
        "for row in csv.reader([line], delimiter=' '):\n yield row[0], len(row)",
        "file = io.StringIO(line)\nreader = csv.reader(file)\nyield next(reader)[0], next(reader, None) is None",
    ],
)
def test_a_mapper_of_the_subset_runs_without_cpython(body):
    check_translated(method_with(body))


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("yield line.replace('secret', '').upper(), 1", "a call of upper()"),
        ("yield line, json.loads(line)", "the whole result of json.loads() as a key or a value"),
        ("yield json.loads(line, strict=False)['a'], 1", "these arguments of json.loads()"),
        ("yield os.path.basename(line), 1", "a call of os.path.basename()"),
        ("yield cached(line), 1", "a call of cached()"),
        ("yield words(line, 1, 2)[0], 1", "these arguments of words()"),
        ("yield line, self.weight", "self.weight, which is not defined"),
        ("yield line, self.computed", "self.computed, which is a property"),
        ("self.least += 1\nyield line, 1", "an assignment to an attribute or an item"),
        ("self.stop.append(line)\nyield line, 1", "a call of self.stop.append()"),
        ("yield line, line in NAMES", "NAMES, which is a value of type dict"),
        ("yield line, NAMES.get(line)", "a call of NAMES.get()"),
        ("for word in MUTABLE: yield word, 1", "a loop over a set"),
        ("yield line, range(3)", "a use of range() other than by a loop or list()"),
        ("yield next(logged(line)), 1", "a call of logged(), a generator with try, other than as the result"),
        ("yield REQUEST.match(line)[1], 1", f"a call of REQUEST.match(): {EXTRACT}"),
        ("yield re.search('a(.)', line)[1], 1", f"a call of re.search(): {EXTRACT}"),
        ("yield from REQUEST.findall(line)", f"a call of REQUEST.findall(): {EXTRACT}"),
        ("yield re.findall('a*', line)[0], 1", f"a call of re.findall(), {NO_RUN}"),
        ("yield re.findall('#a+', line)[0], 1", f"a call of re.findall(), {NO_RUN}"),
        ("yield re.findall(line, line)[0], 1", "a value that is not constant as a pattern"),
        ("yield re.findall('(', line)[0], 1", "a pattern that is not valid"),
        ("yield re.sub('a', r'\\n', line), 1", "these arguments of re.sub()"),
        ("yield next(csv.reader([line], 'unix'))[0], 1", "these arguments of csv.reader()"),
        ("yield next(csv.reader([line], quotechar='|'))[0], 1", "these arguments of csv.reader()"),
        ("yield ctx.input.file, 1", "a use of ctx"),
        ("try: yield line, 1\nfinally: pass", "try with finally"),
        ("yield len(line) in MANY, 1", "constants of more than 50,000 values or 1,000,000 characters"),
        ("yield line.strip(SUBCLASS), 1", "SUBCLASS, which is a value of type Text"),
        ("yield line, LIMIT", "LIMIT, which a function declares global or nonlocal"),
        ("a = 'T'; a += 'h'; yield line.strip(a), 1", "a value that is not constant as the characters to strip"),
        ("yield line, missing", "missing, which is not defined"),
        ("yield line, digits\ndigits = 1", "digits, which may be unassigned"),
        ("yield line, len(line)\nlen = 1", "len, which may be unassigned"),
        ("yield line, int(line, 16)", "these arguments of int()"),
        ("yield line, 9223372036854775808", "a literal, which is an int of more than 64 bits"),
        ("yield '%s %s' % (line, line), 1", "formatting with %: use an f-string"),
        ("yield line * 2, 1", "an operator other than + on text"),
        ("yield line[::-1], 1", "a slice with a step"),
        ("yield line, line.split()", "a list as a key or a value"),
        ("yield line", "a result that is not a (key, value) pair"),
        ("for letter in line: yield letter, 1", "a loop over the characters of a text"),
        ("return [(a, 1) for a in line.split() for line in line.split()]", "line, which may be unassigned"),
    ],
)
def test_the_first_other_construct_is_named_with_its_line(body, reason):
    with pytest.raises(Untranslatable, match=f"^{re.escape(reason)}$") as caught:
        translation_of(method_with(body))
    assert caught.value.line == GLOBALS.count("\n") + 3


def test_an_obstacle_in_a_called_function_has_the_line_and_the_name_of_that_function():
    with pytest.raises(Untranslatable, match=re.escape("a call of text.upper()")) as caught:
        translation_of(method_with("yield shout(line), 1"))
    assert GLOBALS.split("\n")[caught.value.line - 1].strip() == "return text.upper()"
    assert caught.value.function == "shout()"


def test_library_functions_are_recognized_by_what_they_are():
    steps = defined("from json import loads as parse\nSTEPS = [('map', parse), ('map', lambda row: (row['a'], 1))]")
    assert compared(steps["STEPS"], b'{"a": "x"}\n{"a": "y"}')[1] == 0
    check_translated([("flat_map", re.compile(r"\w+").findall), ("filter", str.isalpha), ("key_by", len)])
    imitation = "import functools, json\n@functools.wraps(json.loads)\ndef f(line): return line, 1"
    check_translated([("map", defined(imitation)["f"])])
    with pytest.raises(Untranslatable, match="this library function runs in Python"):
        translation_of([("map", json.dumps)])


@pytest.mark.parametrize("option", ["parse_float", "parse_constant", "object_hook"])
def test_a_replaced_json_decoder_is_left_to_cpython(monkeypatch, option):
    monkeypatch.setattr(json, "_default_decoder", json.JSONDecoder(**{option: str}))
    with pytest.raises(Untranslatable, match="whose decoder the program has replaced"):
        translation_of([("map", json.loads), ("map", lambda row: (row["a"], 1))])


def test_a_generator_does_not_read_ahead_in_an_iterator_that_is_used_again():
    body = "pairs = numbered(line)\nyield next(pair for pair in pairs)\nyield from pairs"
    outcome, fallbacks = compared(method_with(body), TEXT, "utf-8")
    assert (outcome.pairs, fallbacks) == (12, 3)


def test_calls_that_double_at_each_level_are_refused():
    functions = [f"def f{level}(x): return f{level + 1}(f{level + 1}(x))" for level in range(40)]
    with pytest.raises(Untranslatable, match="more than 1,000 calls"):
        translation_of([("map", defined("\n".join([*functions, "f40 = lambda x: x"]))["f0"])])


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
        return wrapper.__wrapped__(line).upper()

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
