"""``mrcore sort``: its options, operands and outputs. ``tests/e2e/test_sort_against_gnu.py`` has the orderings."""

import codecs
import gzip
import json
import os
import random
import stat
import subprocess
import sys

import pytest

from mrcore.cli.main import main
from mrcore.cli.parsing import parse

TEXT = b"b,2\na,10\nc,2\nb,2\n"
SORTED = b"a,10\nb,2\nb,2\nc,2\n"
AS_JOB = ("-j", "0", "--split", "64KiB")
each_way = pytest.mark.parametrize("way", [(), AS_JOB], ids=["in memory", "as a job"])


@pytest.fixture
def sort(tmp_path, monkeypatch, capfdbinary):
    """Runs the command in this process, in a folder with the file ``in``; returns status, output and errors."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "in").write_bytes(TEXT)

    def run(*words):
        status = main(["sort", *words])
        return status, *capfdbinary.readouterr()

    return run


def random_lines(count, seed=1):
    rng = random.Random(seed)
    return [rng.randbytes(rng.randrange(20)).hex().encode() + b"\n" for _ in range(count)]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("-t, -k2,2nr in", b"a,10\nb,2\nb,2\nc,2\n"),
        ("-t , -k 2,2n -u in", b"b,2\na,10\n"),
        ("-nrut, -k2 in", b"a,10\nb,2\n"),
        ("in -r", b"c,2\nb,2\nb,2\na,10\n"),
        ("--field-sep=, --key 2 --sort=num --stable in", b"b,2\nc,2\nb,2\na,10\n"),
        ("--re --u in", b"c,2\nb,2\na,10\n"),  # unambiguous for GNU sort, although --resume and --reducers exist
        ("-t - -h in", SORTED),
        (r"-t \0 -k1 -S 1b --batch-size=2 --compress-program=none --parallel=3 -T missing in", SORTED),
        ("-S 1% -S 2G -o /dev/stdout -- in", SORTED),
    ],
)
def test_options_are_spelled_as_for_gnu_sort(sort, words, expected):
    assert sort(*words.split()) == (0, expected, b"")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("-R in", "-R is not supported"),
        ("--random-so=x in", "ambiguous option"),
        ("--debug in", "--debug is not supported"),
        ("+1 in", "+1 is not supported"),
        ("-x in", "unknown option -x"),
        ("--unqiue in", "did you mean '--unique'"),
        ("--unique=yes in", "--unique takes no value"),
        ("in -k", "-k needs a value"),
        ("-k0 in", "field number is zero"),
        ("-t a -t b in", "incompatible tabs"),
        ("-o a -o b in", "multiple output files"),
        ("-cC in", "'-cC' are incompatible"),
        ("-c -o a in", "'-co' are incompatible"),
        ("-c in in", "extra operand"),
        ("--files0-from=in in", "extra operand"),
        ("--files0-from=/dev/null", "no input from"),
        ("-S 1.5G in", "invalid -S argument"),
        ("-S 16E in", "too large"),
        ("--parallel=0 in", "--parallel out of range"),
        ("--reducers 2 -o out in", "-o DIR/"),
        ("--resume -o out in", "-o DIR/"),
        ("-o . in", "output is a directory"),
        ("-o missing/out in", "cannot write: missing/out"),
        ("missing", "cannot read: missing"),
        ("i*", "cannot read: i*"),
        (".", "is a directory"),
        ("--record-size 5 in", "in: 17 bytes is not a multiple of 5"),
        ("--record-size 5 -j 0 --split 1K in", "in: 17 bytes is not a multiple of 5"),
        ("--memory 1K --split 1K in", "not enough memory"),
    ],
)
def test_every_error_has_status_2_and_one_line(sort, words, said):
    status, out, err = sort(*words.split())
    assert (status, out, err.count(b"\n")) == (2, b"", 1)
    assert said in err.decode()
    assert os.listdir() == ["in"]


@pytest.mark.parametrize(("text", "size"), [("3", 3 << 10), ("3b", 3), ("3m", 3 << 20), ("G", 1 << 30)])
def test_a_bare_buffer_size_is_kibibytes(text, size):
    assert parse(["sort", "-S", text]).buffer_size == size


def test_a_budget_that_is_too_small_costs_workers_first_and_is_then_raised(sort):
    def plan(*words):
        status, out, _ = sort("--dry-run", "in", *words)
        assert status == 0
        return dict(line.split(None, 1) for line in out.decode().splitlines())

    assert plan("-S", "1G", "--parallel", "16")["workers"] == "16"
    limited = plan("-S", "40M", "--parallel", "64")
    assert 1 <= int(limited["workers"]) < 64 and limited["memory"].startswith("at most 40MiB")
    assert plan("-S", "1", "-j", "16")["workers"] == "16"


def test_a_check_names_the_first_disorder(sort, tmp_path):
    assert sort("-c", "in") == sort("--check", "in") == (1, b"", b"sort: in:2: disorder: a,10\n")
    assert sort("-C", "in") == sort("--check=sil", "in") == (1, b"", b"")
    (tmp_path / "in.gz").write_bytes(gzip.compress(SORTED))
    assert sort("-c", "in.gz") == (0, b"", b"")
    assert sort("-cu", "in.gz") == (1, b"", b"sort: in.gz:3: disorder: b,2\n")


def test_a_merge_may_replace_one_of_its_inputs(sort, tmp_path):
    (tmp_path / "a").write_bytes(b"1\n3")
    (tmp_path / "b").write_bytes(gzip.compress(b"2\n4\n"))
    assert sort("-m", "-o", "a", "a", "b") == (0, b"", b"")
    assert (tmp_path / "a").read_bytes() == b"1\n2\n3\n4\n"


@each_way
@pytest.mark.parametrize(
    "head",
    [
        codecs.BOM_UTF8,
        "z\ny\n".encode("utf-16"),
        b"%PDF-1.7\0",
        b"PAR1\x15\0",
        b"PK\3\4\0\0",
        b"]\0\0",
        b"\x1f\x8b\x01",
    ],
)
def test_the_bytes_of_a_file_are_sorted_whatever_they_look_like(sort, tmp_path, way, head):
    text = head + b"z\n\0\na\0b\r\n\xff"
    (tmp_path / "plain").write_bytes(text)
    (tmp_path / "packed").write_bytes(gzip.compress(text))
    expected = b"".join([line + b"\n" for line in sorted(text.split(b"\n"))])
    assert sort(*way, "plain") == sort(*way, "packed") == (0, expected, b"")


@each_way
def test_operands_are_read_in_their_order_and_as_often_as_they_are_named(sort, tmp_path, way):
    (tmp_path / "[b]").write_bytes(b"k b")
    (tmp_path / "_a").write_bytes(b"k a")
    (tmp_path / "list").write_bytes(b"[b]\0_a\0[b]")
    expected = 0, b"k b\nk a\nk b\n", b""
    assert sort(*way, "-sk1,1", "[b]", "_a", "[b]") == sort(*way, "-sk1,1", "--files0-from", "list") == expected


@each_way
def test_the_last_line_counts_while_its_file_is_open_for_writing(sort, tmp_path, way):
    with open(tmp_path / "log", "wb", buffering=0) as log:
        log.write(b"b\na")
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=log):
            assert sort(*way, "log") == (0, b"a\nb\n", b"")


@pytest.mark.parametrize("words", [(), ("-z",), ("--record-size", "7")], ids=str)
def test_a_large_compressed_file_is_cut_only_between_records(sort, tmp_path, words):
    rng = random.Random(2)
    end = b"\n" if not words else b"\0"
    records = [bytes(rng.choices(b"ab\0\n".replace(end, b""), k=6)) + end for _ in range(20_000)]
    (tmp_path / "in.gz").write_bytes(gzip.compress(b"".join(records), 1))
    for count in (1, 2):
        assert sort(*words, "-j", "0", "--split", "8KiB", *["in.gz"] * count)[1] == b"".join(sorted(records * count))


@each_way
def test_fixed_size_records_are_sorted_by_their_key_range(sort, tmp_path, way):
    rng = random.Random(3)
    records = [rng.randbytes(100) for _ in range(3000)]
    (tmp_path / "records").write_bytes(b"".join(records))
    out = sort(*way, "--record-size", "100", "--record-key", "5:1", "-s", "records")[1]
    assert out == b"".join(sorted(records, key=lambda record: record[5]))
    (tmp_path / "cut.gz").write_bytes(gzip.compress(bytes(250)))
    status, out, err = sort(*way, "--record-size", "100", "cut.gz")
    assert (status, out) == (2, b"") and b"cut.gz: 250 bytes is not a multiple of 100" in err


@each_way
def test_an_input_is_replaced_through_its_link_and_keeps_its_mode(sort, tmp_path, way):
    os.chmod("in", 0o640)
    os.symlink("in", "link")
    assert sort(*way, "-o", "link", "in") == (0, b"", b"")
    assert (tmp_path / "in").read_bytes() == SORTED
    assert stat.S_IMODE(os.stat("in").st_mode) == 0o640
    assert os.path.islink("link") and sorted(os.listdir()) == ["in", "link"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_a_replaced_file_keeps_its_owner(sort):
    os.chown("in", 1234, 5678)
    assert sort("-o", "in", "in")[0] == 0
    assert (os.stat("in").st_uid, os.stat("in").st_gid) == (1234, 5678)


@each_way
def test_output_is_compressed_by_its_name_or_by_the_option(sort, tmp_path, way):
    assert sort(*way, "-o", "out.gz", "in")[0] == 0
    assert gzip.decompress((tmp_path / "out.gz").read_bytes()) == SORTED
    assert gzip.decompress(sort(*way, "--output-compression", "gzip", "in")[1]) == SORTED


@each_way
def test_empty_input_gives_an_empty_file(sort, tmp_path, way):
    (tmp_path / "empty").touch()
    assert sort(*way, "-o", "in", "empty") == (0, b"", b"")
    assert (tmp_path / "in").read_bytes() == b""


def test_part_files_are_totally_ordered_and_the_same_for_any_splits(sort, tmp_path):
    lines = random_lines(20_000)
    (tmp_path / "in").write_bytes(b"".join(lines))
    found = []
    for output, split in ("a/", "30KiB"), ("b/", "1GiB"):
        assert sort("-o", output, "--reducers", "3", "-j", "0", "--split", split, "in") == (0, b"", b"")
        found.append([path.read_bytes() for path in sorted((tmp_path / output).glob("part-*"))])
    assert found[0] == found[1] and len(found[0]) == 3 and all(found[0])
    assert b"".join(found[0]) == b"".join(sorted(lines))


def test_a_resume_is_refused_for_a_pipe(sort):
    os.mkfifo("pipe")
    status, _, err = sort("--resume", "-o", "out/", "pipe")
    assert status == 2 and b"cannot read a pipe again: pipe: save it as a file" in err


def test_a_resume_is_refused_for_another_order(sort):
    assert sort("-k2", "-o", "out/", "in")[0] == 0
    assert json.loads(sort("-k2", "-o", "out/", "--resume", "--json", "in")[1])["was_complete"]
    for other, said in ("-k3", b"--key is ['3'], was ['2']"), ("-uk2", b"--unique is given, was not given"):
        status, _, err = sort(other, "-o", "out/", "--resume", "in")
        assert status == 2 and said in err


@each_way
def test_standard_input_is_read_once_at_its_first_place(shell, way):
    shell.write("file", b"k file")
    done = shell.run("sort", *way, "-sk1,1", "file", "-", "file", "-", stdin_bytes=gzip.compress(b"k pipe"))
    assert done[:3] == (0, b"k file\nk pipe\nk file\n", b"")


def test_an_error_names_the_pipe_and_not_its_copy(shell):
    assert shell.run("sort", "--record-size", "2", stdin_bytes=b"abc").failed(2, "standard input: 3 bytes")


def test_a_large_pipe_is_copied_and_divided_among_tasks(shell):
    lines = random_lines(150_000)
    words = "sort", "-S", "16M", "-j", "2", "--split", "1M"
    done = shell.run(*words, "-o", "out", "--json", stdin_bytes=b"".join(lines))
    assert json.loads(done.out)["counters"]["map_tasks"] > 1
    assert (shell.folder / "out").read_bytes() == b"".join(sorted(lines))
    assert shell.run(*words, "-T", "missing", stdin_bytes=b"".join(lines)).failed(2, "missing", "-T")
    assert shell.run(*words, "--tmp-limit", "1M", stdin_bytes=b"".join(lines)).failed(2, "--tmp-limit")


def test_a_small_sort_loads_neither_planner_nor_executor(shell):
    program = "import sys; from mrcore.cli.main import main; main(['sort']); print(*sys.modules, file=sys.stderr)"
    command = [sys.executable, "-P", "-c", program]
    done = subprocess.run(command, input=TEXT, env=shell.env, capture_output=True, check=True)
    assert done.stdout == SORTED
    assert [name for name in done.stderr.split() if name.startswith((b"mrcore.plan", b"mrcore.executors"))] == []
