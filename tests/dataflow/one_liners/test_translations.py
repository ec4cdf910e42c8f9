"""Each translation of a one-liner gives the answer that real PySpark or Dask gave; see ``record.py``."""

import json
from pathlib import Path

import one_liners
import pytest

import mrcore as mr

ANSWERS = json.loads(Path(__file__).with_name("answers.json").read_text())


@pytest.mark.slow
@pytest.mark.parametrize("library", one_liners.LIBRARIES)
def test_translations_give_the_recorded_answers(library):
    names = {name: mr.from_items(elements) for name, elements in one_liners.ELEMENTS.items()}
    names |= one_liners.NAMES | {"mr": mr, "lines": mr.read_text("book.txt", encoding="utf-8")}
    answers = {}
    for entry in one_liners.LIBRARIES[library]:
        value = eval(entry.translation, names)
        value = value.collect() if isinstance(value, mr.Dataset) else value
        answers[entry.original] = one_liners.answer_text(value, entry)
    assert answers == ANSWERS[library]
