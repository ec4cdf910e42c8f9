"""The operations ``str.*`` in native code, against what Python computes."""

from __future__ import annotations

import itertools
import json
import random
import sys
import unicodedata

import pytest
from expression_checks import both, call, native

from mrcore.engine.expr.expressions import INT_MAX, Col
from mrcore.kernels.expr.str_functions import WHITESPACE, change_letters

s, t, i, j = map(Col, "stij")
TYPES = {"s": "string", "t": "string", "i": "int", "j": "int"}
COUNTS = [None, 0, 1, 2, 7, 8, 9, 16, 17, 30, -1, -2, -7, -8, -9, -16, -17, -30, INT_MAX, -INT_MAX - 1]
rng = random.Random(38)


def text_of(sizes):
    letters = rng.choice(["aZz@[`{A", "ab -+0\t", "aé日😀 \u3000\xa0\xe0", "aAΣ\u03c3ß.'İŉǆΐ\u0301\r\n"])
    return None if rng.random() < 0.05 else "".join(rng.choices(letters, k=rng.choice(sizes)))


ROWS = [
    {"s": text_of(range(35)), "t": text_of((0, 1, 1, 2)), "i": rng.choice(COUNTS), "j": rng.choice(COUNTS)}
    for _ in range(3000)
]
CALLS = [
    *[(name, s) for name in ("to_lowercase", "to_uppercase", "to_titlecase", "reverse", "len_bytes")],
    *[(f"strip_chars{side}", s, some) for side in ("", "_start", "_end") for some in (None, "", "aé日", "\xa0")],
    *[(name, s, size, fill) for name in ("pad_start", "pad_end") for size, fill in ((0, " "), (20, "."), (99, "日"))],
    *[(name, s, t, separator) for name in ("join", "join_present") for separator in ("", ", ")],
    ("zfill", s, 9),
    ("concat", s, t),
    ("concat", "é", s),
    ("strip_prefix", s, t),
    ("strip_suffix", s, t),
    ("slice", s, i, j),
    ("slice", "héllo, wörld", i, 3),
    ("head", s, i),
    ("tail", s, i),
    ("join_present", None, s, "-"),
]


@pytest.mark.parametrize("given", CALLS, ids=lambda given: given[0])
def test_both_tiers_compute_the_same(given):
    assert any(both(call(f"str.{given[0]}", *given[1:]), TYPES, ROWS))


def test_characters_are_counted_in_texts_of_each_size():
    assert both(call("length", s), TYPES, ROWS) == [None if row["s"] is None else len(row["s"]) for row in ROWS]


@pytest.mark.parametrize(("name", "method"), [("to_lowercase", str.lower), ("to_uppercase", str.upper)])
def test_case_is_that_of_python(name, method):
    texts = [row["s"] or "" for row in ROWS] + ["".join(some) for some in itertools.product("aΣ.\u0301 ", repeat=4)]
    assert [change_letters(name, one) for one in texts] == list(map(method, texts))


def test_each_letter_has_the_cases_that_python_knows():
    known = [one for one in map(chr, range(0x1F000)) if unicodedata.category(one) not in ("Cn", "Cs", "Lo")]
    text = " ".join([one for one in known if one not in "\u019b\u0264\ua7d3\ua7d5"])  # these got capitals lately
    if unicodedata.unidata_version > "16.0.0":
        pytest.skip(f"Python {sys.version_info[:2]} has a later Unicode")
    for name, method in (("to_lowercase", str.lower), ("to_uppercase", str.upper), ("to_titlecase", str.title)):
        assert change_letters(name, text) == method(text)


def test_a_word_begins_after_any_non_alphabetic_character():
    assert change_letters("to_titlecase", "it's a_b 1a 日a ßa ǆa ΟΔΟΣ") == "It'S A_B 1A 日a Ssa ǅa Οδος"


def test_clusters_stay_together():
    clusters = [
        "a", "\r\n", "\r", "e\u0301\u0323", "🇩🇪", "🇫🇷", "👩\u200d👩\u200d👧", "👍🏽", "\u1112\u1161\u11ab", "한",
        "क्षि", "\u0600a", "\n", "\u0301", "क्\u200c", "ष", "👩\u200d\u200d", "👧",
    ]  # fmt: skip
    assert change_letters("reverse", "".join(clusters)) == "".join(reversed(clusters))


def test_white_space_is_that_of_unicode():
    assert set(WHITESPACE) == {one for one in map(chr, range(0x3100)) if one.isspace()} - set("\x1c\x1d\x1e\x1f")


@pytest.mark.parametrize("base", [2, 10, 16, 36])
def test_both_tiers_parse_integers_alike_in_each_base(base):
    digits = ["1234567890123456789"[:size] for size in range(20)]
    spoiled = [one[:at] + other + one[at + 1 :] for one in digits for at in range(len(one)) for other in ":/_ é"]
    texts = [*digits, *spoiled, "fF", "zZ", "0x1", "@", "0" * 70 + "1", "1" * 63, "1" * 64, str(1 << 63), "٣"]
    rows = [{"s": sign + one} for one in texts for sign in ("", "-", "+", "--")] + [{"s": None}]
    found = both(call("str.to_integer", s, base), {"s": "string"}, rows)
    assert found[8:12] == ([base + 2, -base - 2, base + 2, None] if base > 2 else [None] * 4)


@pytest.mark.parametrize("folds", [False, True])
def test_any_of_several_texts_is_found(folds):
    dice = random.Random(1)

    def words(count, least, most):
        return ["".join(dice.choices("aabAé", k=dice.randint(least, most))) for _ in range(count)]

    rows = [{"s": one} for one in (None, "z", *words(60, 0, 12))]
    for patterns in [["", "a"], *[words(dice.randint(1, 6), 1 + at % 3, 6) for at in range(60)]]:
        both(call("str.contains_any", s, json.dumps(patterns), folds), {"s": "string"}, rows)


def test_to_bool_parses_booleans_and_refuses_other_text():
    rows = [{"s": one} for one in ("true", "FALSE", None, "1")]
    assert both(call("str.to_bool", s), {"s": "string"}, rows) == [True, False, None, True]
    with pytest.raises(OverflowError, match=r"^s: 'NA' is neither true nor false"):
        native(call("str.to_bool", s), {"s": "string"}, [*rows, {"s": "NA"}])


def test_text_buffers_grow_between_batches():
    rows = [{"s": "a"}] * 1024 + [{"s": "ΐ" * 500}] * 200
    assert both(call("str.to_uppercase", call("str.concat", s, s)), {"s": "string"}, rows)[-1] == "ΐ".upper() * 1000
