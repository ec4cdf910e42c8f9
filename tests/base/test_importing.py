"""The finder of mrcore's modules gives what Python's own would, and never runs bytecode that Python would refuse."""

import importlib.util
import inspect
import os
import py_compile
import sys
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path

import pytest

import mrcore.kernels
from mrcore.base.importing import PackageFinder, install_finder
from mrcore.kernels import _library

pytestmark = pytest.mark.skipif(sys.flags.optimize or sys.pycache_prefix, reason="the finder leaves these to Python")


@pytest.fixture
def source(tmp_path):
    """A module with bytecode."""
    path = tmp_path / "toy.py"
    path.write_text("def answer():\n    return 1\n")
    compile_source(path)
    return path


def compile_source(path, mode=py_compile.PycInvalidationMode.TIMESTAMP, **options):
    py_compile.compile(str(path), doraise=True, invalidation_mode=mode, **options)


def load(path):
    spec = PackageFinder().find_spec("mrcore.toy", [str(path.parent)])
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_modules_and_packages_have_the_specs_of_pythons_finder():
    for name in "mrcore.errors", "mrcore.storage", "mrcore.nothing":
        specs = [finder.find_spec(name, mrcore.__path__) for finder in (PackageFinder(), PathFinder)]
        ours, theirs = [
            spec and (spec.name, spec.origin, spec.cached, spec.submodule_search_locations, spec.has_location)
            for spec in specs
        ]
        assert ours == theirs


def test_other_packages_are_left_to_python(source):
    assert PackageFinder().find_spec("mrcore_plugin.toy", [str(source.parent)]) is None


def test_current_bytecode_is_loaded_by_the_shortcut_and_has_its_source(source, monkeypatch):
    monkeypatch.setattr(SourceFileLoader, "get_code", None)
    assert inspect.getsource(load(source).answer) == source.read_text()


@pytest.mark.parametrize(("answer", "later_s"), [(2, 5), (22, 0)], ids=["another time", "another size"])
def test_an_edited_source_is_compiled_again(source, answer, later_s):
    written_s = source.stat().st_mtime
    source.write_text(f"def answer():\n    return {answer}\n")
    os.utime(source, (written_s + later_s, written_s + later_s))
    assert load(source).answer() == answer


def test_missing_empty_and_hashed_bytecode_is_left_to_python(source):
    bytecode = Path(importlib.util.cache_from_source(str(source)))
    bytecode.unlink()
    assert load(source).answer() == 1
    bytecode.write_bytes(b"")
    assert load(source).answer() == 1
    compile_source(source, py_compile.PycInvalidationMode.CHECKED_HASH)
    source.write_text("def answer():\n    return 2\n")
    assert load(source).answer() == 2


def test_bytecode_from_a_staging_folder_names_the_installed_file(source):
    for staged in "/staging/toy.py", f"/staging{source}":
        compile_source(source, dfile=staged)
        assert load(source).answer.__code__.co_filename == str(source)


def test_the_finder_is_installed_once_and_before_pythons():
    finder = install_finder()
    assert [each for each in sys.meta_path if isinstance(each, PackageFinder)] == [finder]
    assert sys.meta_path.index(finder) < sys.meta_path.index(PathFinder)


def test_each_kernel_is_a_module_of_the_one_library():
    package = Path(mrcore.__file__).parent
    stubs = [path.relative_to(package.parent).with_suffix("") for path in (package / "kernels").rglob("*.pyi")]
    assert len(stubs) > 50
    for name in [".".join(stub.parts) for stub in stubs]:
        kernel = importlib.import_module(name)
        assert (kernel.__name__, kernel.__file__) == (name, _library.__file__)
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("mrcore.kernels.nothing")
