"""Fingerprints of functions that reach code through imports in their bodies, or through computed names."""

import contextlib
import importlib
import importlib.machinery
import importlib.util
import sys
import types

import pytest

from mrcore.engine.python.fingerprint import fingerprint_of, loaded_fingerprint_of
from mrcore.engine.udf.installed import is_installed
from mrcore.engine.udf.job_file import JobFile, load_job_file
from mrcore.engine.udf.sibling_imports import set_up, shadowing

WEIGHT = "def weight():\n    return 1\n"
EDITED = "def weight():\n    return 'old'\n"  # each test replaces 'old' by 'new' in all files
UNRELATED = "\ndef late_step():\n    return 'before'\n"


@contextlib.contextmanager
def loaded_job(folder, files):
    """Writes the files, and loads ``the_job.py`` as ``mrcore run`` does. Afterwards, forgets the modules."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    path = folder / "the_job.py"
    modules_before = set(sys.modules)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "argv", [])
        patch.setattr(sys, "dont_write_bytecode", True)
        patch.setattr(sys, "path", [*[entry for entry in sys.path if entry.startswith(sys.base_prefix)], str(folder)])
        importlib.invalidate_caches()
        file = JobFile("the_job", str(path), path.read_bytes(), (), str(folder), shadowing(str(folder), sys.path))
        try:
            yield load_job_file(file)
        finally:
            set_up("", ())
            for name in set(sys.modules) - modules_before:
                if not is_installed(getattr(sys.modules[name], "__file__", None) or ""):
                    sys.modules.pop(name)


def fingerprint_in(folder, files, old="", new=""):
    with loaded_job(folder, {name: text.replace(old, new) for name, text in files.items()}) as job:
        return fingerprint_of(job.step)


def job_with(body, top="", **others):
    """Returns the files of a job whose function ``step`` has a body. In the names of ``others``, ``_S_`` is a slash."""
    files = {f"{name.replace('_S_', '/')}.py": text for name, text in (others or {"aid": EDITED}).items()}
    return files | {"the_job.py": f"{top}\ndef step(name='weight', module='aid'):\n    {body}\n{UNRELATED}"}


PACKAGE = {"kit_S___init__": "", "kit_S_aid": EDITED}
REGISTRY = "TABLE = {}\ndef register(f):\n    TABLE['f'] = f\ndef weight():\n    return TABLE['f']()\n"
REGISTERS = "import aid\n@aid.register\ndef mine():\n    return 'old'"
SETTING = "VALUE = None\ndef weight():\n    return VALUE\n"

IN_OTHER_FILES = {
    "import": job_with("import aid; return aid.weight()"),
    "from import": job_with("from aid import weight; return weight()"),
    "constant": job_with("from aid import VALUE; return VALUE", aid="VALUE = 'old'"),
    "nested function": job_with("def inner():\n        import aid\n        return aid.weight()\n    return inner()"),
    "method": job_with("return A().f()", "class A:\n def f(self):\n  import aid\n  return aid.weight()"),
    "attribute set by setup": job_with(
        "a = A(); a.setup(); return a.f()",
        "class A:\n def setup(self):\n  import aid\n  self.aid = aid\n def f(self):\n  return self.aid.weight()",
    ),
    "transitive": job_with("import one; return one.weight()", one="from aid import weight", aid=EDITED),
    "transitive in a function": job_with(
        "return one.f()", "import one", one="def f():\n import aid\n return aid.weight()", aid=EDITED
    ),
    "submodule": job_with("import kit.aid; return kit.aid.weight()", **PACKAGE),
    "submodule by from": job_with("from kit import aid; return aid.weight()", **PACKAGE),
    "submodule of a loaded package": job_with(
        "from kit import aid as a; return kit.aid.weight()", "import kit", **PACKAGE
    ),
    "namespace package": job_with("from kit import aid; return aid.weight()", kit_S_aid=EDITED),
    "star": job_with(
        "import one; return one.aid.weight()",
        one="from kit import *",
        kit_S___init__="__all__ = ['aid']",
        kit_S_aid=EDITED,
    ),
    "relative": job_with(
        "return f()",
        "from kit.one import f",
        kit_S_one="def f():\n from .aid import weight\n return weight()",
        **PACKAGE,
    ),
    "relative to a loaded module": job_with(
        "return f()",
        "from kit import f, aid",
        kit_S___init__="def f():\n from . import aid\n return aid.weight()",
        kit_S_aid=EDITED,
    ),
    "name of a standard module": job_with("import colorsys; return colorsys.weight()", colorsys=EDITED),
    "name of a global": job_with("from aid import weight; return weight()", "aid = 1"),
    "extended path": job_with(
        "sys.path.append(os.path.join(os.path.dirname(__file__), 'lib')); import aid; return aid.weight()",
        "import os, sys",
        lib_S_aid=EDITED,
    ),
    "literal import_module": job_with("return importlib.import_module('aid').weight()", "import importlib"),
    "computed import_module": job_with("return importlib.import_module(module).weight()", "import importlib"),
    "renamed import_module": job_with("return load(module).weight()", "from importlib import import_module as load"),
    "import_module renamed in the body": job_with(
        "from importlib import import_module as f; return f(module).weight()"
    ),
    "import_module with a prefix": job_with(
        "return importlib.import_module(f'kit.{module}').weight()", "import importlib", **PACKAGE
    ),
    "import_module with a format": job_with("return __import__('{}id'.format('a')).weight()"),
    "import_module with join": job_with("return __import__('i'.join('ad')).weight()"),
    "relative import_module": job_with(
        "return importlib.import_module('.aid', 'kit').weight()", "import importlib", **PACKAGE
    ),
    "computed submodule": job_with(
        "return importlib.import_module(NAME).weight()", "import importlib\nNAME = 'kit.aid'", kit_S_aid=EDITED
    ),
    "computed in an imported module": job_with(
        "import one; return one.f(module)", one="def f(name):\n return __import__(name).weight()", aid=EDITED
    ),
    "name for a library": job_with("return pydoc.locate('aid.weight')()", "import pydoc"),
    "name in a package": job_with("return pydoc.locate('kit.aid.weight')()", "import pydoc", **PACKAGE),
    "name in settings": job_with(
        "return pydoc.locate(ALL['f'])()", "import pydoc\nALL = {'f': 'aid.weight', 'g': [1]}"
    ),
    "name in an imported module": job_with(
        "import one; return one.f()", one="import pydoc\ndef f():\n return pydoc.locate('aid.weight')()", aid=EDITED
    ),
    "entry point": job_with(
        "return EntryPoint('a', A.target, 'b').load()()",
        "from importlib.metadata import EntryPoint\nclass A:\n target = 'aid:weight'",
    ),
    "find_spec": job_with(
        "spec = util.find_spec('aid'); spec.loader.exec_module(m := util.module_from_spec(spec)); return m.weight()",
        "from importlib import util",
    ),
    "__import__": job_with("return __import__('aid').weight()"),
    "__import__ with a list": job_with("return __import__('kit', fromlist=['aid']).aid.weight()", **PACKAGE),
    "getattr": job_with("return getattr(aid, name)()", "import aid"),
    "getattr of a reexport": job_with(
        "return getattr(one, name)()", "import one", one="from aid import weight", aid=EDITED
    ),
    "getattr of a submodule": job_with("return getattr(kit.aid, name)()", "import kit.aid", **PACKAGE),
    "getattr of a package": job_with("return getattr(kit, module).weight()", "import kit.aid", **PACKAGE),
    "getattr in a closure": job_with("return f(name)", "import aid\nf = (lambda m: lambda n: getattr(m, n)())(aid)"),
    "vars": job_with("return vars(aid)[name]()", "import aid"),
    "__dict__": job_with("return aid.__dict__[name]()", "import aid"),
    "attrgetter": job_with("return operator.attrgetter(name)(aid)()", "import aid, operator"),
    "methodcaller": job_with("return operator.methodcaller(name)(aid)", "import aid, operator"),
    "module __getattr__": job_with(
        "return aid.weight()",
        "import aid",
        aid="def __getattr__(name):\n if name != 'weight':\n  raise AttributeError\n return lambda: 'old'",
    ),
    "argument": job_with("return call(aid)", "import aid\ndef call(m):\n return m.weight()"),
    "default": job_with("return call()", "import aid\ndef call(m=aid):\n return m.weight()"),
    "container": job_with("return ALL[0].weight()", "import aid\nALL = [aid]"),
    "class attribute": job_with("return A.m.weight()", "import aid\nclass A:\n m = aid"),
    "partial": job_with("return f()", "import aid, functools\nf = functools.partial(lambda m: m.weight(), aid)"),
    "local": job_with("m = aid; return getattr(m, name)()", "import aid"),
    "literal sys.modules": job_with("return sys.modules['aid'].weight()", "import aid, sys"),
    "globals of a helper": job_with(
        "return aid.f(name)", "import aid", aid=EDITED + "def f(n):\n return globals()[n]()"
    ),
}
IN_THE_JOB_FILE = {
    "globals": job_with("return globals()[name]()", EDITED, aid=""),
    "eval": job_with("return eval(name + '()')", EDITED, aid=""),
    "exec": job_with("out = []; exec(f'out.append({name}())'); return out[0]", EDITED, aid=""),
    "eval of an imported module": job_with("return eval('aid.weight()')", "import aid"),
    "__globals__": job_with("return step.__globals__[name]()", EDITED, aid=""),
    "own module": job_with("return getattr(sys.modules[__name__], name)()", "import sys\n" + EDITED, aid=""),
    "computed sys.modules": job_with("return sys.modules[module].weight()", "import aid, sys"),
    "subclasses": job_with("return A.__subclasses__()[0].x", "class A: pass\nclass B(A):\n x = 'old'", aid=""),
    "unpicklable global": job_with("return next(TEXTS)", "TEXTS = (text for text in ['old'])", aid=""),
}
BY_VALUE = {
    "registry behind an import": job_with("from aid import weight; return weight()", REGISTERS, aid=REGISTRY),
    "registry behind getattr": job_with("return getattr(aid, name)()", REGISTERS, aid=REGISTRY),
    "setting behind an import": job_with(
        "import aid; return aid.weight()", "import aid\naid.VALUE = 'old'", aid=SETTING
    ),
    "setting behind getattr": job_with("return getattr(aid, name)()", "import aid\naid.VALUE = 'old'", aid=SETTING),
    "weak registry": job_with(
        "return ALL[name]()", EDITED + "import weakref\nALL = weakref.WeakValueDictionary(weight=weight)", aid=""
    ),
    "wrapper that pickles by name": job_with(
        "return weight()",
        "class W:\n def __init__(self, f):\n  self.f = f\n def __call__(self):\n  return self.f()\n"
        " def __reduce__(self):\n  return 'weight'\n@W\n" + EDITED,
        aid="",
    ),
    "getattr of an object": job_with(
        "return getattr(B(), name)()", "class A:\n def weight(self):\n  return 'old'\nclass B(A): pass", aid=""
    ),
    "cached_property": job_with(
        "return A().x", "import functools\nclass A:\n @functools.cached_property\n def x(self):\n  return 'old'", aid=""
    ),
}
CASES = IN_OTHER_FILES | IN_THE_JOB_FILE | BY_VALUE


@pytest.mark.sampled(3)
@pytest.mark.parametrize("case", CASES)
def test_an_edit_of_reachable_code_changes_the_fingerprint(case, tmp_path):
    with loaded_job(tmp_path, CASES[case]) as job:
        before = fingerprint_of(job.step)
        assert job.step() == "old"
    assert fingerprint_in(tmp_path, CASES[case], "'old'", "'new'") != before


@pytest.mark.sampled(3)
@pytest.mark.parametrize("case", IN_OTHER_FILES | BY_VALUE)
def test_the_fingerprint_does_not_depend_on_the_folder_or_on_what_is_loaded(case, tmp_path):
    with loaded_job(tmp_path / "other", CASES[case]) as job:
        job.step()
        after_call = fingerprint_of(job.step)
    assert fingerprint_in(tmp_path / "first", CASES[case]) == after_call


@pytest.mark.sampled(3)
@pytest.mark.parametrize("case", IN_OTHER_FILES | BY_VALUE)
def test_an_edit_of_another_function_of_the_job_file_keeps_the_fingerprint(case, tmp_path):
    assert fingerprint_in(tmp_path, CASES[case]) == fingerprint_in(tmp_path, CASES[case], "'before'", "'after'")


@pytest.mark.parametrize(
    "case", ["import", "getattr", "literal import_module", "import_module with a prefix", "globals"]
)
def test_comments_and_unrelated_files_do_not_count(case, tmp_path):
    commented = {name: f"# a comment\n\n{text}" for name, text in CASES[case].items()}
    assert fingerprint_in(tmp_path, CASES[case]) == fingerprint_in(tmp_path, commented | {"other.py": WEIGHT})


def test_values_that_vary_between_runs_do_not_count_in_a_module_that_counts_by_its_file(tmp_path):
    aid = f"import os\nSTART = os.urandom(8)\ndef log():\n    return START\n{WEIGHT}"
    for files in (job_with("return getattr(aid, name)()", "import aid", aid=aid), job_with("import aid", aid=aid)):
        assert fingerprint_in(tmp_path, files) == fingerprint_in(tmp_path, files)


@pytest.mark.parametrize(
    ("body", "top"),
    [
        ("return aid.weight(), aid.__file__", "import aid"),
        ("return aid.weight() if aid is not None and aid else 0", "import aid"),
        ("aid.count = 1", "import aid"),
        ("return weight()", "from aid import weight"),
        ("import json, os.path, missing_library; from numpy import zeros", ""),
        ("return importlib.import_module('json'), __import__('os')", "import importlib"),
        ("return getattr(name, module), getattr(json, name), vars(name)", "import json"),
        ("return name.eval(), name.modules, 'json' in sys.modules, sys.path", "import sys"),
        ("return LOG, 'aid.bad_rows', 'aid.txt', 'the_job.step'", "import logging\nLOG = logging.getLogger('aid')"),
        ("return 'json.loads', 'www.example.org', 'a:b'", ""),
        ("return eval(name)", "def eval(text):\n    return text"),
        (
            "return A(1), B",
            "import dataclasses, typing\nT = typing.TypeVar('T')\nB = typing.NewType('B', int)\n"
            "@dataclasses.dataclass\nclass A(typing.Generic[T]):\n    x: T",
        ),
    ],
)
def test_ordinary_code_keeps_the_fingerprint_of_earlier_releases(body, top, tmp_path):
    with loaded_job(tmp_path, job_with(body, top)) as job:
        assert fingerprint_of(job.step) == loaded_fingerprint_of(job.step)


def test_a_module_without_a_file_counts_by_its_functions(monkeypatch):
    def fingerprint_with(source):
        notebook = types.ModuleType("notebook")
        monkeypatch.setitem(sys.modules, "notebook", notebook)
        exec(f"{source}def step(name):\n    return globals()[name]()", vars(notebook))
        return fingerprint_of(notebook.step)

    assert fingerprint_with(WEIGHT) == fingerprint_with(WEIGHT) != fingerprint_with(EDITED)


def test_a_package_that_only_an_import_hook_finds_counts(tmp_path, monkeypatch):
    """An editable install of setuptools adds such a hook."""

    class Finder:
        def find_spec(self, name, path=None, target=None):
            if name == "kit":
                return importlib.util.spec_from_file_location(name, tmp_path / "a-checkout/src/__init__.py")
            return None

    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path, Finder()])
    files = job_with("from kit.aid import weight", other="") | {
        "a-checkout/src/__init__.py": "",
        "a-checkout/src/aid.py": EDITED,
    }
    assert fingerprint_in(tmp_path, files) != fingerprint_in(tmp_path, files, "'old'", "'new'")


def test_an_extension_module_counts_by_its_bytes(tmp_path, monkeypatch):
    name = f"fast{importlib.machinery.EXTENSION_SUFFIXES[0]}"
    files = job_with("import fast") | {name: "old"}
    assert fingerprint_in(tmp_path, files) != fingerprint_in(tmp_path, files, "old", "new")
    extension = types.ModuleType("fast")
    extension.__file__ = str(tmp_path / name)
    extension.Counter = type("Counter", (), {"__module__": "fast"})
    monkeypatch.setitem(sys.modules, "fast", extension)
    before = fingerprint_of(extension.Counter)
    (tmp_path / name).write_text("rebuilt")
    assert fingerprint_of(extension.Counter) != before


@pytest.mark.parametrize(
    ("aid", "was_fingerprinted"),
    [(EDITED, False), (SETTING + "VALUE2 = 'old'", False), (SETTING + "VALUE = str('old')", True)],
)
def test_a_module_that_was_edited_after_its_import_changes_the_fingerprint(aid, was_fingerprinted, tmp_path):
    """Workers import the edited file, although the driver holds the old objects."""
    files = job_with("return one.f()", "import one", one="import aid\ndef f():\n return aid.weight()", aid=aid)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            sys, "meta_path", [finder for finder in sys.meta_path if isinstance(finder, type)]
        )  # as in a script
        before = fingerprint_in(tmp_path, files)
        with loaded_job(tmp_path, files) as job:
            if was_fingerprinted:
                assert fingerprint_of(job.step) == before
            (tmp_path / "aid.py").write_text(aid.replace("'old'", "'new'"))
            assert fingerprint_of(job.step) != before
