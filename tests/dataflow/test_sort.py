"""``Dataset.sort``: native after ``read_text``, by Python functions elsewhere, and the same order in both."""

import random
import subprocess
import sys

import pytest

import mrcore as mr
from mrcore.errors import UsageError

HERE = mr.Inline()
LINES = ["b,2,Feb", "a,10,jan", "", "B,2,1K", " c,-1.5e3,v1.10", "é,2,v1.9", "b,2,Feb", "a\tb,1e1,3"]
ORDERS = {
    "-r": {"reverse": True},
    "-u -f": {"unique": True, "ignore_case": True},
    "-b -d": {"ignore_leading_blanks": True, "dictionary_order": True},
    "-i": {"ignore_nonprinting": True},
    "-t, -k2,2 -n -s": {"separator": ",", "numeric": True, "stable": True},
    "-t, -k2,2 -n -u -r": {"separator": b",", "numeric": True, "unique": True, "reverse": True},
    "-t, -k2,2 -g": {"separator": ",", "general_numeric": True},
    "-t, -k3 -h": {"separator": ",", "human_numeric": True},
    "-t, -k3 -M": {"separator": ",", "month": True},
    "-t, -k3 -V": {"separator": ",", "version": True},
    "-t, -k2,2nr -k1,1": {"separator": ","},
}


@pytest.fixture
def path(tmp_path):
    (tmp_path / "in").write_text("\n".join(LINES), encoding="utf-8")
    return tmp_path / "in"


@pytest.mark.sampled(3)
@pytest.mark.parametrize("flags", ORDERS)
def test_both_tiers_give_the_lines_of_the_command(shell, path, flags):
    expected = shell.run("sort", *flags.split(), str(path)).out.split(b"\n")[:-1]
    keys = [flag[2:] for flag in flags.split() if flag.startswith("-k")]
    how = ORDERS[flags]
    native = mr.read_text(path).sort(*keys, **how)
    assert "stage 0    native" in native.explain() and native.collect(HERE) == expected != []
    assert mr.from_items(LINES).sort(*keys, **how).collect(HERE) == [line.decode() for line in expected]


def test_later_steps_read_the_lines_in_order(path):
    lines = mr.read_text(path, encoding="utf-8").sort()
    expected = sorted(LINES, key=str.encode)
    assert lines.take(3, HERE) == lines.limit(3).collect(HERE) == expected[:3]
    assert lines.map(str.upper).collect(HERE) == [line.upper() for line in expected]
    assert lines.size(HERE) == len(LINES)
    assert lines.sort(reverse=True).collect(HERE) == expected[::-1]
    cached = lines.cache()
    assert cached.collect(HERE) == cached.collect(HERE) == expected


def test_one_job_writes_a_file_ordered_parts_and_counts(tmp_path):
    rng = random.Random(1)
    lines = [b"%d" % rng.randrange(10**6) for _ in range(20_000)]
    (tmp_path / "in").write_bytes(b"\n".join(lines))
    text = mr.read_text(tmp_path / "in")
    ordered = text.sort(numeric=True)
    *written, counts = mr.run(
        [
            ordered.write_text(tmp_path / "one.txt.gz", run=False),
            ordered.write_text(tmp_path / "parts", reducers=3, run=False),
            ordered.map(bytes.strip).write_text(tmp_path / "mapped", reducers=2, run=False),
            text.count().collect(run=False),
        ],
        executor=HERE,
        split="16KiB",
    )
    assert [len(result.outputs) for result in written] == [1, 3, 2]
    assert all(list(result.read()) == sorted(lines, key=int) for result in written)
    assert sum(count for _, count in counts.elements) == len(lines)


def test_a_pipe_is_sorted_and_cached():
    program = (
        "import mrcore as mr; lines = mr.read_text('-').sort().cache()\n"
        "print(lines.collect(mr.Inline()), lines.collect(mr.Inline()))"
    )
    done = subprocess.run([sys.executable, "-P", "-c", program], input=b"b\na", capture_output=True, check=False)
    assert (done.stdout, done.stderr) == (b"[b'a', b'b'] [b'a', b'b']\n", b"")


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda path: mr.read_text(path).sort(2), "must be a str such as '2,2n'"),
        (lambda path: mr.read_text(path).sort(separator=9), "must be one character"),
        (lambda path: mr.read_text(path).sort(numeric=True, month=True), "incompatible"),
        (lambda path: mr.read_text(path).count().sort(numeric=True), "the other options are for text"),
        (lambda path: mr.read_text(path).extract("(?P<a>.)").sort(), "needs columns"),
        (lambda path: mr.read_text(path, follow=True).sort(), "unbounded"),
    ],
)
def test_unsortable_input_is_refused_at_once(path, make, said):
    with pytest.raises(UsageError, match=said):
        make(path)
