"""To go on with what is complete is to find nothing left to do, if it is the same job; else what changed is said."""

import os

import pytest
from native_verbs import counts, index, run_verb

import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import CorruptionError, OutputExistsError
from mrcore.plan.options import Options
from mrcore.runtime.sinks.directory import DirectorySink


@pytest.fixture
def source(tmp_path):
    (tmp_path / "in").write_bytes(b"a b a\nc\n")
    return str(tmp_path / "in")


@pytest.fixture
def out(tmp_path):
    return os.fsencode(tmp_path / "out")


def run(out, *paths, resume=True, reducers=2, job=counts, **how):
    return run_verb(job(paths, **how), Options(0), DirectorySink(out, resume=resume), parts=reducers)


def times(out):
    return {name: os.stat(os.path.join(out, name)).st_mtime_ns for name in sorted(os.listdir(out))}


def refused(said):
    return pytest.raises(OutputExistsError, match=said)


def test_an_unchanged_finished_job_is_not_run_again(source, out):
    first = run(out, source)
    before = times(out)
    again = run(out, source)
    assert (again.outputs, list(again.read())) == (first.outputs, list(first.read()))
    assert again.counters == first.counters and first.counters["records_out"] == 3
    assert times(out) == before
    assert again.was_complete and not first.was_complete


def test_the_output_bytes_do_not_depend_on_the_input_splits(source, out):
    first = run_verb(counts((source,)), Options(0, 100), DirectorySink(out, resume=True), parts=2)
    again = run_verb(counts((source,)), Options(0, 200), DirectorySink(out, resume=True), parts=2)
    assert again.was_complete and again.counters == first.counters


def test_each_change_since_a_finished_run_is_named(source, out):
    run(out, source)
    before = times(out)
    with refused("cannot resume: .*out: --reducers is 3, was 2: undo the change, or start over with --overwrite"):
        run(out, source, reducers=3)
    with refused("--lower is given, was not given"):
        run(out, source, keys=KeyExtraction(lower=True))
    with refused("the job is 'index', was 'wordcount'"):
        run(out, source, job=index)
    with refused("input was added"):
        run(out, source, __file__)
    with open(source, "ab") as file:
        file.write(b"more")
    with refused("input changed: .*in: its size is 12, was 8"):
        run(out, source)
    assert times(out) == before


def test_a_result_that_is_damaged_is_not_done(source, out):
    run(out, source)
    part = os.path.join(out, b"part-00000")
    with open(part, "ab") as file:
        file.write(b"more")
    with refused("output was changed: .*part-00000: it is no longer a file of .* bytes: start over with --overwrite"):
        run(out, source)
    os.rename(part, part + b".aside")
    with refused("part-00000: it is missing"):
        run(out, source)
    os.mkfifo(part)
    with refused("part-00000: it is no longer a file of"):
        run(out, source)


@pytest.mark.parametrize("how", ["gone", "cut", "fifo", "link"])
def test_an_output_without_a_valid_identity_is_not_reused(source, out, how):
    run(out, source)
    identity = os.path.join(out, b"_identity")
    os.rename(identity, identity + b".aside")
    if how == "cut":
        with open(identity, "wb") as file:
            file.write(b"mrcsld")
    elif how == "fifo":
        os.mkfifo(identity)
    elif how == "link":
        os.symlink(identity + b".aside", identity)
    with pytest.raises((OutputExistsError, CorruptionError, mr.InputError)) as error:
        run(out, source)
    assert how != "gone" or "has no record of its inputs" in str(error.value)


def test_the_output_of_another_program_is_refused(source, out):
    os.mkdir(out)
    open(os.path.join(out, b"_SUCCESS"), "wb").close()
    open(os.path.join(out, b"part-00000"), "wb").close()
    with refused("not managed by mrcore: .*_manifest.json: it is not an mrcore manifest: choose another directory"):
        run(out, source)


def test_a_stream_cannot_be_read_again(out):
    run(out, "/dev/null")
    with refused("input cannot be read again: /dev/null"):
        run(out, "/dev/null")


def test_a_run_that_died_while_it_cleaned_up_is_done(source, out):
    run(out, source)
    before = times(out)
    os.mkdir(os.path.join(out, b"_work"), 0o700)
    for name in (b"lock", b"done", b"p0.0.3"):
        open(os.path.join(out, b"_work", name), "wb").close()
    run(out, source)
    assert times(out) == before


def lengths(factor):
    class Lengths(mr.MapReduce):
        combine = mr.Sum()

        def map(self, record, ctx):
            yield len(record), factor

    return Lengths


@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(1)], ids=["inline", "local"])
def test_a_finished_job_with_user_functions_is_reused_unless_its_code_changed(source, tmp_path, executor):
    def go(factor):
        return mr.run(lengths(factor), source, tmp_path / "out", executor=executor, resume=True)

    first = go(1)
    again = go(1)
    assert list(first.read()) == list(again.read()) == [(1, 1), (5, 1)]
    assert again.outputs == first.outputs
    with refused("the code of the job changed: undo the change, or start over with overwrite=True"):
        go(2)


def test_a_finished_multistage_job_is_reused_unless_its_code_changed(source, tmp_path):
    def go(step):
        chain = mr.read_text(source).map(lambda line: (line[:1], step)).reduce_by_key(mr.Sum()).group_by_key()
        return chain.map(lambda pair: (pair[0], set(pair[1]))).write_tsv(
            tmp_path / "out", resume=True, executor=mr.Inline()
        )

    assert list(go(1).read()) == list(go(1).read()) == [(b"a", {1}), (b"c", {1})]
    with refused("the code of the job changed"):
        go(2)


def test_the_command_exits_silently_with_status_0_for_a_finished_job(shell):
    shell.write("x", b"a b a")
    for args in (("wordcount",), ("ngrams", "-n", "2"), ("index", "--counts")):
        for _ in range(2):
            done = shell.run(*args, "-o", args[0], "--resume", "x")
            assert (done.status, done.out, done.err) == (0, b"", b"")
        assert shell.run(*args, "-o", args[0], "--resume", "--lower", "x").failed(4, "--lower is given")
