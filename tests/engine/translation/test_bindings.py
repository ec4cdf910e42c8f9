"""A translated mapper never reads an outdated value, whichever code of the user's changes it."""

import operator
import runpy
import types

import pytest
from translated_mappers import compared, defined

import mrcore as mr
from mrcore.engine.tracers import is_traced

pytestmark = pytest.mark.skipif(is_traced(), reason="nothing is translated under coverage")

MAPPER = """\
import csv
STOP = {{"a"}}
WEIGHTS = [1]
def double(size, factor=2): return size * factor
class Job:
    least = 0
    def map(self, line, ctx):
        word, size = next(csv.reader([line]))
        try:
            size = int(size)
        except ValueError:
            {handler}
            return
        if word not in STOP and size >= self.least:
            yield word, double(size) * WEIGHTS[0]
"""
TEXT = b"b,1\na,1\nb,2\nb,x\nb,3\na,4\n"


def steps_of(source):
    return [("map_record", defined(source)["Job"]().map)]


@pytest.mark.parametrize(
    "handler",
    [
        "STOP.add('b')",
        "STOP.clear(); STOP.add('b')",
        "WEIGHTS[0] = 1.0",
        "self.least = 4",
        "Job.least = 4",
        "globals()['STOP'] = set()",
        "double.__defaults__ = (3,)",
        "double.__code__ = (lambda size, factor: 0).__code__",
    ],
)
def test_the_records_after_a_handler_that_changes_a_value_run_in_cpython(handler):
    source = MAPPER.format(handler=handler)
    assert compared(steps_of(source), TEXT, "utf-8", fresh_steps=steps_of(source))[1] == 3


@pytest.mark.parametrize("handler", ["pass", "self.errors = 1", "yield 'bad', 1"])
def test_the_machine_continues_after_a_handler_that_changes_nothing_that_it_reads(handler):
    assert compared(steps_of(MAPPER.format(handler=handler)), TEXT, "utf-8")[1] == 1


@pytest.mark.parametrize(
    "body",
    [
        "try:\n  return [(line, int(line) + len(ITEMS))]\n except ValueError:\n  pass\n ITEMS.append(1)\n return []",
        "items = ITEMS if line == 'x' else 0\n items += line[0] if items else 1\n return [(line, len(ITEMS))]",
    ],
)
def test_code_outside_a_handler_can_change_a_list_too(body):
    source = f"ITEMS = [0]\nclass Job:\n def map(self, line, ctx):\n  {body.replace('\n', '\n ')}"
    assert compared(steps_of(source), b"1\n2\nx\n3\n", "utf-8", fresh_steps=steps_of(source))[1] == 2


class ContentWords(mr.MapReduce):
    encoding = "utf-8"

    def __init__(self, make_collection):
        self.make_collection = make_collection

    def setup(self, ctx):
        self.stop = self.make_collection(["the"])

    def map(self, line, ctx):
        for word in line.split():
            if word not in self.stop:
                yield word, 1

    def reduce(self, word, counts, ctx):
        yield word, sum(counts)


class Summed(ContentWords):
    combine = ContentWords.reduce


class Forgetful(ContentWords):
    def combine(self, word, counts, ctx):
        self.stop.clear()
        yield word, sum(counts)


@pytest.fixture
def lines(tmp_path):
    (tmp_path / "in").write_text("the cat\nthe dog\nthe cat\n")
    return mr.read_text(tmp_path / "in", encoding="utf-8")


@pytest.mark.parametrize("job", [ContentWords, Summed])
@pytest.mark.parametrize(("make_collection", "translated"), [(set, 3), (list, 3), (dict.fromkeys, 0)])
def test_attributes_are_taken_after_setup(lines, job, make_collection, translated):
    counts = lines.map_reduce(job(make_collection))
    assert "[translated]" in counts.explain()
    assert "Python takes all records if setup() gives self.stop an unsupported value" in counts.explain()
    result = counts.run(executor=mr.Inline())
    assert (list(result.read()), result.used["records_translated"]) == ([("cat", 2), ("dog", 1)], translated)


def test_an_attribute_is_refused_beside_a_combiner_that_is_not_a_sum(lines):
    assert "self.stop, which the combiner could change" in lines.map_reduce(Forgetful(set)).explain()


@pytest.mark.parametrize(
    ("combiner", "is_refused"),
    [(operator.add, False), (lambda a, b: a + b, False), (max, False), (mr.Mean(), False), (lambda a, b: a * b, True)],
)
def test_a_set_is_refused_only_if_other_code_of_the_user_runs_in_the_task(lines, combiner, is_refused):
    stop = {"the"}
    text = lines.map(lambda line: (line in stop, 1)).reduce_by_key(combiner).explain()
    assert ("stop, a set that the combiner could change: use a frozenset" in text) == is_refused
    assert ("[translated]" in text) != is_refused


class Tagged(mr.MapReduce):
    def tag(self, line):
        return line

    def map(self, line, ctx):
        yield self.tag(line), 1

    def reduce(self, line, counts, ctx):
        yield line, max(counts)


class Partitioned(Tagged):
    def partition(self, key, partitions):
        self.tag = str.lower
        return 0


class Combined(Tagged):
    combine = Tagged.reduce


def test_a_method_is_refused_beside_a_partitioner_or_a_combiner_that_could_replace_it(lines):
    assert "[translated]" in lines.map_reduce(Tagged).explain()
    assert "self.tag, which the partitioner could change" in lines.map_reduce(Partitioned).explain()
    assert "self.tag, which the combiner could change" in lines.map_reduce(Combined).explain()


@pytest.mark.parametrize(("name", "is_translated"), [("MODE", False), ("FIXED", True)])
def test_a_variable_that_another_module_declares_global_is_refused_beside_a_combiner(
    lines, tmp_path, name, is_translated
):
    (tmp_path / "modes.py").write_text("MODE = FIXED = 'a'\ndef flip():\n global MODE\n MODE = 'b'\n")
    cell = defined(f"pair = lambda line: (modes.{name}, 1)")
    cell["modes"] = types.ModuleType("modes")
    vars(cell["modes"]).update(runpy.run_path(str(tmp_path / "modes.py")))
    text = lines.map(cell["pair"]).reduce_by_key(lambda a, b: a * b).explain()
    assert ("[translated]" in text, "modes.MODE, which a function declares" in text) == (
        is_translated,
        not is_translated,
    )
