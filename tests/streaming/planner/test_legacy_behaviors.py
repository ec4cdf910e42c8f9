"""Which streams keep an old behavior, and the former plan that a ``GroupBy`` carries for them."""

import pickle
import pickletools

import pytest
from msgspec.structs import replace

import mrcore as mr
from mrcore import col
from mrcore.plan.explain import show_chain
from mrcore.plan.nodes import GroupBy, Write, walk
from mrcore.streaming.planner import legacy_behaviors
from mrcore.streaming.planner.legacy_behaviors import AFTER_COLUMNS, BEFORE_COLUMNS, Behavior
from mrcore.streaming.planner.legacy_steps import with_former_plans
from mrcore.streaming.runner.state_folder import VERSION, Identity

BEHAVIORS = [value for value in vars(legacy_behaviors).values() if isinstance(value, Behavior)]


def identity(version, **fields):
    return Identity("id", "format", version, (), "", "", None, (), **fields)


def test_each_rewrite_is_applied_once():
    rewrites = [behavior for behavior in BEHAVIORS if behavior.rewrite is not None]
    assert rewrites == [*BEFORE_COLUMNS, *AFTER_COLUMNS]


def test_a_new_stream_has_no_old_behavior():
    assert not any(behavior.applies_to(identity(VERSION)) for behavior in BEHAVIORS if behavior.changed_in)


def test_converting_the_state_keeps_an_old_behavior():
    assert Behavior(8).applies_to(identity(7))
    assert Behavior(8).applies_to(identity(8, began=7))


@pytest.mark.parametrize("ends_with_upgrade", [False, True])
def test_an_upgrade_ends_only_the_behaviors_that_say_so(ends_with_upgrade):
    behavior = Behavior(8, ends_with_upgrade=ends_with_upgrade)
    assert behavior.applies_to(identity(8, began=7))
    assert behavior.applies_to(identity(7), is_upgrade=True) != ends_with_upgrade
    assert behavior.applies_to(identity(8, began=7, upgraded=8)) != ends_with_upgrade


@pytest.fixture
def groups(tmp_path):
    (tmp_path / "a.csv").write_text("n\n1\n5\n")
    return mr.read_csv(tmp_path, follow=True).group_by(n=col("n") // 4)


@pytest.mark.parametrize("result", [mr.max("n"), mr.max("n") + 1])
def test_the_former_plan_replaces_all_steps_of_the_call(groups, result):
    plan = groups.agg(most=result).filter(col("most") > 0).plan
    assert "n of the row" in show_chain(plan, is_whole=True)
    former = show_chain(with_former_plans(Write(plan)).input, is_whole=True)
    assert "n of the row" not in former
    assert former.endswith("where((0 < most))")


def test_the_former_plan_changes_neither_digest_nor_pickle(groups):
    (node,) = [node for node in walk(groups.agg(most=mr.max("n")).plan) if isinstance(node, GroupBy)]
    assert node.former is not None
    assert node.digest == replace(node, former=None).digest
    assert "former" not in [argument for _, argument, _ in pickletools.genops(pickle.dumps(node))]
