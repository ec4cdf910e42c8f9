"""What we write ourselves of what goes by value: the same whichever release of cloudpickle is installed."""

import pickle
import traceback

import pytest
from each import each

from mrcore.engine.udf.by_value import dump_by_value


def copy_of(value):
    return pickle.loads(dump_by_value(value))


class Local:
    exec("def method(self, text):\n    return int(text)\n")


@each(
    ("function", "file", "line"),
    [
        (eval(compile("\n\nlambda text: int(text)", "/far/away.py", "eval")), "/far/away.py", 3),
        (eval("lambda text: (lambda: int(text))()"), "<string>", 1),
    ],
)
def test_code_keeps_its_file_and_line(function, file, line):
    with pytest.raises(ValueError, match="invalid literal") as caught:
        copy_of(function)("soon")
    last = traceback.extract_tb(caught.value.__traceback__)[-1]
    assert (last.filename, last.lineno) == (file, line)


def test_all_of_the_code_travels():
    function = eval("lambda a, /, b, *c, d=5, **e: (a, b, c, d, e, ..., 1 << 99, b'x', frozenset((1,)))")
    code = function.__code__
    copied = copy_of(function).__code__
    assert code == copied
    assert list(code.co_positions()) == list(copied.co_positions())
    assert code.co_exceptiontable == copied.co_exceptiontable


def test_methods_of_a_class_pickled_by_value_keep_their_file_name():
    Local.__module__ = "__main__"
    copied = copy_of(Local)
    assert copied.method.__code__.co_filename == Local.method.__code__.co_filename == "<string>"
    assert copied().method("7") == 7


def test_a_constant_that_no_compiler_makes_travels_too():
    function = eval("lambda: 12345")
    function.__code__ = function.__code__.replace(co_consts=(range(2), range(2)))  # wherever the compiler put it
    assert copy_of(function)() == range(2)
