"""Programs whose rows several workers make, for the tests of their order at a sink."""

import datetime
import json
import random

import mrcore as mr

SCHEMA = {"ts": "int", "user": "string", "v": "int"}
USERS = [None, "", "a", "a b", "ab", 'q"\n', "é", *[f"user {number}" for number in range(9)]]


def events(count, seed=0, disorder_ms=0):
    """Returns rows as lists. About four have each time."""
    draw = random.Random(seed)
    return [[100 + n // 4 - draw.randint(0, disorder_ms), draw.choice(USERS), n] for n in range(count)]


def append_events(folder, rows, partitions=3):
    folder.mkdir(exist_ok=True)
    for partition in range(partitions):
        lines = [json.dumps(dict(zip(SCHEMA, row, strict=True))) + "\n" for row in rows[partition::partitions]]
        with open(folder / f"{partition}.jsonl", "a") as file:
            file.write("".join(lines))


def timed(path):
    return mr.read_jsonl(path, schema=SCHEMA, follow=True).with_time("ts", unit="ms", disorder="2ms")


class Echo(mr.KeyedProcess):
    """Yields rows at once and from timers, which it sets in the past, the present and the future."""

    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) * 3 % 1009 + row["v"]  # which depends on the order of the calls
        ctx.set_timer("echo", ctx.time + datetime.timedelta(milliseconds=row["v"] % 4 - 1))
        for copy in range(row["v"] % 3):
            yield {"user": row["user"], "v": ctx.state + copy}

    def on_timer(self, key, name, ctx):
        yield {"user": name, "v": ctx.state}


def processed(rows, key="user"):
    return rows.group_by(key).process(Echo(), schema="user string, v int")


def windows(rows, kind=None, key="user", **options):
    return rows.window(kind or mr.Tumbling("5ms"), **options).group_by(key).agg(v=mr.sum("v"))


def joined(rows, how):
    return rows.join(rows.filter(mr.col("v") % 3 == 0), on="user", how=how, before="3ms", after="4ms")


def fanned(rows):
    """Makes several rows of one, under other keys."""
    copies = rows.flat_map(lambda row: [{"user": f"u{n % 3}", "v": row["v"] + n} for n in range(row["v"] % 6)])
    return copies.named(user=str, v=int)


FINAL = {
    "tumbling": windows,
    "sliding": lambda rows: windows(rows, mr.Sliding("7ms", every="3ms")),
    "sessions": lambda rows: windows(rows, mr.Sessions("2ms")),
    "process": processed,
    "outer join": lambda rows: joined(rows, "outer"),
    "as-of join": lambda rows: rows.join_asof(rows.filter(mr.col("v") % 3 == 0), on="ts", by="user"),
    "fan-out in a chain": lambda rows: processed(fanned(joined(rows, "inner"))),
}
"""Their rows have a column ``v``, and one order wherever the epochs are cut."""
