"""The jobs of ``bench_functions.py``, as a user of mrcore writes them: function_programs.py JOB.

They read from the parent folder, and write to ``out/``. They use nothing that mrcore 0.11.0 lacks, so that two
releases can be compared.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from typing import Any

import mrcore as mr

Pairs = Iterator[tuple[Any, Any]]


class WordCount(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.split():
            yield word, 1

    def reduce(self, word: str, counts: Iterable[int], ctx: mr.Context) -> Pairs:
        yield word, sum(counts)


class CombinedWordCount(WordCount):
    def combine(self, word: str, counts: Iterable[int], ctx: mr.Context) -> Pairs:
        yield word, sum(counts)


class CleanedWords(WordCount):
    combine = mr.Sum()

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.lower().split():
            yield word.strip(".,"), 1


class UntranslatedWords(CleanedWords):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.casefold().split():
            yield word.strip(".,"), 1


class BytesByPath(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        fields = line.split()
        if len(fields) == 10 and fields[8] == "200":
            yield fields[6], int(fields[9])


class MeanLineLength(mr.MapReduce):
    """The total length and the number of the lines that have a word: a combiner that is not a plain sum."""

    encoding = "utf-8"

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.split():
            yield word, (len(line), 1)

    def combine(self, word: str, values: Iterable[tuple[int, int]], ctx: mr.Context) -> Pairs:
        total = 0
        count = 0
        for length, lines in values:
            total += length
            count += lines
        yield word, (total, count)

    reduce = combine


class Join(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        fields = line.split()
        if len(fields) == 2:
            yield fields[0], ("user", fields[1])
        else:
            yield fields[1], ("order", int(fields[2]))

    def reduce(self, user: str, values: Iterable[tuple[str, Any]], ctx: mr.Context) -> Pairs:
        names = []
        amounts = []
        for side, value in values:
            if side == "user":
                names.append(value)
            else:
                amounts.append(value)
        for name in names:
            for amount in amounts:
                yield user, (amount, name)


class PageRankStep(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        page, rank, *links = line.split()
        yield page, links
        share = float(rank) / len(links)
        for link in links:
            yield link, share

    def reduce(self, page: str, values: Iterable[Any], ctx: mr.Context) -> Pairs:
        links = []
        total = 0.0
        for value in values:
            if isinstance(value, list):
                links = value
            else:
                total += value
        yield page, (0.15 + 0.85 * total, links)


class OrdersByUser(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        number, user, cents, note = line.split()
        yield user, {"order": int(number), "amount": int(cents) / 100, "notes": [note]}

    def reduce(self, user: str, orders: Iterable[dict[str, Any]], ctx: mr.Context) -> Pairs:
        yield user, list(orders)


CLASSES = {
    "wordcount": (WordCount, "../text"),
    "wordcount-combiner": (CombinedWordCount, "../text"),
    "cleaned-words": (CleanedWords, "../text"),
    "untranslated": (UntranslatedWords, "../text"),
    "fallback": (CleanedWords, "../cities.txt"),
    "tiny": (CleanedWords, "../tiny.txt"),
    "fields": (BytesByPath, "../access.log"),
    "other-combiner": (MeanLineLength, "../text"),
    "join": (Join, ["../users.txt", "../orders.txt"]),
    "pagerank": (PageRankStep, "../graph.txt"),
    "dicts": (OrdersByUser, "../orders.txt"),
}


def dataset_of(job: str) -> mr.Dataset:
    if job == "pair-join":
        users = mr.read_text("../users.txt", encoding="utf-8").map(lambda line: tuple(line.split()))
        orders = mr.read_text("../orders.txt", encoding="utf-8").map(str.split)
        return orders.map(lambda fields: (fields[1], int(fields[2]))).join(users)
    if job == "fields-lambdas":
        requests = mr.read_text("../access.log", encoding="utf-8").map(lambda line: line.split())
        served = requests.filter(lambda fields: len(fields) == 10 and fields[8] == "200")
        return served.map(lambda fields: (fields[6], int(fields[9]))).reduce_by_key(mr.Sum())
    lines = mr.read_text("../text", encoding="utf-8")
    if job == "add":
        return lines.flat_map(str.split).map(lambda word: (word, 1)).reduce_by_key(lambda a, b: a + b)
    assert job == "other-function", job
    lengths = lines.flat_map(lambda line: [(word, len(line)) for word in line.split()])
    return lengths.reduce_by_key(lambda a, b: a if a > b else b)


def main(job: str) -> None:
    executor = mr.Local(2)
    if job in CLASSES:
        mr.run(*CLASSES[job], "out/", executor=executor)
    else:
        dataset_of(job).write_tsv("out/", executor=executor)


if __name__ == "__main__":
    main(*sys.argv[1:])
