"""One walk leads from whatever a user calls to the part files: through one entry of one driver."""

import json
import subprocess
import sys

import pytest

SPY = """\
import contextlib, sys
import mrcore as mr
import mrcore.runtime.driver as driver

entries, run_ends = [], driver.run_ends

def spy(graph, *rest, **more):
    entries.append(graph)
    return run_ends(graph, *rest, **more)

driver.run_ends = spy
here = mr.Inline()

class Job(mr.MapReduce):
    def map(self, record, ctx):
        yield record, 1

def command(*words):
    from mrcore.cli.main import main
    with contextlib.suppress(SystemExit):
        main(list(words))

"""
CALLS = {
    "wordcount": "command('wordcount', 'in')", "top": "command('top', '3', 'in')", "index": "command('index', 'in')",
    "ngrams": "command('ngrams', '-o', 'out', 'in')", "distinct": "command('distinct', 'in')",
    "approx": "command('distinct', '--approx', 'in')", "run": "command('run', 'job.py', 'in')",
    "aggregate": "command('aggregate', '--by', 'a', '--agg', 'count', 'a.csv')", "head": "command('head', 'a.csv')",
    "convert": "command('convert', '--to', 'jsonl', 'a.csv')", "join": "command('join', '--on', 'a', 'a.csv', 'a.csv')",
    "collect": "text.words().count().collect(here)", "take": "text.map(len).take(2, here)",
    "size": "text.words().size(here)", "write_tsv": "text.words().count().filter(len).write_tsv('out', executor=here)",
    "write_text": "text.write_text('out', executor=here)", "mr.run": "mr.run(Job, 'in', executor=here)",
    "several ends": "mr.run([text.take(2, run=False), text.words().count().collect(run=False)], executor=here)",
}  # fmt: skip
RUN_ALL = """
import json, os

counts, (calls, root) = {}, sys.argv[1:]  # a job file gets its own sys.argv
for name, call in json.loads(calls).items():
    os.chdir(os.path.join(root, name))
    text = mr.read_text("in")
    entries.clear()
    exec(call)
    counts[name] = len(entries)
print(json.dumps(counts), file=sys.stderr)
"""


@pytest.fixture(scope="module")
def entries(tmp_path_factory):
    """How often each call entered the driver. One interpreter makes all calls, each in a folder of its own."""
    root = tmp_path_factory.mktemp("calls")
    job = "import mrcore as mr\n\n" + SPY[SPY.index("class Job") : SPY.index("def command")]
    for folder in [root / name for name in CALLS]:
        folder.mkdir()
        (folder / "in").write_bytes(b"to be or not to be\n")
        (folder / "a.csv").write_bytes(b"a,b\n1,2\n")
        (folder / "job.py").write_text(job)
    command = [sys.executable, "-P", "-c", SPY + RUN_ALL, json.dumps(CALLS), root]
    done = subprocess.run(command, cwd=root, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return json.loads(done.stderr.splitlines()[-1])


@pytest.mark.sampled(4)
@pytest.mark.parametrize("call", CALLS)
def test_each_call_enters_the_driver_once(entries, call):
    assert entries[call] == 1
