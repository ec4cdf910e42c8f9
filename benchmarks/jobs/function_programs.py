"""The jobs of ``bench_functions.py``, as a user of mrcore writes them: function_programs.py JOB.

They read from the parent folder, and write to ``out/``. They use nothing that mrcore 0.11.0 lacks, so that two
releases can be compared.
"""

from __future__ import annotations

import csv
import json
import re
import sys
from collections.abc import Iterable, Iterator
from typing import Any

import mrcore as mr

Pairs = Iterator[tuple[Any, Any]]

WORD_RE = re.compile(r"[\w']+")
STOP_WORDS = "a an and are as at be by de der die for from in is it la of on or that the this to und with you"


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


class BytesByHelper(BytesByPath):
    def parse(self, line: str) -> tuple[str, str, int]:
        fields = line.split()
        return fields[6], fields[8], int(fields[9])

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        path, status, size = self.parse(line)
        if status == "200":
            yield path, size


class BytesWithTry(BytesByPath):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        fields = line.split()
        try:
            size = int(fields[9])
        except (IndexError, ValueError) as error:
            ctx.counter(type(error).__name__).add(1)
            return
        yield fields[6], size


class TotalBytes(BytesByPath):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        fields = line.split()
        yield None, int(fields[9]) if fields[8] == "200" else 0


class ContentWords(WordCount):
    def setup(self, ctx: mr.Context) -> None:
        self.stop_words = set(STOP_WORDS.split())

    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.lower().split():
            if word not in self.stop_words:
                yield word, 1


class FoundWords(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in WORD_RE.findall(line):
            yield word.lower(), 1


class FoundBigrams(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        previous = None
        for word in WORD_RE.findall(line.lower()):
            if previous is not None:
                yield (previous, word), 1
            previous = word


class StarsByBusiness(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        review = json.loads(line)
        yield review["business_id"], review["stars"]


class DocumentWords(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in json.loads(line)["text"].lower().split():
            yield word, 1


class LowerWords(WordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        for word in line.lower().split():
            yield word, 1


class AmountByCity(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        row = next(csv.reader([line]))
        yield row[2], int(row[4])


class Amounts(CombinedWordCount):
    def map(self, line: str, ctx: mr.Context) -> Pairs:
        *words, amount = line.lower().split()
        for word in words:
            yield word.strip(".,"), int(amount)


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
    "fallback": (Amounts, "../amounts.txt"),
    "fallback-try": (BytesWithTry, "../amounts.txt"),
    "tiny": (CleanedWords, "../tiny.txt"),
    "fields": (BytesByPath, "../access.log"),
    "fields-helper": (BytesByHelper, "../access.log"),
    "fields-try": (BytesWithTry, "../access.log"),
    "fields-none": (TotalBytes, "../access.log"),
    "stop-words": (ContentWords, "../text"),
    "findall": (FoundWords, "../text"),
    "findall-bigrams": (FoundBigrams, "../text"),
    "json-field": (StarsByBusiness, "../reviews.jsonl"),
    "json-words": (DocumentWords, "../documents"),
    "csv": (AmountByCity, "../sales.csv"),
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
    if job == "column":
        return mr.read_jsonl("../documents").field("text").map_reduce(LowerWords)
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
