"""Sorts, joins and folds of Python elements give what plain Python gives for the list of ``collect()``."""

import functools
import heapq
import operator
import random
import re
import statistics
import subprocess
import sys
from collections import Counter

import pytest

import mrcore as mr
from mrcore.plan.physical import partitions

HERE = mr.Inline()
HOWS = ("inner", "left", "right", "outer", "full", "semi", "anti")
second = operator.itemgetter(1)


@pytest.fixture
def several_partitions(monkeypatch):
    """Gives each shuffle of a small input several partitions, whose order is not that of ``collect()``."""
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)


@pytest.fixture
def words(tmp_path):
    draw = random.Random(1)
    lines = [" ".join(f"w{draw.randrange(60)}" for _ in range(5)) for _ in range(80)]
    (tmp_path / "words.txt").write_text("\n".join(lines) + "\n")
    return mr.read_text(tmp_path / "words.txt", encoding="utf-8").words()


@pytest.fixture
def rows(tmp_path):
    draw = random.Random(2)
    (tmp_path / "a.csv").write_text(
        "k,v\n" + "".join(f"k{draw.randrange(30)},{draw.randrange(4)}\n" for _ in range(90))
    )
    return mr.read_csv(tmp_path / "a.csv")


def parts_of(folder):
    return [path.read_text().splitlines() for path in sorted(folder.glob("part-*"))]


def joined(left, right, how):
    """Joins by nested loops."""
    if how in ("semi", "anti"):
        pairs = [pair for pair in left if any(pair[0] == key for key, _ in right) == (how == "semi")]
    else:
        pairs = [(key, (a, b)) for key, a in left for other, b in right if key == other]
        if how in ("left", "outer", "full"):
            pairs += [(key, (a, None)) for key, a in left if key not in dict(right)]
        if how in ("right", "outer", "full"):
            pairs += [(key, (None, b)) for key, b in right if key not in dict(left)]
    return sorted(pairs, key=lambda pair: (pair[0] is None, pair[0]))


# ---- sorts


@pytest.mark.parametrize(
    "elements",
    [
        [],
        [3, 1.5, -2, True, 10**30, 1, 1.0],
        ["b", "", "é", "a\0", "a", "\U0001f600", "\uffff"],
        [b"b", b"\xff", b""],
        [(2, "a"), (1, "b", 0), (1, "b"), ()],
        [[2], [1, 5], [1]],
    ],
)
def test_sort_without_a_key_is_sorted(elements):
    for reverse in False, True:
        got = mr.from_items(elements).sort(reverse=reverse).collect(HERE)
        assert repr(got) == repr(sorted(elements, reverse=reverse))


def test_each_spelling_sorts_by_the_function():
    items = mr.from_items(["ccc", "a", "bb", "d"])
    assert items.sort(key=len) == items.sort(len) == items.sort_by(len)
    assert items.sort(key=len, reverse=True) == items.sort(len, descending=True) == items.sort_by(len, descending=True)
    assert items.top(2, len) == items.top_k(2, by=len) == items.bottom_k(2, by=len, reverse=True)
    assert items.bottom(2, len) == items.bottom_k(2, by=len) == items.sort(key=len).limit(2)


def test_none_sorts_last_in_both_directions():
    items = mr.from_items([2, None, 1])
    assert items.sort().collect(HERE) == [1, 2, None]
    assert items.top(3, key=lambda x: x).collect(HERE) == [2, 1, None]


SHUFFLED = {
    "native counts": "words.count()",
    "python counts": "words.map(str.upper).count()",
    "checkpoint": "words.map(str.upper).count().checkpoint().filter(bool)",
    "cache": "words.map(str.upper).count().cache()",
    "union": "words.map(str.upper).count().union(words.count(), mr.from_items([('z', 7)]))",
    "join": "words.count().join(words.map(str).count()).map_values(sum)",
    "groups of rows": "rows.group_by('k').agg(v=mr.max('v')).map(lambda row: (row['k'], row['v']))",
    "sorted rows": "rows.sort('k', descending=True).map(lambda row: (row['k'], row['v']))",
    "joined rows": "rows.join(rows.unique('k'), on='k').map(lambda row: (row['k'], row['v']))",
    "sort": "words.count().sort(key=lambda pair: pair[0][::-1])",
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("chain", SHUFFLED.values(), ids=SHUFFLED)
def test_ties_and_folds_follow_the_order_of_collect_also_after_a_shuffle(chain, words, rows, several_partitions):
    pairs = eval(chain)
    expected = pairs.collect(HERE)
    assert pairs.sort(key=second, reverse=True).collect(HERE) == sorted(expected, key=second, reverse=True)
    results = mr.run(
        [
            pairs.top(9, key=second).collect(run=False),
            pairs.reduce(operator.add, run=False),
            pairs.with_index().collect(run=False),
        ],
        executor=HERE,
    )
    assert results[0].elements == heapq.nlargest(9, expected, key=second)
    assert results[1].elements == [functools.reduce(operator.add, expected)]
    assert results[2].elements == list(enumerate(expected))


def test_a_shuffle_after_a_sort_is_not_skipped(words):
    counts = words.count()
    again = counts.sort(key=second).filter(bool).reduce_by_key(mr.Sum())
    assert again.collect(HERE) == counts.collect(HERE)


def test_rows_keep_their_columns(rows, tmp_path):
    expected = sorted(rows.collect(HERE), key=lambda row: row["k"][::-1])
    ordered = rows.sort(key=lambda row: row["k"][::-1])
    assert ordered.select("v").collect(HERE) == [{"v": row["v"]} for row in expected]
    assert ordered.filter(mr.col("v") > 1).tail(3).collect(HERE) == [row for row in expected if row["v"] > 1][-3:]
    firsts = ordered.group_by("v").agg(k=mr.first("k")).collect(HERE)
    assert firsts == [{"v": v, "k": next(row["k"] for row in expected if row["v"] == v)} for v in range(4)]
    assert list(ordered.write_csv(tmp_path / "out", reducers=3, executor=HERE).read()) == expected


@pytest.mark.parametrize("reducers", [None, 1, 3, 7])
def test_part_files_are_in_order_and_equally_long(words, tmp_path, reducers):
    expected = sorted(words.collect(HERE), key=len)
    words.sort(key=len).map(str.upper).write_text(tmp_path / "out", reducers=reducers, executor=HERE)
    parts = parts_of(tmp_path / "out")
    assert [line for part in parts for line in part] == [word.upper() for word in expected]
    assert len(parts) == (reducers or 1)
    assert max(map(len, parts)) - min(map(len, parts)) <= 1


def test_a_sort_of_lines_in_python_has_part_files_too(words, tmp_path):
    words.filter(bool).sort(version=True).write_text(tmp_path / "out", reducers=2, executor=HERE)
    expected = sorted(words.collect(HERE), key=lambda word: int(word[1:]))
    assert parts_of(tmp_path / "out") == [expected[:200], expected[200:]]


@pytest.mark.slow
def test_a_killed_job_resumes_after_the_parts_of_a_sort(tmp_path):
    program = """if True:
        import os, signal, mrcore as mr
        driver = os.getpid()
        def line_of(number):
            if number == 900 and not os.path.exists("killed"):
                open("killed", "w").close()
                os.kill(driver, signal.SIGKILL)
                os._exit(1)
            return str(number)
        numbers = mr.read_text("in.txt").sort(key=int).map(int).map(line_of)
        numbers.write_text("out", reducers=3, resume=True, executor=mr.Local(1))
    """
    (tmp_path / "in.txt").write_text("".join(f"{n * 7 % 999}\n" for n in range(999)))
    (tmp_path / "job.py").write_text(program)
    statuses = [
        subprocess.run([sys.executable, "-P", "job.py"], cwd=tmp_path, check=False).returncode for _ in range(2)
    ]
    assert statuses == [-9, 0]
    assert parts_of(tmp_path / "out") == [list(map(str, range(start, start + 333))) for start in (0, 333, 666)]


def test_a_sort_of_nothing_has_its_part_files(tmp_path):
    mr.from_items([]).sort().write_text(tmp_path / "out", reducers=2, executor=HERE)
    assert parts_of(tmp_path / "out") == [[], []]


def test_top_shuffles_few_elements():
    draw = random.Random(3)
    numbers = [draw.random() for _ in range(20_000)]
    (result,) = mr.run([mr.from_items(numbers).bottom(5).collect(run=False)], executor=HERE)
    assert result.elements == heapq.nsmallest(5, numbers)
    assert 5 <= result.counters["map_pairs"] < 2000


def test_groups_can_be_sorted_joined_and_counted():
    groups = mr.from_items([("a", 1), ("b", 2), ("a", 3)]).group_by_key()
    assert groups.sort(key=lambda pair: len(pair[1])).collect(HERE) == [("b", [2]), ("a", [1, 3])]
    assert groups.join(groups.map_values(len)).collect(HERE) == [("a", ([1, 3], 2)), ("b", ([2], 1))]
    assert groups.max(key=lambda pair: len(pair[1]), executor=HERE) == ("a", [1, 3])


# ---- joins


@pytest.mark.parametrize("how", HOWS)
def test_a_join_of_pairs_is_that_of_nested_loops(how, several_partitions):
    draw = random.Random(how)
    left = [(draw.choice([None, *range(12)]), draw.choice([None, i, {"i": i}])) for i in range(60)]
    right = [(draw.choice([None, 7, 7, 7, 7, *range(6, 18)]), [i]) for i in range(90)]
    for a, b in (left, right), (left, []), ([], right):
        assert mr.from_items(a).join(mr.from_items(b), how=how).collect(HERE) == joined(a, b, how)


@pytest.mark.parametrize("how", ["inner", "outer"])
def test_the_right_values_of_a_key_go_to_a_file_if_they_are_many(how, monkeypatch):
    from mrcore.engine.rows import spilled_rows

    blocks = []
    add = spilled_rows.SpilledRows.add
    monkeypatch.setattr(spilled_rows, "ROW_BYTES", 1 << 17)
    monkeypatch.setattr(spilled_rows.SpilledRows, "add", lambda *given: blocks.append(add(*given)))
    left = [(key, side) for key in (1, 2, 3, 5) for side in "ab"]
    right = [(key, i) for key, count in [(1, 64), (2, 3), (3, 70), (4, 48), (5, 17)] for i in range(count)]
    got = mr.from_items(left).join(mr.from_items(right), how=how).collect(mr.Inline(memory="64MiB"))
    assert got == joined(left, right, how)
    assert len(blocks) >= 11


def test_cogroup_has_a_list_for_each_dataset(words):
    counts = Counter(words.collect(HERE))
    extra = mr.from_items([("w1", "x"), ["zz", "y"], ("w1", "z")])
    got = words.count().cogroup(extra, words.key_by(str)).collect(HERE)
    assert got == [
        *[(word, ([n], ["x", "z"] if word == "w1" else [], [word] * n)) for word, n in sorted(counts.items())],
        ("zz", ([], ["y"], [])),
    ]


def test_a_cross_join_of_elements_is_their_product(words, several_partitions):
    left = words.map(str).distinct()
    expected = [(a, b) for a in left.collect(HERE) for b in (2, 1)]
    assert left.map(str).join(mr.from_items([2, 1]), how="cross").collect(HERE) == expected


def test_joins_by_columns_still_give_rows(words):
    counts = words.count()
    assert counts.join(counts, on="word").columns == ["word", "count", "count_right"]
    assert counts.join(counts, how="cross").columns == ["word", "count", "word_right", "count_right"]


def test_keys_that_can_never_match_fail_the_join():
    with pytest.raises(mr.UserCodeError, match=r"bytes.*str|str.*bytes"):
        mr.from_items([(b"a", 1)]).join(mr.from_items([("a", 1)])).collect(HERE)


# ---- pairs and folds


def test_key_and_value_methods_operate_on_pairs():
    pairs = mr.from_items([("a", 2), ["b", 0]])
    assert pairs.keys().collect(HERE) == ["a", "b"]
    assert pairs.map_values(str).values().collect(HERE) == ["2", "0"]
    assert pairs.flat_map_values(range).collect(HERE) == [("a", 0), ("a", 1)]


def test_statistics_of_elements_are_values():
    numbers = [3, 1.5, 8, -2]
    items = mr.from_items(numbers)
    for call, expected in {
        "sum(": sum(numbers),
        "mean(": statistics.mean(numbers),
        "median(": statistics.median(numbers),
        "min(": -2,
        "max(": 8,
        "min(abs,": 1.5,
        "max(key=lambda x: x % 2 == 0,": 8,
        "var(0,": statistics.pvariance(numbers),
        "std(ddof=0,": statistics.pstdev(numbers),
        "var(1,": statistics.variance(numbers),
        "std(ddof=1,": statistics.stdev(numbers),
    }.items():
        assert eval(f"items.{call} executor=HERE)", {"items": items, "HERE": HERE}) == expected, call


def test_statistics_of_columns_are_still_rows(rows, words):
    assert rows.max().columns == ["k", "v"]
    assert words.count().max().columns == ["word", "count"]


def test_a_fold_of_an_empty_dataset_needs_a_default_or_a_zero():
    nothing = mr.from_items([1]).filter(operator.not_)
    with pytest.raises(ValueError, match=r"reduce\(\) of an empty dataset.*default="):
        nothing.reduce(operator.add, executor=HERE)
    with pytest.raises(ValueError, match=r"max\(\) of an empty dataset"):
        nothing.max(executor=HERE)
    assert nothing.reduce(operator.add, default=None, executor=HERE) is None
    assert nothing.reduce(mr.Aggregate(list, operator.add, operator.add), executor=HERE) == []
    assert nothing.sum(executor=HERE) == 0
    assert mr.from_items([None]).reduce(operator.add, executor=HERE) is None


def test_a_fold_shuffles_one_value_for_each_task():
    (result,) = mr.run([mr.from_items(range(50_000)).reduce(operator.add, run=False)], executor=HERE)
    assert result.elements == [sum(range(50_000))]
    assert result.counters["map_pairs"] == result.counters["map_tasks"]


# ---- errors and plans


@pytest.mark.parametrize(
    ("call", "said"),
    [
        ("items.keys().collect(HERE)", "keys() needs (key, value) pairs, got str 'ab'"),
        ("items.values().collect(HERE)", "values() needs (key, value) pairs, got str 'ab'"),
        ("items.map_values(len).collect(HERE)", "map_values() needs (key, value) pairs"),
        ("items.join(items).collect(HERE)", "join() needs (key, value) pairs"),
        ("items.key_by(len).flat_map_values(str).collect(HERE)", "flat_map_values() returned str"),
        ("items.sort(key=set).collect(HERE)", "a key of type set"),
        ("items.sort(key=lambda x: float('nan')).collect(HERE)", "NaN"),
        ("words.keys()", "keys() needs (key, value) pairs, got str: call key_by()"),
        ("rows.values()", "values() needs (key, value) pairs, got rows"),
        ("rows.cogroup(items)", "cogroup() needs (key, value) pairs, got rows"),
        ("items.join(rows)", "join() needs (key, value) pairs, got rows"),
        ("rows.join(rows)", "join() needs a key: pass on="),
        ("items.join(items, maintain_order='left')", "join() of pairs takes no maintain_order="),
        ("items.sort(key='a')", "the key of sort() must be a function, got 'a'"),
        ("items.sort(key=len, unique=True)", "sort(key=f) takes only reverse="),
        ("items.sort_by(len, False)", "sort_by() takes one function"),
        ("items.sort(len, descending=[True, False])", "one direction"),
        ("items.reduce(3)", "reduce() needs a function, got 3"),
        ("items.std()", "write std(ddof=0)"),
        ("rows.bottom(1)", "bottom_k(1, by='column')"),
    ],
)
def test_a_wrong_use_is_named(call, said, words, rows):
    with pytest.raises(mr.MrcoreError, match=re.escape(said)):
        eval(call, {"items": mr.from_items(["ab"]), "words": words, "rows": rows, "HERE": HERE})


@pytest.mark.parametrize(
    "call",
    [
        "top(1, key=len)",
        "bottom(1)",
        "reduce(max)",
        "max(key=len)",
        "sum()",
        "cogroup(pairs)",
        "join(pairs)",
        "with_index()",
    ],
)
def test_a_stream_is_refused_by_the_name_of_the_method(call, tmp_path):
    pairs = mr.read_text(tmp_path, follow=True).key_by(len)
    with pytest.raises(mr.UsageError, match=rf"^{call.partition('(')[0]}\(\) needs all elements, but a stream is"):
        eval(f"pairs.{call}", {"pairs": pairs})


def test_explain_shows_the_calls_and_the_shuffles(words):
    counts = words.count()
    text = counts.join(counts.map_values(str), how="left").keys().top(3, key=len).explain(HERE)
    for shown in (
        "sort(key=len, reverse=True)",
        "join(how='left')",
        "map_values(str)",
        "keys()",
        "sort-merge join (left)",
        "sort key(len, descending, first 3 in each task)",
        "by key range ▸ sort [python]",
    ):
        assert shown in text
    assert "└ reduce(max)\n" in words.reduce(max, run=False).explain(HERE)


def test_a_preview_calls_no_key_function():
    calls = []
    mr.from_items([2, 1]).sort(key=calls.append)._repr_html_()
    assert not calls


# ---- workers and memory


@pytest.mark.slow
def test_results_larger_than_the_budget_are_the_same_for_any_workers(tmp_path):
    draw = random.Random(4)
    lines = [f"{draw.randrange(5000)} {draw.random()!r} {i} {'x' * 100}" for i in range(300_000)]
    (tmp_path / "in.txt").write_text("\n".join(lines) + "\n")
    text = mr.read_text(tmp_path / "in.txt", encoding="utf-8")
    ordered = text.sort(key=lambda line: int(line.split()[0]), reverse=True).map(lambda line: line.upper())
    hot = mr.from_items([(0, "a"), (0, "b")]).join(text.key_by(lambda line: 0)).values().map("".join)
    outcomes = []
    for number, executor in enumerate([mr.Inline(memory="32MiB"), mr.Local(1), mr.Local(3, memory="200MiB")]):
        ordered.write_text(tmp_path / f"three{number}", reducers=3, executor=executor)
        ordered.write_text(tmp_path / f"one{number}", executor=executor)
        total = text.map(lambda line: float(line.split()[1])).reduce(operator.add, executor=executor)
        outcomes.append((parts_of(tmp_path / f"three{number}"), parts_of(tmp_path / f"one{number}"), total))
        assert hot.collect(executor) == [side + line for side in "ab" for line in lines]
    expected = [line.upper() for line in sorted(lines, key=lambda line: int(line.split()[0]), reverse=True)]
    assert outcomes[0][:2] == ([expected[:100_000], expected[100_000:200_000], expected[200_000:]], [expected])
    assert outcomes[0] == outcomes[1] == outcomes[2]


def test_a_result_in_csv_is_read_by_its_own_names(tmp_path):
    swapped = mr.from_dict({"a": [1], "b": [2]}).select(b=mr.col("a"), a=mr.col("b"))
    assert list(swapped.write_csv(tmp_path / "out.csv", executor=HERE).read()) == [{"b": 1, "a": 2}]
