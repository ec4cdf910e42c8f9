"""Casts to ints and floats of fewer than 64 bits."""

import pytest

import mrcore as mr
from mrcore import col

pl = pytest.importorskip("polars")
pa = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

HERE = mr.Inline()
NUMBERS = [0, -1, 127, 128, -129, 255, 256, 2**15, 2**16, -(2**31), 2**31, 2**32, 2**62, None]
WIDTHS = ["Int8", "Int16", "Int32", "Int64", "UInt8", "UInt16", "UInt32", "UInt64", "Float32", "Float64"]


@pytest.fixture(params=["native", "python"])
def rows(request, tmp_path):
    (tmp_path / "a.csv").write_text("id,n\n1,100\n2,300\n3,\n4,-200\n")
    rows = mr.read_csv(tmp_path / "a.csv")
    return rows if request.param == "native" else rows.map(dict).named(n=int).filter(bool)


def test_narrow_output_is_that_of_polars(tmp_path):
    frame = pl.DataFrame({"n": NUMBERS}).with_columns(x=pl.col("n") + 0.1)
    frame.write_parquet(tmp_path / "a.parquet")
    casts = {f"{name} {width}": (name, width) for name in "nx" for width in WIDTHS}
    narrow = {key: col(name).cast(getattr(mr, width), narrow=True) for key, (name, width) in casts.items()}
    mr.read_parquet(tmp_path / "a.parquet").select(**narrow).write_parquet(tmp_path / "out.parquet", executor=HERE)
    expected = {key: pl.col(name).cast(getattr(pl, width), strict=False) for key, (name, width) in casts.items()}
    written = pl.read_parquet(tmp_path / "out.parquet")
    assert (written.schema, written.rows()) == (frame.select(**expected).schema, frame.select(**expected).rows())


@pytest.mark.parametrize("kind", [mr.Int8, mr.Int8(), pl.Int8, pa.int8(), "int8"], ids=range(5))
def test_a_strict_cast_checks_the_range(rows, kind, tmp_path):
    with pytest.raises(mr.MrcoreError, match=r"-128, 127\): 300 is out of range"):
        rows.select(col("n").cast(kind, strict=True)).write_csv(tmp_path / "out.csv", executor=HERE)


def test_the_default_cast_keeps_the_value_with_a_note(rows, tmp_path, capsys):
    result = rows.select(col("n").cast(mr.Int8)).write_parquet(tmp_path / "out.parquet", executor=HERE)
    assert parquet.read_table(tmp_path / "out.parquet") == pa.table({"n": [100, 300, None, -200]})
    assert "not in the range -128 to 127 are kept as 64-bit ints: 2, the first is 300" in capsys.readouterr().err
    assert result.counters["values_out_of_range"] == 2
    fitting = rows.cast({"n": mr.Int16}).select(col("n").cast(mr.Int16, strict=True), x=col("n").cast(mr.Float32) + 0.1)
    assert fitting.take(1, HERE) == [{"n": 100, "x": 100.1}]
    assert not capsys.readouterr().err


def test_a_narrow_type_lasts_while_its_values_are_passed_on(rows):
    narrow = rows.cast({"n": mr.Int16}, narrow=True).group_by("n").agg(least=mr.min("n"), total=mr.sum("n"))
    assert narrow.to_arrow(HERE).schema.types == [pa.int16(), pa.int16(), pa.int64()]
    assert narrow.schema["n"] == mr.Int8 == "int"
    assert narrow.select(col(mr.Int8)).columns == narrow.columns
