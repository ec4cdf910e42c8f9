"""Which files of folders and patterns each reader takes, what it says of the others, and partition columns."""

from __future__ import annotations

import json
import os
from datetime import date
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.connectors.files.listing import list_files
from mrcore.formats.discovery.paths import followed_paths, text_paths
from mrcore.formats.discovery.skipping import Skipping

HERE = mr.Inline()
BOOKKEEPING = [
    ".git/config", ".ipynb_checkpoints/a-checkpoint.csv", "_temporary/0/part-00000", ".a.csv.crc", "._a.csv",
    "__MACOSX/a.csv", ".DS_Store", "_committed_123", "_started_123", "_spark_metadata/0",
    ".hive-staging_hive_2026-01-05_10-00-00_1/-ext-10000/000000_0", "_tmp.-ext-10000/000000_0", "_tmp.000000_0",
    "_task_tmp.-ext-10000/000000_0", "_SCRATCH0.5/part-m-00000", "_impala_insert_staging/1/a.0",
    "sub/.spark-staging-5f0c/part-00000", "__magic/job-1/a.csv.pending", "__magic_job-1/task_1.pendingset",
]  # fmt: skip
BESIDE_TABLES = [
    ".hidden", ".b.csv", "_notes.txt", "__init__.py", "_build/a.html", "README", "README.md", "readme.txt",
    "sub/Readme_de.txt", "LICENSE", "LICENSE-MIT", "license.txt", "card.md", "dataset_info.json", "_metadata",
    "_common_metadata", "~$a.csv", "a.csv~", "_tmp/a.txt", "_tmp.txt", "__magic__/a.txt", ".staging/a.txt",
    ".hive-staging.txt",
]  # fmt: skip
DATA = [
    "readme.csv", "licenses.txt", "LICENSE.csv", "state.json", "a_b/c.csv", "x.tmp", "x.pending", "metadata/a.csv",
    "_unassigned.csv", "sub/_b.CSV",
]  # fmt: skip


@pytest.fixture(autouse=True)
def _inside(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def put(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        if isinstance(text, dict):
            pq.write_table(pa.table(text), name)
        else:
            Path(name).write_text(text)


def values(rows):
    return sorted(row["v"] for row in rows.collect(HERE))


def followed(rows):
    found = []
    mr.submit([rows.submit(mr.ForEachEpoch(lambda epoch, some: found.extend(some)), run=False)], state="state").drain()
    return found


@pytest.mark.parametrize("name", [*BOOKKEEPING, *BESIDE_TABLES, *DATA])
def test_each_reader_skips_its_own_kinds_and_says_so(name, capsys):
    put({"in/a.csv": "v\n1\n", f"in/{name}": "v\n2\n"})
    for read, skipped in ((mr.read_csv, BOOKKEEPING + BESIDE_TABLES), (mr.read_text, BOOKKEEPING)):
        count = {mr.read_csv: 1, mr.read_text: 2}[read]
        data = read("in")
        assert len(data.collect(HERE)) == count * (1 if name in skipped else 2)
        said = capsys.readouterr().err
        assert (said.count("\n"), "all_files=True" in said) == ((1, True) if name in skipped else (0, False))
    if name not in DATA:
        assert values(mr.read_csv("in", all_files=True)) == [1, 2]
        assert values(mr.read_csv(["in/a.csv", f"in/{name}"])) == [1, 2]
        assert capsys.readouterr().err == ""


JSON_ROW = '{"v": 2}\n'


@pytest.mark.parametrize(
    ("read", "files", "wanted"),
    [
        (mr.read_jsonl, {"a.jsonl": '{"v": 1}\n', "AUTHORS.json": JSON_ROW, "_b.ndjson": JSON_ROW}, [1, 2, 2]),
        (mr.read_jsonl, {"a.json": '{"v": 1}\n', "_metadata.json": JSON_ROW, "_removed.jsonl": JSON_ROW}, [1]),
        (mr.read_csv, {"a.csv": "v\n1\n", "AUTHORS.json": JSON_ROW, "_b.jsonl": JSON_ROW}, [1]),
        (mr.read_csv, {"part-0": "v\n1\n", "_b.csv": "v\n2\n", "_c": "v\n4\n"}, [1, 2]),
        (mr.read_csv, {"a.txt": "v\n1\n", "_b.txt": "v\n2\n", "README.txt": "v\n4\n"}, [1, 2]),
        (mr.read_csv, {"_b.csv": "v\n2\n"}, [2]),
        (mr.read_parquet, {"a.parquet": {"v": [1]}, "_b.parquet": {"v": [2]}, "_log/c.csv": "v\n4\n"}, [1, 2]),
    ],
)
def test_a_file_with_the_extension_of_the_reader_is_data(read, files, wanted):
    put({f"in/{name}": content for name, content in files.items()})
    assert values(read("in")) == values(read("in/*")) == values(mr.read_files("in")) == wanted


@pytest.mark.parametrize("name", ["_old/b.csv", "_old/deep/_b.csv", "_old/part-00000"])
def test_a_folder_with_an_underscore_and_data_files_stops_the_job(name):
    put({"in/new/a.csv": "v\n1\n", f"in/{name}": "v\n2\n"})
    for path in "in", "in/*", "in/*/**", "in/**/[!a]*":
        with pytest.raises(mr.InputError, match=f"holds data files: in/_old, such as in/{name}: "):
            mr.read_csv(path)
    assert values(mr.read_csv(["in", "in/_old"])) == values(mr.read_csv("in", all_files=True)) == [1, 2]
    assert values(mr.read_csv("in/[!_]*")) == [1]
    assert followed(mr.read_csv("in", follow=True)) == [{"v": 1}]
    os.rename("in/_old", "in/.old")
    assert values(mr.read_csv("in")) == [1]


def test_the_note_counts_and_is_not_repeated(shell):
    os.chdir(shell.folder)
    put({"in/a.csv": "v\n1\n", "in/_SUCCESS": "", **{f"in/.{number}.csv": "v\n10\n" for number in range(5)}})
    done = shell.run("aggregate", "--agg", "sum:v", "in")
    assert done.out == b"sum_v\n1\n"
    (note,) = done.err.decode().splitlines()
    assert "skipped" in note and "in/.0.csv, in/.1.csv, in/.2.csv and 2 more" in note
    assert "--all-files" in note and "all_files=True" in note
    assert shell.run("aggregate", "--agg", "sum:v", "--all-files", "in")[1:3] == (b"sum_v\n51\n", b"")


def test_text_verbs_and_classes_have_the_option(shell):
    os.chdir(shell.folder)
    job = "import mrcore as mr\nclass Job(mr.MapReduce):\n    def map(self, record, ctx):\n        yield record, 1\n"
    put({"in/a": "a\n", "in/.git/b": "b\n", "job.py": job})
    for verb in (["wordcount"], ["run", "job.py", "-j", "0"]):
        assert shell.run(*verb, "in").out == b"a\t1\n"
        assert shell.run(*verb, "--all-files", "in").out == b"a\t1\nb\t1\n"
    assert len(list(mr.run(Lines, "in", executor=HERE).read())) == 1
    assert len(list(mr.run(Lines, "in", executor=HERE, all_files=True).read())) == 2


class Lines(mr.MapReduce):
    def map(self, record, ctx):
        yield record, 1


def test_two_readers_of_one_folder_keep_their_own_files():
    put({"in/a.csv": "v\n1\n", "in/.b.csv": "v\n2\n"})
    assert values(mr.read_csv("in").union(mr.read_csv("in", all_files=True))) == [1, 1, 2]


def test_a_skipped_file_does_not_matter_to_a_job_that_resumes():
    put({"in/a.csv": "v\n1\n"})
    mr.read_csv("in").write_csv("out/", executor=HERE)
    put({"in/README.md": "# new", "in/.a.csv.crc": "x"})
    assert mr.read_csv("in").write_csv("out/", executor=HERE, resume=True).was_complete


def test_patterns_skip_what_they_do_not_ask_for(capsys):
    put({"in/a.csv": "v\n1\n", "in/_b.csv": "v\n2\n", "in/_temporary/0/c.csv": "v\n4\n", "in/README.md": "v\n8\n"})
    for pattern, wanted in {"in/*": [1, 2], "in/**/*.csv": [1, 2], "in/_*.csv": [2], "in/_temporary/*/*": [4]}.items():
        assert values(mr.read_csv(pattern)) == wanted
    with pytest.raises(mr.InputError, match=r"no file matches except those skipped.*all_files=True"):
        mr.read_csv("in/*.md")
    assert values(mr.read_csv("in/*.md", all_files=True)) == [8]


@pytest.mark.parametrize("all_files", [False, True])
def test_deleted_files_that_are_still_open_are_input_only_by_name(capsys, all_files):
    deleted = ["in/.fuse_hidden0000000400000001", "in/sub/.nfs000000000012ab3400000001", "in/.mrcore-trash-0/ab/c.csv"]
    put({"in/a.csv": "v\n1\n", **dict.fromkeys(deleted, "v\n2\n")})
    for paths in ("in", "in/**", "in/*"):
        assert mr.read_text(paths, all_files=all_files).collect(HERE) == [b"v", b"1"]
        assert values(mr.read_csv(paths, all_files=all_files)) == [1]
    assert capsys.readouterr().err == ""
    for pattern in ("in/.*", "in/.*/*/*", "in/sub/.n*"):
        with pytest.raises(mr.InputError, match=r"no file matches$"):
            mr.read_text(pattern, all_files=all_files).collect(HERE)
    followed = Skipping(followed_paths(text_paths(["in"], all_files=all_files), ()))
    assert [path for path, _ in list_files(b"in", followed, is_bounded=False)] == [b"in/a.csv"]
    assert mr.read_text([deleted[0], "in/.mrcore-trash-0/*"], all_files=all_files).collect(HERE) == [b"v", b"2"] * 2


def test_own_bookkeeping_files_are_skipped_silently_even_after_shell_expansion(capsys):
    put({"a.csv": "v\n1\n"})
    mr.read_csv("a.csv").write_csv("out/", executor=HERE)
    for paths in ("out", "out/*", sorted(Path("out").iterdir())):
        assert values(mr.read_csv(paths)) == [1]
        assert mr.read_text(paths).collect(HERE) == [b"v", b"1"]
    assert capsys.readouterr().err == ""


def test_followed_folders_have_the_same_rules(capsys):
    put({"in/_k=a/a.csv": "v\n1\n", "in/README.md": "# x\n", "in/__init__.py": "y\n", "in/b.csv.tmp": "v\n"})
    put({"in/_k=a/_b.csv": "v\n2\n"})
    assert followed(mr.read_csv("in", follow=True)) == [{"v": 1, "_k": "a"}]
    assert capsys.readouterr().err.count("skipped as not data") == 1


@pytest.mark.parametrize(("all_files", "words"), [(False, [b"a", b"b"]), (True, [b"a", b"b", b"c", b"d"])])
def test_followed_text_skips_bookkeeping_and_unfinished_files(all_files, words, capsys):
    put({"in/README.md": "a\n", "in/__init__.py": "b\n", "in/x.crc": "c\n", "in/y.tmp": "d\n"})
    found = followed(mr.read_text("in", follow=True, all_files=all_files).words().count().changes())
    assert sorted(word for word, _ in found) == words
    assert ("in/x.crc" in capsys.readouterr().err) != all_files


@pytest.mark.parametrize(
    ("kind", "log"),
    [
        ("Delta Lake", "_delta_log/0.json"),
        ("Hudi", ".hoodie/hoodie.properties"),
        ("Iceberg", "metadata/v1.metadata.json"),
    ],
)
def test_tables_with_a_log_are_refused_by_name(kind, log):
    put({"lake/t/data/k=a/new.parquet": {"v": [1]}, "lake/t/data/k=a/old.parquet": {"v": [2]}, f"lake/t/{log}": "{}"})
    put({"folders/a.parquet": {"v": [3]}, "files/a.parquet": {"v": [3]}})
    os.symlink("../lake/t/data/k=a", "folders/link")
    os.symlink("../lake/t/data/k=a/old.parquet", "files/link")
    listed = "lake", "lake/t", "lake/t/data/k=a", "lake/t/data/*/*.parquet", "lake/**/*.parquet"
    named = "lake/t/data/k=a/new.parquet", sorted(Path("lake/t/data/k=a").iterdir())
    for path in (*listed, *named, "folders", "folders/link/old.parquet", "files", "files/link"):
        with pytest.raises(mr.InputError, match=f"a {kind} table.*lake/t: .*export its current rows"):
            mr.read_parquet(path)
    assert values(mr.read_parquet("lake/t/data/k=a/new.parquet", all_files=True)) == [1]
    assert values(mr.read_parquet("lake/t/data", all_files=True)) == [1, 2]


def test_a_file_url_is_refused(shell):
    assert shell.run("wordcount", "file:///data/x").failed(2, "is a file URL", "use the plain path: /data/x")


# ---- partition columns --------------------------------------------------------------------------


PARTITIONED = {"out/y=1/lang=en/a.csv": "v\n1\n", "out/y=1/lang=de/a.csv": "v\n2\n"}


@pytest.mark.parametrize(
    ("path", "how", "names"),
    [
        ("out", None, "v y lang"),
        ("out/*/*/*.csv", None, "v y lang"),
        ("out/y=1/lang=en/*", None, "v y lang"),
        ("out/**/*.csv", None, "v y lang"),
        ("out/*", None, "v y lang"),
        ("out/y=1", None, "v lang"),
        ("out/y=1/lang=en/a.csv", None, "v"),
        ("out/y=1/lang=en/a.csv", True, "v y lang"),
        ("out/**/*.csv", False, "v"),
    ],
)
def test_the_path_and_hive_partitioning_decide_which_folders_are_columns(path, how, names):
    put(PARTITIONED)
    whole = {"v": 1, "y": 1, "lang": "en"}
    rows = mr.read_csv(path, hive_partitioning=how).where(mr.col("v") == 1).collect(HERE)
    assert rows == [{name: whole[name] for name in names.split()}]


def test_a_pattern_that_the_shell_expands_keeps_its_columns(shell):
    os.chdir(shell.folder)
    put(PARTITIONED)
    assert shell.run("aggregate", "--by", "lang", "--agg", "sum:v", *PARTITIONED).out == b"lang,sum_v\nde,2\nen,1\n"


def test_a_pattern_has_columns_with_a_schema_and_in_a_stream():
    put(PARTITIONED | {"p/lang=en/a.parquet": {"v": [1]}})
    assert mr.read_csv("out/*/lang=de/*", schema="v int, lang string").collect(HERE) == [{"v": 2, "lang": "de"}]
    assert followed(mr.read_parquet("p/*/*.parquet", follow=True)) == [{"v": 1, "lang": "en"}]


def test_a_column_of_the_files_wins_over_that_of_a_pattern():
    put({"out/day=2024/a.csv": "day\nmonday\n"})
    assert mr.read_csv("out/*/*.csv").collect(HERE) == [{"day": "monday"}]


def test_folders_of_other_columns_name_the_option_that_reads_them(capsys):
    put({"out/a=1/x.csv": "v\n1\n", "out/b=1/x.csv": "v\n2\n"})
    with pytest.raises(mr.InputError, match="hive_partitioning=False"):
        mr.read_csv("out")
    assert values(mr.read_csv("out", hive_partitioning=False)) == values(mr.read_csv("out/*/*")) == [1, 2]
    assert "are not read as partition columns" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("texts", "wanted"),
    [
        ("3.10 3.1", ["3.10", "3.1"]),
        ("3.10 3.9", ["3.10", "3.9"]),
        ("007 7", ["007", "7"]),
        ("1 1.0", ["1", "1.0"]),
        ("12345678901234567890123 1", ["12345678901234567890123", "1"]),
        ("1e5 2e5", ["1e5", "2e5"]),
        ("1.50 2.25", [1.5, 2.25]),
        ("1.0 2.25 1.0E10", [1.0, 2.25, 1e10]),
        ("1 __HIVE_DEFAULT_PARTITION__", [1, None]),
        ("a%20b %C3%A9 100% a+b %E9 %E8", ["a b", "é", "100%", "a+b", "%E9", "%E8"]),
    ],
)
def test_values_of_other_writers_lose_nothing(texts, wanted):
    put({f"out/k={text}/a.csv": f"v\n{number}\n" for number, text in enumerate(texts.split())})
    found = [row["k"] for row in sorted(mr.read_csv("out").collect(HERE), key=lambda row: row["v"])]
    assert [(type(one), one) for one in found] == [(type(one), one) for one in wanted]


def test_the_note_about_text_names_the_type_that_gives_numbers(capsys):
    put({"out/k=3.10/a.csv": "v\n1\n", "out/k=3.9/a.csv": "v\n2\n"})
    mr.read_csv("out")
    assert "'3.10' would lose digits" in (said := capsys.readouterr().err) and "types={'k': 'float'}" in said
    assert [row["k"] for row in mr.read_csv("out", types={"k": float}).collect(HERE)] == [3.1, 3.9]


@pytest.mark.parametrize(
    ("kind", "given", "wanted"),
    [
        ("string", ["1", "2"], ["1", "2"]),
        ("float", [1, 2], [1.0, 2.0]),
        ("bool", [False, True], [False, True]),
        ("date", ["2024-01-02", None], [date(2024, 1, 2), None]),
    ],
)
def test_a_column_that_mrcore_wrote_comes_back_with_its_type(kind, given, wanted):
    put({"a.jsonl": "".join(json.dumps({"k": one, "v": number}) + "\n" for number, one in enumerate(given))})
    mr.read_jsonl("a.jsonl", types={"k": kind}).write_csv("runs/out", partition_by="k", executor=HERE)
    for path in ("runs/out", "runs", "runs/out/*/*.csv"):
        found = [row["k"] for row in sorted(mr.read_csv(path).collect(HERE), key=lambda row: row["v"])]
        assert [(type(one), one) for one in found] == [(type(one), one) for one in wanted]
