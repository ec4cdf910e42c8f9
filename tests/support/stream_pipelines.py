"""Inputs, keyed functions and runners for the tests of stream pipelines; the answers are in pipelines_reference.py.

A *program* takes the timed datasets of the sources ``a`` and ``b``, or of ``a`` alone, and returns a dataset.
"""

import datetime
import inspect
import json
import random

import pipelines_reference as reference
from watched_streams import until

import mrcore as mr

DISORDER_MS = 50
SCHEMA = {"ts": int, "k": str, "v": int}
RESULTS = "k string, what string, at int, v int"


def ms(count):
    return datetime.timedelta(milliseconds=count)


def result(key, what, ctx, value):
    """Returns a row with the columns of ``RESULTS``."""
    return {"k": key, "what": what, "at": (ctx.time - reference.EPOCH) // ms(1), "v": value}


class Checksum(mr.KeyedProcess):
    """Each result depends on all earlier rows of its key, and on their order."""

    def on_row(self, key, row, ctx):
        ctx.state = ((ctx.state or 0) * 31 + (row["v"] or 0)) % 1_000_003
        yield result(key, "row", ctx, ctx.state)


class Quiet(mr.KeyedProcess):
    """Collects the values of a key in a list that it changes in place, until no row has come for 60 ms."""

    def on_row(self, key, row, ctx):
        if ctx.state is None:
            ctx.state = []
        ctx.state.append(row["v"])
        ctx.set_timer("quiet", ctx.time + ms(60))

    def on_timer(self, key, name, ctx):
        yield result(key, name, ctx, sum(place * value for place, value in enumerate(ctx.state, 1)))
        ctx.state = None


class Periodic(mr.KeyedProcess):
    """Gives the number of a key's rows every 100 ms, without end."""

    def on_row(self, key, row, ctx):
        if ctx.state is None:
            ctx.set_timer("tick", ctx.time + ms(100))
        ctx.state = (ctx.state or 0) + 1

    def on_timer(self, key, name, ctx):
        ctx.set_timer(name, ctx.time + ms(100))
        return result(key, name, ctx, ctx.state)


class ManyTimers(mr.KeyedProcess):
    """Sets, moves and cancels up to 40 timers of a key: in the past, at the time of the row, and in the future."""

    def on_row(self, key, row, ctx):
        draw = random.Random(row["v"])
        ctx.state = ((ctx.state or 0) * 31 + row["v"]) % 1_000_003
        for _ in range(3):
            ctx.set_timer(f"t{draw.randrange(40)}", ctx.time + ms(draw.choice([-500, -10, 0, 10, 30, 900, 2000, 3000])))
        ctx.cancel_timer(f"t{draw.randrange(40)}")

    def on_timer(self, key, name, ctx):
        ctx.state = (ctx.state * 31 + int(name[1:])) % 1_000_003
        return [result(key, name, ctx, ctx.state)]


def random_rows(draw, count, keys=5):
    """Returns a partition. Its times are multiples of 10 ms, so many are equal, or exactly at a bound.

    Some rows are late, some are repeated, and some have no key. The second one is never late, because the first
    row of a file advances the watermark only when the next one has confirmed it.
    """
    rows = []
    now = 1000
    while len(rows) < count:
        now += draw.choice([0, 10, 10, 20, 40, 200 if draw.random() < 0.2 else 0])
        behind = (
            draw.choice([60, 70, 400]) if draw.random() < 0.08 and len(rows) > 1 else draw.choice([0, 0, 10, 30, 50])
        )
        key = None if draw.random() < 0.07 else f"k{draw.randrange(keys)}"
        rows += [{"ts": now - behind, "k": key, "v": draw.randrange(100_000)}] * (2 if draw.random() < 0.05 else 1)
    return rows[:count]


def random_sources(seed, count=60, partitions=2, keys=5):
    draw = random.Random(seed)
    return {name: [random_rows(draw, count, keys) for _ in range(partitions)] for name in "ab"}


def rows(*triples):
    return [{"ts": ts, "k": key, "v": value} for ts, key, value in triples]


def sources_of(program, sources):
    """Returns the sources for which a program has parameters."""
    return {name: sources[name] for name in "ab" if name in inspect.signature(program).parameters}


def expected(answer, sources):
    """Returns the rows of a reference, which takes the events of each source that are not late."""
    events = [reference.split_late(partitions, DISORDER_MS)[0] for partitions in sources_of(answer, sources).values()]
    return reference.rows_of(answer(*events))


class Inputs:
    """A folder of JSON lines for each source, with a file for each partition. The files are empty at first."""

    def __init__(self, folder, sources, schemas=None):
        self.folder = folder
        self.schemas = dict.fromkeys(sources, SCHEMA) | (schemas or {})
        self.written = 0  # whole lines
        self.left = {}
        for name, partitions in sources.items():
            (folder / name).mkdir(parents=True)
            for number, partition in enumerate(partitions):
                path = folder / name / f"{number}.jsonl"
                path.touch()
                self.left[path] = "".join(json.dumps(row) + "\n" for row in partition)
        self.sizes = {path: len(text) for path, text in self.left.items()}

    def append(self, path, size=None):
        """Writes the next bytes of a file, which may end within a line."""
        piece = self.left[path][:size]
        self.left[path] = self.left[path][len(piece) :]
        self.written += piece.count("\n")
        with open(path, "a") as file:
            file.write(piece)

    def grow(self, draw, share):
        """Writes up to a share of one of the files that are not whole yet."""
        if paths := [path for path, text in self.left.items() if text]:
            path = draw.choice(paths)
            self.append(path, 1 + int(draw.random() * share * self.sizes[path]))

    def finish(self):
        for path in self.left:
            self.append(path)
        return self

    def timed(self, *, follow):
        """Returns the sources. They name each file, because one in a folder ends when no writer has it open."""
        return [
            timed(mr.read_jsonl(sorted((self.folder / name).iterdir()), schema=schema, follow=follow))
            for name, schema in self.schemas.items()
        ]


def timed(dataset):
    return dataset.with_time("ts", unit="ms", disorder=f"{DISORDER_MS}ms")


def start(folder, dataset, workers=1, memory=None, **options):
    """Starts a stream that writes a dataset to ``out``, or a dict of datasets to the folders of their names."""
    datasets = dataset if isinstance(dataset, dict) else {"out": dataset}
    sinks = [one.write_jsonl(folder / name, run=False) for name, one in datasets.items()]
    executor = mr.Local(workers=workers, **({"memory": memory} if memory else {}))
    return mr.submit(sinks, state=folder / "state", executor=executor, **{"sync": "none", "epoch": "0s", **options})


def catch_up(stream, count):
    """Waits until the stream has read so many rows, and has published what they give."""
    until(lambda: stream.cut() and sum(one.rows_read for one in stream.stream.partitions) >= count)
    stream.cut()


def parts(out):
    return sorted([*out.glob("epoch-*/part-*"), *out.glob("part-*")])


def published(out):
    return [json.loads(line) for path in parts(out) for line in path.read_text().splitlines()]


def streamed(inputs, program, seed=0, workers=(1,), pieces=8):
    """Runs a stream while its files grow, once for each number of workers, and drains it. Returns its result."""
    draw = random.Random(seed)
    share = 2 * len(inputs.left) / (pieces * len(workers))
    for number, count in enumerate(workers, 1):
        stream = start(inputs.folder, program(*inputs.timed(follow=True)), count)
        try:
            for _ in range(pieces):
                inputs.grow(draw, share)
                catch_up(stream, inputs.written)
            if number == len(workers):
                inputs.finish()
                stream.drain()
        finally:
            ended = stream.stop()
    return ended


def check(folder, program, wanted, sources, schemas=None, **how):
    """Asserts that a batch job and a stream give the wanted rows. Returns the result of the stream."""
    sources = sources_of(program, sources)
    whole = Inputs(folder / "batch", sources, schemas).finish()
    assert reference.lines(program(*whole.timed(follow=False)).collect(mr.Inline())) == reference.lines(wanted), "batch"
    ended = streamed(Inputs(folder, sources, schemas), program, **how)
    assert reference.lines(published(folder / "out")) == reference.lines(wanted), "stream"
    return ended


def compare(folder, program, answer, seed=1, **how):
    """The same for random input and the rows of a reference."""
    sources = random_sources(seed)
    wanted = expected(answer, sources)
    assert wanted
    return check(folder, program, wanted, sources, seed=seed, **how)


def totals(dataset, windows, by=("k",)):
    """Returns what the windows of the reference do."""
    windowed = dataset.window(windows)
    groups = (windowed.group_by(*by) if by else windowed).agg(n=mr.count(), v=mr.sum("v"))
    return groups.select(*by, "n", "v", start=mr.col("window_start").dt.epoch("ms"))


def processed(dataset, function, **options):
    return dataset.group_by("k").process(function, schema=RESULTS, **options)
