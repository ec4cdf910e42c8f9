"""Corpus steps in plain Python, and the files that their tests write and read."""

import collections
import functools
import itertools
import json
import random
import re
import unicodedata
from pathlib import Path

from mrcore.kernels.buckets import BucketReader, BucketWriter
from mrcore.kernels.dedup import Keys
from mrcore.kernels.documents import Documents, Records

PIECES = ["a", "Zz9", " ", "\n", '"', "\\", "é", "Я", "я", "中", "か", "ก", "—", "\U0001f600", "\0", "K", "x" * 61]
ALONE = re.compile(
    "[\u0e00-\u0e7f\u3005-\u3007\u3040-\u30ff\u31f0-\u31ff\u3400-\u9fff\uf900-\ufaff\uff66-\uff9f\U00020000-\U0003ffff]"
)


@functools.cache
def _folded(character):
    if unicodedata.category(character)[0] not in "LMN":
        return " "
    simple = next(one for one in (character.casefold(), character.lower(), character) if len(one) == 1)
    return f" {character} " if ALONE.match(character) else simple


def words(text):
    return "".join(map(_folded, text)).split()


def grams(found, n):
    return set(zip(*[found[first:] for first in range(n)], strict=False))


def contaminated(texts, examples, n=13, common=None):
    """Returns the set of matching examples for each text."""
    known = collections.defaultdict(set)
    for number, example in enumerate(map(words, examples)):
        for gram in grams(example, min(n, len(example))) if len(example) >= min(n, 8) else ():
            known[gram].add(number)
    lengths = set(map(len, known))
    hits = [{gram for size in lengths for gram in grams(one, size) if gram in known} for one in map(words, texts)]
    counts = collections.Counter(itertools.chain(*hits))
    return [{one for gram in some if counts[gram] <= (common or len(texts)) for one in known[gram]} for some in hits]


def without_repeats(texts, unit, order=None):
    """Returns each text without the lines or paragraphs that one before it in an order has; None if it is emptied."""
    seen, made = set(), list(texts)
    for number in order or range(len(texts)):
        kept = []
        for is_filled, group in itertools.groupby(texts[number].split("\n"), lambda line: bool(line.strip())):
            for one in ["\n".join(group)] if unit == "paragraphs" else group:
                kept += [one] * (not is_filled or one not in seen)
                seen.add(one)
        made[number] = None if texts[number].strip() and not "".join(kept).strip() else "\n".join(kept)
    return made


def allocate(size):
    return memoryview(bytearray(size))


def batch_of(lines, names=(b"id", b"text")):
    batch = Documents(allocate, names, True, False, 0)
    batch.raw.reserve(len(lines))
    batch.raw.view[: len(lines)] = lines
    assert batch.split(0, len(lines), len(lines), 0) == len(lines)
    return batch


class _Run:
    def __init__(self):
        self.partitions = {}

    def begin(self):
        self.blocks = []

    def block(self, data):
        self.blocks.append(bytes(data))

    def end(self, partition, count):
        self.partitions[partition] = self.blocks


def shuffled(add):
    """Returns the sorted records that a function gives to the first of two partitions."""
    (writer := BucketWriter((2, 2 << 20))).begin(run := _Run())
    add(writer)
    writer.finish()
    return Records(BucketReader([run.partitions.get(0, [])], 1 << 18, 1 << 18, 1 << 16))


def decoded(texts):
    batch = batch_of(lines_of([{"text": text} for text in texts]))
    assert batch.parse(1) == []
    return batch


def signatures(texts, seed=0):
    """Returns those of the kernel."""
    if len(texts) > 1000:
        return signatures(texts[:1000], seed) + signatures(texts[1000:], seed)
    options = 0, 1, "documents", False, False, False, (14, 8, 5, seed)
    records = shuffled(lambda to: Keys(to, *options).add(decoded(texts), None, None))
    return [tuple(memoryview(value).cast("H")) for _, value in records]


def bands(signature):
    return [(at, signature[at : at + 8]) for at in range(0, 112, 8)]


def near_duplicates(signed, order=None):
    """Returns for each removed document the kept one, by the sequential rule at 0.8."""
    buckets, removed = collections.defaultdict(list), {}
    for rank, number in enumerate(order or range(len(signed))):
        keys = [*bands(signed[number]), signed[number]]
        others = {other for key in keys for other in buckets[key]}
        scores = [(sum(map(int.__eq__, signed[number], signed[one])), -first, one) for first, one in others]
        if scores and max(scores)[0] >= 0.8 * 112:
            removed[number] = max(scores)[2]
            continue
        for key in keys:
            buckets[key] += [(rank, number)] * (len(buckets[key]) < 64)
    return removed


def near_copies(count, seed=1, length=60):
    """Returns texts, of which many are an earlier one with a few other words."""
    chance, texts = random.Random(seed), []
    for _ in range(count):
        is_copy = texts and chance.random() < 0.6
        found = chance.choice(texts).split() if is_copy else [f"w{chance.getrandbits(20)}" for _ in range(length)]
        for _ in range(chance.randrange(3)):
            found[chance.randrange(length)] = "x" * chance.randint(1, 30)
        texts.append("\n".join(" ".join(found[at : at + 10]) for at in range(0, length, 10)))
    return texts


def lines_of(rows):
    return "".join([json.dumps(row, ensure_ascii=number % 2) + "\n" for number, row in enumerate(rows)]).encode()


def write_corpus(folder, texts, files=3, **columns):
    """Writes shards of JSON lines, whose ids count from 0; returns the folder."""
    rows = [
        {"id": at, "text": text, **{name: one[at] for name, one in columns.items()}} for at, text in enumerate(texts)
    ]
    Path(folder).mkdir(parents=True)
    for file, (start, stop) in enumerate(itertools.pairwise(len(rows) * end // files for end in range(files + 1))):
        Path(folder, f"{file:04}.jsonl").write_bytes(lines_of(rows[start:stop]))
    return folder


def listed(folder, name="_removed.jsonl"):
    return list(map(json.loads, Path(folder, name).read_bytes().splitlines()))


def causes(folder):
    return {one["id"]: (one.get("kept") or one["example"])["id"] for one in listed(folder)}


def report(folder):
    return json.loads(Path(folder, "_report.json").read_bytes())


def contents(folder):
    files = [path for path in Path(folder).rglob("*") if path.is_file() and path.name != "_identity"]
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}
