"""Steps on rows with lookups among them, and the tables that tasks share."""

import pytest

from mrcore.engine.environment import TaskEnv
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.row_spec import Lookup, Select, Where, columns_after, prune
from mrcore.engine.rows.row_pipeline import RowPipeline, tables_of
from mrcore.engine.scan.row_reader import RowReader
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import BudgetError
from mrcore.formats.row_form import Column, Csv

SALES = (Column("country", "string"), Column("n", "int"))
NAMES = (Column("code", "string"), Column("name", "string"), Column("tax", "float"))
STEPS = (
    Where(Call("less", (Lit(0), Col("n")))),
    Lookup(0, NAMES, (("country", "code"),), "inner", (("name", "name"), ("tax", "tax"))),
    Select((("name", Col("name")), ("paid", Call("multiply", (Col("tax"), Call("to_float", (Col("n"),))))))),
    Lookup(1, NAMES, (("name", "name"),), "semi"),
)  # fmt: skip


def left(path, text):
    path.write_text(text)
    size = len(text)
    return (Span(path.name.encode(), 0, size, size, raw=True),)


@pytest.fixture
def source(tmp_path):
    names = "DE,Germany,0.5\nDE,GDR,0.25\nFR,France,2.0\n"
    form = Csv(names=("code", "name", "tax"))
    sides = (
        RowSource(left(tmp_path / "names", names), form, NAMES, certain=True),
        RowSource(left(tmp_path / "some", "DE,Germany,\nFR,France,\n"), form, NAMES, certain=True),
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
    pipeline, found = RowPipeline(source.columns, source.steps, tables), []
    for columns in RowReader(source, 1 << 24).batches(source.spans[0]):
        for made in pipeline.run(columns):
            found += made.dicts(("name", "paid"))
    assert found == [{"name": "Germany", "paid": 0.5}, {"name": "France", "paid": 6.0}]
    assert [(one.name, one.type) for one in columns_after(SALES, STEPS)] == [("name", "string"), ("paid", "float")]
    env.drop()
    assert tables_of(source.steps, source.sides, 1 << 24, env) is not tables


def test_only_what_is_read_is_looked_up(source):
    steps, needed = prune(STEPS[:2], ["tax"])
    assert (steps[1].taken, list(needed)) == ((("tax", "tax"),), ["country", "n"])


def test_rows_that_do_not_fit_are_an_error(source, tmp_path):
    env = TaskEnv()
    env.folder = str(tmp_path).encode()
    with pytest.raises(BudgetError, match="build side of a join needs more than 500 bytes: raise --memory"):
        tables_of(source.steps, source.sides, 1000, env)
