"""Modules that functions import only when they are called."""

import importlib
import sys

from mrcore.engine.udf.later_imports import imported_later


def test_deferred_imports_are_found_transitively_but_not_in_libraries(tmp_path, monkeypatch):
    files = {
        "first_of_mine.py": "import json\n\n\ndef f():\n    import later_a, later_b.inner as inner\n",
        "later_a.py": "'\\d is no escape'\nfrom later_b import (\n    other,\n    VALUE)\n"
        "from later_c import nothing  # a comment\n",
        "later_b/__init__.py": "",
        "later_b/inner.py": "from . import deep\nfrom .deep.down import X\n",
        "later_b/other.py": "",
        "later_b/unused.py": "",
        "later_b/deep/__init__.py": "from ..unnamed import Y\n",
        "later_b/deep/down.py": "",
        "later_b/unnamed.py": "",
        "json.py": "",
        "unused.py": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True, parents=True)
        (tmp_path / name).write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "first_of_mine", raising=False)
    importlib.import_module("first_of_mine")
    try:
        found = {path for path in imported_later([str(tmp_path)]) if path.startswith(str(tmp_path))}
    finally:
        del sys.modules["first_of_mine"]
    missing = {"first_of_mine.py", "json.py", "unused.py", "later_b/unused.py"}
    assert found == {str(tmp_path / name) for name in files if name not in missing}
