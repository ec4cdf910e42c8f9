"""What `mrcore run` says when a job file fails on import, or starts a job there, in the driver or in a worker."""

import os
import re

import pytest

JOB = """import mrcore as mr
{first}
class Words(mr.MapReduce):
    combine = mr.Sum()
    def map(self, line, ctx): yield line, 1
{last}
"""
IN_WORKER = "from mrcore.executors.worker_process import is_worker\nif is_worker(): "


def run(shell, first="", last=""):
    shell.write("book.txt", b"a\na\n")
    shell.write("job.py", JOB.format(first=first, last=last).encode())
    return shell.run("run", "job.py", "book.txt")


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "call",
    [
        "mr.run(Words, 'book.txt', 'counts/', resume=True)",
        "mr.run(Words, 'book.txt', 'counts.tsv')",
        "mr.run(Words, 'book.txt')",
        "mr.submit(Words, 'book.txt', 'counts/').wait()",
        "mr.read_text('book.txt').map_reduce(Words).write_tsv('counts/')",
    ],
)
def test_a_script_that_runs_its_class_is_told_to_guard_the_call(shell, call):
    assert run(shell, last=call).failed(2, "job.py starts a job at line 6", "remove that call", "__main__")
    assert sorted(os.listdir(shell.folder)) == ["book.txt", "job.py"]
    assert run(shell, last=f"if __name__ == '__main__': {call}").out == b"a\t2\n"


def test_a_script_whose_output_exists_is_told_too(shell):
    last = "mr.read_text('book.txt').write_text('book.copy', single=True)"
    shell.write("book.copy", b"kept")
    assert run(shell, last=last).failed(4, "output exists", "job.py starts a job at line 6")


def test_a_script_without_a_class_writes_nothing(shell):
    shell.write("script.py", b"import mrcore as mr\nmr.read_text('script.py').count().write_tsv('counts/')\n")
    assert shell.run("run", "script.py", "script.py").failed(2, "run it with `python script.py`")
    assert os.listdir(shell.folder) == ["script.py"]


@pytest.mark.parametrize(
    "last",
    [
        "LINES = mr.read_text('book.txt').size(executor=mr.Inline())",
        "if not os.path.exists('once'): os.mkdir('once'); mr.run(Words, 'book.txt', 'counts/')",
    ],
)
def test_a_job_on_import_that_workers_can_repeat_or_skip_is_allowed(shell, last):
    assert run(shell, "import os", last).out == b"a\t2\n"


@pytest.mark.sampled(3)
@pytest.mark.parametrize("module", ["beside", "queue"])  # the second one shadows a standard module
@pytest.mark.parametrize(
    ("source", "error"),
    [
        ("import missing", "ModuleNotFoundError"),
        ("x = (", "SyntaxError"),
        ("try: import broken\nexcept SyntaxError as error: raise ImportError('no') from error", "ImportError"),
        (f"{IN_WORKER}1 / 0", "ZeroDivisionError"),
        (f"{IN_WORKER}import missing", "ModuleNotFoundError"),
        (f"{IN_WORKER}import broken", "SyntaxError"),
    ],
)
def test_an_import_error_shows_only_the_frames_of_the_user(shell, module, source, error):
    shell.write(f"{module}.py", source.encode())
    shell.write("broken.py", b"def f(:")
    done = run(shell, f"import {module}")
    files = {os.path.basename(path) for path in re.findall(r'File "(.*)", line', done.err.decode())}
    assert done.status == 1 and f"\n{error}: ".encode() in done.err
    assert files - {"broken.py"} == {"job.py", f"{module}.py"}
