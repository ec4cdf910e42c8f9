"""The generated reference pages match the docstrings and the argument parsers."""

import importlib.util
from pathlib import Path

import pytest

import mrcore

DOCS = Path(__file__).parents[2] / "docs"


@pytest.fixture(scope="module")
def pages():
    spec = importlib.util.spec_from_file_location("make_reference", DOCS / "make_reference.py")
    script = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(script)
    return script.draw_pages()


@pytest.mark.parametrize("name", ["python.md", "cli.md"])
def test_the_page_is_made_from_the_code(pages, name):
    is_current = (DOCS / "reference" / name).read_text(encoding="utf-8") == pages[name]  # pytest's diff is slow
    assert is_current, f"docs/reference/{name} is out of date: run python docs/make_reference.py"


def test_it_has_each_public_name_and_inherited_steps_but_nothing_inner(pages):
    page = pages["python.md"]
    assert [name for name in mrcore.__all__ if f"`mr.{name}`" not in page] == ["__version__", "testing"]
    assert "`limit(count: int) -> Dataset[T_co]`" in page
    assert "on_trial" not in page and "end_of" not in page and ":class:" not in page


def test_an_option_of_many_verbs_is_explained_once(pages):
    page = pages["cli.md"]
    assert page.count("`--tmp-limit SIZE`") == 1 < page.count("`--tmp-limit`")
