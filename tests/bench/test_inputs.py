"""Fractions of a corpus hold whole records, and paths reach jobs and peers unchanged."""

import csv
import gzip
import os
import random
import subprocess
from pathlib import Path

import pytest

from mrcore.bench.corpus import Corpus
from mrcore.bench.peer import peer_command
from mrcore.bench.report import Setting
from mrcore.cli.jobs.bench_jobs import workload_of
from mrcore.cli.parsing import parse
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import copied_paths

ODD = ["a b", "$(touch x)", "`touch x`", "'; touch x; '", '"', "*", "{output}", "a\nb", "\udcff"]


def fraction(share, *paths, **how):
    return Corpus(copied_paths(paths), **how).fraction(share, Path(f"part-{share}")).files


@pytest.mark.parametrize("paths", [["in"], ["in/*/*.txt"], ["in/k=0/a.txt", "in/k=1", "in/k=2/../k=2/*"]])
def test_a_fraction_is_the_shortest_prefix_of_whole_lines(paths):
    rng = random.Random(1)
    whole = b""
    for index in range(3):
        os.makedirs(f"in/k={index}")
        whole += (text := b"".join(b"x" * rng.randrange(30) + b"\n" for _ in range(50)))
        Path(f"in/k={index}/a.txt").write_bytes(text)
    for share in (0.01, 0.5, 0.9):
        files = fraction(share, *paths)
        assert b"".join(map(Path.read_bytes, files)) == whole[: whole.index(b"\n", int(share * len(whole)) - 1) + 1]
    assert files[1].parts[-2:] == ("k=1", "a.txt")


def test_each_side_of_a_join_is_cut_between_rows():
    for name in ("a.csv", "b.csv"):
        Path(name).write_text("k,v\n" + '1,"a\n""b\nc"\n' * 10)
    for share in range(40, 52):
        left, right = fraction(share / 100, "a.csv", "b.csv", has_roles=True)
        rows = list(csv.reader(left.read_text().splitlines(True), strict=True))
        assert rows[-1] == ["1", 'a\n"b\nc'] and len(rows) in (5, 6) and right.read_text() == left.read_text()


def test_compressed_files_are_taken_whole():
    for index in range(4):
        Path(f"{index}.gz").write_bytes(gzip.compress(b"a\n" * 99))
    assert [gzip.decompress(file.read_bytes()) for file in fraction(0.55, "*.gz")] == [b"a\n" * 99] * 2


def test_paths_stay_text_in_the_command_of_a_peer():
    output = "".join(ODD)
    subprocess.run(peer_command("p", r"printf '%s\0' {input} {workers} '{a}' >{output}", ODD, output, 3), check=True)
    assert os.fsdecode(Path(output).read_bytes()).split("\0") == [*ODD, "3", "{a}", ""]
    assert {*os.listdir()} == {"tmp", output}


@pytest.mark.parametrize("template", ["sh -c 'echo {input}'", 'echo "{input}"', "sh -c \"echo '{input}'\""])
def test_only_harmless_paths_go_into_quotes(template):
    assert subprocess.check_output(peer_command("p", template, ["/a/b-1.txt"], "o", 1)) == b"/a/b-1.txt\n"
    for path in ODD:
        with pytest.raises(UsageError, match="inside quotes"):
            peer_command("p", template, [path], "o", 1)


@pytest.mark.parametrize(
    ("words", "name"),
    [
        ("top 3 3", "top 3"),
        ("sort 3 -k 3", "sort -k 3"),
        ("join 3 --on 3 3", "join --on 3"),
        ("index -- 3", "index --"),
        ("run job.py 3 -- 3 hunter2", "run job.py -- ... ..."),
    ],
)
def test_only_the_inputs_and_the_setting_of_a_command_change(words, name):
    Path("3").write_text("a\n")
    (job,) = workload_of(parse(["bench", "--", *words.split()]), {}).jobs
    assert job.title == name
    made = vars(parse(job.command(["x", "y"], "out", Setting(name, None, 2, 999, 1, "warm"))[4:]))
    given = vars(parse(words.split()))
    changed = {key: made[key] for key in made.keys() - {"parser", "outputs"} if made[key] != given[key]}
    assert changed == {"paths": ["x", "y"], "output": "out", "workers": 2, "memory": "999", "json": True}


def test_the_sources_of_a_mix_keep_their_weights():
    for name in "a=1", "b":
        Path(name).write_text("a\n" * 10)
    command = parse(["bench", "--", "mix", "a=1=0.7", "b=0.3", "--tokens=9", "--tokenizer=t"])
    (job, other), corpus, _ = workload_of(command, {"other": "mix --tokens=8 --tokenizer=t"})
    name = job.title
    assert other.title == "mix ...=0.7 ...=0.3 --tokens=8 --tokenizer=t"
    assert name == "mix ...=0.7 ...=0.3 --tokens=9 --tokenizer=t"
    assert [file.read_text() for file in corpus.fraction(0.5, Path("half")).files] == ["a\n" * 5] * 2
    assert parse(job.command(["x", "y"], "out", Setting(name, None, 2, 999, 1, "warm"))[4:]).paths == ["x=0.7", "y=0.3"]


def test_a_misspelt_placeholder_is_refused():
    with pytest.raises(UsageError, match="did you mean 'input'"):
        peer_command("p", "cat {inputs} | awk '{print}'", ["a"], "b", 1)


@pytest.mark.parametrize(
    ("words", "is_warned"),
    [
        ("a.txt", True),
        ("a.md", True),
        ("-- quality a.txt", True),
        ("a.jsonl", False),
        ("a.wet", False),
        ("-- dedup --whole-files a.txt", False),
        ("-- dedup --format text a.txt", False),
        ("-- wordcount a.txt", False),
    ],
)
def test_lines_that_are_taken_for_documents_get_a_warning(words, is_warned, capsys):
    contents = {
        "a.txt": "a b\n",
        "a.md": "a b\n",
        "a.jsonl": '{"text": "a"}\n',
        "a.wet": "WARC/1.0\r\nWARC-Type: conversion\r\nContent-Length: 1\r\n\r\na\r\n\r\n",
    }
    for name, content in contents.items():
        Path(name).write_text(content)
    warnings = workload_of(parse(["bench", *words.split()]), {}).warnings
    assert ("--whole-files" in "".join(warnings)) == is_warned
    assert capsys.readouterr().err == ""
