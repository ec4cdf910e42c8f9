"""The shared table and its sorts, against counts in plain Python."""

import itertools
import mmap
import random
from collections import Counter, defaultdict

import pytest
from xxhash import xxh3_64_intdigest

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.counting.shared_table import KEY_MAX, SharedTable, TableFeed, TableUnfit
from mrcore.stages.text import thread_reduce
from mrcore.stages.text.thread_reduce import TableReduce
from mrcore.stages.text.thread_team import ThreadTeam

LENGTHS = [1, 1, 2, 2, 3, 7, 8, 9, 11, 12, 13, 15, 16, 17, 32, 33, 300]


def random_documents(draw):
    """Words may be prefixes of each other, and may contain bytes that sort below the space of a bigram."""
    alphabet = draw.choice([b"ab", b"a\0\1\x1f!", b"abcdefg\xff\x80\x8a"])
    words = [bytes(draw.choices(alphabet, k=draw.choice(LENGTHS))) for _ in range(draw.choice([1, 30, 2000]))]
    gaps = [b" ", b" ", b" ", b"\n", b"\t\n\n"]
    documents = [
        b"".join(word + draw.choice(gaps) for word in draw.choices(words, k=draw.choice([0, 1, 40, 1500])))
        for _ in range(draw.choice([1, 3, 9]))
    ]
    return [*documents, b"x" * draw.choice([1, 4095, 4096, 9000]) + b" end"]


def expected_lines(mode, documents, count_min):
    if mode in ("documents", "occurrences"):
        postings = defaultdict(list)
        for number, document in enumerate(documents):
            for word, count in Counter(document.split()).items():
                postings[word].append(b"d%d" % number + b":%d" % count * (mode == "occurrences"))
        return [(word, b"%s\t%s\n" % (word, b",".join(entries))) for word, entries in sorted(postings.items())]
    lines = [line.split() for document in documents for line in document.split(b"\n")]
    if mode == "bigrams":
        lines = [map(b" ".join, itertools.pairwise(words)) for words in lines]
    counts = sorted(Counter(itertools.chain.from_iterable(lines)).items())
    if mode == "keys":
        return [(key, key + b"\n") for key, _ in counts]
    return [(key, b"%s\t%d\n" % (key, count)) for key, count in counts if count >= count_min]


def fill(team, table, documents, window):
    def make_worker():
        feed = TableFeed(table, "whitespace", False, KEY_MAX)

        def feed_document(number):
            feed.begin_document(number)
            text, start = documents[number], 0
            for stop in range(window, len(text), window):
                start = feed.feed(text, start, stop, False)
            assert feed.feed(text, start, len(text), True) == len(text)

        return feed_document

    team.run(len(documents), make_worker)


@pytest.mark.parametrize("mode", ["keys", "counts", "bigrams", "documents", "occurrences"])
@pytest.mark.parametrize("seed", range(8))
def test_lines_are_those_of_plain_counts(monkeypatch, mode, seed):
    draw = random.Random(f"{mode} {seed}")
    monkeypatch.setattr(thread_reduce, "BUCKET_BYTES", draw.choice([1000, 1 << 18]))
    monkeypatch.setattr(thread_reduce, "BIN_PAIRS", draw.choice([8, 1 << 14]))
    documents = random_documents(draw)
    team = ThreadTeam(draw.choice([1, 2, 7]), lambda: None)
    table = SharedTable(mode, team.size, 1 << 28, 1 << 20, 0)
    fill(team, table, documents, draw.choice([97, 5000, 1 << 20]))
    count_min = draw.choice([1, 2]) if mode in ("counts", "bigrams") else 1
    reduce = TableReduce(team, table, count_min)
    if mode in ("keys", "counts"):
        reduce.group_keys()
    else:
        reduce.group_pairs(None if mode == "bigrams" else [b"d%d" % number for number in range(len(documents))])
    parts = [b""] * draw.choice([1, 3])
    has_counts = mode not in ("keys", "documents")
    for lines, shares in reduce.chunks(len(parts), has_counts=has_counts, chunk_bytes=draw.choice([20, 1 << 16])):
        ends = list(itertools.accumulate([size for size, _ in shares], initial=0))
        parts = [part + lines[start:stop] for part, (start, stop) in zip(parts, itertools.pairwise(ends), strict=True)]
    expected = expected_lines(mode, documents, count_min)
    assert parts == [
        b"".join(line for key, line in expected if xxh3_64_intdigest(key) % len(parts) == number)
        for number in range(len(parts))
    ]


def test_a_word_of_many_documents_is_listed_for_each():
    """A thread remembers only the low byte of the last document that had a word."""
    documents = [b"all" + b" rare" * (number % 255 in (0, 1)) for number in range(800)]
    team = ThreadTeam(1, lambda: None)
    table = SharedTable("documents", 1, 1 << 28, 1 << 20, 0)
    fill(team, table, documents, 100)
    reduce = TableReduce(team, table, 1)
    reduce.group_pairs([b"d%d" % number for number in range(len(documents))])
    text = b"".join(bytes(lines[:size]) for lines, ((size, _),) in reduce.chunks(1, has_counts=False))
    assert text == b"".join(line for _, line in expected_lines("documents", documents, 1))


@pytest.mark.parametrize(
    ("text", "reason"),
    [(b" ".join(b"%d" % number for number in range(30_000)), "do not fit"), (b"x" * 6000, "too long")],
    ids=["many keys", "long key"],
)
def test_a_table_refuses_what_exceeds_its_limits(text, reason):
    table = SharedTable("counts", 1, 1 << 20, 1 << 20, 0)
    with pytest.raises(TableUnfit, match=f"{reason}|too many keys"):
        TableFeed(table, "whitespace", False, 5000).feed(text, 0, len(text), True)
    assert table.memory_bytes <= 1 << 20


def test_a_file_that_shrinks_raises_an_error_and_releases_the_lock(tmp_path):
    table = SharedTable("counts", 2, 1 << 26, 1 << 20, 0)
    with open(tmp_path / "text", "w+b") as file:
        file.write(b"word " * 100_000)
        file.flush()
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            file.truncate(8192)
            with pytest.raises(TruncatedError):
                TableFeed(table, "whitespace", False, 100).feed(mapped, 0, len(mapped), True)
    text = b" ".join(b"%d" % number for number in range(5000))  # the table must grow for it
    assert TableFeed(table, "whitespace", False, 100).feed(text, 0, len(text), True) == len(text)
