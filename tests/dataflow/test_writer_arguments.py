"""``write_tsv(partition_by=)``, and the errors for arguments that a write method lacks."""

import pytest

import mrcore as mr


@pytest.fixture
def rows(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.csv").write_text('k,v,text\na,1,"x,y"\nb,2,z\n')
    return mr.read_csv("a.csv")


def parts_in(folder):
    return {str(path.relative_to(folder)): path.read_text() for path in folder.glob("*/part-*")}


def test_rows_are_partitioned_as_tsv(rows, tmp_path):
    result = rows.write_tsv("out", partition_by="k", executor=mr.Inline())
    parts = {"k=a/part-00000.tsv": "v\ttext\n1\tx,y\n", "k=b/part-00000.tsv": "v\ttext\n2\tz\n"}
    assert parts_in(tmp_path / "out") == parts
    assert list(result.read()) == mr.read_csv("out").collect(mr.Inline()) == rows.collect(mr.Inline())


def test_counts_are_partitioned_as_rows(rows, tmp_path):
    rows.field("k").count().write_tsv("out", partition_by=["count"], executor=mr.Inline())
    assert parts_in(tmp_path / "out") == {"count=1/part-00000.tsv": "k\na\nb\n"}


@pytest.mark.parametrize(
    ("code", "said"),
    [
        ('rows.write_csv("out", separator=";")', "write_tsv() writes tabs"),
        ('rows.write_jsonl("out", overwrit=True, run=False)', "did you mean 'overwrite'"),
        ('rows.write_parquet("out", compression="zstd")', "leave it out"),
        ('rows.write_ipc("out", foo=1)', "write_ipc() has no argument 'foo'"),
        ('rows.write_files("out.csv", foo=1)', "write_files() has no argument 'foo'"),
        ('rows.write_text("out", partition_by="k")', "make rows with named()"),
        ('rows.write_tsv("out", partition_by=mr.col("k"))', "needs names of columns"),
        ('rows.submit("out", partition_by="k")', "such as write_csv()"),
        ('rows.submit("out", state="state")', "only for a stream"),
        ('mr.run([rows.write_csv("out", run=False)], executer=None)', "did you mean 'executor'"),
        ('mr.submit([rows.write_csv("out", run=False)], executer=None)', "did you mean 'executor'"),
    ],
)
def test_a_wrong_argument_is_explained_and_still_a_type_error(rows, code, said):
    with pytest.raises(mr.UsageError) as error:
        eval(code, {"rows": rows, "mr": mr})
    assert said in str(error.value) and isinstance(error.value, TypeError)
