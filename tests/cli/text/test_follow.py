"""``mrcore wordcount --follow`` prints counts that have changed."""

import os
import signal

import pytest


@pytest.fixture
def followed(shell):
    shell.write("a.log", b"the cat and the dog\n")
    process = shell.start("wordcount", "--follow", "--every", "10ms", "a.log")
    assert [process.stdout.readline() for _ in range(4)] == [b"and\t1\n", b"cat\t1\n", b"dog\t1\n", b"the\t2\n"]
    with (shell.folder / "a.log").open("ab") as file:
        file.write(b"the end\n")
    assert [process.stdout.readline() for _ in range(2)] == [b"end\t1\n", b"the\t3\n"]
    with process:
        yield process
    assert not list(shell.tmp.iterdir()), "the state was temporary"


def test_an_interrupted_follow_exits_with_status_130(followed):
    followed.send_signal(signal.SIGINT)
    out, err = followed.communicate(timeout=60)
    assert (followed.returncode, out, err) == (130, b"", b"mrcore: interrupted\n")


def test_follow_ends_when_its_reader_closes_the_pipe(followed):
    """Also if nothing comes any more."""
    followed.stdout.close()
    assert followed.wait(60) == 0
    assert followed.stderr.read() == b""


@pytest.mark.slow
def test_followed_counts_resume_from_their_state(shell):
    how = ("wordcount", "--follow", "--min-count", "2", "--state", "state", "a.log")
    for line, wanted in ((b"a b a\n", b"a\t2\n"), (b"b c\n", b"b\t2\n")):
        with (shell.folder / "a.log").open("ab") as file:
            file.write(line)
        with shell.start(*how) as process:
            assert process.stdout.readline() == wanted
            process.terminate()
            process.communicate(timeout=60)
        assert process.returncode == 143


def test_follow_ends_at_the_end_of_standard_input(shell):
    done = shell.sh("echo a b a | mrcore wordcount --follow")
    assert (done.status, done.out, done.err) == (0, b"a\t2\nb\t1\n", b"")


@pytest.mark.parametrize(
    ("options", "said"),
    [
        (["--top", "3", "--follow"], "--top cannot be used with --follow"),
        (["--every", "1s"], "--every applies only to streams: add --follow"),
        (["--follow", "--every", "5"], "not a duration"),
        (["--follow", "-o", "out"], "--state"),
        (["--follow", "--state", "s", "-"], "standard input"),
    ],
)
def test_options_that_do_not_fit_are_refused(shell, options, said):
    shell.write("a.log", b"a\n")
    assert shell.run("wordcount", *options, *(() if "-" in options else ("a.log",))).failed(2, said)


@pytest.mark.slow
def test_follow_counts_words_with_several_workers(shell):
    counts = {}
    words = b"the cat and a dog sat on my mat".split()
    for name in ("a.log", "b.log"):
        shell.write(name, b" ".join(words) + b"\n")
    with shell.start("wordcount", "--follow", "-j", "2", "a.log", "b.log") as process:
        while counts != dict.fromkeys(words, b"2"):
            word, count = process.stdout.readline().split()
            counts[word] = count
        process.terminate()
        process.communicate(timeout=60)


def test_a_stream_whose_reader_has_left_is_stopped_and_has_not_failed(shell):
    shell.write("a.log", b"word\n")
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as out:
        assert shell.run("wordcount", "--follow", "--state", "state", "a.log", stdout=out).status == 0
    assert b": stopped, epoch" in shell.run("stream", "show", "state").out
