"""What a driver is given: which stages, in which tier, with which exchange, and what it does not have to know."""

from __future__ import annotations

import msgspec
import pytest
import stage_reference
from each import each
from plan_reference import interpret

import mrcore as mr
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.text import ParseLines
from mrcore.engine.operators.user_functions import PythonFunction, UserObject
from mrcore.engine.spec import KeyExtraction
from mrcore.plan.nodes import (
    Apply,
    Checkpoint,
    Collect,
    Counting,
    Distinct,
    Group,
    Items,
    Postings,
    Repartition,
    Scan,
    Size,
    Sort,
    Tokens,
    Union,
    Verify,
    Write,
    rebuild,
    walk,
)
from mrcore.plan.physical.explain import show_stages
from mrcore.plan.physical.lower import lower
from mrcore.plan.physical.outputs import Elements, Lines, Number, Top
from mrcore.plan.physical.scans import Output, Text
from mrcore.plan.physical.stages import Exchange, Source, Stage
from mrcore.plan.rewrite import rewrite
from mrcore.stages.operators.task_plans import task_plans
from mrcore.stages.text import plan as text_plan

TEXT = Scan(("in",))
WORDS = Tokens(TEXT, KeyExtraction(lower=True))
COUNTS = Group(WORDS, Counting())
READ = (Source(Text(("in",), KeyExtraction(lower=True))),)


def stages(plan, **how):
    return lower(rewrite(plan), **how).stages


@each(
    ("plan", "stage"),
    [
        (Write(COUNTS, partitions=3), Stage(READ, Exchange(), text_plan.Count(), emit=Lines("tsv", 3))),
        (Write(COUNTS, single=True), Stage(READ, Exchange("range"), text_plan.Count(), emit=Lines(), ordered=True)),
        (Collect(Sort(COUNTS, 5)), Stage(READ, Exchange(), text_plan.Count(), emit=Top(5), ordered=True)),
        (Size(COUNTS), Stage(READ, Exchange(), text_plan.Distinct(), emit=Number())),
        (Size(Distinct(WORDS, True)), Stage(READ, Exchange(), text_plan.Distinct(True), emit=Number())),
        (Size(WORDS), Stage(READ, reducer=text_plan.Size(), emit=Number())),
        (
            Write(Group(Tokens(TEXT, document=True), Postings())),
            Stage((Source(Text(("in",), KeyExtraction())),), Exchange(), text_plan.Index(), emit=Lines()),
        ),
    ],
)
def test_native_verbs_are_one_stage(plan, stage):
    assert stages(plan) == (stage,)
    assert {stage.kind.folder for stage in stages(plan, native=False)} == {"operators"}


def test_python_functions_after_a_fused_stage_get_their_own_stage():
    fused, python = stages(Collect(Apply(COUNTS, "map", repr), 3))
    assert fused.kind.folder == "text" and fused.ordered
    assert (fused.emit, fused.exchange) == (Elements(), Exchange("range"))
    assert python.operators == [Output(0), ParseLines("count"), PythonFunction("map", UserObject(repr)), Elements(3)]
    (one,) = stages(Collect(Apply(COUNTS, "map", repr)), native=False)
    assert one.after == (PythonFunction("map", UserObject(repr)),)


def test_branches_of_a_union_are_sources_of_one_stage_with_operators_of_their_own():
    upper = Apply(TEXT, "map", bytes.upper)
    graph = lower(rewrite(Collect(Group(Union((upper, WORDS, Items((b"x",)))), Counting()))))
    (stage,) = graph.stages
    assert [len(source.operators) for source in stage.sources] == [2, 1, 1]  # the last one makes elements keys
    assert [plan.reducer for plan in task_plans(graph, 0)] == [stage.reducer] * 3


def test_an_input_shared_by_two_branches_is_computed_once():
    shared = Apply(TEXT, "map", bytes.upper)
    made = stages(Collect(Union((shared, Apply(shared, "map", bytes.lower)))))
    assert [stage.reads for stage in made] == [(), (0, 0)]


def test_a_checkpoint_ends_a_stage_whose_output_is_kept():
    kept, last = stages(Collect(Apply(Checkpoint(Apply(TEXT, "map", len)), "map", repr)))
    assert (kept.kept, last.kept, last.sources[0].read) == (True, False, Output(0))


def test_verify_holds_for_the_whole_graph():
    assert lower(Collect(Group(Verify(Items(((1, 2),))), mr.Sum()))).verify
    assert not lower(Collect(Items(()))).verify


def test_pairs_are_partitioned_as_the_user_says():
    (stage,) = stages(Write(Repartition(Items(((1, 2),)), 4, max)))
    assert (stage.exchange, stage.reducer) == (Exchange("function", 4, UserObject(max)), GroupPairs(is_ungrouped=True))


def test_a_long_chain_does_not_exceed_the_recursion_limit():
    plan = TEXT
    for _ in range(3_000):
        plan = Apply(plan, "map", bytes.upper)
    assert len(stages(Collect(plan))[0].sources[0].operators) == 3_000


def test_stages_show_their_tiers():
    plan = Collect(Sort(Apply(COUNTS, "filter", stages), 3))
    assert (
        show_stages(lower(rewrite(plan)))
        == """\
stage 0    native
  map      text ▸ words(lower=True) ▸ count in each task
  reduce   by key hash ▸ count ▸ elements
stage 1    python: filter() calls a Python function
  map      stage 0 ▸ filter(stages) [python] ▸ top 3 in each task [python]
  reduce   by key hash in 1 ▸ top 3 [python] ▸ elements"""
    )


def test_only_equal_nodes_have_equal_digests():
    assert Apply(TEXT, "map", len) == Apply(Scan(("in",)), "map", len)
    different = [
        TEXT,
        Scan((b"in",)),
        Scan(("in",), raw=True),
        WORDS,
        Tokens(TEXT),
        Apply(TEXT, "map", len),
        Apply(TEXT, "filter", len),
        Apply(TEXT, "map", max),
        Group(TEXT),
        Group(TEXT, Counting()),
        Group(TEXT, Counting(2)),
        Distinct(TEXT),
        Items((1,)),
        Items((1.0,)),
        Union((TEXT, TEXT)),
        Union((TEXT,)),
        Sort(COUNTS, 1),
        Sort(COUNTS, 2),
    ]
    assert len({node.digest for node in different}) == len(different)
    with pytest.raises(AttributeError):
        TEXT.paths = ()
    assert msgspec.structs.replace(TEXT, raw=True) == Scan(("in",), raw=True)


def test_a_shared_node_is_walked_and_rebuilt_once():
    both = Union((WORDS, Apply(WORDS, "map", len)))
    assert len(walk(both)) == 4
    seen = []
    assert rebuild(both, lambda node: seen.append(node) or node) is both
    assert len(seen) == 4


def test_a_union_of_chains_means_the_same_in_stages():
    files = {"in": b"a b\nb\n"}
    plan = Collect(Sort(Group(Union((WORDS, Apply(TEXT, "map", bytes.upper), WORDS)), Counting()), 9))
    assert stage_reference.run(lower(rewrite(plan)), files, 2) == interpret(plan, files)
