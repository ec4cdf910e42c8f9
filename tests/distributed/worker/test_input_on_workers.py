"""Jobs read input from the disks of workers, which the driver does not see."""

import csv
import gzip
import json
import os
import socket

import pytest
from each import thinned

import mrcore as mr
from mrcore.dataflow.executors import options_of
from mrcore.distributed.worker import worker_job
from mrcore.errors import InputError, UsageError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import text_paths
from mrcore.runtime.stages import csv_splits
from mrcore.storage.inputs import remote_files

ROWS = [(number, f"town {number % 7}", 'said "so",\nand left' if number % 50 == 0 else "") for number in range(20_000)]


@pytest.fixture
def disk(tmp_path):
    """A folder of input on the disk of a worker."""
    disk = tmp_path / "disk"
    disk.mkdir()
    text = "".join(f"{town} {number}\n" for number, town, _ in ROWS)
    (disk / "words.txt").write_text(text)
    (disk / "words.txt.gz").write_bytes(gzip.compress(text.encode()))
    with (disk / "rows.csv").open("w", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows([("id", "town", "note"), *ROWS])
    (disk / "rows.jsonl").write_text("".join(json.dumps({"id": row[0], "town": row[1]}) + "\n" for row in ROWS))
    return disk


def ends_of(name, path):
    """What is asked of each kind of file."""
    match name.split(".")[1:]:
        case ["txt", *_]:
            yield mr.read_text(path).words().count()
            yield mr.read_text(path).map(len).map(lambda size: (size, 1)).reduce_by_key(mr.Sum())
        case ["csv"]:
            yield mr.read_csv(path).group_by("town", "note").agg(total=mr.sum("id"))
            yield mr.read_csv(path).map(lambda row: (str(row["note"]), row["id"])).reduce_by_key(mr.Sum())
        case ["jsonl"]:
            yield mr.read_jsonl(path).group_by("town").agg(total=mr.sum("id"))


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("name", "is_near"), thinned(["words.txt", "words.txt.gz", "rows.csv", "rows.jsonl"], [True, False])
)
def test_a_job_reads_input_from_the_disk_of_a_worker(cluster, tmp_path, disk, monkeypatch, name, is_near):
    monkeypatch.setattr(csv_splits, "DRIVER_BYTES", 0)  # workers find the row boundaries, as of a large file
    if not is_near:  # as if the file were on another machine than the tasks
        monkeypatch.setattr(worker_job, "local_input_state", lambda sent: None)
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    options_of(there)  # from now on, this process finds files there
    far = f"{socket.gethostname()}:{disk}/{name}"
    near = disk / name
    for one, same in zip(ends_of(name, far), ends_of(name, near), strict=True):
        one.write_tsv(tmp_path / "there", executor=there, overwrite=True, split="64KiB")
        same.write_tsv(tmp_path / "here", executor=mr.Inline(), overwrite=True)
        parts = [sorted((tmp_path / place).glob("part*")) for place in ("there", "here")]
        assert [part.read_bytes() for part in parts[0]] == [part.read_bytes() for part in parts[1]]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("verb", ["head", "schema"])
def test_local_verbs_read_worker_input_if_the_environment_names_a_cluster(cluster, disk, shell, verb):
    token = os.fsdecode(cluster.folder + b"/token")
    shell.env |= {"MRCORE_COORDINATOR": cluster.server.addresses[0], "MRCORE_TOKEN_FILE": token}
    here = f"{disk}/rows.csv"
    there = f"{socket.gethostname()}:{disk}/rows.csv"
    done = shell.run(verb, there)
    assert (done.status, done.err) == (0, b"")
    assert done.out.replace(there.encode(), here.encode()) == shell.run(verb, here).out


@pytest.mark.slow
def test_uncommitted_databricks_files_on_a_worker_are_skipped(cluster, tmp_path):
    table = tmp_path / "table"
    table.mkdir()
    for name in "part-tid-1-a.csv", "part-tid-1-b.csv", "part-tid-2-a.csv":
        (table / name).write_text("v\n1\n")
    (table / "_committed_1").write_text('{"added": ["part-tid-1-a.csv"], "removed": []}')
    (table / "_started_2").touch()
    options_of(mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token"))
    for path in table, table / "*.csv":
        (source,) = find_inputs(text_paths([f"{socket.gethostname()}:{path}"]))
        assert source.path.endswith(b"part-tid-1-a.csv")


@pytest.mark.slow
def test_unusable_worker_input_is_refused_with_the_reason(cluster, tmp_path, disk, monkeypatch):
    monkeypatch.setattr(remote_files, "_finders", [])
    host = socket.gethostname()
    with pytest.raises(InputError, match="no cluster"):
        find_inputs([f"{host}:{disk}/rows.csv"])
    monkeypatch.setenv("MRCORE_COORDINATOR", cluster.server.addresses[0])
    monkeypatch.setenv("MRCORE_TOKEN_FILE", str(tmp_path / "token"))
    rows = mr.read_csv(f"{host}:{disk}/rows.csv")
    with pytest.raises(InputError, match="on another machine"):
        rows.write_csv(tmp_path / "out", executor=mr.Local(workers=1))
    with pytest.raises(InputError, match=f"no worker is on host elsewhere: there are {host}"):
        mr.read_csv(f"elsewhere:{disk}/rows.csv")
    with pytest.raises(InputError, match=f"absolute path of a file on a worker, as in {host}:/"):
        find_inputs([f"{host}:rows.csv"])
    with pytest.raises(UsageError, match="Parquet from a worker's disk"):
        mr.read_parquet(f"{host}:{disk}/rows.parquet")
    there = mr.Cluster(cluster.server.addresses[0])
    with pytest.raises(InputError, match="input changed"):
        rows.map(lambda row: (disk / "rows.csv").write_text("other")).write_tsv(tmp_path / "out", executor=there)


@pytest.mark.slow
def test_a_folder_on_a_worker_is_read_like_a_local_one(cluster, tmp_path, capsys):
    files = {
        "k=a/rows.csv": "v\n1\n".encode("utf-16"),
        "README.md": b"# x\n",
        "_old/rows.zip": b"PK\3\4\x14\0",
        "../page.csv": b"<!DOCTYPE html>\n<p>\n",
    }
    for name, data in files.items():
        (tmp_path / "disk" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "disk" / name).write_bytes(data)
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    assert mr.from_items([1]).map(str).collect(there) == ["1"]  # so a worker has registered
    far = f"{socket.gethostname()}:{tmp_path}"
    for path in ("disk", "disk/*/*.csv"):
        assert mr.read_csv(f"{far}/{path}").collect(there) == [{"v": 1, "k": "a"}]
    assert "disk/README.md" in capsys.readouterr().err
    with pytest.raises(InputError, match=r"zip.*rows\.zip"):
        mr.read_csv(f"{far}/disk", all_files=True)
    with pytest.raises(InputError, match="an HTML page"):
        mr.read_csv(f"{far}/page.csv")
