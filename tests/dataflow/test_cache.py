"""Cached datasets: made by the first job, read by the others, gone with the last one who knows them."""

import gc
import os
import re
import subprocess
import sys
from pathlib import Path

import cloudpickle
import pytest
from each import some

import mrcore as mr
from mrcore.runtime import cache
from mrcore.storage.intermediate.workdir import WORK_DIR_PATTERN

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()
BOTH = pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])


@pytest.fixture
def tmp(tmp_path, monkeypatch):
    """Where intermediate files go."""
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    return tmp_path / "tmp"


@pytest.fixture
def words(tmp_path):
    (tmp_path / "in").write_bytes(b"".join(b"%d %d\n" % (number % 7, number) for number in range(500)))
    return mr.read_text(tmp_path / "in").words()


def noting(path, function):
    def noted(element):
        with open(path, "a") as file:
            file.write("x")
        return function(element)

    return noted


def kept(tmp):
    return [name for name in os.listdir(os.fsencode(tmp)) if re.fullmatch(WORK_DIR_PATTERN, name)]


@BOTH
def test_the_first_job_fills_the_cache_and_later_jobs_read_it(tmp, tmp_path, words, executor):
    calls = tmp_path / "calls"
    lengths = words.map(noting(calls, len)).count().cache()
    assert lengths.collect(executor) == [(1, 510), (2, 90), (3, 400)]
    assert lengths.top(1).collect(executor) == [(1, 510)] and lengths.size(executor) == 3
    assert lengths.map(lambda pair: pair[1]).collect(executor) == [510, 90, 400]
    assert calls.read_text() == "x" * 1_000 and len(kept(tmp)) == 1
    assert "  map      cached" in lengths.explain()
    del lengths
    gc.collect()
    assert kept(tmp) == []


@pytest.mark.sampled(4)
@BOTH
@pytest.mark.parametrize(
    "step",
    some(
        [
            lambda words: words,
            lambda words: words.count(),
            lambda words: words.count().top(5),
            lambda words: words.map(len).count(),
            lambda words: words.count().union(words.map(len).count()),
            lambda words: words.distinct().map(lambda word: (int(word), 1)).partition_by(5),
        ],
        1,
        3,
        rest="slow",
    ),
    ids=["text", "native", "top", "python", "union", "parts"],
)
def test_files_are_the_same_whichever_job_makes_them(tmp, tmp_path, words, executor, step):
    cached = step(words).cache()
    plain = step(words)
    write = cached.write_text if step(words) == words else cached.write_tsv
    outputs = [write(tmp_path / str(number), reducers=2, executor=executor) for number in range(2)]
    texts = [[Path(path).read_bytes() for path in output.outputs] for output in outputs]
    assert texts[0] == texts[1]
    assert cached.collect(executor) == plain.collect(executor) == list(outputs[1].read())


def test_a_cache_is_rebuilt_after_its_input_changes(tmp, tmp_path, words):
    counts = words.count().cache()
    assert counts.size(HERE) == 500
    (tmp_path / "in").write_bytes(b"a b a")
    assert counts.collect(HERE) == [(b"a", 2), (b"b", 1)]


def test_a_job_succeeds_without_room_for_its_cache_and_the_next_job_rebuilds_it(tmp, words, monkeypatch):
    def full(path, target):
        raise mr.DiskFullError("no space left")

    counts = words.count().cache()
    with monkeypatch.context() as patch:
        patch.setattr(cache, "_rename_or_copy", full)
        assert counts.size(HERE) == 500 and kept(tmp) == []
    assert counts.size(HERE) == 500 and len(kept(tmp)) == 1


def test_a_cache_of_a_cache_and_of_a_folder_is_made_again_too(tmp, tmp_path):
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder" / "1").write_bytes(b"a b\n")
    words = mr.read_text(tmp_path / "folder").words().cache()
    counts = words.count().cache()
    assert words.size(HERE) == 2 and counts.collect(HERE) == [(b"a", 1), (b"b", 1)]
    (tmp_path / "folder" / "2").write_bytes(b"b\n")
    assert counts.collect(HERE) == [(b"a", 1), (b"b", 2)] and words.size(HERE) == 3


def test_a_job_that_fails_leaves_nothing(tmp, words):
    cached = words.map(len).cache()
    with pytest.raises(mr.UserCodeError):
        cached.map(lambda length: 1 // (length - 1)).collect(HERE)
    assert kept(tmp) == [] and cached.size(HERE) == 1_000


def test_a_process_that_the_program_forks_removes_nothing(tmp, words):
    cached = words.count().cache()
    cached.size(HERE)
    if (child := os.fork()) == 0:
        del cached
        gc.collect()
        os._exit(0)
    os.waitpid(child, 0)
    assert cached.size(HERE) == 500


@pytest.mark.parametrize("executor", some([HERE, mr.Local(2)], 0, rest="slow"), ids=["inline", "workers"])
def test_a_loop_ends_when_its_elements_say_so(tmp, executor):
    """Collatz: each round divides or triples; what is 1 stays."""

    def step(number):
        return number if number == 1 else number // 2 if number % 2 == 0 else 3 * number + 1

    sizes = []

    def is_done(numbers):
        sizes.append(len(kept(tmp)))
        return numbers.filter(lambda number: number != 1).size(executor) == 0

    numbers = mr.from_items([3, 6, 7, 1])
    done = numbers.iterate(lambda found: found.map(step), 100, until=is_done)
    assert done.collect(executor) == [1] * 4 and len(sizes) == 16
    assert max(sizes) <= 2, "the files of earlier rounds are gone"
    thrice = numbers.iterate(lambda found: found.map(step), 3, until=lambda found: False)
    assert thrice.collect(executor) == [16, 5, 34, 1]


@pytest.mark.parametrize("executor", some([HERE, mr.Local(2)], 0, rest="slow"), ids=["inline", "workers"])
def test_rows_stay_rows(tmp, tmp_path, executor):
    """So native code groups, joins and counts them again, and those who changed the file get the new ones."""
    path = tmp_path / "sales.csv"
    lines = [f'{number % 5},{number / 8},"a\n{number}"\n' for number in range(90)]
    path.write_text("shop,amount,note\n" + "".join(lines))
    sales = mr.read_csv(path)
    late = sales.where(mr.col("amount") > 3)
    cached = late.cache()
    shops = late.group_by("shop").agg(total=mr.sum("amount"))
    again = cached.where(mr.col("shop") != 2).cache()
    for _ in range(2):
        assert cached.collect(executor) == late.collect(executor)
        assert cached.group_by("shop").agg(total=mr.sum("amount")).collect(executor) == shops.collect(executor)
        assert (cached.size(executor), again.size(executor)) == (65, 52)
        assert cached.join(shops, on="shop").sort_by("note").collect(executor) == (
            late.join(shops, on="shop").sort_by("note").collect(executor)
        )
    shown = again.group_by("shop").agg(n=mr.count()).explain()
    assert "no tasks: the rows are already available\n  map      cached" in shown and "stage 1    native\n" in shown
    path.write_text("shop,amount,note\n1,4,x\n2,5,y\n")
    assert (cached.size(executor), again.size(executor)) == (2, 1)


def test_skipped_rows_are_not_reported_with_a_cache_location(tmp, tmp_path):
    """Nobody could find them there."""

    def fail(row):
        return 1 // (row["n"] - 5)

    (tmp_path / "a.csv").write_text("n\n" + "".join(f"{number}\n" for number in range(50)))
    rows = mr.read_csv(tmp_path / "a.csv").where(mr.col("n") > 2).cache()
    executor = mr.Local(1, skip_bad=3)
    assert rows.size(executor) == 47
    result = rows.map(fail).write_jsonl(tmp_path / "out", executor=executor)
    assert (len(list(result.read())), list(result.skipped)) == (46, [])


@pytest.mark.parametrize("sink", ["write_csv", "write_parquet"])
def test_a_cache_under_a_relative_directory_is_read_and_goes_with_its_dataset(tmp, monkeypatch, sink):
    monkeypatch.chdir(tmp.parent)
    monkeypatch.setenv("TMPDIR", tmp.name)
    cached = mr.from_items([1, 2]).named(number=int).cache()
    for out in ("first", "second"):
        assert getattr(cached, sink)(out, executor=HERE).counters["records_out"] == 2
    assert kept(tmp)
    del cached
    assert not kept(tmp)


CLASSES = """
import collections, dataclasses, enum, functools, typing
import mrcore as mr

Hit = collections.namedtuple("Hit", "host size")

@dataclasses.dataclass(frozen=True, slots=True)
class Größe:
    size: int

class Level(enum.Enum):
    LOW = 1
    HIGH = 2

class Outer:
    class Inner(typing.NamedTuple):
        size: int

class Plain:
    def __init__(self, size):
        self.half = size / 2

    def size(self):
        return int(self.half * FACTOR)

FACTOR = 2

def double(number):
    return number * 2

@functools.cache
def triple(number):
    return number * 3

def objects(size):
    return Hit("a", size), [Größe(size)], {"level": Level(size % 2 + 1)}, Outer.Inner(size), Plain(size), double, triple

def sizes(element):
    hit, (data,), row, inner, plain, twice, thrice = element
    return hit.size, data.size, row["level"].name, inner.size, plain.size(), twice(1), thrice(1)
"""


def script_output(shell, text):
    shell.write("main.py", text.encode())
    done = subprocess.run([sys.executable, "main.py"], cwd=shell.folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize("first", ["mr.Inline()", "mr.Local(2)"])
def test_later_jobs_get_the_classes_and_functions_of_cached_elements(shell, first):
    jobs = f"""
expected = [sizes(objects(size)) for size in range(4)]
cached = mr.from_items(range(4)).map(objects).cache()
assert cached.size({first}) == 4
workers = mr.Local(2)
assert cached.map(sizes).collect(workers) == expected

chained = cached.filter(lambda element: element[0].size < 3).key_by(lambda element: element[0].size).cache()
items = mr.from_items([(size, objects(size)) for size in range(2)]).cache()
assert (chained.size({first}), items.size({first})) == (3, 2)
del cached
assert chained.union(items).values().map(sizes).collect(workers) == expected[:3] + expected[:2]
joined = chained.join(items).map_values(lambda both: tuple(map(sizes, both)))
assert joined.collect(workers) == [(size, (expected[size],) * 2) for size in range(2)]
print(items.values().collect(workers)[1][:4])
"""
    printed = "(Hit(host='a', size=1), [Größe(size=1)], {'level': <Level.HIGH: 2>}, Inner(size=1))\n"
    assert script_output(shell, CLASSES + jobs) == printed


def test_each_round_of_a_loop_gets_the_classes_of_the_round_before(shell):
    jobs = """
hits = mr.from_items([8, 40]).map(lambda size: Hit("a", size))
halve = lambda hits: hits.map(lambda hit: hit._replace(size=hit.size // 2))
print(hits.iterate(halve, 9, until=lambda hits: hits.map(lambda hit: hit.size).max() < 11).collect())
"""
    assert script_output(shell, CLASSES + jobs) == "[Hit(host='a', size=2), Hit(host='a', size=10)]\n"


def test_later_jobs_do_not_get_the_code_that_computed_the_cached_elements(shell):
    jobs = """
import threading
MODEL = {"weight": 3}

def scored(size):
    return Hit("tagged", size * MODEL["weight"])

def tagged(hit):  # its name is also a string in the elements
    return hit

hits = mr.from_items([1, 2]).map(scored).map(tagged).cache()
hits.size()
MODEL = tagged = threading.Lock()  # cannot be pickled
print(hits.map(lambda hit: hit.size).collect(mr.Local(1)))
"""
    assert script_output(shell, CLASSES + jobs) == "[3, 6]\n"


def test_cached_elements_use_the_current_definition_of_their_class(shell):
    jobs = """
cached = mr.from_items([4]).map(Plain).cache()
cached.size()

class Plain:
    def size(self):
        return self.half * 10

print([cached.map(lambda plain: plain.size()).collect(executor) for executor in (mr.Inline(), mr.Local(1))])
"""
    assert script_output(shell, CLASSES + jobs) == "[[20.0], [20.0]]\n"


def test_resume_notices_an_edit_of_the_class_of_cached_elements(shell):
    jobs = """
cached = mr.from_items([4]).map(Plain).cache()
cached.size()
result = cached.map(lambda plain: ("size", plain.size())).write_tsv("out/", resume=True, executor=mr.Inline())
print(list(result.read()))
"""
    assert script_output(shell, CLASSES + jobs) == "[('size', 4)]\n"
    with pytest.raises(AssertionError, match="OutputExistsError"):
        script_output(shell, CLASSES.replace("FACTOR = 2", "FACTOR = 4") + jobs)
