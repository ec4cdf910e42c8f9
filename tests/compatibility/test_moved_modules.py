"""The names that modules had in earlier releases, which pickles and programs use, lead to today's classes."""

import importlib
import pickle

import pytest

import mrcore as mr
from mrcore import moved
from mrcore.engine.functions import elements, row_functions
from mrcore.engine.shuffle.least_keys import LeastKeys
from mrcore.engine.udf.installed import LibraryModules
from mrcore.streaming.operators import row_windows


def test_a_pickle_that_names_an_old_module_has_the_class_of_today():
    assert pickle.loads(b"cmrcore.engine.value_aggregates\nQuantile\n.") is mr.Quantile
    assert importlib.import_module("mrcore.streaming.row_windows") is row_windows
    assert row_windows.__spec__.name == "mrcore.streaming.operators.row_windows"


@pytest.mark.parametrize("name", ["files.cut.Cut", "files.identity.Position", "listen.listener.Listener"])
def test_pickled_cuts_and_sources_have_the_classes_of_today(name):
    package, module, cls = name.split(".")
    today = getattr(importlib.import_module(f"mrcore.connectors.{package}.{module}"), cls)
    assert pickle.loads(f"cmrcore.streaming.sources.{module}\n{cls}\n.".encode()) is today


def test_a_renamed_or_merged_module_is_the_one_of_today():
    for old, new in (moved.RENAMED_MODULES | moved.MERGED_MODULES).items():
        if old not in moved.SPLIT_PACKAGES:
            assert importlib.import_module(old) is importlib.import_module(new)


def test_a_moved_class_keeps_its_old_module_in_pickles_and_fingerprints():
    for dotted_name, old_module in moved.MOVED_DEFINITIONS.items():
        module, _, name = dotted_name.rpartition(".")
        today = getattr(importlib.import_module(module), name)
        assert pickle.loads(f"c{old_module}\n{name}\n.".encode()) is today
        assert LibraryModules().place(today)[:2] == (moved.original_name(old_module), name)


def test_each_module_has_one_first_name():
    """A module that goes back to an earlier name would send ``original_name`` round in a circle."""
    for old, new in moved.RENAMED_MODULES.items():
        assert moved.original_name(new) == moved.original_name(old)


def test_a_package_that_is_gone_has_its_names_and_its_modules():
    assert pickle.loads(b"cmrcore.plan.functions\nTokensOf\n.") is elements.TokensOf
    for module in ("mrcore.plan.functions.row_functions", "mrcore.plan.row_functions"):
        assert pickle.loads(f"c{module}\nCondition\n.".encode()) is row_functions.Condition
    assert moved.original_name(elements.__name__) == "mrcore.plan.functions"
    assert moved.original_name(row_functions.__name__) == "mrcore.plan.row_functions"


def test_a_module_that_moved_twice_answers_to_its_first_name(monkeypatch):
    monkeypatch.setitem(moved.RENAMED_MODULES, "mrcore.engine.rows.earlier", "mrcore.version")
    monkeypatch.setattr(moved, "original_name", moved.original_name.__wrapped__)  # without the cache
    assert importlib.import_module("mrcore.engine.earlier") is importlib.import_module("mrcore.version")
    assert moved.original_name("mrcore.version") == "mrcore.engine.earlier"


@pytest.mark.parametrize("name", ["mrcore.engine.nothing", "mrcore.storage.moments", "mrcore.nothing"])
def test_other_names_are_not_found(name):
    with pytest.raises(ModuleNotFoundError, match=name):
        importlib.import_module(name)


def test_the_filter_of_a_limited_sort_keeps_the_attribute_names_that_fingerprints_have():
    assert sorted(vars(LeastKeys(1))) == ["_holds", "_keys", "_size", "bound", "count"]
