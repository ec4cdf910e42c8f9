"""Jobs read datasets like files of their own."""

import csv
import gzip
import json

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.distributed.driver import task_packer
from mrcore.engine.spec import Span
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.storage.inputs.remote_files import RemoteFile

ROWS = [(number, f"town {number % 7}", 'said "so",\nand left' if number % 50 == 0 else "") for number in range(20_000)]


@pytest.fixture
def folder(tmp_path):
    """A folder for each kind of file, with two folders in it."""
    folder = tmp_path / "files"
    for half, rows in (("half=1", ROWS[:9000]), ("half=2", ROWS[9000:])):
        for kind in ("txt", "gz", "csv", "jsonl"):
            (folder / kind / half).mkdir(parents=True)
        text = "".join(f"{town} {number}\n" for number, town, _ in rows)
        (folder / "txt" / half / "words.txt").write_text(text)
        (folder / "gz" / half / "words.txt.gz").write_bytes(gzip.compress(text.encode()))
        with (folder / "csv" / half / "rows.csv").open("w", newline="") as file:
            csv.writer(file, lineterminator="\n").writerows([("id", "town", "note"), *rows])
        lines = [json.dumps({"id": number, "town": town}) + "\n" for number, town, _ in rows]
        (folder / "jsonl" / half / "rows.jsonl").write_text("".join(lines))
    return folder


def ends_of(name, path):
    """What is asked of each kind of file."""
    match name:
        case "txt" | "gz":
            yield mr.read_text(path).words().count()
        case "csv":
            yield mr.read_csv(path).group_by("half", "town", "note").agg(total=mr.sum("id"))
            yield mr.read_csv(path).map(lambda row: (str(row["note"]), row["id"])).reduce_by_key(mr.Sum())
        case "jsonl":
            yield mr.read_jsonl(path).group_by("town", "half").agg(total=mr.sum("id"))


@pytest.mark.slow
def test_a_job_reads_a_dataset_as_it_reads_the_files(cluster, tmp_path, folder, say):
    assert say("put", "files", folder, "--replicas", 2)[0] == 0
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    for name in ("txt", "gz", "csv", "jsonl"):
        far, near = [ends_of(name, f"{place}/{name}") for place in ("cluster:files", folder)]
        for one, same in zip(far, near, strict=True):
            one.write_tsv(tmp_path / "there", executor=there, overwrite=True, split="64KiB")
            same.write_tsv(tmp_path / "here", executor=mr.Inline(), overwrite=True)
            parts = [sorted((tmp_path / place).glob("part*")) for place in ("there", "here")]
            assert [part.read_bytes() for part in parts[0]] == [part.read_bytes() for part in parts[1]]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("verb", ["head", "schema"])
def test_verbs_look_at_a_dataset(cluster, folder, say, capfd, verb):
    say("put", "files", folder)
    assert main([verb, "cluster:files/csv"]) == 0
    there = capfd.readouterr().out
    assert main([verb, str(folder / "csv")]) == 0
    assert there.replace("cluster:files", str(folder)) == capfd.readouterr().out != ""


def test_a_dataset_that_is_not_there_is_no_input(cluster, tmp_path, folder, say, monkeypatch):
    say("put", "files", folder)
    inputs = find_inputs(["cluster:files/csv"])
    assert [one.path for one in inputs] == [b"cluster:files/csv/half=%d/rows.csv" % half for half in (1, 2)]
    with pytest.raises(InputError, match="no dataset other: 'mrcore cluster ls' lists"):
        find_inputs(["cluster:other"])
    with pytest.raises(InputError, match="no part missing in dataset files"):
        find_inputs(["cluster:files/missing"])
    say("rm", "files")
    say("put", "files", folder)
    assert {one.state for one in find_inputs(["cluster:files"])}.isdisjoint([one.state for one in inputs])


def test_tasks_go_to_hosts_that_have_all_of_their_input(monkeypatch):
    def span(number, *hosts):
        file = RemoteFile("cluster", b"d/p", ("a:1",), "dataset-1", bytes(32), number, 100, 0, hosts)
        return Span(file.reference(), 0, 100, 100)

    monkeypatch.setattr(task_packer, "inputs_of", lambda spans: spans)
    hosts = task_packer._hosts_of([[span(0, "a", "b"), span(1, "b", "c")], [span(2, "a", "c")], []])
    assert hosts == (("b",), ("a", "c"), ())


def test_put_skips_bookkeeping_and_a_reader_of_tables_the_rest(cluster, tmp_path, say):
    (tmp_path / "in").mkdir()
    for name, text in {"a.csv": "v\n1\n", "README": "v\n2\n", "a.crc": "v\n4\n"}.items():
        (tmp_path / "in" / name).write_text(text)
    _, out, err = say("put", "some", tmp_path / "in")
    assert "2 parts" in out and "a.crc: to read everything, add --all-files" in err
    assert "3 parts" in say("put", "all", tmp_path / "in", "--all-files")[1]
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    assert mr.read_csv("cluster:all").collect(there) == [{"v": 1}]
    assert len(mr.read_csv("cluster:all", all_files=True).collect(there)) == 3
