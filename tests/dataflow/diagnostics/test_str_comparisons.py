"""A filter that compares words that are bytes with str gets a warning, and no other filter does."""

import types

import pytest

import mrcore as mr

STOP = {"the", "a"}
BYTES = {b"the"}
MIXED = ["the", b"the"]
LISTS = types.SimpleNamespace(stop=["the"])
WORDS = mr.read_text("a.txt").words()


def closure(stop):
    return lambda word: len(word) > 2 and word not in stop


def decoded(word):
    word = word.decode()
    return word not in STOP


def shadowed(word):
    STOP = BYTES  # noqa: N806
    return word not in STOP


@pytest.mark.parametrize(
    "function",
    [
        lambda w: w not in STOP,
        lambda w: w in ("the", "a"),
        lambda w: w not in {"the", "a"},
        lambda w: w != "the",
        lambda w: "the" == w,  # noqa: SIM300
        lambda w: w.lower().strip() not in STOP,
        lambda w, stop=STOP: w not in stop,
        lambda w: w not in LISTS.stop,
        closure(["the"]),
        closure({"the": 1}),
        STOP.__contains__,
    ],
)
def test_str_against_bytes_is_reported_at_the_line_of_the_call(function):
    with pytest.warns(UserWarning, match="compares bytes with the str .*encoding='utf-8'") as found:
        WORDS.filter(function)
    assert [one.filename for one in found] == [__file__]


def test_keys_of_counts_and_lines_are_bytes_too():
    for elements, function in (
        (WORDS.count(), lambda pair: pair[0] not in STOP),
        (WORDS.top(9), lambda pair: pair[0] != "a"),
        (mr.read_text("a.txt"), lambda line: line != ""),
    ):
        with pytest.warns(UserWarning, match="never equal"):
            elements.where(function)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    "function",
    [
        lambda w: w.decode() not in STOP,
        lambda w: w.decode("utf-8").lower() != "the",
        lambda w: w not in BYTES,
        lambda w: w not in MIXED,
        lambda w: str(w, "utf-8") not in STOP,
        decoded,
        shadowed,
        closure(set()),
        lambda w: (w.decode() if w else w) in STOP,
        lambda w: w != b"a" and w != "a",
        lambda w: w[0] in STOP,
        lambda w: any(w in STOP for w in ["a"]),
        lambda w: w not in STOP if isinstance(w, str) else True,
        bytes.isalpha,
    ],
)
def test_other_filters_are_quiet(function):
    assert WORDS.filter(function) != WORDS


@pytest.mark.filterwarnings("error")
def test_words_that_may_be_str_are_quiet():
    for words in mr.read_text("a.txt", encoding="utf-8").words(), WORDS.map(bytes.decode):
        assert words.filter(lambda w: w not in STOP) != words.count().filter(lambda pair: pair[0] not in STOP)
