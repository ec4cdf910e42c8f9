"""Corpus steps between other steps: one job, which resumes, can be cached, and runs on a cluster."""

import contextlib
import json
import os
import random
import subprocess
import sys
from collections import Counter
from datetime import date, time, timedelta
from decimal import Decimal
from pathlib import Path

import pytest
from corpus_reference import contents

import mrcore as mr
from mrcore import col
from mrcore.runtime import driver
from mrcore.stages.corpus import plan as corpus_plan
from tests.stores.test_executors import Cluster

pytestmark = pytest.mark.usefixtures("here")
HERE = mr.Inline()


@pytest.fixture
def documents(here):
    """Three files in Hive folders. Every other document repeats a text, some in capitals."""
    rng = random.Random(5)
    rows = []
    for number in range(900):
        text = f"text {rng.randrange(450)} " + "filler " * 20
        text = text.upper() if number % 7 == 0 else text
        rows.append({"id": number, "source": f"s{rng.randrange(4)}", "text": text})
    for part in range(3):
        Path(f"in/day={part}").mkdir(parents=True)
        lines = [json.dumps(row) + "\n" for row in rows[300 * part : 300 * (part + 1)]]
        Path(f"in/day={part}/docs.jsonl").write_text("".join(lines))
    return [row | {"day": row["id"] // 300} for row in rows]


def kept(rows, key=lambda row: row["text"]):
    """The first row with each key, in the order of the input."""
    return sorted({key(row): row for row in reversed(rows)}.values(), key=lambda row: row["id"])


def counts_by_source():
    def lowered(row):  # a local function travels with its code: a cluster's workers cannot import this module
        return row["source"], row["text"].lower()

    rows = mr.read_jsonl("in").map(lowered).named(source=str, text=str)
    return rows.dedup().group_by("source").len()


def test_a_chain_is_one_graph_of_stages(documents):
    stages = counts_by_source().explain().split("\n\n")[1]
    assert "  map      stage 0 ▸ jsonl ▸ documents\n  reduce   in passes ▸ dedup() ▸ records" in stages
    assert "stage 2    native\n  map      stage 1 ▸ jsonl ▸ source string ▸ group by source" in stages


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
@pytest.mark.parametrize("split", [None, "file", "8KiB"])
def test_later_steps_get_the_kept_rows_with_their_partition_columns(documents, form, split):
    rows = mr.read_jsonl("in")
    if form == "parquet":
        pq = pytest.importorskip("pyarrow.parquet")
        for day in range(3):
            Path(f"table/day={day}").mkdir(parents=True)
            pq.write_table(
                mr.read_jsonl(f"in/day={day}/docs.jsonl", hive_partitioning=False).to_arrow(HERE),
                f"table/day={day}/docs.parquet",
                row_group_size=40,
            )
        rows = mr.read_parquet("table")
    rows.dedup().filter(col("day") > 0).write_jsonl("out.jsonl", split=split, executor=HERE)
    written = [json.loads(line) for line in Path("out.jsonl").read_text().splitlines()]
    assert written == [row for row in kept(documents) if row["day"] > 0]


def test_samples_and_part_files_do_not_depend_on_the_tasks_of_the_corpus_stage(documents, monkeypatch):
    rows = mr.read_jsonl("in").dedup().select("id").sample(0.5)
    rows.write_csv("whole", executor=HERE)
    monkeypatch.setattr(corpus_plan, "SPLIT_BYTES_MIN", 1)
    monkeypatch.setattr(corpus_plan, "SPLIT_BYTES_MAX", 4096)
    monkeypatch.setattr(corpus_plan, "WHOLE_FILE_BYTES_MAX", 4096)
    result = rows.write_csv("pieces", executor=HERE)
    assert 100 < result.counters["records_out"] < 400
    assert [path.read_bytes() for path in sorted(Path("pieces").glob("part-*"))] == [
        path.read_bytes() for path in sorted(Path("whole").glob("part-*"))
    ]


def test_text_is_counted_and_sorted_after_a_corpus_step(documents):
    Path("lines.txt").write_text("".join(row["text"] + "\n" for row in documents))
    unique = [row["text"].encode() for row in kept(documents)]
    lines = mr.read_text("lines.txt").dedup()
    assert lines.sort().collect(HERE) == sorted(unique)
    assert lines.words().count().collect(HERE) == sorted(Counter(b" ".join(unique).split()).items())
    assert lines.map(bytes.lower).dedup().size(HERE) == len({text.lower() for text in unique})


def test_a_filter_between_corpus_steps_takes_the_rows_of_a_function(documents):
    rows = mr.read_jsonl("in").map(dict).dedup().filter(col("id") % 2 == 0).dedup(within="source", normalize=True)
    even = [row for row in kept(documents) if row["id"] % 2 == 0]
    assert rows.collect(HERE) == kept(even, lambda row: (row["source"], row["text"].lower()))


@pytest.mark.parametrize("split", [None, "16KiB"])
def test_rows_with_floats_keep_their_types_through_a_corpus_step(documents, split):
    pytest.importorskip("pyarrow")
    rows = mr.read_jsonl("in").select("text", half=col("id") / 2).sort("half", descending=True).dedup()
    wanted = {row["text"]: row["id"] / 2 for row in documents}
    rows.write_parquet("out", split=split, executor=HERE)
    assert mr.read_parquet("out").collect(HERE) == [
        {"text": text, "half": half} for text, half in sorted(wanted.items(), key=lambda pair: -pair[1])
    ]


def test_nothing_is_left_for_later_steps(documents):
    rows = mr.read_jsonl("in").filter(col("id") < 0).dedup()
    assert rows.group_by("source").len().collect(HERE) == []
    assert rows.select("text").dedup().sort("text").collect(HERE) == []


def test_a_cache_keeps_the_result_until_the_input_changes(documents, monkeypatch):
    cached = counts_by_source().cache()
    wanted = Counter(row["source"] for row in kept(documents, lambda row: row["text"].lower()))
    assert {row["source"]: row["len"] for row in cached.collect(HERE)} == wanted
    graphs = []
    run_ends = driver.run_ends
    monkeypatch.setattr(driver, "run_ends", lambda graph, *rest: graphs.append(graph) or run_ends(graph, *rest))
    assert {row["source"]: row["len"] for row in cached.collect(HERE)} == wanted
    assert [graph.inputs for graph in graphs] == [[]]
    with open("in/day=0/docs.jsonl", "a") as file:
        file.write('{"id": 900, "source": "new", "text": "another one"}\n')
    assert {row["source"]: row["len"] for row in cached.collect(HERE)} == {**wanted, "new": 1}


def test_a_skipped_record_is_counted_although_a_later_stage_never_sees_it(documents):
    with open("in/day=2/docs.jsonl", "a") as file:
        file.write('{"id": 900, "source": "s0", "text": 5}\n')
    rows = mr.read_jsonl("in", schema="id int, text string").dedup().select("id")
    result = rows.write_csv("out", executor=mr.Local(1, skip_bad=1))
    assert (result.counters["records_skipped"], result.counters["records_out"]) == (1, len(kept(documents)))
    assert [os.path.basename(row["file"]) for row in result.skipped] == ["docs.jsonl"]


KILLED = """
import os, sys
import mrcore as mr
from mrcore.executors.job_events import AttemptBegan, AttemptEnded
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.stages.runner import StageRunner

fatal, workers, say, run, running = int(sys.argv[1]), int(sys.argv[2]), JobControl.say, StageRunner.run, [0]

def run_watched(runner, index):
    running[0] = index
    return run(runner, index)

def say_watched(control, event):
    say(control, event)
    if isinstance(event, AttemptBegan):
        print(running[0], flush=True)
    if isinstance(event, AttemptEnded) and running[0] == fatal:
        os.killpg(0, 9)

StageRunner.run, JobControl.say = run_watched, say_watched
rows = mr.read_jsonl("in").map(lambda row: (row["source"], row["text"].lower())).named(source=str, text=str)
counts = rows.dedup().group_by("source").len().sort("len", "source")
counts.write_csv(sys.argv[3], split="32KiB", resume=True, executor=mr.Local(workers))
"""


@pytest.mark.slow
def test_a_chain_resumes_to_the_same_bytes_after_a_kill_in_each_stage(documents, shell):
    def run(fatal_stage, workers, output):
        command = [sys.executable, "-P", "-c", KILLED, str(fatal_stage), str(workers), output]
        done = subprocess.run(command, env=shell.env, capture_output=True, text=True, start_new_session=True)
        assert shell.gone(60)
        return done.returncode, {int(stage) for stage in done.stdout.split()}, done.stderr

    assert run(-1, 2, "whole")[:2] == (0, {0, 1, 2, 3})
    for stage in range(4):
        status, stages, errors = run(stage, 1 + stage % 2, "out")
        assert status == -9, errors
        assert stages <= {stage - 1, stage}, "a stage that was complete has run again"
    assert run(-1, 2, "out")[0] == 0
    assert contents("out") == contents("whole")
    wanted = Counter(row["source"] for row in kept(documents, lambda row: row["text"].lower()))
    assert {row["source"]: row["len"] for row in mr.read_csv("out").collect(HERE)} == wanted


@pytest.mark.slow
def test_a_cluster_runs_chains(documents, shell, tmp_path):
    pytest.importorskip("pyarrow")
    rows = mr.read_jsonl("in")
    Path("lines.txt").write_text("".join(row["text"] + "\n" for row in documents))
    jobs = {
        "groups": counts_by_source().write_csv,
        "table": rows.select("text", share=col("id") / 2).dedup().shuffle().select("share").write_parquet,
        "join": rows.dedup().join(rows.select("id", other=col("source")), on="id").write_jsonl,
        "words": mr.read_text("lines.txt").dedup().words().count().write_tsv,
    }
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(shell, tmp_path / "cluster", stack)
        cluster.add_worker({}), cluster.add_worker({})
        there = mr.Cluster(cluster.words[3], token_file=os.fspath(tmp_path / "cluster/token"))
        for name, write in jobs.items():
            write(f"here/{name}/", split="16KiB", executor=HERE)
            write(f"there/{name}/", split="16KiB", executor=there)
    assert contents("there") == contents("here") and shell.gone(60)


BEFORE = {
    "select": lambda rows: rows.select(*rows.columns),
    "sort": lambda rows: rows.sort("text"),
    "join": lambda rows: rows.join(rows.select("text"), on="text").sort("text"),
}


@pytest.mark.parametrize("before", BEFORE)
def test_columns_of_parquet_keep_their_types_through_steps_before_a_corpus_step(before):
    arrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    columns = {
        "text": ["a", "b"],
        "list": [[1], None],
        "struct": [{"day": date(2026, 1, 1)}, None],
        "map": arrow.array([[("k", 1)], []], arrow.map_(arrow.string(), arrow.int32())),
        "duration": [timedelta(hours=3), None],
        "time": [time(1, 2), None],
        "large": arrow.array([(1 << 64) - 1, 0], arrow.uint64()),
        "wide": arrow.array([Decimal(10**30), None], arrow.decimal128(38, 2)),
        "nanoseconds": arrow.array([1_000_001, None], arrow.timestamp("ns", "Europe/Berlin")),
        "narrow": arrow.array([1, None], arrow.int8()),
    }
    parquet.write_table(arrow.table(columns), "in.parquet")
    rows = mr.read_parquet("in.parquet")
    deduplicated = BEFORE[before](rows).dedup()
    assert deduplicated.collect(HERE) == rows.collect(HERE)
    deduplicated.write_parquet("out.parquet", executor=HERE)
    assert parquet.read_table("out.parquet") == parquet.read_table("in.parquet")


def test_a_narrow_cast_lasts_through_a_corpus_step(documents):
    parquet = pytest.importorskip("pyarrow.parquet")
    rows = mr.read_jsonl("in").select("text", col("id").cast(mr.Int16, narrow=True))
    rows.dedup().write_parquet("out.parquet", executor=HERE)
    assert str(parquet.read_schema("out.parquet").field("id").type) == "int16"
