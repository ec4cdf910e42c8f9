"""Numbers and times in text: the ends of time, codes, joins of text with types, and the notes on other readings."""

import datetime
import random

import pytest

import mrcore as mr
from mrcore.engine.expr.expressions import OPERATIONS
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES

INLINE = mr.Inline()
v = mr.col("v")
w = mr.col("w")


@pytest.fixture
def read(tmp_path):
    def read(values, name="a.csv", others=None, **options):
        lines = [
            f"{n},{value},{other}\n" for n, (value, other) in enumerate(zip(values, others or values, strict=True))
        ]
        (tmp_path / name).write_text("i,v,w\n" + "".join(lines))
        return mr.read_csv(tmp_path / name, **options)

    return read


def column(rows, name="v"):
    return [row[name] for row in rows.collect(INLINE)]


# ---- the ends of time


@pytest.mark.parametrize(
    ("first", "last"),
    [("-infinity", "infinity"), ("-Infinity", "+INFINITY"), ("0001-01-01T00:00:00+05:00", "9999-12-31T23:59:59-05:00")],
)
@pytest.mark.parametrize("times", [["2021-06-30", "2030-01-01"], ["2021-06-30T10:00:00Z", "2030-01-01 10:00"]])
def test_the_ends_of_time_are_before_and_after_all_times(read, capsys, first, last, times):
    rows = read([last] * 20 + [*times, first], others=[times[1]] * 23)
    assert column(rows.filter(v > "2025-01-01").unique("v").sort("v")) == [times[1], last]
    assert column(rows.filter(v < datetime.date(2025, 1, 1)).sort("v")) == [first, times[0]]
    assert column(rows.filter(w < v).unique("v")) == [last]
    assert rows.agg(a=v.min(), b=v.max()).collect(INLINE) == [{"a": first, "b": last}]
    assert column(rows.select(v=mr.max_horizontal(v, w)).head(1)) == [last]
    assert "became null" not in capsys.readouterr().err


def test_the_ends_of_time_fit_any_day_order_and_both_evaluators(read):
    rows = read(["25/12/2025", "infinity", "01/02/2020", "soon", "-infinity", "02/02/2020"]).filter(v != "soon")
    later = v > "2025-01-01"
    assert column(rows.filter(later)) == ["25/12/2025", "infinity"]
    parse = OPERATIONS["clamped_date"].compute
    assert [parse(text, "DMY") for text in ("infinity", "-infinity", "soon")] == [
        datetime.date.max,
        datetime.date.min,
        None,
    ]
    assert column(read(["25/12/2025", "infinity"]).select(v.max())) == ["infinity"]


def test_other_words_among_times_and_explicit_conversions_stay_null(read):
    rows = read(["2021-06-30", "2022-06-30", "2023-06-30", "infinite", "0000-00-00", "infinity"])
    assert column(rows.select(v > "2020-01-01"))[3:] == [None, None, True]
    assert column(rows.select(v.date()))[5] is None


def test_parquet_statistics_keep_the_row_group_with_infinity(read, tmp_path):
    read(["2021-06-30", "infinity"]).write_parquet(tmp_path / "a.parquet", single=True, executor=INLINE)
    assert column(mr.read_parquet(tmp_path / "a.parquet").filter(v > "2025-01-01")) == ["infinity"]


# ---- order


def test_a_late_spelling_of_a_date_is_sorted_as_a_date(read):
    rows = read(["2025-01-15"] * (SAMPLE_BYTES // 20) + ["2025-10-01", "2025-2-3", "2025-02-03 08:00", "NA"])
    assert column(rows.sort("v").tail(4)) == ["2025-2-3", "2025-02-03 08:00", "2025-10-01", "NA"]
    assert column(rows.sort("v", descending=True).head(3)) == ["NA", "2025-10-01", "2025-02-03 08:00"]
    assert column(rows.sort("v").select(v.max())) == ["2025-10-01"]


def test_a_sort_by_date_keeps_text_that_looks_like_a_sort_key(read):
    texts = ["2025-01-15\x1f\x1e2025-1-15", "some free text \x1f\x1e tail \x1f\x1e"]
    assert column(read(["2025-01-15"] * (SAMPLE_BYTES // 20) + texts).sort("v").tail(2)) == texts
    assert [OPERATIONS["drop_time_key"].compute(OPERATIONS["add_time_key"].compute(text)) for text in texts] == texts


def test_two_spellings_of_a_date_are_ordered_by_the_next_key(read):
    rows = read(["2025-01-15"] * (SAMPLE_BYTES // 20) + ["2025-2-3", "2025-02-03", "2025-2-3"])
    assert column(rows.sort("v", "i").tail(3)) == ["2025-2-3", "2025-02-03", "2025-2-3"]


@pytest.mark.parametrize("text", ["2025-02-03", "2025-2-3", "2025-02-03T08:00:00", "3 Feb 2025", "2025-02-30", "é" * 9])
def test_a_time_key_can_be_dropped_again(text):
    assert OPERATIONS["drop_time_key"].compute(OPERATIONS["add_time_key"].compute(text)) == text


def test_sort_text_has_the_order_of_the_floats():
    chance = random.Random(1)
    floats = sorted([-float("inf"), -0.0, 5e-324, float("inf"), *[chance.uniform(-9, 9) ** 9 for _ in range(50)]])
    texts = [OPERATIONS["float_sort_text"].compute(value) for value in (*floats, float("nan"))]
    assert texts == sorted(set(texts))


def test_codes_are_ordered_as_numbers_after_a_step_and_keep_their_text(read):
    rows = read(["+7", "100", "25"], others=["-3", "+99", "26"])
    chosen = rows.select(v=mr.coalesce(v, w), w=w)
    assert chosen.agg(a=v.min(), b=v.max()).collect(INLINE) == [{"a": "+7", "b": "100"}]
    assert column(rows.select(v.cum_max())) == ["+7", "100", "100"]
    assert column(chosen.select(v=mr.min_horizontal(v, w))) == ["-3", "+99", "25"]
    assert column(chosen.select(v + w)) == ["+7-3", "100+99", "2526"]


def test_a_number_as_the_text_for_nulls_keeps_the_order_and_other_text_gets_a_note(read, capsys):
    rows = read(["9", "NA", "100"])
    assert column(rows.select(v.fill_null("0")).sort("v")) == ["0", "9", "100"]
    assert column(rows.select(v.fill_null("none")).sort("v")) == ["100", "9", "none"]
    assert "is compared as text" in capsys.readouterr().err


def test_a_union_of_ints_and_floats_with_markers_has_floats(read):
    rows = read(["9", "NA"]).union(read(["10.5", "NA"], "b.csv"))
    assert column(rows.select(v.max())) == [10.5]


def test_unpivot_of_numbers_beside_numeric_text_keeps_the_text_and_the_order(read):
    rows = read(["9", "NA", "100"]).unpivot(["i", "v"], value_name="v")
    assert sorted(column(rows)) == ["0", "1", "100", "2", "9", "NA"]
    assert column(rows.select(v.max())) == [100]


def test_unpivot_of_dates_beside_times_in_text_keeps_the_order(read):
    rows = read(["1 March 2026", "9 April 2024"], others=["2025-01-01"] * 2, types={"w": "date"})
    assert column(rows.unpivot(["w", "v"], value_name="v").sort("v")) == [
        "9 April 2024",
        *["2025-01-01"] * 2,
        "1 March 2026",
    ]


def test_lists_are_ordered_by_their_times_and_keep_their_text(read):
    lists = read(["1 March 2026", "NA", "", "2 April 2025"]).agg(v.implode())
    assert lists.select(a=v.list.min(), b=v.list.max(), c=v.list.sort(descending=True)).collect(INLINE) == [
        {"a": "2 April 2025", "b": "1 March 2026", "c": ["NA", None, "1 March 2026", "2 April 2025"]}
    ]


@pytest.fixture
def late(tmp_path):
    """Returns a function that reads a column v whose values begin after the sample."""

    def read(values):
        padding = f"-1,{'x' * 1000},\n" * (SAMPLE_BYTES // 900)
        (tmp_path / "late.csv").write_text("i,g,v\n" + padding + "".join(f"{n},b,{x}\n" for n, x in enumerate(values)))
        return mr.read_csv(tmp_path / "late.csv").filter(mr.col("i") >= 0)

    return read


def test_the_maximum_of_late_words_is_text(late):
    assert column(late(["beta", "gamma", "alpha"]).group_by("g").agg(v.max()).filter(v == "gamma")) == ["gamma"]


def test_late_versions_keep_their_text_and_late_numbers_do_in_first(late):
    assert late(["3.9", "3.10", "3.1"]).select(v.forward_fill()).to_arrow()["v"].to_pylist() == ["3.9", "3.10", "3.1"]
    assert column(late(["100", "9"]).group_by("i").agg(v.first()).sort("v")) == ["9", "100"]


def test_a_note_says_that_a_batch_function_has_made_numbers_plain_text(read, capsys):
    read(["100", "NA", "9"]).map_batches(lambda batch: batch).select(v.max())
    assert "is compared as text" in capsys.readouterr().err


@pytest.mark.parametrize("numbers", [v.shift(1), v.forward_fill(), mr.coalesce(v, mr.col("i")), v.first()])
def test_an_error_about_the_numbers_of_any_step_names_the_option_that_keeps_the_text(read, numbers):
    with pytest.raises(mr.UsageError, match="types="):
        read(["517", "NA"]).select(v=numbers).select(v.str.zfill(4))


# ---- text after when() and coalesce()


def test_a_choice_stays_text_for_a_string_operation_in_the_same_expression(read):
    rows = read(["517", "NA", "45"], others=["1", "830", "NA"])
    assert column(rows.select(v=mr.coalesce(v, w).str.zfill(4))) == ["0517", "0830", "0045"]
    assert column(rows.filter(mr.when(mr.col("i") > 0).then(v) == "NA"), "i") == [1]


@pytest.mark.parametrize(
    "step",
    [
        lambda rows: rows.select(v.str.zfill(4)),
        lambda rows: rows.filter(v == "NA"),
        lambda rows: rows.select(v.shift(1).fill_null("none")),
        lambda rows: rows.join(mr.from_items([{"v": "517"}]).named(v=str), on="v"),
    ],
)
def test_a_later_step_that_needs_the_text_names_the_option_that_keeps_it(read, step):
    def program(**options):
        return step(read(["517", "NA"], **options).select(v=mr.when(mr.col("i") >= 0).then(v)))

    with pytest.raises(mr.UsageError, match=r"types=\{'v': str\}"):
        program()
    assert column(program(types={"v": str}))


# ---- joins


@pytest.mark.parametrize(("how", "is_text"), [("inner", True), ("left", True), ("semi", True), ("outer", False)])
def test_times_in_text_are_joined_with_dates(read, how, is_text):
    rows = read(["25/12/2025", "05/01/2026"]).drop("w")
    latest = rows.agg(v.max())
    found = rows.join(latest, on="v", how=how).filter(mr.col("i") == 1)
    assert found.collect(INLINE) == [{"i": 1, "v": "05/01/2026" if is_text else datetime.date(2026, 1, 5)}]
    assert column(latest.join(rows, on="v"), "i") == [1]


@pytest.mark.parametrize(
    ("left", "right", "kind"),
    [
        (["1.0", "NA"], ["1", "NA"], "float"),
        (["007", "NA"], ["7", "NA"], "int"),
        (["2026-01-31"], ["31/01/2026"], "date"),
        (["2026-01-31T10:00:00Z"], ["2026-01-31 10:00:00"], "timestamp"),
        (["2026-01-31T11:00:00+01:00"], ["2026-01-31T12:00:00+02:00"], "timestamp"),
    ],
)
def test_keys_in_two_spellings_get_a_note_whose_advice_works(read, capsys, left, right, kind):
    def matches(**options):
        return read(left, **options).join(read(right, "b.csv", **options), on="v").filter(mr.col("i") == 0).size(INLINE)

    assert matches() == 0
    assert f"--type v={kind}" in capsys.readouterr().err
    assert matches(types={"v": kind}, nulls=["NA"]) == 1


@pytest.mark.parametrize("keys", [["1", "NA"], ["1.5", "NA"], ["007", "12"], ["2026-01-31"], ["1 March 2026"], ["a"]])
def test_keys_in_one_spelling_get_no_note(read, capsys, keys):
    read(keys).join(read(keys, "b.csv"), on="v")
    assert "spellings" not in capsys.readouterr().err


# ---- notes


@pytest.mark.parametrize(
    "step", [lambda rows: rows.sort("v"), lambda rows: rows.agg(v.max()), lambda rows: rows.filter(v > w)]
)
@pytest.mark.parametrize(
    ("times", "form"),
    [(["23:10", "9:05"], "%H:%M"), (["01:10:00 PM", "09:05:00 AM"], "%I:%M:%S %p"), (["23:10", "09:05"], "")],
)
def test_times_of_day_that_sort_wrongly_as_text_get_a_note(read, capsys, step, times, form):
    step(read(times))
    notes = capsys.readouterr().err
    assert f"timestamp({form})" in notes if form else not notes
    if form:
        assert column(read(times, types={"v": f"timestamp({form})"}).sort("v"), "i") == [1, 0]


@pytest.mark.parametrize("first", ["2026-03-01T20:00:00+00:00", "2026-03-01T20:00:00Z"])
@pytest.mark.parametrize(
    "condition",
    [v >= "2026-06-01", v >= datetime.date(2026, 6, 1), v.is_in(["2026-06-01 10:00"]), v.strip() < "2026-06-01"],
)
def test_any_offset_among_the_times_gets_the_note_about_utc(read, capsys, first, condition):
    read([first, "2026-06-01T00:30:00+01:00"]).filter(condition)
    notes = capsys.readouterr().err
    assert "counts as UTC" in notes and "local day" in notes


def test_the_advice_on_the_local_day_works_and_utc_needs_none(read, capsys):
    times = ["2026-06-01T00:30:00+01:00", "2026-06-02T00:30:00+01:00"]
    assert column(read(times, types={"v": str}).filter(v >= "2026-06-01", v < "2026-06-02")) == times[:1]
    read(times).filter(v >= "2026-06-01T00:00:00+01:00")
    read(["2026-06-01T00:30:00Z"], "b.csv").filter(v >= "2026-06-01")
    assert not capsys.readouterr().err
