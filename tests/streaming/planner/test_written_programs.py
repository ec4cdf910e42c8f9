"""Programs as people write them: they run until somebody drains them, and give the rows that they give for files."""

import threading
import time
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.streaming.runner.control import ask_to_end

EVENTS = 'events = mr.read_csv("events/", follow=True).with_time("ts", unit="ms", disorder="5s", idle="30s")\n'
PROGRAMS = {
    "tsv": 'events.window(mr.Tumbling("10s"), grace="1m").group_by("user").agg(n=mr.Count())'
           '.write_tsv("out/", state="state/")',
    "parquet": 'events.window(mr.Sliding("60s", every="10s")).group_by("user").agg(total=mr.Sum("amount"))'
               '.write_parquet("out/", state="state/")',
    "jsonl": 'events.window(mr.Sessions(gap="30m"), early="10s", grace="1h").group_by("user")'
             '.agg(n=mr.Count(), pages=mr.Collect("page")).write_jsonl("out/", state="state/")',
}  # fmt: skip


def drain(state):
    while ask_to_end(state, drains=True) is None:
        time.sleep(0.01)


def run(program):
    """Runs a program that goes on until somebody drains its stream. Returns its names."""
    ending = threading.Thread(target=drain, args=(b"state",))
    ending.start()
    names = {"mr": mr}
    exec(program, names)
    ending.join()
    return names


def rows_of(form):
    rows = {
        "tsv": lambda: mr.read_csv("out/", delimiter="\t"),
        "parquet": lambda: mr.read_parquet("out/"),
        "jsonl": lambda: mr.read_jsonl("out/"),
    }[form]()
    found = rows.collect(mr.Inline())
    return sorted([{name: row[name] for name in row if name not in ("pane", "replaces")} for row in found], key=str)


@pytest.mark.parametrize("form", PROGRAMS)
def test_a_program_gives_the_same_for_files_and_streams(tmp_path, monkeypatch, form):
    if form == "parquet":
        pytest.importorskip("pyarrow")
    monkeypatch.chdir(tmp_path)
    Path("events").mkdir()
    users = ("a\tb", "ann", "bob")
    lines = [f"{1000 * row},{users[row % 3]},{row},p{row}\n" for row in range(99)]
    Path("events/a.csv").write_text("ts,user,amount,page\n" + "".join(lines))
    program = EVENTS + PROGRAMS[form]
    run(program)
    streamed = rows_of(form)
    Path("out").rename("streamed")
    exec(program.replace(", follow=True", "").replace(', state="state/"', ""), {"mr": mr})
    assert streamed == rows_of(form) != []


def test_a_streaming_word_count_matches_a_batch_word_count(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("logs").mkdir()
    Path("logs/a.log").write_text("The cat and the dog\n")
    words = 'mr.read_text("logs/", follow=True).words(lower=True).count().changes(every="1s")'
    program = f'stream = {words}.submit(mr.View("words"), state="state/")\nstream.wait()\nfound = stream.view.scan()'
    names = run(program)
    exec('mr.read_text("logs/").words(lower=True).count().write_tsv("out/")', {"mr": mr})
    lines = [line.split("\t") for part in Path("out").glob("part-*") for line in part.read_text().splitlines()]
    assert [[word.decode(), str(count)] for word, count in names["found"]] == sorted(lines) != []
