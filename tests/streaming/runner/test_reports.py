"""What a stream tells its operator about its input."""

import pytest
from watched_streams import SCHEMA, append, counts, crash, cut_behind, start, until

import mrcore as mr
from mrcore.streaming.runner.reports import Reports


def test_a_counter_is_reported_at_once_then_once_a_minute_and_at_the_end(capsys):
    reports = Reports({"rows_untimed": 4})
    for now_s, late in enumerate([0, 1, *[5] * 200]):
        reports.report_increases({"rows_late": late, "rows_untimed": 4, "rows_repeated": now_s}, now_s)
        assert now_s != 60 or capsys.readouterr().err.count("too late for their windows: 1 so far: with_time(") == 1
    reports.report_totals({"rows_late": 6, "rows_untimed": 4})
    again, late, untimed = capsys.readouterr().err.splitlines()
    assert "windows: 4 more, 5 so far: with_time(" in again and late.endswith("windows: 6 in all")
    assert "not a time: 4 in all: with_time(..., format=)" in untimed


@pytest.mark.slow
def test_a_running_stream_reports_rows_although_no_window_closes_and_counts_on_after_a_crash(
    tmp_path, capsys, monkeypatch
):
    monkeypatch.setattr("mrcore.streaming.worker.worker.COUNT_S", 0.01)
    log = tmp_path / "a.csv"
    said = []
    rows = [("", "untimed"), ("", "untimed"), (4_070_908_800, "future")]
    append(log, *rows)
    program = counts(mr.read_csv(log, schema=SCHEMA, follow=True).with_time("ts", unit="s"))
    stream = start(program, tmp_path, snapshot="1h")
    until(lambda: said.append(capsys.readouterr().err) or "max_ahead=" in "".join(said))
    assert "not a time: 2 so far" in "".join(said) and "advance the watermark: 1 so far" in "".join(said)
    assert stream.describe().counters == {"rows_untimed": 2, "rows_future": 1}
    crash(stream)
    append(log, *rows)
    capsys.readouterr()
    assert start(program, tmp_path).drain().counters == {"rows_untimed": 4, "rows_future": 2}
    assert "not a time: 4 in all" in capsys.readouterr().err


@pytest.mark.parametrize("ends", [crash, lambda stream: stream.stop()], ids=["crash", "stop"])
def test_a_lost_file_counts_once_whatever_restarts(tmp_path, capsys, ends):
    log = tmp_path / "a.csv"
    append(log, (1, "ann"))
    program = counts(mr.read_csv(log, schema=SCHEMA, follow=True).with_time("ts", unit="s"))
    stream = start(program, tmp_path)
    cut_behind(stream, 1)
    stream.stop()
    append(tmp_path / "new", (2, "bob"))
    (tmp_path / "new").rename(log)
    stream = start(program, tmp_path, on_gap="skip", snapshot="1h")
    cut_behind(stream, 2)
    ends(stream)
    capsys.readouterr()
    assert start(program, tmp_path, on_gap="skip").drain().counters["files_lost"] == 1
    assert "disappeared before they were read: 1 in all" in capsys.readouterr().err


def test_lines_of_text_are_counted_as_lines_also_across_restarts(tmp_path):
    log = tmp_path / "a.log"
    words = mr.read_text(log, follow=True).words().count().changes()
    for run, ends in enumerate([lambda stream: stream.stop(), crash, lambda stream: stream.stop()], 1):
        with open(log, "a") as file:
            file.write("the cat\n\nand the dog\r\n")
        stream = mr.submit([words.write_tsv(tmp_path / "out", run=False)], state=tmp_path / "state", sync="none")
        until(lambda: any(file.offset == log.stat().st_size for file in stream.cut().files))  # noqa: B023
        status = stream.describe()
        assert (status.partitions[0].rows, status.rows_in) == (3 * run, 6 if run == 3 else 3)
        ends(stream)
