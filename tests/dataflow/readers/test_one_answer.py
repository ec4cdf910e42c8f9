"""A query gives the same rows from a CSV file, from a pipe, and from that file converted to Parquet or Arrow.

The files are written as people write them. Plain Python computes the right answers from the values before they were
spelled. Keys, copies and comparisons with text see markers such as NA only in CSV, so the queries leave these out.
"""

import csv
import datetime
import io
import operator
import random

import pytest

import mrcore as mr

pytest.importorskip("pyarrow")

BEGIN = datetime.datetime(2026, 3, 1)
ROWS = 60


def with_offset(hours):
    zone = datetime.timezone(datetime.timedelta(hours=hours))
    return lambda time: time.replace(tzinfo=datetime.UTC).astimezone(zone).isoformat()


ISO_SPELLINGS = [
    lambda time: time.isoformat(),
    lambda time: time.isoformat(" "),
    lambda time: time.isoformat() + "Z",
    lambda time: time.strftime("%Y-%m-%d %H:%M"),
    lambda time: time.strftime("%Y/%m/%d %H:%M:%S"),
    lambda time: time.strftime("%Y-%m-%d %H:%M:%S.000"),
    lambda time: f"{time.year}-{time.month}-{time.day} {time.hour}:{time.minute:02}",
    with_offset(2),
    with_offset(-5),
]
OTHER_SPELLINGS = [
    lambda time: time.strftime("%d/%m/%Y %H:%M"),
    lambda time: time.strftime("%m/%d/%Y %H:%M"),
    lambda time: time.strftime("%d.%m.%Y %H:%M:%S"),
    lambda time: time.strftime("%b %d, %Y %I:%M %p"),
    lambda time: time.strftime("%d/%b/%Y:%H:%M:%S +0000"),
]
COMPARISONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge, "=": operator.eq}


def written_file(draw):
    """Returns the text of a file, and its rows with the values that it stands for."""
    marker = draw.choice(["NA", "N/A", "-", "null", "?", "#N/A", "\\N", ""])
    delimiter = draw.choice(",;\t")
    point = "," if delimiter == ";" and draw.random() < 0.5 else "."
    spellings = draw.choice([[draw.choice(ISO_SPELLINGS)], ISO_SPELLINGS, [draw.choice(OTHER_SPELLINGS)]])
    text = io.StringIO()
    writer = csv.writer(text, delimiter=delimiter, lineterminator=draw.choice(["\n", "\r\n"]))
    writer.writerow(["id", "delay", "price", "size", "ts", "paid"])
    rows = []
    for number, hours in enumerate(draw.sample(range(24 * 28), ROWS)):
        row = {
            "id": number,
            "delay": None if number % 7 == 3 else draw.randint(-20, 300),
            "price": None if number % 11 == 5 else draw.randint(1, 4000) / 4,
            "size": draw.choice([2.5, 9.25, 10.5, 100.75]),
            "ts": BEGIN + datetime.timedelta(hours=hours),
            "paid": draw.random() < 0.5,
        }
        rows.append(row)
        writer.writerow(
            [
                number,
                marker if row["delay"] is None else row["delay"],
                marker if row["price"] is None else f"{row['price']:.2f}".replace(".", point),
                format(row["size"], draw.choice(["g", ".3f" if point == "." else "g", ".2f"])).replace(".", point),
                draw.choice(spellings)(row["ts"]),
                str(row["paid"]).lower(),
            ]
        )
    return text.getvalue().encode(), rows


def conditions(draw, rows):
    """Yields conditions as text for --where, as an expression, and as a function of a row."""
    yield "delay is null", mr.col("delay").is_null(), lambda row: row["delay"] is None
    yield "price is not null", mr.col("price").is_not_null(), lambda row: row["price"] is not None
    yield "paid", mr.col("paid"), lambda row: row["paid"]
    for name in ("delay", "price", "size", "ts", "ts", "ts"):
        sign, compare = draw.choice(list(COMPARISONS.items()))
        value = draw.choice([row[name] for row in rows if row[name] is not None])
        literal = draw.choice([*ISO_SPELLINGS, OTHER_SPELLINGS[3]])(value) if name == "ts" else value

        def holds(row, name=name, compare=compare, value=value):
            return row[name] is not None and compare(row[name], value)

        yield f"{name} {sign} {literal!r}", compare(mr.col(name), literal), holds
    times = [row["ts"] for row in rows[:3]]
    texts = [draw.choice(ISO_SPELLINGS)(time) for time in times]
    yield f"ts in {tuple(texts)}", mr.col("ts").is_in(texts), lambda row: row["ts"] in times
    yield f"ts > timestamp '{times[0]}'", mr.col("ts") > times[0], lambda row: row["ts"] > times[0]


def ids(rows):
    return [row["id"] for row in rows]


def check_queries(table, draw, rows):
    inline = mr.Inline()
    for text, condition, holds in conditions(draw, rows):
        assert ids(table.filter(condition).select("id").collect(inline)) == ids(filter(holds, rows)), text
    for name in ("delay", "price", "size", "ts"):
        ordered = sorted(rows, key=lambda row, name=name: (row[name] is not None, row[name] or 0, row["id"]))
        assert ids(table.sort(name, "id").select("id").collect(inline)) == ids(ordered), name
    for name in ("delay", "price", "size"):
        values = [row[name] for row in rows if row[name] is not None]
        totals = table.agg(least=mr.min(name), most=mr.max(name), total=mr.sum(name), count=mr.count(name))
        expected = {"least": min(values), "most": max(values), "total": sum(values), "count": len(values)}
        assert totals.collect(inline) == [expected], name
    (latest,) = table.agg(ts=mr.max("ts")).collect(inline)
    last_row = max(rows, key=lambda row: row["ts"])
    assert ids(table.filter(mr.col("ts") == latest["ts"]).collect(inline)) == [last_row["id"]]
    return latest


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", range(40))
def test_files_pipes_and_converted_files_give_the_right_rows(tmp_path, seed):
    text, rows = written_file(random.Random(seed))
    path = tmp_path / "orders.csv"
    path.write_bytes(text)
    mr.read_csv(path).write_parquet(tmp_path / "orders.parquet", executor=mr.Inline())
    mr.read_parquet(tmp_path / "orders.parquet").write_ipc(tmp_path / "orders.arrow", single=True, executor=mr.Inline())
    tables = [
        mr.read_csv(path),
        mr.read_csv(io.BytesIO(text)),
        mr.read_parquet(tmp_path / "orders.parquet"),
        mr.read_ipc(tmp_path / "orders.arrow"),
    ]
    answers = [check_queries(table, random.Random(seed), rows) for table in tables]
    assert answers == answers[:1] * len(tables)


@pytest.mark.sampled(6)
@pytest.mark.parametrize("seed", range(100, 106))
def test_commands_give_the_right_rows(shell, seed):
    draw = random.Random(seed)
    text, rows = written_file(draw)
    shell.write("orders.csv", text)
    assert shell.run("convert", "-o", "orders.parquet", "orders.csv").status == 0
    for condition, _, holds in conditions(draw, rows):
        expected = [b"id", *[b"%d" % number for number in ids(filter(holds, rows))]]
        command = ("convert", "--select", "id", "--where", condition)
        assert shell.run(*command, "orders.csv").out.split() == expected, condition
        assert shell.run(*command, "orders.parquet").out.split() == expected, condition
        assert shell.run(*command, stdin_bytes=text).out.split() == expected, condition
