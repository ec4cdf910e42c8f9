"""Totals that do not fit in memory, against a dict."""

import os
import random

import pytest
import reference

from mrcore.errors import BudgetError
from mrcore.streaming.state.running_totals import RunningTotals


def epochs(count, words=30_000, changes=3000):
    draw = random.Random(11)
    for _ in range(count):
        yield sorted({b"%x" % (draw.randrange(words) ** 2): draw.randrange(1, 9) for _ in range(changes)}.items())


def written(totals, path):
    """Takes a whole snapshot at once."""
    return [run for run in totals.write(os.fsencode(path)) if run is not None]


def restored(folder, runs):
    totals = RunningTotals(1 << 18, os.fsencode(folder))
    for run in runs:
        totals.restore(os.fsencode(folder / run.file), run.segment)
    return totals


@pytest.mark.slow
@pytest.mark.parametrize("memory", [1 << 18, 1 << 24], ids=["disk", "memory"])
def test_totals_survive_a_restart(tmp_path, memory):
    """Snapshots have only what has changed, and a run that no snapshot names any more can be removed."""
    totals = RunningTotals(memory, os.fsencode(tmp_path))
    held = {}
    runs = []
    counts = []
    for epoch, pairs in enumerate(epochs(60)):
        found = list(totals.add(reference.encode_records(pairs)))
        assert sum(count for count, _ in found) == len(pairs)
        reference.totals(held, pairs)
        if epoch % 4 == 3:
            runs = written(totals, tmp_path / f"{epoch:012}-0.run")
            assert written(totals, "nothing has changed") == runs
            counts.append(len(runs))
            for name in set(os.listdir(tmp_path)) - {run.file for run in runs}:
                os.unlink(tmp_path / name)
        if epoch == 31:
            totals = restored(tmp_path, runs)
    assert 1 < max(counts) < 10
    totals = restored(tmp_path, runs)
    pairs = sorted((key, 1) for key in held)
    blocks = [reference.encode_records(pairs[at : at + 1000]) for at in range(0, len(pairs), 1000)]
    found = b"".join([bytes(text) for block in blocks for _, text in totals.add(block)])
    assert found == reference.encode_lines((key, held[key] + 1) for key, _ in pairs)


def test_a_key_that_never_fits_has_an_error(tmp_path):
    totals = RunningTotals(1 << 18, os.fsencode(tmp_path))
    with pytest.raises(BudgetError, match="give the stream more"):
        list(totals.add(reference.encode_records([(b"a", 1), (b"x" * 200_000, 1)])))


def test_known_keys_are_left_out_although_they_do_not_fit(tmp_path):
    """One block has more known keys than the memory has room for."""
    totals = RunningTotals(1 << 14, os.fsencode(tmp_path))
    pairs = [(b"%08d" % number, 1) for number in range(3000)]
    for at in range(0, 3000, 100):
        list(totals.add(reference.encode_records(pairs[at : at + 100])))
    new = [(b"%08d!" % number, 1) for number in range(0, 3000, 7)]
    changes = reference.encode_records(sorted(pairs + new))
    assert reference.decode_records(totals.filter_new_keys(changes)) == new


@pytest.mark.parametrize("memory", [1 << 18, 1 << 24], ids=["disk", "memory"])
def test_a_snapshot_has_the_totals_of_its_beginning(tmp_path, memory, monkeypatch):
    """However many slices are written before totals change again."""
    monkeypatch.setattr("mrcore.streaming.state.running_totals.TOTALS_PER_SLICE", 500)
    for count in (1, 3, 8, 20, 50):
        folder = tmp_path / str(count)
        folder.mkdir()
        totals = RunningTotals(memory, os.fsencode(folder))
        held = {}
        first, second, *_ = epochs(2)
        list(totals.add(reference.encode_records(first)))
        reference.totals(held, first)
        slices = totals.write(os.fsencode(folder / "000000000001-0.run"))
        taken = [next(slices, None) for _ in range(count)]
        list(totals.add(reference.encode_records(second)))
        runs = [run for run in (*taken, *slices) if run is not None]
        pairs = [(key, 1) for key in sorted(held)]
        found = b"".join([bytes(text) for _, text in restored(folder, runs).add(reference.encode_records(pairs))])
        assert found == reference.encode_lines((key, held[key] + 1) for key, _ in pairs)
