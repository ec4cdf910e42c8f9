"""Files that other processes read."""

import time

import msgspec

from mrcore.connectors.files.delegation import Completed, Ended, LineageDelegator, Taken
from mrcore.connectors.files.followed import Followed


def test_a_file_may_grow_before_its_reader_reports_completion(tmp_path):
    (tmp_path / "a.csv").write_text("at\n1\n")
    followed, twin, now_s = *[Followed((tmp_path,), 0.0, 0.0) for _ in range(2)], time.time() + 10
    (lineage,) = followed.look(now_s)
    (read,) = twin.look(now_s)
    read.open()
    place = msgspec.structs.replace(read.position(5), is_complete=True)
    delegator = LineageDelegator(followed.files)
    delegator.delegate(lineage, lambda origin: None)
    delegator.take(0, Taken(lineage.origin, read.key))
    with (tmp_path / "a.csv").open("a") as file:
        file.write("2\n")
    followed.finish()
    assert followed.look(now_s) == []  # because somebody seems to read the file still
    delegator.take(0, Completed(lineage.origin, place, 0))
    delegator.take(0, Ended(lineage.origin, place))
    (again,) = followed.look(now_s)
    assert (again.name, again.open()) == (lineage.name, 5)
    for one in (followed, twin):
        one.close()


def test_a_file_renamed_before_its_reader_confirms_it_is_not_read_twice(tmp_path):
    (tmp_path / "a.log").write_text("1\n")
    followed = Followed((tmp_path / "*.log*",), 0.0, 0.0)
    now_s = time.time() + 10
    (lineage,) = followed.look(now_s)
    LineageDelegator(followed.files).delegate(lineage, lambda origin: None)
    (tmp_path / "a.log").rename(tmp_path / "a.log.1")
    assert followed.look(now_s) == []
    followed.close()
