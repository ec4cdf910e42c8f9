"""The combiner: the same counts whatever its memory, whichever way the tokens went."""

import functools
import os
import random
from collections import Counter

import pytest
import reference
from each import some, thinned

from mrcore.engine.minimum_memory import combiner_least
from mrcore.engine.spec import Buckets
from mrcore.engine.text import combiner as module
from mrcore.engine.text.combiner import GIANT_SHARE, Combiner, Scheme, TokenTooLong
from mrcore.errors import BudgetError
from mrcore.kernels.shuffle.bucket_sort import BucketSorter
from mrcore.kernels.shuffle.merge import decode
from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

MIB = 1 << 20
SPLITTERS = (b"3", b"a\0", b"c", b"y" * 300)


@pytest.fixture
def path(tmp_path):
    return os.fsencode(tmp_path / "run")


@functools.cache
def distinct(count, seed=1):
    """So many different tokens of 3 to 40 bytes, in no order."""
    rng = random.Random(seed)
    words = [b"%d-%s" % (i, b"p" * rng.choice([0, 1, 5, 6, 7, 13, 30])) for i in range(count)]
    rng.shuffle(words)
    return b" ".join(words)


@functools.cache
def frequent(count, vocabulary=300, seed=1):
    rng = random.Random(seed)
    return b" ".join(b"w%d" % rng.randrange(vocabulary) for _ in range(count))


TEXTS = {
    "nothing": b"",
    "distinct": distinct(150_000),
    "frequent": frequent(200_000),
    "distinct, then frequent": distinct(100_000) + b" " + frequent(100_000),
    "frequent, then distinct": frequent(100_000) + b" " + distinct(100_000),
    "lines": distinct(30_000).replace(b" ", b"\n") + b"\n" + b"\n".join(b"%d " % i * 700 for i in range(9)) + b"\n\nq",
    "long": b" ".join(b"%d" % i + b"z" * random.Random(i).choice([3, 2040, 2050, 70_000]) for i in range(150)),
}


def scheme(memory, partitions=1, splitters=None, tokenizer="whitespace", lower=False):
    if splitters is not None:
        partitions = len(splitters) + 1
    return Scheme(tokenizer, lower, partitions, splitters, memory)


def feed(combiner, text, window=None):
    """Feeds all of a text in windows, as a map task does."""
    at = 0
    wanted = window or combiner.window
    while at < len(text):
        until = min(at + wanted, len(text))
        fed = combiner.feed(text, at, until, until == len(text))
        wanted = (window or combiner.window) if fed > at else 2 * wanted
        at = fed


def count(path, text, how, combiner=None, window=None):
    """Counts a text; the combiner, and for each partition its counts."""
    combiner = combiner or Combiner(how)
    with RunWriter(path, how.partitions, sync=False) as run:
        combiner.begin(run)
        feed(combiner, text, window)
        combiner.finish()
    parts = read(path, run)
    os.unlink(path)
    return combiner, parts


def read(path, run):
    """The sum of each partition's runs. Each run ascends, and no key stands twice in it."""
    parts = []
    records = 0
    with RunReader(path) as reader:
        for partition in range(reader.partitions):
            parts.append(Counter())
            for segment in reader.segments(partition):
                pairs = [pair for block in reader.blocks(segment) for pair in decode(block)]
                keys = [key for key, _ in pairs]
                assert keys == sorted(keys)
                assert len(set(keys)) == len(keys)
                assert len(pairs) == segment.records
                parts[-1].update(dict(pairs))
                records += len(pairs)
    assert run.records == records
    return parts


@functools.lru_cache(maxsize=16)
def counts_of(text, tokenizer, lower):
    return dict(Counter(reference.tokenize(text, tokenizer, lower)))


def check(combiner, parts, text):
    how = combiner.scheme
    counts = counts_of(text, how.tokenizer, how.lower)
    expected = [{} for _ in range(how.partitions)] if how.partitions > 1 else [counts]
    for token, times in counts.items() if how.partitions > 1 else ():
        if how.splitters is None:
            expected[reference.partition(token, how.partitions)][token] = times
        else:
            expected[reference.partition_range(token, list(how.splitters))][token] = times
    assert list(map(dict, parts)) == expected  # two Counters are compared key by key, in Python
    assert combiner.tokens == sum(counts.values())
    assert combiner.memory_peak <= how.memory


@pytest.mark.parametrize(("text", "memory"), thinned(TEXTS, [combiner_least(1), 5 * MIB, 64 * MIB, 1024 * MIB]))
def test_the_counts_are_the_same_whatever_the_memory(path, text, memory):
    check(*count(path, TEXTS[text], scheme(memory)), TEXTS[text])


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("text", "partitions"), thinned(TEXTS, [2, 7, 256]))
def test_hash_partitioning_works_with_minimum_memory(path, text, partitions):
    check(*count(path, TEXTS[text], scheme(combiner_least(partitions), partitions)), TEXTS[text])


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("text", "splitters"), thinned(TEXTS, [(), SPLITTERS]))
def test_range_partitioning_works_with_minimum_memory(path, text, splitters):
    check(*count(path, TEXTS[text], scheme(combiner_least(1), splitters=splitters)), TEXTS[text])


WAYS = {  # what is patched, so that every token goes this way
    "never past the table": {"BYPASS_RATIO": 2},
    "past the table as soon as it is full": {"BYPASS_RATIO": -1, "FIRST_TOKENS": 1 << 60, "BYPASS_BYTES": 1 << 60},
    "past the table at once": {"BYPASS_RATIO": -1, "FIRST_RATIO": -1, "FIRST_TOKENS": 1, "BYPASS_BYTES": 1 << 60},
    "to and fro": {
        "BYPASS_RATIO": -1,
        "BYPASS_BYTES": 5000,
        "BYPASS_BYTES_MAX": 5000,
        "FIRST_TOKENS": 1,
        "FIRST_RATIO": -1,
        "TABLE_BYTES": 2 * MIB,
    },
    "through a small table": {"TABLE_BYTES": 2 * MIB, "BYPASS_RATIO": 2},
    "through a small buffer": {"BUFFER_BYTES": MIB},
}


@pytest.mark.parametrize(("way", "cut"), thinned(WAYS, [("whitespace", False), ("ascii", True), ("lines", False)]))
def test_the_counts_are_the_same_whichever_way_the_tokens_go(path, text, monkeypatch, way, cut):
    tokenizer, lower = cut
    for name, value in WAYS[way].items():
        monkeypatch.setattr(module, name, value)
    some = text + b"\n" + distinct(30_000).replace(b" ", b"\n") + b"\n" + text.upper()
    how = scheme(combiner_least(3), 3, None, tokenizer, lower)
    check(*count(path, some, how, window=100_000), some)


@pytest.mark.parametrize("window", [1, 7, 4096])
def test_tokens_longer_than_the_window_are_counted(path, text, window):
    some = text[:5000] + b" " + b"q" * 3000 + b" end" if window < 100 else text
    check(*count(path, some, scheme(4 * MIB), window=window), some)


# ---- spills ----------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(("memory", "spills"), some([(4, 3), (8, 1), (16, 0)], 0))
def test_the_number_of_spills_follows_the_memory_limit(path, memory, spills):
    text = distinct(300_000)
    combiner, parts = count(path, text, scheme(memory * MIB))
    check(combiner, parts, text)
    assert combiner.spills == spills


def test_each_spill_adds_runs_to_each_partition(path):
    """At least one; a bucket of more records than are sorted at once makes more."""
    how = scheme(4 * MIB, 3)
    combiner = Combiner(how)
    text = distinct(300_000)
    with RunWriter(path, 3, sync=False) as run:
        combiner.begin(run)
        feed(combiner, text)
        combiner.finish()
    assert combiner.spills > 0
    with RunReader(path) as reader:
        for partition in range(3):
            assert len(reader.segments(partition)) >= combiner.spills + 1


def test_few_distinct_tokens_are_never_spilled(path):
    text = frequent(400_000)
    combiner, parts = count(path, text, scheme(4 * MIB))
    check(combiner, parts, text)
    assert combiner.spills == 0


@pytest.mark.parametrize("first", some(["distinct", "frequent", "long"], 0))
def test_a_combiner_is_used_again_and_is_clean(path, first):
    combiner, parts = count(path, TEXTS[first], scheme(4 * MIB))
    check(combiner, parts, TEXTS[first])
    for text in (b"a b a", b"", TEXTS["distinct, then frequent"]):
        check(*count(path, text, combiner.scheme, combiner), text)


def test_a_spill_beyond_the_disk_budget_fails_and_leaves_no_file(path):
    budget = DiskBudget.create(path + b"-counter", MIB)
    combiner = Combiner(scheme(4 * MIB))
    with pytest.raises(BudgetError, match="--tmp-limit"), RunWriter(path, 1, disk=budget, sync=False) as run:
        combiner.begin(run)
        feed(combiner, distinct(300_000))
    assert budget.held == 0
    assert not os.path.exists(path)


# ---- past the table --------------------------------------------------------------------------------------


class Way:
    """Where text went: 'T' for a table's share, 'B' for what went straight to the buffer, in order."""

    def __init__(self, monkeypatch):
        self.fed = []
        way = self

        class Buffer(SortBuffer):
            def feed(self, data, start, stop, final):
                after = super().feed(data, start, stop, final)
                way.fed.append(("B", start, after))
                return after

        monkeypatch.setattr(module, "SortBuffer", Buffer)

    def bytes(self, start, stop):
        """How many bytes of text[start:stop] went past the table."""
        return sum(max(0, min(stop, b) - max(start, a)) for _, a, b in self.fed)


@pytest.fixture
def way(monkeypatch):
    return Way(monkeypatch)


def test_distinct_text_soon_bypasses_the_table(path, way):
    text = distinct(300_000)
    check(*count(path, text, scheme(64 * MIB)), text)
    first = way.fed[0][1]
    assert module.FIRST_TOKENS <= len(text[:first].split()) < 2 * module.FIRST_TOKENS  # a look at these first
    assert way.bytes(0, len(text)) == len(text) - first


@pytest.mark.parametrize("lower", [False, True])
def test_distinct_long_tokens_leave_the_table_without_the_frequent_short_ones(path, lower):
    text = b" ".join(b"a b%d Identifier_number_%d" % (i % 7, i * 7 // 8) for i in range(300_000))
    how = Scheme("whitespace", lower, 1, None, 20 * MIB, buckets=Buckets(1, (b"b",), (), (), MIB))
    combiner = Combiner(how)
    counts = {}
    with RunWriter(path, 1, sync=False) as run:
        combiner.begin(run)
        feed(combiner, text)
        combiner.finish()
    with RunReader(path) as reader:
        runs = [[bytes(block) for block in reader.blocks(segment)] for segment in reader.segments(0)]
    sorter = BucketSorter(runs, 64 * MIB, 1 << 16)
    while sorter.load():
        counts.update(pair for block in sorter.chunks("records", 1 << 16) for pair in decode(block))
    assert counts == counts_of(text, "whitespace", lower) and combiner.tokens == 900_000
    assert combiner.memory_peak <= how.memory
    assert sum(bytes(block).count(b"\x02b6") for blocks in runs for block in blocks) == 2  # once after the limit


def test_frequent_text_never_bypasses_the_table(path, way):
    text = frequent(500_000)
    check(*count(path, text, scheme(4 * MIB)), text)
    assert way.fed == []


def test_text_that_becomes_distinct_bypasses_the_table_once_it_is_full(path, way):
    first = frequent(300_000)
    then = distinct(300_000)
    text = first + b" " + then
    check(*count(path, text, scheme(4 * MIB)), text)
    assert way.bytes(0, len(first)) == 0
    assert way.bytes(len(first), len(text)) > len(then) // 2


@pytest.mark.slow
def test_text_that_is_frequent_only_later_goes_through_the_table_again_after_a_spill(path, way):
    """The spill shows it: few records came of many tokens."""
    first = distinct(200_000)
    then = frequent(1_000_000)
    text = first + b" " + then
    check(*count(path, text, scheme(4 * MIB)), text)
    assert way.bytes(0, len(first)) > len(first) // 2
    assert way.bytes(len(first) + 3 * MIB, len(text)) == 0


def test_the_bypass_length_doubles_each_time_it_pays_off(path, way, monkeypatch):
    monkeypatch.setattr(module, "BYPASS_BYTES", 100_000)
    monkeypatch.setattr(module, "BYPASS_BYTES_MAX", 400_000)
    monkeypatch.setattr(module, "TABLE_BYTES", 2 * MIB)
    text = distinct(300_000)
    check(*count(path, text, scheme(8 * MIB), window=10_000), text)
    stretches = []
    for _, start, stop in way.fed:
        if stretches and stretches[-1][1] == start:
            stretches[-1][1] = stop
        else:
            stretches.append([start, stop])
    assert [round((stop - start) / 100_000) for start, stop in stretches[:-1]][:4] == [1, 2, 4, 4]


# ---- giant tokens ----------------------------------------------------------------------------------------

GIANTS = [2048, 2049, 65_534, 65_535, 65_536, 300_000, 700_000]
AROUND = {"alone": (b"", b""), "among few": (b"a b ", b" c"), "among many": (distinct(30_000) + b" ", b" a b")}


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("size", "where"), thinned(GIANTS, AROUND))
def test_a_giant_token_is_counted(path, size, where):
    before, after = AROUND[where]
    for text in (before + b"X" * size + after, before + b"X" * size + b" " + b"X" * size + after + b" " + b"Y" * size):
        for how in (scheme(4 * MIB), scheme(4 * MIB, 7, None, "whitespace", True)):
            check(*count(path, text, how), text)
            check(*count(path, text, how, window=1 << 16), text)


@pytest.mark.parametrize(("memory", "where"), thinned([size * MIB for size in (4, 5, 7, 11, 20, 33)], AROUND))
def test_a_token_may_have_a_fifth_of_the_memory(path, memory, where):
    """And more only where the table has the room by chance, which it never has for two fifths."""
    before, after = AROUND[where]
    size = memory // GIANT_SHARE
    text = before + b"X" * size + after
    check(*count(path, text, scheme(memory, 7)), text)
    for size in (memory // GIANT_SHARE + 1, memory * 2 // 5 + 1):
        text = before + b"X" * size + after
        try:
            check(*count(path, text, scheme(memory, 7)), text)
        except TokenTooLong as error:
            assert error.at == len(before)
            assert memory // GIANT_SHARE < error.size <= size  # as much of it as was looked at
        else:
            assert size <= memory * 2 // 5


def test_a_token_that_is_too_long_is_known_before_its_end_is(path):
    text = b"  " + b"X" * (3 * MIB)
    with RunWriter(path, 1, sync=False) as run:
        combiner = Combiner(scheme(4 * MIB))
        combiner.begin(run)
        assert combiner.feed(text, 0, 500_000, False) == 2
        with pytest.raises(TokenTooLong) as error:
            combiner.feed(text, 2, 2 * MIB, False)
        assert (error.value.at, error.value.size) == (2, 2 * MIB - 2)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("tokenizer", "size"), thinned(["whitespace", "lines"], [3000, 500_000]))
def test_giant_tokens_are_counted_while_the_table_is_bypassed(path, size, tokenizer, monkeypatch):
    """They are the table's to count, and those that fit in neither have a run of their own."""
    for name, value in WAYS["past the table at once"].items():
        monkeypatch.setattr(module, name, value)
    text = distinct(70_000) + b" a " + b" ".join(b"%d" % i + b"G" * size for i in range(8)) + b" b"
    text = text.replace(b" ", b"\n")
    for end in (b"", b"\n", b"\n\n"):
        check(*count(path, text + end, scheme(4 * MIB, tokenizer=tokenizer)), text + end)


def test_the_table_is_as_quick_after_a_giant_token_as_before(path):
    """It does not keep the room of the giant: then it would have none to grow."""
    combiner, _ = count(path, b"X" * (64 * MIB // GIANT_SHARE), scheme(64 * MIB))
    assert combiner.memory_bytes < 16 * MIB
    text = frequent(200_000, vocabulary=50_000)
    again, parts = count(path, text, combiner.scheme, combiner)
    check(again, parts, text)
    assert again.spills == 0
