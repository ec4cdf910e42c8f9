"""A writer of CSV writes its header once, so the later files of its log have none."""

import gzip

import pytest
from watched_streams import cut_behind, until

import mrcore as mr


def start(folder, step=lambda rows: rows, *, upgrade=False, **how):
    end = step(mr.read_csv(folder / "app.log", follow=True, **how)).write_jsonl(folder / "out", run=False)
    return mr.submit([end], state=folder / "state", sync="none", upgrade=upgrade)


def rotated(folder, text, step=lambda rows: rows):
    """Stops a stream behind its first row, and gives it a new file."""
    (log := folder / "app.log").write_text("id,k\n1,a\n")
    cut_behind(stream := start(folder, step), 1)
    stream.stop()
    log.rename(folder / "app.log.1")
    log.write_text(text)


def published(folder):
    return [tuple(row.values()) for row in mr.read_jsonl(folder / "out").collect()]


@pytest.mark.parametrize("upgrade", [False, True])
def test_stream_and_batch_job_read_headerless_files_with_the_header_of_the_log(tmp_path, upgrade):
    rotated(tmp_path, '2,"b\nb"\n3,3\n')
    cut_behind(stream := start(tmp_path, upgrade=upgrade), 3)
    stream.stop()
    (tmp_path / "app.log.1").rename(tmp_path / "app.log.3")
    (tmp_path / "app.log").rename(tmp_path / "app.log.2")
    (tmp_path / "app.log.1").write_text("4,d")
    (tmp_path / "app.log").write_text("5,e\n")
    cut = cut_behind(stream := start(tmp_path), 5)
    stream.drain()
    (tmp_path / "app.log.2.gz").write_bytes(gzip.compress((tmp_path / "app.log.2").read_bytes()))
    (tmp_path / "app.log.2").unlink()
    rows = mr.read_csv(tmp_path / "app.log", schema="id int, k string", follow=True).upto(cut).collect()
    expected = [(1, "a"), (2, "b\nb"), (3, "3"), (4, "d"), (5, "e")]
    assert published(tmp_path) == [tuple(row.values()) for row in rows] == expected


@pytest.mark.slow
def test_a_log_of_a_folder_keeps_its_header_although_its_writer_closes_it(tmp_path):
    (tmp_path / "in").mkdir()
    (log := tmp_path / "in/app.log").write_text("id,k\n1,a\n")
    end = mr.read_csv(log.parent, follow=True).write_jsonl(tmp_path / "out", run=False)
    stream = mr.submit([end], state=tmp_path / "state", sync="none")
    until(lambda: any(one.is_complete for one in stream.cut().files))
    log.rename(tmp_path / "in/app.log.1")
    log.write_text("2,b\n")
    stream.drain()
    assert published(tmp_path) == [(1, "a"), (2, "b")]


def test_an_error_counts_the_first_line_as_a_row(tmp_path):
    rotated(tmp_path, "2,b\nx,c\n")
    with pytest.raises(mr.BadRecordError, match="row 2, byte 4, column id"):
        start(tmp_path).drain()


@pytest.mark.parametrize("line", ["number,key", "2,b,c"])
def test_a_first_line_that_is_no_row_is_refused_with_the_remedy(tmp_path, line):
    rotated(tmp_path, f"{line}\n3,c\n")
    with pytest.raises(mr.InputError, match=r"header=\['id', 'k'\].*upgrade=True"):
        start(tmp_path).drain()


@pytest.mark.parametrize("how", [{"header": False}, {"header": ["a", "b"], "schema": "id int"}])
def test_an_upgrade_whose_names_lack_a_column_leaves_the_state_alone(tmp_path, how):
    def ids(rows):
        return rows.select("id")

    rotated(tmp_path, "2,b\n", ids)
    before = (tmp_path / "state/program.json").read_bytes()
    with pytest.raises((mr.UsageError, mr.InputError), match="'id'"):
        start(tmp_path, ids, upgrade=True, **how).drain()
    assert (tmp_path / "state/program.json").read_bytes() == before
    start(tmp_path, ids, upgrade=True, header=["id", "k"]).drain()
    assert published(tmp_path) == [(1,), (2,)]


def test_names_of_an_upgrade_replace_the_kept_ones(tmp_path):
    rotated(tmp_path, "2,b\n")
    cut_behind(stream := start(tmp_path, upgrade=True, header=False), 2)
    stream.stop()
    with open(tmp_path / "app.log", "a") as log:
        log.write("3,c\n")
    start(tmp_path, upgrade=True, header=["id", "k"]).drain()
    lines = [part.read_text() for part in sorted(tmp_path.glob("out/epoch-*/part-*"))]
    assert lines == ['{"id":1,"k":"a"}\n', '{"c1":2,"c2":"b"}\n', '{"id":3,"k":"c"}\n']
