"""Unicode normalization, against Python's ``unicodedata`` on the characters that both know."""

import random
import unicodedata

import pytest
from expression_checks import both, call

import mrcore as mr
from mrcore.engine.expr.expressions import Col
from mrcore.kernels.strings.normalization import FORMS, normalize

pytestmark = pytest.mark.parametrize("form", FORMS)

# Composites, marks of several classes, exclusions, singletons, Hangul, vowel signs that compose, and long expansions.
TRICKY = (
    "ae u\xe9\u01d6\u1e69\u0301\u0304\u0307\u0308\u0323\u0327\u0334\u0344\u0345\u212b\u0958\u0915\u093c\u0f73\u0f71"
    "\u1100\u1161\u11a7\u11a8\uac00\uac01\u0bc6\u0bbe\u0dd9\u0dcf\u0dca\u304b\u3099\uff76\uff9e\ufb01\ufdfa\u1e9b\u0e33"
    "\U0001d15e\U0002f800\U00011099\U000110ba\0\ud800"
)


def tricky_texts(count):
    chance = random.Random(15)
    return ["".join(chance.choices([*TRICKY, "plain ASCII " * 2], k=chance.randrange(9))) for _ in range(count)]


def test_each_character_normalizes_as_in_unicodedata(form):
    if int(unicodedata.unidata_version.partition(".")[0]) > 16:
        pytest.skip("Python knows characters that are newer than Unicode 16.0")
    known = [chr(point) for point in range(0x30000) if unicodedata.category(chr(point)) != "Cn"]
    for text in "".join(known), "a\u0345".join(known), unicodedata.normalize("NFD", " ".join(known)):
        assert normalize(text, form).split(" ") == unicodedata.normalize(form, text).split(" ")


def test_tricky_sequences_normalize_as_in_unicodedata(form):
    texts = tricky_texts(10_000)
    assert [normalize(text, form) for text in texts] == [unicodedata.normalize(form, text) for text in texts]


def test_a_letter_with_any_number_of_marks_is_normalized(form):
    text = "a" + "".join(random.Random(1).choices("\u0301\u0304\u0323\u0327\u0334", k=300))
    assert normalize(text, form) == unicodedata.normalize(form, text)
    count = 200_000  # an insertion sort would take minutes
    assert normalize("x" + "\u0301\u0323" * count, form) == "x" + "\u0323" * count + "\u0301" * count


def test_both_tiers_normalize_a_column_as_in_unicodedata(form):
    texts = [text.replace("\ud800", "") for text in tricky_texts(2000)] + ["\ufdfa" * 20_000]
    rows = [{"s": text} for text in (None, *texts)]
    wanted = [None, *[unicodedata.normalize(form, text) for text in texts]]
    assert both(call("str.normalize", Col("s"), form), {"s": "string"}, rows) == wanted


def test_the_method_is_native(form, tmp_path):
    (tmp_path / "a.csv").write_text("s\n\ufb01\xe9e\u0301\n", encoding="utf-8")
    rows = mr.read_csv(tmp_path / "a.csv").select(mr.col("s").str.normalize(form))
    assert rows.collect(mr.Inline()) == [{"s": unicodedata.normalize(form, "\ufb01\xe9e\u0301")}]
    assert "stage 0    native" in rows.write_csv(tmp_path / "out", run=False).explain()
    with pytest.raises(mr.UsageError, match="one of 'NFC', 'NFD', 'NFKC', 'NFKD'"):
        mr.col("s").str.normalize(form.lower())
