"""Planning looks at each of very many files as little as it can, and still notices what has changed."""

import gzip
import os
import pickle

import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr
from mrcore.formats.discovery import inputs
from mrcore.formats.discovery.paths import table_paths
from mrcore.plan.physical import parquet_scans


def count_calls(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(arguments) or original(*arguments))
    return calls


def test_hard_links_are_listed_in_linear_time(tmp_path, monkeypatch):
    (tmp_path / "0").write_text("a\n")
    for number in range(1, 200):
        os.link(tmp_path / "0", tmp_path / str(number))
    calls = count_calls(monkeypatch, os.path, "realpath")
    assert len(inputs.find_inputs([os.fsencode(tmp_path)] * 2)) == 200
    assert len(calls) <= 400


def test_a_job_looks_again_only_at_the_files_that_have_changed(tmp_path, monkeypatch):
    for number in range(3):
        (tmp_path / f"{number}.csv").write_text(f"n\n{number}\n")
    rows = mr.read_csv(tmp_path)
    (tmp_path / "1.csv").write_bytes(gzip.compress(b"n\n7\n"))
    looks = count_calls(monkeypatch, inputs, "packing_of")
    assert [row["n"] for row in rows.collect()] == [0, 7, 2]
    assert [os.path.basename(path) for path, _ in looks] == [b"1.csv"]


def test_cached_file_metadata_is_not_sent_with_paths(tmp_path):
    (tmp_path / "a.csv").write_text("n\n1\n")
    paths = table_paths([str(tmp_path)])
    inputs.find_inputs(paths)
    assert paths.known and not pickle.loads(pickle.dumps(paths)).known


def test_a_sample_of_parquet_footers_plans_the_scan_of_all_files(tmp_path, monkeypatch):
    monkeypatch.setattr(parquet_scans, "_SAMPLED_FILES", 2)
    for number in range(12):
        pq.write_table(pa.table({"n": range(1 + (1000 if number == 5 else 0))}), tmp_path / f"{number:02}.parquet")
    footers = count_calls(monkeypatch, parquet_scans, "open_footer")
    assert mr.read_parquet(tmp_path).group_by("n").len().size() == 1001
    assert len({path for _, path, _ in footers}) == 4
    assert os.fsencode(tmp_path / "05.parquet") in {path for _, path, _ in footers}
