"""Jobs of many splits and spills against plain Python: the same bytes with any workers and memory."""

import gzip
import random
import time
from collections import Counter

import pytest

from tests.e2e.conftest import held
from tests.stages.hadoop.jobs import Job, read_parts
from tests.stages.hadoop.scenarios import BY_FIRST_OF_TWO, CAT, COMPARATOR, MAP_ONLY, PARTITIONER, WORD_COUNT

MIB = 1 << 20
SECONDARY = f"{BY_FIRST_OF_TWO} {PARTITIONER} {COMPARATOR} -D 'mapreduce.partition.keycomparator.options=-k1,1 -k2,2nr'"


def numbered_rows(count):
    """A word, a number, and the row's own number. A fifth of the rows have one word."""
    chance = random.Random(1)
    words = [b"hot"] * 500 + [b"%x" % chance.getrandbits(chance.choice([8, 30, 90])) for _ in range(2000)]
    return [(chance.choice(words), chance.randint(-20, 20), number) for number in range(count)]


def text_of(rows, end=b"\n"):
    return b"".join(b"%s\t%d\t%d%s" % (*row, end) for row in rows)


def partition_of(word, first_hash, count):
    for byte in word:
        first_hash = 31 * first_hash + byte
    return (first_hash & 0x7FFF_FFFF) % count


def parts_of(rows, first_hash, count):
    partitions = {word: partition_of(word, first_hash, count) for word in {row[0] for row in rows}}
    return {
        f"part-{number:05}": text_of([row for row in rows if partitions[row[0]] == number]) for number in range(count)
    }


@pytest.mark.sampled(6)
@pytest.mark.parametrize("workers", ["3", "1", "0"])
@pytest.mark.parametrize("combiner", ["", "-combiner cat"])
def test_values_keep_their_input_order(streaming, workers, combiner):
    rows = numbered_rows(20_000)
    files = {
        "in/a": text_of(rows[:1000]),
        "in/b.gz": gzip.compress(text_of(rows[1000:5000], b"\r")),
        "in/c": text_of(rows[5000:], b"\r\n"),
    }
    job = Job(f"-D mapreduce.job.maps=5 {CAT} {combiner} -numReduceTasks 3", files)
    assert streaming.parts(job, "-j", workers) == parts_of(sorted(rows, key=lambda row: row[0]), 1, 3)


@pytest.mark.slow
def test_mappers_see_the_same_splits_with_any_workers(streaming):
    job = Job(f"-D mapreduce.job.maps=4 -mapper cksum {MAP_ONLY}", {"in": text_of(numbered_rows(20_000))})
    parts = [streaming.parts(job, "-j", workers) for workers in ("0", "1", "3")]
    assert parts[0] == parts[1] == parts[2] and len(parts[0]) == 4


@pytest.mark.slow
@pytest.mark.parametrize("end", [b"\n", b"\r\n", b"\r"])
@pytest.mark.parametrize("maps", [7, 19, 40])
def test_each_line_belongs_to_one_split(streaming, end, maps):
    lines = [b"a", b"", b"bcd", b"e" * 17, b"", b"", b"fg", b"h"]
    job = Job(f"-D mapreduce.job.maps={maps} -mapper cat", {"in": end.join(lines)})
    assert streaming.parts(job) == {"part-00000": b"".join(line + b"\t\n" for line in sorted(lines))}


@pytest.fixture(scope="module")
def many_rows():
    return numbered_rows(2_000_000)


def parts_in_budget(streaming, job):
    """Runs a job in 32 MiB, and checks the promise: 1.1 budgets and 32 MiB for each process of mrcore."""
    excess_bytes = 0
    peak_bytes = 0
    with streaming.start(job, "--memory", "32MiB", "-j", "2", "-q") as driver:
        while driver.poll() is None:
            sizes = [held(pid) for pid in streaming.shell.processes()]
            peak_bytes = max(peak_bytes, sum(sizes))
            excess_bytes = max(excess_bytes, sum(sizes) - 32 * MIB * len(sizes))
            time.sleep(0.01)
        assert (driver.returncode, driver.stderr.read()) == (0, b"")
    assert peak_bytes > 8 * MIB and excess_bytes <= 1.1 * 32 * MIB
    return read_parts(streaming.output)


@pytest.mark.slow
def test_a_secondary_sort_may_exceed_the_memory(streaming, many_rows):
    job = Job(f"{SECONDARY} {CAT} -numReduceTasks 2", {"in": text_of(many_rows)})
    expected = parts_of(sorted(many_rows, key=lambda row: (row[0], -row[1])), 0, 2)
    assert parts_in_budget(streaming, job) == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", ["-mapper cat -combiner sum -reducer sum", "-mapper 'sed s/^/LongValueSum:/' -reducer aggregate"]
)
def test_sums_may_exceed_the_memory(streaming, many_rows, options):
    sums = Counter()
    for word, number, _ in many_rows:
        sums[word] += 3 * number
    text = b"".join(b"k%s\t%d\n" % row[:2] for row in many_rows) * 3
    job = Job(f"-files bin/sum {options}", {"in": text} | WORD_COUNT)
    assert parts_in_budget(streaming, job) == {
        "part-00000": b"".join(b"k%s\t%d\n" % pair for pair in sorted(sums.items()))
    }


@pytest.mark.slow
def test_a_mapper_may_write_far_more_than_it_reads(streaming):
    job = Job("""-mapper "sh -c 'yes one-key-of-all-the-lines | head -c 250000000'" -reducer 'uniq -c'""", {"in": ""})
    assert parts_in_budget(streaming, job) == {"part-00000": b"10000000 one-key-of-all-the-lines\t\n"}


@pytest.mark.slow
def test_an_input_line_may_exceed_the_memory(streaming):
    job = Job("-mapper 'wc -c'", {"in/a.gz": gzip.compress(b"x" * (200 * MIB), 1)})
    assert parts_in_budget(streaming, job) == {"part-00000": b"%d\t\n" % (200 * MIB + 1)}


@pytest.mark.slow
def test_a_truncated_input_is_an_error(streaming):
    packed = gzip.compress(text_of(numbered_rows(1000)))
    assert "a.gz" in streaming.error(Job(CAT, {"in/a.gz": packed[:-100]}))
