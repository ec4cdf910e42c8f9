"""No rule changes what comes out; each does what it is there for; both tiers and the stages mean the same."""

from __future__ import annotations

import msgspec
import pytest
import stage_reference
from each import some, thinned
from hypothesis import given
from plan_reference import interpret
from plan_strategies import half, plans, texts

import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.plan.nodes import (
    Apply,
    Collect,
    Counting,
    Distinct,
    Group,
    Scan,
    Size,
    Sort,
    Tokens,
    Union,
)
from mrcore.plan.physical.lower import lower
from mrcore.plan.rewrite import rewrite
from mrcore.plan.rewrite.rules import RULES, enable_combiners, keep_partitions, prune, push_limit, share, skip_lines
from mrcore.plan.rewrite.tiers import choose_tiers

TEXT = Scan(("one",))
COUNTS = Group(Tokens(TEXT), Counting())


@pytest.mark.parametrize("rule", some([*RULES, share, rewrite], 10, rest="slow"), ids=lambda rule: rule.__name__)
def test_a_rewrite_rule_never_changes_the_result(rule):
    @given(plans(), texts)
    def law(plan, files):
        assert interpret(rule(plan), files) == interpret(plan, files)

    law()


@pytest.mark.sampled(2)
@pytest.mark.parametrize("native", [True, False])
@given(plan=plans(), files=texts)
def test_python_functions_do_what_native_code_does(native, plan, files):
    assert interpret(choose_tiers(plan, native=native), files) == interpret(plan, files)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("native", "tasks"), thinned([True, False], [1, 3], rest="slow"))
@given(plan=plans(), files=texts)
def test_stages_do_what_the_plan_says(native, tasks, plan, files):
    assert stage_reference.run(lower(rewrite(plan), native=native), files, tasks) == interpret(plan, files)


def test_equal_branches_become_one_object():
    one, two = (Apply(Scan(("one",)), "map", half) for _ in range(2))
    shared = share(Union((one, two)))
    assert one is not two and shared.inputs[0] is shared.inputs[1]


def test_the_size_of_counts_is_rewritten_to_the_size_of_distinct_keys():
    assert prune(Size(COUNTS)) == Size(Distinct(Tokens(TEXT)))
    kept = Size(Group(Tokens(TEXT), Counting(2)))
    assert prune(kept) == kept


def test_words_of_lines_are_found_in_the_text():
    lines = Tokens(TEXT, KeyExtraction("lines"))
    assert skip_lines(Tokens(lines, KeyExtraction(lower=True))) == Tokens(TEXT, KeyExtraction(lower=True))
    crossing = Tokens(lines, KeyExtraction(n_max=2, cross_lines=True))
    assert skip_lines(crossing) == crossing


def test_the_least_limit_counts():
    assert push_limit(Collect(Sort(Sort(COUNTS, 9), 5), 3)) == Collect(Sort(COUNTS, 3), 3)
    assert push_limit(Collect(Sort(COUNTS, 9), 0)) == Collect(Sort(COUNTS, 1), 0)


def test_counts_are_not_shuffled_to_be_added_up_again():
    even = Apply(COUNTS, "filter", half)
    assert keep_partitions(Group(even, mr.Sum())) == even
    turned = Apply(COUNTS, "map", half)
    for other in (Group(even, mr.Mean()), Group(turned, mr.Sum()), Group(even, mr.Sum(), partitions=3)):
        assert keep_partitions(other) == other


def test_foldable_reductions_are_also_combined_in_map_tasks():
    early = [
        enable_combiners(Group(TEXT, aggregate)).early
        for aggregate in (Counting(), mr.Sum(), mr.TopK(3), mr.Collect(), None)
    ]
    assert early == [True, True, True, False, False]


def test_a_node_with_another_field_has_another_digest():
    """Older releases of msgspec copy the digest; then nodes that differ count as one."""
    node = Group(Scan(("a",)))
    early = msgspec.structs.replace(node, early=True)
    assert early == Group(node.input, early=True) and early.digest != node.digest
