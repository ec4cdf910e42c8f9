"""mrcore simulate: what it prints, and what it says of bad usage."""

import re

import pytest


def test_a_simulation_prints_one_summary_line_with_a_digest(shell):
    first = shell.run("simulate", "--seed", "5")
    second = shell.run("simulate", "--seed", "5")
    assert (first.status, first.err, first.out) == (0, b"", second.out)
    assert re.fullmatch(rb"seed 5: [\d.]+ s, [\d,]+ lines, job-0 \w+.*; digest [0-9a-f]{64}\n", first.out)


@pytest.mark.slow
def test_a_simulation_does_not_depend_on_the_hash_seed(shell):
    told = []
    for hash_seed in ("1", "2"):
        shell.env["PYTHONHASHSEED"] = hash_seed
        told.append([shell.run("simulate", "--seed", seed).out for seed in ("7", "155")])
    assert told[0] == told[1]


def test_verbose_prints_every_line(shell):
    done = shell.run("simulate", "--seed", "5", "--verbose")
    *lines, last = done.out.decode().splitlines()
    assert f", {len(lines):,} lines, " in last
    assert all(re.match(r"\d+\.\d{9} \S+ ", line) for line in lines)


def test_coverage_counts_events_over_several_seeds(shell):
    done = shell.run("simulate", "--seeds", "0:6", "--coverage")
    head, *rows, last = done.out.decode().splitlines()
    assert head.split() == ["count", "seeds", "name"]
    counts = {name: int(count.replace(",", "")) for count, _, name in (row.split(None, 2) for row in rows)}
    assert counts["row.task.pending.started"] > 0
    named = {"row.stage.closed.restored", "worker.false_loss", "disk.torn_write"}
    assert named <= counts.keys(), "also what is at zero"
    assert re.fullmatch(r"6 runs, [\d.]+ simulated hours in [\d.]+ s: no invariant violated", last)


@pytest.mark.parametrize(
    "words, why",
    [
        ("", "--seed"),
        ("--seed x", "not a seed: 'x'"),
        ("--seed -1", "--seed"),
        ("--seed 4294967296", "not a seed"),
        ("--seeds 5", "not a range of seeds: '5'"),
        ("--seeds 5:5", "seeds is empty"),
        ("--seeds 5:4", "seeds is empty"),
        ("--seed 1 --seeds 1:2", "not allowed with"),
    ],
)
def test_invalid_simulate_options_are_refused(shell, words, why):
    assert shell.run("simulate", *words.split()).failed(2, why)


def test_verbose_is_refused_with_a_range_of_seeds(shell):
    done = shell.run("simulate", "--seeds", "1:2", "--verbose")
    assert (done.status, done.out) == (2, b"")
    assert done.err.endswith(b"--verbose prints a single run: use --seed N\n")
