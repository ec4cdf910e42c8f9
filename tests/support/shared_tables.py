"""Random texts for the shared table, and their lines as plain Python counts them."""

import itertools
import random
from collections import Counter, defaultdict

from xxhash import xxh3_64_intdigest

from mrcore.kernels.counting.shared_table import KEY_MAX, SharedTable, TableFeed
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
                postings[word].append(b"d%d:%d" % (number, count) if mode == "occurrences" else b"d%d" % number)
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
            text = documents[number]
            start = 0
            for stop in range(window, len(text), window):
                start = feed.feed(text, start, stop, False)
            assert feed.feed(text, start, len(text), True) == len(text)

        return feed_document

    team.run(len(documents), make_worker)


def check_random_text(monkeypatch, mode, seed, part_count=1):
    """Checks that the lines of a table are those of counts in plain Python."""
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
    parts = [b""] * part_count
    has_counts = mode not in ("keys", "documents")
    for lines, shares in reduce.chunks(len(parts), has_counts=has_counts, chunk_bytes=draw.choice([20, 1 << 16])):
        ends = list(itertools.accumulate([size for size, _ in shares], initial=0))
        parts = [part + lines[start:stop] for part, (start, stop) in zip(parts, itertools.pairwise(ends), strict=True)]
    expected = expected_lines(mode, documents, count_min)
    assert parts == [
        b"".join(line for key, line in expected if xxh3_64_intdigest(key) % len(parts) == number)
        for number in range(len(parts))
    ]


def text_of(reduce, *, has_counts):
    return b"".join(bytes(lines[:size]) for lines, ((size, _),) in reduce.chunks(1, has_counts=has_counts))
