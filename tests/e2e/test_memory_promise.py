"""The promise about memory: RssAnon + RssShmem of all processes stay within 1.1 budgets and 32 MiB a process."""

import gc
import itertools
import os
import random
import subprocess

import pytest
from each import some

import mrcore as mr
from mrcore.kernels.base.memory import mapped_bytes

MIB = 1 << 20
BUDGET = 16 * MIB
JOBS = {
    "wordcount": ("wordcount",), "wordcount in parts": ("wordcount", "-q", "-R", "8", "-o", "out"),
    "unicode": ("wordcount", "--tokenizer", "unicode", "--lower"),
    "regex": ("wordcount", "--tokenizer", "regex:[0-9a-f]+"),
    "ngrams": ("ngrams", "-n", "2"), "ngrams of three sizes": ("ngrams", "-n", "1-3", "--min-count", "2"),
    "index": ("index",), "distinct": ("distinct",), "distinct lines": ("distinct", "--of", "lines"),
    "top": ("wordcount", "--top", "100"), "estimate": ("distinct", "--approx"),
}  # fmt: skip


def check(watched, budget=BUDGET):
    """The promise, for a job that ended well."""
    assert (watched.status, watched.err) == (0, b"")
    assert watched.memory > 8 * MIB, "what an interpreter holds, or nothing was measured"
    assert watched.memory <= 1.1 * budget + 32 * MIB * watched.processes, f"{watched.memory / MIB:.0f} MiB"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("job", "text_kind"), some(itertools.product(JOBS, ["distinct_words", "repeated_words"]), 0, 7, 12)
)
def test_every_verb_stays_within_the_memory_budget(shell, watch, request, job, text_kind):
    path = request.getfixturevalue(text_kind)
    watched = watch(*JOBS[job], "--memory", "16MiB", "-j", "2", "--split", "8MiB", path)
    check(watched)
    assert watched.processes == 4, "the driver, the template and two workers"


@pytest.mark.parametrize("verb", some(["wordcount", "index", "ngrams"], 1))
def test_the_memory_budget_holds_with_few_descriptors(shell, watch, distinct_words, verb):
    watched = watch(
        verb, "--memory", "16MiB", "-j", "2", "--split", "1MiB", distinct_words, prefix=["prlimit", "--nofile=40"]
    )
    check(watched)
    assert os.path.getsize(shell.folder / "stdout") > 20_000_000


@pytest.fixture
def pipe(distinct_words):
    """A pipe that brings them."""
    with subprocess.Popen(["cat", distinct_words], stdout=subprocess.PIPE) as process:
        yield process.stdout
        process.kill()


@pytest.mark.slow
@pytest.mark.parametrize(("workers", "verb"), some(itertools.product("01", ["wordcount", "index", "ngrams"]), 0, 4))
def test_the_memory_budget_holds_for_a_pipe(watch, pipe, workers, verb):
    check(watch(verb, "--memory", "16MiB", "-j", workers, stdin=pipe))


@pytest.mark.slow
def test_a_long_top_of_a_pipe_is_refused_since_all_of_it_might_have_to_be_held(watch, pipe):
    watched = watch("wordcount", "--top", "1000000000", "--memory", "16MiB", "-j", "0", stdin=pipe)
    assert watched.status == 5
    (line,) = watched.err.splitlines()
    assert b"not enough memory" in line and b"16MiB" in line and b"477GiB" in line
    check(watch("wordcount", "--top", "10000", "--memory", "16MiB", "-j", "0", stdin=pipe))


@pytest.mark.slow
@pytest.mark.parametrize("workers", some("02", 1))
def test_the_memory_budget_holds_for_a_long_top_of_a_file(watch, distinct_words, workers):
    args = ("wordcount", "--top", "40000", "--memory", "50MiB", "-j", workers, "-R", "5", "--split", "8MiB")
    check(watch(*args, distinct_words), 50 * MIB)


@pytest.mark.slow
@pytest.mark.parametrize("verb", some(["wordcount", "index"], 1))
def test_the_memory_budget_holds_with_thousands_of_files(shell, watch, text, verb):
    (shell.folder / "many").mkdir()
    for index in range(2000):
        shell.write(f"many/{index}", text[index * 90 : index * 90 + 5000])
    check(watch(verb, "--memory", "16MiB", "-j", "1", "--split", "1MiB", "many"))


@pytest.mark.slow
@pytest.mark.parametrize(("verb", "least"), some([("wordcount", 4097), ("index", 4097), ("ngrams", 5121)], 1))
def test_the_minimum_budget_handles_input_five_times_its_size(watch, distinct_words, verb, least):
    check(watch(verb, "--memory", f"{least}KiB", "-j", "0", distinct_words), 5 * MIB)


ROWS = {"csv": "{},{:.2f},name{}\n", "jsonl": '{{"k":{},"v":{:.2f},"s":"name{}"}}\n'}


@pytest.mark.slow
@pytest.mark.parametrize(("form", "memory", "workers"), some([("csv", 20, "2"), ("jsonl", 9, "0")], 0))
def test_the_memory_budget_holds_for_a_million_groups(shell, watch, form, memory, workers):
    draw = random.Random(1)
    line = ROWS[form]
    rows = ((draw.randrange(1 << 40), draw.random() * 99, draw.randrange(9)) for _ in range(1_000_000))
    text = "".join(line.format(*row) for row in rows)
    shell.write(f"x.{form}", (f"k,v,s\n{text}" if form == "csv" else text).encode())
    budget = ("--memory", f"{memory}MiB", "-j", workers)
    check(watch("aggregate", "--by", "k", "--agg", "count,sum:v,max:s", *budget, f"x.{form}"), memory * MIB)
    with open(shell.folder / "stdout", "rb") as file:
        assert 999_000 < sum(1 for _ in file) <= 1_000_001


@pytest.mark.slow
@pytest.mark.parametrize(
    ("job", "documents"),
    some(
        [
            ("wordcount --field text", 2),
            ("convert --to jsonl -q -o out/", 2000),
            ("wordcount --field text", 2000),
            ("aggregate --by k --agg n=count:text", 2),
            ("convert --to jsonl -q -o out/", 200),
        ],
        0,
        1,
    ),
)
def test_the_memory_budget_holds_for_an_oversized_parquet_page(shell, watch, job, documents):
    import pyarrow as pa
    import pyarrow.parquet as pq

    table = pa.table({"k": [1] * documents, "text": ["some words " * (15_000_000 // documents)] * documents})
    options = {"use_dictionary": False, "write_statistics": False, "data_page_size": 1 << 30, "write_batch_size": 2000}
    pq.write_table(table, shell.folder / "x.parquet", **options)
    check(watch(*job.split(), "--memory", "32MiB", "-j", "1", "x.parquet"), 32 * MIB)


@pytest.mark.slow
@pytest.mark.parametrize("odd_row", some(["", '{"k":1,"t":"","late":1}\n'], 0))
def test_the_memory_budget_holds_for_a_join_with_a_hot_key(shell, watch, odd_row):
    """The right rows of the key take 80 MB. One with a key that no column has leaves the join to Python."""
    shell.write("left.csv", b"k,a\n1,x\n1,y\n")
    shell.write("right.jsonl", (f'{{"k":1,"t":"{"t" * 2000}"}}\n' * 40_000 + odd_row).encode())
    check(watch("join", "--on", "k", "--to", "jsonl", "--memory", "16MiB", "-j", "0", "left.csv", "right.jsonl"))
    with open(shell.folder / "stdout", "rb") as file:
        assert sum(1 for _ in file) == 2 * (40_000 + bool(odd_row))


@pytest.mark.parametrize(
    "query",
    [
        lambda rows: rows.group_by("k").top(2, "v"),
        lambda rows: rows.sort_by("v"),
        lambda rows: rows.map(lambda row: (row["k"], row["v"])).group_by_key().map(lambda group: group[0]),
        lambda rows: rows.map(lambda row: (row["k"], row["v"])).reduce_by_key(max),
    ],
    ids=["top", "sort", "groups", "reduce"],
)
def test_buffers_of_tasks_are_freed_without_the_garbage_collector(tmp_path, query):
    """Native code creates few objects, so a collection may not run before later tasks have taken their own memory."""
    (tmp_path / "a.csv").write_text("k,v\n1,2\n1,3\n")
    gc.disable()
    try:
        before = mapped_bytes()
        query(mr.read_csv(tmp_path / "a.csv")).collect(mr.Inline(memory="32MiB"))
        assert mapped_bytes() - before < MIB
    finally:
        gc.enable()
