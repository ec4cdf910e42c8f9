"""Whoever is killed at whatever step of a switch, each word counts once; and what may follow what."""

import itertools
import os
import signal
import threading
import traceback

import pytest
from view_stories import INLINE, append, cut_all, running, sales, sell, until, words

import mrcore as mr
from mrcore.storage.filesystem.folder_lock import lock_folder
from mrcore.streaming.sinks.live_part import LivePart
from mrcore.views import generations, reader
from mrcore.views.switch import NewVersion


def dies_at(step, work, folder):
    """Does some work in a process that is killed before a step: a change of a name in a folder. Returns whether it was.

    The work gets a function with which it says when its steps begin to count.
    """
    steps = itertools.count()

    def counted(call):
        def changed(path, *more, **named):
            if (str(folder) in os.fsdecode(path) or "dir_fd" in named) and next(steps) == step:
                os.kill(os.getpid(), signal.SIGKILL)
            return call(path, *more, **named)

        return changed

    def begin():
        for name in ("rename", "unlink", "mkdir", "rmdir"):
            setattr(os, name, counted(getattr(os, name)))

    pid = os.fork()
    if not pid:
        try:
            work(begin)
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert status in (0, -signal.SIGKILL)
    return status != 0


def files_in(folder):
    return sorted(path.name.split("-")[0] for path in folder.iterdir())


@pytest.mark.slow
def test_a_view_survives_a_batch_job_killed_at_each_step_of_its_switch(tmp_path):
    log = tmp_path / "log"
    folder = tmp_path / "view"
    versions = set()
    log.write_text("cat\n")
    program = words(log, follow=True)
    for step in itertools.count():
        with running(program, mr.View("w"), tmp_path / "state") as stream:  # no thread runs while a process is forked
            before = program.upto(cut_all(stream, log)).write_view(folder, executor=INLINE).version
            assert files_in(folder) == ["CURRENT", "batch", "lock"]
            append(log, "cat\n")
            cut = cut_all(stream, log)
            append(log, "cat\n")
            cut_all(stream, log)
        watching = mr.serve(folder)
        wanted = [(b"cat", 2 * step + 3)]

        def rebuild(begin, cut=cut):
            write = NewVersion.write
            NewVersion.write = lambda *given: (begin(), write(*given))[1]
            program.upto(cut).write_view(folder, executor=INLINE)

        has_died = dies_at(step, rebuild, folder)
        fresh = mr.serve(folder)
        until(lambda fresh=fresh, watching=watching: watching.as_of == fresh.as_of)
        assert fresh.scan() == watching.scan() == wanted
        versions.add((has_died, fresh.as_of.version - before))
        if not has_died:
            break
    assert versions == {(True, 0), (True, 1), (False, 1)}


@pytest.mark.slow
def test_a_view_survives_a_stream_killed_at_each_step_of_a_cut_or_generation_drop(tmp_path):
    for step in itertools.count():
        here = tmp_path / str(step)
        log = here / "log"
        folder = here / "view"
        here.mkdir()
        log.write_text("cat\n")
        program = words(log, follow=True)
        view = mr.View("w", at=folder)

        def go_on(begin, log=log, program=program, view=view, here=here):
            with running(program, view, here / "state") as stream:
                cut = cut_all(stream, log)
                append(log, "cat dog\n")
                until(lambda: "dog" in stream.view)
                program.upto(cut).write_view(view.at, executor=INLINE)
                begin()
                append(log, "cat emu\n")
                until(lambda: "emu" in stream.view)
                stream.cut()

        has_died = dies_at(step, go_on, folder)
        seen = mr.serve(folder).scan()
        assert seen in ([(b"cat", 2), (b"dog", 1)], [(b"cat", 3), (b"dog", 1), (b"emu", 1)])
        append(log, "cat\n" if "emu" in log.read_text() else "cat emu\ncat\n")
        with running(program, view, here / "state") as stream:
            assert stream.view["cat"] >= seen[0][1]
            cut_all(stream, log)
            assert stream.view.scan() == [(b"cat", 4), (b"dog", 1), (b"emu", 1)]
        if not has_died:
            break
    assert step >= 4


def shouted(log):
    return mr.read_text(log, follow=True).words(lower=True).count().changes(every="1ms")


@pytest.mark.slow
def test_a_view_survives_a_new_stream_killed_at_each_step_of_its_takeover(tmp_path):
    log = tmp_path / "log"
    answers = set()
    log.write_text("Cat cat\n")
    for step in itertools.count():
        folder = tmp_path / str(step) / "view"
        view = mr.View("w", at=folder)
        state = folder.with_name("new")
        with running(words(log, follow=True), view, folder.with_name("old")) as stream:
            cut_all(stream, log)

        def replace(begin, view=view, state=state):
            begin()
            with running(shouted(log), view, state) as stream:
                until(lambda: stream.view.as_of.version == 2)

        has_died = dies_at(step, replace, folder)
        answers.add((has_died, *mr.serve(folder).scan()))
        with running(shouted(log), view, state) as stream:
            until(lambda stream=stream: stream.view.as_of.version == 2)
            assert stream.view.scan() == [(b"cat", 2)]
        assert files_in(folder) == ["CURRENT", "live"]
        if not has_died:
            break
    assert answers == {(True, (b"Cat", 1), (b"cat", 1)), (True, (b"cat", 2)), (False, (b"cat", 2))}


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_a_new_stream_replaces_one_that_runs_only_when_it_has_caught_up(tmp_path, workers):
    log = tmp_path / "log"
    view = mr.View("w", at=tmp_path / "view")
    log.write_text("Cat cat\n" * 500_000)
    with running(words(log, follow=True), view, tmp_path / "old") as old:
        cut = cut_all(old, log)
        served = mr.serve(view.at, old)
        with running(shouted(log), view, tmp_path / "new", executor=mr.Local(workers=workers)) as new:
            until(lambda: served["cat"] != 500_000)
            assert served.scan() == [(b"cat", 1_000_000)] == mr.serve(view.at, new).scan()
        with pytest.raises(mr.UsageError, match="was replaced by a newer one"):
            words(log, follow=True).upto(cut).write_view(view.at)
        with pytest.raises(mr.UsageError, match="linked to another stream"):
            mr.serve(view.at, old)
    assert files_in(view.at) == ["CURRENT", "live", "lock"]
    with pytest.raises(mr.UsageError, match="no longer uses this stream"):
        words(log, follow=True).submit(view, state=tmp_path / "old").wait()


@pytest.mark.slow
def test_answers_never_go_back_while_versions_and_epochs_follow_each_other(tmp_path):
    log = tmp_path / "log"
    folder = tmp_path / "view"
    seen = []
    is_over = threading.Event()
    log.write_text("a b\n")
    program = words(log, follow=True)

    def ask(view):
        while not is_over.wait(0.001):
            now = view.now()
            seen.append((now["a"], now["b"]))

    with running(program, mr.View("w", at=folder), tmp_path / "state", snapshot="5ms") as stream:
        cut_all(stream, log)
        asking = threading.Thread(target=ask, args=(mr.serve(folder),))
        asking.start()
        try:
            for lines in range(2, 12):
                cut = stream.cut()
                append(log, "a b\n")
                program.upto(cut).write_view(folder, executor=INLINE)
                until(lambda lines=lines: seen[-1:] == [(lines, lines)])
        finally:
            is_over.set()
            asking.join()
    assert seen == sorted(seen) and all(a == b for a, b in seen)


def test_a_reader_that_misses_a_file_looks_again(tmp_path, monkeypatch):
    (tmp_path / "log").write_text("cat\n")
    counts = words(tmp_path / "log")
    opens = reader.KeyFile
    counts.write_view(tmp_path / "view", executor=INLINE)

    def too_late(*given, **named):
        monkeypatch.undo()
        counts.write_view(tmp_path / "view", executor=INLINE)
        return opens(*given, **named)

    monkeypatch.setattr(reader, "KeyFile", too_late)
    assert mr.serve(tmp_path / "view").as_of == (2, None, None, None)


def test_replaced_generations_are_removed_and_the_others_are_merged(tmp_path):
    log = tmp_path / "log"
    folder = tmp_path / "view"
    log.write_text("old\n")
    program = words(log, follow=True)
    with running(program, mr.View("w", at=folder), tmp_path / "state", snapshot="1h") as stream:
        program.upto(cut_all(stream, log)).write_view(folder, executor=INLINE)
        view = stream.view
        for number in range(10):
            append(log, f"new{number}\n")
            until(lambda number=number: f"new{number}" in view)
    assert [part.records for part in view.now().parts] == [10] and len(list(folder.glob("live-*/*.keys"))) == 1


def test_cuts_are_bounded_and_only_go_forward(tmp_path, monkeypatch):
    monkeypatch.setattr(generations, "CUTS_MAX", 3)
    log = tmp_path / "log"
    folder = tmp_path / "view"
    log.write_text("cat\n")
    program = words(log, follow=True)
    cuts = []
    with running(program, mr.View("w"), tmp_path / "state") as stream:
        program.upto(cut_all(stream, log)).write_view(folder, executor=INLINE)
        for _ in range(5):
            append(log, "cat\n")
            until(lambda: stream.view["cat"] == len(cuts) + 2)
            cuts.append(stream.cut())
        assert mr.serve(folder)["cat"] == 6 and len(mr.serve(folder).now().parts) == 2
        with pytest.raises(mr.UsageError, match="is superseded"):
            program.upto(cuts[2]).write_view(folder)
        program.upto(cuts[4]).write_view(folder, executor=INLINE)
        with pytest.raises(mr.UsageError, match="is superseded"):
            program.upto(cuts[3]).write_view(folder)
        assert mr.serve(folder)["cat"] == 6


def test_an_unused_cut_does_not_keep_files_forever(tmp_path, monkeypatch):
    log = tmp_path / "log"
    log.write_text("cat\n")
    with running(words(log, follow=True), mr.View("w"), tmp_path / "state", snapshot="1h") as stream:
        cut_all(stream, log)
        append(log, "dog\n")
        until(lambda: "dog" in stream.view)
        assert list(tmp_path.glob("state/live-0/*.keys"))
        monkeypatch.setattr(generations, "UNCLAIMED_US", -(1 << 60))
        append(log, "emu\n")
        until(lambda: "emu" in stream.view)
        assert not list(tmp_path.glob("state/live-0/*.keys"))


def test_a_start_restores_data_lost_in_a_power_failure_since_the_last_snapshot(tmp_path):
    log = tmp_path / "log"
    view = mr.View("w", at=tmp_path / "view")
    log.write_text("cat\n")
    with running(words(log, follow=True), view, tmp_path / "state") as stream:
        cut_all(stream, log)
    durable = set(view.at.glob("live-*/*.keys"))

    def crash(begin):
        with running(words(log, follow=True), view, tmp_path / "state", snapshot="1h") as stream:
            append(log, "cat dog\n")
            until(lambda: "dog" in stream.view)
            os.kill(os.getpid(), signal.SIGKILL)

    assert dies_at(0, crash, tmp_path)
    for path in {*view.at.glob("live-*/*.keys"), *view.at.glob("live-*/LIVE")} - durable:
        path.write_bytes(b"")
    with pytest.raises(mr.CorruptionError, match="restart its stream"):
        mr.serve(view.at)
    with running(words(log, follow=True), view, tmp_path / "state") as stream:
        cut_all(stream, log)
        assert stream.view.scan() == [(b"cat", 2), (b"dog", 1)]


def test_readers_see_nothing_of_the_epochs_that_a_start_reads_again(tmp_path, monkeypatch):
    log = tmp_path / "log"
    view = mr.View("w", at=tmp_path / "view")
    seen = []
    log.write_text("")

    def crash(begin):
        with running(words(log, follow=True), view, tmp_path / "state", snapshot="1h") as stream:
            for count in (1, 2, 3):
                append(log, "cat\n")
                until(lambda count=count: stream.view.get("cat") == count)
            os.kill(os.getpid(), signal.SIGKILL)

    assert dies_at(0, crash, tmp_path)
    publish = LivePart.publish
    monkeypatch.setattr(LivePart, "publish", lambda *given: (publish(*given), seen.append(mr.serve(view.at)["cat"])))
    with running(words(log, follow=True), view, tmp_path / "state") as stream:
        stream.cut()
    assert seen == [3, 3, 3]


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(2, 1), (1, 2)])
def test_another_number_of_workers_adds_the_same_rows_after_a_crash(tmp_path, before, after):
    paths = [tmp_path / "a.csv", tmp_path / "b.csv"]
    view = mr.View("t", at=tmp_path / "view")

    def totals(**how):
        return sales(paths, **how).group_by("shop").agg(total=mr.sum("price")).changes(every="1ms")

    def run(workers, first, then):
        for path in paths:
            sell(path, first, 100)
        with running(totals(follow=True), view, tmp_path / "s", snapshot="1h", executor=mr.Local(workers)) as stream:
            cut_all(stream, *paths)
            then()

    assert dies_at(0, lambda begin: run(before, 0, lambda: os.kill(os.getpid(), signal.SIGKILL)), tmp_path)
    run(after, 100, lambda: None)
    assert mr.serve(view.at).scan() == totals().collect(INLINE)


def test_a_write_that_would_lose_a_stream_or_another_view_is_refused(tmp_path):
    log = tmp_path / "log"
    folder = tmp_path / "view"
    log.write_text("cat\n")
    program = words(log, follow=True)
    with running(program, mr.View("w"), tmp_path / "state") as stream:
        past = program.upto(cut_all(stream, log))
        past.write_view(folder, executor=INLINE)
        with pytest.raises(mr.UsageError, match="serves a view in another folder"):
            past.write_view(tmp_path / "other")
        with pytest.raises(mr.OutputExistsError, match="a stream writes to this view"):
            words(log).write_view(folder)
        with pytest.raises(mr.OutputExistsError, match="the view 'w' exists"):
            program.submit(mr.View("other", at=folder), state=tmp_path / "other state").wait()
    assert words(log).write_view(folder, overwrite=True, executor=INLINE)[1:5] == ("w", 2, 1, None)
    lock = lock_folder(bytes(folder))
    try:
        with pytest.raises(mr.OutputExistsError, match="another job is writing this view"):
            words(log).write_view(folder)
    finally:
        os.close(lock)


def test_a_state_without_generations_resumes_with_a_note(tmp_path, monkeypatch):
    log = tmp_path / "log"
    log.write_text("cat\n")
    with monkeypatch.context() as patched:
        patched.setattr("mrcore.dataflow.streams._with_views", lambda code, ends: code)
        with running(words(log, follow=True), mr.View("w"), tmp_path / "state") as stream:
            until(lambda: "cat" in stream.view)
    append(log, "cat\n")
    with running(words(log, follow=True), mr.View("w"), tmp_path / "state") as stream:
        cut = cut_all(stream, log)
        assert stream.view["cat"] == 2
        with pytest.raises(mr.UsageError, match=r"mrcore 0\.8 started.*with a new state"):
            words(log, follow=True).upto(cut).write_view(tmp_path / "view")
