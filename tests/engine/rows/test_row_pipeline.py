"""Steps on rows with lookups among them, and the tables that tasks share."""

import pytest

from mrcore.engine.environment import TaskEnv
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import Lookup, Select, Where, columns_after, prune
from mrcore.engine.parts import open_part
from mrcore.engine.rows.row_pipeline import RowPipeline, tables_of
from mrcore.engine.scan.text_rows import RowReader
from mrcore.engine.spec import PartWrite, RowSource, Span
from mrcore.errors import BudgetError, CorruptionError
from mrcore.formats.row_form import Column, ColumnFiles, Csv
from mrcore.storage.intermediate.table_file import map_table, write_table

SALES = (Column("country", "string"), Column("n", "int"))
NAMES = (Column("code", "string"), Column("name", "string"), Column("tax", "float"))
STEPS = (
    Where(Call("less", (Lit(0), Col("n")))),
    Lookup(0, NAMES, (("country", "code"),), "inner", (("name", "name"), ("tax", "tax"))),
    Select((("name", Col("name")), ("paid", Call("multiply", (Col("tax"), Call("to_float", (Col("n"),))))))),
    Lookup(1, NAMES, (("name", "name"),), "semi"),
)


def left(path, text):
    with open_part(bytes(path), PartWrite(columns=NAMES), sync=False, disk=None) as part:
        part.write(text)
    return RowSource((Span(path.name.encode(), 0, part.size, part.size, raw=True),), ColumnFiles(), NAMES)


@pytest.fixture
def source(tmp_path):
    sides = (
        left(tmp_path / "names", b"DE,Germany,0.5\nDE,GDR,0.25\nFR,France,2.0\n"),
        left(tmp_path / "some", b"DE,Germany,\nFR,France,\n"),
    )
    (tmp_path / "sales.csv").write_text("country,n\nDE,1\nFR,0\nXX,5\nFR,3\n,1\n")
    size = (tmp_path / "sales.csv").stat().st_size
    span = Span(str(tmp_path / "sales.csv").encode(), 0, size, size)
    return RowSource((span,), Csv(), SALES, certain=True, steps=STEPS, sides=sides)


def test_a_batch_goes_through_all_steps(source, tmp_path):
    env = TaskEnv()
    env.folder = str(tmp_path).encode()
    tables = tables_of(source.steps, source.sides, 1 << 24, env)
    assert [table.rows for table in tables] == [3, 2]
    assert tables_of(source.steps, source.sides, 1 << 24, env) is tables
    pipeline = RowPipeline(source.columns, source.steps, tables)
    found = []
    for columns in RowReader(source, 1 << 24).batches(source.spans[0]):
        for made in pipeline.run(columns):
            found += made.dicts(("name", "paid"))
    assert found == [{"name": "Germany", "paid": 0.5}, {"name": "France", "paid": 6.0}]
    assert [(one.name, one.type) for one in columns_after(SALES, STEPS)] == [("name", "string"), ("paid", "float")]
    env.drop()
    assert tables_of(source.steps, source.sides, 1 << 24, env) is not tables


def test_a_lookup_fetches_only_the_columns_that_are_read(source):
    steps, needed = prune(STEPS[:2], ["tax"])
    assert (steps[1].taken, list(needed)) == ((("tax", "tax"),), ["country", "n"])


def test_rows_that_do_not_fit_are_an_error(source, tmp_path):
    env = TaskEnv()
    env.folder = str(tmp_path).encode()
    with pytest.raises(BudgetError, match="build side of a join needs more than 500 bytes: raise --memory"):
        tables_of(source.steps, source.sides, 1000, env)


def test_any_damage_to_a_table_file_is_found(source, tmp_path):
    env = TaskEnv()
    path = tmp_path / "table"
    env.folder = bytes(tmp_path)
    table = tables_of(source.steps, source.sides, 1 << 24, env)[0]
    write_table(bytes(path), table, env.progress, sync=False, disk=None)
    mapped = map_table(bytes(path), table.key_types, table.value_types, 2)
    data = path.read_bytes()
    assert mapped.view() == table.view() and mapped.memory_bytes == table.memory_bytes // 2
    with pytest.raises(CorruptionError, match="table: the join table does not have the expected"):
        map_table(bytes(path), table.key_types, ())
    for at in range(0, len(data), 37):
        for number, damaged in enumerate((data[:at], data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :])):
            (path := tmp_path / f"table-{at}-{number}").write_bytes(damaged)
            with pytest.raises(CorruptionError, match=f"corrupt table file: .*{path.name}"):
                map_table(bytes(path), table.key_types, table.value_types)
