"""The manual's stand-in for ``hadoop``, as it is printed, gives mrjob's examples the answers of mrjob's own runners.

These tests need mrjob and warcio, and run with ``-m outside``.
"""

import importlib.util
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.stages.hadoop.scenarios import BOOKS, POEM

MRJOB = importlib.util.find_spec("mrjob")
pytestmark = [pytest.mark.outside, pytest.mark.skipif(MRJOB is None, reason="needs mrjob")]

PAGE = Path(__file__).parents[3] / "docs/guides/hadoop.md"
STAND_IN = "-r hadoop -c mrjob.conf"
EXAMPLE = "python -m mrjob.examples."
# The options of each example, and the runner that it is compared with. The inline runner starts no commands.
EXAMPLES = {
    "mr_wc": ("< book.txt", "inline"),
    "mr_word_freq_count": ("-D mapreduce.job.reduces=2 in book.txt", "inline"),
    "mr_most_used_word": ("--stop-words-file stop.txt book.txt", "inline"),
    "mr_next_word_stats": ("-D mapreduce.job.reduces=2 book.txt", "inline"),
    "mr_count_lines_right": ('"file://$PWD/in/*.txt"', "inline"),
    "mr_count_lines_wrong": ("stop.txt", "inline"),  # one line, because its answer depends on the splits
    "mr_count_lines_by_file": ("in", "inline"),
    "mr_log_sampler": ("--sample-size 9 book.txt", "inline"),  # all lines, so that chance decides nothing
    "mr_text_classifier": ("--min-df 1 $EXAMPLES/docs-to-classify/t[hw]* $EXAMPLES/docs-to-classify/to_f*", "inline"),
    "mr_phone_to_url": ("a.wet", "inline"),
    "mr_grep": ("-e 'tide .o' book.txt", "local"),
    "mr_words_containing_u_freq_count": ("book.txt", "local"),
}
NOT_COMPARED = "spark|jar|nick_nack|boom"  # the last one fails on purpose, and the others need Spark or a jar
WET = (
    "WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Target-URI: http://shop.example/\r\nContent-Type: text/plain\r\n"
    "Content-Length: 19\r\n\r\nCall (212) 555-0123\r\n\r\n"
)
OWN_JOB = """
import os
from mrjob.job import MRJob

class Job(MRJob):
    DIRS = ["in#books"]

    def mapper(self, _, line):
        self.increment_counter("poem", "lines")
        yield os.environ["WORD"], sorted(os.listdir("books"))

if __name__ == "__main__":
    Job.run()
"""


def printed(start: str) -> str:
    return re.search(rf"```sh\n({start}.*?)```", PAGE.read_text(), re.DOTALL)[1]


@pytest.fixture
def tmp_path(tmp_path_factory):
    """Has a short name, because mrjob's local runner puts a Unix socket below it, whose path may have 107 bytes."""
    return tmp_path_factory.mktemp("job")


@pytest.fixture
def bash(tmp_path):
    """Runs a script in a folder with the inputs and the recipe's files."""
    for name in "in", "tmp":
        (tmp_path / name).mkdir()
    for name, text in (BOOKS | {"book.txt": POEM, "stop.txt": "the\n", "a.wet": WET, "job.py": OWN_JOB}).items():
        (tmp_path / name).write_text(text)
    env = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "TMPDIR": str(tmp_path / "tmp"),
        "EXAMPLES": str(Path(MRJOB.origin).with_name("examples")),
    }

    def run(script: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            ["bash", "-ec", script], cwd=tmp_path, env=env, capture_output=True, text=True, check=False
        )
        if job_key := re.search(r"([^/]+)/files/wd", done.stderr):  # mrjob's setup script leaves its lock behind
            Path(f"/tmp/wrapper.lock.{job_key[1]}").unlink(missing_ok=True)
        assert done.returncode == status, done.stderr
        return done

    run(printed("cat > hadoop"))
    return run


def lines_of(output: str) -> list[str]:
    """Runners differ in the order of lines and of JSON keys, in the folders of inputs, and in a TAB after a key."""
    output = re.sub(r"(?<=\t){.*", lambda value: json.dumps(json.loads(value[0]), sort_keys=True), output)
    return sorted(re.sub(r"file:\S*/", "", line).removesuffix("\t") for line in output.splitlines())


def test_no_example_is_forgotten(bash):
    names = re.findall(r"(mr_\w+)\.py", bash("ls $EXAMPLES").stdout)
    assert {name for name in names if not re.search(NOT_COMPARED, name)} == set(EXAMPLES)


@pytest.mark.parametrize("name", EXAMPLES)
def test_an_example_has_the_answer_of_mrjob(bash, tmp_path, name):
    options, runner = EXAMPLES[name]
    expected = lines_of(
        bash(f"{EXAMPLE}{name} -r {runner} --no-conf --no-bootstrap-mrjob --num-cores 1 {options}").stdout
    )
    assert lines_of(bash(f"{EXAMPLE}{name} {STAND_IN} {options}").stdout) == expected != []
    assert os.listdir(tmp_path / "tmp") == []


def test_the_printed_command_runs_the_example(bash):
    assert f'"words"\t{len(POEM.split())}\n' in bash(printed(EXAMPLE)).stdout


def test_a_failure_shows_the_traceback(bash):
    assert "Exception: BOOM" in bash(f"{EXAMPLE}mr_boom {STAND_IN} --hadoop-args=--max-attempts=1 book.txt", 1).stderr


def test_mrjob_directories_setup_counters_and_output_directory_work(bash, tmp_path):
    options = "--setup 'export WORD=w' --hadoop-args='-j 2 --memory 1GiB' --output-dir out --cat-output"
    done = bash(f"python job.py {STAND_IN} {options} book.txt")
    assert done.stdout == (tmp_path / "out/part-00000").read_text() == '"w"\t["a.txt", "b.txt", "c.txt"]\n' * 3
    assert "\n\tpoem\n\t\tlines=3" in done.stderr and "No counters found" not in done.stderr
