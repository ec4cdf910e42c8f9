"""The table of formats: with one module and one entry, a new format works wherever the others do."""

import csv
import io
import json
import os
import shlex
from pathlib import Path

import pytest

import mrcore as mr
from tests.formats.toy_format import MAGIC, TRAILER, frame

ENTRY = """
from mrcore.formats.registry import FileFormat, register

register(FileFormat(
    "toy", "Toy", (b".toy",), magic=(b"TOY\\0",), trailers=(b"YOT\\0",),
    reader="toy_format:ToyFile", writer="toy_format:ToyWriter",
))
"""
COLUMNS = [["id", "int64"], ["city", "string"], ["amount", "double"]]
ROWS = [{"id": n, "city": ("Oslo", "Köln", "a,b")[n % 3], "amount": None if n % 7 == 0 else n / 4} for n in range(450)]
LATE = [row for row in ROWS if row["id"] >= 50]


def encode(rows):
    groups = [frame(rows[start : start + 100]) for start in range(0, len(rows), 100)]
    return MAGIC + frame(COLUMNS) + b"".join(groups) + TRAILER


def decode(paths):
    """Returns the rows of toy files, read without mrcore and pyarrow."""
    rows = []
    for path in sorted(paths):
        data = path.read_bytes()
        frames = []
        assert data.startswith(MAGIC) and data.endswith(TRAILER)
        data = data[len(MAGIC) : -len(TRAILER)]
        while data:
            end = 4 + int.from_bytes(data[:4], "little")
            frames.append(json.loads(data[4:end]))
            data = data[end:]
        rows += [row for group in frames[1:] for row in group]
    return rows


def totals(rows):
    cities = sorted({row["city"] for row in rows})
    return [{"city": city, "total": sum(row["amount"] or 0 for row in rows if row["city"] == city)} for city in cities]


@pytest.fixture
def toy(shell, tmp_path):
    """A shell whose processes all have the entry, as if it were in the table."""
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "sitecustomize.py").write_text(ENTRY)
    shell.env["PYTHONPATH"] += os.pathsep + os.pathsep.join([str(tmp_path / "site"), str(Path(__file__).parent)])
    shell.write("sales", encode(ROWS))  # no suffix: only the magic bytes tell
    return shell


def output_of(shell, script):
    done = shell.sh(f"set -e; {script}")
    assert done.status == 0, done.err.decode()
    return done.out.decode()


@pytest.mark.slow
def test_the_command_detects_groups_and_writes_a_new_format(toy):
    text = output_of(toy, "mrcore aggregate sales --by city --agg 'total=sum:amount' -j 2 --split 3KiB")
    assert [row | {"total": float(row["total"])} for row in csv.DictReader(io.StringIO(text))] == totals(ROWS)
    output_of(toy, "mrcore convert sales --format toy --single -o copy.toy -j 0")
    assert (toy.folder / "copy.toy").read_bytes() == encode(ROWS)
    assert output_of(toy, "mrcore schema copy.toy").split()[2:] == ["id", "int", "city", "string", "amount", "float"]


def test_a_stream_of_the_command_reads_and_writes_a_new_format(toy):
    toy.write("job.py", b"import mrcore as mr\ndef main(paths):\n    return mr.read_files(paths, follow=True)\n")
    output_of(toy, "mrcore stream run job.py sales -o out --state state --format toy --drain")
    assert decode(toy.folder.glob("out/**/*.toy")) == ROWS


def test_errors_name_a_new_format(toy):
    toy.write("text.toy", b"id,city\n1,Oslo\n")  # no magic bytes: only the suffix tells
    toy.run("schema", "text.toy").failed(3, "Toy", "text.toy")
    toy.run("schema", "--format", "csv", "sales").failed(3, "a Toy file", "--format toy", "mr.read_files()")


PROGRAM = """
import json, mrcore as mr

workers = mr.Local(workers=2)
late = mr.read_files("sales").where(mr.col("id") >= 50)
parts = late.write_files("parts", format="toy", split="3KiB", executor=workers)
odd = mr.read_files("parts", format="toy").filter(lambda row: row["id"] % 2)
odd.write_files("folders", format="toy", partition_by="city", executor=workers)
grouped = mr.read_files("folders").group_by("city").agg(total=mr.sum("amount"))
followed = mr.read_files("parts", format="toy", follow=True).write_files("epochs", format="toy", run=False)
mr.submit([followed], state="state").drain()
print(json.dumps([list(parts.read()), grouped.collect(workers), repr(late), repr(followed)]))
"""


@pytest.mark.slow
def test_python_reads_follows_and_writes_a_new_format(toy):
    written, grouped, reading, writing = json.loads(output_of(toy, f'"$PYTHON" -c {shlex.quote(PROGRAM)}'))
    parts = list(toy.folder.glob("parts/part-*"))
    assert len(parts) > 1 and decode(parts) == written == LATE
    assert grouped == totals([row for row in LATE if row["id"] % 2])
    assert sorted(decode(toy.folder.glob("epochs/**/*.toy")), key=lambda row: row["id"]) == LATE
    assert "read_files('sales', format='toy')" in reading and "write_files(format='toy')" in writing


@pytest.mark.parametrize("name", ["csv", "jsonl", "parquet", "arrow"])
def test_built_in_formats_are_written_by_name_and_detected(tmp_path, capsys, name):
    (tmp_path / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in ROWS))
    rows = mr.read_files(tmp_path / "rows.jsonl")
    rows.write_files(tmp_path / "out", format=name, executor=mr.Inline())
    (tmp_path / "out" / "README.md").write_text("no data")
    assert mr.read_files(tmp_path / "out").collect(mr.Inline()) == ROWS
    assert capsys.readouterr().err.count("README.md") == 1


def test_an_unknown_format_is_refused(tmp_path):
    with pytest.raises(mr.UsageError, match=r"'orc'.*csv, jsonl, parquet, arrow"):
        mr.read_files(tmp_path, format="orc")
    with pytest.raises(mr.UsageError, match=r"'orc'.*csv, jsonl, parquet, arrow"):
        mr.from_items([]).write_files(tmp_path / "out", format="orc")
