"""A type error shows the call that the user wrote and no other name, and the code in its remedy runs."""

import datetime
import inspect
import pickle
import re
import uuid
from decimal import Decimal

import pyarrow as pa
import pytest

import mrcore as mr
from mrcore.errors import type_error

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

COLUMNS = {
    "text": ["1", "2"],
    "whole": [1, 2],
    "flag": [True, False],
    "moment": [datetime.datetime(2026, 1, 2, 3)] * 2,
    "tags": [["1"], ["2"]],
    "real": [1.0, 2.0],
    "birthday": [datetime.date(2026, 1, 2)] * 2,
    "span": [datetime.timedelta(1)] * 2,
    "raw": [b"1", b"2"],
    "user": [{"age": 1}] * 2,
    "price": [Decimal("1.00")] * 2,
    "wide": pa.array([Decimal(10**30)] * 2, pa.decimal128(38, 2)),
    "guid": pa.array([uuid.UUID(int=1).bytes] * 2, pa.uuid()),
}
ARGUMENTS = {
    "1": "value n index offset length exponent least most lower_bound upper_bound start item k window_size quantile "
    "number",
    "'a'": "text pattern prefix suffix delimiter separator by name old new",
    "['a', 'b']": "values patterns",
    "'1h'": "every",
    "'%Y'": "format",
    "'Europe/Paris'": "time_zone",
    "float": "kind",
    "'date'": "dtype",
    "X": "condition",
}
"""What the sweep passes for the required parameters of these names. ``X`` is the column, and ``N`` its name."""

EXPRESSIONS = """
    X.replace({1: 2}); X.replace({'a': 'b'}); X.fill_null(1); X.fill_null('a'); X.fill_null(strategy='mean')
    X.clip(0, 1); X.shift(1, fill_value=1); X.std(0); X.cast(int, strict=True); X.cast(str); X.cast(bool)
    X.cast(list[str]); X.is_in([1, 2]); X.dt.offset_by('1h'); X.str.replace('a', 'b'); X.list[0]; X.struct['a']
    X.rolling_sum_by('moment', '1h'); mr.col('whole').rolling_max_by(X, '1h'); X.sum().over('flag')
    mr.col('whole').sum().over(X); mr.col('whole').shift().over(order_by=X); mr.col('whole').filter(X).sum()
    (X + 1); (1 - X); (X * 2); (X / 2); (X // 2); (X % 2); (X ** 2); (-X); (~X); (X & True); (X >= 1); (X != 'a')
    (X <= mr.col('moment')); (X + datetime.timedelta(days=1)); (X > datetime.timedelta(days=1))
    mr.when(X).then(1); mr.when(mr.col('flag')).then(X).otherwise(1); mr.coalesce(X, mr.col('real'))
    mr.sum_horizontal(X, 'whole'); mr.min_horizontal(X, 'whole'); mr.any_horizontal(X, 'flag'); mr.concat_str(X, 'text')
    mr.from_epoch(X); mr.date(X, 1, 1); mr.datetime(2026, X, 1); mr.sum(X); mr.mean(N); mr.median(N); mr.max(N)
    mr.var(N); mr.corr(N, 'real'); mr.quantile(N, 0.5); mr.top_k(N, 1); mr.distinct(N); mr.collect(N)
    mr.max(N).sqrt(); (mr.first(N) ** 2); mr.corr(X, 'real', method='pearson'); (mr.lit(1, dtype=mr.Float64) + X)
    X.mean().over(partition_by='flag'); (X - mr.duration(hours=1)); mr.duration(hours=1).fill_null(X)
"""
STEPS = """
    filter(X); where(X); sort(X); sort(N, nulls_last=True); sort_by(N); top_k(1, by=X); unique(N, keep='none')
    unique(N); drop_nulls(N); explode(N); unnest(N); cast({N: float}); fill_null(1); sum(); max(); with_time(N)
    group_by(X).len(); group_by('flag').top(1, N); group_by('flag').max(); group_by('flag').n_unique()
    group_by('flag').agg(X.mean()); group_by('flag').agg(X.std(0), total=mr.sum(N)); unpivot([N, 'whole'])
    group_by(mr.lit(1).alias(N)).agg(total=X.sum()); group_by('flag', maintain_order=True).agg(X.max().sqrt())
    select(mr.col(N, 'real').sqrt()); with_columns(X.cum_sum()); filter(X.max().over('flag') > 1); words(N)
    join(rows, left_on=N, right_on='real'); join(rows, left_on=N, right_on='real', how='full')
    join_asof(rows, left_on=N, right_on='real'); join_asof(rows, on='whole', by_left=N, by_right='real')
    group_by_dynamic(N, every='1h').len(); with_time('moment').window(mr.Tumbling('1h')).agg(X.mean())
    join(rows, left_on=N, right_on='real', nulls_equal=True); group_by('flag').agg(X.top_k(1))
    group_by(mr.lit(1).alias(N)).agg(total=mr.max(N)); select(mr.coalesce(mr.col(N, 'real')))
"""


@pytest.fixture(scope="module")
def rows():
    return mr.from_arrow(pa.table(COLUMNS))


def evaluate(code, rows):
    return eval(code, {"mr": mr, "datetime": datetime, "rows": rows})


def message_of(code, rows):
    with pytest.raises(mr.UsageError) as refusal:
        evaluate(code, rows)
    return str(refusal.value)


def listed(text):
    return [code.strip() for code in re.split("[;\n]", text.strip())]


def method_calls():
    """Yields a call of each public method of expressions. A new name of a parameter needs an entry in ARGUMENTS."""
    values = {name: code for code, names in ARGUMENTS.items() for name in names.split()}
    for prefix in ("X", "X.str", "X.dt", "X.list", "X.struct"):
        for name, method in inspect.getmembers(type(eval(prefix, {"X": mr.col("a")})), inspect.isfunction):
            if name.startswith("_") or name == "tokens":  # which loads a model
                continue
            parameters = list(inspect.signature(method).parameters.values())[1:]
            required = [p.name for p in parameters if p.default is p.empty and p.kind is p.POSITIONAL_OR_KEYWORD]
            yield f"{prefix}.{name}({', '.join(values[parameter] for parameter in required)})"


def refusals(rows, name, operand):
    """Yields each program that is refused for a column, with its message."""
    expressions = [*method_calls(), *listed(EXPRESSIONS)]
    for template in [*expressions, *listed(STEPS)]:
        code = re.sub(r"\bX\b", operand, re.sub(r"\bN\b", repr(name), template))
        if template in expressions:
            try:
                evaluate(code, rows)
            except mr.UsageError:  # the arguments are wrong for any type; EXPRESSIONS has right ones
                continue
            code = f"select({code})"
        try:
            evaluate(f"rows.{code}.schema", rows)
        except mr.UsageError as error:
            yield code, str(error)


def foreign_names(code, message):
    """Returns the functions in the first part of a message that the code lacks, and the temporary columns anywhere."""
    functions = re.findall(r"(?<!\w)(?!decimal)\w+\(", message.partition(": ")[0])
    temporary = re.findall(r"(?:value|key|null|aggregate|inner|field) \d|of the row|\\x00|'[^' ]*\(\)'", message)
    return [name for name in functions if name not in code] + temporary


def sweep_cases():
    for name in COLUMNS:
        # The second operand has the same type, but is computed into a temporary column.
        for operand in (f"mr.col({name!r})", f"mr.col({name!r}).shift()"):
            is_quick = operand in ("mr.col('text')", "mr.col('tags').shift()")
            yield pytest.param(name, operand, id=operand, marks=() if is_quick else pytest.mark.slow)


@pytest.mark.parametrize(("name", "operand"), list(sweep_cases()))
def test_no_message_has_a_name_that_the_user_did_not_write(rows, name, operand):
    messages = dict(refusals(rows, name, operand))
    assert len(messages) > 30
    assert {code: message for code, message in messages.items() if foreign_names(code, message)} == {}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["text", "whole", "flag", "moment", "tags", "span", "wide"])
def test_each_corrected_call_runs(rows, name):
    examples = {message.partition("; for example, ")[2] for _, message in refusals(rows, name, f"mr.col({name!r})")}
    assert len(examples) > 1
    # The sweep's arguments need not fit the values, as in str.to_date() of "1".
    no_rows = rows.filter(mr.col("whole") < 0)
    for example in sorted(examples - {""}):
        no_rows.select(evaluate(example, rows)).collect(mr.Inline())


@pytest.mark.parametrize(
    ("code", "corrected"),
    [
        ("mr.col('text').fill_null(0)", [1.0, 2.0]),
        ("mr.col('text').replace({1: 5})", [5.0, 2.0]),
        ("mr.coalesce(mr.col('whole'), mr.col('text'))", ["1", "2"]),
        ("mr.when(mr.col('flag')).then(mr.col('whole')).otherwise('no')", ["1", "no"]),
        ("(mr.col('text') >= 2)", [False, True]),
        ("mr.col('text').str.to_lowercase().cum_sum()", [1.0, 3.0]),
        ("mr.sum_horizontal('whole', 'text')", [2.0, 4.0]),
        ("mr.median('text')", [1.5]),
        ("mr.col('whole').dt.year()", [1970, 1970]),
    ],
)
def test_the_innermost_faulty_call_is_shown_and_corrected(rows, code, corrected):
    message = message_of(f"rows.with_columns(a=mr.col('real') + 1, b=mr.col('flag') & {code}.is_null())", rows)
    assert message.startswith(f"{code}: ")
    example = evaluate(message.partition("; for example, ")[2], rows)
    assert [row["x"] for row in rows.select(x=example).collect(mr.Inline())] == corrected


@pytest.mark.parametrize(
    ("code", "start"),
    [
        ("rows.select(mr.all().fill_null(0))", "mr.all().fill_null(0) of column 'text': got string and int:"),
        ("rows.select(mr.col(name).fill_null(0) for name in ['text'])", "select(...) of column 'text': got string"),
        ("rows['text'].std(0)", "mr.col('text').std(0): needs a numeric column"),
        ("rows[rows['text'] >= 1]", "(mr.col('text') >= 1): got string and int"),
        ("rows.pipe(lambda rows: rows.filter(text=1))", "filter(text=1) of column 'text': got string and int"),
        (
            "rows.select(mr.col('raw') == 1)",
            "(mr.col('raw') == 1): got binary and int: both sides must have the same type: use values of other types",
        ),
    ],
)
def test_type_errors_from_other_call_forms_have_clear_messages(rows, code, start):
    assert message_of(code, rows).startswith(start)


def test_a_fault_at_the_start_of_a_long_chain_is_found(rows):
    total = mr.col("text").fill_null(0)
    for number in range(1100):
        total += number
    with pytest.raises(mr.UsageError, match=r"^mr.col\('text'\).fill_null\(0\): "):
        rows.select(total)


def test_the_recorded_call_is_in_neither_plans_nor_pickles(rows):
    spellings = mr.col("whole").fill_null(0), mr.coalesce(mr.col("whole"), 0)
    assert rows.select(spellings[0]).plan == rows.select(spellings[1]).plan
    assert pickle.dumps(spellings[0]) == pickle.dumps(spellings[1])


def test_a_stream_shows_the_users_call_too(tmp_path):
    (tmp_path / "a.csv").write_text("k,v\na,1\n")
    stream = mr.read_csv(tmp_path, follow=True)
    message = message_of("rows.group_by('v').agg(mr.col('k').upper().mean()).schema", stream)
    assert message.startswith("agg(mr.col('k').upper().mean()): ")


@pytest.mark.parametrize("method", ["drop", "unique", "drop_nulls", "unnest", "select", "with_columns", "group_by"])
def test_the_remedy_for_an_argument_that_is_no_column_runs(rows, method):
    rows = rows.select("user" if method == "unnest" else "text", "real")
    message = message_of(f"rows.{method}(3)", rows)
    evaluate(f"rows.{method}({re.search('such as ([^,]*)', message)[1]})", rows)
    for call in re.findall(r"\w+\(\w+=.*\)", message):
        evaluate(f"rows.{call}", rows)


@pytest.mark.parametrize("options", ["how='inner'", "how='full'", "nulls_equal=True"])
def test_the_remedy_for_join_keys_runs(rows, options):
    rows = rows.select("text", "whole")
    keys = f"left_on='whole', right_on='text', {options}"
    left, right = re.findall(r"cast\(.*?\)", message_of(f"rows.join(rows, {keys})", rows))
    assert evaluate(f"rows.{left}.join(rows.{right}, {keys})", rows).size(mr.Inline()) == 2


@pytest.mark.parametrize(
    "step",
    ["schema", "sort('k')", "unique()", "max()", "tail()", "with_row_index()", "filter(mr.col('k') > 'a').collect()"],
)
def test_a_concat_of_ints_and_texts_names_the_column(step):
    parts = [mr.from_dict({"v": [1], "k": [1]}), mr.from_dict({"v": [0.5], "k": ["x"]})]
    message = message_of(f"rows.{step}", mr.concat(parts))
    remedy = re.search("'k' is int in one dataset of the union, and string in another: apply (.*) to each", message)[1]
    evaluate(f"rows.{step}", mr.concat([evaluate(f"rows.{remedy}", part) for part in parts]))


@pytest.mark.parametrize(("digits", "code"), [(38, "X * X"), (38, "X + X"), (38, "X.sum()"), (18, "X * X")])
def test_the_overflow_of_a_decimal_names_its_limit(digits, code):
    values = pa.array([Decimal(9 * 10 ** (digits - 3))] * 2, pa.decimal128(digits, 2))
    rows = mr.from_arrow(pa.table({"v": values}))
    result = rows.select(eval(code, {"X": mr.col("v")}))
    for action in (result.collect, result.to_arrow, result.max().collect):
        with pytest.raises(mr.MrcoreError, match=rf"overflowed {digits} digits: .*cast\(float\)") as failure:
            action(mr.Inline())
        assert not isinstance(failure.value, mr.UserCodeError)
    assert rows.select(eval(code, {"X": mr.col("v").cast(float)})).collect(mr.Inline())


def test_the_arguments_of_a_writer_are_not_shown(rows):
    error = type_error("", "not defined for string")
    rows._restate(error, (mr.Dataset.write_postgres, (rows, "password=hunter2"), {}), inspect.currentframe())
    assert str(error).startswith("write_postgres(): ") and "hunter2" not in str(error)
    assert "not defined for string" in str(error)


@pytest.mark.filterwarnings("ignore")
def test_a_text_that_names_a_column_gets_no_conversion():
    rows = mr.from_dict({"x": [2], "low": [1]})
    with pytest.raises(mr.UsageError, match=r"'low' is text: for the column, write mr.col\('low'\)$"):
        rows.filter(mr.col("x").is_between("low", 3))
