"""The contract of an executor, kept by each of them; and how errors come back."""

import functools
import os

import pytest
from each import each
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore import errors
from mrcore.errors import MrcoreError
from mrcore.executors.base import NOBODY, Features, error_of, features_of
from mrcore.executors.inline import Inline
from mrcore.executors.local.executor import JobFiles, LocalExecutor
from mrcore.plan.options import RetryPolicy
from mrcore.testing.executor_contract import ExecutorContract

pytestmark = pytest.mark.usefixtures("tried_again_at_once")


def local(workers, folder):
    return LocalExecutor(workers, JobFiles(folder, os.path.dirname(folder)), RetryPolicy())


class TestInline(ExecutorContract):
    @pytest.fixture
    def make_executor(self):
        return Inline


class TestOneWorker(ExecutorContract):
    @pytest.fixture
    def make_executor(self):
        return functools.partial(local, 1)


class TestThreeWorkers(ExecutorContract):
    @pytest.fixture
    def make_executor(self):
        return functools.partial(local, 3)


class MinimalExecutor:
    """An executor with only the members of the protocol, as one that is written outside mrcore may be."""

    workers = 0

    def __init__(self, folder):
        self._inline = Inline(folder)

    def run(self, step, watcher=NOBODY):
        return self._inline.run(step, watcher)

    def fetch(self, outputs):
        pass

    def remove(self, outputs):
        self._inline.remove(outputs)

    def is_done(self, number):
        return False

    def grow(self, workers):
        pass

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self._inline.__exit__(*error)


class TestMinimalExecutor(ExecutorContract):
    @pytest.fixture
    def make_executor(self):
        return MinimalExecutor


def test_the_optional_attributes_of_an_executor_have_defaults():
    assert features_of(MinimalExecutor(b"")) == Features(False, False, {})
    assert features_of(Inline(b"")).shares_folder


NAMES = [name for name in dir(errors) if name.endswith("Error")]


@pytest.mark.parametrize("name", NAMES)
@given(text=st.text(max_size=20))
@settings(max_examples=5)
def test_an_error_comes_back_as_the_kind_it_was(name, text):
    error = error_of(name, text, "the engine's frames", "the user's frames")
    assert type(error) is getattr(errors, name)
    assert error.args == (text,)
    is_the_users = name in ("UserCodeError", "SerializationError")
    assert error.__notes__ == ["the user's frames" if is_the_users else "the engine's frames"]


def test_an_error_of_users_code_never_shows_the_frames_of_the_engine():
    assert not hasattr(error_of("UserCodeError", "wrong", "the engine's frames"), "__notes__")


@each("name", ["", "shown", "TYPE_CHECKING", "NoSuchError", "annotations"])
def test_a_bug_is_reported_as_an_internal_error(name):
    error = error_of(name, "IndexError: 3", "trace")
    assert type(error) is MrcoreError
    assert "internal error in a task: IndexError: 3" in str(error)
