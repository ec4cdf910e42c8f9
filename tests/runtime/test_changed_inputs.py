"""An input may only grow between the plan and the end of the job; else the job says which changed."""

import os
import re

import pytest
from native_verbs import MemorySink, counts, distinct, index, run_verb

import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import InputError
from mrcore.executors.job_events import AttemptEnded
from mrcore.formats.discovery.inputs import check_unchanged, find_inputs
from mrcore.plan.options import Options
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.storage.inputs.mapped import open_input

LINES = b"".join(b"%06d word\n" % number for number in range(20_000))
SPLIT = 70_000  # four of them


def replace(path):
    with open(path + ".new", "wb") as file:
        file.write(LINES.replace(b"word", b"lion"))
    os.replace(path + ".new", path)


def append(path):
    with open(path, "ab") as file:
        file.write(b"more\n")


def truncate(path):
    os.truncate(path, len(LINES) - 5)


def touch(path):
    status = os.stat(path)
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns + 1))


def rewrite(path):
    with open(path, "r+b") as file:
        file.write(b"X")
    touch(path)


def rewrite_and_append(path):
    with open(path, "r+b") as file:
        file.seek(len(LINES) // 3)
        file.write(b"X")
    append(path)


def refill(path):
    """As a log is after logrotate's copytruncate, when it has grown beyond its old size."""
    with open(path, "wb") as file:
        file.write(LINES.replace(b"word", b"lions"))


CHANGES = [replace, truncate, touch, rewrite, rewrite_and_append, refill, os.unlink]


def meddler(change, path, after=1):
    """The control of a job that changes a file once some tasks are done."""
    done = []

    def read(event):
        if isinstance(event, AttemptEnded):
            done.append(event)
            if len(done) == after:
                change(path)

    return JobControl(read)


@pytest.fixture
def path(tmp_path):
    (tmp_path / "in").write_bytes(LINES)
    return str(tmp_path / "in")


@pytest.fixture
def refused(path):
    return pytest.raises(
        InputError,
        match=f"input changed while it was read: {re.escape(path)}: run the job again|"
        f"cannot read: {re.escape(path)}: no such file",
    )


VERBS = [
    counts,
    lambda paths: counts(paths, KeyExtraction(n_min=1, n_max=3)),
    lambda paths: counts(paths, KeyExtraction("unicode")),
    lambda paths: counts(paths, KeyExtraction("regex:\\w+")),
    lambda paths: counts(paths, top=3),
    index,
    distinct,
    lambda paths: distinct(paths, approx=True),
]


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("change", [replace, touch])
def test_a_changed_input_fails_every_native_verb(path, tmp_path, refused, verb, change):
    sink = MemorySink()
    with refused:
        run_verb(verb((path,)), Options(0, SPLIT, os.fsencode(tmp_path)), sink, meddler(change, path))
    assert sink.parts == []


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("after", [1, 4])
def test_any_input_change_between_tasks_or_after_the_last_one_fails_the_job(path, tmp_path, refused, change, after):
    out = os.fsencode(tmp_path / "out")
    with refused:
        run_verb(counts((path,)), Options(0, SPLIT), DirectorySink(out), meddler(change, path, after), parts=2)
    assert not os.path.exists(out)


def test_a_changed_input_fails_a_job_with_workers(path, tmp_path, refused):
    sink = DirectorySink(os.fsencode(tmp_path / "out"))
    with refused:
        run_verb(counts((path,)), Options(2, SPLIT), sink, meddler(replace, path), parts=2)
    assert os.listdir(tmp_path) == ["in"]


class Reads(mr.MapReduce):
    """Reads lines, by itself or in batches."""

    def __init__(self, batches):
        if batches:
            self.map_batches = lambda data, offsets: [(1, len(offsets))]

    def map(self, record, ctx):
        yield record[-4:], 1


@pytest.mark.parametrize("source", [mr.read_text, lambda path: mr.read_text(path).words(tokenizer="unicode")])
@pytest.mark.parametrize("single", [False, True])
def test_a_changed_input_fails_a_job_with_user_functions(path, tmp_path, refused, source, single):
    pairs = source(path).map(lambda line: (line, 1)).reduce_by_key(mr.Sum())
    sink = MemorySink() if single else DirectorySink(os.fsencode(tmp_path / "out"))
    with refused:
        run_verb(pairs.plan, Options(0, SPLIT), sink, meddler(replace, path), parts=2)
    assert os.listdir(tmp_path) == ["in"]
    assert not single or sink.parts == []


def test_a_changed_input_fails_collect(path, refused):
    def change(line):
        if line.startswith(b"019999"):
            touch(path)
        return line

    with refused:
        mr.read_text(path).map(change).collect(mr.Inline())


def test_an_input_changed_by_a_function_at_its_last_record_fails_the_job(path, tmp_path, refused):
    class Touches(mr.MapReduce):
        def map(self, record, ctx):
            if record.startswith(b"000001"):
                rewrite(path)
            yield record, 1

    with refused:
        mr.run(Touches, path, tmp_path / "out", executor=mr.Inline())
    assert os.listdir(tmp_path) == ["in"]


def test_a_reader_checks_for_changes_before_and_after_reading(path):
    (source,) = find_inputs([path])
    with open_input(source.path, source.state):
        pass
    with pytest.raises(InputError, match="input changed"), open_input(source.path, source.state) as fd:
        os.read(fd, 10)
        touch(path)
    with pytest.raises(InputError, match="input changed"), open_input(source.path, source.state):
        raise AssertionError("opened")


def test_an_input_replaced_by_its_own_hard_link_is_unchanged(path, tmp_path):
    (source,) = find_inputs([path])
    os.link(path, tmp_path / "other")
    os.replace(tmp_path / "other", path)
    check_unchanged([source])


def test_streams_have_no_state_that_could_change(tmp_path):
    os.mkfifo(tmp_path / "fifo")
    sources = find_inputs([str(tmp_path / "fifo"), "/dev/null", "/proc/self/status"])
    assert [source.state for source in sources] == [None] * 3
    os.unlink(tmp_path / "fifo")
    check_unchanged(sources)


def test_an_input_folder_replaced_by_a_file_is_an_error(tmp_path):
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder" / "in").write_bytes(b"a")
    sources = find_inputs([str(tmp_path / "folder")])
    os.rename(tmp_path / "folder", tmp_path / "other")
    (tmp_path / "folder").write_bytes(b"")
    with pytest.raises(InputError, match=r"cannot read: .*folder/in: not a directory"):
        check_unchanged(sources)
