"""Presets and settings of the quality rules, and their verdicts."""

import re
from pathlib import Path

import msgspec
import pytest
from quality_reference import dirty_memory, pack, unpack

from mrcore.corpus.quality_rules import LIMITS, LOWER_LIMITS, QualityFilter, QualityRules, quality_rules
from mrcore.errors import UsageError

PROSE = """The river leaves the mountains in early spring, swollen with melted snow.
Farmers along its banks open their gates and let water into dry fields.
By summer it has slowed enough for children to wade across.
Barges carry grain down toward the harbour throughout autumn.
Only when winter comes does everything finally fall silent again.
"""


def rules(presets="gopher", listed=None, words=None, **settings):
    return quality_rules(presets.split(), settings, listed, words)


def reason(chosen, text):
    quality = QualityFilter(chosen, dirty_memory)
    judged = quality.judge(*pack([text]), False)
    return None if judged.failed[0] < 0 else (*quality.rules[judged.failed[0]], judged.values[0])


@pytest.mark.parametrize(
    ("chosen", "text", "expected"),
    [
        (rules("gopher c4 fineweb"), PROSE, None),
        (rules(), "", ("min_characters", 1, 0)),
        (rules(), PROSE * 2, ("repeated_lines", 0.3, 5 / 11)),
        (rules(), PROSE + " \n\n" * 50 + "End", None),
        (rules(min_words="56"), PROSE, ("min_words", 56, 55)),
        (rules(max_words=54), PROSE, ("max_words", 54, 55)),
        (rules(hashes=0), PROSE + "#", ("hashes", 0, 1 / 56)),
        (rules(listed=["der", "und", "the"]), PROSE, ("stop_words", 2, 1)),
        (rules(stop_words="off"), PROSE.replace(" ", ", "), None),
        (rules(words="punctuation"), PROSE.replace(" ", ", "), ("alphabetic_words", 0.8, 55 / 111)),
        (rules(curly_brackets="on"), PROSE + "{", ("curly_brackets", 0, 1)),
        (rules("c4"), "The river rose last night.\n" * 3, None),
        (rules("c4"), "The river rose last night.\n" * 2 + "Click here right now.\n" * 5, ("min_sentences", 3, 2)),
        (rules("c4", line_min_words=3, min_sentences=5), "Click here now.\n" * 4, ("min_sentences", 5, 4)),
        (rules("fineweb"), PROSE.replace("snow", "JavaScript snow"), ("min_sentences", 5, 4)),
        (rules("fineweb"), PROSE.replace("snow", "JavaScript snow") + "Buy this today.", None),
        (rules("fineweb"), PROSE.replace(".", ""), ("punctuated_lines", 0.12, 0)),
    ],
)
def test_quality_rules_give_the_expected_removal_reasons(chosen, text, expected):
    assert reason(chosen, text) == expected


def test_only_kept_documents_lose_lines():
    texts = [f"Home\n\n{PROSE}This site uses cookies.", "Home\nToo short to stay.", f"  {PROSE}"]
    quality = QualityFilter(rules("c4"), dirty_memory)
    assert unpack(*quality.judge(*pack(texts), False).texts) == [PROSE, *texts[1:]]
    assert quality.judge(*pack(texts[1:]), False).texts is None
    assert (rules().rewrites, rules("c4").rewrites, rules(line_policy=True).rewrites) == (False, True, True)


def test_equal_rules_are_equal_data():
    chosen = rules("c4 gopher", ["b", "a", "b"], max_words="1e3", hashes="1", ellipses="off", top_2gram="off")
    assert repr(chosen) == repr(rules("gopher c4", ["a", "b"], hashes=1, max_words=1e3, ellipses=None, top_2gram=False))
    assert repr(chosen) == repr(msgspec.msgpack.decode(msgspec.msgpack.encode(chosen), type=QualityRules))
    assert rules("fineweb") == rules("gopher c4 fineweb", words="punctuation", line_punctuation="off")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"presets": "gofer"}, "'gofer'.*did you mean 'gopher'"),
        ({"presets": ""}, "no quality rule is on"),
        ({"words": "spacy"}, "'spacy'.*blanks, punctuation"),
        ({"minwords": 1}, "did you mean 'min_words'"),
        *(({"min_words": value}, "whole number from 0") for value in ("many", "", -1, 2.5, "nan", 10**400, [1])),
        ({"bullet_lines": "90"}, "'90'.*from 0 to 1, such as 0.9"),
        ({"line_max_word_length": 0}, "whole number from 1"),
        ({"line_policy": 3}, "'on' or 'off'"),
        ({"max_words": 10}, "min_words=50 is above max_words=10"),
        ({"listed": ["a", "a"]}, "number of stop words, 1"),
        ({"listed": "the"}, "pass a list"),
        *(({"listed": ["a", word]}, "cannot be a stop word") for word in ("", "of the", "\ud800", b"a")),
        ({"presets": "c4", "listed": ["a", "b"]}, "stop_words is off"),
    ],
)
def test_mistakes_are_explained(arguments, message):
    with pytest.raises(UsageError, match=message):
        rules(**arguments)


def test_the_manual_lists_the_rules_in_order_with_their_limits():
    page = (Path(__file__).parents[2] / "docs/reference/quality.md").read_text(encoding="utf-8")
    assert re.findall(r"^\| `(\w+)` \| (on|[≤≥] \S+) \|", page, re.MULTILINE) == [
        (name, "on" if limit is True else f"{'≤≥'[name.removeprefix('line_').startswith(LOWER_LIMITS)]} {limit:g}")
        for name, limit in LIMITS.items()
    ]
