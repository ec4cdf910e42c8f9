"""Several ends as one job: each gives what it gives alone, what they share is made once, and all appear or none."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cloudpickle
import pytest
from each import each, some

import mrcore as mr
from mrcore.executors.job_events import StageBegan, WorkerBegan
from mrcore.runtime.sinks.directory import DirectorySink

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()
BOTH = pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])
TEXT = b"".join(b"%d %d %d\n" % (number % 7, number % 50, number) for number in range(3_000))


@pytest.fixture
def words(tmp_path):
    (tmp_path / "in").write_bytes(TEXT)
    return mr.read_text(tmp_path / "in").words()


def doubled(pair):
    return pair[0], pair[1] * 2


def first(pair):
    return pair[0]


def files(path):
    """What stands at a path, without what tells when and how it was made."""
    if path.is_file():
        return path.read_bytes()
    return {each.name: each.read_bytes() for each in path.glob("part-*")} or None


MIXES = {
    "native": lambda counts, words: [
        lambda path, **how: counts.write_tsv(path, reducers=3, **how),
        lambda path, **how: counts.write_tsv(path, single=True, **how),
        lambda path, **how: counts.top(5).write_tsv(path, **how),
        lambda path, **how: counts.collect(**how),
        lambda path, **how: counts.size(**how),
        lambda path, **how: words.size(**how),
        lambda path, **how: words.index().write_tsv(path, **how),
        lambda path, **how: counts.write_tsv(path, reducers=2, **how),
    ],
    "python": lambda counts, words: [
        lambda path, **how: counts.map(doubled).write_tsv(path, reducers=3, **how),
        lambda path, **how: counts.map(doubled).write_tsv(path, single=True, **how),
        lambda path, **how: counts.map(first).write_text(path, single=True, **how),
        lambda path, **how: counts.map(first).take(4, **how),
        lambda path, **how: words.map(len).count().collect(**how),
        lambda path, **how: words.map(len).count().write_tsv(path, reducers=2, **how),
        lambda path, **how: counts.map(doubled).write_tsv(path, **how),
        lambda path, **how: words.map(len).count().map(doubled).write_tsv(path, reducers=5, **how),
        lambda path, **how: words.map(len).size(**how),
    ],
}


@pytest.mark.sampled(4)
@BOTH
@pytest.mark.parametrize("mix", MIXES)
def test_each_sink_gives_the_same_result_as_when_run_alone(tmp_path, words, executor, mix):
    ends = MIXES[mix](words.count(), words)
    alone = [end(tmp_path / f"alone-{number}", executor=executor) for number, end in enumerate(ends)]
    sinks = [end(tmp_path / f"one-{number}", run=False) for number, end in enumerate(ends)]
    assert all(isinstance(sink, mr.Sink) for sink in sinks)
    results = mr.run(sinks, executor=executor)
    for number, (result, wanted) in enumerate(zip(results, alone, strict=True)):
        if isinstance(wanted, int | list):
            assert (result.number if isinstance(wanted, int) else result.elements) == wanted
        else:
            assert files(tmp_path / f"one-{number}") == files(tmp_path / f"alone-{number}")
            assert list(result.read()) == list(wanted.read())
            assert result.counters["records_out"] == wanted.counters["records_out"]


def test_a_text_is_read_once_and_a_function_called_once(tmp_path, words):
    counts = words.count()
    ends = [counts.write_tsv(tmp_path / "all", run=False), counts.top(3).collect(run=False), words.size(run=False)]
    results = mr.run([*ends, counts.write_tsv(tmp_path / "one", single=True, run=False)], executor=HERE)
    assert results.counters["bytes_in"] == len(TEXT) and results.counters["tokens"] == 9_000 == results[2].number
    assert results.counters["records_out"] == sum(result.counters["records_out"] for result in results)
    assert results.outputs == (*results[0].outputs, *results[3].outputs)


def test_sinks_share_function_calls_except_part_files_and_ordered_results(tmp_path, words):
    def noted(pair):
        with open(tmp_path / "calls", "a") as file:
            file.write("x")
        return pair

    lengths = words.map(len).count().map(noted)
    ends = [lengths.collect(run=False), lengths.map(first).collect(run=False), lengths.size(run=False)]
    assert mr.run(ends, executor=HERE)[1].elements == [1, 2, 3, 4]
    assert (tmp_path / "calls").read_text() == "x" * 4
    mr.run([*ends, lengths.write_tsv(tmp_path / "out", reducers=2, run=False)], executor=HERE)
    assert (tmp_path / "calls").read_text() == "x" * 12


def test_a_stream_is_read_once_or_refused(tmp_path, words):
    script = (
        "import mrcore as mr; words = mr.read_text('-').words(); counts = words.count(); "
        "print([found.elements or found.number for found in mr.run([{}], executor=mr.Inline())])"
    )
    shared = "counts.top(1).collect(run=False), counts.collect(run=False), words.size(run=False)"
    apart = "counts.size(run=False), words.map(len).collect(run=False)"
    kept = "counts.size(run=False), words.checkpoint().map(len).collect(run=False)"
    runs = [
        subprocess.run([sys.executable, "-P", "-c", script.format(ends)], input=b"b a b\n", capture_output=True)
        for ends in (shared, apart, kept)
    ]
    assert runs[0].stdout == b"[[(b'b', 2)], [(b'a', 1), (b'b', 2)], 3]\n"
    assert all(b"a pipe can be read only once: -: save it as a file" in run.stderr for run in runs[1:])


def test_all_stages_of_a_job_share_its_workers(words):
    """Native ones and others, one behind the other."""
    ends = [words.map(len).count().collect(run=False), words.count().top(1).collect(run=False)]
    handle = mr.submit([*ends, words.index().size(run=False), words.map(len).size(run=False)], executor=mr.Local(2))
    handle.wait()
    kinds = [type(event) for event in handle.history]
    assert kinds.count(StageBegan) >= 7 and 1 <= kinds.count(WorkerBegan) <= 2


# ---- all appear or none ---------------------------------------------------------------------------


class Stopped(Exception):
    """Stands for a disk that is full just now."""


@BOTH
def test_a_failed_last_commit_rolls_back_the_other_outputs(tmp_path, words, executor, monkeypatch):
    commit = DirectorySink.commit
    done = []

    def second_fails(self, *rest):
        if done:
            raise Stopped
        done.append(commit(self, *rest))
        return done[0]

    monkeypatch.setattr(DirectorySink, "commit", second_fails)
    counts = words.count()
    ends = [counts.write_tsv(tmp_path / name, run=False) for name in "ab"]
    with pytest.raises(Stopped):
        mr.run([*ends, counts.write_tsv(tmp_path / "c", single=True, run=False)], executor=executor)
    assert done and os.listdir(tmp_path) == ["in"]


@pytest.mark.parametrize("executor", some([HERE, mr.Local(2)], 0, rest="slow"), ids=["inline", "workers"])
def test_a_job_that_fails_leaves_the_outputs_that_it_was_to_replace(tmp_path, words, executor):
    """A file comes into the way of the first place while the job runs."""
    old = [tmp_path / "old", tmp_path / "old.tsv"]
    for path in old:
        words.count().write_tsv(path, single=path.suffix != "", executor=executor)
    before = {path: [files(path), sorted(os.listdir(tmp_path / "old"))] for path in old}

    def taking(word, place=str(tmp_path / "new" / "part-00000")):
        with open(place, "w"):
            return word

    ends = [words.map(taking).distinct().write_text(tmp_path / "new", run=False)]
    ends += [words.distinct().write_text(path, single=path.suffix != "", overwrite=True, run=False) for path in old]
    for several in (ends, ends[::-1]):
        with pytest.raises(mr.OutputExistsError, match="part-00000: no mrcore manifest"):
            mr.run(several, executor=executor)
        assert before == {path: [files(path), sorted(os.listdir(tmp_path / "old"))] for path in old}
        (tmp_path / "new" / "part-00000").unlink()
        (tmp_path / "new").rmdir()
    assert sorted(os.listdir(tmp_path)) == ["in", "old", "old.tsv"]


def test_resume_keeps_complete_outputs_and_recomputes_collected_results(tmp_path, words):
    ends = [words.count().write_tsv(tmp_path / "all", resume=True, run=False), words.count().top(2).collect(run=False)]
    ends += [words.map(len).count().collect(run=False)]
    ends += [words.distinct().write_text(tmp_path / "one", single=True, overwrite=True, run=False)]
    first, again = (mr.run(ends, executor=HERE) for _ in range(2))
    assert [result.was_complete for result in again] == [True, False, False, False]
    assert [list(result.read()) for result in again] == [list(result.read()) for result in first]


CRASH = """\
import os, sys
import mrcore as mr
from mrcore.runtime.sinks.directory import DirectorySink

commit = DirectorySink.commit

def dying(self, *rest):
    commit(self, *rest)
    os._exit(9)

if "die" in sys.argv:
    DirectorySink.commit = dying
counts = mr.read_text("in").words().count()
places = {place!r}
ends = [counts.write_tsv(path, reducers=2, resume=True, run=False) for path in places]
print([result.was_complete for result in mr.run(ends, executor=mr.Local(2))])
"""


@pytest.mark.slow
def test_a_job_killed_between_two_output_commits_resumes(tmp_path, words):
    """The second place stands on another file system, if there is one."""
    with_room = "/dev/shm" if os.access("/dev/shm", os.W_OK) else str(tmp_path)
    other = Path(with_room) / f"mrcore-test-{os.getpid()}"
    script = CRASH.replace("{place!r}", repr(["main", str(other)]))
    run = [sys.executable, "-P", "-c", script]
    try:
        assert subprocess.run([*run, "die"], cwd=tmp_path).returncode == 9
        assert (other / "_SUCCESS").exists() and not (tmp_path / "main" / "_SUCCESS").exists()
        said = [subprocess.run(run, cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout for _ in range(2)]
        assert said == [b"[False, False]\n", b"[True, True]\n"]
        words.count().write_tsv(tmp_path / "alone", reducers=2)
        assert files(other) == files(tmp_path / "main") == files(tmp_path / "alone")
        assert not {"_work", ".mrcore"} & {*os.listdir(other), *os.listdir(tmp_path / "main")}
        (other / "_SUCCESS").unlink()
        again = subprocess.run(run, cwd=tmp_path, capture_output=True)
        assert b"cannot resume: main: it is complete, but another output of the job is missing" in again.stderr
    finally:
        for path in other.glob("*"):
            path.unlink()
        other.rmdir()


EDITED = """\
import os, sys
import mrcore as mr
from mrcore.runtime.sinks.directory import DirectorySink

if "die" in sys.argv:
    DirectorySink.commit = lambda *rest: os._exit(9)
words = mr.read_text("in").words()
ends = [words.count().collect(run=False), words.size(run=False)]  # the second finds its number without a task
for name, function in ("one", len), ("two", lambda word: {what}):
    ends.append(words.map(function).count().write_tsv(name, reducers=1, resume=True, run=False))
print(mr.run(ends, executor=mr.Local(2))[1].number)
"""


@pytest.mark.slow
def test_a_refused_resumption_leaves_the_work_for_the_next_one(tmp_path, words):
    script = CRASH.replace("{place!r}", repr(["main", "other"]))
    run = [sys.executable, "-P", "-c", script]
    assert subprocess.run([*run, "die"], cwd=tmp_path).returncode == 9
    left = sorted(os.listdir(tmp_path / "main" / "_work"))
    half = [sys.executable, "-P", "-c", script.replace("resume=True", "resume=path == 'main'")]
    refused = subprocess.run(half, cwd=tmp_path, capture_output=True)
    assert refused.returncode and b"OutputExistsError: " in refused.stderr
    assert sorted(os.listdir(tmp_path / "main" / "_work")) == left
    assert subprocess.run(run, cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout == b"[False, False]\n"


@pytest.mark.slow
def test_a_resumed_job_recomputes_an_edited_sink(tmp_path, words):
    begun, edited = ([sys.executable, "-P", "-c", EDITED.format(what=what)] for what in ("word[:1]", "word[-1:]"))
    assert subprocess.run([*begun, "die"], cwd=tmp_path).returncode == 9
    assert subprocess.run(edited, cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout == b"9000\n"
    for name, function in ("one", len), ("two", lambda word: word[-1:]):
        words.map(function).count().write_tsv(tmp_path / "alone" / name, reducers=1)
        assert files(tmp_path / name) == files(tmp_path / "alone" / name)


# ---- what is refused ------------------------------------------------------------------------------


@each(
    ("ends", "said"),
    [
        (lambda words: [words.collect()], "not a job: .*created with run=False"),
        (lambda words: [], "not a job"),
        (lambda words: words, r"not a job: .* call its own run\(\)"),
        (lambda words: words.size(run=False), "expected a list of sinks"),
        (lambda words: [words.write_text("", overwrite=True, run=False)], "empty output path"),
        (lambda words: [words.write_text("a", run=False), words.write_text("a", run=False)], "two outputs overlap"),
        (
            lambda words: [words.write_text("a", run=False), words.write_text("a/b", single=True, run=False)],
            "two outputs",
        ),
        (lambda words: [words.size(HERE, run=False)], "pass them to mr.run"),
    ],
)
def test_incompatible_sinks_are_refused(words, ends, said, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises((mr.UsageError, mr.OutputExistsError), match=said):
        mr.run(ends(words), executor=HERE)
    assert os.listdir(tmp_path) == ["in"]


def test_other_arguments_belong_to_each_sink(words):
    with pytest.raises(mr.UsageError, match="pass other options to each sink"):
        mr.run([words.size(run=False)], reducers=3)
    with pytest.raises(mr.UsageError, match="job has no inputs"):
        mr.run(mr.MapReduce)


def test_a_handle_gives_a_result_for_each_sink(words):
    sinks = [words.size(run=False), words.distinct().size(run=False)]
    handle = mr.submit(sinks, executor=HERE)
    assert [result.number for result in handle.wait()] == [9_000, 3_000]
    assert handle.counters["bytes_in"] == len(TEXT)
    assert [result.number for result in mr.run(sinks, executor=HERE)] == [9_000, 3_000], "an end can be run again"
    assert repr(sinks[0]).endswith("words().size()>")


def test_a_pipe_whose_schema_is_stated_is_read_once(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with ThreadPoolExecutor(1) as writer:
        writer.submit((tmp_path / "pipe").write_text, "a,b\n1,x\n2,y\n")
        rows = mr.read_csv(tmp_path / "pipe", schema={"a": int, "b": str})
        assert rows.collect(mr.Inline()) == [{"a": 1, "b": "x"}, {"a": 2, "b": "y"}]
    with pytest.raises(mr.InputError, match="a pipe can be read only once"):
        rows.collect(mr.Inline())
