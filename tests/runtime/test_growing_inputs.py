"""A batch job on a file that somebody appends to reads the lines that were complete at planning."""

import contextlib
import gzip
import os
import zlib

import pytest
from log_writer import held_by_writer
from native_verbs import counts, run_verb

import mrcore as mr
from mrcore.distributed.sent_tasks import SentInput, local_input_state
from mrcore.errors import InputError
from mrcore.executors.job_events import AttemptEnded, Planned
from mrcore.formats.discovery import growing
from mrcore.plan.nodes import Collect
from mrcore.plan.options import Options
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.driver import run_graph
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, prefix_checksum

COUNT = 300
FORMS = {  # complete lines, half a line, what follows, the dataset, and its elements
    "log": (b"word\n" * COUNT, b"wo", b"rd\na\n", lambda path: mr.read_text(path).words().count(), [(b"word", COUNT)]),
    "txt": (b"word\n" * COUNT, b"wo", b"rd\nword\n", lambda path: mr.read_text(path).map(len), [4] * COUNT),
    "jsonl": (
        b"".join(b'{"n": %d}\n' % n for n in range(COUNT)),
        b'{"n": 1',
        b'7}\n{"n": 8}\n',
        mr.read_jsonl,
        [{"n": n} for n in range(COUNT)],
    ),
    "csv": (
        b"n,text\n" + b"".join(b'%d,"a\nb"\n' % n for n in range(COUNT)),
        b"1",
        b'7,"c"\n',
        mr.read_csv,
        [{"n": n, "text": "a\nb"} for n in range(COUNT)],
    ),
}


def append(path, data):
    with open(path, "ab") as file:
        file.write(data)


def once(kind, act, after=1):
    """The control of a job that does something at one of its events."""
    seen = []

    def read(event):
        if isinstance(event, kind):
            seen.append(event)
            if len(seen) == after:
                act()

    return JobControl(read)


def collect(dataset, control, workers=0):
    return run_graph(graph_of(Collect(dataset.plan)), Options(workers, 700), None, control).elements


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("when", [Planned, AttemptEnded])
@pytest.mark.parametrize("has_half", [False, True])
def test_lines_that_are_completed_or_added_after_planning_are_left_out(tmp_path, form, when, has_half):
    lines, half, rest, read, expected = FORMS[form]
    path = tmp_path / f"in.{form}"
    path.write_bytes(lines)
    dataset = read(path)
    append(path, half if has_half else b"")
    assert collect(dataset, once(when, lambda: append(path, rest if has_half else half + rest))) == expected


@pytest.mark.parametrize("form", FORMS)
def test_half_a_line_of_a_writer_that_pauses_is_left_out_with_a_note(tmp_path, capsys, form):
    lines, half, _, read, expected = FORMS[form]
    path = tmp_path / f"in.{form}"
    with held_by_writer(path, lines + half):
        assert read(path).collect(mr.Inline()) == expected
    assert capsys.readouterr().err.count(f"its incomplete last line is skipped ({len(half)} bytes)") == 1


@pytest.mark.parametrize("mode", ["wb", "ab", "w+b"])
def test_a_file_keeps_its_last_line_while_the_program_itself_has_it_open(tmp_path, mode):
    with open(tmp_path / "in", mode, buffering=0) as file:
        file.write(b"a\nb")
        assert mr.read_text(tmp_path / "in").collect(mr.Inline()) == [b"a", b"b"]


def test_half_a_row_decides_no_type(tmp_path):
    with held_by_writer(tmp_path / "in.csv", b"name,n\na,-1\nb,-"):
        assert mr.read_csv(tmp_path / "in.csv").collect(mr.Inline()) == [{"name": "a", "n": -1}]


def test_a_row_of_csv_that_ends_inside_quotes_is_left_out(tmp_path):
    lines, _, _, read, expected = FORMS["csv"]
    path = tmp_path / "in.csv"
    path.write_bytes(lines)
    dataset = read(path)
    append(path, b'7,"a\nb\n')
    assert collect(dataset, once(Planned, lambda: append(path, b'c"\n'))) == expected


@pytest.mark.parametrize("value", [b"a", b'"a\nb"', b'"""a"""'])
def test_the_last_row_of_growing_csv_is_found_without_a_pass_over_the_file(tmp_path, monkeypatch, value):
    monkeypatch.delattr(growing, "count_byte")
    with held_by_writer(tmp_path / "in.csv", b"n,text\n" + b"1,%b\n" % value * 30_000 + b'2,"c\nd\n'):
        assert mr.read_csv(tmp_path / "in.csv").size(mr.Inline()) == 30_000


def test_stages_that_read_one_file_get_the_same_lines(tmp_path, monkeypatch):
    path = tmp_path / "in"
    pin = growing.Snapshots.pin
    path.write_bytes(b"a\n")

    def pin_and_append(*arguments, **options):
        inputs = pin(*arguments, **options)
        append(path, b"a\n")
        return inputs

    monkeypatch.setattr(growing.Snapshots, "pin", pin_and_append)
    both = mr.read_text(path).map(len).union(mr.read_text(str(path)).map(lambda line: 2))
    assert both.collect(mr.Inline()) == [1, 2]


def test_a_job_with_workers_and_an_output_folder_runs_again_without_half_a_line(tmp_path):
    path = tmp_path / "in"
    out = tmp_path / "out"
    path.write_bytes(b"word\n" * COUNT + b"wo")
    control = once(AttemptEnded, lambda: append(path, b"rd\n"), after=4)  # the first part is delivered by then
    run_verb(counts((str(path),)), Options(1, 700), DirectorySink(os.fsencode(out)), control, parts=2)
    assert b"".join(part.read_bytes() for part in out.glob("part-*")) == b"word\t%d\n" % COUNT


@pytest.mark.parametrize("is_open", [False, True])
def test_only_complete_lines_of_a_gzip_log_are_read(tmp_path, is_open):
    path = tmp_path / "in.gz"
    packer = zlib.compressobj(wbits=31)
    first = packer.compress(b"word\n" * COUNT + b"wo") + packer.flush(zlib.Z_SYNC_FLUSH)
    path.write_bytes(gzip.compress(b"word\n") + first)
    control = once(Planned, lambda: append(path, packer.compress(b"rd\n") + packer.flush()))
    with held_by_writer(path, b"") if is_open else contextlib.nullcontext():
        assert collect(mr.read_text(path).words().count(), control) == [(b"word", COUNT + 1)]


def test_an_interrupted_job_is_resumed_with_the_lines_that_it_began_with(tmp_path):
    path = tmp_path / "in"
    out = tmp_path / "out"
    path.write_bytes(b"word\n" * COUNT)

    def run(control):
        run_verb(counts((str(path),)), Options(1, 700), DirectorySink(os.fsencode(out), resume=True), control, parts=1)

    control = once(AttemptEnded, lambda: control.stop(KeyboardInterrupt()))
    with pytest.raises(KeyboardInterrupt):
        run(control)
    append(path, b"word\n")
    run(JobControl())
    assert (out / "part-00000").read_bytes() == b"word\t%d\n" % COUNT
    with pytest.raises(mr.OutputExistsError, match="input changed"):  # finished output is not of today's file
        run(JobControl())


def test_samples_detect_that_a_large_file_was_rewritten(tmp_path, monkeypatch):
    monkeypatch.setattr(growing, "CHECKED_BYTES", 160)
    path = tmp_path / "in"
    path.write_bytes(b"word\n" * COUNT)
    with pytest.raises(InputError, match="input changed while it was read"):
        collect(mr.read_text(path), once(Planned, lambda: path.write_bytes(b"lion\n" * 2 * COUNT)))


def test_a_remote_worker_accepts_a_grown_file_but_not_a_different_one(tmp_path):
    path = tmp_path / "in"
    path.write_bytes(b"old\n")
    with open(path, "rb") as file:
        checksum = prefix_checksum(file.fileno(), 4, SAMPLED_BYTES)
    sent = SentInput(b"in", os.fsencode(path), 4, path.stat().st_mtime_ns, checksum=checksum)
    append(path, b"new\n")
    assert local_input_state(sent).size == 4
    path.write_bytes(b"its own\n")
    assert local_input_state(sent) is None
