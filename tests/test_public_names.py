"""``import mrcore as mr``: the names are there to look at before any of them is loaded; results show in a line."""

import pydoc
import subprocess
import sys

import pytest

import mrcore as mr


def test_dir_shows_what_is_public_and_nothing_else():
    shown = [name for name in dir(mr) if not name.startswith("__")]
    assert {"MapReduce", "read_text", "run", "Sum", "Local", "UserCodeError"} <= set(shown)
    assert set(shown) == set(mr.__all__) - {"__version__"} == set(mr._DEFINED_IN) - {"__version__"}


def test_dir_loads_no_submodule():
    script = "import sys, mrcore; dir(mrcore); print([m for m in sys.modules if m.startswith('mrcore')])"
    done = subprocess.run([sys.executable, "-P", "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout == "['mrcore']\n"


def test_help_documents_each_name():
    text = pydoc.plain(pydoc.render_doc(mr))
    missing = [name for name in mr._DEFINED_IN if name != "__version__" and name not in text.partition("FILE\n")[0]]
    assert missing == []
    assert "class MapReduce" in text and "read_text(" in text


def test_an_unknown_name_gets_a_suggestion():
    with pytest.raises(AttributeError, match="did you mean 'read_text'"):
        mr.read_txt  # noqa: B018


def test_importing_all_names_leaves_those_of_python_alone():
    names = {}
    exec("from mrcore import *", names)
    assert "col" in names and not {"len", "all", "datetime"} & names.keys()


def test_results_show_in_a_line(tmp_path):
    (tmp_path / "x").write_text("a b a\n")
    counts = mr.read_text(str(tmp_path / "x")).words().count()
    native = counts.write_tsv(str(tmp_path / "out"), reducers=2, executor=mr.Inline())
    assert repr(native).startswith("<JobResult: 2 records, 0.")
    assert repr(native).endswith(f", '{tmp_path}/out/part-00000' and 1 more>")

    class Lines(mr.MapReduce):
        def map(self, record, ctx):
            yield record, 1

    result = mr.run(Lines, str(tmp_path / "x"), executor=mr.Inline())
    assert repr(result).startswith("<JobResult: 1 record, 0.")
    assert repr(result).endswith(" s, in memory>")
    assert len(repr(result)) < 80
