"""build_native.py: what is kept is used exactly as long as nothing changed that its bytes depend on."""

from __future__ import annotations

import importlib.util
import os
import sys
from pathlib import Path
from types import ModuleType

import pytest

pytest.importorskip("setuptools", reason="builds the package; what is installed runs without it")


def load() -> ModuleType:
    path = Path(__file__).resolve().parents[1] / "build_native.py"
    spec = importlib.util.spec_from_file_location("build_native", path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[spec.name] = module
    spec.loader.exec_module(module)
    return module


native = load()
KERNEL = native.Unit("fold", "fold.pyx", ("-O3",))
PLAIN = native.Unit("mr_fold", "mr_fold.c", ("-O3",))
RECIPE = native.Recipe(
    compile=("gcc",),
    link=("gcc", "-shared"),
    tools="gcc 12, Python 3.11",
    headers=(("mr_key", "mr_bytes"), ("mr_bytes", "1"), ("mr_other", "1")),
    declarations=(("fold", "1"), ("table", "1"), ("radix", "")),
    cython="3.1.0",
    directives=(("language_level", "3"),),
    shared="kernels.memoryviews",
)


@pytest.fixture(autouse=True)
def work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """A folder with two sources, and tools that write down what they were asked to make."""
    done: list[str] = []

    def call(command: list[str]) -> None:
        done.append("compile" if "-c" in command else "link")
        Path(command[-1]).write_text(" ".join(command))

    def translate(unit: object, recipe: object, path: str) -> None:
        done.append("translate")
        Path(path).write_text("C")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(native, "call", call)
    monkeypatch.setattr(native, "translate", translate)
    Path("fold.pyx").write_text("from kernels.table cimport Table\ncdef extern from 'mr_key.h': pass\ndef fold(): pass")
    Path("mr_fold.c").write_text('#include "base/mr_key.h"\nint fold;')
    return done


def test_unchanged_targets_are_not_rebuilt(work: list[str]) -> None:
    first = [native.build_object(unit, RECIPE)[0] for unit in (PLAIN, KERNEL)]
    assert work == ["compile", "translate", "compile"]
    work.clear()
    os.utime("fold.pyx", (1, 1))  # times say nothing, either way
    os.utime("mr_fold.c")
    again = [native.build_object(unit, RECIPE)[0] for unit in (PLAIN, KERNEL)]
    assert work == []
    assert [(made.path, made.seconds) for made in again] == [(made.path, 0.0) for made in first]


@pytest.mark.parametrize(
    ("changed", "plain", "kernel"),
    [
        ({"tools": "gcc 13, Python 3.11"}, True, ["compile"]),
        ({"compile": ("gcc", "-m32")}, True, ["compile"]),
        ({"headers": (("mr_key", "mr_bytes"), ("mr_bytes", "2"), ("mr_other", "1"))}, True, ["compile"]),
        ({"headers": (("mr_key", "mr_bytes"), ("mr_bytes", "1"), ("mr_other", "2"))}, False, []),
        ({"cython": "3.1.1"}, False, ["translate", "compile"]),
        ({"declarations": (("fold", "2"), ("table", "1"), ("radix", ""))}, False, ["translate", "compile"]),
        ({"declarations": (("fold", "1"), ("table", "2"), ("radix", ""))}, False, ["translate", "compile"]),
        ({"declarations": (("fold", "1"), ("table", "1"), ("radix", "2"))}, False, []),
        ({"directives": (("language_level", "2"),)}, False, ["translate", "compile"]),
        ({"shared": "kernels.views"}, False, ["translate", "compile"]),
    ],
    ids=[
        "tools",
        "command",
        "a header of a header",
        "another header",
        "Cython",
        "its own declarations",
        "those it cimports",
        "those it does not",
        "directive",
        "shared",
    ],
)
def test_a_changed_build_setting_rebuilds_its_dependents(
    work: list[str], changed: dict[str, object], plain: bool, kernel: list[str]
) -> None:
    for unit in (PLAIN, KERNEL):
        native.build_object(unit, RECIPE)
    for unit, expected in ((PLAIN, ["compile"] * plain), (KERNEL, kernel)):
        work.clear()
        native.build_object(unit, RECIPE._replace(**changed))
        assert work == expected
        work.clear()
        native.build_object(unit, RECIPE)  # and back: what was made before is still right
        assert work == []


def test_a_changed_source_or_flag_is_compiled(work: list[str]) -> None:
    for unit in (PLAIN, KERNEL):
        native.build_object(unit, RECIPE)
    work.clear()
    Path("mr_fold.c").write_text("int bend;")
    native.build_object(PLAIN, RECIPE)
    assert work == ["compile"]
    Path("fold.pyx").write_text("def bend(): pass")
    native.build_object(KERNEL, RECIPE)
    assert work == ["compile", "translate", "compile"]
    native.build_object(KERNEL._replace(flags=("-O1",)), RECIPE)
    assert work == ["compile", "translate", "compile", "compile"], "the C text is the same"


def test_declarations_of_one_name_are_told_apart_by_their_folders(work: list[str]) -> None:
    Path("text").mkdir()
    Path("text/fold.pyx").write_text("from kernels.base cimport _c")
    unit = KERNEL._replace(source="text/fold.pyx")
    declarations = {"base._c": "1", "shuffle._c": "1", "text.fold": "1"}

    def is_rebuilt(changed: dict[str, str]) -> bool:
        work.clear()
        native.build_object(unit, RECIPE._replace(declarations=tuple((declarations | changed).items())))
        return bool(work)

    assert is_rebuilt({})
    assert [name for name in declarations if is_rebuilt({name: "2"})] == ["base._c", "text.fold"]


def test_the_library_is_linked_again_when_csrc_changed(work: list[str]) -> None:
    def link() -> str:
        objects = [native.build_object(unit, RECIPE)[0] for unit in (PLAIN, KERNEL)]
        return str(native.link_library(objects, RECIPE).path)

    first = link()
    work.clear()
    assert (link(), work) == (first, [])
    Path("mr_fold.c").write_text("int bend;")
    assert link() != first
    assert work == ["compile", "link"]


def test_unfinished_build_outputs_are_not_used(work: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def dies(command: list[str]) -> None:
        Path(command[-1]).write_text("half")
        raise SystemExit("killed")

    with monkeypatch.context() as broken, pytest.raises(SystemExit, match="killed"):
        broken.setattr(native, "call", dies)
        native.build_object(PLAIN, RECIPE)
    assert os.listdir(native.STORE) == []
    made = native.build_object(PLAIN, RECIPE)[0]
    assert work == ["compile"]
    Path(made.path).write_bytes(b"")  # as after a loss of power
    native.build_object(PLAIN, RECIPE)
    assert work == ["compile", "compile"]


def test_the_store_does_not_grow_without_end() -> None:
    for version in range(3 * native.KEPT):
        native.build_object(PLAIN, RECIPE._replace(tools=str(version)))
    assert len(os.listdir(native.STORE)) == native.KEPT


def test_a_toolchain_is_identified_by_compiler_python_and_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    compiler = tmp_path / "cc"
    seen = []

    def look() -> None:
        seen.append(native.identify_tools([str(compiler)]))

    for version in ("1", "2"):
        compiler.write_text(f"#!/bin/sh\necho version {version} >&2\n")
        compiler.chmod(0o755)
        os.utime(compiler, (1, 1))
        look()
    os.utime(compiler, (2, 2))  # replaced by another build of one version
    look()
    monkeypatch.setenv("CPATH", "/include")
    look()
    monkeypatch.setattr(sys, "version", "3.99")
    look()
    assert len(set(seen)) == len(seen)
    look()
    assert seen[-1] == seen[-2]


def test_a_missing_compiler_is_reported_with_the_remedy() -> None:
    with pytest.raises(SystemExit, match=r"no-such-compiler: is not there: install gcc .* or name another in CC"):
        native.identify_tools(["no-such-compiler"])


def test_a_failing_compiler_is_reported_with_its_command() -> None:
    module = load()
    with pytest.raises(SystemExit, match=r"false ended with 1: false -O3 -c mr_fold\.c -o "):
        module.build_object(PLAIN, RECIPE._replace(compile=("false",)))
    assert os.listdir(module.STORE) == []
