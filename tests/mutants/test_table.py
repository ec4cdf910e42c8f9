"""The table of mutants fits the code and the tests: `make mutants` is not the first to see what changed under it."""

import ast
import re

import pytest
from each import each

from tests.mutants import mutants as of


@each("mutant", of.mutants())
def test_each_mutant_replaces_text_that_occurs_once_with_different_text(mutant):
    planted = of.plant(mutant, (of.ROOT / mutant.file).read_text())
    assert planted != (of.ROOT / mutant.file).read_text()


@each("mutant", of.mutants())
def test_the_test_of_each_mutant_exists(mutant):
    path, *names = mutant.test.partition("[")[0].split("::")
    body = ast.parse((of.ROOT / path).read_text()).body
    for name in names:
        (found,) = (node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef) and node.name == name)
        body = found.body
        assert not re.search(r"mark\.(slow|sampled|soak)", " ".join(map(ast.unparse, found.decorator_list)))
    assert names


def test_mutant_names_are_unique():
    names = [mutant.name for mutant in of.mutants()]
    assert len(set(names)) == len(names)


def test_a_mutant_that_does_not_fit_is_refused():
    mutant = of.mutants()[0]
    with pytest.raises(ValueError, match="occurs 2 times"):
        of.plant(mutant, mutant.old * 2)
