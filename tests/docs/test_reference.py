"""``docs/reference/python.md`` is what the docstrings and the parsers say."""

import importlib.util
from pathlib import Path

import pytest

import mrcore

DOCS = Path(__file__).parents[2] / "docs"


@pytest.fixture(scope="module")
def page():
    spec = importlib.util.spec_from_file_location("make_reference", DOCS / "make_reference.py")
    script = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(script)
    return script.draw_page()


def test_the_page_is_made_from_the_code(page):
    is_current = (DOCS / "reference/python.md").read_text(encoding="utf-8") == page  # pytest is slow to compare them
    assert is_current, "docs/reference/python.md is out of date: run python docs/make_reference.py"


def test_it_has_each_public_name_and_inherited_steps_but_nothing_inner(page):
    assert [name for name in mrcore.__all__ if f"`mr.{name}`" not in page] == ["__version__", "testing"]
    assert "`limit(count: int) -> Dataset[T_co]`" in page
    assert "on_trial" not in page and "end_of" not in page and ":class:" not in page


def test_an_option_of_many_verbs_is_explained_once(page):
    assert page.count("`--tmp-limit SIZE`") == 1 < page.count("`--tmp-limit`")
