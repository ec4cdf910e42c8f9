"""The names that modules had in 0.9.0, which pickles and programs use, lead to today's classes."""

import importlib
import pickle

import pytest

import mrcore as mr
from mrcore.moved import RENAMED_MODULES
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


def test_a_merged_module_is_the_one_that_it_went_into():
    for old, new in RENAMED_MODULES.items():
        assert importlib.import_module(old) is importlib.import_module(new)


@pytest.mark.parametrize("name", ["mrcore.engine.nothing", "mrcore.storage.moments", "mrcore.nothing"])
def test_other_names_are_not_found(name):
    with pytest.raises(ModuleNotFoundError, match=name):
        importlib.import_module(name)
