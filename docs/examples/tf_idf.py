"""TF-IDF: how typical each word is of each file.

    mrcore run tf_idf.py:tf_idf -o weights/ corpus/

The weight is the word's count in the file, times the logarithm of the number of files over the number of those that
have the word. Empty files do not count. The output has lines ``(word, file) TAB weight``::

    (b'the', 'corpus/novel.txt')    0.0
    (b'whale', 'corpus/novel.txt')  1.3862943611198906

Two classes are the steps of one job, and the second gets the pairs of the first.
"""

import math

import mrcore as mr


class TermFrequencies(mr.MapReduce):
    """Counts each word in each file."""

    combine = mr.Sum()

    def map(self, record, ctx):
        """Yields a pair for each word of a line."""
        for word in record.split():
            yield (word, ctx.input.file), 1


class Weights(mr.MapReduce):
    """Brings the files of each word together, because their number decides its weight."""

    def __init__(self, file_count):
        self.file_count = file_count

    def map(self, record, ctx):
        """The record is a pair of the step before."""
        (word, file), count = record
        yield word, (file, count)

    def reduce(self, word, values, ctx):
        """Holds a count for each file that has the word."""
        counts = sorted(values)
        rarity = math.log(self.file_count / len(counts))
        for file, count in counts:
            yield (word, file), count * rarity


def tf_idf(inputs):
    """Returns the weights. A first job counts the files."""
    lines = mr.read_text(inputs)
    file_count = lines.map(lambda line: mr.context().input.file).distinct().size()
    return lines.map_reduce(TermFrequencies).map_reduce(Weights(file_count))
