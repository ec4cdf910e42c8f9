"""The cookbook's recipe gives the rows that deltalake itself reads, or refuses the table."""

import datetime
import json
import re
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pytest

import mrcore as mr

deltalake = pytest.importorskip("deltalake")

ROOT = Path(__file__).parents[2]
TITLE = "Read a Delta Lake table"
MOMENT = datetime.datetime(2026, 1, 2, 3, 4, 5, 6)


@pytest.fixture(scope="module")
def read_delta():
    section = (ROOT / "docs/guides/cookbook.md").read_text().partition(f"## {TITLE}\n")[2]
    names = {"__name__": "recipe"}
    exec(re.search(r"```python\n(.*?)```", section, re.DOTALL)[1], names)
    return names["read_delta"]


@pytest.fixture
def path(tmp_path):
    return str(tmp_path / "stage=test" / "a table")  # a folder above the table is no column


def write(path, keys, **options):
    deltalake.write_deltalake(path, pa.table({"k": keys, "id": range(len(keys))}), partition_by=["k"], **options)


def check(read_delta, path, executor=None):
    query = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(path))
    expected = pa.table(query.execute("SELECT * FROM t ORDER BY id").read_all())
    rows = read_delta(path)
    assert rows.columns == [field.name for field in deltalake.DeltaTable(path).schema().fields]
    actual = rows.sort("id").to_arrow(executor or mr.Inline()).select(expected.column_names)
    if "k" in rows.columns and rows.schema["k"] == "timestamp":  # from a folder, it is in UTC without saying so
        actual = actual.cast(expected.schema)
    assert actual.to_pylist() == expected.to_pylist()


def edit_log(path, change):
    log = Path(path, "_delta_log", f"{0:020}.json")
    log.write_text("".join(json.dumps(change(json.loads(line))) + "\n" for line in log.read_text().splitlines()))


def test_the_refusal_points_to_the_recipe(path):
    write(path, ["a"])
    with pytest.raises(mr.InputError, match=f"'{TITLE}' in docs/guides/cookbook.md"):
        mr.read_parquet(path)


def test_deleted_and_replaced_rows_are_gone(read_delta, path, capsys):
    write(path, ["a", "a", "b", "c"])
    deltalake.DeltaTable(path).delete("id = 1")
    deltalake.DeltaTable(path).update({"id": "id + 10"}, predicate="k = 'b'")
    check(read_delta, path, mr.Local(workers=2))
    write(path, ["c", "d"], mode="overwrite")
    deltalake.DeltaTable(path).create_checkpoint()
    check(read_delta, path)
    deltalake.DeltaTable(path).delete()
    check(read_delta, path)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    "keys",
    [
        ["a b/c=%41*é", "[a]+?", "NA", "null", " x ", "_x"],
        ["007", "7"],
        [1, -2],
        [1.5, 2.0],
        [True, False],
        [Decimal("1.50")],
        [MOMENT.date()],
        [MOMENT],
        [MOMENT.replace(tzinfo=datetime.UTC)],
    ],
    ids=lambda keys: type(keys[0]).__name__,
)
def test_partition_values_keep_their_types(read_delta, path, keys):
    write(path, [*keys, None])
    check(read_delta, path)


def test_added_columns_are_null_in_older_rows(read_delta, path):
    deltalake.write_deltalake(path, pa.table({"id": [0], "user": [{"age": 1}]}))
    wider = pa.table({"id": [1], "user": [{"age": 2, "name": "b"}], "tags": [["x"]], "seen": [MOMENT.date()]})
    deltalake.write_deltalake(path, wider, mode="append", schema_mode="merge")
    check(read_delta, path)
    deltalake.DeltaTable(path).alter.add_columns([deltalake.Field("in_no_file", "long")])
    check(read_delta, path)


@pytest.mark.parametrize("key", ["", "__HIVE_DEFAULT_PARTITION__"])
def test_a_value_that_its_folder_misstates_is_refused(read_delta, path, key):
    write(path, [key, "a"])
    with pytest.raises(ValueError, match="do not name its partition values"):
        read_delta(path)


def test_a_folder_above_the_table_that_names_a_column_is_refused(read_delta, tmp_path):
    write(tmp_path / "id=9", ["a"])
    with pytest.raises(ValueError, match="do not name its partition values"):
        read_delta(tmp_path / "id=9")


@pytest.mark.parametrize("folder", ["Xy", "k=b"])
def test_files_in_other_folders_are_refused(read_delta, path, folder):
    write(path, ["a"])
    Path(path, "k=a").rename(Path(path, folder))
    edit_log(path, lambda action: json.loads(json.dumps(action).replace("k=a/", f"{folder}/")))
    with pytest.raises(ValueError, match="do not name its partition values"):
        read_delta(path)


@pytest.mark.parametrize(
    ("setting", "feature"),
    [
        ({"delta.enableDeletionVectors": "true"}, "deletionVectors"),
        ({"delta.columnMapping.mode": "name"}, "columnMapping"),
    ],
)
def test_features_that_change_the_meaning_of_files_are_refused(read_delta, path, setting, feature):
    write(path, ["a"], configuration=setting)
    with pytest.raises(ValueError, match=feature):
        read_delta(path)
