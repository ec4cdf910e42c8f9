"""Jobs write datasets: what tasks have written stays where it is, and all else is sent."""

import os

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.distributed.datasets import part_port, part_store
from mrcore.distributed.datasets.dataset_writer import DatasetWriter
from mrcore.errors import DiskFullError, InputError, OutputExistsError, UsageError
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.streaming.sinks.output_folder import OutputFolder

TEXT = "".join(f"word{number % 97} word{number % 11}\n" for number in range(50_000))


@pytest.fixture
def there(cluster, tmp_path):
    return mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")


@pytest.fixture
def words(tmp_path):
    (tmp_path / "words.txt").write_text(TEXT)
    return mr.read_text(tmp_path / "words.txt", encoding="utf-8")


@pytest.fixture
def uploads(monkeypatch):
    """The names of datasets to which a driver sends a part."""
    found = []
    take = part_port.PartPort._store_piece

    def _take(port, dataset, piece):
        found.append(dataset)
        return take(port, dataset, piece)

    monkeypatch.setattr(part_port.PartPort, "_store_piece", _take)
    return found


def lines_of(folder):
    return sorted(b"".join(path.read_bytes() for path in folder.iterdir() if path.name.startswith("part")).splitlines())


def ends(words):
    """Jobs whose last tasks are of each kind, and how many parts they shall have."""
    yield words.words().count(), 3
    yield words.map(lambda line: (line.split()[0], 1)).reduce_by_key(mr.Sum()), 2
    yield words.map(lambda line: (line.upper(), 1)), None


@pytest.mark.slow
def test_parts_stay_on_the_workers_that_made_them(cluster, there, words, uploads, say, tmp_path):
    for number, (end, reducers) in enumerate(ends(words)):
        how = {} if reducers is None else {"reducers": reducers}
        result = end.write_tsv(f"cluster:out{number}", executor=there, split="256KiB", **how)
        assert uploads == []
        assert len(result.outputs) >= 2 and result.outputs[0] == f"cluster:out{number}/part-00000"
        end.write_tsv(tmp_path / f"near{number}", executor=mr.Inline())
        assert say("get", f"out{number}", tmp_path / f"far{number}")[0] == 0
        assert lines_of(tmp_path / f"far{number}") == lines_of(tmp_path / f"near{number}") != []
        with pytest.raises(InputError, match="stored on the workers"):
            next(result.read())
    parts = [path for number in range(3) for path in cluster.stored(number)]
    assert {os.stat(path).st_nlink for path in parts} <= {1, 2}  # the job has a name for them until it is forgotten


@pytest.mark.slow
def test_tables_stay_on_the_workers_too(cluster, there, uploads, tmp_path):
    (tmp_path / "rows.csv").write_text("town,id\n" + "".join(f"town {one % 7},{one}\n" for one in range(20_000)))
    totals = mr.read_csv(tmp_path / "rows.csv").group_by("town").agg(total=mr.sum("id"))
    totals.write_csv("cluster:totals", executor=there, reducers=2, split="64KiB")
    assert uploads == []
    again = mr.read_csv("cluster:totals").map(lambda row: (row["town"], row["total"]))
    assert sorted(again.collect(executor=there)) == sorted(
        (f"town {town}", sum(range(town, 20_000, 7))) for town in range(7)
    )
    by_town = mr.read_csv(tmp_path / "rows.csv")
    by_town.write_csv("cluster:folders", executor=there, partition_by="town")
    assert uploads  # a task has listed several files, which the driver has sent
    again = mr.read_csv("cluster:folders").group_by("town").agg(total=mr.sum("id")).map(lambda row: row["total"])
    assert sum(again.collect(executor=there)) == sum(range(20_000))


@pytest.mark.slow
def test_an_output_that_cannot_be_linked_is_fetched_and_sent(there, words, uploads, say, tmp_path, monkeypatch):
    def _link(store, source, facts):
        raise OSError(18, "not in this file system")

    monkeypatch.setattr(part_store.PartStore, "link", _link)
    words.words().count().write_tsv("cluster:counts", executor=there, reducers=2)
    assert uploads
    say("get", "counts", tmp_path / "counts")
    assert len(lines_of(tmp_path / "counts")) == 97


def test_output_written_by_the_driver_is_uploaded(cluster, there, words, uploads, say, tmp_path):
    words.words().count().write_tsv("cluster:here", executor=mr.Inline())  # MRCORE_COORDINATOR says where it goes
    words.words().count().top(3).write_tsv("cluster:top", executor=there)
    assert uploads
    say("get", "here", tmp_path / "here")
    assert len(lines_of(tmp_path / "here")) == 97
    say("get", "top", tmp_path / "top")
    assert len(lines_of(tmp_path / "top")) == 3


@pytest.mark.slow
def test_a_name_that_is_taken_is_refused_before_the_job_runs(cluster, there, words, say, tmp_path):
    counts = words.words().count()
    counts.write_tsv("cluster:counts", executor=there)
    begun = tmp_path / "begun"
    with pytest.raises(OutputExistsError, match="dataset exists: counts"):
        words.map(lambda line: begun.write_text("")).write_tsv("cluster:counts", executor=there)
    assert not begun.exists()
    words.words().count().top(1).write_tsv("cluster:counts", executor=there, overwrite=True)
    say("get", "counts", tmp_path / "counts")
    assert len(lines_of(tmp_path / "counts")) == 1
    with pytest.raises(UsageError, match="invalid dataset name"):
        counts.write_tsv("cluster:a/b", executor=there)
    with pytest.raises(UsageError, match="single=True"):
        counts.write_tsv("cluster:counts", executor=there, single=True)


def test_dataset_output_refuses_detach_resume_single_and_streams(cluster, words, tmp_path, capfd):
    how = ["wordcount", str(tmp_path / "words.txt"), "--executor", "cluster", "-o", "cluster:counts"]
    for option in ("--detach", "--resume", "--single"):
        assert main([*how, option]) == 2
    assert "run it from the start" in capfd.readouterr().err
    with pytest.raises(UsageError, match="a stream cannot write to an immutable dataset"):
        OutputFolder(b"cluster:rows", "", "epoch")


@pytest.mark.slow
def test_a_job_that_fails_gives_the_name_back(cluster, there, words, say):
    with pytest.raises(mr.errors.UserCodeError):
        words.map(lambda line: 1 // 0).write_tsv("cluster:counts", executor=there)
    words.words().count().write_tsv("cluster:counts", executor=there)
    assert "counts" in say("ls")[1]


@pytest.mark.slow
def test_a_job_that_fails_at_its_end_replaces_no_dataset(there, words, say, tmp_path, monkeypatch):
    words.words().count().write_tsv("cluster:counts", executor=there)

    def _commit(sink, *about):
        raise OutputExistsError("somebody has put something there")

    monkeypatch.setattr(DirectorySink, "commit", _commit)
    top = words.words().count().top(1)
    ends = top.write_tsv("cluster:counts", overwrite=True, run=False), top.write_tsv(tmp_path / "top", run=False)
    with pytest.raises(OutputExistsError):
        mr.run(ends, executor=there)
    assert say("get", "counts", tmp_path / "counts")[0] == 0
    assert len(lines_of(tmp_path / "counts")) == 97


@pytest.mark.slow
def test_of_two_datasets_none_is_replaced_if_one_fails(there, words, say, tmp_path, monkeypatch):
    words.words().count().write_tsv("cluster:counts", executor=there)
    send = DatasetWriter._send

    def _send(writer, number, part):
        if writer._name == "other":
            raise DiskFullError("no space left")
        return send(writer, number, part)

    monkeypatch.setattr(DatasetWriter, "_send", _send)
    top = words.words().count().top(1)
    ends = [top.write_tsv(f"cluster:{name}", overwrite=True, run=False) for name in ("other", "counts")]
    with pytest.raises(DiskFullError):
        mr.run(ends, executor=there)
    assert say("get", "counts", tmp_path / "counts")[0] == 0
    assert len(lines_of(tmp_path / "counts")) == 97
    monkeypatch.setattr(DatasetWriter, "_send", send)
    mr.run(ends, executor=there)
    assert say("get", "counts", tmp_path / "top")[0] == 0
    assert len(lines_of(tmp_path / "top")) == 1


@pytest.mark.slow
def test_compressed_parts_are_read_as_their_text(there, words):
    words.write_text("cluster:packed", compression="gzip", executor=there)
    assert mr.read_text("cluster:packed").size(there) == 50_000
