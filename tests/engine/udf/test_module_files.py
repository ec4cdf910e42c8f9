"""Files of users' modules: what a program loaded is what its workers load, or the file is named."""

import importlib
import sys

import pytest
import xxhash

from mrcore.engine.udf.module_files import ModuleFinder, checks_of_modules, expect, module_finder
from mrcore.errors import SerializationError


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.setattr(sys, "meta_path", [one for one in sys.meta_path if not isinstance(one, ModuleFinder)])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    (tmp_path / "pack_of_mine").mkdir()
    for name in ("one_of_mine.py", "pack_of_mine/__init__.py", "pack_of_mine/inner.py"):
        (tmp_path / name).write_text("X = 1\n")
    yield tmp_path
    for name in [name for name in sys.modules if name.partition(".")[0] in ("one_of_mine", "pack_of_mine")]:
        del sys.modules[name]


def load(*names):
    importlib.invalidate_caches()
    return [importlib.import_module(name) for name in names]


def test_a_driver_knows_each_file_as_it_loaded_it(folder):
    module_finder()
    load("one_of_mine", "pack_of_mine.inner")
    (folder / "one_of_mine.py").write_text("X = 2\n")
    found = {path: check for path, check in checks_of_modules().items() if path.startswith(str(folder))}
    assert found == dict.fromkeys(
        (str(folder / name) for name in ("one_of_mine.py", "pack_of_mine/__init__.py", "pack_of_mine/inner.py")),
        xxhash.xxh3_128_hexdigest(b"X = 1\n"),
    )


def test_a_program_checksums_module_files_as_of_the_job_start(folder):
    load("one_of_mine")
    (folder / "one_of_mine.py").write_text("X = 2\n")
    assert checks_of_modules()[str(folder / "one_of_mine.py")] == xxhash.xxh3_128_hexdigest(b"X = 2\n")


@pytest.mark.parametrize("name", ["one_of_mine", "pack_of_mine", "pack_of_mine.inner"])
def test_a_worker_names_the_file_that_differs(folder, name):
    path = folder / (name.replace(".", "/") + ("/__init__.py" if name == "pack_of_mine" else ".py"))
    module_finder()
    expect({str(path): xxhash.xxh3_128_hexdigest(b"X = 1\n")})
    assert load(name)[0].X == 1
    del sys.modules[name]
    path.write_text("X = 2\n")
    with pytest.raises(SerializationError, match=rf"edited after the job started: {path}: rerun the whole job"):
        load(name)
    expect({})
    assert load(name)[0].X == 2


def test_installed_and_mrcore_modules_are_not_checked(folder):
    import json

    load("one_of_mine")
    found = checks_of_modules()
    assert not {json.__file__, pytest.__file__, sys.modules["mrcore.engine"].__file__} & set(found)


def test_a_deleted_module_file_has_no_checksum(folder):
    load("one_of_mine")
    (folder / "one_of_mine.py").unlink()
    assert str(folder / "one_of_mine.py") not in checks_of_modules()
