"""Modules that were edited since they were loaded."""

import importlib
import os
import sys
import time

import pytest

from mrcore.executors.user_modules import UserModules


@pytest.fixture
def module(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(str(tmp_path))
    path = tmp_path / "module_of_mine.py"
    path.write_text("ANSWER = 1\n")
    yield path
    sys.modules.pop("module_of_mine", None)


def test_a_module_edit_is_detected_once_the_module_was_recorded(module):
    modules = UserModules()
    modules.note()
    assert not modules.are_edited()
    importlib.import_module("module_of_mine")
    modules.note()
    assert not modules.are_edited()
    os.utime(module, ns=(1, 1))
    assert modules.are_edited()
    modules.note()  # what is loaded is still the old one
    assert modules.are_edited()


def test_a_module_that_was_written_during_the_task_that_loaded_it_counts_as_edited(module):
    modules = UserModules()
    importlib.import_module("module_of_mine")
    now_ns = time.time_ns()
    os.utime(module, ns=(now_ns, now_ns))
    modules.note()
    assert modules.are_edited()


def test_a_deleted_module_counts_as_edited(module):
    importlib.import_module("module_of_mine")
    modules = UserModules()
    modules.note()
    module.unlink()
    assert modules.are_edited()


def test_a_user_module_below_the_python_prefix_does_not_count_as_installed(module, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(module.parent))
    monkeypatch.setattr(sys, "base_prefix", str(module.parent))
    importlib.import_module("module_of_mine")
    modules = UserModules()
    modules.note()
    module.unlink()
    assert modules.are_edited()


def test_installed_modules_are_left_out(module):
    modules = UserModules()
    modules.note()
    assert not {os.__file__, pytest.__file__} & set(modules._mtimes_ns)
