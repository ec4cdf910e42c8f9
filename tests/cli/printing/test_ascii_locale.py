"""Verbs print users' text in a locale that cannot encode it: data as UTF-8, and text for people with escapes."""

import pytest

JOB = """
import pytest
import mrcore as mr

class Job(mr.MapReduce):
    def map(self, record, ctx):
        ctx.log("caf\\xe9")
        yield record, 1
"""


@pytest.mark.slow
def test_text_outside_of_the_locale_is_printed(shell):
    (shell.folder / "job.py").write_text(JOB)
    (shell.folder / "in.csv").write_bytes("café\n€\n".encode())
    shell.env |= {"XDG_STATE_HOME": str(shell.folder / "state")}
    assert shell.run("run", "job.py", "-j1", "in.csv").status == 0
    shell.env |= {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}
    for words, printed in [
        (("jobs", "logs", "last"), b"caf\\xe9"),
        (("schema", "in.csv"), b"caf\\xe9"),
        (("head", "in.csv"), "café\n€\n".encode()),
    ]:
        done = shell.run(*words, real=True)
        assert done.status == 0 and printed in done.out, done
