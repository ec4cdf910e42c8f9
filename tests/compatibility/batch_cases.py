"""Batch jobs whose output, history and interrupted work the fixtures hold. Add cases, and change none."""

from tests.compatibility.archives import write_input

TEXTS = {f"text/{n}.txt": f"to be or not to be\nword{n} b\u00e4r tab\\t {'x ' * n}\n" for n in range(5)}
SALES = "shop,day,amount,price\n" + "".join(
    f"{'abc'[number % 3]},2026-03-0{1 + number % 2},{number * 7 % 23},{number / 4}\n" for number in range(12)
)
GAPS = {f"gaps/{number}.csv": f"shop,ms\na,{ms}\nb,1{number}\n" for number, ms in enumerate([9, "NA", 100, 25, 30])}
JOBS = '''\
import mrcore as mr


class Typed(mr.MapReduce):
    encoding = "utf-8"

    def map(self, record, ctx):
        if "word0" in record:
            ctx.log("found word0")
            print("printed word0")
            yield from [("a\\tb\\\\", 1), ("b", "x"), ("c", {1}), ("d", [1, None]), ("e", 2.5), ("f", b"\\xff")]

    def reduce(self, key, values, ctx):
        yield key, next(iter(values))


def with_length(word):
    return word, len(word)


def swapped(pair):
    return pair[1], pair[0].decode()


def as_row(pair):
    return {"letters": pair[0], "first": pair[1]}


def as_pair(row):
    return row["first"], row["letters"]


def two_stages(inputs):
    letters = mr.read_text(inputs).words().map(with_length).reduce_by_key(mr.Sum())
    return letters.map(swapped).reduce_by_key(mr.Min())


def text_then_rows(inputs):
    return two_stages(inputs).map(as_row).group_by("first").agg(letters=mr.sum("letters")).map(as_pair)
'''
TYPED = [("a\tb\\", 1), ("b", "x"), ("c", {1}), ("d", [1, None]), ("e", 2.5), ("f", b"\xff")]
"""What ``Typed`` yields."""

OUTPUTS = {
    "wordcount": "wordcount text -R 2",
    "ngrams": "ngrams -n 2 text",
    "index": "index --counts text",
    "typed": "run jobs.py:Typed text",
    "two-stages": "run jobs.py:two_stages text -R 2",
}
ROW_OUTPUTS = {  # 0.1.0 had no rows
    "aggregate": "aggregate sales.csv --by shop --agg count,sum:amount",
    **{form: f"convert sales.csv --to {form}" for form in ("csv", "jsonl", "parquet", "arrow")},
    "folders-csv": "convert sales.csv --to csv --partition-by shop",
    "folders-parquet": "convert sales.csv --to parquet --partition-by day --partition-by shop",
    "skipped": "convert faulty.csv --to csv --skip-bad 1",
}

SMALL_TASKS = "--split file -j 1 --speculation off -q"
INTERRUPTED = {
    "in-map": ("wordcount text -R 3", r"p0\.0\.3\.\d+"),
    "in-reduce": ("wordcount text -R 3", r"p0\.1\.1\.\d+"),
    "in-commit": ("wordcount text -R 3", r"part-00001"),
    "index": ("index text -R 3", r"p0\.0\.3\.\d+"),
    "functions": ("run jobs.py:two_stages text -R 3", r"p1\.1\.1\.\d+"),
}
"""Commands, and the file at which each is killed: ``pSTEP.STAGE.TASK.ATTEMPT``, or a part of the output."""
INTERRUPTED_ROWS = {
    "rows": ("aggregate gaps --by shop --agg min:ms -R 3", r"p0\.1\.1\.\d+"),
    "rows-in-commit": ("aggregate gaps --by shop --agg min:ms -R 3", r"part-00002"),
    "text-then-rows": ("run jobs.py:text_then_rows text -R 3", r"p2\.1\.1\.\d+"),
}


def datasets():
    """Returns what a client may pickle into a bundle. No function travels as bytecode, so any Python loads them."""
    import mrcore as mr
    from mrcore import col

    words, sales = mr.read_text("text", encoding="utf-8").words(lower=True), mr.read_csv("sales.csv")
    totals = sales.where(col("shop").is_in(["a", "b"]) & (col("amount") > 3)).group_by("shop").agg(n=mr.sum("price"))
    days = sales.with_time("day").window(mr.Tumbling("1d"))
    return {
        "top": words.count().top(3), "functions": words.map(str.upper).key_by(len).reduce_by_key(mr.TopK(2)),
        "join": sales.with_columns(half=col("amount") / 2).join(totals, on="shop").sort_by("amount").limit(3),
        "windows": days.agg(n=mr.count(), median=mr.median("price")), "items": mr.from_items([1, 1]).distinct(),
        "extracted": mr.read_text("text", encoding="utf-8").extract(r"word(?P<n>\d)", {"n": int}).sample(0.9, 1),
    }  # fmt: skip


def write_inputs(folder):
    for name, content in {**TEXTS, **GAPS, "sales.csv": SALES, "faulty.csv": SALES + "a,b\n", "jobs.py": JOBS}.items():
        write_input(folder / name, content)
