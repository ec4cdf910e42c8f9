"""Random chains of steps that keep, cut or show an order give the rows of the reference, in its order."""

import pytest
import row_plans
from plan_reference import interpret

import mrcore as mr
from mrcore.plan.physical import lower
from mrcore.plan.rewrite import broadcast_joins

SEEDS = 12  # of each case


@pytest.mark.sampled(20)
@pytest.mark.parametrize("first_seed", range(0, 40 * SEEDS, SEEDS))
def test_a_run_gives_the_rows_of_the_reference(tmp_path, monkeypatch, first_seed):
    monkeypatch.setattr(row_plans, "HUGE", 11)  # so that no step overflows
    tables = row_plans.write_tables(tmp_path)
    sources = [mr.read_parquet(path) for path in tables]
    for seed in range(first_seed, first_seed + SEEDS):
        monkeypatch.setattr(lower, "ONE_TASK_ROWS_MAX", 4 if seed % 2 else 1000)
        monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 1 << 20 if seed % 3 else 0)
        rows = row_plans.OrderPlans(seed, sources).chain(1 + seed % 5)
        assert rows.collect(mr.Inline()) == interpret(rows.plan, tables), seed
