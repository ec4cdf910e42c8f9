"""The command's border: usage, closed or full standard descriptors, one line an error."""

import pytest
from each import some, thinned

import mrcore


@pytest.mark.parametrize(
    ("args", "said"),
    [
        (("count",), "unknown command 'count': to count rows"),
        (("wordcount", "--bogus"), "--bogus"),
        (("wordcount", "--to"), "--to"),
        (("wordcount", "-j", "two"), "invalid int value: 'two'"),
        (("wordcount", "--top"), "expected one argument"),
        (("wordcount", "--new\nline"), "--new\\nline"),
        (("wordcount", "-R", "0", "x"), "reducers out of range: 0"),
        (("wordcount", "-R", "-1", "x"), "reducers"),
        (("wordcount", "-j", "-1", "x"), "workers out of range: -1"),
        (("wordcount", "--tokenizer", "", "x"), "unknown tokenizer"),
        (("wordcount", "--top", "0", "x"), "top out of"),
        (("wordcount", "--min-count", "0", "x"), "minimum count"),
        (("wordcount", "--min-count", "9" * 30, "x"), "minimum"),
        (("wordcount", "--tokenizer", "a\nb", "x"), "unknown tokenizer: a\\nb: choose one of whitespace, ascii"),
        (("wordcount", "--split", "0", "x"), "split size out of range: 0"),
        (("wordcount", "--split", "1Q", "x"), "'1Q'"),
        (("wordcount", "--single", "x"), "--single requires an output file"),
        (("wordcount", "--json", "x"), "add -o PATH, or --top K"),
        (("wordcount", "-o", "", "x"), "empty output path"),
    ],
)
def test_bad_usage_gives_a_one_line_error_and_status_2(shell, args, said):
    shell.write("x", b"x")
    assert shell.run(*args).failed(2, said)


def test_help_and_version_go_to_standard_output(shell):
    done = shell.run("--version")
    assert (done.status, done.out, done.err) == (0, f"mrcore {mrcore.__version__}\n".encode(), b"")
    for args in (("--help",), ("wordcount", "--help"), ("doctor", "-h")):
        done = shell.run(*args)
        assert (done.status, done.err) == (0, b"")
        assert done.out.startswith(b"usage: mrcore")


@pytest.mark.parametrize(
    "command",
    some(
        ["--help", "wordcount --help", "doctor", "wordcount x", "wordcount --dry-run x", "wordcount --json --top 2 x"],
        0,
        3,
        rest="slow",
    ),
)
def test_a_reader_that_closes_the_pipe_early_is_not_an_error(shell, command):
    shell.write("x", b"a b c " * 50_000)
    done = shell.sh(f"set -o pipefail; mrcore {command} | true")
    assert (done.status, done.err) == (0, b"")


@pytest.mark.parametrize(
    "command",
    some(
        ["wordcount x", "wordcount --dry-run x", "wordcount --json --top 1 x", "doctor", "wordcount --json -o out x"],
        0,
        3,
        rest="slow",
    ),
)
def test_a_full_standard_output_is_an_error(shell, command):
    shell.write("x", b"a")
    assert shell.sh(f"mrcore {command} >/dev/full").failed(5, "no space left: standard output")


@pytest.mark.parametrize("command", ["wordcount x", "wordcount --dry-run x", "wordcount --json -o out x", "doctor"])
def test_a_closed_standard_output_is_an_error_before_anything_is_done(shell, command):
    shell.write("x", b"a")
    assert shell.sh(f"mrcore {command} >&-").failed(4, "standard output: it is closed")
    assert [path.name for path in shell.folder.iterdir()] == ["x"]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [0, 2])
def test_standard_descriptors_that_the_job_does_not_need_may_be_closed(shell, workers):
    shell.write("x", b"a b a")
    assert shell.sh(f"mrcore wordcount -j {workers} x -o out <&- >&- 2>&-").status == 0
    assert (shell.folder / "out" / "part-00000").read_bytes() == b"a\t2\nb\t1\n"


@pytest.mark.parametrize("where", ["2>&-", "2>/dev/full"])
def test_an_error_that_cannot_be_printed_keeps_its_exit_status(shell, where):
    done = shell.sh(f"mrcore wordcount missing {where}")
    assert (done.status, done.out, done.err) == (3, b"", b"")


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("where", "option"), thinned(["2>&-", "2>/dev/full", "2> >(true)"], ["--progress on", "-v"], rest="slow")
)
def test_notes_that_cannot_be_written_do_not_stop_the_job(shell, where, option):
    shell.write("x", b"a b a")
    done = shell.sh(f"mrcore wordcount {option} x {where}")
    assert (done.status, done.out, done.err) == (0, b"a\t2\nb\t1\n", b"")


def test_a_traceback_of_ours_shows_only_when_asked_for(shell):
    assert shell.run("wordcount", "missing").failed(3)
    done = shell.run("wordcount", "-v", "missing")
    assert done.status == 3
    assert done.err.startswith(b"Traceback")
    assert done.err.endswith(b"\nmrcore: cannot read: missing: no such file or directory\n")


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (
            "IndexError('lost')",
            "internal defect: IndexError: lost: run again with -v, and report this bug with the traceback",
        ),
        ("OSError(24, '')", "too many open files: raise the limit (ulimit -n), or lower -j"),
    ],
)
def test_a_bug_is_reported_as_internal_but_a_lack_of_descriptors_is_not(shell, error, said):
    script = (
        "import mrcore.cli.jobs.graph_run as g, mrcore.cli.main as m, sys\n"
        f"def broken(*a): raise {error}\n"
        "g.text_of = broken\n"
        "sys.exit(m.main(['wordcount', 'x']))"
    )
    shell.command = [shell.command[0], "-P", "-c", script]
    assert shell.run().failed(1, said)


def test_doctor_finds_nothing_wrong_here(shell):
    done = shell.run("doctor")
    assert done.status == 0
    assert b"FAIL" not in done.out
    assert done.out.count(b"\nok ") == 10


def test_doctor_says_what_is_wrong(shell):
    shell.env["TMPDIR"] = "/nowhere"
    done = shell.run("doctor")
    assert done.status == 1
    assert b"FAIL  temporary files: OutputExistsError: TMPDIR is not a directory: /nowhere: no such file" in done.out


def test_doctor_does_not_wait_for_a_cluster_that_it_cannot_reach(shell):
    shell.env["MRCORE_TOKEN_FILE"] = "nowhere"
    done = shell.run("doctor", "--cluster", "--coordinator", "127.0.0.1:1")
    assert done.status == 1
    assert done.out.splitlines()[-1].startswith(b"FAIL  coordinator: InputError: ")
