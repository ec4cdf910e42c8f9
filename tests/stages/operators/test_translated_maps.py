"""Whole jobs give the same files, counters and errors with and without translation, and say which it was."""

import cProfile
import json
import operator
import random
import signal
import sys
from collections import Counter
from pathlib import Path

import pytest
from killed_driver import start_driver
from translated_mappers import defined

import mrcore as mr
from mrcore.engine.tracers import is_traced
from mrcore.errors import UsageError, UserCodeError

pytestmark = pytest.mark.skipif(is_traced(), reason="nothing is translated under coverage")

LINES = 30_000  # more than the sample of a task
UNUSUAL = 30
JOB = b"""\
import mrcore as mr

class Job(mr.MapReduce):
    def map(self, line, ctx):
        name, amount = line.split()
        yield name, int(amount)

    def reduce(self, name, amounts, ctx):
        yield name, list(amounts)
"""
# Workers continue while the journal is synced, so on a slow disk they could finish all tasks before a driver reports
# its third commit. The last of the eight map tasks therefore waits while the file "hold" exists.
HOLD_LAST_TASK = b"""
    def setup(self, ctx):
        import os, time

        while ctx.task == 7 and os.path.exists("hold"):
            time.sleep(0.01)
"""


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    draw = random.Random(1)
    names = [draw.choice(("a", "\xe9", "a\\long-name-of-a-user")) + str(number) for number in range(5000)]
    amounts = ["1_0" if number % 1000 == 999 else draw.randrange(100) for number in range(LINES)]
    path = tmp_path_factory.mktemp("translated") / "amounts.txt"
    path.write_text("".join(f"{draw.choice(names)} {amount}\n" for amount in amounts))
    return path


def pairs_of(path):
    return mr.read_text(path, encoding="utf-8").map(str.split).map(lambda fields: (fields[0], int(fields[1])))


class Descending(mr.MapReduce):
    grouping_fields = 1
    descending_fields = (1,)

    def map(self, pair, ctx):
        yield pair, pair[1]

    def reduce(self, key, values, ctx):
        yield key[0], list(values)


def spilling(pair):
    for word in "a b c d e f g h i j k l".split():  # noqa: SIM905
        yield (word, pair[0]), pair[1] / 7


JOBS = {
    "sum": lambda pairs: pairs.reduce_by_key(mr.Sum()),
    "overflow": lambda pairs: pairs.map_values(lambda amount: amount + 2**62).reduce_by_key(operator.add),
    "mean": lambda pairs: pairs.map_values(lambda amount: amount % 2 or amount / 3).reduce_by_key(mr.Mean()),
    "count": lambda pairs: pairs.keys().count(),
    "ones": lambda pairs: pairs.map_values(lambda amount: 1).group_by_key(),
    "rounding": lambda pairs: pairs.flat_map(spilling).reduce_by_key(operator.add),
    "descending": lambda pairs: pairs.map_reduce(Descending()),
    "join": lambda pairs: pairs.join(mr.from_items([(f"a{number}", None) for number in range(50)])),
}


@pytest.mark.parametrize("job", JOBS)
def test_files_and_counters_do_not_depend_on_translation(job, path, tmp_path, monkeypatch):
    results = []
    for setting in "01":
        monkeypatch.setenv("MRCORE_TRANSLATE", setting)
        results.append(
            JOBS[job](pairs_of(path)).write_tsv(f"{tmp_path}/{setting}/", executor=mr.Inline(memory="10MiB"))
        )
    plain, translated = results
    assert Path(translated.outputs[0]).read_bytes() == Path(plain.outputs[0]).read_bytes() != b""
    assert translated.counters == plain.counters
    assert job != "rounding" or plain.counters["spills"]
    assert (translated.used["records_translated"], translated.used["records_fallback"]) == (LINES - UNUSUAL, UNUSUAL)
    assert "records_fallback" not in plain.used


@pytest.mark.parametrize("other", ["2", "0.5"])
def test_values_keep_their_order_when_counted_ones_end(other, tmp_path):
    def parsed(line):
        if b"." in line:
            return "key", float(line)
        return "key", int(line)

    (tmp_path / "in").write_text("1\n" * LINES + f"{other}\n1\n")
    groups = mr.read_text(tmp_path / "in").map(parsed).group_by_key()
    assert "map(parsed) [translated]" in groups.explain()
    assert groups.collect(mr.Inline()) == [("key", [*[1] * LINES, float(other), 1])]


@pytest.mark.parametrize("workers", [1, 3])
def test_workers_translate_the_functions_of_a_notebook(path, tmp_path, workers):
    cell = defined("SPACE = ' '\nsteps = lambda line: line.split(SPACE), lambda row: (row[0], int(row[1]))")["steps"]
    sums = mr.read_text(path, encoding="utf-8").map(cell[0]).map(cell[1]).reduce_by_key(mr.Sum())
    result = sums.write_tsv(f"{tmp_path}/out/", executor=mr.Local(workers))
    expected = Counter()
    for name, amount in map(str.split, path.read_text().splitlines()):
        expected[name] += int(amount)
    assert dict(result.read()) == dict(expected)
    assert result.used["records_fallback"] == UNUSUAL


def test_workers_translate_the_helpers_of_a_job_and_explain_names_their_file(shell):
    shell.write("helpers.py", b"def first(line): return line.split()[0]\ndef loud(line):\n return line.upper()\n")
    job = b"import helpers\n" + JOB.replace(b"yield name, int(amount)", b"yield helpers.first(line), int(amount)")
    shell.write("job.py", job)
    shell.write("in.txt", b"a 1\nb 2\n")
    done = shell.run("run", "job.py", "in.txt", "-j", "2", "-v")
    assert (done.out, b"2 records ran as native code" in done.err) == (b"a\t[1]\nb\t[2]\n", True)
    shell.write("job.py", job.replace(b"first", b"loud"))
    plan = shell.run("run", "job.py", "in.txt", "--dry-run").out
    assert b"map(Job.map), line 3 in helpers.loud() of helpers.py: a call of line.upper()" in plan


def test_errors_of_mappers_and_combiners_name_the_same_record(path, monkeypatch):
    for dataset in (
        pairs_of(path).map_values(lambda amount: 1 // amount).reduce_by_key(mr.Sum()),
        pairs_of(path).reduce_by_key(operator.floordiv),
    ):
        messages = []
        for setting in "01":
            monkeypatch.setenv("MRCORE_TRANSLATE", setting)
            with pytest.raises(UserCodeError, match=r"amounts.txt, byte \d+") as caught:
                dataset.collect(mr.Inline())
            messages.append(str(caught.value))
        assert messages[0] == messages[1]


@pytest.mark.parametrize(("edit", "fallbacks"), [("VALUE = 1", 0), ("0, VALUE * 1", LINES)])
def test_a_worker_runs_its_own_copy_of_a_module(shell, path, edit, fallbacks):
    shell.write("mappers.py", b"VALUE = 1\ndef pair(line): return 0, VALUE * 1\n")
    script = f"""\
import linecache, pathlib, mappers, mrcore as mr
file = pathlib.Path(mappers.__file__)
linecache.cache[str(file)] = (0, None, file.read_text().splitlines(True), str(file))
file.write_text(file.read_text().replace({edit!r}, {edit + " + 1"!r}))
result = mr.read_text({str(path)!r}).map(mappers.pair).reduce_by_key(mr.Max()).run(executor=mr.Local(1))
print(*result.read(), result.used["records_fallback"])
"""
    shell.write("script.py", script.encode())
    done = shell.sh(f"{sys.executable} script.py")
    assert done.out.decode() == f"(0, 2) {fallbacks}\n", done.err


def test_a_task_stops_translating_when_a_constant_is_rebound(path):
    cell = defined("N = 1\npair = lambda line: (0, N)\ndef larger(a, b):\n globals()['N'] = 2\n return max(a, b)")
    result = mr.read_text(path).map(cell["pair"]).reduce_by_key(cell["larger"]).run(executor=mr.Inline())
    assert list(result.read()) == [(0, 2)]
    assert 0 < result.used["records_fallback"] < LINES


def test_explain_marks_translated_functions_and_names_what_stops_others(path, monkeypatch):
    counted = pairs_of(path).keys().count()
    assert "map(str.split) [translated] ▸ map(lambda) [translated]" in counted.explain()
    text = mr.read_text(path).map(lambda line: line.upper()).map(lambda line: f"{line!r}").count().explain()
    line = sys._getframe().f_lineno - 1
    assert f"not translated: map(lambda), line {line}: a call of line.upper()" in text
    assert f"not translated: map(lambda), line {line}: an f-string" in text
    assert "do not end in pairs for a shuffle" in pairs_of(path).explain()
    assert "the encoding is latin-1" in mr.read_text(path, encoding="latin-1").map(len).count().explain()
    monkeypatch.setenv("MRCORE_TRANSLATE", "0")
    assert "not translated: MRCORE_TRANSLATE is 0" in counted.explain()
    monkeypatch.setenv("MRCORE_TRANSLATE", "off")
    with pytest.raises(UsageError, match="MRCORE_TRANSLATE is 'off': set it to 0"):
        counted.collect()


def test_explain_names_the_first_obstacle_of_a_function_even_if_it_is_in_a_pair(path):
    pairs = defined("def pairs(line):\n yield line, line.split()\n yield line.upper(), 1")["pairs"]
    text = mr.read_text(path).flat_map(pairs).group_by_key().explain()
    assert "not translated: flat_map(pairs), line 2: a list as a key or a value" in text
    text = mr.read_text(path).map(lambda line: line.strip()).map(json.dumps).count().explain()
    assert "not translated: map(dumps): this library function runs in Python" in text


def test_a_profiler_sees_each_call(path):
    def length(line):
        return len(line)

    with cProfile.Profile() as profile:
        mr.read_text(path).map(length).count().collect(mr.Inline())
    assert [entry.callcount for entry in profile.getstats() if entry.code == length.__code__] == [LINES]


def test_the_command_reports_fallbacks_and_skips_the_same_records(shell):
    shell.write("job.py", JOB)
    shell.write("in.txt", b"a 1\na x\na 1_0\nb 2\n")
    job = ("run", "job.py", "in.txt", "--skip-bad", "1")
    assert b"map(Job.map) [translated]" in shell.run(*job, "--dry-run").out
    done = shell.run(*job, "-v", "--skipped", "on.jsonl")
    assert done.out == b"a\t[1, 10]\nb\t[2]\n"
    assert b"2 records ran as native code, 1 fell back to Python" in done.err
    assert b"records_fallback 1" in shell.run("jobs", "show", "last").out
    shell.env["MRCORE_TRANSLATE"] = "0"
    assert shell.run(*job, "--skipped", "off.jsonl").out == done.out
    assert (shell.folder / "on.jsonl").read_bytes() == (shell.folder / "off.jsonl").read_bytes() != b""


@pytest.mark.parametrize("settings", ["01", "10"])
def test_a_job_resumes_with_the_other_setting(shell, path, settings):
    shell.write("job.py", JOB + HOLD_LAST_TASK)
    job = ("run", "job.py", str(path), "--split", "64KiB", "-j", "1", "--json", "-o")
    whole = json.loads(shell.run(*job, "whole").out)
    shell.env["MRCORE_TRANSLATE"] = settings[0]
    how = {"cwd": shell.folder, "env": shell.env}
    shell.write("hold", b"")
    with start_driver([*job, "out", "--resume"], shell.env["TMPDIR"], 3, signal.SIGINT, **how) as driver:
        driver.communicate()
    (shell.folder / "hold").unlink()
    shell.env["MRCORE_TRANSLATE"] = settings[1]
    resumed = json.loads(shell.run(*job, "out", "--resume").out)
    assert 0 < resumed["translation"]["records_translated"] < whole["translation"]["records_translated"]
    assert (shell.folder / "out/part-00000").read_bytes() == (shell.folder / "whole/part-00000").read_bytes()


def test_a_stream_does_not_claim_to_be_translated(path):
    text = mr.read_text(path.parent, follow=True).map(len).count().changes(every="1s").explain()
    assert "map(len) [python]" in text


def test_a_mapper_sees_at_once_what_a_partitioner_has_assigned(path):
    source = """\
import mrcore as mr
PAIRS = 0
IS_LATE = False
class Job(mr.MapReduce):
    combine = mr.Sum()
    def map(self, line, ctx):
        yield 0, int(IS_LATE)
    def partition(self, key, partitions):
        globals().update(PAIRS=PAIRS + 1, IS_LATE=PAIRS + 1 >= 20_000)
        return 0
"""
    result = mr.run(defined(source)["Job"], path, executor=mr.Inline(), split="1MiB")
    assert list(result.read()) == [(0, LINES - 20_000)]
