"""``mrcore view``."""

import json
import signal

import pytest
from view_stories import INLINE, append, cut_all, running, until, words

import mrcore as mr

JOB = b"""\
import mrcore as mr


def lengths(paths):
    pairs = mr.read_text(paths, follow=True).words().map(lambda word: (len(word), 1)).reduce_by_key(mr.Sum())
    return pairs.changes(every="1ms").submit(mr.View("lengths", at="views/lengths"), run=False)


def once(paths):
    return mr.read_text(paths).words().count()
"""


def test_a_view_of_a_job_is_listed_shown_and_queried(shell):
    shell.write("job.py", JOB)
    shell.write("log", b"the cat the cow \xff\n")
    (note,) = shell.run("view", "rebuild", "views/w", "job.py:once", "log").err.splitlines()
    assert b"w: version 1 " in note and b" 4 keys" in note
    assert shell.run("view", "list").out.split()[6:11] == [b"w", b"1", b"4", b"0", b"-"]
    assert b"\nbatch    4 keys in 1 file of " in shell.run("view", "show", "w").out
    assert shell.run("view", "get", "w", "the")[:3] == (0, b"the\t2\n", b"mrcore: as of version 1\n")
    assert shell.run("view", "get", "views/w", "--prefix", "c").out == b"cat\t1\ncow\t1\n"
    assert shell.run("view", "get", "w", "dog")[:2] == (1, b"")
    top = json.loads(shell.run("view", "get", "w", "--top", "4", "--json").out)
    assert top["rows"][::3] == [{"key": "the", "value": 2}, {"key": {"base64": "/w=="}, "value": 1}]
    assert shell.run("view", "rebuild", "w").failed(2, "the view has no stream", "--state")


@pytest.mark.parametrize(
    ("words_of", "status", "said"),
    [
        (("get", "nothing", "a"), 3, "no such view: nothing"),
        (("rebuild", "v", "--every", "5"), 2, "with its unit"),
        (("rebuild", "v", "--state", "state"), 1, "not running"),
    ],
)
def test_a_view_command_fails_when_its_target_is_missing(shell, words_of, status, said):
    assert shell.run("view", *words_of).failed(status, said)


def test_the_first_rebuild_names_the_stream_and_later_ones_know_it(shell):
    log = shell.folder / "log"
    log.write_text("cat\n")
    with running(words(log, follow=True), mr.View("counts"), shell.folder / "state") as stream:
        cut_all(stream, log)
        assert shell.run("view", "rebuild", "views", "--state", "state", "-q")[:3] == (0, b"", b"")
        append(log, "dog\n")
        cut_all(stream, log)
        assert b"counts: version 2 has 2 keys, up to epoch " in shell.run("view", "rebuild", "counts").err
        facts = json.loads(shell.run("view", "show", "counts", "--json").out)
        assert (facts["stream"], facts["live"]["keys"], [*facts["cut_files"].values()]) == ("running", 0, [8])
    assert mr.serve(shell.folder / "views").scan() == words(log).collect(INLINE)


def test_a_view_is_rebuilt_again_and_again_with_the_functions_of_its_stream(shell):
    shell.write("job.py", JOB)
    shell.write("log", b"the cat\n")
    folder = shell.folder / "views" / "lengths"
    with shell.start("stream", "run", "job.py:lengths", "log", "--state", "state") as stream:
        try:
            until(lambda: stream.poll() is not None or (folder / "CURRENT").exists())
            view = mr.serve(folder)
            with shell.start("view", "rebuild", "lengths", "--every", "50ms", "-j", "0") as again:
                try:
                    until(lambda: again.poll() is not None or (view.get(3) == 2 and view.as_of.version >= 3))
                    append(shell.folder / "log", "a dog\n")
                    until(lambda: again.poll() is not None or view.get(1) == 1)
                finally:
                    again.send_signal(signal.SIGINT)
                    said = again.communicate()[1]
        finally:
            stream.send_signal(signal.SIGINT)
            stream.communicate()
    assert (again.returncode, view.scan()) == (130, [(1, 1), (3, 3)]), said
    assert shell.gone(60)
