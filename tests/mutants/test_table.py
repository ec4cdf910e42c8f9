"""The table of mutants fits the code and the tests: `make mutants` is not the first to see what changed under it."""

import ast
import re

import pytest
from each import each

from tests.mutants import mutants as of


@each("mutant", of.mutants())
def test_the_old_text_is_there_once_and_the_new_one_is_another(mutant):
    planted = of.plant(mutant, (of.ROOT / mutant.file).read_text())
    assert planted != (of.ROOT / mutant.file).read_text()


@each("mutant", of.mutants())
def test_its_test_is_there(mutant):
    path, *names = mutant.test.partition("[")[0].split("::")
    body = ast.parse((of.ROOT / path).read_text()).body
    for name in names:
        (found,) = (node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef) and node.name == name)
        body = found.body
        assert not re.search(r"mark\.(slow|sampled|soak)", " ".join(map(ast.unparse, found.decorator_list)))
    assert names


def test_names_are_of_one_mutant_each():
    names = [mutant.name for mutant in of.mutants()]
    assert len(set(names)) == len(names)


def test_a_mutant_that_does_not_fit_is_refused():
    mutant = of.mutants()[0]
    with pytest.raises(ValueError, match="occurs 2 times"):
        of.plant(mutant, mutant.old * 2)
