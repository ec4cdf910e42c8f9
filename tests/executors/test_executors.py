"""The contract of an executor, kept by each of them; and how errors come back."""

import functools
import os

import pytest
from each import each
from hypothesis import given, settings
from hypothesis import strategies as st

from mrcore import errors
from mrcore.errors import MrcoreError
from mrcore.executors.base import error_of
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
