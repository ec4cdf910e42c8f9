"""Shuffles that are left out: those of a loop over a partitioned input, and sorts that would change nothing."""

import math
import random
from collections import defaultdict

import pytest

import mrcore as mr
from mrcore import col
from mrcore.engine.spec import GroupPartitions
from mrcore.plan.rewrite import broadcast_joins, loop_inputs
from mrcore.runtime.stages import table_steps
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.aggregate import tasks

ROUNDS = 3
NODES = {"dense": lambda n: n * 97, "negative": lambda n: (n - 150) << 40, "text": lambda n: f"page {n}"}


@pytest.fixture
def in_place(tmp_path, monkeypatch):
    """Collects for each step that tries to finish groups in place whether it did."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(loop_inputs, "INPUT_BYTES_MIN", 0)
    found = []
    run = StageSteps.run

    def spy(self, stage, step, *args, **options):
        halves = run(self, stage, step, *args, **options)
        if step.tasks and isinstance(step.tasks[0].operator, GroupPartitions):
            found.append(not any(result.doubt for result in halves[0]))
        return halves

    monkeypatch.setattr(StageSteps, "run", spy)
    return found


def write_edges(node, targets=300):
    rng = random.Random(5)
    edges = [(node(n % 300), node(rng.randrange(targets)) if n % 50 else None, rng.random()) for n in range(4000)]
    with open("edges.csv", "w") as file:
        file.write("source,target,weight\n")
        file.writelines(f"{a},{'' if b is None else b},{weight!r}\n" for a, b, weight in edges)
    return edges


def plain_ranks(edges):
    ranks = {source: 1.0 for source, _, _ in edges}
    for _ in range(ROUNDS):
        shares = defaultdict(list)
        for source, target, weight in edges:
            if source is not None and source in ranks:
                shares[target].append(ranks[source] * weight)
        ranks = {target: math.fsum(values) for target, values in shares.items()}
    return ranks


def looped(edges, join=lambda edges, ranks: edges.join(ranks, on="source")):
    def once(ranks):
        shares = join(edges, ranks).select(source=col("target"), share=col("rank") * col("weight"))
        return shares.group_by("source").agg(rank=mr.sum("share"))

    first = edges.group_by("source").agg(n=mr.count()).select("source", rank=1.0)
    return first.iterate(once, ROUNDS)


def ranks_of(edges, executor, *join):
    return {row["source"]: row["rank"] for row in looped(edges, *join).collect(executor)}


@pytest.mark.parametrize("node", NODES)
def test_rounds_finish_their_groups_in_place(in_place, node):
    edges = write_edges(NODES[node])
    assert ranks_of(mr.read_csv("edges.csv"), mr.Inline()) == plain_ranks(edges)
    assert in_place == [True] * (ROUNDS - 1)  # the order of the last groups shows


def test_the_constant_input_may_be_computed_and_on_the_right(in_place):
    edges = write_edges(NODES["dense"])
    heavy = mr.read_csv("edges.csv").where(col("weight") > 0.2).sort_by("weight").checkpoint()
    found = ranks_of(heavy, mr.Inline(), lambda edges, ranks: ranks.join(edges, on="source"))
    assert (found, in_place) == (plain_ranks([edge for edge in edges if edge[2] > 0.2]), [True] * (ROUNDS - 1))


def test_groups_that_do_not_fit_are_shuffled(in_place, monkeypatch):
    class Full(tasks.GroupTable):
        def add(self, columns):
            return 0

    monkeypatch.setattr(tasks, "GroupTable", Full)
    edges = write_edges(NODES["dense"])
    assert ranks_of(mr.read_csv("edges.csv"), mr.Inline()) == plain_ranks(edges)
    assert in_place == [False] * (ROUNDS - 1)


def test_a_join_without_a_table_reads_the_partitions(in_place, monkeypatch):
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)
    monkeypatch.setattr(table_steps, "TABLE_BYTES", 0)
    edges = write_edges(NODES["text"])
    assert (ranks_of(mr.read_csv("edges.csv"), mr.Inline()), in_place) == (plain_ranks(edges), [])


@pytest.mark.slow
@pytest.mark.parametrize(("targets", "steps"), [(300, ROUNDS - 1), (2, 0)])
def test_workers_share_the_partitions_unless_one_has_most_rows(in_place, targets, steps):
    edges = write_edges(NODES["dense"], targets)
    assert ranks_of(mr.read_csv("edges.csv"), mr.Local(workers=2)) == plain_ranks(edges)
    assert in_place == [True] * steps


def test_rows_with_several_readers_stay_in_columns(in_place):
    write_edges(NODES["dense"])
    heavy = mr.read_csv("edges.csv").where(col("weight") > 0.5)
    both = heavy.group_by("source").agg(n=mr.count()).join(heavy, on="source").group_by("n").agg(m=mr.count())
    assert "Python objects" not in both.write_csv("out/", run=False).explain()


def test_a_sort_by_the_keys_of_groups_is_left_out(in_place):
    values = ["", "-3", "7", "300"], ["", "nan", "-0.0", "0.0", "-inf", "2.5"], ["", '""', "a", "a\0", "é"]
    rng = random.Random(1)
    with open("rows.csv", "w") as file:
        file.write("n,x,t\n" + "".join(",".join(map(rng.choice, values)) + "\n" for _ in range(600)))
    rows = mr.read_csv("rows.csv", types={"n": int, "x": float, "t": str})
    for keys in ("n", "x", "t"), ("t", "n"), ("x",):
        groups = rows.group_by(*keys).agg(rows=mr.count()).where(col("rows") > 2)
        kept = groups.checkpoint().sort_by(*keys)
        dropped = groups.sort_by(*keys, "rows")
        assert ("sort by" in kept.explain(), "sort by" in dropped.explain()) == (True, False)
        assert repr(dropped.collect(mr.Inline())) == repr(kept.collect(mr.Inline()))
    assert "sort by" in groups.sort_by("x", descending=True).explain()
    assert "sort by" in groups.sort_by("x").write_csv("parts/", run=False).explain()


def test_a_sort_before_an_aggregation_stays_only_if_the_order_matters(in_place):
    write_edges(NODES["dense"])
    groups = mr.read_csv("edges.csv").sort_by("weight").group_by("source")
    assert "sort by" not in groups.agg(s=mr.sum("weight")).explain()
    assert "sort by" in groups.agg(s=mr.first("target")).explain()


@pytest.mark.slow
@pytest.mark.parametrize("share", [0.4, 0.8])
def test_an_interrupted_loop_resumes(in_place, monkeypatch, share):
    edges = write_edges(NODES["dense"])
    run = StageSteps.run
    steps = [0, -1]
    ranks = looped(mr.read_csv("edges.csv"))
    workers = mr.Local(workers=2)

    def interrupted(*arguments, **options):
        steps[0] += 1
        if steps[0] == steps[1]:
            raise KeyboardInterrupt
        return run(*arguments, **options)

    monkeypatch.setattr(StageSteps, "run", interrupted)
    monkeypatch.setattr(table_steps, "PRIVATE_BYTES", -1)
    ranks.write_csv("whole/", executor=mr.Inline())
    steps[:] = 0, round(share * steps[0])
    with pytest.raises(KeyboardInterrupt):
        ranks.write_csv("out/", executor=workers)
    in_place.clear()
    found = ranks.write_csv("out/", executor=workers, resume=True).read()
    assert {row["source"]: row["rank"] for row in found} == plain_ranks(edges)
    assert in_place == [True] * (ROUNDS - 1)


def test_a_long_loop_of_joins_does_not_keep_the_files_of_all_rounds(in_place):
    with open("nodes.csv", "w") as file:
        file.writelines(["k,v\n", *[f"{n},{n * 7919 % 10**9}\n" for n in range(20_000)]])
    nodes = mr.read_csv("nodes.csv")

    def once(last):
        return nodes.join(last.select("k", w=col("v")), on="k").select("k", v=col("v") + col("w"))

    def peak(rounds):
        total = nodes.iterate(once, rounds).with_columns(all=1).group_by("all").agg(v=mr.sum("v"))
        result = total.write_csv(f"{rounds}/", executor=mr.Inline())
        assert [row["v"] for row in mr.read_csv(f"{rounds}/").collect()] == [(rounds + 1) * 7919 * sum(range(20_000))]
        return result.used["tmp_peak"]

    assert peak(60) < 1.5 * peak(15)
