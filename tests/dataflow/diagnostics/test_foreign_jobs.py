"""Jobs of other frameworks are told how to run here, and the advice works."""

import re
import shlex

import pytest
from each import each

import mrcore as mr

MRJOB = '''"""A MapReduce job."""
from mrjob.job import MRJob

class Count(MRJob):
    def mapper(self, _, line):
        for word in line.split(" "):
            yield word, 1

    def reducer(self, key, values):
        yield key, sum(values)

if __name__ == "__main__":
    Count.run()
'''
FILES = {
    "mrjob": (MRJOB, "is written for mrjob, which mrcore does not run: derive the class from mr.MapReduce"),
    "steps": (MRJOB.replace("def reducer", "def steps"), ".map_reduce(A).map_reduce(B)"),
    "python2": (MRJOB + "print 'done'\n", "is written for mrjob"),
    "pydoop": ("import pydoop.mapreduce.api as api\nclass M(api.Mapper):\n def map(s, c): ...", "for pydoop"),
    "dumbo": ("def mapper(key, value): ...\nif __name__ == '__main__':\n import dumbo", "for dumbo"),
    "luigi": ("import luigi.contrib.hadoop as h\nclass W(h.JobTask):\n def mapper(s, line): ...", "for luigi"),
    "no_base": ("class W:\n def mapper(s, _, line): ...", "W is not derived from mr.MapReduce: derive the class"),
    "our_names": ("class W:\n def map(s, r, ctx): ...", "derive it from mr.MapReduce, with map(self, record, ctx)"),
    "functions": ("def mapper(line): ...\ndef reducer(key, values): ...", "has a function mapper(), but no class"),
    "script": ("import sys\nfor line in sys.stdin: print line", "reads standard input: run it with: mrcore streaming"),
    "helper": ("import sys\nclass Parser: ...\ndef main(): sys.stdin.read()", "reads standard input"),
    "function": ("def counts(paths): ...", "has only counts: write"),
}


@pytest.fixture
def refusal(tmp_path, monkeypatch):
    """Returns what ``mrcore run`` says of a file."""
    import sys

    from mrcore.cli.jobs.run import load_job
    from mrcore.cli.parsing import parse

    monkeypatch.setattr("sys.path", sys.path[:])
    monkeypatch.setattr("sys.argv", [])
    for framework in ("mrjob", "pydoop", "luigi"):
        monkeypatch.setitem(sys.modules, framework, None)

    def refusal(name, text, suffix=""):
        (tmp_path / f"foreign_{name}.py").write_text(text)
        with pytest.raises(mr.UsageError) as caught:
            load_job(parse(["run", f"{tmp_path}/foreign_{name}.py{suffix}", "x"]))
        sys.modules.pop(f"foreign_{name}", None)
        return str(caught.value)

    return refusal


@each("name", FILES)
def test_the_error_for_a_foreign_job_file_names_its_kind(refusal, name):
    text, said = FILES[name]
    assert said in refusal(name, text)


def test_a_foreign_class_is_refused_before_it_is_instantiated(refusal):
    text = "import mrcore as mr\nclass A(mr.MapReduce): ...\nclass B:\n def __init__(s, args): ...\n def mapper(s): ..."
    assert "B is not derived from mr.MapReduce" in refusal("named", text, ":B")


def test_the_error_for_a_foreign_class_or_object_names_its_base():
    base = type("MRJob", (), {"__module__": "mrjob.job", "mapper": None, "combiner": None, "steps": None})
    count = type("Count", (base,), {"mapper": None})
    said = r"Count is derived from mrjob's MRJob, .* change mapper\(\) to map\(self, record, ctx\);"
    for job in (count, count()):
        with pytest.raises(mr.UsageError, match=said):
            mr.run(job, "in.txt")
        with pytest.raises(mr.UsageError, match=said):
            mr.from_items([]).map_reduce(job)


def test_the_advice_for_mrjob_can_be_followed(refusal, shell):
    advice = refusal("mrjob", MRJOB)
    ported = MRJOB.replace("from mrjob.job import MRJob", "import mrcore as mr")
    ported = ported.replace("(MRJob):", f"(mr.MapReduce):\n    {re.search('set (encoding = [^,]+)', advice)[1]}")
    for old, new in re.findall(r"(\w+)\(\) to (\w+\(.*?\))", advice):
        ported = re.sub(rf"def {old}\(.*\)", f"def {new}", ported)
    (shell.folder / "ported.py").write_text(ported.replace("line.", "record."))
    assert shell.run("run", "ported.py", "-j", "0", stdin_bytes=b"a b a\n").out == b"a\t2\nb\t1\n"


@pytest.mark.slow
@each("name", ["mapper.py", "my reducer.py", "upper.sh"])
def test_the_advice_for_a_script_can_be_followed(shell, name):
    script = "#!/bin/sh\ntr a A\n" if name.endswith(".sh") else "import sys\nprint(sys.stdin.read().upper(), end='')\n"
    (shell.folder / name).write_text(script)
    (shell.folder / name).chmod(0o755)
    (shell.folder / "PATH").write_text("a\t1\n")
    command = shell.run("run", name, "PATH").err.decode().partition("run it with: mrcore ")[2]
    assert shell.run(*shlex.split(command.replace("DIR", f"out{len(name)}"))).status == 0
    assert (shell.folder / f"out{len(name)}" / "part-00000").read_text() == "A\t1\n"
