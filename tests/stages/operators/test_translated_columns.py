"""A text column feeds a translated mapper, with the same results, counters and errors as without translation."""

import gzip
import json
import random
import re
from collections import Counter
from pathlib import Path

import pytest
from translated_mappers import defined

import mrcore as mr
from mrcore.engine.tracers import is_traced
from mrcore.errors import UserCodeError

pytestmark = pytest.mark.skipif(is_traced(), reason="nothing is translated under coverage")

ROWS = 3000  # several batches
README = (Path(__file__).parents[3] / "README.md").read_text()
WordCount = defined("import mrcore as mr\n" + re.search(r"(?s)class WordCount.*?\n\n\n", README)[0], "<readme>")[
    "WordCount"
]


class Positions(mr.MapReduce):
    combine = mr.Sum()

    def map(self, text, ctx):
        try:
            yield "total", int(text)
        except ValueError:
            ctx.counter("bad").add()
            yield "position", ctx.input.position


@pytest.fixture(scope="module")
def rows():
    draw = random.Random(1)
    words = ["The", "the", "\u039f\u0394\u039f\u03a3", "\u0130z", "a\nb", '"q"', "\u65e5\u672c", "\U0001f600"]
    texts = [" ".join(draw.choices(words, k=draw.choice((0, 1, 9, 9, 700)))) for _ in range(ROWS)]
    texts[7::100] = [None] * (ROWS // 100)
    texts[2000] = "long " * 60_000  # more than the machine takes
    return [{"id": number, "text": text, "meta": {"even": number % 2 == 0}} for number, text in enumerate(texts)]


def written(rows, folder, name):
    """Writes the rows with other libraries than mrcore, and returns their dataset."""
    path = folder / name
    if name.endswith(".parquet"):  # only pyarrow reads Brotli, as it reads all Arrow files
        table = pytest.importorskip("pyarrow").Table.from_pylist(rows)
        pytest.importorskip("pyarrow.parquet").write_table(table, path, row_group_size=1100, compression=path.stem)
        return mr.read_parquet(path)
    if name.endswith(".arrow"):
        pytest.importorskip("pyarrow.feather").write_feather(
            pytest.importorskip("pyarrow").Table.from_pylist(rows), path
        )
        return mr.read_ipc(path)
    text = "".join(f"{json.dumps(row)}\n" for row in rows).encode()
    path.write_bytes(gzip.compress(text, 1) if name.endswith(".gz") else text)
    return mr.read_jsonl(path)


def counts_of(rows):
    return Counter(word for row in rows for word in (row["text"] or "").lower().split())


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("name", "workers"),
    [
        ("in.jsonl", 0),
        ("in.jsonl.gz", 0),
        ("snappy.parquet", 0),
        ("brotli.parquet", 0),
        ("in.arrow", 0),
        ("in.jsonl", 2),
    ],
)
def test_the_class_of_the_readme_counts_the_words_of_a_column(rows, tmp_path, name, workers):
    counts = written(rows, tmp_path, name).field("text").map_reduce(WordCount)
    assert "field('text') [translated] ▸ map(WordCount.map) [translated]" in counts.explain()
    result = counts.run(executor=mr.Local(workers) if workers else mr.Inline(), split="256KiB")
    assert dict(result.read()) == counts_of(rows)
    assert (result.used["records_translated"], result.used["records_fallback"]) == (ROWS - 1, 1)


@pytest.mark.parametrize("name", ["in.jsonl", "snappy.parquet", "brotli.parquet"])
def test_native_steps_may_come_before_the_column(rows, tmp_path, name, monkeypatch):
    selected = written(rows, tmp_path, name).filter(mr.col("id") % 3 == 0).select(body=mr.col("text"))
    results = []
    for setting in "01":
        monkeypatch.setenv("MRCORE_TRANSLATE", setting)
        counts = selected.field("body").flat_map(str.split).map(str.lower).count()
        results.append(counts.write_tsv(f"{tmp_path}/{setting}/", executor=mr.Inline()))
    plain, translated = results
    assert Path(translated.outputs[0]).read_bytes() == Path(plain.outputs[0]).read_bytes()
    assert translated.counters == plain.counters
    assert dict(translated.read()) == counts_of(rows[::3])
    assert (translated.used["records_translated"], translated.used["records_fallback"]) == (ROWS // 3, 0)


@pytest.mark.parametrize("name", ["in.jsonl", "snappy.parquet", "brotli.parquet", "in.arrow"])
def test_the_column_may_be_the_only_one(tmp_path, name):
    texts = written([{"text": "a b"}, {"text": None}, {"text": "b"}], tmp_path, name).field("text")
    result = texts.map_reduce(WordCount).run(executor=mr.Inline())
    assert (dict(result.read()), result.used["records_translated"]) == ({"a": 1, "b": 2}, 3)


def test_a_nested_field_must_be_selected_as_a_column(tmp_path):
    table = written([{"page": {"text": "a b"}}], tmp_path, "in.jsonl")
    assert "make it a column first, with select(" in table.field("page.text").map_reduce(WordCount).explain()
    result = table.select(text=mr.col("page.text")).field("text").map_reduce(WordCount).run(executor=mr.Inline())
    assert (dict(result.read()), result.used["records_translated"]) == ({"a": 1, "b": 1}, 1)


def test_a_filter_may_read_a_nested_field(rows, tmp_path):
    even = written(rows, tmp_path, "in.jsonl").filter(mr.col("meta.even"))
    result = even.field("text").map_reduce(WordCount).run(executor=mr.Inline())
    assert dict(result.read()) == counts_of(rows[::2])
    assert result.used["records_fallback"] == 1


@pytest.mark.parametrize("name", ["in.jsonl", "snappy.parquet", "brotli.parquet"])
def test_errors_and_skipped_records_name_the_same_rows(tmp_path, name, monkeypatch):
    numbers = [{"id": number, "text": "x" if number % 1000 == 700 else str(number)} for number in range(ROWS)]
    numbers[5]["text"] = None
    texts = written(numbers, tmp_path, name).filter(mr.col("id") != 3).field("text")
    total = texts.map(defined("pair = lambda text: ('total', int(text))")["pair"]).reduce_by_key(mr.Sum())
    outcomes = []
    for setting in "01":
        monkeypatch.setenv("MRCORE_TRANSLATE", setting)
        with pytest.raises(UserCodeError, match="invalid literal") as caught:
            total.collect(mr.Inline())
        skipping = total.write_tsv(f"{tmp_path}/{setting}/", executor=mr.Local(1, skip_bad=3))
        handling = texts.map_reduce(Positions).run(executor=mr.Inline())
        log = (tmp_path / f"{setting}.report" / "_skipped.jsonl").read_text()
        outcomes.append((str(caught.value), log, [(list(run.read()), run.counters) for run in (skipping, handling)]))
    assert outcomes[0] == outcomes[1]
    assert list(skipping.read()) == [("total", sum(range(ROWS)) - 3 - 5 - 700 - 1700 - 2700)]
    assert (skipping.used["records_fallback"], handling.used["records_fallback"]) == (0, 3)


def test_explain_says_why_the_functions_on_a_table_are_not_translated(rows, tmp_path):
    table = written(rows[:5], tmp_path, "in.jsonl")
    assert (
        "not translated: field('id') is not a column of type string"
        in table.field("id").map_reduce(Positions).explain()
    )
    assert "pass them one text column with field()" in table.map(lambda row: row["text"]).count().explain()


def test_a_job_on_a_table_runs_in_python_if_the_setting_is_invalid(tmp_path, monkeypatch):
    monkeypatch.setenv("MRCORE_TRANSLATE", "off")
    counted = written([{"text": "a b a"}], tmp_path, "in.jsonl").field("text").map_reduce(WordCount)
    assert dict(counted.collect(mr.Inline())) == {"a": 2, "b": 1}
    assert "not translated: MRCORE_TRANSLATE is 'off': set it to 0" in counted.explain()
