"""Runs the main jobs on the inputs of compare.py, which are in the current folder: ``jobs.py OUTPUT WORKERS``.

They share one driver, because an emulated Python takes seconds to start.
"""

import operator
import platform
import sys

import mrcore as mr
from mrcore.cli.main import main

COMMANDS = {
    "whitespace": "wordcount text",
    "ascii": "wordcount --tokenizer ascii --lower text",
    "unicode": "wordcount --tokenizer unicode --lower text",
    "one-class": r"wordcount --tokenizer regex:\b\w\w+\b --lower text",
    "pattern": r"wordcount --tokenizer regex:[a-z]+(?:'[a-z]+)?|\d+ text",
    "words-of-json": "wordcount --tokenizer unicode --field text --output-compression gzip docs",
    "top": "top 100 text",
    "ngrams": "ngrams -n 1-3 --tokenizer unicode -R 3 text",
    "index": "index --counts text",
    "sort": "sort -u text/0.txt text/1.txt",
    "sort-by-keys": "sort -t, -k1,1f -k2,2nr -k3,3g rows.csv",
    "join": "join --on key --how left rows.csv names.csv",
    "dedup": "dedup docs",
    "near-dedup": "dedup --near --output-compression zstd docs",
    "dedup-of-lines": "dedup --of lines --normalize docs",
    "quality": "quality --mark quality --set stop_words=off --set max_word_length=off docs",
}


class Lengths(mr.MapReduce):
    def map(self, record, ctx):
        for word in record.split():
            yield word[:2], [len(word) / 7, {"line": len(record)}]

    def reduce(self, key, values, ctx):
        values = list(values)
        yield key, (sum(value[0] for value in values), values[-1])


def datasets():
    """Yields the name of an output, and the method that writes it."""
    pairs = mr.read_text("text").flat_map(lambda line: [(word, 1) for word in line.split()])
    counts = pairs.reduce_by_key(operator.add)
    yield "python-sums", counts.write_text
    yield "python-join", counts.join(counts.map(lambda pair: (pair[0][:3], pair[1] / 3))).write_text
    yield "corpus", mr.read_jsonl("docs").rewrite(str.casefold).mask().shuffle(1).write_like
    yield "json.jsonl.gz", mr.read_jsonl("docs").with_columns(lower=mr.col("text").lower()).write_jsonl
    x = mr.col("x")
    y = mr.col("y")
    for name in "rows", "extremes":
        rows = mr.read_csv(f"{name}.csv", types={"x": "float", "y": "float"})
        rows = rows.with_columns(z=x * y + x, ratio=x / y, rounded=x.round(2), root=y.sqrt())
        groups = rows.group_by("key").agg(
            sum=mr.sum("z"), mean=mr.mean("x"), std=mr.std("x"), least=mr.min("ratio"), median=mr.median("y")
        )
        yield f"groups-of-{name}", groups.write_csv
        yield f"sorted-{name}", rows.sort("z").write_csv
        if name == "rows":  # Parquet keeps the sign bit of a computed NaN, which the processor chooses
            yield "parquet", rows.write_parquet


def run_jobs(output, workers):
    print(f"jobs on {platform.machine()} with -j {workers}", flush=True)
    for name, command in COMMANDS.items():
        status = main([*command.split(), "--quiet", "--split", "100K", "-j", str(workers), "-o", f"{output}/{name}"])
        assert status == 0, command
    executor = mr.Local(workers=workers)
    mr.run(Lengths(), "text", f"{output}/python-class", split="100K", executor=executor)
    for name, write in datasets():
        write(f"{output}/{name}", split="100K", executor=executor)


if __name__ == "__main__":
    run_jobs(sys.argv[1], int(sys.argv[2]))
