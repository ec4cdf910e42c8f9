"""Batch jobs whose output, history and interrupted work the fixtures hold. Add cases, and change none."""

import datetime
import json
import random
from decimal import Decimal

from tests.compatibility.archives import write_input

TEXTS = {f"text/{n}.txt": f"to be or not to be\nword{n} b\u00e4r tab\\t {'x ' * n}\n" for n in range(5)}
SALES = "shop,day,amount,price\n" + "".join(
    f"{'abc'[number % 3]},2026-03-0{1 + number % 2},{number * 7 % 23},{number / 4}\n" for number in range(12)
)
GAPS = {f"gaps/{number}.csv": f"shop,ms\na,{ms}\nb,1{number}\n" for number, ms in enumerate([9, "NA", 100, 25, 30])}
JOBS = """\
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
"""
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

# ---- since 0.10.0: compressed output, sorts, joins, corpus jobs and benchmarks ---------------------

CITIES = {"a": "Oslo", "b": "Lima", "c": "Pune"}
TABLE_JOBS = """\
import enum

import mrcore as mr


class Size(enum.Enum):
    SHORT = 2
    LONG = 3


UNIT = "letters"


def with_size(word):
    return UNIT, Size.SHORT.value if len(word) <= Size.SHORT.value else Size.LONG.value


def sizes(inputs):
    return mr.read_text(inputs).words().map(with_size).reduce_by_key(mr.Sum())


def by_city(inputs):
    joined = mr.read_csv(inputs).join(mr.read_csv("shops.csv"), on="shop")
    return joined.group_by("city").agg(amount=mr.sum("amount"))


def windows(inputs):
    days = mr.read_csv(inputs).with_time("day").window(mr.Sessions("1h"))
    return days.group_by("shop").agg(amount=mr.sum("amount"))
"""


def _prose(seed, sentences, words):
    """Returns a line for each sentence."""
    draw = random.Random(seed)
    lines = [" ".join(f"w{int(draw.random() * 9000)}" for _ in range(words)) + "." for _ in range(sentences)]
    return "\n".join(lines)


def _khmer(seed):
    draw = random.Random(seed)
    return "".join(chr(0x1780 + int(draw.random() * 33)) for _ in range(200))


DOCUMENTS = {
    "long": _prose(1, sentences=10, words=10),
    "copy": _prose(1, sentences=10, words=10),
    "near-copy": _prose(1, sentences=10, words=10) + " more.",
    "four-sentences": _prose(2, sentences=4, words=8),  # the limits of the preset c4 decide about this one and the next
    "short-lines": _prose(3, sentences=6, words=4),
    "khmer": _khmer(4),  # 0.10.0 takes each of these for one word
    "khmer-near-copy": _khmer(4) + "\u1780",
    "quoting": _prose(5, sentences=6, words=15),
}
DOCUMENT_LINES = [json.dumps({"id": name, "text": text}) + "\n" for name, text in DOCUMENTS.items()]
EXAMPLE = {"question": DOCUMENTS["quoting"].splitlines()[2], "answer": "yes"}
NEWER_INPUTS = {
    "tables.py": TABLE_JOBS,
    "shops.csv": "shop,city\n" + "".join(f"{shop},{city}\n" for shop, city in CITIES.items()),
    **{f"crawl/{number}.jsonl": "".join(DOCUMENT_LINES[2 * number : 2 * number + 2]) for number in range(4)},
    **{f"khmer/{number}.txt": DOCUMENTS[name] + "\n" for number, name in enumerate(["khmer", "khmer-near-copy"])},
    "examples.jsonl": json.dumps(EXAMPLE) + "\n",
}
SORT = "sort " + " ".join(TEXTS)
DECONTAMINATE = "decontaminate crawl --against examples.jsonl --against-field question,answer"
COMPRESSIONS = ("gzip", "zstd", "bzip2", "xz", "lz4")
NEWER_OUTPUTS = {
    **{f"csv-{name}": f"convert sales.csv --to csv --output-compression {name}" for name in COMPRESSIONS},
    "sorted": f"{SORT} --reducers 2",
    "dedup": "dedup crawl",
    "dedup-gzip": "dedup --near crawl --output-compression gzip",
    "decontaminate": DECONTAMINATE,
    "shuffle": "shuffle crawl --seed 1 -R 2",
}
BENCH = "bench -j 1 --repeat 1 -o {} {} -- wordcount text"
NEWER_INTERRUPTED = {
    "sort": (f"{SORT} --reducers 3", r"p0\.1\.1\.\d+"),
    "enum": ("run tables.py:sizes text -R 3", r"p0\.1\.1\.\d+"),
    "sessions": ("run tables.py:windows sales.csv -R 3", r"p1\.0\.1\.\d+"),
    "broadcast-join": ("run tables.py:by_city sales.csv -R 3", r"p3\.1\.1\.\d+"),
    "shuffled-join": ("join sales.csv shops.csv --on shop --how outer -R 3", r"p0\.1\.1\.\d+"),
    "dedup": ("dedup crawl", r"p2\.0\.2\.\d+"),
    "dedup-in-commit": ("dedup crawl", r"2\.jsonl"),
    "near-dedup": ("dedup --near crawl", r"p5\.0\.2\.\d+"),
    "near-dedup-of-text": ("dedup --near khmer", r"1\.txt"),
    "quality": ("quality --rules c4 crawl", r"3\.jsonl"),
    "decontaminate": (DECONTAMINATE, r"3\.jsonl"),
}


def datasets():
    """Returns what a client may pickle into a bundle. No function travels as bytecode, so any Python loads them."""
    import mrcore as mr
    from mrcore import col

    words = mr.read_text("text", encoding="utf-8").words(lower=True)
    sales = mr.read_csv("sales.csv")
    totals = sales.where(col("shop").is_in(["a", "b"]) & (col("amount") > 3)).group_by("shop").agg(n=mr.sum("price"))
    days = sales.with_time("day").window(mr.Tumbling("1d"))
    return {
        "top": words.count().top(3),
        "functions": words.map(str.upper).key_by(len).reduce_by_key(mr.TopK(2)),
        "join": sales.with_columns(half=col("amount") / 2).join(totals, on="shop").sort_by("amount").limit(3),
        "windows": days.agg(n=mr.count(), median=mr.median("price")),
        "items": mr.from_items([1, 1]).distinct(),
        "extracted": mr.read_text("text", encoding="utf-8").extract(r"word(?P<n>\d)", {"n": int}).sample(0.9, 1),
    }


def write_newer_inputs(folder):
    for name, content in NEWER_INPUTS.items():
        write_input(folder / name, content)


def write_inputs(folder):
    for name, content in {**TEXTS, **GAPS, "sales.csv": SALES, "faulty.csv": SALES + "a,b\n", "jobs.py": JOBS}.items():
        write_input(folder / name, content)


# ---- since 0.11.0: dates, times and Decimals as keys ------------------------------------------------

NOON = datetime.datetime(2026, 3, 1, 12, tzinfo=datetime.UTC)
TYPED_KEYS = {
    "date": [NOON.date(), None],
    "datetime": [NOON, None],
    "time": [NOON.time(), None],
    "decimal": [Decimal("-2.5"), None],
    "repr": [("a", NOON, None), ("b", None, datetime.timedelta(1)), None],
}
"""Keys in their order, by the type of their column."""


# ---- since 0.11.0: Hadoop Streaming, classes, pairs, more corpus jobs, and rules that were corrected later ----

CLASS_JOBS = """\
import collections

import mrcore as mr

counts = collections.Counter()


class Longest(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line, ctx):
        for word in line.split():
            yield word[0], word

    def reduce(self, key, words, ctx):
        yield key, max(sorted(words), key=len)


class CountsInGlobal(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, line, ctx):
        counts.update(line.split())
        return ()

    def teardown(self, ctx):
        return counts.items()


def with_one(word):
    return word, 1


def has_values(pair):
    return any(pair[1])


def ones(inputs):
    return mr.read_text(inputs, encoding="utf-8").words().map(with_one)


def partly_read_groups(inputs):
    return ones(inputs).group_by_key().filter(has_values).map_values(sum)


def joined_pairs(inputs):
    return ones(inputs).reduce_by_key(mr.Sum()).join(ones(inputs).reduce_by_key(mr.Max()))


def paragraphs(inputs):
    return mr.read_text(inputs, encoding="utf-8", delimiter="\\n\\n").map(len).map(with_one).reduce_by_key(mr.Sum())


def lowered_words(inputs):
    words = mr.read_text(inputs, encoding="utf-8").words(tokenizer="unicode", lower=True)
    return words.map(with_one).reduce_by_key(mr.Sum())


def total_of(row):
    return row["shop"], str(row["price"] * 2)


def doubled_prices(inputs):
    return mr.read_csv(inputs).map(total_of).reduce_by_key(mr.Max())


def running_totals(inputs):
    return mr.read_csv(inputs).with_columns(total=mr.col("cost").cum_sum().over("shop", order_by="ts"))


def lengths(texts):
    return [len(text) for text in texts]
"""
ORDERS = """\
ts,shop,price,cost,delay
2026-03-0{day}T08:00:00,a,2.50,10.50,9
2026-03-0{day}T11:30:00,b,2.7,1200,NA
2026-03-0{day}T15:00:00,c,12,0.25,100
2026-03-0{day}T16:00:00,a,2.7,3.5,
"""
TOKENS = ("?", "Write", "to", "about", "<|endoftext|>")
TOKENIZER = {
    "version": "1.0",
    "added_tokens": [
        {
            "id": 4,
            "content": TOKENS[4],
            "special": True,
            "normalized": False,
            "single_word": False,
            "lstrip": False,
            "rstrip": False,
        }
    ],
    "pre_tokenizer": {"type": "WhitespaceSplit"},
    "model": {"type": "WordLevel", "vocab": {token: index for index, token in enumerate(TOKENS)}, "unk_token": "?"},
}


def _page(number):
    text = f"Write to ann{number}@example.org about logo@2x.png"
    return json.dumps({"id": number, "url": f"https://site{number % 2}.example/{number}", "text": text}) + "\n"


def _warc_record(number, kind, content_type, block):
    return (
        f"WARC/1.0\r\nWARC-Type: {kind}\r\nWARC-Target-URI: https://example.org/{number}\r\n"
        f"WARC-Date: 2026-03-01T12:00:00Z\r\nWARC-Record-ID: <urn:uuid:{number}>\r\n"
        f"Content-Type: {content_type}\r\nContent-Length: {len(block)}\r\n\r\n{block}\r\n\r\n"
    )


def _response(number):
    """Returns a page that 0.11.0 decodes as UTF-16, because of its meta tag."""
    page = f'<html><head><meta charset="utf-16"></head><body><p>The page has the number {number}.</p></body></html>'
    page += " " * (len(page) % 2)
    block = f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n{page}"
    return _warc_record(number, "response", "application/http; msgtype=response", block)


INPUTS_OF_0_11 = {
    "classes.py": CLASS_JOBS,
    "tokenizer.json": json.dumps(TOKENIZER),
    "statuses.csv": "page,200,404,500\n/home,10,1,0\n/help,7,0,2\n",
    "domains.txt": "site1.example\n",
    "staged/.hive-staging_hive_1/-ext-10000/000000_0": "rain sun rain\n",
}
for _number in range(4):
    INPUTS_OF_0_11 |= {
        f"orders/{_number}.csv": ORDERS.format(day=_number + 1),
        f"cities/{_number}.txt": f"İzmir izmir İSKELE Iskele word{_number}\n",
        f"stories/{_number}.txt": f"One paragraph\r\nof two lines.\r\n\r\nThe story has the number {_number}.\r\n",
        f"staged/00000{_number}_0": "rain sun rain\n",
        f"pages/{_number}.jsonl": _page(_number),
        f"wet/{_number}.warc.wet": _warc_record(_number, "conversion", "text/plain", f"The text of page {_number}."),
        f"warc/{_number}.warc": _response(_number),
    }
HADOOP = "streaming -input text -mapper cat -reducer uniq -numReduceTasks 3"
OUTPUTS_OF_0_11 = {
    "hadoop": HADOOP,
    "extract": "extract wet",
    "block": "block --domains domains.txt pages",
    "mask": "mask pages",
    "megatron": "tokenize --tokenizer tokenizer.json --no-eos --to megatron pages",
    "npy": "tokenize --tokenizer tokenizer.json --eos '<|endoftext|>' --to npy pages",
    "mix": "mix pages=1 --tokens 24 --tokenizer tokenizer.json",
}
IN_MAP = r"p0\.0\.3\.\d+"
IN_REDUCE = r"p0\.1\.1\.\d+"
INTERRUPTED_OF_0_11 = {
    "hadoop-in-map": (HADOOP, IN_MAP),
    "hadoop-in-reduce": (HADOOP, IN_REDUCE),
    "class": ("run classes.py:Longest text -R 3", IN_REDUCE),
    "joined-pairs": ("run classes.py:joined_pairs text -R 3", r"p3\.1\.1\.\d+"),
    "ngrams": ("ngrams -n 2 text -R 3", IN_REDUCE),
    "sorted-rows": ("convert orders --sort cost", r"p0\.1\.0\.\d+"),
    "window-function": ("run classes.py:running_totals orders -R 3", r"p2\.0\.1\.\d+"),
    "shuffle": ("shuffle crawl --seed 1 -R 3", r"p1\.0\.1\.\d+"),
    "extract": (OUTPUTS_OF_0_11["extract"], IN_MAP),
    "block": (OUTPUTS_OF_0_11["block"], IN_MAP),
    "score": ("score classes.py:lengths --column length pages", r"p1\.0\.2\.\d+"),
    "tokenize": (OUTPUTS_OF_0_11["megatron"], r"p2\.0\.0\.\d+"),
    "mix": (OUTPUTS_OF_0_11["mix"], r"p4\.0\.2\.\d+"),
}
INTERRUPTED_RULES = {
    "prices-as-keys": ("aggregate orders --by price --agg count -R 3", IN_MAP),
    "prices-in-functions": ("run classes.py:doubled_prices orders -R 3", IN_MAP),
    "prices-copied": ("convert orders --to csv", IN_MAP),
    "markers-is-null": ("aggregate orders --where 'delay is null' --by shop --agg count -R 3", IN_MAP),
    "markers-parquet": ("convert orders --select shop,delay --to parquet", IN_MAP),
    "times-filter": ("aggregate orders --where \"ts >= '2026-03-01 12:00'\" --by shop --agg count -R 3", IN_MAP),
    "header-of-statuses": ("convert statuses.csv --to jsonl", "part-00000"),
    "dotted-capital-words": ("wordcount --lower --tokenizer unicode cities -R 3", IN_MAP),
    "dotted-capital-index": ("index --lower --tokenizer unicode cities -R 3", IN_REDUCE),
    "dotted-capital-pairs": ("run classes.py:lowered_words cities -R 3", IN_MAP),
    "paragraphs": ("run classes.py:paragraphs stories -R 3", IN_MAP),
    "staging-folder": ("wordcount staged -R 3", IN_MAP),
    "counts-in-global": ("run classes.py:CountsInGlobal text -R 3", IN_MAP),
    "partly-read-groups": ("run classes.py:partly_read_groups text -R 3", r"p0\.1\.2\.\d+"),
    "mask": (OUTPUTS_OF_0_11["mask"], IN_MAP),
    "meta-charset": ("extract warc", IN_MAP),
}
"""Jobs whose results were corrected after 0.11.0. Each is killed when finished tasks have the earlier result."""
LIBRARIES = {
    "tokenize": ("tokenizers",),
    "mix": ("tokenizers",),
    "extract": ("fastwarc",),
    "meta-charset": ("fastwarc", "resiliparse"),
}
"""What interrupted jobs need beyond the extra ``test``."""


def write_inputs_of_0_11(folder):
    for name, content in INPUTS_OF_0_11.items():
        write_input(folder / name, content)


# ---- since 0.12.0: the remaining kinds of stages, chains of corpus steps, skipped records and translated mappers ----

JOBS_OF_0_12 = """\
import mrcore as mr


class Spending(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + row["cost"]
        yield {"shop": key, "spent": ctx.state}


def spending(inputs):
    orders = mr.read_csv(inputs).with_time("ts")
    return orders.group_by("shop").process(Spending(), schema="shop string, spent float")


def with_rates(inputs):
    orders = mr.read_csv(inputs).select("ts", "shop").with_time("ts")
    return orders.join_asof(mr.read_csv("rates.csv").with_time("ts"), on="ts", by="shop").select("shop", "rate")


def without_banner(text):
    return None if text == "Accept cookies" else text.removeprefix("Accept cookies ")


def lengths(texts):
    return [len(text) for text in texts]


def cleaned(inputs):
    return mr.read_jsonl(inputs).rewrite(without_banner).dedup().score(lengths, column="length", min=5)


def parsed(line):
    name, number = line.split()
    return name, int(number)


def totals(inputs):
    return mr.read_text(inputs, encoding="utf-8").map(parsed).reduce_by_key(mr.Sum())


class Words(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line, ctx):
        for word in line.split():
            yield word, 1

    def reduce(self, word, ones, ctx):
        yield word, len(list(ones))


class SummedWords(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, line, ctx):
        for word in line.split():
            yield word, 1
"""
POSTS = {
    "first": "The first post.",
    "banner": "Accept cookies",
    "second": "Accept cookies The second post.",
    "short": "Hi",
    "copy-of-first": "Accept cookies The first post.",
    "third": "The third post.",
    "copy-of-second": "The second post.",
    "fourth": "Accept cookies The last post.",
}
POST_LINES = [json.dumps({"id": name, "text": text}) + "\n" for name, text in POSTS.items()]
READINGS = ("a 1\nb one\nb 2\n", "a 10\nb 20\n", "a 100\nb two\nb 200\nnothing\n", "a 1000\nb three\nb 2000\n")
"""``parsed`` raises at four lines."""
REPEATED_LINES = 5_000
INPUTS_OF_0_12 = {
    "kinds.py": JOBS_OF_0_12,
    "rates.csv": "ts,shop,rate\n2026-03-01T00:00:00,a,1\n2026-03-02T12:00:00,a,2\n2026-03-03T00:00:00,b,3\n",
}
for _number in range(4):
    INPUTS_OF_0_12 |= {
        f"posts/{_number}.jsonl": "".join(POST_LINES[2 * _number : 2 * _number + 2]),
        f"readings/{_number}.txt": READINGS[_number],
        f"repeated/{_number}.txt": "to be or not to be\n" * REPEATED_LINES,
    }
SKIPPING = "run kinds.py:totals readings -R 3 --skip-bad 4"
CORPUS_CHAIN = "run kinds.py:cleaned posts --like-input"
INTERRUPTED_OF_0_12 = {
    "process-in-map": ("run kinds.py:spending orders", IN_MAP),
    "process-in-write": ("run kinds.py:spending orders", r"p1\.0\.0\.\d+"),
    "asof-join": ("run kinds.py:with_rates orders", r"p2\.0\.0\.\d+"),
    "chain-in-score": (CORPUS_CHAIN, r"p3\.0\.2\.\d+"),
    "chain-in-write": (CORPUS_CHAIN, r"p4\.0\.2\.\d+"),
    "skipped-in-map": (SKIPPING, r"p0\.0\.2\.3"),  # the task has skipped one line, and has failed once at another
    "skipped-in-reduce": (SKIPPING, IN_REDUCE),
    "counted-ones": ("run kinds.py:Words repeated -R 3", IN_MAP),
    "translated-mapper": ("run kinds.py:SummedWords repeated -R 3", IN_MAP),
}


def write_inputs_of_0_12(folder):
    for name, content in INPUTS_OF_0_12.items():
        write_input(folder / name, content)
