"""What is a library's, and so known by its name, and what is the user's own."""

import collections
import fractions
import functools
import json
import os
import sys
import types

import msgspec
import numpy
import pytest
from each import each

from mrcore.engine.aggregates.list_aggregates import TopK
from mrcore.engine.udf.installed import LibraryModules
from mrcore.moved import original_name


class Mine:
    def method(self):
        return self


@functools.wraps(json.dumps)
def poses_as_dumps(value):
    return value


JSON = vars(json).get("__version__", "")  # it has none from Python 3.15 on


@pytest.mark.parametrize(
    ("module", "version"),
    [
        ("json", JSON),
        ("json.decoder", JSON),
        ("builtins", ""),
        ("sys", ""),
        ("os.path", ""),
        ("numpy", numpy.__version__),
        ("numpy.linalg", numpy.__version__),
        ("msgspec.json", msgspec.__version__),
        ("mrcore.engine.udf.installed", "0.9.0"),
        (__name__, None),
        ("__main__", None),
        ("not.there", None),
        (None, None),
        (5, None),
    ],
)
def test_library_modules_report_their_versions(module, version, monkeypatch):
    if module == "__main__":  # pytest's own is a library's
        monkeypatch.setitem(sys.modules, "__main__", types.ModuleType("__main__"))
    assert LibraryModules().version(module) == version


@pytest.mark.parametrize("folder", ["site-packages", "dist-packages"])
def test_a_folder_for_packages_makes_a_library_and_any_other_does_not(folder, tmp_path, monkeypatch):
    module = types.ModuleType("some_thing")
    monkeypatch.setitem(sys.modules, "some_thing", module)
    module.__file__ = os.fspath(tmp_path / "lib" / folder / "some_thing.py")
    assert LibraryModules().version("some_thing") == ""
    module.__version__ = "1.2"
    assert LibraryModules().version("some_thing") == "1.2"
    module.__version__ = (1, 2)
    assert LibraryModules().version("some_thing") == ""
    module.__file__ = os.fspath(tmp_path / "lib" / "some_thing.py")
    assert LibraryModules().version("some_thing") is None


def test_a_user_file_named_like_a_library_is_user_code(tmp_path, monkeypatch):
    module = types.ModuleType("queue")
    module.__file__ = os.fspath(tmp_path / "queue.py")
    monkeypatch.setitem(sys.modules, "queue", module)
    assert LibraryModules().version("queue") is None


@each(
    ("value", "name"),
    [
        (json.dumps, "dumps"),
        (json.JSONDecoder.decode, "JSONDecoder.decode"),
        (int, "int"),
        (TopK, "TopK"),
        (fractions.Fraction.from_float.__func__, "Fraction.from_float"),
        (collections.OrderedDict, "OrderedDict"),
        (numpy.ndarray, "ndarray"),
        (type(iter([])), "list_iterator"),
    ],
)
def test_a_library_object_is_located_by_module_and_name(value, name):
    place = LibraryModules().place(value)
    assert place is not None and place[:2] == (original_name(value.__module__), name)


def inner_function_of_a_library():
    return collections.namedtuple("made", "a").__repr__


@each(
    "value",
    [
        Mine,
        Mine.method,
        test_library_modules_report_their_versions,
        lambda: 0,
        poses_as_dumps,
        5,
        None,
        collections.namedtuple("Made", "a"),
        inner_function_of_a_library(),
    ],
)
def test_a_user_object_has_no_library_location(value):
    assert LibraryModules().place(value) is None


def test_a_user_function_patched_into_a_library_is_user_code(monkeypatch):
    monkeypatch.setattr(json, "dumps", poses_as_dumps)
    assert LibraryModules().place(json.dumps) is None


def test_a_class_whose_attributes_raise_when_asked_for_is_not_found():
    class Meta(type):
        @property
        def method(cls):
            raise ZeroDivisionError

    class Strange(metaclass=Meta):
        pass

    Strange.__module__ = "json"
    Strange.__qualname__ = "Strange"

    def method():
        return 0

    method.__module__ = "json"
    method.__qualname__ = "Strange.method"
    json.Strange = Strange
    try:
        method = types.FunctionType(method.__code__, vars(json), "method")
        method.__module__ = "json"
        method.__qualname__ = "Strange.method"
        assert LibraryModules().place(method) is None
    finally:
        del json.Strange
