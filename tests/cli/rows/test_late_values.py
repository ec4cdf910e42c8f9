"""The commands, on values and keys that come after the first MiB, and on files with different columns."""

import json
import os

ROWS = 12_000  # of 100 bytes
PADDING = b"x" * 100
SUM = ("aggregate", "--agg", "sum:price")
TOTAL = b"sum_price\n%d.5\n" % (ROWS + 12)


def prices(late=b"12.5", after=0):
    usual = b"1,%b\n" % PADDING
    return b"price,note\n" + usual * ROWS + b"%b,late\n" % late + usual * after


def events():
    return b'{"note":"%b"}\n' % PADDING * ROWS + b'{"note":"late","coupon":5}\n'


def test_a_command_runs_again_and_leaves_one_job(shell, tmp_path):
    shell.env["XDG_STATE_HOME"] = os.fspath(tmp_path / "state")
    shell.write("prices.csv", prices().replace(b",", b";"))
    done = shell.run(*SUM, "-j", "2", "-o", "sum.csv", "prices.csv")
    assert (done.status, (shell.folder / "sum.csv").read_bytes()) == (0, TOTAL)
    assert (done.err.count(b"detected"), done.err.count(b"'price' is float, not int")) == (1, 1)
    assert sorted(os.listdir(shell.folder)) == ["prices.csv", "sum.csv"]
    listed = shell.run("jobs", "list").out
    assert (listed.count(b"succeeded"), listed.count(b"failed")) == (1, 0)


def test_a_late_json_key_reaches_filters_and_csv_output(shell):
    shell.write("events.jsonl", events())
    assert shell.run("head", "--where", "coupon = 5", "events.jsonl").out == b"note,coupon\nlate,5\n"
    assert shell.run("convert", "-o", "events.csv", "events.jsonl").status == 0
    assert (shell.folder / "events.csv").read_bytes().endswith(b"x,\nlate,5\n")


def test_the_file_of_a_job_runs_once(shell):
    shell.write("prices.csv", prices())
    shell.write(
        "job.py",
        b"""import mrcore as mr
def total(paths):
    print("building")
    return mr.read_csv(paths).select(sum_price=mr.col("price").sum())
""",
    )
    done = shell.run("run", "job.py:total", "prices.csv")
    assert (done.out, done.err.count(b"building")) == (TOTAL, 1)


def test_standard_output_gets_each_row_once(shell):
    shell.write("prices.csv", prices())
    done = shell.run("convert", "--to", "jsonl", "--split", "256KiB", "-j", "1", "prices.csv")
    assert [json.loads(line)["price"] for line in done.out.splitlines()] == [1] * ROWS + [12.5]


def test_a_pipe_needs_the_option(shell):
    assert shell.run(*SUM, stdin_bytes=prices()).failed(3, "'12.5'", "--infer-all")
    assert shell.run(*SUM, "--infer-all", stdin_bytes=prices(), real=True).out == TOTAL
    assert shell.run("head", "--select", "coupon", stdin_bytes=events()).failed(2, "--infer-all")
    done = shell.run("head", "--infer-all", "--where", "coupon = 5", stdin_bytes=events())
    assert done.out == b"note,coupon\nlate,5\n"
    assert os.listdir(shell.tmp) == []


def test_a_bad_row_is_reported_while_its_pipe_is_still_being_read(shell):
    done = shell.run(*SUM, stdin_bytes=prices(b"unknown", after=40 * ROWS))
    assert done.failed(3, "'unknown'", f"row {ROWS + 1}")


def test_union_by_name_merges_files_with_different_columns(shell):
    shell.write("a.csv", b"id,name\n1,ann\n")
    shell.write("b.csv", b"size,id\n2.5,2\n")
    assert shell.run("convert", "a.csv", "b.csv").failed(3, "different columns", "--union-by-name")
    assert shell.run("convert", "--union-by-name", "a.csv", "b.csv").out == b"id,name,size\n1,ann,\n2,,2.5\n"
