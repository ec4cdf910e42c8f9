"""Users' modules that a worker on another machine does not see, or sees in another version."""

import importlib
import os
import sys

import pytest

from mrcore.distributed.sent_modules import SentModule, as_on_driver, modules_of, place_modules
from mrcore.errors import ProtocolError
from mrcore.storage.inputs.blobs import BlobStore, name_of_file


@pytest.fixture
def project(tmp_path, monkeypatch):
    """A folder with a module and a package, both loaded, and the store that has their blobs."""
    folder = tmp_path / "project"
    (folder / "tools_of_mine").mkdir(parents=True)
    (folder / "helper_of_mine.py").write_text("NAME = 'first'\n")
    (folder / "tools_of_mine" / "__init__.py").write_text("")
    (folder / "tools_of_mine" / "hammer.py").write_text("SIZE = 3\n")
    monkeypatch.syspath_prepend(str(folder))
    for name in ("helper_of_mine", "tools_of_mine.hammer"):
        importlib.import_module(name)
    yield os.fsencode(folder)
    for name in ("helper_of_mine", "tools_of_mine", "tools_of_mine.hammer"):
        sys.modules.pop(name, None)


def sent(project, tmp_path):
    """The modules, and a worker's blobs."""
    (tmp_path / "blobs").mkdir()
    store = BlobStore(os.fsencode(tmp_path / "blobs"), 1 << 20)

    def blob_of(path):
        with open(path, "rb") as file:
            data = file.read()
        store.put(name_of_file(path), data)
        return name_of_file(path), len(data)

    modules = [module for module in modules_of([project], blob_of) if module.place == project]
    assert [module.name for module in modules] == [
        b"helper_of_mine.py",
        b"tools_of_mine/__init__.py",
        b"tools_of_mine/hammer.py",
    ]
    return modules, store


def test_folders_with_the_same_files_are_used_as_they_are(project, tmp_path):
    modules, store = sent(project, tmp_path)
    places = place_modules(os.fsencode(tmp_path), [b"/nowhere", project], modules, store.path)
    assert places[0] == project and b"/nowhere" not in places


def test_other_folders_are_made_from_what_the_driver_has_sent(project, tmp_path):
    modules, store = sent(project, tmp_path)
    with open(os.path.join(project, b"helper_of_mine.py"), "w") as file:
        file.write("NAME = 'other'\n")
    place = place_modules(os.fsencode(tmp_path), [project], modules, store.path)[0]
    assert place != project
    with open(os.path.join(place, b"helper_of_mine.py")) as file:
        assert file.read() == "NAME = 'first'\n"
    assert os.path.exists(os.path.join(place, b"tools_of_mine/hammer.py"))
    traceback = f'  File "{os.fsdecode(place)}/helper_of_mine.py", line 1, in f'
    assert as_on_driver(traceback) == f'  File "{os.fsdecode(project)}/helper_of_mine.py", line 1, in f'
    assert place_modules(os.fsencode(tmp_path), [project], modules, store.path)[0] == place


def test_a_module_stays_in_its_folder(tmp_path):
    module = SentModule(b"/nowhere", b"../../other.py", "0" * 64, 5)
    with pytest.raises(ProtocolError, match="outside of its directory"):
        place_modules(os.fsencode(tmp_path), [b"/nowhere"], [module], lambda name: b"")
    with pytest.raises(ProtocolError, match="outside of the module directory"):
        module = SentModule(b"/../nowhere", b"other.py", "0" * 64, 5)
        place_modules(os.fsencode(tmp_path), [b"/../nowhere"], [module], lambda name: b"")
