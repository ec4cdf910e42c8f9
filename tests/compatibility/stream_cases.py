"""Streams with each operator, source and end, and their input in three parts.

A release reads the first part and is stopped, which leaves a snapshot. It reads the second and is killed, which leaves
epochs to replay. Today's code then has to read the third, and come to the rows that the release itself came to.
Windows, sessions, keys and repeated events reach across the parts, so the rows are only right if the state was read.

Fixtures hold these programs as text: add cases, and change none.
"""

import csv
import datetime
import decimal
import io
import json
import socket
import time
from pathlib import Path
from typing import NamedTuple

import mrcore as mr
from mrcore import col

SECONDS = ([1, 3, 2, 8, 11, 14, 13, 22], [24, 19, 27, 31, 4, 33, 36], [35, 38, 29, 41, 12, 47, 64, 66])
USERS = ("ann", "bob", "cy", "ann", "dee")
COLUMNS = ("ts", "id", "user", "n", "price", "page")
SCHEMA = "ts timestamp, id int, user string, n int, price float, page string"

MERGED_ROWS = 40  # an epoch each; 32 epochs are merged


def events(part):
    first = sum(map(len, SECONDS[:part]))
    return [
        (
            f"2026-03-02T10:{second // 60:02}:{second % 60:02}",
            number - (3 if number % 4 == 0 else 0),
            USERS[number % 5],
            number * 7 % 11,
            number / 4 + 0.125,
            f"/p/{number % 3}",
        )
        for number, second in enumerate(SECONDS[part], first)
    ]


def lines(part, delimiter=",", header=True):
    rows = ([COLUMNS] if header else []) + events(part)
    return "".join(delimiter.join(map(str, row)) + "\n" for row in rows)


def numbers(part):
    """Returns rows without a header. 0.10.0 takes the first one for it, with the names ann, 0 and 0.125."""
    return "".join(f"{user},{n},{price}\n" for _, _, user, n, price, _ in events(part))


def german(part):
    """Returns an export with a title, comments, semicolons, decimal commas, and dots between thousands.

    0.10.0 reads the stock ``1.200`` as 1200 because of the prices, and skips the comment that looks like a row.
    """
    head = "Umsatz im Fr\u00fchjahr\n\nts;user;price;stock\n" if part == 0 else ""
    rows = [f"{ts};{user};{n + 1}.{n:03},25;1.{n % 10}00\n" for ts, _, user, n, *_ in events(part)]
    rows.insert(2, "# Kasse gewechselt\n")
    if part == 2:
        rows.insert(4, "#2026-03-02T10:00:40;eve;9,5;2.000\n")
    return head + "".join(rows)


def texts_with_corrected_rules(part):
    """Returns a part of each input that 0.11.0 reads in one way, and later releases in another."""
    prices = ("2.50", "2.7", "12")
    delays = ("9", "NA", "100", "", "25")
    cities = ("İzmir", "izmir", "İSKELE", "Iskele")
    heads = {
        "orders.csv": "ts,id,user,n,price,share,cost,delay\n",
        "statuses.csv": "page,200,404,500\n",
        "titled.csv": "Harbour Office,,,,,,\nInspection trips,,,,,,\nPeriod: first quarter,,,,,,\n"
        "Team,Date,Port,Purpose,Vehicle,Guests,Cost\nNorth,none,,,,,\n",
        "commented.csv": "# Exported by the shop, in March\nuser,page\n",
        "cities.log": "",
    }
    texts = {name: head if part == 0 else "" for name, head in heads.items()}
    for index, (ts, number, user, n, _, page) in enumerate(events(part)):
        share = "33.3333333333333333" if index % 2 else "12.5"
        texts["orders.csv"] += f"{ts},{number},{user},{n},{prices[index % 3]},{share},{n}.50,{delays[index % 5]}\n"
        texts["statuses.csv"] += f"{page},{n},{index % 2},{index % 3}\n"
        texts["titled.csv"] += f"{user},{n + 1}-Jan,Kiel,Cranes,n/a,n/a,EUR {n}\n"
        texts["commented.csv"] += f"{user},{page}\n"
        texts["cities.log"] += f"{cities[index % 4]} {user}\n"
    texts[f"table/00000{part}_0"] = lines(part, " ", header=False)
    if part == 0:
        texts["table/.hive-staging_hive_1/-ext-10000/000000_0"] = "staged words\n"
    return texts


def append_part(part):
    """Appends a part of the events to each input in the current folder."""
    odd = "".join(
        f"{ts},{user},3.1{'0' * (n % 2)},{'NA' if n < 2 else n**3},{ts.replace('T', ' ')}.5\n"
        for ts, _, user, n, *_ in events(part)
    )  # which later releases read in another way
    texts = {
        "in.csv": lines(part, header=not part),
        "other.csv": lines(part, header=not part),
        "in.ssv": lines(part, ";", header=False),
        "in.tsv": lines(part, "\t", header=not part),
        "in.log": lines(part, " ", header=False),
        f"days/{part}.csv": lines(part),
        "in.jsonl": "".join(json.dumps(dict(zip(COLUMNS, row, strict=True))) + "\n" for row in events(part)),
        "semicolons.csv": lines(part, ";", header=not part),
        "odd.csv": ("ts,user,version,ms,at\n" if not part else "") + odd,
        "odd.jsonl": "".join(json.dumps({"user": {"name": row[2]}, "tags": [row[3]]}) + "\n" for row in events(part)),
        "numbers.csv": numbers(part),
        "german.csv": german(part),
        "teams.csv": ("user,team\nann,red\nbob,blue\ncy,red\n", "", "dee,green\n")[part],
    }
    for name, text in (texts | texts_with_corrected_rules(part)).items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        with open(name, "a", encoding="utf-8") as file:
            file.write(text)


def send_part(part):
    """Sends all events up to the end of a part that the stream says it lacks."""
    wanted = "".join(lines(each, header=False) for each in range(part + 1)).splitlines(keepends=True)
    with socket.socket(socket.AF_UNIX) as sender:
        while sender.connect_ex("in.sock"):
            time.sleep(0.01)
        with sender.makefile("rw") as text:
            print("mrcore-resume till-7", file=text, flush=True)
            known = int(text.readline())
            assert known == len(wanted) - len(SECONDS[part])
            print(*wanted[known:], sep="", end="", file=text, flush=True)
            while int(text.readline()) < len(wanted):
                pass


def rows(name="in.csv", **options):
    return mr.read_csv(name, follow=True, **options)


def text(**options):
    return mr.read_text("in.log", follow=True, **options)


def same(row):
    return row


def twice(row):
    return [row, row]


def is_busy(row):
    return row["rows"] > 1


def user_and_n(line):
    return line.split()[2], int(line.split()[3])


def note_epoch(epoch, elements):
    Path("out/epoch-0").mkdir(parents=True, exist_ok=True)
    written = "".join(json.dumps([word.decode(), count]) + "\n" for word, count in elements)
    Path(f"out/epoch-0/part-{epoch:05}.jsonl").write_text(written)


def totals(groups):
    return groups.agg(
        rows=mr.count(),
        n=mr.sum("n"),
        price=mr.sum("price"),
        mean=mr.mean("price"),
        least=mr.min("page"),
        most=mr.max("n"),
        var=mr.var("price"),
        corr=mr.corr("n", "price"),
        first=mr.first("page"),
        last=mr.last("n"),
        top=mr.top_k("n", 2),
    )


def series(groups):
    return groups.agg(
        median=mr.median("n"),
        about=mr.quantile("price", 0.9, approx=True),
        pages=mr.distinct("page"),
        ids=mr.distinct("id", approx=True),
        all=mr.collect("n"),
    )


def odd_series(groups):
    return groups.agg(least=mr.min("ms"), most=mr.max("version"), kinds=mr.distinct("version"), last=mr.last("at"))


def by_user(source, windows=None, **options):
    return source.with_time("ts").window(windows or mr.Tumbling("20s"), **options).group_by("user")


def sums(timed, size, aggregate):
    return timed.window(mr.Tumbling(size)).agg(n=aggregate)


def once(source):
    return source.with_time("ts", disorder="10s").distinct("id", within="1m")


def expressions(source):
    page = col("page")
    n = col("n")
    ts = col("ts").timestamp()
    kept = source.where(n.is_in(range(40)) & ~col("user").is_in(["eve", "o'hara"]) & (n.between(1, 9) | page.is_null()))
    return kept.with_columns(half=n / 2, rest=(n * 3 - 1) % 4, whole=-n // 2).select(
        "id",
        "half",
        "rest",
        "whole",
        size=mr.when(n > 5).then("large").when(n > 2).then("fair").otherwise(None),
        name=col("user").upper().lower().strip().replace("n", "m").substr(1, 2),
        length=page.length(),
        number=page.split_part("/", 3).cast(int),
        text=n.cast(str),
        found=page.like("/p%") & page.contains("p") & page.starts_with("/") & ~page.ends_with("2"),
        price=mr.coalesce(col("price").round(1).abs(), mr.lit(0.5)),
        day=ts.date(),
        again=ts.cast(str).timestamp(),
        clock=ts.year() + ts.month() + ts.day() + ts.hour() + ts.minute() + ts.second(),
        is_late=ts >= datetime.datetime(2026, 3, 2, 10, 0, 30),
        next=ts.date() + 1,
        is_new=ts.date() != datetime.date(2026, 1, 1),
        cents=mr.lit(decimal.Decimal("1.50")),
    )


def out(dataset, form="csv", path="out"):
    return [getattr(dataset, f"write_{form}")(path, run=False)]


def windows_and_late_rows():
    windows = rows().with_time("ts", disorder="2s").window(mr.Tumbling("10s"))
    return out(totals(windows.group_by("user"))) + out(windows.late(), "jsonl", "out-late")


def listened(**where):
    return out(totals(by_user(mr.listen("unix:in.sock", format="csv", schema=SCHEMA, **where))))


class Case(NamedTuple):
    """A stream. Of its rows with the same first ``key`` values, the last one counts; 0: all count."""

    ends: object
    key: int = 0
    workers: int = 1  # for the first two parts
    is_sent: bool = False


LOG = r"(?P<ts>\S+) \S+ (?P<user>\w+) (?P<n>\d+)"
GIVEN = {"delimiter": ";", "quote": "'", "header": COLUMNS, "nulls": ["/p/1"], "types": {"n": float, "ts": "string"}}
CASES = {
    "tumbling": Case(lambda: out(totals(by_user(rows())))),
    "tumbling-series": Case(lambda: out(series(by_user(rows())), "jsonl")),
    "tumbling-days": Case(lambda: out(totals(by_user(rows(), mr.Tumbling("1d", zone="UTC"))))),
    "sliding": Case(lambda: out(totals(by_user(rows(), mr.Sliding("30s", every="10s"))), "parquet")),
    "grace": Case(lambda: out(totals(by_user(rows(), grace="1m", early="1h"))), 3),
    "never-late": Case(lambda: out(sums(rows().with_time("ts", disorder=None), "20s", mr.sum("n")))),
    "numbers-as-times": Case(
        lambda: out(sums(rows().with_time("id", unit="s", future="1m", idle="1h"), "9s", mr.count()))
    ),
    "sessions": Case(lambda: out(totals(by_user(rows(), mr.Sessions("16s"))), "ipc")),
    "sessions-series": Case(lambda: out(series(by_user(rows(), mr.Sessions("16s"))), "jsonl")),
    "sessions-grace": Case(lambda: out(by_user(rows(), mr.Sessions("1m"), grace="1m").agg(n=mr.sum("n")), "jsonl"), 3),
    "sessions-late": Case(lambda: out(by_user(rows(), mr.Sessions("2s")).late())),
    "late-rows": Case(windows_and_late_rows),
    "function-behind": Case(lambda: out(totals(by_user(rows())).filter(is_busy), "jsonl")),
    "python-windows": Case(lambda: out(totals(by_user(rows().map(same))), "jsonl")),
    "python-sliding": Case(lambda: out(series(by_user(rows().map(same), mr.Sliding("30s", every="10s"))), "jsonl")),
    "python-sessions": Case(lambda: out(totals(by_user(rows().map(same), mr.Sessions("16s"))), "jsonl")),
    "python-dedup": Case(lambda: out(totals(once(rows().map(same)).window(mr.Tumbling("20s"))), "jsonl")),
    "extracted": Case(lambda: out(by_user(text(encoding="utf-8").extract(LOG, {"n": int})).agg(n=mr.sum("n")))),
    "counts": Case(lambda: out(text().words(tokenizer="ascii", lower=True).count(min_count=2).changes(), "tsv"), 1),
    "ngrams": Case(lambda: out(text().ngrams(2, tokenizer="unicode").count().changes(every="1s"), "tsv"), 1),
    "groups": Case(lambda: out(totals(rows().group_by("user")).changes()), 1),
    "groups-series": Case(lambda: out(series(rows().group_by("user")).changes(), "jsonl"), 1),
    "groups-dedup": Case(lambda: out(totals(once(rows()).group_by("user")).changes()), 1),
    "python-groups": Case(lambda: out(series(once(rows()).group_by("user")).changes(), "jsonl"), 1),
    "pairs": Case(lambda: out(text().map(user_and_n).reduce_by_key(mr.Sum()).changes(), "tsv"), 1),
    "pairs-mean": Case(lambda: out(text().map(user_and_n).reduce_by_key(mr.Mean()).changes(), "tsv"), 1),
    "distinct": Case(lambda: out(rows().field("user").distinct().changes(), "jsonl")),
    "passing-rows": Case(lambda: out(expressions(rows()))),
    "python-passing": Case(
        lambda: out(expressions(rows().map(same)).with_columns(end=col("name").extract("(.)$")), "jsonl")
    ),
    "dedup": Case(lambda: out(once(rows()), "tsv")),
    "windows-dedup": Case(lambda: out(totals(once(rows()).window(mr.Tumbling("20s"))))),
    "jsonl": Case(lambda: out(totals(by_user(mr.read_jsonl("in.jsonl", follow=True))))),
    "tsv": Case(lambda: out(totals(by_user(rows("in.tsv"))))),
    "given-dialect": Case(lambda: out(totals(by_user(rows("in.ssv", **GIVEN))))),
    "one-column": Case(lambda: out(rows("semicolons.csv").map(str), "jsonl")),
    "odd-rows": Case(lambda: out(rows("odd.csv").where(col("ms") != "NA"))),
    "odd-python-rows": Case(lambda: out(rows("odd.csv").map(same), "jsonl")),
    "odd-groups": Case(lambda: out(rows("odd.csv").group_by("version").agg(n=mr.min("ms")).changes()), 1),
    "odd-series": Case(lambda: out(odd_series(rows("odd.csv").group_by("version")).changes(), "jsonl"), 1),
    "odd-dedup": Case(
        lambda: out(odd_series(rows("odd.csv").with_time("at").distinct("ts", within="1m").group_by("user")).changes()),
        1,
    ),
    "odd-windows": Case(lambda: out(odd_series(by_user(rows("odd.csv"))).filter(bool), "jsonl")),
    "odd-python-windows": Case(lambda: out(odd_series(by_user(rows("odd.csv").filter(bool))), "jsonl")),
    "odd-json": Case(
        lambda: out(mr.read_jsonl("odd.jsonl", follow=True).group_by("user.name").agg(n=mr.count()).changes()), 1
    ),
    "folder": Case(lambda: out(totals(rows("days").group_by("user")).changes()), 1),
    "two-workers": Case(lambda: out(totals(by_user(rows(["in.csv", "other.csv"])))), workers=2),
    "for-each-epoch": Case(
        lambda: [text().words().count().changes().submit(mr.ForEachEpoch(note_epoch), run=False)], 1
    ),
    "spool": Case(lambda: listened(spool="spool"), is_sent=True),
    "kept-spool": Case(lambda: listened(keep="kept"), is_sent=True),
}

NEWER_CASES = {
    "detected-rows": Case(lambda: out(rows("german.csv"), "jsonl")),
    "detected-python-rows": Case(lambda: out(rows("german.csv").map(same), "jsonl")),
    "detected-windows": Case(lambda: out(by_user(rows("german.csv")).agg(p=mr.sum("price"), n=mr.sum("stock")))),
    "numeric-header-rows": Case(lambda: out(rows("numbers.csv"), "jsonl")),
    "numeric-header-python-rows": Case(lambda: out(rows("numbers.csv").map(str), "jsonl")),
    "numeric-header-groups": Case(
        lambda: out(rows("numbers.csv").group_by("ann").agg(n=mr.sum("0"), p=mr.sum("0.125")).changes(), "jsonl"), 1
    ),
    "typed-functions": Case(lambda: out(totals(by_user(rows().filter(bool))))),
    "added-rows": Case(lambda: out(series(by_user(rows().flat_map(twice))), "jsonl")),
    "months": Case(lambda: out(totals(by_user(rows(), mr.Tumbling("1mo"))))),
    "namespaces": Case(
        lambda: out(rows().select("id", col("page").str.extract(r"(\d)"), col("ts").timestamp().dt.weekday()), "jsonl")
    ),
}
"""Streams that 0.9.0 did not have."""


def visits():
    """Returns a function whose state and timers reach across the parts. Releases up to 0.10.0 lack its base class."""

    class Visits(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = [*(ctx.state or ()), row["id"]]
            ctx.set_timer("quiet", ctx.time + datetime.timedelta(seconds=15))

        def on_timer(self, key, name, ctx):
            yield {"user": key, "until": ctx.time.isoformat(), "ids": " ".join(map(str, ctx.state or ["expired"]))}
            ctx.state = None

    return Visits()


def timed(name="in.csv"):
    return rows(name).with_time("ts", disorder="10s")


def processed(source, **options):
    return source.group_by("user").process(visits(), schema="user string, until string, ids string", **options)


def close_in_time(how):
    joined = timed().join(timed("in.tsv"), on="user", how=how, before="25s", after="-1s", name="pairs")
    return out(joined.select("id", "user", "id_right", "page_right"), "jsonl")


def with_teams():
    return rows().join(mr.read_csv("teams.csv"), on="user", how="left")


def with_typed_key(line):
    user, number = user_and_n(line)
    day = datetime.date(2026, 3, 1 + number % 2)
    return None if number == 7 else (
        None if number == 3 else user,
        day,
        number > 5,
        decimal.Decimal(number % 2) / 2,
    ), number


GRAPH_CASES = {
    "process": Case(lambda: out(processed(timed(), name="visits"))),
    "process-ttl": Case(lambda: out(processed(timed(), ttl="8s")) + out(timed().late(), "jsonl", "out-late")),
    "process-two-workers": Case(lambda: out(processed(timed(["in.csv", "other.csv"]))), workers=2),
    "interval-join": Case(lambda: close_in_time("inner")),
    "outer-interval-join": Case(lambda: close_in_time("full")),
    "asof-join": Case(
        lambda: out(timed().join_asof(timed("in.tsv"), on="ts", by="user", allow_exact_matches=False), "jsonl")
    ),
    "table-join": Case(lambda: out(with_teams().select("id", "user", "team"))),
    "table-join-windows": Case(lambda: out(totals(by_user(with_teams().where(col("team").is_not_null()))))),
    "two-sources": Case(
        lambda: out(totals(timed().union(timed("in.tsv")).window(mr.Tumbling("20s")).group_by("user")))
    ),
    "window-after-window": Case(
        lambda: out(by_user(rows()).agg(n=mr.sum("n")).window(mr.Tumbling("1m")).agg(most=mr.max("n"), all=mr.sum("n")))
    ),
}
"""Streams that 0.10.0 did not have. Their rows do not depend on where the epochs end."""
KEY_CASES = {
    "pairs-typed-keys": Case(lambda: out(text().map(with_typed_key).reduce_by_key(mr.Sum()).changes(), "tsv"), 1),
}
"""Streams with keys that 0.10.0 refused."""


def appending_sink(kind):
    """Returns a user's sink, in which an epoch that is committed twice is there twice. 0.10.0 lacks its base class."""

    class Appending(mr.StreamSink):
        name = "appending"
        cursor_kind = kind

        def open(self, stream_id):
            self.cursor_path = Path(f"cursor-of-{stream_id}.json")
            return mr.SinkCursor(*json.loads(self.cursor_path.read_text())) if self.cursor_path.exists() else None

        def commit(self, epoch, previous, rows):
            folder = Path("out/epoch-0")
            folder.mkdir(parents=True, exist_ok=True)
            written = "".join(json.dumps(row, default=str) + "\n" for row in rows.dicts())
            (folder / f"part-{len(list(folder.iterdir())):05}.jsonl").write_text(written)
            if kind != "none":
                self.store_cursor(mr.SinkCursor(epoch, rows.checksum))

        def store_cursor(self, cursor):
            self.cursor_path.write_text(json.dumps(cursor))

    return Appending()


SINK_CASES = {
    "sink-with-cursor": Case(lambda: [rows().submit(appending_sink("durable"), run=False)]),
    "sink-with-expiring-cursor": Case(lambda: [rows().submit(appending_sink("expiring"), run=False)]),
    "sink-without-cursor": Case(lambda: [rows().submit(appending_sink("none"), run=False)]),
}
"""Streams that end in a user's own sink."""


def orders():
    return rows("orders.csv")


def with_total(row):
    return {"id": row["id"], "total": str(row["price"] * row["n"]), "share": repr(row["share"])}


def cities(**options):
    return mr.read_text("cities.log", follow=True, **options)


def counted(tokens):
    return out(tokens.count().changes(), "tsv")


def with_one(word):
    return word, 1


def late_orders(source):
    return source.where(col("ts") >= "2026-03-02 10:00:30").select("id", "ts")


def missing_delays(source):
    return source.where(col("delay").is_null()).select("id", "user")


RULE_CASES = {
    "prices-rows": Case(lambda: out(orders(), "jsonl")),
    "prices-csv": Case(lambda: out(orders())),
    "prices-in-functions": Case(lambda: out(orders().map(with_total), "jsonl")),
    "prices-as-keys": Case(lambda: out(orders().group_by("price").agg(n=mr.count()).changes()), 1),
    "markers-is-null": Case(lambda: out(missing_delays(orders()))),
    "markers-python-is-null": Case(lambda: out(missing_delays(orders().filter(bool)), "jsonl")),
    "markers-parquet": Case(lambda: out(orders().select("id", "delay"), "parquet")),
    "markers-windows": Case(
        lambda: out(by_user(orders().where(col("delay").is_not_null())).agg(n=mr.count(), most=mr.max("delay")))
    ),
    "times-filter": Case(lambda: out(late_orders(orders()))),
    "times-python-filter": Case(lambda: out(late_orders(orders().filter(bool)), "jsonl")),
    "times-json-filter": Case(lambda: out(late_orders(mr.read_jsonl("in.jsonl", follow=True)), "jsonl")),
    "header-of-statuses": Case(lambda: out(rows("statuses.csv"), "jsonl")),
    "padded-titles": Case(lambda: out(rows("titled.csv").select("Harbour Office"), "jsonl")),
    "sentence-comment": Case(lambda: out(rows("commented.csv"), "jsonl")),
    "dotted-capital-words": Case(lambda: counted(cities().words(tokenizer="unicode", lower=True)), 1),
    "dotted-capital-ngrams": Case(lambda: counted(cities().ngrams(2, tokenizer="unicode", lower=True)), 1),
    "dotted-capital-pairs": Case(
        lambda: out(
            cities(encoding="utf-8")
            .words(tokenizer="unicode", lower=True)
            .map(with_one)
            .reduce_by_key(mr.Sum())
            .changes(),
            "tsv",
        ),
        1,
    ),
    "staging-folder": Case(lambda: counted(mr.read_text("table", follow=True).words()), 1),
}
"""Streams whose rules were corrected after 0.11.0. One that 0.11.0 began keeps the earlier rules."""
ALL_CASES = CASES | NEWER_CASES | GRAPH_CASES | KEY_CASES | SINK_CASES | RULE_CASES


def cases_of(release):
    """Returns the cases that a release can begin.

    Only 0.10.0 takes a row with numbers for a header, and only 0.11.0 a padded title.
    """
    later = {name: case for name, case in ALL_CASES.items() if not name.startswith("numeric-header")}
    if release != "0.11.0":
        del later["padded-titles"]
    return {"0.9.0": CASES, "0.10.0": CASES | NEWER_CASES}.get(release, later)


UPGRADED = {
    "0.9.0": ("tumbling", "sessions-late", "python-windows", "python-sessions", "python-groups", "pairs", "one-column"),
    "0.10.0": ("detected-windows", "numeric-header-groups", "odd-rows", "odd-series", "counts", "sessions"),
    "0.11.0": ("prices-rows", "markers-windows", "times-filter", "dotted-capital-words", "process", "asof-join"),
    "0.12.0": ("sliding", "groups", "python-dedup", "markers-is-null", "process-ttl", "interval-join"),
}
"""Streams that one release begins and a later one runs, so that the state has traces of both; by the first release."""

VIEWS = {
    "counts": lambda: text().words(tokenizer="ascii").count().changes(),
    "groups": lambda: rows().group_by("user").agg(n=mr.sum("n"), mean=mr.mean("price")).changes(),
    "windows": lambda: by_user(rows()).agg(n=mr.sum("n"), median=mr.median("price")),
    "pairs": lambda: text().map(user_and_n).reduce_by_key(mr.Sum()).changes(),
}
"""A dataset for each form of view."""


def start(case, part):
    """Returns the running stream of a case in the current folder, when it has got a part of the events."""
    append_part(part)
    stream = submit(case, case.workers if part < 2 else 1)
    if case.is_sent:
        send_part(part)
    return stream


def submit(case, workers=1):
    """Returns the running stream of a case in the current folder."""
    stream = mr.submit(case.ends(), state="state", snapshot="1h", executor=mr.Local(workers=workers))
    stream.begun_state()
    return stream


def start_merging():
    """Returns the running stream of the fixture ``merged_stream``."""
    ends = [rows().write_csv("out", run=False)]
    options = {"compact": "1MiB", "snapshot": "1s", "epoch": "0s", "skip_bad": 2}
    stream = mr.submit(ends, state="state", executor=mr.Local(workers=1), **options)
    stream.begun_state()
    return stream


def view_case(name, at):
    """Returns the case of a stream with a view: ``at`` a folder, or in memory and in its state."""
    view = mr.View(name, at=at, keep="1d" if name == "windows" and not at else None)
    return Case(lambda: [VIEWS[name]().submit(view, run=False)])


def written_rows(key):
    """Returns the rows in each output folder, sorted and as text, without the help of mrcore."""
    found = {}
    for folder in sorted(Path().glob("out*")):
        written = [row for path in sorted(folder.glob("epoch-*/part-*")) for row in _rows_in(path)]
        counted = {tuple(row[:key]): row for row in written}.values() if key else written
        found[folder.name] = sorted("|".join(row) for row in counted)
    return found


def _rows_in(path):
    if path.suffix in (".parquet", ".arrow"):
        import pyarrow.ipc
        import pyarrow.parquet

        with open(path, "rb") as file:
            is_parquet = path.suffix == ".parquet"
            table = pyarrow.parquet.read_table(file) if is_parquet else pyarrow.ipc.open_file(file).read_all()
        return [[str(value) for value in row.values()] for row in table.to_pylist()]
    if path.suffix == ".jsonl":
        values = [json.loads(line) for line in path.read_text().splitlines()]
        values = [one.values() if isinstance(one, dict) else one if isinstance(one, list) else [one] for one in values]
        return [[str(value) for value in row] for row in values]
    found = list(csv.reader(io.StringIO(path.read_text()), delimiter="," if path.suffix == ".csv" else "\t"))
    return [row for row in found if row[0] not in ("ts", "id", "user", "version", "window_start")]  # no headers
