"""Corpus steps in plain Python, and the files that their tests write and read."""

import collections
import functools
import itertools
import json
import random
import unicodedata
from pathlib import Path

from mrcore.kernels.corpus.dedup import Keys
from mrcore.kernels.corpus.documents import Documents, Records
from mrcore.kernels.shuffle.buckets import BucketReader, BucketWriter

PIECES = ["a", "Zz9", " ", "\n", '"', "\\", "é", "Я", "я", "中", "か", "ก", "—", "\U0001f600", "\0", "K", "x" * 61]
WORD = 60
WEIGHTS = {  # of the characters that are words, by the beginnings of their names
    38: ("CJK", "IDEOGRAPHIC"), 35: ("YI ",), 18: ("HIRAGANA", "KATAKANA", "HALFWIDTH KATAKANA", "BOPOMOFO"),
    12: ("THAI", "LAO ", "KHMER", "TAI ", "NEW TAI", "JAVANESE", "BALINESE", "BUGINESE", "BATAK"), 10: ("MYANMAR",),
}  # fmt: skip


@functools.cache
def weight_alone(character):
    name = unicodedata.name(character, "")
    return next((weight for weight, scripts in WEIGHTS.items() if name.startswith(scripts)), 0)


def weight(word):
    return 35 if "\u0f00" <= word[0] <= "\u0fff" else weight_alone(word[0]) or WORD


@functools.cache
def _folded(character):
    if unicodedata.category(character)[0] not in "LMN":
        return " "
    character = character.replace("İ", "i")
    simple = next(one for one in (character.casefold(), character.lower(), character) if len(one) == 1)
    return f" {character} " if weight_alone(character) else simple


def words(text):
    return "".join(map(_folded, text)).split()


def grams(found, n):
    return set(zip(*[found[first:] for first in range(n)], strict=False))


def last_words(found, n):
    """Returns the shortest end of some words that is as much text as n English ones; none if they are less."""
    totals = itertools.accumulate(map(weight, reversed(found)))
    count = next((count for count, total in enumerate(totals, 1) if total >= n * WORD), 0)
    return tuple(found[len(found) - count :])


def example_grams(found, n):
    """Returns the n-grams of an example; or all of it, if it is shorter but can be checked."""
    if last_words(found, n):
        return {last_words(found[max(0, end - 6 * n) : end], n) for end in range(len(found) + 1)} - {()}
    ends_unspaced = any(weight(word) < WORD for word in last_words(found, 6))
    return {tuple(found)} if ends_unspaced or last_words(found, 8) else set()


def selections(fields):
    return [" ".join(some) for size in range(len(fields)) for some in itertools.combinations(fields, size + 1)]


def contaminated(texts, examples, n=13, common=None):
    """Returns the set of matching examples for each text. An example is a text, or a list of fields."""
    known = collections.defaultdict(set)
    for number, example in enumerate(examples):
        for text in [example] if isinstance(example, str) else selections(example):
            for gram in example_grams(words(text), n):
                known[gram].add(number)
    phrases = {f" {' '.join(gram)} ": gram for gram in known}
    lines = [f" {' '.join(words(text))} " for text in texts]
    hits = [{gram for phrase, gram in phrases.items() if phrase in line} for line in lines]
    counts = collections.Counter(itertools.chain(*hits))
    return [{one for gram in some if counts[gram] <= (common or len(texts)) for one in known[gram]} for some in hits]


def without_repeats(texts, unit, order=None):
    """Returns each text without the lines or paragraphs that one before it in an order has; None if it is emptied."""
    seen = set()
    made = list(texts)
    for number in order or range(len(texts)):
        kept = []
        for is_filled, group in itertools.groupby(texts[number].split("\n"), lambda line: bool(line.strip())):
            for one in ["\n".join(group)] if unit == "paragraphs" else group:
                if not is_filled or one not in seen:
                    kept.append(one)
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


class MemoryRuns:
    """Takes the place of a run file."""

    def __init__(self):
        self._runs = collections.defaultdict(list)

    def begin(self):
        self._blocks = []

    def block(self, data):
        self._blocks.append(bytes(data))

    def end(self, partition, count):
        self._runs[partition].append(self._blocks)

    def records(self, partition):
        return Records(BucketReader(self._runs[partition] or [[]], 1 << 23, 1 << 18, 1 << 16))


def shuffled(add):
    """Returns the sorted records that a function gives to the first of two partitions."""
    return partitions_of(add, 2)[0]


def partitions_of(add, count):
    (writer := BucketWriter((count, 8 << 20))).begin(runs := MemoryRuns())
    add(writer)
    writer.finish()
    return [runs.records(partition) for partition in range(count)]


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
    buckets = collections.defaultdict(list)
    removed = {}
    for rank, number in enumerate(order or range(len(signed))):
        keys = [*bands(signed[number]), signed[number]]
        others = {other for key in keys for other in buckets[key]}
        scores = [(sum(map(int.__eq__, signed[number], signed[one])), -first, one) for first, one in others]
        if scores and max(scores)[0] >= 0.8 * 112:
            removed[number] = max(scores)[2]
            continue
        for key in keys:
            if len(buckets[key]) < 64:
                buckets[key].append((rank, number))
    return removed


def near_copies(count, seed=1, length=60):
    """Returns texts, of which many are an earlier one with a few other words."""
    chance = random.Random(seed)
    texts = []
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


def report_file(folder, name):
    """Returns the path of a file in a report, given the report's directory or the output that it is beside."""
    beside = Path(f"{Path(folder)}.report")
    return (beside if beside.exists() else Path(folder)) / name


def listed(folder, name="_removed.jsonl"):
    return list(map(json.loads, report_file(folder, name).read_bytes().splitlines()))


def causes(folder):
    return {one["id"]: (one.get("kept") or one["example"])["id"] for one in listed(folder)}


def report(folder):
    return json.loads(report_file(folder, "_report.json").read_bytes())


def contents(folder):
    """Returns the files of an output by name, and those of the report beside it as ``report/NAME``."""
    files = {path.relative_to(folder).as_posix(): path for path in Path(folder).rglob("*") if path.is_file()}
    files |= {f"report/{path.name}": path for path in Path(f"{Path(folder)}.report").glob("*") if path.is_file()}
    return {name: path.read_bytes() for name, path in files.items() if path.name != "_identity"}
