"""Files that other processes read."""

import time

import msgspec

from mrcore.connectors.files.delegation import Completed, Ended, FileOpened, LineageDelegator
from mrcore.connectors.files.followed import FileFollower


def test_a_file_may_grow_before_its_reader_reports_completion(tmp_path):
    (tmp_path / "a.csv").write_text("at\n1\n")
    followed, twin, now_s = *[FileFollower((tmp_path,), 0.0, 0.0) for _ in range(2)], time.time() + 10
    (lineage,) = followed.discover(now_s)
    (read,) = twin.discover(now_s)
    read.open()
    place = msgspec.structs.replace(read.position(5), is_complete=True)
    delegator = LineageDelegator(followed.files)
    delegator.delegate(lineage, lambda origin: None)
    delegator.on_worker_message(0, FileOpened(lineage.origin, read.key))
    with (tmp_path / "a.csv").open("a") as file:
        file.write("2\n")
    followed.finish()
    assert followed.discover(now_s) == []  # because somebody seems to read the file still
    delegator.on_worker_message(0, Completed(lineage.origin, place, 0))
    delegator.on_worker_message(0, Ended(lineage.origin, place))
    (again,) = followed.discover(now_s)
    assert (again.name, again.open()) == (lineage.name, 5)
    for one in (followed, twin):
        one.close()


def test_a_file_renamed_before_its_reader_confirms_it_is_not_read_twice(tmp_path):
    (tmp_path / "a.log").write_text("1\n")
    followed = FileFollower((tmp_path / "*.log*",), 0.0, 0.0)
    now_s = time.time() + 10
    (lineage,) = followed.discover(now_s)
    LineageDelegator(followed.files).delegate(lineage, lambda origin: None)
    (tmp_path / "a.log").rename(tmp_path / "a.log.1")
    assert followed.discover(now_s) == []
    followed.close()
