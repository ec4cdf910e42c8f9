"""``mrcore inspect``: what is in run files and output directories, and whether they are sound."""

import json
import os
from pathlib import Path

import pytest
import reference
import xxhash

from mrcore.kernels.shuffle.merge import encode_bytes_record
from mrcore.stages.analytic.batch_runs import HEADER
from mrcore.storage.intermediate.runfile import RunWriter

CORPUS = Path(__file__).parents[2] / "fuzz" / "corpus" / "runfile"
KNOWN = "inspect reads run files, journals, output directories and their _manifest.json"


LONG = b"abcdefghijklmnopqrstuvwxyz0123"  # thirty bytes that do not become fewer


def write_run(shell, name="run"):
    """Three partitions; the second is empty, the third has two runs, of which one has two blocks."""
    first = [(b"be", 2), (b"caf\xc3\xa9", -1)]
    second = [(b"\n\t\xff", 7), (LONG, 1 << 62)]
    with RunWriter(os.fsencode(shell.folder / name), 3, sync=False) as run:
        run.segment(2, [reference.encode_records(first)], lambda: 2)
        run.segment(0, [reference.encode_records(first)], lambda: 2)
        run.segment(2, [reference.encode_records([pair]) for pair in second], lambda: 2)
    return name


COLUMNS = "partition   run         byte      records          raw       stored  largest block"


def shown(shell, *args):
    done = shell.run("inspect", *args)
    assert (done.status, done.err) == (0, b"")
    return done.out.decode().split("\n")[:-1]


def test_a_run_file_is_shown_with_one_line_per_segment(shell):
    lines = shown(shell, write_run(shell))
    size = (shell.folder / "run").stat().st_size
    assert lines[0] == f"run file, version 3, kind sum: {size} bytes, 3 partitions, 3 segments, 6 records"
    assert lines[1] == COLUMNS
    assert [line.split() for line in lines[2:]] == [
        ["0", "0", "51", "2", "11", "35", "11"],
        ["2", "0", "16", "2", "11", "35", "11"],
        ["2", "1", "86", "2", "46", "94", "41"],
    ]


def test_blocks_and_records_are_listed_below_their_segment(shell):
    lines = shown(shell, write_run(shell), "--blocks", "--records")
    assert lines[3:6] == ["  block at byte 51: 11 bytes, 11 stored", "  be\t2", "  café\t-1"]
    assert lines[11:] == [
        "  block at byte 86: 5 bytes, 5 stored",
        "  block at byte 115: 41 bytes, 41 stored",
        "  \\n\\t\\xff\t7",
        f"  {LONG.decode()}\t{1 << 62}",
    ]


@pytest.mark.parametrize(("wanted", "records"), [("0", 0), ("1", 3), ("2", 6), ("1000", 6)])
def test_the_records_option_limits_the_records_shown_per_segment(shell, wanted, records):
    assert sum("\t" in line for line in shown(shell, write_run(shell), "--records", wanted)) == records


def test_postings_are_documents_with_counts(shell):
    lines = shown(shell, CORPUS / "sound-postings", "--records")
    assert lines[0].startswith("run file, version 2, kind posting: ")
    assert "  b\t3:1,7:302" in lines  # of two groups, the counts of one document added


def test_an_empty_run_file_shows_only_its_summary(shell):
    assert shown(shell, CORPUS / "sound-empty") == [
        "run file, version 2, kind sum: 56 bytes, 0 partitions, 0 segments, 0 records"
    ]


@pytest.mark.parametrize("name", sorted(path.name for path in CORPUS.glob("sound-*")))
def test_every_sound_file_of_the_corpus_is_shown(shell, name):
    lines = shown(shell, "--blocks", CORPUS / name, "--records")
    records = int(lines[0].split(", ")[-1].split()[0])
    assert sum("\t" in line for line in lines) == records


@pytest.mark.parametrize(
    "name",
    [
        "version-1",
        "half",
        "flipped-block",
        "flipped-entry",
        "unsorted-footer",
        "overlap",
        "record-cut",
        "records-wrong",
        "record-twice",
        "posting-cut",
    ],
)
def test_a_damaged_run_file_is_named_with_its_byte_and_status_1(shell, name):
    done = shell.run("inspect", CORPUS / f"broken-{name}")
    assert done.status == 1
    assert done.err.startswith(b"mrcore: corrupt run file: ")
    assert done.err.count(b"\n") == 1
    assert f"broken-{name}, byte ".encode() in done.err


def test_posting_lists_are_looked_into_when_records_are_wanted(shell):
    done = shell.run("inspect", CORPUS / "broken-posting-descends", "--records")
    assert done.status == 1
    assert b"document ids do not ascend" in done.err


def test_sound_segments_are_shown_before_the_damaged_one(shell):
    name = write_run(shell)
    with open(shell.folder / name, "r+b") as file:
        file.seek(115 + 30)
        file.write(b"?")
    done = shell.run("inspect", name)
    assert done.status == 1
    assert done.out.count(b"\n") == 4
    (line,) = done.err.splitlines()
    assert b"run, byte 115:" in line and b"checksum" in line


# ---- output directories ----------------------------------------------------------------------------------


@pytest.fixture
def output(shell):
    shell.write("text", b"to be or not to be\n" * 3)
    assert shell.run("wordcount", "text", "-o", "out", "-R", "2").status == 0
    return shell.folder / "out"


@pytest.mark.parametrize("name", ["out", "out/", "out/_manifest.json"])
def test_an_output_directory_is_compared_with_its_manifest(shell, output, name):
    assert shown(shell, name) == [
        "output of 2 parts: 4 records, 21 bytes",
        "ok    part-00000: 1 records, 5 bytes",
        "ok    part-00001: 3 records, 16 bytes",
    ]


def test_an_output_can_be_inspected_from_inside_its_directory(shell, output):
    shell.folder = output
    assert shown(shell, ".")[0] == shown(shell, "_manifest.json")[0] == "output of 2 parts: 4 records, 21 bytes"


def test_modified_or_missing_parts_are_reported_as_corrupt(shell, output):
    (output / "part-00001").write_bytes((output / "part-00001").read_bytes().replace(b"or", b"OR"))
    done = shell.run("inspect", "out")
    assert done.status == 1
    assert done.out.endswith(b"FAIL  part-00001: 3 records, 16 bytes: checksum mismatch\n")
    assert done.err.startswith(b"mrcore: corrupt output: out: 1 of 2 parts ")
    (output / "part-00001").write_bytes(b"")
    (output / "part-00000").unlink()
    done = shell.run("inspect", "out")
    assert done.out.splitlines()[1:] == [
        b"FAIL  part-00000: 1 records, 5 bytes: missing",
        b"FAIL  part-00001: 3 records, 16 bytes: it has 0 bytes",
    ]
    assert b"2 of 2 parts" in done.err


def test_an_output_without_a_success_marker_is_reported_as_unfinished(shell, output):
    (output / "_SUCCESS").unlink()
    assert shown(shell, "out")[0] == "output of 2 parts: 4 records, 21 bytes: unfinished, there is no _SUCCESS"


PART = {"file": "part-00000", "records": 1, "bytes": 1, "xxh3": xxhash.xxh3_64_hexdigest(b"a")}


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("manifest", "said"),
    [
        (b"", "corrupt manifest"),
        (b"\xff", "corrupt manifest"),
        (b"[]", "corrupt manifest"),
        (b"[" * 9999, "corrupt"),
        (b"{}", "'format' is missing"),
        (json.dumps({"format": "other"}).encode(), "its format is 'other'"),
        (
            json.dumps({"format": "mrcore-output", "version": 99}).encode(),
            "version 99, but this mrcore reads versions 1",
        ),
        (json.dumps({"format": "mrcore-output", "version": "1"}).encode(), "version '1', but this mrcore reads"),
        ({}, "part 0: the field 'file'"),
        (PART | {"bytes": "1"}, "part 0: the field 'bytes'"),
        (PART | {"xxh3": 1}, "part 0: the field 'xxh3'"),
        (PART | {"file": "../out/part-00000"}, "part 0: the field 'file'"),
        (PART | {"file": ".."}, "part 0: the field 'file'"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_an_invalid_manifest_is_reported_as_corrupt(shell, output, manifest, said):
    if isinstance(manifest, dict):
        manifest = json.dumps({"format": "mrcore-output", "version": 1, "parts": [manifest]}).encode()
    (output / "_manifest.json").write_bytes(manifest)
    assert shell.run("inspect", "out").failed(1, "corrupt manifest: out/_manifest.json: ", said)


# ---- anything else ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("data", [b"", b"mrcru", b"plain text\n", b"\x7fELF\0\0", b"{}"])
def test_files_of_unknown_formats_are_refused(shell, data):
    shell.write("file", data)
    assert shell.run("inspect", "file").failed(3, f"not an mrcore file: file: {KNOWN}")


def test_special_files_plain_folders_and_missing_paths_are_refused(shell, output):
    os.mkfifo(shell.folder / "pipe")
    (shell.folder / "folder").mkdir()
    for name in ("pipe", "/dev/zero", "out/part-00000"):
        assert shell.run("inspect", name).failed(3, f"not an mrcore file: {name}: {KNOWN}")
    assert shell.run("inspect", "folder").failed(3, f"not a finished output directory: folder: {KNOWN}")
    assert shell.run("inspect", "missing").failed(3, "cannot read: missing: no such file")
    assert shell.run("inspect", "out/nothing/_manifest.json").failed(3, "cannot read: ", "no such file")


def test_invalid_inspect_arguments_are_refused(shell):
    name = write_run(shell)
    assert shell.run("inspect", name, "--records", "-2").failed(2, "records out of range: -2")
    assert shell.run("inspect").failed(2, "required")
    assert shell.run("inspect", "--records", "x", name).failed(2, "invalid int value: 'x'")


def test_inspect_handles_a_full_closed_or_broken_standard_output(shell):
    name = write_run(shell)
    assert shell.sh(f"mrcore inspect {name} >/dev/full").failed(5, "no space left: standard output")
    assert shell.sh(f"mrcore inspect {name} >&-").failed(4, "standard output: it is closed")
    with RunWriter(os.fsencode(shell.folder / "many"), 1, sync=False) as run:
        run.segment(0, [reference.encode_records([(b"%06d" % i, 1) for i in range(50_000)])], lambda: 50_000)
    done = shell.sh("set -o pipefail; mrcore inspect many --records | head -3")
    assert (done.status, done.err, done.out.count(b"\n")) == (0, b"", 3)


def test_states_are_shown_as_bytes(shell):
    with RunWriter(os.fsencode(shell.folder / "run"), 1, kind="states", sync=False) as run:
        run.segment(0, [encode_bytes_record(b"\x19\x05", b"\x03\x00")], lambda: 1)
    lines = shown(shell, "run", "--records")
    assert lines[0].startswith("run file, version 5, kind states: ")
    assert lines[-1] == "  \\x19\\x05\t03 00"


def write_values(shell, blocks, records, name="run"):
    with RunWriter(os.fsencode(shell.folder / name), 1, kind="values", sync=False) as run:
        run.segment(0, blocks, lambda: records)
    return name


def test_the_lines_of_hadoop_streaming_are_shown_as_text(shell):
    block = encode_bytes_record(b"be", b"1\n") + encode_bytes_record(b"to", b"two\twords\n")
    assert shown(shell, write_values(shell, [block], 2), "--records")[3:] == ["  be\t1", "  to\ttwo\\twords"]


def test_the_batches_of_a_window_function_are_counted(shell):
    block = HEADER.pack(3, 5) + b"\xff" * 5 + HEADER.pack(1, 2) + b"\xff" * 2
    lines = shown(shell, write_values(shell, [block], 2), "--records")
    assert lines[3:] == ["  \t(a batch of 3 rows in 5 bytes)", "  \t(a batch of 1 rows in 2 bytes)"]
    assert shell.run("inspect", write_values(shell, [block], 3, "miscounted")).status == 1


def test_the_checksums_of_a_segment_without_records_are_verified(shell):
    path = shell.folder / write_values(shell, [b"\xff" * 20, LONG], 1)
    assert shown(shell, "run", "--records")[3:] == ["  \t(20 bytes)", "  \t(30 bytes)"]
    path.write_bytes(path.read_bytes().replace(LONG, LONG.upper()))
    done = shell.run("inspect", "run")
    assert done.status == 1
    assert b"checksum" in done.err
