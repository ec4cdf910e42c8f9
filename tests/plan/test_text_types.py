"""A column of numbers or times gives the same answers whether or not its type is declared.

Seeded chains of steps run on both readings of a file. The manual lists the steps whose answers may differ
(docs/reference/types.md, "Where undeclared columns differ"), and each entry of that list is a test here.
"""

import datetime
import random
import typing

import pytest

import mrcore as mr
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES

INLINE = mr.Inline()
v = mr.col("v")
w = mr.col("w")
i = mr.col("i")
ROWS = 24


class Kind(typing.NamedTuple):
    """A kind of undeclared column: the type that declares it, and how its values are spelled and read."""

    declared: str
    spell: object
    parse: object
    middle: object
    missing: tuple = ("",)
    is_sparse: bool = False

    @property
    def is_number(self):
        return self.declared in ("int", "float")


def moment(number):
    return datetime.datetime(2025, 11, 13) + datetime.timedelta(days=number, hours=number * 7 % 24)


def with_offset(number):
    zone = datetime.timezone(datetime.timedelta(hours=number % 5 * 5 - 11))
    return moment(number // 20).replace(minute=number % 20, tzinfo=datetime.UTC).astimezone(zone).isoformat()


def in_utc(text):
    return datetime.datetime.fromisoformat(text).astimezone(datetime.UTC).replace(tzinfo=None)


def dates_in(form, declared):
    middle = moment(60).date()
    return Kind(
        declared, lambda n: moment(n).strftime(form), lambda text: datetime.datetime.strptime(text, form), middle
    )


KINDS = {
    "ints with NA": Kind("int", str, float, 25, missing=("NA", "")),
    "floats with NA": Kind("float", lambda number: str(number / 4), float, 9.5, missing=("NA",)),
    "late ints": Kind("int", str, float, 25, is_sparse=True),
    "late floats with NA": Kind("float", lambda number: str(number / 4), float, 9.5, missing=("NA",), is_sparse=True),
    "ISO dates": dates_in("%Y-%m-%d", "date"),
    "European dates": dates_in("%d/%m/%Y", "date(DMY)"),
    "English dates": dates_in("%d %b %Y", "date"),
    "times with offsets": Kind("timestamp", with_offset, in_utc, moment(3)),
}


def write_table(path, kind, seed):
    """Writes the columns i, g, v and w. The rows of a sparse kind follow rows without values, whose i is negative."""
    chance = random.Random(seed)
    numbers = iter(chance.sample(range(1, 140), 2 * ROWS))

    def cell(row):
        return kind.missing[row % len(kind.missing)] if row == 4 or chance.random() < 0.2 else kind.spell(next(numbers))

    blank = kind.missing[0]
    padding = f"-1,{'x' * 10_000},{blank},{blank}\n" * (SAMPLE_BYTES // 10_000 + 2) if kind.is_sparse else ""
    path.write_text("i,g,v,w\n" + padding + "".join(f"{n},{'abc'[n % 3]},{cell(n)},{cell(n)}\n" for n in range(ROWS)))


def with_v(values):
    return lambda rows, kind: rows.with_columns(v=values)


def per_row(aggregate):
    return lambda rows, kind: rows.group_by("i", "g").agg(v=aggregate, w=w.first()).sort("i")


def renumbered(rows):
    return rows.drop("i").with_row_index("i").select("i", "g", "v", "w")


def concatenated(rows, kind):
    are_alike = kind.is_number or rows.schema["v"] == rows.schema["w"]  # see test_concat_does_not_parse_times
    more = rows.rename({"v": "w", "w": "v"}) if are_alike else rows
    return renumbered(mr.concat([rows, more.select(i + 1000, "g", "v", "w")]).sort("i"))


def unpivoted(rows, kind):
    long_rows = rows.unpivot(["v", "w"], index=["i", "g"], value_name="v").sort("variable", "i")
    return renumbered(long_rows.with_columns(w=v.shift(1)))


def through_lists(rows, kind):
    lists = rows.group_by("g").agg(i.implode(), v.implode(), w.implode())
    return lists.explode("i", "v", "w").sort("i").select("i", "g", "v", "w")


def joined(how):
    def step(rows, kind):
        other = rows.select(i=i + 1, v=w)
        return rows.drop("v").join(other, on="i", how=how).filter(mr.col("g").is_not_null()).sort("i")

    return step


STEPS = {
    "shift": with_v(v.shift(1)),
    "shift in groups": with_v(v.shift(-1).over("g")),
    "forward_fill": with_v(v.forward_fill()),
    "backward_fill": with_v(v.backward_fill().over("g")),
    "fill_null": with_v(v.fill_null(w)),
    "coalesce": with_v(mr.coalesce(w, v)),
    "when": with_v(mr.when(i % 2 == 0).then(v).otherwise(w)),
    "when without otherwise": with_v(mr.when(i % 5 > 0).then(v)),
    "when with a comparison": with_v(mr.when(v > w).then(v).otherwise(w)),
    "max_horizontal": with_v(mr.max_horizontal(v, w)),
    "min_horizontal": with_v(mr.min_horizontal(v.shift(1), w, v)),
    "cum_max": with_v(v.cum_max()),
    "cum_min": with_v(v.cum_min().over("g")),
    "rolling_max": with_v(v.rolling_max(3, min_samples=1)),
    "max over": with_v(v.max().over(i // 3)),
    "first over": with_v(v.first().over(i // 2)),
    "last in order": with_v(v.last().over(i // 2, order_by="i")),
    "first": per_row(v.first()),
    "mr.last": per_row(mr.last("v")),
    "min": per_row(v.min()),
    "list.get": per_row(v.implode().list.get(0)),
    "swap": lambda rows, kind: rows.rename({"v": "w", "w": "v"}),
    "concat": concatenated,
    "unpivot": unpivoted,
    "lists": through_lists,
    "left join": joined("left"),
    "full join": joined("outer"),
    "join_asof": lambda rows, kind: rows.drop("v").join_asof(rows.select(i=i + 1, v=v), on="i"),
    "sort": lambda rows, kind: renumbered(rows.sort("v", "i", nulls_last=True)),
    "unique": lambda rows, kind: rows.unique("i", keep="last").sort("i"),
    "filter": lambda rows, kind: rows.filter((v > kind.middle) | (i % 2 == 0)),
    "checkpoint": lambda rows, kind: rows.checkpoint(),
}


def in_parquet(rows, kind, folder):
    rows.write_parquet(folder / "out.parquet", single=True, overwrite=True, executor=INLINE)
    return mr.read_parquet(folder / "out.parquet").agg(low=v.min(), high=v.max())


def selecting(*values):
    return lambda rows, kind, folder: rows.select(**{f"c{number}": value for number, value in enumerate(values)})


ANSWERS = {
    "values": selecting(v, w),
    "extremes": selecting(v.min(), v.max(), v.count(), v.null_count()),
    "extremes of groups": lambda rows, kind, _: rows.group_by("g").agg(a=mr.min("v"), b=mr.max("v")).sort("g"),
    "top_k": lambda rows, kind, _: rows.agg(v=v.top_k(3)),
    "rank": selecting(v.rank("dense")),
    "comparisons": selecting(v < w, v >= w.shift(1), v == w, v.is_null()),
    "literal": lambda rows, kind, _: rows.select(a=v <= kind.middle, b=v.is_in([kind.middle])),
    "order": lambda rows, kind, _: rows.sort("v", "i", descending=True).select("i"),
    "order_by": selecting(i.cum_sum().over("g", order_by=["v", "i"])),
    "top": lambda rows, kind, _: rows.group_by("g").top(2, "v", "i").sort("i").select("i"),
    "join with the maximum": lambda rows, kind, _: rows.join(rows.agg(v.max()), on="v").sort("i").select("i"),
    "list": lambda rows, kind, _: rows.agg(a=v.implode().list.max(), b=v.implode().list.sort()),
    "Parquet": in_parquet,
}
NUMBER_ANSWERS = {
    "sums": selecting(v.sum(), v.mean(), v.median()),
    "arithmetic": selecting(v + w, v * 2, v.diff(), v.cum_sum(), v.fill_null(0)),
    "list.sum": lambda rows, kind, _: rows.agg(v.implode().list.sum()),
    "describe": lambda rows, kind, _: rows.select("v").describe(executor=INLINE).select(x=v),
}
TIME_ANSWERS = {
    "parts": selecting(v.dt.month(), v.date(), mr.coalesce(v, w).dt.day()),
    "mean": selecting(v.mean(), v.median()),
}


def comparable(value, kind):
    """Returns a value without the difference that the manual lists first: text stands for its number or time."""
    if isinstance(value, list):
        return [comparable(element, kind) for element in value]
    if isinstance(value, str) and value not in ("a", "b", "c"):
        return None if value == "NA" else comparable(kind.parse(value), kind)
    if type(value) is datetime.date:
        return datetime.datetime.combine(value, datetime.time())
    return round(value, 9) if isinstance(value, float) else value


def check_chain(folder, kind, step_names, answer_name):
    answer = (ANSWERS | NUMBER_ANSWERS | TIME_ANSWERS)[answer_name]
    results = []
    for options in ({}, {"types": dict.fromkeys("vw", kind.declared), "nulls": ["NA"]}):
        rows = mr.read_csv(folder / "table.csv", **options).filter(i >= 0)
        for name in step_names:
            rows = STEPS[name](rows, kind)
        found = answer(rows, kind, folder).collect(INLINE)
        results.append([[comparable(value, kind) for value in row.values()] for row in found])
    assert results[0] == results[1], (step_names, answer_name)


def check_random_chains(folder, name, seeds):
    kind = KINDS[name]
    answers = [*ANSWERS, *(NUMBER_ANSWERS if kind.is_number else TIME_ANSWERS)]
    for seed in seeds:
        chance = random.Random(f"{name} {seed}")
        write_table(folder / "table.csv", kind, seed)
        check_chain(folder, kind, chance.choices(list(STEPS), k=chance.randint(1, 4)), chance.choice(answers))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", KINDS)
def test_random_chains_give_the_answers_of_a_declared_column(tmp_path, name):
    check_random_chains(tmp_path, name, range(10))


@pytest.mark.soak
@pytest.mark.parametrize("name", KINDS)
def test_many_random_chains_give_the_answers_of_a_declared_column(tmp_path, name):
    check_random_chains(tmp_path, name, range(10, 400))


@pytest.mark.parametrize("name", ["late ints", "European dates"])
def test_every_step_passes_the_type_on(tmp_path, name):
    write_table(tmp_path / "table.csv", KINDS[name], 1)
    for step_name in STEPS:
        check_chain(tmp_path, KINDS[name], [step_name], "extremes")


# ---- the differences that the manual lists


@pytest.fixture
def both(tmp_path):
    """Returns a function that reads the values as an undeclared column v, and as one of the given type."""

    def read(values, declared):
        path = tmp_path / "v.csv"
        path.write_text("i,v\n" + "".join(f"{n},{value}\n" for n, value in enumerate(values)))
        return mr.read_csv(path), mr.read_csv(path, types={"v": declared}, nulls=["NA"])

    return read


def values_of(rows):
    return [row["v"] for row in rows.collect(INLINE)]


def test_rows_and_string_operations_have_the_text(both):
    undeclared, declared = both(["9", "NA"], "int")
    assert (undeclared.schema["v"], values_of(undeclared)) == ("string", ["9", "NA"])
    assert (declared.schema["v"], values_of(declared)) == ("int", [9, None])
    assert values_of(undeclared.filter(v == "NA")) == ["NA"]


def test_keys_are_the_text(both):
    undeclared, declared = both(["1.0", "1", "NA"], "float")
    assert [rows.unique("v").size(INLINE) for rows in (undeclared, declared)] == [3, 2]


def test_a_function_or_a_string_expression_gives_plain_text(both):
    undeclared, _ = both(["9", "100", "NA"], "int")
    assert values_of(undeclared.filter(v != "NA").select(v.cast(str).max())) == ["9"]


def test_a_marker_among_times_is_not_null(both):
    undeclared, declared = both(["2026-01-31", "2026-02-01", "NA"], "date")
    assert [values_of(rows.select(v.count())) for rows in (undeclared, declared)] == [[3], [2]]


def test_concat_does_not_parse_times(both):
    with pytest.raises(mr.UsageError, match="is string in one dataset of the union, and date in another"):
        mr.concat(both(["2026-01-31"], "date")).sort("v")


def test_types_select_a_column_by_its_schema(both):
    undeclared, declared = both(["2026-01-31"], "date")
    assert [rows.select("i", mr.col(mr.Date)).columns for rows in (undeclared, declared)] == [["i"], ["i", "v"]]
