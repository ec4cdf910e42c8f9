"""The commands and options that errors and notes suggest work when they are pasted into bash, and run nothing else."""

import csv
import io
import json
import os
import re

import pytest

from mrcore.base.shell import quote_command, quote_option
from mrcore.cli.servers.flags import as_flags
from mrcore.plan.reader_flags import as_arguments

TEXTS = ['don\'t $(touch ran) `touch ran` "x" \\', "-a b\tc\nd\u202e'; touch ran; '"]
NAMES = [*TEXTS, os.fsdecode(b"caf\xe9 !")]
texts = pytest.mark.parametrize("text", TEXTS, ids=["printable", "controls"])
names = pytest.mark.parametrize("name", NAMES, ids=["printable", "controls", "latin-1"])


def csv_of(rows):
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(rows)
    return text.getvalue().encode()


def advice(done, pattern):
    found = re.search(pattern, done.err.decode(), re.MULTILINE)
    assert found, done.err
    return found[1]


def paste(shell, command):
    done = shell.sh(command)
    assert done.status == 0, (command, done.err)
    assert not (shell.folder / "ran").exists()
    return done.out


def with_advice(shell, words, pattern):
    """Runs a command, and then again with the option that it suggests. Returns the last line of the result."""
    option = advice(shell.run(*words), pattern)
    return paste(shell, f"mrcore {quote_command(words)} {option}").splitlines()[-1]


@texts
@pytest.mark.parametrize(
    ("first", "options", "pattern"),
    [
        ("0", ("--type", "n=int"), "write (--null.*) if it stands"),  # from the reader
        ("NA", (), "write (--null.*), or nulls="),  # from an expression, after the sample
    ],
    ids=["reader", "expression"],
)
def test_a_csv_value_is_declared_missing(shell, text, first, options, pattern):
    count = 3 if options else 20_000
    text = text if options else re.sub('["\n]', "", text)  # in a column of text, a quoted field is never null
    shell.write("a.csv", csv_of([["n", "other"], [first, "x"], *[[1, "x" * 100]] * count, [text, "x"]]))
    assert with_advice(shell, ["aggregate", "--agg", "sum:n", "a.csv", *options], pattern) == b"%d" % count


def test_a_value_that_the_error_shortens_is_not_suggested(shell):
    shell.write("a.csv", b"n\n1\n" + b"x" * 500 + b"\n")
    done = shell.run("convert", "--type", "n=int", "a.csv")
    assert done.failed(3, "--type n=string") and b"--null" not in done.err


@texts
def test_a_json_value_is_declared_missing(shell, text):
    shell.write("a.jsonl", b'{"n": 2}\n' + json.dumps({"n": text}).encode() + b"\n")
    words = ["aggregate", "--agg", "sum:n", "--type", "n=int", "a.jsonl"]
    assert with_advice(shell, words, r"write (--null.*) \(nulls=") == b"2"


@texts
def test_the_type_of_a_key_is_declared(shell, text):
    shell.write("a.csv", csv_of([[text, "a"], [1, "p"]]))
    shell.write("b.csv", csv_of([[text, "b"], [1, "q"], ["x", "r"]]))
    assert with_advice(shell, ["join", f"--on={text}", "a.csv", "b.csv"], "as in (--type.*) or types=") == b"1,p,q"


@texts
def test_a_sum_that_overflows_is_read_as_floats(shell, text):
    shell.write("a.csv", csv_of([["k", text], ["x", 2**62], ["x", 2**62]]))
    words = ["aggregate", "--by", "k", "--agg", f"total=sum:{text}", "a.csv"]
    assert float(with_advice(shell, words, "with (--type.*), or convert")[2:]) == 2**63


@names
def test_a_forgotten_output_option_is_added(shell, name):
    shell.write("a.csv", b"n\n1\n")
    paste(shell, advice(shell.run("convert", "--", "a.csv", f"{name}.csv"), "as in: (.*)"))
    assert (shell.folder / f"{name}.csv").read_bytes() == b"n\n1\n"


@names
def test_the_command_of_another_tool_is_translated(shell, name):
    name = name.replace("\n", "")  # such a name is not taken for that of a table
    shell.write(f"{name}.csv", b"a,b\n1,2\n")
    done = shell.run("select", "b", f"./{name}.csv")
    assert b"leaves out" not in done.err
    assert paste(shell, advice(done, "run: (.*)")) == b"b\n2\n"


JOB = """
import os
import mrcore as mr

def job(paths):
    return mr.read_text(paths).map(lambda line: 1 / (line != b"1" or not os.path.exists("fault"))).map(lambda n: (n, n))
"""


@names
def test_a_failed_job_is_resumed_or_removed(shell, name):
    shell.write("job.py", JOB.encode())
    shell.write("fault", b"")
    (shell.folder / "disk" / "in").mkdir(parents=True)
    (shell.folder / "link").symlink_to("disk/in")
    for number in range(2):
        shell.write(f"disk/in/{number}", b"%d\n" % number)
    name = name.replace("`", "")  # a command with a backtick is not printed, because backticks delimit it
    output = shell.folder / "disk" / name
    words = ["run", "job.py:job", "link/", "-o", f"link/../{name}/", "--split", "file", "-j", "1", "--resume"]
    paste(shell, advice(shell.run(*words), "remove them with: (.*)"))
    assert os.listdir(output) == []
    failed = shell.run(*words)
    (shell.folder / "fault").unlink()
    output.chmod(0o777)
    paste(shell, advice(shell.run(*words), r"\((chmod .*)\): "))
    paste(shell, advice(failed, "continue with `(.*)`, or remove them"))
    assert (output / "_SUCCESS").exists()


@pytest.mark.parametrize("value", [*NAMES, "a format='$(touch ran)' follow=True --fill"])
def test_a_quoted_value_survives_the_translations_of_a_message(value):
    option = quote_option("--null", value)
    assert as_flags(f"write {option} or follow=True") == f"write {option} or --follow"
    assert as_arguments(f"write {option} if it is missing") == f"write nulls={[value]!r} if it is missing"
    assert as_flags(f"write types={ ({value: 'int'})!r}") == f"write {quote_option('--type', f'{value}=int')}"
