"""What users of other tools expect of the commands: filtered and sorted groups, distinct values, and good advice."""

import errno
import json

import pytest
from terminal_screen import typed

from mrcore.storage.filesystem.files import write_error
from mrcore.storage.job_history.history import JobRecord

SALES = b'country,year,amount,"a,b"\nDE,2025,40,x\nFR,2025,7.25,y\nDE,2026,12.5,x\nDE,2026,8,y\nUK,2026,,y\n'


@pytest.fixture
def lines(shell):
    shell.write("x.csv", SALES)

    def run(*words):
        done = shell.run(*words, "-j", "0", "x.csv")
        assert (done.status, done.err) == (0, b"")
        return done.out.decode().split()

    return run


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("--by country,year", "DE,2025,40.0,1 DE,2026,20.5,2 FR,2025,7.25,1 UK,2026,,1"),
        ("--by a,b", "x,52.5,2 y,15.25,3"),
        ("--by country --where amount>7.5 --where year=2026", "DE,20.5,2"),
        ("--by country --sort sum_amount", "UK,,1 FR,7.25,1 DE,60.5,3"),
        ("--by country --sort n:desc,country:DESC", "DE,60.5,3 UK,,1 FR,7.25,1"),
        ("--by country --sort=-sum:amount", "DE,60.5,3 FR,7.25,1 UK,,1"),
        ("--by year --top 1", "2025,47.25,2"),
        ("--by year --top 1 --sort n", "2026,20.5,3"),
        ("--by country --top 1 --sort n:asc", "FR,7.25,1"),
        ("--by country --top 1 --sort country", "DE,60.5,3"),
        ("--where amount>99 --top 1", ",0"),
    ],
)
def test_groups_are_filtered_sorted_and_limited(lines, options, expected):
    assert lines("aggregate", "--agg", "sum:amount,n=count", *options.split())[1:] == expected.split()


def test_a_resume_notices_another_condition(shell, lines):
    words = ("aggregate", "--agg", "count", "--by", "year", "-o", "out/", "--resume", "--where")
    lines(*words, "amount > 9")
    assert shell.run(*words, "amount > 19", "x.csv").failed(4, "cannot resume")


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("aggregate --agg count --sort cuont", 2, "no column 'cuont': did you mean 'count'? Write one of count"),
        ("aggregate --agg count --top 0", 2, "invalid --top 0"),
        ("aggregate --agg sum", 2, "write sum:COLUMN"),
        ("aggregate --agg count --by year,year", 2, "--by has the column 'year' twice"),
        ("aggregate --agg mean:country", 2, "mean needs a numeric column, but 'country' has type string"),
        ("aggregate --agg collect:year --top 1", 2, "cannot sort by 'collect_year', which is a list"),
        ("distinct --values --approx", 2, "remove --approx or --values"),
        ("convert y.parquet", 3, "name the output with -o, as in: mrcore convert -o y.parquet x.csv"),
    ],
)
def test_errors_speak_of_options(shell, words, status, said):
    verb, *options = words.split()
    assert shell.run(verb, shell.write("x.csv", SALES), *options).failed(status, said)


def test_distinct_prints_the_values_on_request(shell, lines):
    assert shell.run("distinct", "--values", stdin_bytes=b"b \xff a\\ b\n").out == b"a\\\nb\n\xff\n"
    assert shell.run("distinct", "--values", "--of", "lines", stdin_bytes=b"b\t1\n\nb\t1\n").out == b"\nb\t1\n"
    lines("distinct", "--values", "--of", "lines", "--field", "country", "-o", "found.csv")
    assert (shell.folder / "found.csv").read_bytes() == b"country\nDE\nFR\nUK\n"


def test_head_reports_skipped_rows(shell):
    done = shell.run("head", "--skip-bad", "1", "--type", "a=int", shell.write("x.csv", b"a\n1\nx\n2\n"))
    assert done.out == b"a\n1\n2\n"
    (note,) = done.err.splitlines()
    assert b" 1 malformed row " in note and b"skipped" in note


def test_the_list_has_the_latest_jobs_with_their_inputs(shell, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(shell.folder))
    shell.env["XDG_STATE_HOME"] = str(shell.folder)
    for number in range(21):
        about = {"verb": "run", "name": "a.join", "argv": ["mrcore", "join"], "paths": [f"{number}/"], "inputs": 7}
        (record := JobRecord.begin(about)).end("succeeded")
    listed = shell.run("jobs", "list").out.decode().splitlines()
    assert len(listed) == 1 + 21 and listed[-1].startswith(record.id) and listed[-1].endswith(" join  20/ (7 files)")
    assert len(json.loads(shell.run("jobs", "list", "--json").out)) == 21
    status, shown = typed(shell, 120, "jobs", "list")
    assert (status, shown.count(" (7 files)")) == (0, 20)


def test_a_limit_on_the_size_of_files_is_no_full_disk():
    assert "file too large: out: raise the limit" in str(write_error(b"out", OSError(errno.EFBIG, "")))


def test_convert_prints_a_note_about_the_output_name_once(shell):
    done = shell.run("convert", "--resume", "-o", "y.csv", shell.write("x.csv", b"a,b\n1,2\n"))
    assert done.err.count(b"cannot be resumed") == 1
