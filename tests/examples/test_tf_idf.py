"""docs/examples/tf_idf.py against a counter for each file."""

import math
from collections import Counter

import pytest

import mrcore as mr


def expected(corpus):
    counts = {file: Counter(text.split()) for file, text in corpus.items() if text}
    files_with = Counter(word for words in counts.values() for word in words)
    return {
        (word, file): count * math.log(len(counts) / files_with[word])
        for file, words in counts.items()
        for word, count in words.items()
    }


def test_each_word_of_each_file_has_its_weight(examples, corpus):
    weights = examples.load("tf_idf").tf_idf(["books"]).collect(mr.Inline())
    assert weights == sorted(expected(corpus).items())


@pytest.mark.slow
def test_the_parts_are_the_same_in_all_ways(examples, corpus):
    weights = examples.load("tf_idf").tf_idf(["books"])
    assert dict(examples.same_in_all_ways(lambda inputs: weights, ["books"]).read()) == expected(corpus)
