"""A batch job up to a cut, and the stream behind it, have all rows once."""

import pickle

import pytest

import mrcore as mr


def write(path, first, count):
    new = not path.exists()
    with path.open("a") as file:
        file.write(("at,user\n" if new else "") + "".join(f"{at},u{at % 7}\n" for at in range(first, first + count)))


def program(folder, **how):
    return mr.read_csv(folder, types={"at": int, "user": str}, **how)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [1, 2])
def test_a_cut_separates_earlier_rows_from_later_ones(tmp_path, workers):
    files = tmp_path / "in"
    seen = {}
    files.mkdir()
    write(files / "a.csv", 0, 500)
    write(files / "b.csv", 500, 300)
    rows = program(files, follow=True).where(mr.col("user") != "u3")
    stream = rows.submit(
        mr.ForEachEpoch(lambda epoch, found: seen.update({epoch: list(found)})),
        state=tmp_path / "state",
        epoch="1ms",
        executor=mr.Local(workers=workers),
    )
    while sum(map(len, list(seen.values()))) < 600 and stream.status == "running":
        pass
    write(files / "b.csv", 800, 10_000)
    cut = pickle.loads(pickle.dumps(stream.cut()))
    assert type(cut).decode(cut.encode()) == cut
    write(files / "b.csv", 10_800, 50)
    write(files / "c.csv", 20_000, 50)
    wanted = [at for at in (*range(10_850), *range(20_000, 20_050)) if at % 7 != 3]
    while sum(map(len, list(seen.values()))) < len(wanted) and stream.status == "running":
        pass
    stream.drain()
    before = rows.upto(cut).collect(mr.Inline())
    behind = [row for epoch, found in seen.items() if epoch > cut.epoch for row in found]
    assert sorted(row["at"] for row in (*before, *behind)) == wanted
    assert len(before) >= 600 and len(behind) >= 80


def test_a_job_up_to_a_cut_reads_a_rotated_log(tmp_path):
    log = tmp_path / "app.log"
    log.write_text("the cat\n" * 100)
    words = mr.read_text(log, follow=True).words().count().changes(every="1h")
    stream = words.submit(mr.View("words"), state=tmp_path / "state")
    while stream.view.get("cat") != 100:
        stream.cut()
    cut = stream.cut()
    log.rename(tmp_path / "app.log.1")
    log.write_text("a dog\n")
    assert words.upto(cut).collect(mr.Inline()) == [(b"cat", 100), (b"the", 100)] == stream.view.scan()
    stream.stop()
    with pytest.raises(mr.UsageError, match="has ended"):
        stream.cut()
    (tmp_path / "app.log.1").unlink()
    with pytest.raises(mr.InputError, match=r"missing: .*app\.log: the stream had read 800 bytes of it"):
        words.upto(cut).collect(mr.Inline())


def test_a_rotated_log_that_was_deleted_before_the_cut_is_not_in_it(tmp_path):
    log = tmp_path / "app.log"
    old = tmp_path / "app.log.1"
    log.write_text("cat\n" * 100)
    words = mr.read_text(log, follow=True).words().count().changes(every="1h")
    stream = words.submit(mr.View("words"), state=tmp_path / "state")
    while stream.view.get("cat") != 100:
        stream.cut()
    log.rename(old)
    log.write_text("dog\n")
    while stream.view.get("dog") != 1:
        stream.cut()
    stream.stop()
    stream = words.submit(mr.View("words"), state=tmp_path / "state")
    assert words.upto(stream.cut()).collect(mr.Inline()) == [(b"cat", 100), (b"dog", 1)]
    old.unlink()
    assert words.upto(stream.cut()).collect(mr.Inline()) == [(b"dog", 1)]
    stream.stop()


@pytest.mark.parametrize("rows_now", [1, 50])
def test_a_job_up_to_a_cut_reads_a_log_rotated_after_planning(tmp_path, rows_now):
    log = tmp_path / "app.log"
    log.write_text("user\n" + "old\n" * 5)
    rows = mr.read_csv(log, follow=True)
    stream = rows.submit(mr.View("rows", key="user"), state=tmp_path / "state")
    while stream.view.get("old") is None:
        stream.cut()
    past = rows.upto(stream.cut())
    log.rename(tmp_path / "app.log.1")
    log.write_text("user\n" + "new\n" * rows_now)
    assert past.collect(mr.Inline()) == [{"user": "old"}] * 5
    assert past.field("user").words().count().collect(mr.Inline()) == [("old", 5)]
    stream.stop()


def test_a_cut_of_a_failed_stream_names_the_error(tmp_path):
    log = tmp_path / "app.log"
    log.write_text("the cat\n")
    failing = mr.read_text(log, follow=True).map(lambda line: 1 / 0)
    stream = failing.submit(tmp_path / "out", state=tmp_path / "state")
    with pytest.raises(mr.UserCodeError):
        stream.wait()
    with pytest.raises(mr.UsageError, match=r"has ended with an error: .*ZeroDivisionError"):
        stream.cut()
