"""A test sees the modules that its file imports, and not the rest of the suite."""

import importlib
import sys

from loaded_modules import SuiteModules

SOURCES = {
    "toy_first": "import toy_helper\n",
    "toy_helper": "def later():\n    from toy_late import VALUE\n",
    "toy_late": "VALUE = 1\n",
    "toy_second": "",
}


def test_modules_are_hidden_and_come_back_as_the_same_objects(tmp_path, monkeypatch):
    for name, source in SOURCES.items():
        (tmp_path / f"{name}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    modules = {name: importlib.import_module(name) for name in SOURCES}
    suite = SuiteModules(f"{tmp_path}/")
    try:
        suite.keep_only([modules["toy_second"]])
        assert SOURCES.keys() & sys.modules.keys() == {"toy_second"}
        suite.keep_only([modules.pop("toy_first")])
        assert SOURCES.keys() & sys.modules.keys() == {"toy_first", "toy_helper", "toy_late"}
        assert sys.modules["toy_late"] is modules["toy_late"]
    finally:
        suite.keep_only([])


def test_no_other_test_module_is_loaded_while_this_one_runs():
    loaded = [name for name in sys.modules if name.startswith("tests.") and ".test_" in name]
    assert loaded == [__name__]
