"""The advice for tables of Delta Lake and Iceberg leads to their current rows."""

import re

import pytest

import mrcore as mr

pa = pytest.importorskip("pyarrow")
pl = pytest.importorskip("polars")

WRITTEN = {"k": ["a", "a", "b"], "v": [1, 2, 3]}
CURRENT = [{"k": "a", "v": 1}, {"k": "b", "v": 3}]


def follow_advice(folder, monkeypatch, **names):
    with pytest.raises(mr.InputError) as refusal:
        mr.read_parquet(folder)
    monkeypatch.chdir(folder.parent)
    eval(re.search(r"as in Polars: (.*)", str(refusal.value))[1], {"pl": pl, **names})
    return mr.read_parquet("rows.parquet").select("k", "v").sort_by("v").collect(mr.Inline())


@pytest.mark.slow
def test_the_advice_for_delta_lake_reads_the_current_rows(tmp_path, monkeypatch):
    deltalake = pytest.importorskip("deltalake")
    deltalake.write_deltalake(tmp_path / "t", pa.table(WRITTEN), partition_by=["k"])
    deltalake.DeltaTable(tmp_path / "t").delete("v = 2")
    assert follow_advice(tmp_path / "t", monkeypatch, TABLE=str(tmp_path / "t")) == CURRENT


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Iceberg scan planning")
def test_the_advice_for_iceberg_reads_the_current_rows(tmp_path, monkeypatch):
    catalogs = pytest.importorskip("pyiceberg.catalog.sql")
    catalog = catalogs.SqlCatalog("test", uri="sqlite:///:memory:", warehouse=f"file://{tmp_path}")
    catalog.create_namespace("n")
    table = catalog.create_table("n.t", pa.table(WRITTEN).schema, location=f"file://{tmp_path}/t")
    table.append(pa.table(WRITTEN))
    table.delete("v = 2")
    assert follow_advice(tmp_path / "t", monkeypatch, CURRENT_METADATA_JSON=table.metadata_location) == CURRENT
