"""A value that a job masks, drops or skips occurs nowhere in its output directory, in contents or in names.

Each column of the input has a secret of its own, and so have the rows that filters remove and the malformed lines.
Every step runs on every input format that it accepts, with seeded choices of the column and of the output's options.
"""

import csv
import gzip
import json
import random
import urllib.parse
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from crawl_reference import write_tokenizer

import mrcore as mr

SKIPPING = mr.Local(0, skip_bad=5)
COLUMNS = ["id", "text", "sender", "url", "source", "lang"]  # most have a meaning for the reports
FORMATS = ["jsonl", "jsonl.gz", "hive.jsonl", "parquet", "hive.parquet", "arrow", "csv"]
REMOVED = "qzremoved"
MALFORMED = "qzmalformed"
CONTROL = "qzcontrol"  # a value that every output keeps, which shows that the search can find values in it


def secret_of(column):
    return f"qz{column}"


def row_of(number, *, is_removed=False):
    words = {column: f"{REMOVED}{secret_of(column)}" if is_removed else secret_of(column) for column in COLUMNS}
    values = {column: f"{word}{number % 3}@mill.test" for column, word in words.items()}
    return values | {"control": CONTROL, "site": "bad.example" if is_removed else "good.example"}


ROWS = [*map(row_of, range(6)), row_of(1, is_removed=True)]


def write_rows(path, rows):
    path.parent.mkdir(parents=True, exist_ok=True)
    table = pa.Table.from_pylist(rows)
    coded = pa.table({name: table[name].dictionary_encode() for name in table.column_names})
    if path.suffix == ".parquet":
        pq.write_table(coded, path, row_group_size=4)
    elif path.suffix == ".arrow":
        with pa.ipc.new_file(path, coded.schema) as writer:
            writer.write_table(coded, 4)
    elif path.suffix == ".csv":
        with path.open("w", newline="") as file:
            csv.writer(file).writerows([rows[0], *map(dict.values, rows), [MALFORMED] * (len(rows[0]) + 1)])
    else:
        lines = "".join([json.dumps(row) + "\n" for row in rows]) + f'{{"text":"{MALFORMED}@mill.test","id":}}\n'
        path.write_bytes(gzip.compress(lines.encode()) if path.suffix == ".gz" else lines.encode())


def write_input(folder, form, column):
    """Writes the rows, with Hive partitions of ``column`` if the format has any, and returns their directory."""
    if not form.startswith("hive."):
        write_rows(folder / f"a.{form}", ROWS)
        return folder
    for value in sorted({row[column] for row in ROWS}):
        rows = [row for row in ROWS if row[column] == value]
        if form == "hive.parquet":
            rows = [{name: row[name] for name in row if name != column} for row in rows]
        write_rows(folder / f"{column}={urllib.parse.quote(value)}" / f"a.{form.removeprefix('hive.')}", rows)
    return folder


def decoded(path):
    """Returns a file's bytes, followed by everything that decompressing or decoding it reveals."""
    data = path.read_bytes()
    if data.startswith(b"\x1f\x8b"):
        return data + gzip.decompress(data)
    if data.startswith(b"\x28\xb5\x2f\xfd"):
        return data + pa.input_stream(path, "zstd").read()
    if data.startswith(b"PAR1"):  # read_dictionary also returns the entries that no row uses
        table = pq.ParquetFile(path, read_dictionary=[column.path for column in pq.ParquetFile(path).schema]).read()
    elif data.startswith(b"ARROW1"):
        table = pa.ipc.open_file(data).read_all()
    else:
        return data + data.replace(b"\0", b"")  # the token IDs are the bytes of the texts
    with pa.ipc.new_stream(uncompressed := pa.BufferOutputStream(), table.schema) as writer:
        writer.write_table(table)
    return data + uncompressed.getvalue().to_pybytes()


def check_output(folder, secrets, case, control=CONTROL):
    """Asserts that the names and contents in an output directory have the control value, but none of the secrets."""
    found = {
        str(path.relative_to(folder)): bytes(path.relative_to(folder)) + (decoded(path) if path.is_file() else b"")
        for path in Path(folder).rglob("*")
    }
    leaks = [(name, secret) for name, data in found.items() for secret in secrets if secret.encode() in data.lower()]
    assert not leaks, case
    assert any(control.encode() in data for data in found.values()), case


def redacted(text):
    return f"user{text.partition('@')[0][-1]}"


CHANGES = {
    "mask": lambda docs, column: docs.mask(column),
    "rewrite": lambda docs, column: docs.rewrite(redacted, field=column),
    "dedup, mask": lambda docs, column: docs.dedup(column).mask(column),
    "rewrite, dedup": lambda docs, column: docs.rewrite(redacted, field=column).dedup(column),
    "mask, shuffle": lambda docs, column: docs.mask(column).shuffle(),
    "cut lines": lambda docs, column: docs.rewrite("kept\n{}".format, field=column).dedup(
        column, of="lines", against=mr.from_dict({column: [row[column] for row in ROWS]})
    ),
}
REMOVALS = {
    "where": lambda docs, column: docs.where(mr.col("site") == "good.example"),
    "block": lambda docs, column: docs.block(["bad.example"], url_field="site"),
    "dedup": lambda docs, column: docs.dedup("site", against=mr.from_dict({"site": ["bad.example"]})),
    "decontaminate": lambda docs, column: docs.decontaminate(
        mr.from_dict({"site": ["bad.example"]}), field="site", n=2
    ),
    "quality": lambda docs, column: docs.quality([], field="site", min_characters=len("good.example")),
    "score": lambda docs, column: docs.score(lambda sites: list(map(len, sites)), field="site", min=12),
    "rewrite to None": lambda docs, column: docs.rewrite(lambda site: None if "bad" in site else site, field="site"),
}
DROPS = {
    "select": lambda rows, column: rows.select(*[name for name in ROWS[0] if name != column]),
    "drop": lambda rows, column: rows.drop(column),
    "with_columns": lambda rows, column: rows.with_columns(**{column: mr.col(column).str.replace("qz[a-z]+", "user")}),
    "map": lambda rows, column: rows.map(lambda row: row | {column: redacted(row[column])}),
    "mask": CHANGES["mask"],
    "rewrite": CHANGES["rewrite"],
}


@pytest.fixture(scope="module")
def tokenizer(tmp_path_factory):
    return write_tokenizer(tmp_path_factory.mktemp("secrets") / "tokenizer")


def cases(tmp_path, form, steps):
    """Yields each step's name, result and output directory, with the chosen column and a source of further choices."""
    chance = random.Random(f"{form} {list(steps)}")
    for number, ((name, step), column) in enumerate(
        zip(steps.items(), chance.sample(COLUMNS * 2, len(steps)), strict=True)
    ):
        folder = write_input(tmp_path / f"in{number}", form, column)
        yield name, step(mr.read_files(folder), column), tmp_path / f"out{number}", column, chance


@pytest.mark.parametrize("form", [form for form in FORMATS if form != "hive.parquet"])
def test_a_corpus_job_quotes_no_value_that_it_has_changed(tmp_path, form):
    for name, docs, output, column, chance in cases(tmp_path, form, CHANGES):
        options = {"by": chance.choice([column, None]), "html": chance.random() < 0.5}
        if "shuffle" not in name:
            options["partition_by"] = chance.choice([column, column, None])
        docs.write_like(output, executor=SKIPPING, **options)
        check_output(output, [secret_of(column), MALFORMED], (name, column, options))


@pytest.mark.parametrize("form", [form for form in FORMATS if form != "csv"])
def test_a_corpus_job_quotes_no_document_that_it_has_removed(tmp_path, form):
    for name, docs, output, column, chance in cases(tmp_path, form, REMOVALS):
        options = {"by": column, "html": chance.random() < 0.5, "partition_by": chance.choice(["control", None])}
        docs.write_like(output, executor=SKIPPING, **options)
        check_output(output, [REMOVED, MALFORMED], (name, column, options))


@pytest.mark.parametrize("form", ["jsonl", "hive.jsonl", "parquet"])
def test_token_shards_quote_no_value_that_the_job_has_changed(tmp_path, form, tokenizer):
    for column in "id", "text":
        docs = mr.read_files(write_input(tmp_path / f"in-{column}", form, column)).mask(column)
        docs.write_tokens(tmp_path / column, tokenizer, by=column, html=True, executor=SKIPPING)
        check_output(tmp_path / column, [secret_of(column), MALFORMED], column, control="email@example.com")


@pytest.mark.parametrize("form", FORMATS)
def test_a_table_job_quotes_no_value_or_row_that_it_has_dropped(tmp_path, form):
    for name, rows, output, column, chance in cases(tmp_path, form, DROPS):
        writer = chance.choice(["write_jsonl", "write_csv", "write_parquet", "write_ipc"])
        options = {"partition_by": chance.choice(["site" if name in ("select", "drop") else column, None])}
        if name == "map":  # the other writers need to know the columns
            writer = "write_jsonl"
            options = {}
        getattr(rows.filter(mr.col("site") == "good.example"), writer)(output, executor=SKIPPING, **options)
        check_output(output, [secret_of(column), REMOVED, MALFORMED], (name, column, writer, options))


@pytest.mark.parametrize(
    ("form", "words"),
    [
        ("jsonl", "mask --field sender --by sender --partition-by sender --html"),
        ("hive.jsonl", "mask --field sender"),
        ("arrow", "mask --field sender --by sender"),
        ("csv", "convert --select control,text --to parquet"),
        ("hive.jsonl", "convert --select control,text --to csv"),
    ],
)
def test_a_command_quotes_no_value_that_it_has_masked_or_dropped(shell, form, words):
    write_input(shell.folder / "in", form, "sender")
    assert shell.run(*words.split(), "--skip-bad", "5", "-o", "out/", "in").status == 0
    check_output(shell.folder / "out", [secret_of("sender"), MALFORMED], words)


def test_lines_of_text_are_not_quoted(shell):
    shell.write("a.txt", f"{CONTROL} {secret_of('text')}@mill.test\n{MALFORMED}".encode() + b"\xff\n")
    assert shell.run("mask", "--html", "--skip-bad", "1", "-o", "out/", "a.txt").status == 0
    check_output(shell.folder / "out", [secret_of("text"), MALFORMED], "mask")


def test_the_masked_names_of_whole_files_are_not_quoted(shell):
    (shell.folder / "in").mkdir()
    shell.write(f"in/{secret_of('id')}@mill.test", CONTROL.encode())
    assert shell.run("mask", "--whole-files", "--field", "id", "-o", "out/", "in").status == 0
    check_output(shell.folder / "out", [secret_of("id")], "mask")
