"""The file of a task of users' functions: literals, lines, keyed lines, elements, and what is left of a failure."""

import ast
import base64
import contextlib
import os
import pickle
import subprocess
import sys

import pytest
from each import each

from mrcore.engine.parts import open_part
from mrcore.engine.python.literals import literal
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.python.user_code import Enough
from mrcore.engine.spec import PartWrite
from mrcore.errors import CorruptionError, SerializationError
from mrcore.formats.typed_text import find_named, parse_line, read_typed
from mrcore.kernels.python.chain import Chain
from mrcore.storage.outputs.partfile import file_check

LITERALS = [None, True, 5, -1.5, "a\tb", b"\0", (1, "x"), [1, [2]], {"k": (None, b"v")}, ()]
PICKLED = [{1}, 1 + 2j, float("inf"), [float("nan")], 1 << 20_000, frozenset(), range(2), bytearray(b"x")]


class Point:
    """A class with a name."""

    def __init__(self, x):
        self.x = x

    def __eq__(self, other):
        return self.x == other.x

    __hash__ = None


@each("value", LITERALS)
@each("marked", [False, True])
def test_a_literal_is_the_value_as_python_writes_it(value, marked):
    text = literal(value, marked)
    assert text.startswith(b"\\:") == marked
    assert b"\t" not in text
    assert parse_line(text, ("literal",)) == value


@each("value", PICKLED)
def test_a_value_without_a_literal_is_pickled(value):
    text = literal(value, marked=False)
    assert text.startswith(b"\\!")
    assert pickle.dumps(parse_line(text, ("int",))) == pickle.dumps(value)


def test_nesting_that_literal_eval_would_not_survive_is_a_pickle():
    deep = []
    for _ in range(30):
        deep = [deep]
    assert literal(deep, marked=False).startswith(b"\\!")
    with pytest.raises(ValueError, match="malformed"):
        ast.literal_eval(repr(float("inf")))  # the reason why floats are looked at


def test_an_object_refers_to_its_class_by_name():
    text = literal(Point(3), marked=False)
    assert Point.__module__.encode() in base64.b64decode(text[2:])
    assert text == literal(Point(3), marked=True)
    assert find_named("collections.abc", "Mapping.get") is __import__("collections.abc").abc.Mapping.get


def test_bytes_of_a_class_are_the_same_in_another_process(tmp_path):
    program = (
        "import sys; sys.path.insert(0, sys.argv[1]); from mrcore.engine.python.literals import dump_by_name\n"
        "if sys.argv[2] == 'import': from thing import Thing\n"
        "else: exec(open(sys.argv[1] + '/thing.py').read()); Thing.__module__ = 'thing'\n"
        "print(dump_by_name([Thing(), Thing]).hex())"
    )
    (tmp_path / "thing.py").write_text("class Thing:\n    x = 1\n")
    seen = [
        subprocess.run(
            [sys.executable, "-P", "-c", program, str(tmp_path), how],
            capture_output=True,
            check=True,
            env=os.environ | {"PYTHONHASHSEED": seed},
        ).stdout
        for how, seed in (("import", "0"), ("import", "1"), ("not", "2"))
    ]
    assert seen[0]
    assert seen[0] == seen[1] == seen[2]


@each(("module", "name"), [("nowhere_at_all", "X"), ("os", "nothing"), ("os", "path.nothing")])
def test_a_missing_name_is_reported_with_its_module(module, name):
    with pytest.raises(SerializationError, match=f"there is no {name} in module {module}"):
        find_named(module, name)


def test_a_lambda_has_no_name_and_travels_with_its_code():
    assert pickle.loads(base64.b64decode(literal(lambda: 5, marked=False)[2:]))() == 5


# ---- files -------------------------------------------------------------------------------


@contextlib.contextmanager
def output(path, types=(), **target):
    with open_part(os.fsencode(path), PartWrite(**target), sync=False, disk=None) as part:
        yield PythonOutput(part, 2, types)


def take(written, elements):
    Chain([], written.sink).push_all(elements, "test")


def test_written_pairs_round_trip_with_their_types(tmp_path):
    pairs = [("a\t", 1), ("b", "x"), (3, 2), ("c", None)]
    with output(tmp_path / "part") as written:
        take(written, pairs)
        written.finish()
    assert written.sink.types == ("str", "int")
    assert written.part.size == os.path.getsize(tmp_path / "part")
    assert list(read_typed(os.fsencode(tmp_path / "part"), written.sink.types)) == pairs


@pytest.mark.parametrize("how", [{}, {"form": "elements"}, {"form": "keyed lines"}], ids=str)
def test_the_checksum_of_a_part_matches_its_file_for_each_kind_of_output(tmp_path, how):
    with output(tmp_path / "part", **how) as written:
        take(written, [(1, 2), ("x" * 100_000, None)])
        written.finish()
    assert (written.part.size, written.part.check) == file_check(os.fsencode(tmp_path / "part"))


def test_types_that_are_given_hold_from_the_first_value(tmp_path):
    with output(tmp_path / "part", types=("str", "float")) as written:
        take(written, [(1, "1"), ("x", 2.5)])
        written.finish()
    assert (tmp_path / "part").read_bytes() == b"\\:1\t\\:'1'\nx\t2.5\n"


def test_enough_is_raised_at_the_limit_and_what_was_taken_stays(tmp_path):
    with output(tmp_path / "part", form="elements", limit=3) as written:
        with pytest.raises(Enough):
            take(written, range(10))
        written.finish()
    assert written.sink.records == 3


@pytest.mark.parametrize("how", [{}, {"form": "elements"}, {"form": "keyed lines"}], ids=str)
def test_a_failure_leaves_no_file(tmp_path, how):
    with pytest.raises(RuntimeError), output(tmp_path / "part", **how) as written:
        take(written, [(1, 2)])
        raise RuntimeError
    assert os.listdir(tmp_path) == []


def test_a_line_cut_short_is_damage(tmp_path):
    (tmp_path / "part").write_bytes(b"1\t2\n3")
    with pytest.raises(CorruptionError, match="byte 4: expected 2 columns, got 1"):
        list(read_typed(os.fsencode(tmp_path / "part"), ("int", "int")))
