"""With the same cuts, a sink gets the same rows in the same order from any number of workers."""

import functools
import os
import random
from pathlib import Path

import pytest
from ordered_streams import FINAL, Echo, append_events, events, fanned, joined, processed, timed, windows
from played_operators import give

import mrcore as mr
from mrcore.connectors.epoch_rows import EpochRows
from mrcore.dataflow.external_sinks import staged_write
from mrcore.storage.epochs.epoch_records import Layout
from mrcore.streaming.epochs.events import Close, Restore, UseTables
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.sinks.part_merge import merge_lazily, merge_parts
from mrcore.streaming.worker.bad_rows import BadRows
from mrcore.streaming.worker.exchange import Exchange, ExchangeWritten, merges_of, open_files
from mrcore.streaming.worker.worker import Settings, StreamWorker
from mrcore.testing.driven_graph import _tables_of
from mrcore.windowing.times import TIME_MAX, TIME_MIN

V = mr.col("v")
PARTITIONS = 3
EPOCHS = 3
UPDATES = {"grace": "20ms", "early": "1s"}


def with_table(rows):
    Path("table.csv").write_text("user,extra\na,1\nab,2\na,3\nu1,4\nu1,5\n")
    return rows.join(mr.read_csv("table.csv"), on="user", how="left")


def lists(rows):
    return rows.window(mr.Tumbling("5ms")).group_by("user").agg(v=mr.collect("v"))


PROGRAMS = FINAL | {
    **{f"{how} join": functools.partial(joined, how=how) for how in ("inner", "left", "right", "semi", "anti")},
    "int key": lambda rows: windows(rows.with_columns(k=mr.when(V % 9 > 0).then(V % 9 - 4)), key="k"),
    "float key": lambda rows: windows(rows.with_columns(k=(V % 9 - 4) / 2), key="k"),
    "panes": lambda rows: windows(rows, **UPDATES),
    "sliding panes": lambda rows: windows(rows, mr.Sliding("7ms", every="3ms"), **UPDATES).filter(V % 3 > 0),
    "session panes": lambda rows: windows(rows, mr.Sessions("2ms"), **UPDATES),
    "changes": lambda rows: rows.with_columns(k=V % 3).group_by("user", "k").agg(v=mr.sum("v")).changes(every="1s"),
    "no key": lambda rows: rows.window(mr.Tumbling("2ms")).agg(v=mr.len()),
    "lists": lists,
    "explode": lambda rows: lists(rows).explode("v"),
    "native explode": lambda rows: processed(rows).with_columns(user=mr.col("user").str.split(" ")).explode("user"),
    "select": lambda rows: windows(rows).select("v"),
    "filter": lambda rows: processed(rows).filter(V % 3 > 0).select(w=V + 1),
    "functions": lambda rows: fanned(windows(rows).filter(lambda row: row["v"] % 5)),
    "objects": lambda rows: rows.group_by("user").process(Echo()).map(lambda row: (row["user"], row["v"])),
    "table": lambda rows: with_table(fanned(processed(rows))).filter(lambda row: row["v"] % 5),
    "table in a chain": lambda rows: processed(with_table(joined(rows, "inner")), "extra"),
    "failing steps": lambda rows: processed(rows).select(v=V % 9 * 2**60).map(lambda row: 1 // row["v"] + row["v"]),
    "chain": lambda rows: windows(processed(windows(rows)), mr.Sliding("10ms", every="5ms")),
    "union": lambda rows: mr.concat([part.select("user", "v") for part in (windows(rows), rows, processed(rows))]),
}


@pytest.fixture(autouse=True)
def bad_results_are_skipped(monkeypatch):
    monkeypatch.setattr(BadRows, "skip_result", lambda *arguments: None)


def staged_epochs(code, folder, layout, rows):
    """Runs workers in this process, and yields the outputs of each epoch."""
    folder.mkdir()
    staged = tuple([bytes(folder / str(end)) for end in range(len(code.program.ends))])
    folder = bytes(folder)
    files = open_files(folder, layout.workers)
    tables = tuple(range(len(_tables_of(code, folder))))
    options = {"ordered_ends": tuple(range(len(staged))), "tables": folder}
    workers = []
    for number in range(layout.workers):
        settings = Settings(number, folder, staged, 1 << 27, layout.workers, **options)
        workers.append(StreamWorker(code.program, code.functions, settings, Exchange(files, number, folder), {}.pop))
        workers[-1].handle(Restore(number, (), TIME_MIN, Layout(), layout))
        workers[-1].handle(UseTables(number, tables))
    times = [(TIME_MIN,) * 3] * PARTITIONS
    size = len(rows) // EPOCHS
    for epoch in range(EPOCHS):
        watermarks = []
        for partition in range(PARTITIONS):
            entry = workers[partition % len(workers)]._graphs.entries[0]
            entry.times = times[partition]
            read = rows[epoch * size + partition : (epoch + 1) * size : PARTITIONS]
            if code.program.sources[0].rows is None:
                entry.take(memoryview(b"".join(read)), partition, 0)
            else:
                give(entry, code.program, read, partition, epoch * size)
            times[partition] = entry.times
            watermarks.append(entry.watermark)
        watermark = TIME_MAX if epoch == EPOCHS - 1 else min(watermarks)
        answers = [worker.handle(Close(0, epoch + 1, watermark, (), True, layout.parts)) for worker in workers]
        while isinstance(answers[0], ExchangeWritten):
            answers = list(map(StreamWorker.handle, workers, merges_of(answers, len(workers))))
        yield sorted([output for answer in answers for output in answer.outputs], key=lambda output: output.name)
    for file in files:
        os.close(file)


def delivered(code, folder, layout, rows):
    """Returns the rows of each epoch and end."""
    epochs = []
    for outputs in staged_epochs(code, folder, layout, rows):
        for end, files in enumerate(code.program.ends):
            staged = folder / str(end)
            merged = merge_lazily(bytes(staged), [output for output in outputs if output.end == end], files)
            epochs.append(list(EpochRows(merged, files.ending, files.columns, "")))
    return epochs


def planned(dataset, *forms):
    return plan_stream([staged_write(dataset._plan, form) for form in forms])


def compare(code, tmp_path, layouts, rows):
    expected = delivered(code, tmp_path / "one", Layout(), rows)
    assert sum(map(len, expected)) > 20
    assert not list((tmp_path / "one").rglob("*.keys"))
    for number, layout in enumerate(layouts):
        assert delivered(code, tmp_path / str(number), layout, rows) == expected, layout


@pytest.fixture
def source(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    append_events(tmp_path / "in", [])
    return timed(tmp_path / "in")


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", PROGRAMS)
def test_several_workers_give_the_order_of_one(tmp_path, source, name):
    compare(planned(PROGRAMS[name](source), "csv"), tmp_path, [Layout(3, 2)], events(240, disorder_ms=6))


@pytest.mark.slow
@pytest.mark.parametrize("name", PROGRAMS)
def test_all_worker_layouts_give_the_same_order_with_many_batches(tmp_path, source, name):
    layouts = [Layout(2, 2), Layout(3, 3), Layout(4, 4), Layout(4, 1), Layout(2, 4), Layout(1, 2)]
    compare(planned(PROGRAMS[name](source), "jsonl"), tmp_path, layouts, events(9000, seed=1, disorder_ms=6))


@pytest.mark.slow
@pytest.mark.parametrize("forms", [["arrow"], ["jsonl", "csv", "arrow"]])
def test_each_sink_merges_its_own_format(tmp_path, source, monkeypatch, forms):
    pytest.importorskip("pyarrow")
    monkeypatch.setattr("mrcore.formats.arrow.table_writer.BATCH_BYTES", 1000)
    monkeypatch.setattr("mrcore.formats.arrow.table_writer.GROUP_BYTES", 1000)
    compare(planned(processed(source), *forms), tmp_path, [Layout(3, 3)], events(15_000))


def test_counts_come_in_the_order_of_their_bytes(tmp_path, source):
    draw = random.Random(0)
    lines = [bytes(draw.choices(b"\x01\t a\xff", k=draw.randrange(1, 4))) + b"\n" for _ in range(300)]
    code = planned(mr.read_text(tmp_path / "in", follow=True).count().changes(every="1s"), "csv")
    first_epoch = delivered(code, tmp_path / "run", Layout(4, 4), lines)[0]
    assert first_epoch == sorted({(line[:-1], lines[:100].count(line)) for line in lines[:100]})


@pytest.mark.parametrize(("form", "read"), [("csv", EpochRows.csv), ("jsonl", EpochRows.json_lines)])
def test_text_comes_straight_from_the_merge_in_pieces_of_whole_rows(tmp_path, source, form, read):
    code = planned(processed(source).with_columns(padding=mr.lit("x\n" * 500)), form)
    (files,) = code.program.ends
    texts = []
    for workers in (1, 2, 3):
        folder = tmp_path / str(workers)
        outputs, *_ = staged_epochs(code, folder, Layout(workers, workers), events(900))
        merged = merge_lazily(bytes(folder / "0"), outputs, files, merges_keys=workers == 3)
        rows = EpochRows(merged, form, files.columns, "", start=70)
        pieces = list(read(rows))
        assert all(piece.endswith((b'\n"\n', b"}\n")) for piece in pieces)
        assert list(read(rows)) == pieces
        texts.append(b"".join(pieces))
    assert len(pieces) > 1
    assert texts[0] == texts[1] == texts[2]
    assert not list(tmp_path.rglob("merged*"))


def test_damaged_keys_are_refused(tmp_path, source):
    code = planned(windows(source), "csv")
    outputs, *_ = staged_epochs(code, tmp_path / "run", Layout(2, 2), events(240))
    keys = tmp_path / "run" / "0" / f"{outputs[0].name}.keys"
    content = keys.read_bytes()
    for damaged in (b"", content[:-1], content[:40] + b"?" + content[41:]):
        keys.write_bytes(damaged)
        with pytest.raises(mr.CorruptionError, match=r"\.keys"):
            merge_parts(bytes(tmp_path / "run" / "0"), outputs, code.program.ends[0])


@pytest.mark.slow
def test_a_function_and_a_view_with_another_key_get_rows_by_event_time(tmp_path):
    class Relabel(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            yield {"label": row["v"] % 7, "v": row["v"]}

    append_events(tmp_path / "in", [[number, f"user {number % 11}", number] for number in range(500)])
    rows = timed(tmp_path / "in").group_by("user").process(Relabel(), schema="label int, v int")
    seen = []
    ends = [mr.ForEachEpoch(lambda epoch, rows: seen.extend(row["v"] for row in rows)), mr.View("last", key="label")]
    sinks = [*[rows.submit(end, run=False) for end in ends], rows.write_csv(tmp_path / "out", run=False)]
    stream = mr.submit(sinks, state=tmp_path / "state", executor=mr.Local(workers=2))
    stream.drain()
    assert seen == list(range(500))
    assert [stream.view[number % 7]["v"] for number in range(493, 500)] == list(range(493, 500))
    assert {path.name for path in tmp_path.glob("out/epoch-*/*")} == {"part-00000.csv", "part-00001.csv"}
