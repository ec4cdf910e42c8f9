"""The trial runs that choose a peer's formulation, with made-up times."""

import argparse
import importlib
import sys
from pathlib import Path

import pytest
from rehearsal import BENCHMARKS


@pytest.fixture
def play(monkeypatch, tmp_path):
    """Returns the seconds that each formulation has run, and the times of the peers that have reached the pairs."""
    monkeypatch.setattr(sys, "path", [*sys.path, str(BENCHMARKS.parent)])  # last, so that an installed mrcore wins
    commands = importlib.import_module("benchmarks.peers.job_commands")
    fastest_peer = importlib.import_module("benchmarks.peers.harness.fastest_peer")
    paired_runs = importlib.import_module("benchmarks.peers.harness.paired_runs")
    session = importlib.import_module("benchmarks.peers.harness.session")
    answer = commands.readers.Answer(1, "same", 1, ("words", "tokens"))

    def play(times_s, pair_below):
        spent_s = {}

        def run(laboratory, subject):
            seconds = times_s.get(subject.name, 1)
            spent_s.setdefault(subject.name, []).append(min(seconds, laboratory.timeout_s))
            if seconds > laboratory.timeout_s:
                raise paired_runs.SubjectError("stopped", is_timeout=True)
            return paired_runs.Run(0, seconds, seconds, 0, 0, 0, 0, 0, 0, answer=answer)

        monkeypatch.setattr(paired_runs.Laboratory, "run", run)
        peers = {"chdb": "", "duckdb": ""}
        options = argparse.Namespace(peers=peers, pair_below=pair_below, pairs=1, mrcore="mrcore", peer_python="python")
        bench = session.Bench(options, paired_runs.Laboratory(tmp_path, tmp_path, 0, 600), peers)
        race = fastest_peer.Race(commands.SORT, commands.to_sorted_file(commands.SORT))
        comparisons = race.play(bench, session.Corpus("lines", "", 1, Path("lines")))
        assert not bench.failed
        paired_s = {entry["peer"]: entry["theirs"][0]["seconds"] for entry in comparisons}
        return [spent_s[name] for name in times_s], paired_s

    return play


def sorts(*times_s):
    names = ("chdb lines", "chdb large-blocks", "duckdb ordered", "duckdb insertion-order")
    return dict(zip(names, times_s, strict=True))


def test_a_trial_is_stopped_when_it_cannot_be_the_fastest(play):
    spent_s, paired_s = play(sorts(100, 20, 500, 22), pair_below=1.15)
    assert spent_s == [[100, 100], [20, 20, 20], [30], [22, 22, 22]]
    assert paired_s == {"chdb": 20, "DuckDB": 22}


def test_a_slow_peer_that_is_to_be_paired_is_not_stopped(play):
    _, paired_s = play(sorts(20, 20, 500, 400), pair_below=100)
    assert paired_s == {"chdb": 20, "DuckDB": 400}


def test_short_trials_all_finish(play):
    spent_s, _ = play(sorts(1, 9, 9, 9), pair_below=1.15)
    assert spent_s[1:] == [[9], [9], [9]]
