"""Skipping takes a few passes, and skips the records that restarting after each failure would skip."""

import os
import random
import re
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.engine.environment import TaskEnv
from mrcore.executors import inline

NUMBERS = 2000


def count(name):
    """Counts a call in a file, so that workers and reloaded functions share the count."""
    with open(name, "ab") as file:
        file.write(b".")


def counted(name):
    return os.path.getsize(name)


def parse(text):
    count("calls")
    return int(text)


def write_numbers(is_bad=lambda number: number % 50 == 49, separator="\n"):
    """Writes the file ``in``, and returns its good numbers."""
    with open("in", "w") as file:
        file.writelines(("broken" if is_bad(number) else str(number)) + separator for number in range(NUMBERS))
    return [number for number in range(NUMBERS) if not is_bad(number)]


def skipping(limit=NUMBERS, workers=0):
    return mr.Local(workers, skip_bad=limit)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(Path(__file__).parents[3])  # workers import this module


class Halves(mr.MapReduce):
    def setup(self, ctx):
        if ctx.phase == "map":
            count("setups")

    def map(self, line, ctx):
        ctx.counter("lines").add()
        yield -1, 1
        yield parse(line), 1

    def reduce(self, key, values, ctx):
        yield key, sum(values)

    def teardown(self, ctx):
        if ctx.phase == "map":
            count("teardowns")
        return ()


class Groups(mr.MapReduce):
    def map(self, line, ctx):
        yield ctx.input.offset, line

    def reduce(self, key, values, ctx):
        yield parse(next(iter(values)))


def rows():
    return mr.read_csv("in", header=False, schema="text string")


def groups():
    return mr.read_text("in").key_by(lambda line: mr.context().input.offset).group_by_key()


PLACES = {
    "lines": lambda: mr.read_text("in").map(parse),
    "delimited": lambda: mr.read_text("in", delimiter="\n\n").map(parse),
    "rows": lambda: rows().map(lambda row: parse(row["text"])),
    "rows after native steps": lambda: rows().where(mr.col("text") != "").map(lambda row: parse(row["text"])),
    "elements": lambda: mr.read_text("in").cache().map(parse),
    "before map_partitions": lambda: mr.read_text("in").map(parse).map_partitions(list),
    "groups": lambda: mr.read_text("in").map_reduce(Groups),
    "groups before map_partitions": lambda: mr.read_text("in").map_reduce(Groups).map_partitions(list),
    "after groups": lambda: groups().map(lambda group: parse(next(iter(group[1])))).map_partitions(list),
}


@pytest.mark.parametrize("place", PLACES)
def test_a_function_is_called_about_twice_for_each_record(place):
    good = write_numbers(separator="\n\n" if place == "delimited" else "\n")
    assert sorted(PLACES[place]().collect(skipping(40))) == good
    assert counted("calls") <= 2.1 * NUMBERS


@pytest.mark.parametrize("workers", [0, 1])
def test_discarded_passes_leave_no_pairs_or_counts_and_never_reach_teardown(workers):
    good = write_numbers()
    result = mr.run(Halves, "in", executor=skipping(40, workers))
    assert dict(result.read()) == {-1: len(good)} | dict.fromkeys(good, 1)
    assert (result.counters["lines"], result.counters["records_skipped"]) == (len(good), 40)
    assert (counted("setups"), counted("teardowns")) == (4, 1)
    reason = "a function failed on it: ValueError: invalid literal for int() with base 10: b'broken'"
    with open("in", "rb") as file:
        offsets = [found.start() for found in re.finditer(b"broken", file.read())]
    assert list(result.skipped) == [{"file": "in", "byte": offset, "reason": reason} for offset in offsets]


def test_a_partition_function_sees_the_end_of_its_input_only_in_the_last_pass():
    def total(numbers):
        yield sum(numbers)
        count("commits")

    good = write_numbers()
    assert mr.read_text("in").map(parse).map_partitions(total).collect(skipping()) == [sum(good)]
    assert counted("commits") == 1


def test_a_block_of_bad_lines_takes_few_passes():
    good = write_numbers(lambda number: 100 <= number < 1900)
    assert len(list(mr.run(Halves, "in", executor=skipping()).read())) == len(good) + 1
    assert counted("calls") <= 2.1 * NUMBERS and counted("setups") <= 6


def test_batches_are_skipped_in_few_passes_and_a_note_has_the_exception(capfd):
    def doubled(batch):
        count("batches")
        return {"n": [2 * int(text) for text in batch["text"].to_pylist()]}

    for number in range(100):
        with open(f"in-{number:03}.csv", "w") as file:
            file.write("text\n1\n" + ("broken\n" if number % 5 == 4 else "2\n"))
    batches = mr.read_csv("in-*.csv", types={"text": str}).map_batches(doubled, schema={"n": int})
    assert batches.write_csv("out", executor=skipping(40), split="1MiB").counters["records_skipped"] == 40
    assert counted("batches") <= 300
    assert "one failed with ValueError: invalid literal" in capfd.readouterr().err


def test_a_translated_mapper_continues_after_a_failure_of_its_partitioner():
    class Placed(mr.MapReduce):
        encoding = "utf-8"
        combine = mr.Sum()

        def map(self, line, ctx):
            yield line, 1

        def partition(self, key, partitions):
            return parse(key) % partitions

    good = write_numbers()
    result = mr.run(Placed, "in", executor=skipping(40))
    assert sorted(int(key) for key, _ in result.read()) == good
    assert result.used["records_translated"] and counted("calls") <= 2.1 * NUMBERS


@pytest.mark.parametrize("workers", [0, 1])
@pytest.mark.parametrize("split", ["1KiB", "1MiB"])
def test_one_record_too_many_fails_the_job_without_retries(workers, split):
    write_numbers()
    with pytest.raises(
        mr.UserCodeError, match=r"ValueError: .*broken.*: in, byte \d+.*of 39: raise --skip-bad"
    ) as info:
        mr.read_text("in").map(parse).write_text("out", split=split, executor=skipping(39, workers))
    assert "in parse" in info.value.user_traceback and counted("calls") <= 2.2 * NUMBERS


def test_the_limit_covers_all_phases_and_stages():
    write_numbers()
    inverses = mr.read_text("in").map(parse).key_by(lambda number: number % 3).group_by_key()
    inverses = inverses.map(lambda group: (1 // group[0], 1)).reduce_by_key(mr.Sum()).map(lambda pair: 1 // pair[0])
    assert inverses.collect(skipping(42)) == [1]
    with pytest.raises(mr.UserCodeError, match=r"ZeroDivisionError.*raise --skip-bad"):
        inverses.collect(skipping(41))


def test_crashes_and_exceptions_share_the_limit(tried_again_at_once):
    def crashing(line):
        return os._exit(9) if line == b"1000" else parse(line)

    good = write_numbers()
    numbers = mr.read_text("in").map(crashing)
    assert numbers.collect(skipping(41, workers=1)) == [number for number in good if number != 1000]
    with pytest.raises(mr.UserCodeError, match="limit of 40: raise --skip-bad"):
        numbers.collect(skipping(40, workers=1))


def test_a_rate_that_is_exceeded_names_a_record():
    good = write_numbers()
    assert mr.read_text("in").map(parse).collect(skipping("2%")) == good
    with pytest.raises(mr.BadRecordError, match=r"ValueError.*in, byte \d+.*40 of 2,000 .*raise --skip-bad"):
        mr.read_text("in").map(parse).collect(skipping("1%"))


def test_records_that_fail_only_once_are_kept():
    def flaky(line):
        number = parse(line)
        if number % 700 == 1 and not os.path.exists(line):
            count(line)
            raise TimeoutError
        return number

    good = write_numbers()
    assert mr.read_text("in").map(flaky).collect(skipping(40)) == good
    assert counted("calls") <= 5 * NUMBERS


def test_later_passes_report_progress_without_counting_the_input_again(monkeypatch):
    reports = []
    monkeypatch.setattr(inline, "TaskEnv", lambda progress: TaskEnv(reports.append))
    write_numbers()
    mr.read_text("in").map(parse).collect(skipping())
    assert sum(map(bool, reports)) > 700 and sum(reports) - os.path.getsize("in") < 800


def test_a_pipe_is_not_read_again(shell):
    shell.write("job.py", b"import mrcore as mr\ndef job(inputs):\n    return mr.read_text(inputs).key_by(int)\n")
    done = shell.run("run", "job.py:job", "-j", "0", "--skip-bad", "5", "-", stdin_bytes=b"1\nx\n3\n")
    assert (done.status, done.out) == (1, b"") and b"ValueError" in done.err


# ---- functions with state


class Stateless:
    def __call__(self, text):
        return {"KeyError": {}, "TypeError": None}[text][0] if text.endswith("Error") else int(text)


class DeadGenerator(Stateless):
    def __call__(self, text):
        if not hasattr(self, "parser"):
            self.parser = self.parsed()
            next(self.parser)
        return self.parser.send(text)

    def parsed(self):
        number = None
        while True:
            number = super().__call__((yield number))


class BrokenConnection(Stateless):
    """The records after a bad one fail at the same place as it does."""

    is_broken = False

    def __call__(self, text):
        self.is_broken |= text == "broken"
        if self.is_broken:
            raise ConnectionError
        return super().__call__(text)


class PreviousLine(Stateless):
    previous = "0"

    def __call__(self, text):
        previous = self.previous
        self.previous = text
        return int(text) - int(previous)


class Window:
    texts = ()

    def __call__(self, text):
        self.texts = (*self.texts[-2:], text)
        return sum(map(int, self.texts))


class RunningTotal(Stateless):
    total = 0

    def __call__(self, text):
        total = self.total
        self.total = None
        self.total = total + super().__call__(text)
        return self.total


class TotalsByKey:
    """A bad record breaks only the records with a text as long as its own, which need not follow it directly."""

    def __init__(self):
        self.totals = {}

    def __call__(self, text):
        total = self.totals.get(len(text), 0)
        self.totals[len(text)] = None
        number = int(text)
        self.totals[len(text)] = total + number
        return total


class Duplicates:
    """A record is bad only because of an earlier good one."""

    def __init__(self):
        self.seen = set()

    def __call__(self, text):
        if text in self.seen:
            raise ValueError(text)
        self.seen.add(text)
        return text


class Sections:
    """A bad record closes the section, which only a later record opens again."""

    section = 0

    def __call__(self, text):
        section = self.section
        self.section = None
        number = int(text)
        self.section = number if number % 7 == 0 else section
        return self.section + number


STATES = [
    Stateless,
    DeadGenerator,
    BrokenConnection,
    PreviousLine,
    Window,
    RunningTotal,
    TotalsByKey,
    Duplicates,
    Sections,
]


def by_restarting(kind, texts):
    """The results of a function that starts over without each first failure, as in mrcore 0.12.0."""
    texts = list(texts)
    while True:
        function = kind()
        results = []
        try:
            results.extend(function(text) for text in texts)
        except Exception:
            del texts[len(results)]
        else:
            return results


def random_texts(seed):
    draw = random.Random(seed)
    texts = [str(draw.randrange(10 ** draw.randint(1, 9))) for _ in range(draw.choice((30, 60, 200)))]
    kinds = draw.sample(("broken", "x", "KeyError", "TypeError"), draw.randint(1, 4))
    for _ in range(draw.choice((1, 2, 3, 8))):
        start = draw.choice((0, len(texts), *[draw.randrange(len(texts))] * 8))
        texts[start:start] = draw.choices(kinds, k=draw.choice((1, 1, 1, 2, 5)))
    return texts


def by_mrcore(function, texts, limit):
    with open("in", "w") as file:
        file.write("\n".join(texts))
    return mr.read_text("in", encoding="utf-8").map(function).collect(skipping(limit))


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", STATES)
def test_good_records_that_fail_after_a_bad_one_are_kept_and_do_not_use_up_the_limit(kind):
    for seed in range(6):
        texts = random_texts(seed)
        expected = by_restarting(kind, texts)
        limit = NUMBERS if seed % 2 else len(texts) - len(expected)
        assert by_mrcore(kind(), texts, limit) == expected, seed


@pytest.mark.parametrize("kind", [PreviousLine, Window, Duplicates])
def test_state_that_recovers_from_a_bad_record_takes_few_passes(kind):
    function = kind()
    texts = ["broken" if number % 50 == 49 else str(number) for number in range(NUMBERS)]
    assert by_mrcore(lambda text: count("calls") or function(text), texts, 40) == by_restarting(kind, texts)
    assert counted("calls") <= 5 * NUMBERS


def test_the_inline_step_executor_applies_its_own_limit(monkeypatch):
    """``mrcore.executors.inline`` is a stable import path, and its callers build tasks that have no limit."""
    good = write_numbers()
    run = inline.Inline.run
    results = []

    def run_twice(executor, step, watcher):
        limited = inline.Inline(executor._folder, skip_bad=NUMBERS - len(good))
        results.extend(result for _, result in run(limited, step))
        limited.remove(result.output for result in results)
        return run(executor, step, watcher)

    monkeypatch.setattr(inline.Inline, "run", run_twice)
    with pytest.raises(mr.UserCodeError):
        mr.read_text("in").map(parse).collect(workers=0)
    assert sum(result.records_out for result in results) == len(good)
