"""For each format and operator, a scan reads only the needed columns and filters first, and the rows stay the same."""

import json
import re

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col

HERE = mr.Inline()
ROWS = [{"k": n % 4, "v": n * 7 % 12, "t": n, "words": f"a{n} b", "unused": f"u{n % 5}"} for n in range(12)]
OTHER = [{"k": n, "t": 2 * n, "name": f"n{n}"} for n in range(1, 6)]


def lines(rows, delimiter):
    return "".join(delimiter.join(map(str, row)) + "\n" for row in [rows[0].keys(), *map(dict.values, rows)])


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    folder = tmp_path_factory.mktemp("formats")
    table = pa.Table.from_pylist(ROWS)
    (folder / "rows.csv").write_text(lines(ROWS, ","))
    (folder / "rows.tsv").write_text(lines(ROWS, "\t"))
    (folder / "rows.log").write_text(lines(ROWS, ";").partition("\n")[2])
    (folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in ROWS))
    pq.write_table(table, folder / "rows.parquet")
    with pa.ipc.new_file(folder / "rows.arrow", table.schema) as writer:
        writer.write_table(table)
    mr.from_arrow(table).write_csv(folder / "output", executor=HERE)
    pattern = ";".join(f"(?P<{name}>[^;]*)" for name in ROWS[0])
    return {
        "csv": mr.read_csv(folder / "rows.csv"),
        "tsv": mr.read_csv(folder / "rows.tsv"),
        "jsonl": mr.read_jsonl(folder / "rows.jsonl"),
        "parquet": mr.read_parquet(folder / "rows.parquet"),
        "arrow": mr.read_ipc(folder / "rows.arrow"),
        "output": mr.read_csv(folder / "output"),
        "text": mr.read_text(folder / "rows.log", encoding="utf-8").extract(pattern, types=dict.fromkeys("kvt", int)),
        "memory": mr.from_arrow(table),
        "other": mr.from_arrow(pa.Table.from_pylist(OTHER)),
    }


def joined(how):
    return lambda rows, other: rows.join(other.drop("t"), on="k", how=how)


FORMATS = ["csv", "tsv", "jsonl", "parquet", "arrow", "output", "text", "memory"]
OPERATORS = {  # each with what is read besides v, and the column of a filter that passes it unchanged, if any
    "rename": (lambda rows, _: rows.rename({"unused": "title"}), "", "v"),
    "drop": (lambda rows, _: rows.drop("t"), "", "v"),
    "select": (lambda rows, _: rows.select("unused", "v"), "", "v"),
    "with_columns": (lambda rows, _: rows.with_columns(a=col("t") * 2, b=col("unused").cast(float)), "", "v"),
    "cast": (lambda rows, _: rows.cast({"t": float}), "", "v"),
    "fill_null": (lambda rows, _: rows.fill_null(0), "", None),
    "ascending": (lambda rows, _: rows.sort("k"), "k", "v"),
    "descending": (lambda rows, _: rows.sort("k", descending=True), "k", "v"),
    "top_k": (lambda rows, _: rows.top_k(5, by="k"), "k", None),
    "limit": (lambda rows, _: rows.limit(7), "", None),
    "tail": (lambda rows, _: rows.tail(7), "", None),
    "gather_every": (lambda rows, _: rows.gather_every(2), "", None),
    "row index": (lambda rows, _: rows.with_row_index("n").filter(col("n") > 2), "", None),
    "unused row index": (lambda rows, _: rows.with_row_index("n"), "", None),
    "sample": (lambda rows, _: rows.sample(0.6, seed=1), "", "v"),
    "distinct": (lambda rows, _: rows.select("k", "v").distinct(), "k", "v"),
    "unique": (lambda rows, _: rows.unique("k", keep="last", maintain_order=True), "k", "k"),
    "concat": (lambda rows, _: mr.concat([rows, rows.sort("k")]), "k", "v"),
    "groups": (lambda rows, _: rows.group_by("k").agg(v=mr.sum("v"), t=mr.sum("t"), u=mr.max("unused")), "k", "k"),
    "top of groups": (lambda rows, _: rows.group_by("k").top(2, "t"), "k t", "k"),
    "window": (lambda rows, _: rows.with_columns(col("v", "t").cum_sum().over("k")), "k", "k"),
    "unused window": (lambda rows, _: rows.with_columns(col("t").cum_sum().over("k")), "", "k"),
    "explode": (lambda rows, _: rows.with_columns(col("words").str.split(" ")).explode("words"), "words", "v"),
    "unpivot": (lambda rows, _: rows.unpivot(["k", "t"], index=["v", "unused"]), "", "v"),
    **{how: (joined(how), "k", "v") for how in ("inner", "left", "right", "outer", "full", "semi", "anti")},
    "cross": (lambda rows, other: rows.join(other.select("name"), how="cross"), "", "v"),
    "ordered join": (lambda rows, other: rows.join(other.drop("t"), on="k", maintain_order="right"), "k", "v"),
    "as-of join": (lambda rows, other: rows.join_asof(other, on="t").filter(col("name") != "n2"), "t", "v"),
}
CASES = [(source, operator) for operator in OPERATORS for source in FORMATS]


def scans_of(rows):
    """Returns the steps of each scan of ROWS in the text of a plan, beginning with its columns."""
    scans = re.findall(r"^  map +(?!stage \d)[^▸\n]*▸ (?:extract[^▸]*▸ )?(.*)", rows.explain(), re.MULTILINE)
    return [scan.split(" ▸ ") for scan in scans if re.search(r"\bv int", scan)]


@pytest.mark.sampled(9)
@pytest.mark.parametrize(("source", "operator"), CASES)
def test_a_projection_and_a_filter_reach_the_scan(sources, source, operator):
    apply, keys, filtered = OPERATORS[operator]
    if (source, operator) == ("text", "sample"):
        pytest.skip("a sample of text is drawn from its lines, before they are rows")
    rows = apply(sources[source], sources["other"])
    whole = rows.collect(HERE)
    scans = scans_of(rows.select("v"))
    assert {name for scan in scans for name in ROWS[0] if re.search(rf"\b{name} ", scan[0])} == {"v", *keys.split()}
    assert rows.select("v").collect(HERE) == [{"v": row["v"]} for row in whole]

    name = filtered or "v"
    fewer = rows.filter(col(name) < 3).select("v")
    assert fewer.collect(HERE) == [{"v": row["v"]} for row in whole if row[name] is not None and row[name] < 3]
    if filtered:
        assert all(f"filter({name} < 3)" in scan[1:4] for scan in scans_of(fewer))
