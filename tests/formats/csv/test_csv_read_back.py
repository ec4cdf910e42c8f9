"""Every file of rows that mrcore writes reads back whole, with detection and without options."""

import random

import pytest

import mrcore as mr

INLINE = mr.Inline()
# Texts that a reader could take for a comment, a title, another delimiter, padding, a header, or a row in its place.
NAMES = [
    "k", "v", "name", "", " ", " b", "#", "# note", "#id", "a;b", "a;b;c", "a,b", "a|b", "x^2", "a\tb", 'a"b', "a\nb",
    "10", "1", "2", "2020", "2021", "1.5", "2026-01-01", "12:30", "Jan 1 2020", "NA", "Total", "b\rc",
]  # fmt: skip
TEXTS = [
    None, None, "", " ", " a", "k", "v", "# Heading", "#fff", "a;b", "a;b;c;d", "a,b,c,d", "x|y|z", "a\tb", '"',
    '5" disk', '"a"', "a\\", '\\"x', "two\nlines", "a\r\nb", "\n# b", "if a:\n\tb", "sep=;", "Total",
]  # fmt: skip


def make_rows(rng, least):
    names = rng.sample(NAMES, rng.choice([1, 2, 2, 3, 4]))
    pools = [
        rng.choice([rng.sample(TEXTS, rng.randint(1, 4)), TEXTS, [None], [1, 2, 30, 2020], [None, 0.5, -2.25]])
        for _ in names
    ]
    types = {name: str if pool[-1] is None else type(pool[-1]) for name, pool in zip(names, pools, strict=True)}
    rows = [dict(zip(names, map(rng.choice, pools), strict=True)) for _ in range(rng.choice([least, 1, 2, 5, 12]))]
    if set(types.values()) == {str} and rng.random() < 0.3:
        rows.insert(rng.randint(0, len(rows)), {name: name for name in names})
    return rows, types


def check(seed, folder, target):
    rng = random.Random(seed)
    rows, types = make_rows(rng, int(target.endswith("/")))  # a folder without rows may have no file
    table = mr.from_items(rows).named(**types)
    if rng.random() < 0.5:  # so that native code writes the rows
        table.write_jsonl(folder / f"{seed}.jsonl", executor=INLINE)
        table = mr.read_jsonl(folder / f"{seed}.jsonl", types=types) if "1.5" not in types else table
    path = f"{folder}/{seed}{target}"
    (table.write_tsv if "tsv" in target else table.write_csv)(path, executor=INLINE)
    found = mr.read_csv(path)
    assert (seed, found.columns) == (seed, list(types))
    assert (seed, as_text(found.collect(INLINE))) == (seed, as_text(rows))


def as_text(rows):
    """CSV has no types, and cannot tell an empty text from a null among numbers."""
    return [[str(value).strip() if value is not None else "" for value in row.values()] for row in rows]


TARGETS = [".csv", ".tsv", "-csv/", "-tsv/"]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("target", TARGETS)
def test_written_csv_round_trips(tmp_path, target):
    for seed in range(40):
        check(seed, tmp_path, target)


def test_a_name_keeps_a_byte_order_mark_in_a_single_file(tmp_path):
    mr.from_items([{"\ufeffk": "a"}]).named(**{"\ufeffk": str}).write_csv(tmp_path / "a.csv", executor=INLINE)
    assert mr.read_csv(tmp_path / "a.csv").columns == ["\ufeffk"]


@pytest.mark.parametrize("target", ["counts.tsv", "counts/"])
@pytest.mark.parametrize("has_function", [False, True])
def test_counts_read_back_with_their_first_line(tmp_path, target, has_function):
    words = ['"a', '"b', "#x", "c,d", "e"]
    (tmp_path / "in.txt").write_text(" ".join(words))
    counts = mr.read_text(tmp_path / "in.txt", encoding="utf-8").words().count()
    (counts.map(tuple) if has_function else counts).write_tsv(f"{tmp_path}/{target}", executor=INLINE)
    assert mr.read_csv(tmp_path / target).collect(INLINE) == [{"c1": word, "c2": 1} for word in words]


@pytest.mark.soak
@pytest.mark.parametrize("target", TARGETS)
def test_written_csv_round_trips_for_many_seeds(tmp_path, target):
    for seed in range(40, 3000):
        check(seed, tmp_path, target)
