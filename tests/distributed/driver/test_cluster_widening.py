"""The code and the column of a task's error reach the driver through a coordinator."""

import mrcore as mr
from mrcore.formats.csv import csv_schema


def test_a_late_fraction_widens_its_column_on_a_cluster(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(csv_schema, "SAMPLE_BYTES", 4096)
    name = "Total:\r\namount"
    (tmp_path / "sales.csv").write_bytes(f'id,"{name}"\n'.encode() + b"1,1\n" * 3000 + b"2,0.5\n")
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    assert mr.read_csv(tmp_path / "sales.csv").select(total=mr.col(name).sum()).collect(there) == [{"total": 3000.5}]
