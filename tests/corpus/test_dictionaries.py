"""The dictionaries of copied Parquet and Arrow files hold only values that the output's rows have."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
FORMS = ["parquet", "file", "stream"]


def write(form, table, rows_per_batch=2):
    """Writes a table in several batches, and returns its dataset."""
    if form == "parquet":
        pq.write_table(table, "a.parquet", row_group_size=rows_per_batch)
        return mr.read_parquet("a.parquet")
    with getattr(pa.ipc, f"new_{form}")("a.arrow", table.schema) as writer:
        writer.write_table(table, rows_per_batch)
    return mr.read_ipc("a.arrow")


def read(form, folder="out"):
    if form == "parquet":
        return pq.ParquetFile(f"{folder}/a.parquet").read()
    return getattr(pa.ipc, f"open_{form}")(f"{folder}/a.arrow").read_all()


def entries(column):
    return {entry for chunk in column.chunks for entry in chunk.dictionary.to_pylist()}


@pytest.mark.parametrize("form", FORMS)
def test_values_of_removed_rows_leave_the_dictionaries(form):
    names = pa.array(["ann", "bob", None, "cy", "dee", "ann"]).dictionary_encode()
    ranks = pa.DictionaryArray.from_arrays([2, 1, 0, 1, 0, 2], ["low", "mid", "high"], ordered=True)
    nested = pa.StructArray.from_arrays([names], ["name"])
    table = pa.table({"text": list("aabacd"), "name": names, "rank": ranks, "page": nested})
    table = table.append_column("tags", pa.ListArray.from_arrays(range(7), names))
    write(form, table).dedup().write_like("out", executor=INLINE)
    output = read(form)
    assert output.schema == table.schema or form == "parquet"  # which renames the elements of lists
    assert output.to_pylist() == table.take([0, 2, 4, 5]).to_pylist()
    assert entries(output["name"]) == entries(output.flatten()["page.name"]) == {"ann", "dee"}
    assert entries(pa.chunked_array([chunk.values for chunk in output["tags"].chunks])) == {"ann", "dee"}
    assert output["rank"].chunk(0).dictionary.to_pylist() == ["low", "mid", "high"]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("is_ordered", [False, True])
def test_old_texts_leave_the_dictionary(form, is_ordered):
    senders = pa.DictionaryArray.from_arrays([0, 0, 1, 2], ["nobody", "a@mill.test", "b@mill.test"], ordered=is_ordered)
    write(form, pa.table({"sender": senders})).mask("sender", email="?").write_like("out", executor=INLINE)
    assert read(form)["sender"].to_pylist() == ["nobody", "nobody", "?", "?"]
    assert entries(read(form)["sender"]) == {"nobody", "?"}


@pytest.mark.parametrize("form", ["parquet", "ipc"])
def test_polars_reads_its_masked_enum_and_its_categories(form):
    polars = pytest.importorskip("polars")
    senders = ["a@mill.test", "nobody", "b@mill.test"]
    schema = {"sender": polars.Enum(senders), "kind": polars.Categorical}
    getattr(polars.DataFrame({"sender": senders, "kind": list("xyx")}, schema), f"write_{form}")(f"a.{form}")
    mr.read_files(f"a.{form}").mask("sender", email="?").write_like("out", executor=INLINE)
    output = getattr(polars, f"read_{form}")(f"out/a.{form}")
    assert output.rows() == [("?", "x"), ("nobody", "y"), ("?", "x")] and "mill" not in str(output.schema)


def test_an_arrow_file_gets_one_dictionary_from_the_pieces_of_several_tasks():
    names = pa.array([f"name{number // 100}" for number in range(3000)]).dictionary_encode()
    texts = [f"{number % 2000:1000}" for number in range(3000)]
    docs = write("file", pa.table({"text": texts, "name": names}), 500).dedup()
    docs.write_like("one", executor=INLINE)
    docs.write_like("two", executor=mr.Local(2), split="1M")
    docs.write_like("single.arrow", single=True, executor=INLINE)
    assert contents("one") == contents("two")
    for output in read("file", "one"), pa.ipc.open_file("single.arrow").read_all():
        assert output["name"].to_pylist() == names[:2000].to_pylist() and len(entries(output["name"])) == 20
