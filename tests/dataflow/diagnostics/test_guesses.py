"""A wrong guess is answered with what to write instead, and that works."""

import contextlib
import copy
import io
import pickle
import re
import warnings

import pytest

import mrcore as mr
from mrcore.dataflow.diagnostics.remedies import NAMES
from mrcore.dataflow.methods.grouped import Grouped

HERE = mr.Inline()
c = mr.col


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "a.csv").write_text("key,column,v,ok\na,1,2,true\nb,3,,false\na,5,6,TRUE\n")
    return mr.read_csv(tmp_path / "a.csv")


@pytest.mark.parametrize(
    ("guess", "builtin", "said"),
    [
        ("rows.groupby('key')", AttributeError, "write group_by"),
        ("rows.withColumn('a', 1)", AttributeError, "with_columns(total="),
        ("rows.map(dict).shape", AttributeError, "size()"),
        ("rows.fliter", AttributeError, "did you mean 'filter'"),
        ("rows.key", AttributeError, "mr.col('key')"),
        ("rows.amount", AttributeError, "mr.col('name')"),
        ("rows.map(dict).columns", AttributeError, "named()"),
        ("len(rows)", TypeError, "size()"),
        ("list(rows)", TypeError, "collect()"),
        ("rows[0]", TypeError, "take(n)"),
        ("rows.filter(rows.drop('ok')['v'] > 1)", ValueError, "another dataset"),
        ("rows['v'] + rows.head()['v']", ValueError, "two datasets"),
        ("rows.pivot('key', index='ok', values='v', aggregate_function='mode')", ValueError, "one of sum"),
        ("rows.drop('ok').with_columns(i=1).pivot('key', index='i', values='v')", ValueError, "several values"),
        ("rows.group_by('v').mean()", ValueError, "mr.col(mr.Int64, mr.Float64).mean()"),
        ("rows.group_by('key')['v']", TypeError, "agg(mr.col('v').sum())"),
        ("rows.group_by('key').size()", AttributeError, "write len()"),
        ("rows.sort('v', ascending=False)", TypeError, "descending=True"),
        ("rows.rename(columns={'v': 'w'})", TypeError, "rename({'old': 'new'})"),
        ("rows.unique(subst='v')", TypeError, "did you mean 'subset'"),
        ("rows.head(1, 2)", TypeError, "the call is head(n=5)"),
        ("rows.sample(frac=0.5)", TypeError, "fraction="),
        ("c('v').isNotNull()", AttributeError, "write is_not_null"),
        ("c('v').ewm_mean()", AttributeError, "no equivalent"),
        ("c('key').str.lower()", AttributeError, "to_lowercase()"),
        ("'a' in c('key')", TypeError, "str.contains()"),
        ("mr.read_excel('a.xlsx')", AttributeError, "mr.from_polars(pl.read_excel(...))"),
        ("mr.sum('v', 'column')", ValueError, "mr.col('v', 'column').sum()"),
        ("rows.count()", ValueError, "size()"),
        ("rows.top(1)", ValueError, "top_k(1, by='column')"),
        ("rows.filter('v > 1')", ValueError, "mr.col('n') > 1"),
        ("rows.filter(c('key'))", ValueError, "use a comparison"),
        ("rows.group_by('key').agg({'v': 'sum'})", ValueError, "agg(mr.col('v').sum())"),
        ("c('v').dt.year == 2024", TypeError, "write year()"),
        ("2024 < c('v').dt.year", TypeError, "write year()"),
        ("c('v').dt.hour // 6", TypeError, "write hour()"),
        ("c('v').dt.month.isin([1])", AttributeError, "write month()"),
        ("rows.select(c('v').dt.year)", TypeError, "write year()"),
        ("rows.with_columns(y=c('v').dt.year)", TypeError, "write year()"),
        ("rows.filter(c('v').is_null)", TypeError, "write is_null()"),
        ("rows.filter(c('v') > c('v').mean)", TypeError, "write mean()"),
        ("rows.filter('key' == 'a')", ValueError, "mr.col('n') > 1"),
        ("rows.filter(c('v') > 1 & c('column') > 1)", ValueError, "parentheses"),
        ("rows['v'][0]", TypeError, "to_list()"),
        ("rows.select(c('key').date().cast(int))", ValueError, "dt.epoch()"),
        ("rows.join(rows.select(ok=c('v') > 2), 'ok')", ValueError, "types={'ok': 'bool'}"),
        ("rows.with_columns(z=rows.drop('ok')['v'])", ValueError, "join"),
        ("mr.read_csv(rows.plan.paths, follow=True).describe()", ValueError, "describe() needs all rows"),
        ("rows.group_by('key').agg(c('v') - c('v').min())", ValueError, "mr.col('v').sum()"),
        ("rows.group_by('key').agg(c('v').sum(), c('v').max())", ValueError, "alias()"),
        ("rows.group_by('key').agg(c('v').shift())", ValueError, "use it in with_columns()"),
        ("rows.select('key', c('v').filter(c('v') > 1))", ValueError, "on the dataset"),
        ("rows.drop('colum')", ValueError, "did you mean 'column'"),
        ("rows.rename({'v': 'key'})", ValueError, "must be unique"),
        ("mr.from_items([{'a': 1}]).drop('a')", ValueError, "mr.from_dicts()"),
        ("rows.field('v').map(abs).to_arrow(mr.Inline())", ValueError, "named("),
    ],
)
def test_a_guess_is_answered(rows, guess, builtin, said):
    """The error is also of the type that Python itself would raise."""
    if "to_arrow" in guess:
        pytest.importorskip("pyarrow")
    with pytest.raises(mr.UsageError, match=re.escape(said)) as caught:
        eval(guess)
    assert isinstance(caught.value, builtin)


def test_no_remedy_is_for_a_name_that_exists():
    owners = {
        "a dataset": mr.Dataset,
        "an expression": mr.Expr,
        "mrcore": mr,
        "a grouped dataset": Grouped,
        ".str": type(c("a").str),
        ".dt": type(c("a").dt),
        ".list": type(c("a").list),
    }
    there = [name for kind, one in owners.items() for name in " ".join(NAMES[kind]).split() if hasattr(one, name)]
    assert there == ["shape", "columns", "schema", "dtypes", "width"], "only these, which are unknown after map()"


def test_the_remedies_name_only_what_exists():
    text = " ".join([remedy for kind in NAMES.values() for remedy in kind.values()])
    owners = [mr, mr.Dataset, mr.Expr, Grouped, *[type(getattr(c("a"), one)) for one in ("str", "dt", "list", "name")]]
    others = {"date", "f", "help", "sql", "then", "otherwise", "to_list", "to_numpy", "write_excel", "range"}
    others |= {"add", "cancel", "counter"}  # of other classes; tests/dataflow/one_liners runs those remedies
    called = set(re.findall(r"\b([a-z_]+)\(", text)) - others
    assert len(called) > 70
    assert [name for name in sorted(called) if not any(hasattr(one, name) for one in owners)] == []


@pytest.mark.parametrize("kind", ["rows", "counts"])
def test_no_wrong_argument_ends_in_an_error_of_python(rows, kind, tmp_path):
    data = rows if kind == "rows" else mr.read_text(tmp_path / "a.csv").words().count()
    runs = ("collect", "describe", "explain", "iterate", "run", "show", "size", "submit", "take", "to_", "write")
    runs += ("pipe", "pivot", "sink_")
    methods = [name for name, one in vars(mr.Dataset).items() if callable(one) and not name.startswith(("_", *runs))]
    wrong = [(), ("v",), ("zz",), (-1,), (None,), (["v"],), ({"v": 1},), (c("v"),), (c("v").sum(),), (1, "v"), (data,)]
    made = 0
    for name, arguments in [(name, one) for name in methods for one in wrong]:
        with contextlib.suppress(mr.UsageError), contextlib.redirect_stderr(io.StringIO()):
            made += getattr(data, name)(*arguments) is not None
    assert made > 10


@pytest.mark.parametrize(
    ("guess", "said"),
    [
        ("c('v') != None", "is_not_null()"),
        ("c('v') == None", "is_null()"),
        ("mr.coalesce('v', 'column')", "mr.col('v')"),
        ("rows.select(mr.when(c('v') > 2).then('key').alias('a') + 'b')", "mr.col('key')"),
        ("rows.sample(1)", "n=1"),
        ("rows.select(mr.coalesce(c('key'), 'ok'))", "mr.col('ok')"),
        ("rows.with_columns(w='v')", "mr.col('v')"),
        ("mr.read_csv(rows.plan.paths, header=None)", "header=False"),
    ],
)
def test_a_call_that_differs_in_other_libraries_warns_at_the_users_line(rows, guess, said):
    with pytest.warns(UserWarning, match=re.escape(said)) as caught:
        eval(compile(guess, "mine.py", "eval"))
    assert [one.filename for one in caught] == ["mine.py"]


def test_unambiguous_calls_get_no_warning(rows):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        made = rows.with_columns(w="text", x=mr.lit("v"), y=c("v").is_in([None]), z=mr.coalesce(c("key"), "none"))
    assert made.take(1, HERE)[0]["x"] == "v"


def test_a_type_error_of_the_users_own_function_stays_what_it_is(rows):
    with pytest.raises(TypeError, match="unsupported operand") as caught:
        rows.pipe(lambda it: it + 1)
    assert not isinstance(caught.value, mr.UsageError)


def test_datasets_and_expressions_are_still_true_copied_and_pickled(rows):
    assert bool(rows) and copy.copy(rows) == rows and not hasattr(rows, "ndim")
    made = [c("v").sum().alias("s"), mr.when(c("v").max() > 9).then(1).alias("w"), mr.when(mr.len() > 1).then(2)]
    assert rows.select(pickle.loads(pickle.dumps(made))).collect(HERE) == [{"s": 8, "w": None, "literal": 2}]


def test_a_column_whose_name_looks_like_a_pattern_is_that_column():
    items = mr.from_items([{"*": 3, "^a$": 4, "b": None}])
    rows = items.named(**{"*": int, "^a$": int, "b": int})
    for one in items, rows:
        assert one.select("*", s=c("*") + c("^a$")).collect(HERE) == [{"*": 3, "s": 7}]
    assert rows.null_count().collect(HERE) == [{"*": 0, "^a$": 0, "b": 1}]


def test_a_text_column_of_true_and_false_is_a_condition(rows):
    assert rows.filter(c("ok")).field("column").collect(HERE) == [1, 5]
    assert rows.select(c("ok").sum()).collect(HERE) == [{"ok": 2}]


def test_a_cast_of_true_and_false_to_numbers_says_what_works(rows, capfd):
    rows.select(c("ok").cast(mr.Int64))
    assert "cast(bool)" in capfd.readouterr().err
    assert rows.select(c("ok").cast(bool).cast(mr.Int64)).field("ok").collect(HERE) == [1, 0, 1]


def test_a_wrong_guess_inside_a_function_is_an_error_of_that_function(rows):
    with pytest.raises(mr.UserCodeError, match="write is_not_null"):
        rows.map(lambda row: mr.col("v").isNotNull()).collect(mr.Local(workers=1))


def test_a_key_that_is_refused_comes_without_frames_of_the_engine(rows):
    with pytest.raises(mr.UserCodeError, match="a key of type set") as caught:
        rows.map(lambda row: {row["v"]}).count().collect(mr.Local(workers=1))
    assert "run_task" not in "".join(getattr(caught.value, "__notes__", ()))


@pytest.mark.parametrize("step", ["head(2)", "unpivot('v', index='key')"])
def test_a_stream_names_the_method_that_it_lacks(rows, step, tmp_path):
    with pytest.raises(mr.UsageError, match=re.escape(step.partition("(")[0] + "()")):
        eval(f"mr.read_csv(rows.plan.paths, follow=True).{step}").write_csv(tmp_path / "out", state=tmp_path / "state")


def test_an_error_of_a_private_class_reaches_the_driver_as_its_public_one(rows):
    def fail(row):
        from mrcore.kernels.base.memory import BatchTooLargeError

        raise BatchTooLargeError("too much text")

    with pytest.raises(mr.BudgetError, match=r"^too much text"):
        rows.map(fail).collect(mr.Local(workers=1))
