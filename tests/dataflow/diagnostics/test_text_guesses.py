"""Lines that users of PySpark, mrjob and plain Python would guess for text jobs work, or name the form that does."""

import collections
import dataclasses
import operator
import pickle
import re
import sys

import cloudpickle
import pytest

import mrcore as mr
from mrcore.dataflow import executors, running
from mrcore.dataflow.diagnostics import text_remedies

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests

COUNTS = "[('blue', 1), ('green', 1), ('red', 3)]"


def mapper(line):
    for word in line.split():
        yield word, 1


def reducer(word, ones):
    yield word, sum(ones)


class WordCount(mr.MapReduce):
    def map(self, line, ctx):
        return mapper(line)

    def reduce(self, word, ones, ctx):
        return reducer(word, ones)


class WithMapperAndReducer(mr.MapReduce):
    def mapper(self, _, line):
        yield line, 1

    def reducer(self, word, ones):
        yield word, sum(ones)


class MapTakesKeyAndLine(WordCount):
    def map(self, _, line):
        return mapper(line)


class IncrementsCounter(WordCount):
    def map(self, line, ctx):
        self.increment_counter("group", "lines", 1)


class ReduceLacksContext(WordCount):
    def reduce(self, word, ones):
        return reducer(word, ones)


def job(**methods):
    return type("Job", (mr.MapReduce,), methods)


@pytest.fixture
def names(tmp_path, monkeypatch):
    """What the lines may use. Jobs run in this process unless they ask for workers."""
    local_of = executors.local_of
    for module in (executors, running):
        monkeypatch.setattr(module, "local_of", lambda executor: local_of(executor or mr.Inline()))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.txt").write_text("red green red\nblue red\n")
    lines = mr.read_text("a.txt", encoding="utf-8")
    words = lines.flat_map(str.split)
    pairs = words.map(lambda word: (word, 1))
    datasets = {"lines": lines, "words": words, "pairs": pairs, "counts": pairs.reduce_by_key(operator.add)}
    return globals() | datasets | {"path": "a.txt", "out": "out", "collections": collections}


GUESSES = [
    ("mr.textFile(path).count()", "mr.read_text(path, encoding='utf-8')"),
    ("mr.SparkContext().textFile(path)", "mr.read_text(path)"),
    ('mr.parallelize(["a b", "c"]).collect()', "mr.from_items("),
    ("lines.flatMap(lambda line: line.split()).collect()", "flat_map(f)"),
    ('mr.read_text(path).flat_map(lambda line: line.split(" ")).collect()', "encoding='utf-8'"),
    ("pairs.reduceByKey(operator.add).collect()", "reduce_by_key(f)"),
    ("pairs.group_by_key().map_values(len).collect()", COUNTS),
    ("counts.sort_by(lambda pair: pair[1], ascending=False).take(2)", "descending=True"),
    ("counts.takeOrdered(2, key=lambda pair: -pair[1])", "bottom(n, key=f)"),
    ("words.count_by_value()", "dict(dataset.count().collect())"),
    ("counts.collectAsMap()", "dict(dataset.collect())"),
    ("counts.saveAsTextFile(out)", "write_text(path)"),
    ("words.map(len).reduce(operator.add)", "18"),
    ("lines.zipWithIndex().collect()", "with_index()"),
    ('type("Count", (mr.MRJob,), {})', "a class from mr.MapReduce"),
    ("mr.run(WithMapperAndReducer, path, out)", "map(self, record, ctx)"),
    ("WordCount.run()", "mr.run(WordCount, inputs, output)"),
    pytest.param("mr.run(WordCount, path, out, workers=2)", "3 records", marks=pytest.mark.slow),
    ('mr.run(WordCount(), input=path, output=out, memory="1GB")', "inputs=path"),
    ("mr.run(MapTakesKeyAndLine, path, out)", "map(self, record, ctx)"),
    ("mr.run(IncrementsCounter, path, out)", "ctx.counter('name').add(1)"),
    ("mr.map_reduce(path, mapper, reducer)", "flat_map(mapper).group_by_key()"),
    ("mr.read_text(path).flat_map(str.split).collect()", "encoding='utf-8'"),
    ('mr.read_text(path).filter(lambda line: "red" in line).count()', "size()"),
    ('mr.read_text(path).flat_map(lambda line: re.findall(r"\\w+", line)).collect()', "encoding='utf-8'"),
    ("mr.read_lines(path).count()", "mr.read_text(path)"),
    ("collections.Counter(words).most_common(2)", "collect()"),
    ("dict(counts)", "dict(dataset.collect())"),
    ("len(lines)", "size()"),
    pytest.param("counts.write_text(out, workers=2)", "3 records", marks=pytest.mark.slow),
    ("mr.wordcount(path)", "mr.read_text(path).words().count()"),
    ("mr.read(path).collect()", "mr.read_text(path, encoding='utf-8')"),
    ('mr.from_iterable(["a b"]).collect()', "mr.from_items("),
    ('mr.Dataset(["a b", "c"]).map(len).collect()', "mr.from_items("),
    ('mr.read_text(path, "utf-8").collect()', "encoding='utf-8')"),
    ("lines.split().count().collect()", "flat_map(lambda text: text.split())"),
    ("lines.lower().words().collect()", "map(lambda text: text.lower("),
    ('lines.grep("blue").collect()', "filter(re.compile(pattern).search)"),
    ("words.most_common(2)", "top(10)"),
    ("counts.items()", "collect()"),
    ("counts.save(out)", "write_tsv(path)"),
    ("counts.map(lambda word, n: (n, word)).collect()", "lambda pair: f(*pair)"),
    ("counts.filter(lambda pair: pair[1] > 1).keys().collect()", "['red']"),
    ("pairs.reduce_by_key(sum).collect()", "lambda a, b: a + b"),
    ("pairs.reduce_by_key(lambda word, ones: sum(ones)).collect()", "group_by_key().map_values(f)"),
    ("pairs.sum_by_key().collect()", "reduce_by_key(mr.Sum())"),
    ("words.group_by(len).map_values(list).collect()", "key_by(f).group_by_key()"),
    ("counts.sorted(key=lambda pair: pair[1])", "sort(key=f)"),
    ("lines.skip(1).collect()", "with_index().filter("),
    ("words.collect(n_jobs=2)", "workers=4"),
    ("mr.run(mapper, reducer, path)", "a class derived from mr.MapReduce"),
    ("mr.run(mapper=mapper, reducer=reducer, inputs=path)", "flat_map(mapper).group_by_key()"),
    ("mr.run(WordCount, lines)", "dataset.map_reduce(WordCount)"),
    ('mr.run(WordCount, path, encoding="utf-8")', "in the job's class"),
    ("mr.run(WordCount, path, out, num_reducers=2)", "reducers=4"),
    ("mr.run(WordCount, path).collect()", "result.read()"),
    ("'red' in words", "filter(lambda x: x == 'red').size() > 0"),
    ("'red' in counts", "filter(lambda x: x[0] == 'red').size() > 0"),
    ("'a' in mr.from_dict({'a': [1]})", "'a' in dataset.columns"),
    ("counts['red']", "dict(dataset.collect())['red']"),
    ("mr.read_text(path).words().count()[b'red']", "dict(dataset.collect())[b'red']"),
    ("counts['value'].to_list()", "[1, 1, 3]"),
    ("lines.words().count()['word'].collect()", "dataset['column'].to_list()"),
    ("counts[counts['value'] > 1].collect()", "[{'key': 'red', 'value': 3}]"),
    ("counts[pairs.reduce_by_key(max)['value'] > 1]", "another dataset"),
    ("pairs.group_by_key().sum()", "map_values(sum)"),
    ("pairs.group_by_key().mean()", "map_values(statistics.mean)"),
    ("pairs.group_by_key().count()", "map_values(len)"),
    ("mr.run(WordCount, ['Red is a colour.', 'blue'])", "mr.from_items(lines)"),
    ("mr.read_text(['red green']).collect()", "mr.from_items(lines)"),
    ("mr.read_text('a.txt,a.txt').collect()", "as a list"),
    ("mr.run(WordCount, path)['red']", "result.read()"),
    ("mr.run(job(map=lambda self, line, ctx: [(ctx.filename, 1)]), path)", "ctx.input.file"),
    ("mr.Local(processes=2)", "mr.Local(workers=4)"),
    ("mr.Cluster(host='a')", "it takes coordinator"),
    ("mr.run(job(map=lambda self, _, line: re.findall('a', line)), path)", "map(self, record, ctx)"),
    ("mr.run(job(map=lambda self, _, line: [('chars', len(line))]), path)", "map(self, record, ctx)"),
    ("mr.run(job(map=lambda self, line: [(line, 1)]), path)", "map(self, record, ctx)"),
    ("lines.map_reduce(mapper, reducer).collect()", "flat_map(mapper).group_by_key()"),
    ("mr.run(ReduceLacksContext, path)", "write reduce(self, key, values, ctx)"),
    ("mr.run(job(map=lambda self, line, ctx: ctx.emit(line, 1)), path)", "yield key, value"),
    ("mr.run(job(map=WordCount.map, reduce=lambda self, word, ones, ctx: sum(ones)), path)", "yield"),
    ("words.count('red')", "filter(lambda x: x == 'red').size()"),
    ("lines.filter(None)", "filter(bool)"),
    ("lines.words(min_length=3)", "len(word) >= 3"),
    ("mr.read_text(path, path)", "read_text([path, other]"),
    ("mr.read_text(path, header=True)", "filter()"),
    ("counts.to_dict()", "dict(dataset.collect())"),
    ("counts.show(workers=2)", "executor=mr.Local(workers=...)"),
]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("guess", "answer"), GUESSES)
def test_a_guess_works_or_names_the_form_that_does(names, guess, answer):
    try:
        printed = str(eval(guess, names))
    except (mr.MrcoreError, AttributeError, TypeError) as error:
        printed = str(error)
    assert answer in printed


@pytest.mark.parametrize("remedy", [text for text in text_remedies.OF_ELEMENTS.values() if "NAME" not in text])
def test_the_named_forms_run(names, remedy):
    dataset = names["counts" if re.search(r"pair|reduce_by|dict", remedy) else "lines"]
    for number, code in enumerate(re.findall(r"write ([^;]+)", remedy)):
        subject = names["lines"] if code.startswith("write_text") else dataset
        known = names | {"dataset": subject, "other": subject, "f": len, "pattern": "red", "path": f"out{number}"}
        result = eval(code if "dataset." in code else f"dataset.{code}", known)
        assert not isinstance(result, mr.Dataset) or result.collect()


def test_a_job_keeps_a_run_method_of_its_own():
    class Launcher:
        def run(self):
            return "launched"

    class Job(WordCount, Launcher):
        pass

    assert Job().run() == "launched"
    assert not hasattr(WordCount(), "run") and "run" not in dir(WordCount())
    assert dataclasses.make_dataclass("Job", ["run", "day"], bases=(WordCount,))(1, 2).run == 1


def test_only_a_script_that_iterates_over_a_result_gets_a_note(names, capsys):
    result = mr.run(WordCount, "a.txt")
    script = {"__name__": "__main__", "result": result, "pickle": pickle}
    exec("result._asdict(), result._replace(id=''), pickle.dumps(result), list(result.read())", script)
    assert not capsys.readouterr().err
    assert eval("list(result)", script) == list(result._asdict().values())
    assert "dict(result.read())" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "remedy"),
    [("lines.map(lambda line: mr.context().offset)", "comes last"), ("mr.read_text('my book.txt')", "from_items")],
)
def test_other_mistakes_get_no_misleading_remedy(names, line, remedy):
    with pytest.raises(mr.MrcoreError) as raised:
        eval(line, names).collect()
    assert remedy not in str(raised.value)


def test_editors_see_all_methods_and_start_no_job(names):
    for name in (
        "sum",
        "mean",
        "median",
        "min",
        "max",
        "std",
        "var",
        "item",
        "is_empty",
        "n_unique",
        "reverse",
        "height",
    ):
        assert getattr(mr.Dataset, name).__doc__
    assert {"sum", "height", "shape"} & set(dir(names["lines"])) == {"sum"}
