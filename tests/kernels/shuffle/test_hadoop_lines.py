"""The kernels for the lines of streaming jobs, against plain Python."""

import functools
import random
import re
from decimal import Decimal

import pytest

from mrcore.errors import CorruptionError
from mrcore.kernels.shuffle.hadoop_lines import LineJoiner, LineSorter
from mrcore.kernels.shuffle.merge import Merge, encode_bytes_record
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.stages.hadoop.job import KeyField, KeySplit, StreamingJob

PIECES = [
    b"a",
    b"b",
    b"\t",
    b"\t",
    b".",
    b",",
    b",,",
    b"0",
    b"1",
    b"12",
    b"-3",
    b" ",
    b"\0",
    b"\x09\x01",
    b"\xff",
    b"\xc3",
    "é".encode(),
    "€".encode(),
    "😀".encode(),
    b"\xf0\x9f",
    b"\xe0\x80",
    b"x" * 17,
]


def split_line(line, split):
    fields = line.split(split.separator, split.fields)
    if len(fields) <= split.fields:
        return line, b""
    return split.separator.join(fields[:-1]), fields[-1]


def selected(key, separator, field):
    """For a separator of one byte; None if the key lacks the field."""
    fields = key.split(separator)
    starts = [sum(len(earlier) + 1 for earlier in fields[:number]) for number in range(len(fields))]
    if field.start_field > len(fields) or (start := starts[field.start_field - 1] + field.start_char - 1) >= len(key):
        return None
    if not 0 < field.end_field <= len(fields):
        return key[start:]
    return key[start : starts[field.end_field - 1] + (field.end_char or len(fields[field.end_field - 1]))]


def java_hash(start, units):
    return functools.reduce(lambda hashed, unit: (31 * hashed + unit) & 0xFFFFFFFF, units, start) & 0x7FFFFFFF


def partition_of(key, job):
    def signed(data):
        return [byte - (256 if byte > 127 else 0) for byte in data]

    if job.partition_fields is None:
        return java_hash(1, signed(key)) % job.reducers
    text = key.decode(errors="replace")
    if not job.partition_fields:
        return java_hash(0, memoryview(text.encode("utf-16")).cast("H")[1:]) % job.reducers
    pieces = [selected(text.encode(), job.field_separator, field) or b"" for field in job.partition_fields]
    return java_hash(0, signed(b"".join(pieces))) % job.reducers


def sort_pairs(pairs, job):
    def rank(field, pair):
        text = selected(pair[0], job.field_separator, field)
        if text is None or not field.is_numeric:
            return (text is not None, text or b"")
        number = re.match(rb"-?(?=\.?\d)\d*\.?\d*", text)
        return (True, Decimal(number[0].decode() if number else 0))

    if not job.sort_fields:
        return sorted(pairs, key=lambda pair: pair[0])
    for field in reversed(job.sort_fields):
        pairs = sorted(pairs, key=functools.partial(rank, field), reverse=field.is_reversed)
    return pairs


def shuffled(text, job, *, buffer_bytes=4 << 20):
    """Returns the blocks of merged records of each partition."""
    buffer = SortBuffer(max(buffer_bytes, bytes_min(job.reducers)), job.reducers, kind="values")
    sorter = LineSorter(buffer, job, job.map_output)
    sorter.choose_ranges(text, 1 << 20)
    runs = [[] for _ in range(job.reducers)]
    position = 0
    while position < len(text):
        position = sorter.add(text, position)
        while buffer.begin_run():
            for partition, its_runs in enumerate(runs):
                its_runs.append([bytes(block) for block in buffer.blocks(partition, 4096)])
        buffer.clear()
    assert sorter.lines == text.count(b"\n")
    return [[bytes(block) for block in Merge(its_runs, "records", kind="values")] for its_runs in runs]


def random_job(rng):
    def fields(least):
        return tuple(
            KeyField(
                rng.randint(1, 3), rng.randint(1, 2), rng.randint(0, 4), rng.randint(0, 2), *rng.choices((0, 1), k=2)
            )
            for _ in range(rng.randint(least, 2))
        )

    return StreamingJob(
        (b"cat",),
        reducers=rng.choice((1, 2, 7)),
        field_separator=rng.choice((b"\t", b".")),
        sort_fields=fields(0),
        map_output=KeySplit(rng.choice((b"\t", b",", b",,")), rng.randint(1, 3)),
        partition_fields=rng.choice((None, fields(0))),
    )


def check_shuffle(lines, job, **sizes):
    pairs = [split_line(line, job.map_output) for line in lines]
    partitions = shuffled(b"".join([line + b"\n" for line in lines]), job, **sizes)
    for partition, blocks in enumerate(partitions):
        expected = sort_pairs([pair for pair in pairs if partition_of(pair[0], job) == partition], job)
        joiner = LineJoiner(job.map_output, b"=>", bool(job.sort_fields))
        written = b"".join([bytes(text) for block in blocks for text in joiner.of_records(block)])
        assert written == b"".join([b"%b=>%b\n" % pair for pair in expected]), job
        keys = [key for key, _ in expected]
        assert (joiner.lines, joiner.groups) == (len(keys), sum(map(bytes.__ne__, keys, keys[1:])) + bool(keys))
        batches = [batch for block in blocks for batch in joiner.values_by_key(block)]
        assert [(key, value) for key, values in batches for value in values.split(b"\n")[:-1]] == expected


def test_random_jobs_have_the_partitions_and_the_order_of_plain_python():
    for seed in range(150):
        rng = random.Random(seed)
        lines = [b"".join(rng.choices(PIECES, k=rng.randrange(8))) for _ in range(rng.choice((0, 1, 2, 60)))]
        check_shuffle(lines, random_job(rng))


def test_values_keep_their_order_through_spills_and_lines_may_exceed_the_output_buffer():
    lines = [b"%d\t%0200d" % (number % 5, number) for number in range(6000)]
    lines += [b"k" * 70_000 + b"\t%d" % number for number in range(5)] + [b"long\t" + b"v" * 300_000]
    check_shuffle(lines, StreamingJob((b"cat",)), buffer_bytes=0)


def test_an_encoded_surrogate_is_one_replacement_as_in_java():
    job = StreamingJob((b"cat",), reducers=1000, partition_fields=())
    assert [partition for partition, blocks in enumerate(shuffled(b"\xed\xa0\x80\n", job)) if blocks] == [0xFFFD % 1000]


def test_lines_get_the_other_separator_also_without_a_value():
    text = b"a,b,c\n\na\n,,\n" + b"z" * 200_000 + b"\n"
    written = b"".join([bytes(block) for block in LineJoiner(KeySplit(b",", 2), b"\t").of_lines(text * 2)])
    assert written == (b"a,b\tc\n\t\na\t\n,\t\n" + b"z" * 200_000 + b"\t\n") * 2


@pytest.mark.parametrize("has_sort_keys", [False, True])
@pytest.mark.parametrize("block", [b"\x05ab", b"\x01k\x09v\n", b"\xff" * 11, encode_bytes_record(b"k", b"no end")])
def test_damaged_records_are_refused(block, has_sort_keys):
    with pytest.raises(CorruptionError):
        list(LineJoiner(KeySplit(), b"\t", has_sort_keys).of_records(block))


def test_a_line_that_no_buffer_can_hold_is_an_error_and_no_endless_spill():
    with pytest.raises(MemoryError):
        shuffled(b"x" * (2 << 20) + b"\n", StreamingJob((b"cat",)), buffer_bytes=0)
