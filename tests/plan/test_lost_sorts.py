"""A note tells of each sort that a step discards before another depends on it, and of no other sort."""

import random

import pytest
from each import each
from plan_reference import interpret

import mrcore as mr
from mrcore import col
from mrcore.plan.physical import partitions

HERE = mr.Inline()


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    folder = tmp_path_factory.mktemp("visits")
    rng = random.Random(57)
    visits = [{"t": t, "user": rng.randrange(4), "page": rng.randrange(9)} for t in rng.sample(range(99), 40)]
    pages = [{"page": page, "title": rng.randrange(99)} for page in range(9)]
    for name, rows in (("visits", visits), ("pages", pages)):
        lines = [rows[0], *[map(str, row.values()) for row in rows]]
        (folder / f"{name}.csv").write_text("".join(",".join(line) + "\n" for line in lines))
    return {str(folder / "visits.csv"): visits, str(folder / "pages.csv"): pages}


@pytest.fixture
def notes_of(tables, capsys):
    """Plans a chain of calls on ``visits`` and ``pages``, and returns its notes."""
    visits, pages = map(mr.read_csv, tables)

    def plan(code):
        rows = eval(code, {"visits": visits, "pages": pages, "mr": mr, "col": col})
        rows.explain()
        return capsys.readouterr().err.splitlines()

    return plan


DISCARDING = {  # with {} for the place of the remedy
    "visits.sort('t').join(pages, 'page', 'left', {})": "maintain_order='left'",
    "visits.sort('t').join(pages, 'page', 'semi', {})": "maintain_order='left'",
    "visits.sort('t').join(pages, 'page', 'full', {})": "maintain_order='left'",
    "visits.sort('page', descending=True).join(pages, 'page', {})": "maintain_order='left'",
    "visits.top_k(30, by=-col('t')).filter(col('t') > 0).cache().join(pages, 'page', {})": "maintain_order='left'",
    "visits.sort('t').with_columns(u=col('t')).join(pages, 'page', {}).rename({{'u': 'v'}})": "maintain_order='left'",
    "pages.join(visits.sort('t'), 'page', {})": "maintain_order='right'",
    "visits.sort('t').unique('page', {})": "maintain_order=True",
    "visits.sort('t').unique('page', keep='last', {})": "maintain_order=True",
    "visits.sort('t').unique(['page', 'user'], keep='none', {})": "maintain_order=True",
    "visits.sort('t').group_by('page', {}).agg(col('user', 't').max())": "maintain_order=True",
}
DEPENDENT = [
    "group_by('user').agg(col('t').last())", "group_by('user').agg(col('t'))", "select(col('t').first())",
    "unique('user', keep='first')", "group_by('user').head(2)", "head(3)", "tail(3)", "slice(2, 2)", "reverse()",
    "with_row_index()", "gather_every(2)", "group_by('user', maintain_order=True).len()",
    "sort('user').unique('user')", "map(dict).limit(1)", "with_columns(x=col('t').shift().over('user'))",
    "filter(col('t').cum_sum() > 9)", "select(col('t').diff())", "with_columns(x=col('t').first().over('user'))",
    "with_columns(x=col('t').rolling_mean(2))", "with_columns(x=col('t').forward_fill())",
    "with_columns(x=col('user').rank('ordinal').over('user'))",
    "with_columns(x=col('t').rank()).head(3)", "join_asof(visits.select('t'), on='t').head(3)",
]  # fmt: skip


@each("chain, step", [(chain, step) for chain in DISCARDING for step in DEPENDENT[:: 1 if "left', {" in chain else 5]])
def test_the_note_names_a_remedy_that_ends_it(notes_of, chain, step):
    remedy = DISCARDING[chain]
    (note,) = notes_of(f"{chain.format('')}.{step}")
    assert "discards the order of an earlier sort" in note and f"pass {remedy} to it" in note
    assert not notes_of(f"{chain.format(remedy)}.{step}")


@each(
    "code",
    [
        "visits.join(pages, 'page').head(3)",
        "visits.sort('t').join(pages, 'page')",
        "visits.sort('t').join(pages, 'page').group_by('user').agg(col('t').max())",
        "visits.sort('t').join(pages, 'page').group_by('user').len().head(3)",
        "visits.sort('t').join(pages, 'page').group_by('user').top(2, 'title')",
        "visits.sort('t').join(pages, 'page').sort('title').head(3)",
        "visits.sort('t').join(pages, 'page').sort('t').group_by('user').agg(col('title').last())",
        "visits.sort('t').join(pages, 'page').sample(n=3)",
        "visits.sort('t').join(pages, 'page').unique()",
        "visits.sort('t').join(pages, 'page').rename({'page': 'p'}).unique(['p', 'user'])",
        "visits.sort('t').with_row_index().join(pages, 'page').sort('index').head(3)",
        "visits.sort('t').join(pages, 'page').with_columns(col('t').sum().over('user'), n=mr.len().over('user'))",
        "visits.sort('t').join(pages, 'page').with_columns(col('t').rank().over('user'))",
        "visits.sort('t').join(pages, 'page').with_columns(col('t').shift().over('page'))",
        "visits.sort('t').join(pages, 'page').with_columns(col('title').shift().over('user', order_by='t'))",
        "visits.sort('t').join(pages, 'page').with_columns(col('title').implode().over('user', order_by='t'))",
        "visits.sort('t').join(pages, 'page').join_asof(visits.select('t'), on='t')",
        "visits.sort('t').with_columns(x=col('t').shift().over('user'), y=col('t').max().over('page')).head(3)",
        "visits.join(pages.sort('title').with_columns(x=col('title').cum_sum()), 'page').head(3)",
        "visits.sort('page', 't').join(pages, 'page').head(3)",
        "visits.sort('t').join(pages, how='cross').head(3)",
        "visits.join(pages.top_k(3, by='title'), 'page').head(3)",
        "visits.join(pages.sort('title'), 'page', 'semi').head(3)",
        "visits.sample(n=9).join(pages, 'page').head(3)",
        "visits.unique('t', maintain_order=True).join(pages, 'page').head(3)",
        "visits.sort('t').group_by('user').agg(col('page').first()).head(3)",
        "visits.sort('t').group_by(day=col('t') // 9).len().head(3)",
        "visits.sort('user', 't').unique('user').head(3)",
    ],
)
def test_no_note_is_false(notes_of, code):
    assert not notes_of(code)


def test_unique_group_head_and_distinct_get_a_note_about_a_lost_sort(notes_of):
    assert "write unique(maintain_order=True)" in notes_of("visits.sort('page').unique().head(3)")[0]
    assert "group_by().head() sorts" in notes_of("visits.sort('t').group_by('user').head(2).head(3)")[0]
    assert "distinct() sorts" in notes_of("visits.sort('t').field('page').distinct().limit(3)")[0]


def test_jobs_that_take_any_rows_have_no_note(tables, capsys):
    visits, pages = map(mr.read_csv, tables)
    joined = visits.sort("t").join(pages, "page")
    assert not joined.is_empty() and "<table" in joined._repr_html_()
    assert not capsys.readouterr().err
    joined.take(1, HERE)
    assert "on which take() or show() depends" in capsys.readouterr().err


def test_where_no_note_is_printed_the_sort_holds_for_large_inputs_too(tables, monkeypatch, capsys):
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)  # so that shuffles have several partitions
    visits, pages = map(mr.read_csv, tables)
    for rows in (
        visits.sort("t").join(pages, "page", maintain_order="left").group_by("user"),
        visits.sort("t").join(pages, "page").group_by("page"),
        visits.sort("page", "t").join(pages, "page").group_by("user"),
        visits.sort("page", "t").unique("page").group_by("user"),
    ):
        firsts = rows.agg(t=mr.first("t"))
        assert firsts.collect(HERE) == interpret(firsts.plan, tables)
    assert not capsys.readouterr().err
