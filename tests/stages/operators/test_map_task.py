"""Map tasks of users' functions: which record is at work, what is passed over, and the checksum of what is written."""

import itertools
import mmap
import os
import signal

import pytest
from task_programs import write_program
from task_specs import Placed, python_map_spec

from mrcore.engine.environment import TaskEnv
from mrcore.engine.operators.program import Program, Shuffle
from mrcore.engine.record_page import RECORD_PAGE_BYTES, RecordPage
from mrcore.engine.spec import Elements, KeyExtraction, Span
from mrcore.errors import BadRecordError, UserCodeError
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.outputs.partfile import file_check

MIB = 1 << 20
LINES = [b"%d" % number for number in range(100)]


@pytest.fixture
def folder(tmp_path):
    return os.fsencode(tmp_path)


def write(folder, name, lines):
    path = os.path.join(folder, name)
    with open(path, "wb") as file:
        file.write(b"".join(line + b"\n" for line in lines))
    return path


def whole(path):
    size = os.path.getsize(path)
    return Span(path, 0, size, size)


def spec_of(folder, program, spans=(), **how):
    code = write_program(os.path.join(folder, b"code-%d" % len(os.listdir(folder))), program)
    partitions = how.pop("partitions", 1)
    if how.get("form") == "pairs":
        how = {name: value for name, value in how.items() if name != "form"} | {"partitions": partitions}
    how = {"spans": tuple(spans)} | how
    return Placed(python_map_spec(code, task=3, **how), os.path.join(folder, b"out"))


def run(spec, env=None):
    """Runs a task; its result and its output's bytes."""
    result = spec.run(env)
    assert (result.bytes_out, result.check) == file_check(spec.output)
    with open(spec.output, "rb") as file:
        written = file.read()
    os.unlink(spec.output)
    return result, written


def run_until_it_passes(spec):
    """Runs a task again and again, each time without the records that it failed on; result, output, their names."""
    env = TaskEnv()
    failed = []
    while True:
        env.skip = frozenset(failed)
        try:
            return *run(spec, env), failed
        except UserCodeError as error:
            assert error.record is not None and error.record not in failed
            assert not os.path.exists(spec.output)
            failed.append(error.record)
        except BadRecordError as error:
            assert error.record is not None and error.record not in failed
            failed.append(error.record)


def picky(*bad):
    """A mapper that some records, of bytes or str, are too much for."""

    def mapper(record, ctx):
        if record in bad:
            raise ValueError(record)
        yield record, 1

    return ("map_record", mapper)


def offset_in(lines, bad):
    return b"\n".join([*lines, b""]).index(b"\n" + bad + b"\n") + 1


def columns(written):
    return [line.split(b"\t")[0] for line in written.splitlines()]


def test_a_task_succeeds_when_its_failing_records_are_skipped(folder):
    first = write(folder, b"in", LINES)
    second = write(folder, b"other\xff", LINES)
    spec = spec_of(folder, Program((picky(b"17", b"60"),)), [whole(first), whole(second)])
    result, written, failed = run_until_it_passes(spec)
    assert failed == [(path, offset_in(LINES, bad)) for path in (first, second) for bad in (b"17", b"60")]
    assert columns(written) == [line for line in LINES if line not in (b"17", b"60")] * 2
    assert (result.records_in, result.records_out, result.skipped) == (196, 196, 4)


@pytest.mark.parametrize("emit", ["lines", "elements", "pairs"])
def test_the_output_equals_that_of_an_input_without_the_skipped_records(folder, emit):
    kept = [line for line in LINES if line not in (b"17", b"60")]
    program = Program((picky(b"17", b"60"),), shuffle=Shuffle() if emit == "pairs" else None)
    less = write(folder, b"less", kept)
    path = write(folder, b"in", LINES)
    result, written, failed = run_until_it_passes(spec_of(folder, program, [whole(path)], form=emit, partitions=2))
    wanted, wanted_bytes = run(spec_of(folder, program, [whole(less)], form=emit, partitions=2))
    assert len(failed) == result.skipped == 2
    assert written == wanted_bytes
    assert (result.records_in, result.check) == (wanted.records_in, wanted.check)


def test_spans_of_one_file_name_records_by_their_place_in_the_file(folder):
    path = write(folder, b"in", LINES)
    size = os.path.getsize(path)
    spans = [Span(path, start, min(start + 50, size), size) for start in range(0, size, 50)]
    result, written, failed = run_until_it_passes(spec_of(folder, Program((picky(b"90"),)), spans))
    assert failed == [(path, offset_in(LINES, b"90"))]
    assert columns(written) == [line for line in LINES if line != b"90"]
    assert (result.records_in, result.skipped) == (99, 1)


def test_undecodable_records_are_skipped_without_decoding(folder):
    lines = [b"good", b"\xff", b"better", b"a\xe9", "bést".encode()]
    path = write(folder, b"in", lines)
    result, written, failed = run_until_it_passes(spec_of(folder, Program((picky(),), encoding="utf-8"), [whole(path)]))
    assert failed == [(path, 5), (path, 14)]
    assert columns(written) == [b"good", b"better", "bést".encode()]
    assert (result.records_in, result.skipped) == (3, 2)


@pytest.mark.slow
@pytest.mark.parametrize("tokenizer", ["unicode", "regex:.", "regex:[a-z]+"])
def test_tokens_that_are_written_out_before_they_are_run_have_names_of_their_own(folder, tokenizer):
    """More of them than the buffer between the stages holds, and of `.` more bytes than the text had."""

    def told(token, ctx):
        yield token, ctx.input.offset

    path = write(folder, b"in", [b"word%d word" % number for number in range(20_000)])
    size = os.path.getsize(path)
    spans = [Span(path, 0, 200_000, size), Span(path, 200_000, size, size)]
    spec = spec_of(folder, Program((("map_record", told),)), spans, keys=KeyExtraction(tokenizer))
    result, written = run(spec)
    rows = [line.split(b"\t") for line in written.splitlines()]
    offsets = [int(row[1]) for row in rows]
    assert offsets == sorted(set(offsets))
    some = len(rows) // 3
    less, without = run(spec, TaskEnv(skip={(path, offsets[some]), (path, offsets[-1])}))
    assert [line.split(b"\t") for line in without.splitlines()] == rows[:some] + rows[some + 1 : -1]
    assert (less.skipped, less.records_in) == (2, result.records_in - 2)


def test_skip_entries_for_other_files_or_absent_records_skip_nothing(folder):
    path = write(folder, b"in", LINES)
    spec = spec_of(folder, Program((picky(),)), [whole(path)])
    skip = ((path + b"x", 0), (path, 1), (path, 10_000), (b"in", 2), (b"key1", 3))
    result, written = run(spec, TaskEnv(skip=skip))
    assert columns(written) == LINES
    assert (result.records_in, result.skipped) == (100, 0)


def test_batches_are_skipped_whole(folder):
    def batches(data, offsets):
        for start, stop in offsets:
            yield bytes(data[start:stop]), 1 // (bytes(data[start:stop]) != b"60")

    good = write(folder, b"good", LINES[:50])
    path = write(folder, b"in", LINES)
    spec = spec_of(folder, Program(batches=batches), [whole(good), whole(path)])
    result, written, failed = run_until_it_passes(spec)
    assert failed == [(path, 0)]
    assert columns(written) == LINES[:50]
    assert (result.records_in, result.skipped) == (50, 100)


def elements_file(folder, name, lines):
    """A file of elements: the records of text as they are."""
    path = write(folder, name + b".txt", lines)
    spec = spec_of(folder, Program((("map", lambda record: record),)), [whole(path)], form="elements")
    spec.run()
    os.rename(spec.output, os.path.join(folder, name))
    return os.path.join(folder, name)


def test_elements_are_named_by_the_file_of_their_source_and_their_index_in_the_task(folder):
    paths = [elements_file(folder, b"one", LINES), elements_file(folder, b"two", LINES)]
    sources = tuple(Elements(path, 0) for path in paths)
    spec = spec_of(folder, Program((picky(b"17", b"60"),)), elements=sources)
    result, written, failed = run_until_it_passes(spec)
    assert failed == [(paths[0], 17), (paths[0], 60), (paths[1], 117), (paths[1], 160)]
    assert columns(written) == [line for line in LINES if line not in (b"17", b"60")] * 2
    assert (result.records_in, result.skipped) == (196, 4)


def test_skipped_records_are_counted_when_a_task_ends_early(folder):
    path = write(folder, b"in", LINES)
    spec = spec_of(folder, Program((picky(b"0"),)), [whole(path)], limit=5)
    result, written = run(spec, TaskEnv(skip={(path, 0)}))
    assert columns(written) == LINES[1:6]
    assert result.skipped == 1


@pytest.mark.parametrize(
    ("program", "emit"),
    [
        (Program((picky(),), setup=lambda ctx: 1 // 0), "lines"),
        (Program((picky(),), teardown=lambda ctx: 1 // 0), "lines"),
        (Program((picky(),), shuffle=Shuffle(combine=lambda key, values, ctx: 1 // 0)), "pairs"),
    ],
    ids=["setup", "teardown", "combine"],
)
def test_a_failure_outside_any_record_names_no_record(folder, program, emit):
    path = write(folder, b"in", LINES)
    page = RecordPage.private()
    with pytest.raises(UserCodeError) as caught:
        spec_of(folder, program, [whole(path)], form=emit).run(TaskEnv(page=page))
    assert caught.value.record is None
    assert page.read() is None


# ---- the page ----------------------------------------------------------------------------------------------


@pytest.fixture
def shared(folder):
    """The name of a file that is mapped as a page, and the page: a function can look at it while it runs."""
    path = os.path.join(folder, b"page")
    with open(path, "wb+") as file:
        file.write(b"\xee" * RECORD_PAGE_BYTES)
        file.flush()
        page = RecordPage(mmap.mmap(file.fileno(), RECORD_PAGE_BYTES))
    return path, page


def looker(path):
    """A mapper that says what the page says."""

    def look(record, ctx):
        with open(path, "rb") as file:
            yield RecordPage(bytearray(file.read())).read()[1], ctx.input.position

    return ("map_record", look)


def test_the_shared_page_tracks_the_current_record_and_is_cleared_at_the_end(folder, shared):
    path, page = shared
    text = write(folder, b"in", LINES)
    elements = elements_file(folder, b"elements", LINES)
    starts = [sum(len(line) + 1 for line in LINES[:i]) for i in range(100)]
    for how, offsets in (({"spans": (whole(text),)}, starts), ({"elements": (Elements(elements, 0),)}, range(100))):
        _, written = run(spec_of(folder, Program((looker(path),)), **how), TaskEnv(page=page))
        assert written == b"".join(b"%d\t%d\n" % (at, at) for at in offsets)
        assert page.read() is None


def test_the_parent_can_read_which_record_killed_its_child(folder, shared):
    def deadly(record, ctx):
        if record == b"60":
            os.kill(os.getpid(), signal.SIGKILL)
        yield record, 1

    def deadly_batches(data, offsets):
        for start, stop in offsets:
            yield from deadly(bytes(data[start:stop]), None)

    _, page = shared
    path = write(folder, b"in", LINES)
    elements = elements_file(folder, b"elements", LINES)
    deadly_map = Program((("map_record", deadly),))
    for program, how, record in (
        (deadly_map, {"spans": (whole(path),)}, (path, offset_in(LINES, b"60"))),
        (deadly_map, {"elements": (Elements(elements, 0),)}, (elements, 60)),
        (Program(batches=deadly_batches), {"spans": (whole(path),)}, (path, 0)),
    ):
        spec = spec_of(folder, program, **how)
        child = os.fork()
        if not child:
            spec.run(TaskEnv(page=page))
            os._exit(0)
        assert os.waitpid(child, 0)[1] == signal.SIGKILL
        assert page.read() == record
        os.unlink(spec.output)  # a dead worker leaves it
        assert run(spec, TaskEnv(skip=[record], page=page))[0].skipped > 0
        assert page.read() is None


# ---- the slot of a worker ------------------------------------------------------------------------------------


def test_an_attempt_counts_in_its_workers_slot_until_the_next_one_begins(folder):
    path = write(folder, b"in", LINES)
    counter = os.path.join(folder, b"counter")
    budget = DiskBudget.create(counter, None)
    mine = DiskBudget(counter, None, 5)
    program = Program((picky(),), shuffle=Shuffle())
    spec = spec_of(folder, program, [whole(path)], form="pairs")
    first = spec.run(disk=mine)
    second = spec._replace(output=spec.output + b"2").run(disk=mine)
    assert budget.held == first.bytes_out + second.bytes_out
    assert budget.reclaim(5) == second.bytes_out
    assert budget.held == first.bytes_out


def test_the_payload_of_a_stage_is_the_same_for_any_splits(folder):
    """The partitions of later stages follow from it, and with them the order in which functions get values."""
    path = write(folder, b"text", [line * 50 for line in LINES * 20])
    size = os.path.getsize(path)
    program = Program((("map", lambda line: (line, len(line))),))
    cuts = [0, size // 7, size // 3, size]
    spans = [[Span(path, start, stop, size) for start, stop in itertools.pairwise(cuts)], [whole(path)]]
    found = [[run(spec_of(folder, program, [span], form="elements"))[0] for span in some] for some in spans]
    assert sum(one.payload for one in found[0]) == found[1][0].payload > size
    assert sum(one.bytes_out for one in found[0]) != found[1][0].bytes_out
